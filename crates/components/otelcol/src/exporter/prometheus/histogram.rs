//! Converts OpenTelemetry histograms to Prometheus native histograms, which have sparse, delta-encoded
//! buckets.

use model::{CUSTOM_BUCKETS_SCHEMA, Counts, EXPONENTIAL_SCHEMAS, Histogram, ResetHint, Span};
use otlp::{Buckets, ExponentialPoint, HistogramPoint};

/// The default threshold of the zero bucket (Prometheus' `defaultZeroThreshold` for OTLP).
const DEFAULT_ZERO_THRESHOLD: f64 = 1e-128;
/// Gaps of fewer buckets than this are filled with empty buckets, because a new span would be larger.
const MIN_SPAN_GAP: i64 = 3;

/// Converts an `ExponentialHistogramDataPoint`. Returns `None` if its buckets are wider than Prometheus
/// supports.
pub(super) fn from_exponential(point: &ExponentialPoint<'_>) -> Option<Histogram> {
    let scale = point.scale() as i32;
    let (min_schema, max_schema) = (*EXPONENTIAL_SCHEMAS.start(), *EXPONENTIAL_SCHEMAS.end());
    if scale < min_schema {
        return None;
    }
    let scale_reduction = (scale - max_schema).max(0);
    let convert_buckets = |buckets: Buckets<'_>| {
        // Index 0 is the first bucket above 1 in OpenTelemetry, but the bucket that ends at 1 in Prometheus.
        let first = buckets.offset();
        let index = |at: usize| ((first + at as i64) >> scale_reduction.min(63)) + 1;
        sparse(buckets.bucket_counts().into_iter().enumerate().map(|(at, count)| (index(at), count)))
    };
    let (positive_spans, positive) = convert_buckets(point.positive());
    let (negative_spans, negative) = convert_buckets(point.negative());

    let threshold = point.zero_threshold();
    Some(Histogram {
        schema: scale.min(max_schema),
        zero_threshold: if threshold > 0.0 { threshold } else { DEFAULT_ZERO_THRESHOLD },
        sum: point.sum().unwrap_or(0.0),
        counts: Counts::Integer { count: point.count(), zero_count: point.zero_count(), positive, negative },
        positive_spans,
        negative_spans,
        custom_values: Box::default(),
        reset_hint: ResetHint::Unknown,
    })
}

/// Converts a `HistogramDataPoint`. Returns `None` if the numbers of bounds and counts do not match.
pub(super) fn from_explicit(point: &HistogramPoint<'_>) -> Option<Histogram> {
    let mut bounds = point.explicit_bounds();
    let counts = point.bucket_counts();
    if bounds.len() + 1 != counts.len() {
        return None;
    }

    // The last bound of a native histogram is implicit, and Prometheus rejects an explicit `+Inf`.
    bounds.pop_if(|bound| *bound == f64::INFINITY);

    let buckets = counts.into_iter().enumerate().map(|(at, count)| (at.min(bounds.len()) as i64, count));
    let (positive_spans, positive) = sparse(buckets);
    Some(Histogram {
        schema: CUSTOM_BUCKETS_SCHEMA,
        zero_threshold: 0.0,
        sum: point.sum().unwrap_or(0.0),
        counts: Counts::Integer { count: point.count(), zero_count: 0, positive, negative: Box::default() },
        positive_spans,
        negative_spans: Box::default(),
        custom_values: bounds.into(),
        reset_hint: ResetHint::Unknown,
    })
}

/// Encodes sorted buckets as spans and deltas. Buckets with the same index are merged.
fn sparse(buckets: impl Iterator<Item = (i64, u64)>) -> (Box<[Span]>, Box<[i64]>) {
    let mut merged: Vec<(i64, i64)> = Vec::new();
    for (index, count) in buckets.filter(|(_, count)| *count > 0) {
        match merged.last_mut() {
            Some((last, sum)) if *last == index => *sum += count as i64,
            _ => merged.push((index, count as i64)),
        }
    }
    let (mut spans, mut deltas) = (Vec::<Span>::new(), Vec::new());
    let (mut next, mut previous) = (0, 0);
    for (index, count) in merged {
        let gap = index - next;
        match spans.last_mut() {
            Some(span) if gap < MIN_SPAN_GAP => {
                for _ in 0..gap {
                    deltas.push(-previous);
                    previous = 0;
                }
                span.length += gap as u32 + 1;
            }
            _ => spans.push(Span { offset: gap as i32, length: 1 }),
        }
        deltas.push(count - previous);
        (next, previous) = (index + 1, count);
    }
    (spans.into(), deltas.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparse_encoding_omits_large_gaps() {
        let (spans, deltas) = sparse([(1, 2), (1, 1), (2, 5), (4, 1), (9, 7), (10, 0)].into_iter());
        let spans: Vec<(i32, u32)> = spans.iter().map(|span| (span.offset, span.length)).collect();
        assert_eq!(spans, [(1, 4), (4, 1)]);
        assert_eq!(*deltas, [3, 2, -5, 1, 6]);
    }
}
