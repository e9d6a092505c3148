//! Validates histograms with the rules of Prometheus (`Histogram.Validate`, `FloatHistogram.Validate`).

use super::buckets::absolute;
use super::{CUSTOM_BUCKETS_SCHEMA, Counts, EXPONENTIAL_SCHEMAS, Histogram, Span};

/// Why a histogram is not valid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum InvalidHistogram {
    /// The schema is neither exponential nor that of custom buckets.
    #[error(
        "histogram has an invalid schema, which must be between -4 and 8 for exponential buckets, or -53 for custom buckets, got {0}"
    )]
    Schema(i32),
    /// A span starts before the previous span ends.
    #[error("histogram has a span whose offset is negative: span number {span} with offset {offset}")]
    NegativeOffset {
        /// The 1-based number of the span.
        span: usize,
        /// The span's offset.
        offset: i32,
    },
    /// The number of buckets does not match the spans.
    #[error(
        "histogram spans specify different number of buckets than provided: spans need {needed} buckets, have {buckets} buckets"
    )]
    Buckets {
        /// The number of buckets that the spans cover.
        needed: u64,
        /// The actual number of buckets.
        buckets: usize,
    },
    /// A bucket's count is negative.
    #[error(
        "histogram has a bucket whose observation count is negative: bucket number {bucket} has observation count of {count}"
    )]
    NegativeBucket {
        /// The 1-based number of the bucket, or 0 for the zero bucket.
        bucket: usize,
        /// The bucket's count.
        count: f64,
    },
    /// The total count is negative.
    #[error("histogram's observation count is negative: {0}")]
    NegativeCount(f64),
    /// The total count differs from the sum of the buckets. If NaN was observed, which falls into no bucket,
    /// only a lower total is an error.
    #[error("{found} observations found in buckets, but the Count field is {count}")]
    CountMismatch {
        /// The sum of the buckets.
        found: u64,
        /// The total count.
        count: u64,
    },
    /// The custom bounds are not finite and ascending, or are too few for the spans.
    #[error(
        "custom buckets: bounds must be finite, in strictly increasing order, and at most one fewer than buckets"
    )]
    CustomBounds,
    /// A histogram with custom buckets has a zero bucket or negative buckets.
    #[error("custom buckets: must have no zero bucket and no negative buckets")]
    CustomExtras,
    /// An exponential histogram has custom bounds.
    #[error("histogram with exponential schema must not have custom bounds")]
    ExponentialBounds,
}

impl Histogram {
    /// Validates the histogram as Prometheus does before storing it. As in Prometheus, sums of counts wrap on
    /// overflow.
    ///
    /// # Errors
    /// Returns [`InvalidHistogram`] for the first violation.
    pub fn validate(&self) -> Result<(), InvalidHistogram> {
        if self.schema == CUSTOM_BUCKETS_SCHEMA {
            self.check_custom()?;
        } else if EXPONENTIAL_SCHEMAS.contains(&self.schema) {
            self.check_exponential()?;
        } else {
            return Err(InvalidHistogram::Schema(self.schema));
        }
        match &self.counts {
            Counts::Integer { count, zero_count, positive, negative } => {
                let bucket_total =
                    sum_deltas(negative)?.wrapping_add(sum_deltas(positive)?).wrapping_add(*zero_count);
                let is_valid =
                    if self.sum.is_nan() { bucket_total <= *count } else { bucket_total == *count };
                if is_valid {
                    Ok(())
                } else {
                    Err(InvalidHistogram::CountMismatch { found: bucket_total, count: *count })
                }
            }
            // Sums of floats depend on their order, so the total is not compared.
            Counts::Float { count, zero_count, positive, negative } => {
                check_floats(negative)?;
                if *zero_count < 0.0 {
                    return Err(InvalidHistogram::NegativeBucket { bucket: 0, count: *zero_count });
                }
                if *count < 0.0 {
                    return Err(InvalidHistogram::NegativeCount(*count));
                }
                check_floats(positive)
            }
        }
    }

    fn check_exponential(&self) -> Result<(), InvalidHistogram> {
        let sides = [
            (&self.positive_spans, self.counts.positive_len()),
            (&self.negative_spans, self.counts.negative_len()),
        ];
        for (spans, buckets) in sides {
            check_offsets(spans)?;
            check_spans(spans, buckets)?;
        }
        if self.custom_values.is_empty() { Ok(()) } else { Err(InvalidHistogram::ExponentialBounds) }
    }

