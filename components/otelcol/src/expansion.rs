//! Limits how much a request may expand in the pipeline.
//!
//! A request stores a resource once for all of its items. Components that regroup or convert telemetry copy
//! it into each trace, log line or series, so their output can be quadratic in the size of the request.

use otlp::{FieldValue, Kind, Message, Points, Telemetry};
use push_source::Rejection;

/// A request may expand to this multiple of its size, within the two bounds below. A resource with a Java
/// command line and a batch of small items reaches about 300.
const MAX_RATIO: usize = 1024;
const MIN_LIMIT: usize = 64 << 20;
const MAX_LIMIT: usize = 1 << 30;
/// A histogram bucket or a quantile takes at least this many bytes in a data point.
const BUCKET_BYTES: usize = 16;

/// The number of bytes that a request of `size` bytes may expand to.
pub(crate) fn limit(size: usize) -> usize {
    limit_within(memory::budget(), size)
}

fn limit_within(budget: &memory::Budget, size: usize) -> usize {
    size.saturating_mul(MAX_RATIO).clamp(MIN_LIMIT, MAX_LIMIT).min(budget.max_reservation())
}

/// The number of bytes that a connector may derive from the span events in `size` bytes of traces. Events
/// repeat the fields of their span, which [`check`] does not count.
pub(crate) fn connector_limit(size: usize) -> usize {
    size.saturating_mul(16).max(16 << 20)
}

/// The error for a request that exceeds `limit`.
pub(crate) fn exceeded(limit: usize) -> Rejection {
    Rejection::ExpansionLimit(format!(
        "the request expands to more than {limit} bytes when its shared attributes are copied to each item; \
         send fewer items per request"
    ))
}

/// Rejects telemetry that exceeds its [`limit`] when each item has its own resource, scope and metric.
pub(crate) fn check(telemetry: &Telemetry) -> Result<(), Rejection> {
    let (is_metrics, limit) = (telemetry.kind() == Kind::Metrics, limit(telemetry.len()));
    let max_copies = telemetry.items() + if is_metrics { telemetry.len() / BUCKET_BYTES } else { 0 };
    if telemetry.len().saturating_mul(max_copies) <= limit {
        return Ok(());
    }
    let mut repeated = 0;
    for resource in telemetry.resources() {
        let resource_bytes = resource.header().content().len() + resource.schema_url().len();
        for scope in resource.scopes() {
            let shared = resource_bytes + scope.header().content().len() + scope.schema_url().len();
            repeated += if is_metrics {
                scope.items().map(|metric| repeated_by_metric(metric.content(), shared)).sum()
            } else {
                shared * scope.items().count()
            };
        }
    }
    if repeated > limit { Err(exceeded(limit)) } else { Ok(()) }
}

/// The bytes that the points of a metric repeat: `shared`, the metric's own fields, and their attributes for
/// each bucket, which is a series of its own in Prometheus.
fn repeated_by_metric(metric: &[u8], shared: usize) -> usize {
    let Some(points) = Points::from_metric(metric) else { return 0 };
    let (mut count, mut metric_bytes, mut bucket_bytes) = (0, metric.len(), 0);
    for point in points.iter() {
        count += 1;
        // The key and the length of the field take the fewest bytes that this length allows.
        metric_bytes =
            metric_bytes.saturating_sub(1 + proto::write::varint_len(point.len() as u64) + point.len());
        // A smaller point cannot exceed the ratio.
        if point.len() > MAX_RATIO * BUCKET_BYTES {
            let attributes = field_bytes(point, points.shape.attributes());
            bucket_bytes += attributes * ((point.len() - attributes) / BUCKET_BYTES);
        }
    }
    (shared + metric_bytes) * count + bucket_bytes
}

/// The total size of a repeated field of a message.
fn field_bytes(message: &[u8], field: u32) -> usize {
    let mut bytes = 0;
    Message::new(message).for_each_field(&mut |number, value| {
        if let (true, FieldValue::Bytes(content)) = (number == field, value) {
            bytes += content.len();
        }
        true
    });
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_at_most_half_of_the_memory_limit() {
        assert_eq!(limit_within(&memory::Budget::new(256 << 20), 4 << 20), 128 << 20);
    }
}
