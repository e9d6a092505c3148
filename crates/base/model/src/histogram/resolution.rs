//! Reduces the resolution of histograms to enforce `native_histogram_bucket_limit` and
//! `native_histogram_min_bucket_factor` (Prometheus `scrape`: `bucketLimitAppender`, `maxSchemaAppender`,
//! `pickSchema`).

use super::buckets::{Count, SpanBuilder, absolute, deltas, indices};
use super::validate::{check_offsets, check_spans};
use super::{Counts, EXPONENTIAL_SCHEMAS, Histogram, InvalidHistogram, Span};

/// The exponential schemas including the reserved ones, which are not yet valid (Prometheus
/// `model/histogram`: `ExponentialSchemaMinReserved`, `-MaxReserved`).
const KNOWN_SCHEMAS: std::ops::RangeInclusive<i32> = -9..=52;

/// The growth factor of the highest schema, which Prometheus substitutes for factors that are not above 1.
const FINEST_FACTOR: f64 = 1.00271;

/// The error for a histogram that cannot be reduced to the bucket limit.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum BucketLimitError {
    /// The resolution cannot be reduced any further.
    #[error("histogram bucket limit exceeded (buckets: {buckets}, limit: {limit})")]
    Exceeded {
        /// The remaining number of buckets.
        buckets: usize,
        /// The limit.
        limit: usize,
    },
    /// The histogram is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidHistogram),
}

/// Returns the highest valid schema whose bucket bounds grow by at least `min_bucket_factor`. NaN and factors
/// up to 1 impose no limit.
#[must_use]
pub fn max_schema(min_bucket_factor: f64) -> i32 {
    let factor = if min_bucket_factor > 1.0 { min_bucket_factor } else { FINEST_FACTOR };
    let schema = (-factor.log2().log2()).floor();
    // An infinite factor yields -∞, which the cast saturates to `i32::MIN`.
    (schema as i32).clamp(*EXPONENTIAL_SCHEMAS.start(), *EXPONENTIAL_SCHEMAS.end())
}

impl Histogram {
    /// Lowers the schema step by step until the histogram has at most `limit` buckets.
    ///
    /// # Errors
    /// Returns [`BucketLimitError`] if the histogram has too many custom buckets, has too many buckets at the
    /// lowest resolution, or is invalid. Its resolution may have been reduced nevertheless.
    pub fn limit_buckets(&mut self, limit: usize) -> Result<(), BucketLimitError> {
        while self.counts.buckets() > limit {
            if !EXPONENTIAL_SCHEMAS.contains(&self.schema) || self.schema == *EXPONENTIAL_SCHEMAS.start() {
                return Err(BucketLimitError::Exceeded { buckets: self.counts.buckets(), limit });
            }
            self.reduce_resolution(self.schema - 1)?;
        }
        Ok(())
    }

    /// Lowers the schema to `max_schema` if it is higher; see [`max_schema`]. Custom buckets are unchanged.
    /// Prometheus does this before it applies the bucket limit.
    ///
    /// # Errors
    /// Returns [`InvalidHistogram`] if the spans are invalid.
    pub fn limit_schema(&mut self, max_schema: i32) -> Result<(), InvalidHistogram> {
        if KNOWN_SCHEMAS.contains(&self.schema) && self.schema > max_schema {
            return self.reduce_resolution(max_schema);
        }
        Ok(())
    }

    /// Merges the counts into the wider buckets of `schema`, if the histogram's schema is higher.
    ///
    /// # Errors
    /// Returns [`InvalidHistogram`] if the spans are invalid or either schema is not exponential. The
    /// histogram is then unchanged.
    pub fn reduce_resolution(&mut self, schema: i32) -> Result<(), InvalidHistogram> {
        if let Some(schema) = [self.schema, schema].into_iter().find(|schema| !KNOWN_SCHEMAS.contains(schema))
        {
            return Err(InvalidHistogram::Schema(schema));
        }
        if schema >= self.schema {
            return Ok(());
        }
        let shift = (self.schema - schema) as u32;
        let sides = [
            (&self.positive_spans, self.counts.positive_len()),
            (&self.negative_spans, self.counts.negative_len()),
        ];
        for (spans, buckets) in sides {
            check_offsets(spans)?;
            check_spans(spans, buckets)?;
        }
        match &mut self.counts {
            Counts::Integer { positive, negative, .. } => {
                for (spans, buckets) in
                    [(&mut self.positive_spans, positive), (&mut self.negative_spans, negative)]
                {
                    let counts;
                    (*spans, counts) = reduced(spans, absolute(buckets), shift);
                    *buckets = deltas(counts);
                }
            }
            Counts::Float { positive, negative, .. } => {
                for (spans, buckets) in
                    [(&mut self.positive_spans, positive), (&mut self.negative_spans, negative)]
                {
                    let counts;
                    (*spans, counts) = reduced(spans, buckets.iter().copied(), shift);
                    *buckets = counts.into_boxed_slice();
                }
            }
        }
        self.schema = schema;
        Ok(())
    }
}

/// Merges pairs of buckets `shift` times, such that bucket 0 keeps its upper bound of 1.
fn reduced<C: Count>(spans: &[Span], counts: impl Iterator<Item = C>, shift: u32) -> (Box<[Span]>, Vec<C>) {
    let mut builder = SpanBuilder::with_capacity(0);
    for (index, count) in indices(spans).zip(counts) {
        builder.add(((index - 1) >> shift) + 1, count);
    }
    builder.finish()
}