    fn check_custom(&self) -> Result<(), InvalidHistogram> {
        let bounds = &self.custom_values;
        let ascending =
            bounds.windows(2).all(|pair| pair[0] < pair[1]) && !bounds.iter().any(|bound| bound.is_nan());
        if !ascending || bounds.last() == Some(&f64::INFINITY) {
            return Err(InvalidHistogram::CustomBounds);
        }
        if let Some(span) = self.positive_spans.first().filter(|span| span.offset < 0) {
            return Err(InvalidHistogram::NegativeOffset { span: 1, offset: span.offset });
        }
        check_offsets(&self.positive_spans)?;
        check_spans(&self.positive_spans, self.counts.positive_len())?;
        let covered: u64 = self
            .positive_spans
            .iter()
            .map(|span| u64::from(span.offset.unsigned_abs()) + u64::from(span.length))
            .sum();
        if covered > bounds.len() as u64 + 1 {
            return Err(InvalidHistogram::CustomBounds);
        }
        let is_zero_bucket_empty = match &self.counts {
            Counts::Integer { zero_count, .. } => *zero_count == 0,
            Counts::Float { zero_count, .. } => *zero_count == 0.0,
        };
        let has_only_positive_buckets = is_zero_bucket_empty
            && self.zero_threshold == 0.0
            && self.negative_spans.is_empty()
            && self.counts.negative_len() == 0;
        if has_only_positive_buckets { Ok(()) } else { Err(InvalidHistogram::CustomExtras) }
    }
}

/// Checks that the spans cover exactly `buckets` buckets.
pub(super) fn check_spans(spans: &[Span], buckets: usize) -> Result<(), InvalidHistogram> {
    let needed = spans.iter().map(|span| u64::from(span.length)).sum();
    if needed == buckets as u64 { Ok(()) } else { Err(InvalidHistogram::Buckets { needed, buckets }) }
}

/// Checks that no span after the first has a negative offset.
pub(super) fn check_offsets(spans: &[Span]) -> Result<(), InvalidHistogram> {
    match spans.iter().enumerate().skip(1).find(|(_, span)| span.offset < 0) {
        Some((index, span)) => Err(InvalidHistogram::NegativeOffset { span: index + 1, offset: span.offset }),
        None => Ok(()),
    }
}

/// Sums delta-encoded buckets, rejecting negative counts.
fn sum_deltas(deltas: &[i64]) -> Result<u64, InvalidHistogram> {
    let mut sum = 0_u64;
    for (index, count) in absolute(deltas).enumerate() {
        sum = sum.wrapping_add(
            u64::try_from(count)
                .map_err(|_| InvalidHistogram::NegativeBucket { bucket: index + 1, count: count as f64 })?,
        );
    }
    Ok(sum)
}

