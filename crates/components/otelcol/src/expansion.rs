//! Limits how much a request may expand in the pipeline.
//!
//! A request stores a resource once for all of its items. Components that regroup or convert telemetry copy
//! it into each trace, log line or series, so their output can be quadratic in the size of the request.

use otlp::{Kind, Metric, Telemetry};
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
    // An item repeats at most its own resource group.
    let largest_group = telemetry.resources().map(|group| group.content().len()).max().unwrap_or(0);
    if largest_group.saturating_mul(max_copies) <= limit {
        return Ok(());
    }
    let mut repeated = 0;
    for group in telemetry.resources() {
        let resource = group.resource();
        let resource_bytes = resource.content().len() + resource.schema_url().len();

        for group in group.scopes() {
            let scope = group.scope();
            let shared = resource_bytes + scope.content().len() + scope.schema_url().len();
            repeated += if is_metrics {
                group.metrics().map(|metric| repeated_by_metric(&metric, shared)).sum()
            } else {
                shared * group.encoded_items().count()
            };
        }
    }
    if repeated > limit { Err(exceeded(limit)) } else { Ok(()) }
}

/// The bytes that the points of a metric repeat: `shared`, the metric's own fields, and their attributes for
/// each bucket, which is a series of its own in Prometheus.
fn repeated_by_metric(metric: &Metric<'_>, shared: usize) -> usize {
    let Some(points) = metric.points() else { return 0 };
    let mut count = 0;
    let mut metric_bytes = metric.content().len();
    let mut bucket_bytes = 0;

    for point in points.iter() {
        let size = point.content().len();
        count += 1;
        // The key and the length of the field take the fewest bytes that this length allows.
        metric_bytes = metric_bytes.saturating_sub(1 + proto::write::varint_len(size as u64) + size);

        // A smaller point cannot exceed the ratio.
        if size > MAX_RATIO * BUCKET_BYTES {
            let attributes: usize = point.attributes().encoded().map(<[u8]>::len).sum();
            bucket_bytes += attributes * ((size - attributes) / BUCKET_BYTES);
        }
    }
    (shared + metric_bytes) * count + bucket_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_resource_is_rejected_only_if_many_items_repeat_it() {
        let request = |spans_of_large: usize, spans_of_small: usize| {
            let group = |value: &str, spans: usize| {
                serde_json::json!({
                    "resource": {"attributes": [{"key": "k", "value": {"stringValue": value}}]},
                    "scopeSpans": [{"spans": vec![serde_json::json!({"name": "s"}); spans]}],
                })
            };
            let groups = [group("x", spans_of_small), group(&"x".repeat(32 << 10), spans_of_large)];
            let json = serde_json::json!({"resourceSpans": groups}).to_string();
            let bytes = otlp::from_json(Kind::Traces, json.as_bytes()).unwrap();
            Telemetry::validate(Kind::Traces, bytes.into()).unwrap()
        };

        assert!(check(&request(1, 4000)).is_ok());
        assert!(check(&request(4000, 1)).is_err());
    }

    #[test]
    fn limit_is_at_most_half_of_the_memory_limit() {
        assert_eq!(limit_within(&memory::Budget::new(256 << 20), 4 << 20), 128 << 20);
    }
}
