//! Client and server metrics of gRPC calls, under the names that Alloy gets from
//! `go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc`.

use std::time::Duration;

use otlp::Kind;
use prometheus::HistogramVec;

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
        })
    }

    pub fn observe(&self, call: &Call) {
        let method = format!("{}/Export", service(call.kind));
        let status = CODES.get(usize::from(call.code)).copied().unwrap_or("UNKNOWN");
        let call_durations = self.call_durations.with_label_values(&["grpc", method.as_str(), status]);
        call_durations.observe(call.duration.as_secs_f64());
        let code = call.code.to_string();
        let labels = ["grpc", service(call.kind), "Export", &code];
        self.durations.with_label_values(&labels).observe(call.duration.as_secs_f64() * 1000.0);
        for ((size, sizes), messages) in call.sizes.iter().zip(&self.sizes).zip(&self.messages) {
            messages.with_label_values(&labels).observe(f64::from(size.is_some()));
            if let Some(size) = size {
                sizes.with_label_values(&labels[..3]).observe(*size as f64);
            }
        }
    }
}