fn check_floats(counts: &[f64]) -> Result<(), InvalidHistogram> {
    match counts.iter().enumerate().find(|(_, count)| **count < 0.0) {
        Some((index, count)) => Err(InvalidHistogram::NegativeBucket { bucket: index + 1, count: *count }),
        None => Ok(()),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::ResetHint;
    use super::*;

    pub(in super::super) fn span(offset: i32, length: u32) -> Span {
        Span { offset, length }
    }

    /// Builds a histogram of positive buckets with a matching total count.
    pub(in super::super) fn integer(schema: i32, spans: &[Span], deltas: &[i64]) -> Histogram {
        let count = absolute(deltas).map(|count| count.max(0) as u64).sum();
        let counts =
            Counts::Integer { count, zero_count: 0, positive: deltas.into(), negative: Box::new([]) };
        with_counts(schema, spans, counts)
    }

    pub(in super::super) fn float(schema: i32, spans: &[Span], buckets: &[f64]) -> Histogram {
        let counts = Counts::Float {
            count: buckets.iter().sum(),
            zero_count: 0.0,
            positive: buckets.into(),
            negative: Box::new([]),
        };
        with_counts(schema, spans, counts)
    }

    pub(in super::super) fn custom(bounds: &[f64], spans: &[Span], deltas: &[i64]) -> Histogram {
        Histogram { custom_values: bounds.into(), ..integer(CUSTOM_BUCKETS_SCHEMA, spans, deltas) }
    }

    fn with_counts(schema: i32, spans: &[Span], counts: Counts) -> Histogram {
        Histogram {
            schema,
            zero_threshold: 0.0,
            sum: 1.0,
            counts,
            positive_spans: spans.into(),
            negative_spans: Box::new([]),
            custom_values: Box::new([]),
            reset_hint: ResetHint::Unknown,
        }
    }

    #[test]
    fn typical_histograms_are_valid() {
        assert_eq!(integer(3, &[span(-2, 2), span(0, 1), span(4, 1)], &[2, -1, 0, 3]).validate(), Ok(()));
        assert_eq!(integer(8, &[span(0, 0)], &[]).validate(), Ok(()));
        assert_eq!(float(-4, &[span(1, 2)], &[0.5, 0.0]).validate(), Ok(()));
        assert_eq!(custom(&[f64::NEG_INFINITY, 0.5], &[span(0, 1), span(1, 1)], &[1, 1]).validate(), Ok(()));
        assert_eq!(custom(&[], &[], &[]).validate(), Ok(()));
    }

    #[test]
    fn count_equals_bucket_total_unless_sum_is_nan() {
        let mut histogram = integer(0, &[span(0, 2)], &[2, 1]);
        histogram.negative_spans = Box::new([span(0, 1)]);
        histogram.counts =
            Counts::Integer { count: 10, zero_count: 1, positive: Box::new([2, 1]), negative: Box::new([3]) };
        assert_eq!(histogram.validate(), Err(InvalidHistogram::CountMismatch { found: 9, count: 10 }));
        histogram.sum = f64::NAN;
        assert_eq!(histogram.validate(), Ok(()));
        histogram.counts =
            Counts::Integer { count: 8, zero_count: 1, positive: Box::new([2, 1]), negative: Box::new([3]) };
        assert_eq!(histogram.validate(), Err(InvalidHistogram::CountMismatch { found: 9, count: 8 }));
    }

    #[test]
    fn invalid_histograms_are_rejected_with_a_reason() {
        let cases = [
            (integer(9, &[], &[]), InvalidHistogram::Schema(9)),
            (integer(-5, &[], &[]), InvalidHistogram::Schema(-5)),
            (integer(-54, &[], &[]), InvalidHistogram::Schema(-54)),
            (
                integer(0, &[span(0, 1), span(-1, 1)], &[1, 1]),
                InvalidHistogram::NegativeOffset { span: 2, offset: -1 },
            ),
            (integer(0, &[span(0, 2)], &[1]), InvalidHistogram::Buckets { needed: 2, buckets: 1 }),
            (integer(0, &[span(0, 1)], &[1, 1]), InvalidHistogram::Buckets { needed: 1, buckets: 2 }),
            (
                integer(0, &[span(0, 2)], &[1, -2]),
                InvalidHistogram::NegativeBucket { bucket: 2, count: -1.0 },
            ),
            (
                float(0, &[span(0, 2)], &[1.0, -0.5]),
                InvalidHistogram::NegativeBucket { bucket: 2, count: -0.5 },
            ),
            (custom(&[1.0, 1.0], &[], &[]), InvalidHistogram::CustomBounds),
            (custom(&[f64::NAN], &[], &[]), InvalidHistogram::CustomBounds),
            (custom(&[1.0, f64::INFINITY], &[], &[]), InvalidHistogram::CustomBounds),
            (custom(&[1.0], &[span(1, 2)], &[1, 0]), InvalidHistogram::CustomBounds),
            (custom(&[1.0], &[span(-1, 1)], &[1]), InvalidHistogram::NegativeOffset { span: 1, offset: -1 }),
            (Histogram { zero_threshold: 0.1, ..custom(&[], &[], &[]) }, InvalidHistogram::CustomExtras),
            (
                Histogram { negative_spans: Box::new([span(0, 0)]), ..custom(&[], &[], &[]) },
                InvalidHistogram::CustomExtras,
            ),
            (
                Histogram { custom_values: Box::new([1.0]), ..integer(0, &[], &[]) },
                InvalidHistogram::ExponentialBounds,
            ),
        ];
        for (histogram, reason) in cases {
            assert_eq!(histogram.validate(), Err(reason), "{histogram:?}");
        }
    }

    #[test]
    fn float_histograms_have_no_negative_counts() {
        let with_totals = |count, zero_count| Histogram {
            counts: Counts::Float { count, zero_count, positive: Box::new([]), negative: Box::new([]) },
            ..float(0, &[], &[])
        };
        assert_eq!(with_totals(-1.0, 0.0).validate(), Err(InvalidHistogram::NegativeCount(-1.0)));
        assert_eq!(
            with_totals(1.0, -2.0).validate(),
            Err(InvalidHistogram::NegativeBucket { bucket: 0, count: -2.0 })
        );
        assert_eq!(with_totals(7.0, 2.0).validate(), Ok(()), "sums of floats are not compared");
    }

    #[test]
    fn huge_span_lengths_do_not_overflow() {
        let histogram = integer(0, &[span(0, u32::MAX), span(0, u32::MAX)], &[1]);
        assert_eq!(
            histogram.validate(),
            Err(InvalidHistogram::Buckets { needed: 2 * u64::from(u32::MAX), buckets: 1 })
        );
    }
}