#[cfg(test)]
mod tests {
    use super::super::validate::tests::{custom, float, integer, span};
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn max_schema_follows_from_bucket_factor() {
        // Bounds of schema n grow by 2^(2^-n): 1.0027 (8), 1.0054 (7), 1.0443 (4), 1.1892 (2), 2 (0), 65536
        // (-4).
        let cases = [
            (0.0, 8),
            (f64::NAN, 8),
            (1.0, 8),
            (1.00001, 8),
            (1.0028, 7),
            (1.0030, 7),
            (1.0442, 4),
            (1.05, 3),
            (1.2, 1),
            (2.0, 0),
            (2.1, -1),
            (65_536.0, -4),
            (1e9, -4),
            (f64::INFINITY, -4),
        ];
        for (factor, schema) in cases {
            assert_eq!(max_schema(factor), schema, "{factor}");
        }
    }

    #[test]
    fn reducing_resolution_merges_adjacent_buckets() {
        // Indices -2 -1 0 1 2 3 with counts 1 2 3 4 5 6: two by two, (-3 -2) (-1 0) (1 2) (3 4).
        let mut histogram = integer(3, &[span(-2, 6)], &[1, 1, 1, 1, 1, 1]);
        histogram.reduce_resolution(2).unwrap();
        assert_eq!((histogram.schema, &*histogram.positive_spans), (2, &[span(-1, 4)][..]));
        assert!(
            matches!(&histogram.counts, Counts::Integer { positive, .. } if **positive == [1, 4, 4, -3]),
            "1 5 9 6"
        );
        assert_eq!(histogram.validate(), Ok(()));
    }

    #[test]
    fn reducing_resolution_shrinks_gaps() {
        let mut histogram = float(1, &[span(1, 1), span(1, 1), span(8, 2)], &[1.0, 2.0, 3.0, 4.0]);
        histogram.reduce_resolution(0).unwrap();
        // Indices 1 3 12 13 become 1 2 6 7.
        assert_eq!(*histogram.positive_spans, [span(1, 2), span(3, 2)]);
        assert!(
            matches!(&histogram.counts, Counts::Float { positive, .. } if **positive == [1.0, 2.0, 3.0, 4.0])
        );
    }

    #[test]
    fn bucket_limit_picks_highest_resolution_that_fits() {
        let mut histogram = integer(8, &[span(1, 8)], &[1, 0, 0, 0, 0, 0, 0, 0]);
        histogram.limit_buckets(8).unwrap();
        assert_eq!(histogram.schema, 8);
        histogram.limit_buckets(3).unwrap();
        assert_eq!((histogram.schema, histogram.counts.buckets()), (6, 2));
    }

    #[test]
    fn rejects_histograms_that_cannot_meet_the_limit() {
        let mut distant = integer(-4, &[span(0, 1), span(5, 1)], &[1, 0]);
        assert_eq!(distant.limit_buckets(1), Err(BucketLimitError::Exceeded { buckets: 2, limit: 1 }));
        let mut custom = custom(&[1.0, 2.0], &[span(0, 2)], &[1, 0]);
        assert_eq!(custom.limit_buckets(2), Ok(()));
        assert_eq!(
            custom.limit_buckets(1).unwrap_err().to_string(),
            "histogram bucket limit exceeded (buckets: 2, limit: 1)"
        );
        let mut invalid = integer(3, &[span(0, 1), span(-1, 1)], &[1, 0]);
        assert_eq!(
            invalid.limit_buckets(1),
            Err(InvalidHistogram::NegativeOffset { span: 2, offset: -1 }.into())
        );
    }

    #[test]
    fn schema_limit_reduces_only_higher_exponential_schemas() {
        let mut fine = integer(20, &[span(1, 2)], &[1, 0]);
        fine.limit_schema(8).unwrap();
        assert_eq!((fine.schema, fine.counts.buckets()), (8, 1), "reserved schemas can be reduced");
        fine.limit_schema(8).unwrap();
        assert_eq!(fine.schema, 8);
        let mut custom = custom(&[1.0], &[span(0, 1)], &[1]);
        custom.limit_schema(-4).unwrap();
        assert_eq!(custom.schema, super::super::CUSTOM_BUCKETS_SCHEMA);
    }

    proptest! {
        #[test]
        fn stepwise_and_direct_reduction_agree(
            offsets in prop::collection::vec((0_i32..40, 0_u32..5), 1..6), start in -300_i32..300, steps in 1_i32..12,
        ) {
            let mut spans: Vec<Span> = offsets.iter().map(|(offset, length)| span(*offset, *length)).collect();
            spans[0].offset = start;
            let buckets: usize = spans.iter().map(|span| span.length as usize).sum();
            let counts: Vec<i64> = (0..buckets as i64).map(|n| if n % 2 == 0 { n + 1 } else { -n }).collect();
            let mut direct = integer(8, &spans, &counts);
            let mut stepwise = direct.clone();
            prop_assert_eq!(direct.validate(), Ok(()));
            direct.reduce_resolution(8 - steps).unwrap();
            (0..steps).for_each(|step| stepwise.reduce_resolution(7 - step).unwrap());
            prop_assert_eq!(direct.validate(), Ok(()));
            prop_assert_eq!(direct, stepwise);
        }
    }
}
