//! Server metrics with the names and labels of dskit's server, which Alloy uses, such as
//! `<namespace>_request_duration_seconds`. Additional metrics start with `collector_`.

use std::time::Duration;

use http::{Method, StatusCode};
use prometheus::{
    Error, HistogramOpts, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    core::Collector, exponential_buckets,
};

/// dskit's buckets for the duration of requests, in seconds.
const DURATION_BUCKETS: &[f64] =
    &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0];
/// The value of the `protocol` label, as in dskit.
const HTTP: &str = "http";

/// The reason why a connection was aborted or rejected.
#[derive(Clone, Copy, Debug)]
pub(super) enum AbortReason {
    /// The connection limit was reached.
    Limit,
    /// The TLS handshake failed.
    Tls,
    /// The client timed out.
    Timeout,
}

impl AbortReason {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::Tls => "tls",
            Self::Timeout => "timeout",
        }
    }
}

/// The metrics of one component's server. They are registered once and survive server restarts. Clones share
/// them.
#[derive(Clone)]
pub struct ServerMetrics {
    connections: IntGauge,
    limit: IntGauge,
    durations: HistogramVec,
    request_sizes: HistogramVec,
    response_sizes: HistogramVec,
    inflight: IntGaugeVec,
    aborted: IntCounterVec,
}

impl ServerMetrics {
    /// Registers the metrics under a namespace such as `prometheus_receive_http`.
    ///
    /// # Errors
    /// Fails if they are already registered.
    pub fn register(namespace: &str, registry: &Registry) -> Result<Self, Error> {
        let gauges = |name: &str, help: &str, labels: &[&str]| {
            register_collector(
                registry,
                IntGaugeVec::new(Opts::new(format!("{namespace}_{name}"), help), labels)?,
            )
        };
        let histograms = |name: &str, help: &str, buckets: Vec<f64>, labels: &[&str]| {
            register_collector(
                registry,
                HistogramVec::new(
                    HistogramOpts::new(format!("{namespace}_{name}"), help).buckets(buckets),
                    labels,
                )?,
            )
        };
        let sizes = exponential_buckets(4.0, 4.0, 15)?;
        let aborted = Opts::new(
            "collector_server_broken_connections_total",
            "Total number of connections that were rejected or aborted, by reason.",
        );
        Ok(Self {
            connections: gauges(
                "tcp_connections",
                "Current number of accepted TCP connections.",
                &["protocol"],
            )?
            .with_label_values(&[HTTP]),
            limit: gauges(
                "tcp_connections_limit",
                "The max number of TCP connections that can be accepted (0 means no limit).",
                &["protocol"],
            )?
            .with_label_values(&[HTTP]),
            durations: histograms(
                "request_duration_seconds",
                "Time (in seconds) spent serving HTTP requests.",
                DURATION_BUCKETS.to_vec(),
                &["method", "route", "status_code", "ws"],
            )?,
            request_sizes: histograms(
                "request_message_bytes",
                "Size (in bytes) of messages received in the request.",
                sizes.clone(),
                &["method", "route"],
            )?,
            response_sizes: histograms(
                "response_message_bytes",
                "Size (in bytes) of messages sent in response.",
                sizes,
                &["method", "route"],
            )?,
            inflight: gauges(
                "inflight_requests",
                "Current number of inflight requests.",
                &["method", "route"],
            )?,
            aborted: register_collector(registry, IntCounterVec::new(aborted, &["reason"])?)?,
        })
    }

    pub(super) fn limit(&self, limit: usize) {
        self.limit.set(limit as i64);
    }

    /// Counts a connection until the result is dropped.
    pub(super) fn track_connection(&self) -> GaugeGuard {
        GaugeGuard::new(self.connections.clone())
    }

    /// Counts a request as running until the result is dropped.
    pub(super) fn inflight(&self, method: &str, route: &str) -> GaugeGuard {
        GaugeGuard::new(self.inflight.with_label_values(&[method, route]))
    }

    /// Records a completed request.
    pub(super) fn record_request(
        &self,
        method: &str,
        route: &str,
        status: StatusCode,
        elapsed: Duration,
        (request_bytes, response_bytes): (u64, u64),
    ) {
        // The `ws` label is always false, because these servers do not support WebSocket.
        self.durations
            .with_label_values(&[method, route, status.as_str(), "false"])
            .observe(elapsed.as_secs_f64());
        self.request_sizes.with_label_values(&[method, route]).observe(request_bytes as f64);
        self.response_sizes.with_label_values(&[method, route]).observe(response_bytes as f64);
    }

    pub(super) fn aborted(&self, reason: AbortReason) {
        self.aborted.with_label_values(&[reason.as_str()]).inc();
    }
}

/// Returns the method's label value. All nonstandard methods share one value.
pub(super) fn method_label(method: &Method) -> &'static str {
    const STANDARD_METHODS: [&str; 9] =
        ["GET", "POST", "PUT", "DELETE", "HEAD", "OPTIONS", "PATCH", "CONNECT", "TRACE"];
    STANDARD_METHODS.iter().find(|name| **name == method.as_str()).copied().unwrap_or("other")
}

fn register_collector<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> Result<C, Error> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}

/// Increments a gauge until it is dropped.
pub(super) struct GaugeGuard(IntGauge);

impl GaugeGuard {
    fn new(gauge: IntGauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
