//! Request metrics, with Alloy's names (`internal/component/common/loki/client/metrics.go`).

use std::time::Duration;

use net::HttpUrl;
use prometheus::{HistogramVec, IntCounterVec};

/// Buckets of request sizes, as in Alloy.
const SIZE_BUCKETS: [f64; 12] = [
    1024.0, 4096.0, 16384.0, 65536.0, 262144.0, 524288.0, 1048576.0, 2097152.0, 4194304.0, 8388608.0,
    16777216.0, 20971520.0,
];

/// Buckets of propagation latency in seconds.
const LATENCY_BUCKETS: [f64; 10] = [0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0];

/// The metrics of an endpoint.
#[derive(Clone)]
pub(super) struct Metrics {
    host: Box<str>,
    sent_bytes: IntCounterVec,
    sent_entries: IntCounterVec,
    dropped_bytes: IntCounterVec,
    dropped_entries: IntCounterVec,
    retries: IntCounterVec,
    size: HistogramVec,
    duration: HistogramVec,
    latency: HistogramVec,
}

/// The metrics of an endpoint for one tenant.
pub(super) struct TenantMetrics<'a> {
    endpoint: &'a Metrics,
    tenant: &'a str,
}

impl Metrics {
    pub fn new(metrics: &self_metrics::Metrics, url: &HttpUrl) -> Result<Self, self_metrics::Error> {
        let host = url.parsed().authority().rsplit('@').next().unwrap_or_default(); // with its port, as in Go
        let labels = ["host", "tenant"];
        let dropped = ["host", "tenant", "reason"];
        let help = "dropped because failed to be sent to the ingester after all retries.";
        Ok(Self {
            host: host.into(),
            sent_bytes: metrics.counters("loki_write_sent_bytes_total", "Number of bytes sent.", &labels)?,
            sent_entries: metrics.counters(
                "loki_write_sent_entries_total",
                "Number of log entries sent to the ingester.",
                &labels,
            )?,
            dropped_bytes: metrics.counters(
                "loki_write_dropped_bytes_total",
                &format!("Number of bytes {help}"),
                &dropped,
            )?,
            dropped_entries: metrics.counters(
                "loki_write_dropped_entries_total",
                &format!("Number of log entries {help}"),
                &dropped,
            )?,
            retries: metrics.counters(
                "loki_write_batch_retries_total",
                "Number of times batches has had to be retried.",
                &labels,
            )?,
            size: metrics.histograms(
                "loki_write_request_size_bytes",
                "Number of bytes for requests.",
                &labels,
                &SIZE_BUCKETS,
            )?,
            latency: metrics.histograms(
                "loki_write_entry_propagation_latency_seconds",
                "Time from receiving a log entry until it was sent or dropped.",
                &labels,
                &LATENCY_BUCKETS,
            )?,
            duration: metrics.histograms(
                "loki_write_request_duration_seconds",
                "Duration of send requests.",
                &["status_code", "host", "tenant"],
                prometheus::DEFAULT_BUCKETS,
            )?,
        })
    }

    pub fn tenant<'a>(&'a self, tenant: &'a str) -> TenantMetrics<'a> {
        TenantMetrics { endpoint: self, tenant }
    }
}

impl TenantMetrics<'_> {
    /// Initializes the counters to zero, so that they are exposed before the first event.
    pub fn initialize(&self) {
        self.record_sent(0, 0);
        self.endpoint.retries.with_label_values(&[&*self.endpoint.host, self.tenant]).inc_by(0);
        for reason in ["ingester_error", "rate_limited", "stream_limited", "queue_is_full"] {
            self.record_dropped(reason, 0, 0);
        }
    }

    pub fn record_sent(&self, entries: usize, bytes: usize) {
        let labels = [&*self.endpoint.host, self.tenant];
        self.endpoint.sent_entries.with_label_values(&labels).inc_by(entries as u64);
        self.endpoint.sent_bytes.with_label_values(&labels).inc_by(bytes as u64);
        if bytes > 0 {
            self.endpoint.size.with_label_values(&labels).observe(bytes as f64);
        }
    }

    pub fn record_dropped(&self, reason: &str, entries: usize, bytes: usize) {
        let labels = [&*self.endpoint.host, self.tenant, reason];
        self.endpoint.dropped_entries.with_label_values(&labels).inc_by(entries as u64);
        self.endpoint.dropped_bytes.with_label_values(&labels).inc_by(bytes as u64);
    }

    /// Records the latency of finished blocks, each given as its receive time in Unix milliseconds and its
    /// line count.
    pub fn record_latency(&self, blocks: &[(i64, u32)]) {
        let now = stages::now() / 1_000_000;
        // Use a local histogram, because each line is an observation.
        let latency = self.endpoint.latency.with_label_values(&[&*self.endpoint.host, self.tenant]).local();
        for (received_at, entries) in blocks {
            let seconds = now.saturating_sub(*received_at).max(0) as f64 / 1e3;
            (0..*entries).for_each(|_| latency.observe(seconds));
        }
        latency.flush();
    }

    pub fn record_retry(&self) {
        self.endpoint.retries.with_label_values(&[&*self.endpoint.host, self.tenant]).inc();
    }

    /// Records a request's duration. A `status` of 0 means no response, and is exposed as -1 as in Alloy.
    pub fn record_duration(&self, status: u16, duration: Duration) {
        let status = if status == 0 { "-1".to_owned() } else { status.to_string() };
        let labels = [&*status, &*self.endpoint.host, self.tenant];
        self.endpoint.duration.with_label_values(&labels).observe(duration.as_secs_f64());
    }
}
