//! `otelcol.connector.*`: components that derive metrics or logs from other telemetry, mostly from traces.

pub mod count;
mod dimensions;
pub(crate) mod flush_clock;
pub mod host_info;
pub mod servicegraph;
pub mod signaltometrics;
pub mod spanlogs;
pub mod spanmetrics;
mod totals;

use std::time::Duration;

use otlp::{Kind, Part, Span, Telemetry, now};

/// The default bucket bounds of duration histograms, in milliseconds. They match Alloy's.
const BUCKETS: [u64; 16] = [2, 4, 6, 8, 10, 50, 100, 200, 400, 800, 1000, 1400, 2000, 5000, 10_000, 15_000];

/// Returns a span's duration, or zero if the span ends before it starts.
fn duration(span: &Span<'_>) -> Duration {
    Duration::from_nanos(span.end_time().saturating_sub(span.start_time()))
}

/// Wraps telemetry that a connector generated.
pub(crate) fn generated_telemetry(kind: Kind, bytes: Vec<u8>, items: usize) -> Telemetry {
    Telemetry::from_part(kind, Part { bytes: bytes.into(), items, ..Part::default() })
}
