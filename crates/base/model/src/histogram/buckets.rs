//! Converts the buckets of one sign to and from (index, count) pairs, for code that rebuilds a histogram.

use super::Span;

/// An absolute bucket count, either integer or float.
pub(super) trait Count: Copy + PartialEq {
    const ZERO: Self;

    fn plus(self, other: Self) -> Self;
}

impl Count for i64 {
    const ZERO: Self = 0;

    // Counts wrap on overflow, as in Go. Validation detects the result.
    fn plus(self, other: Self) -> Self {
        self.wrapping_add(other)
    }
}

impl Count for f64 {
    const ZERO: Self = 0.0;

    fn plus(self, other: Self) -> Self {
        self + other
    }
}

/// Iterates over the bucket indexes that `spans` cover. There may be far more indexes than counts, so callers
/// zip the two.
pub(super) fn indices(spans: &[Span]) -> impl Iterator<Item = i64> + '_ {
    let mut end = 0_i64;
    spans.iter().flat_map(move |span| {
        let start = end + i64::from(span.offset);
        end = start + i64::from(span.length);
        start..end
    })
}

/// Converts deltas to absolute counts.
pub(super) fn absolute(deltas: &[i64]) -> impl Iterator<Item = i64> + '_ {
    deltas.iter().scan(0_i64, |count, delta| {
        *count = count.wrapping_add(*delta);
        Some(*count)
    })
}

/// Converts absolute counts to deltas.
pub(super) fn deltas(mut counts: Vec<i64>) -> Box<[i64]> {
    let mut last = 0_i64;
    for count in &mut counts {
        last = std::mem::replace(count, count.wrapping_sub(last));
    }
    counts.into_boxed_slice()
}

/// A builder for spans and counts, which takes buckets in index order.
#[derive(Debug)]
pub(super) struct SpanBuilder<C> {
    spans: Vec<Span>,
    counts: Vec<C>,
    /// The index after the last bucket, or 0 before the first one.
    end: i64,
}

impl<C: Count> SpanBuilder<C> {
    /// Creates an empty builder with capacity for `buckets`.
    pub(super) fn with_capacity(buckets: usize) -> Self {
        Self { spans: Vec::new(), counts: Vec::with_capacity(buckets), end: 0 }
    }

    /// Appends a bucket whose index differs from that of the last one.
    pub(super) fn push(&mut self, index: i64, count: C) {
        match self.spans.last_mut() {
            Some(span) if index == self.end => span.length += 1,
            // Offsets wrap at 32 bits, as in Go. That happens only with negative offsets, which are invalid.
            _ => self.spans.push(Span { offset: (index - self.end) as i32, length: 1 }),
        }
        self.counts.push(count);
        self.end = index + 1;
    }

    /// Appends a bucket, or adds its count to the last bucket if the index is the same.
    pub(super) fn add(&mut self, index: i64, count: C) {
        match self.counts.last_mut() {
            Some(last) if index + 1 == self.end => *last = last.plus(count),
            _ => self.push(index, count),
        }
    }

    /// Returns the number of empty buckets between the last bucket and `index`, or `None` if there are no
    /// buckets.
    pub(super) fn gap(&self, index: i64) -> Option<i64> {
        (!self.counts.is_empty()).then_some(index - self.end)
    }

    pub(super) fn finish(self) -> (Box<[Span]>, Vec<C>) {
        (self.spans.into_boxed_slice(), self.counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_round_trip_through_indices() {
        let spans =
            [Span { offset: -2, length: 2 }, Span { offset: 3, length: 1 }, Span { offset: 1, length: 2 }];
        let counts = [1, 4, 2, 2, 7];
        assert_eq!(indices(&spans).collect::<Vec<_>>(), [-2, -1, 3, 5, 6]);
        let mut builder = SpanBuilder::with_capacity(0);
        indices(&spans).zip(counts).for_each(|(index, count)| builder.push(index, count));
        assert_eq!(builder.gap(9), Some(2));
        assert_eq!(builder.finish(), (spans.into(), counts.to_vec()));
    }

    #[test]
    fn deltas_and_absolute_counts_are_inverses() {
        let differences = [3, -1, 0, 5, i64::MIN];
        assert_eq!(absolute(&differences[..4]).collect::<Vec<_>>(), [3, 2, 2, 7]);
        assert_eq!(*deltas(absolute(&differences).collect()), differences);
    }

    #[test]
    fn add_merges_buckets_with_the_same_index() {
        let mut builder = SpanBuilder::with_capacity(0);
        for (index, count) in [(-1, 1.0), (-1, 2.0), (0, 0.5), (4, 1.0)] {
            builder.add(index, count);
        }
        let spans = [Span { offset: -1, length: 2 }, Span { offset: 3, length: 1 }];
        assert_eq!(builder.finish(), (spans.into(), vec![3.0, 0.5, 1.0]));
    }
}
