//! Client and server metrics of gRPC calls, under the names that Alloy gets from
//! `go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc`.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use otlp::Kind;
use prometheus::{Histogram, HistogramVec};

use crate::own_metrics::{DEFAULT_BUCKETS, DURATION_BUCKETS};

const LABELS: [&str; 4] = ["rpc_system", "rpc_service", "rpc_method", "rpc_grpc_status_code"];

/// The names of the gRPC status codes (<https://grpc.io/docs/guides/status-codes/>).
#[rustfmt::skip]
pub(crate) const CODES: [&str; 17] = [
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS",
    "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE",
    "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED",
];

/// Returns the name of the gRPC service for a signal.
pub(crate) const fn service(kind: Kind) -> &'static str {
    match kind {
        Kind::Traces => "opentelemetry.proto.collector.trace.v1.TraceService",
        Kind::Metrics => "opentelemetry.proto.collector.metrics.v1.MetricsService",
        Kind::Logs => "opentelemetry.proto.collector.logs.v1.LogsService",
    }
}

/// A completed call.
pub(crate) struct Call {
    pub kind: Kind,
    pub code: u16,
    pub duration: Duration,
    /// The uncompressed sizes of the request and the response, if present.
    pub sizes: [Option<usize>; 2],
}

/// The metrics of a client or a server.
#[derive(Clone)]
pub(crate) struct RpcMetrics {
    /// The only family in Alloy 1.18. The others come from its earlier versions, and its dashboards use them.
    call_durations: HistogramVec,
    durations: HistogramVec,
    /// The sizes of requests and of responses.
    sizes: [HistogramVec; 2],
    messages: [HistogramVec; 2],
    /// By signal.
    successes: Arc<[OnceLock<CallSeries>; Kind::ALL.len()]>,
}

impl RpcMetrics {
    /// Registers the metrics. `side` is `client` or `server`.
    pub fn new(metrics: &self_metrics::Metrics, side: &str) -> Result<Self, self_metrics::Error> {
        let histogram = |name: &str, help: &str, labels: &[&str]| {
            metrics.histograms(&format!("rpc_{side}_{name}"), help, labels, DEFAULT_BUCKETS)
        };
        Ok(Self {
            call_durations: metrics.histograms(
                &format!("rpc_{side}_call_duration_seconds"),
                "Duration of gRPC calls in seconds.",
                &["rpc_system_name", "rpc_method", "rpc_response_status_code"],
                DURATION_BUCKETS,
            )?,
            durations: histogram(
                "duration_milliseconds",
                "Duration of gRPC calls in milliseconds.",
                &LABELS,
            )?,
            sizes: [
                histogram("request_size_bytes", "Uncompressed size of requests in bytes.", &LABELS[..3])?,
                histogram("response_size_bytes", "Size of responses in bytes.", &LABELS[..3])?,
            ],
            messages: [
                histogram("requests_per_rpc", "Number of request messages per call.", &LABELS)?,
                histogram("responses_per_rpc", "Number of response messages per call.", &LABELS)?,
            ],
            successes: Arc::default(),
        })
    }

    pub fn observe(&self, call: &Call) {
        // A success with both messages is the usual case, and its lookups cost more than the observations.
        if call.code == 0 && call.sizes.iter().all(Option::is_some) {
            self.successes[call.kind as usize].get_or_init(|| self.series(call)).observe(call);
        } else {
            self.series(call).observe(call);
        }
    }

    fn series(&self, call: &Call) -> CallSeries {
        let method = format!("{}/Export", service(call.kind));
        let status = CODES.get(usize::from(call.code)).copied().unwrap_or("UNKNOWN");
        let code = call.code.to_string();
        let labels = ["grpc", service(call.kind), "Export", &code];

        CallSeries {
            call_duration: self.call_durations.with_label_values(&["grpc", method.as_str(), status]),
            duration: self.durations.with_label_values(&labels),
            sizes: [0, 1].map(|at| call.sizes[at].map(|_| self.sizes[at].with_label_values(&labels[..3]))),
            messages: self.messages.each_ref().map(|messages| messages.with_label_values(&labels)),
        }
    }
}

/// The series that a call updates.
struct CallSeries {
    call_duration: Histogram,
    duration: Histogram,
    sizes: [Option<Histogram>; 2],
    messages: [Histogram; 2],
}

impl CallSeries {
    fn observe(&self, call: &Call) {
        self.call_duration.observe(call.duration.as_secs_f64());
        self.duration.observe(call.duration.as_secs_f64() * 1000.0);

        for ((size, sizes), messages) in call.sizes.iter().zip(&self.sizes).zip(&self.messages) {
            messages.observe(f64::from(size.is_some()));
            if let (Some(size), Some(sizes)) = (size, sizes) {
                sizes.observe(*size as f64);
            }
        }
    }
}
