//! The state of an assigned partition: its position, its lag and whether its fetches succeed.

use std::ops::Range;
use std::time::{Duration, Instant};

use rdkafka::statistics;

use super::offsets::PartitionOffsets;
use crate::error::Error;

/// A partition during one assignment.
pub(super) struct Partition {
    pub(super) offsets: PartitionOffsets,
    /// Set while the consumer looks for the end of a batch that it cannot read.
    pub(super) search: Option<BatchSearch>,
    /// When to probe whether the next batch makes the broker's responses too large.
    pub(super) probe_at: Option<Instant>,
    /// Whether the library has returned to an earlier offset on its own since the last listing.
    pub(super) was_reset: bool,
    /// The offsets that the broker has, as far as they are known.
    pub(super) start: Option<i64>,
    pub(super) end: Option<i64>,
    /// The time of the last successful fetch, or of the assignment.
    pub(super) last_fetch: Instant,
    /// The error of a fetch since then.
    pub(super) error: Option<Error>,
    /// The address of the broker that the partition is fetched from.
    pub(super) broker: Option<String>,
}

impl Partition {
    pub(super) fn new(committed: Option<i64>) -> Self {
        Self {
            offsets: PartitionOffsets::new(committed),
            search: None,
            probe_at: None,
            was_reset: false,
            start: None,
            end: None,
            last_fetch: Instant::now(),
            error: None,
            broker: None,
        }
    }

    pub(super) fn record_fetch(&mut self) {
        self.last_fetch = Instant::now();
        self.error = None;
    }

    /// Applies the library's statistics, which are the only sign of a fetch that returns no records.
    /// `max_silence` is the longest time between two responses of a working broker.
    pub(super) fn observe(
        &mut self,
        state: &statistics::Partition,
        broker: Option<&statistics::Broker>,
        max_silence: Duration,
    ) {
        self.broker = broker.map(|broker| broker.nodename.clone());

        // A response with an error for the partition has no offsets.
        if state.hi_offset < 0 {
            return;
        }
        self.end = self.end.max(Some(state.hi_offset));
        self.start = Some(state.lo_offset).filter(|offset| *offset >= 0);

        let silence =
            broker.filter(|broker| broker.state == "UP").and_then(|broker| broker.rxidle.try_into().ok());
        let is_responding = silence.is_some_and(|micros| Duration::from_micros(micros) <= max_silence);

        // The library reports some errors only once. If there are records, their arrival ends the error.
        let may_still_fail = self.error.is_some() && state.next_offset < state.hi_offset;
        if state.fetch_state == "active" && is_responding && !may_still_fail {
            self.record_fetch();
        }
    }

    /// Returns the offset that the consumer needs next, if it is known.
    pub(super) fn position(&self) -> Option<i64> {
        match self.search.as_ref().map(BatchSearch::step) {
            Some(SearchStep::Probe(offset)) => Some(offset),
            _ => self.offsets.next(),
        }
    }

    /// Returns the number of records that are not acknowledged yet, including those that are not fetched.
    pub(super) fn lag(&self) -> Option<i64> {
        let position = self.offsets.acknowledged().max(self.start)?;
        Some((self.end? - position).max(0))
    }
}

/// A binary search for the end of an unreadable batch. The library reports only where the batch starts, and a
/// fetch at any of its offsets returns the whole batch again.
pub(super) struct BatchSearch {
    /// The offset by which errors identify the batch.
    pub(super) base: i64,
    /// The first record that is skipped.
    first: i64,
    /// The highest offset that is known to be in the batch.
    inside: i64,
    /// The lowest offset that is known to follow the batch.
    beyond: i64,
}

/// The next step of a [`BatchSearch`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SearchStep {
    /// Fetch at this offset, and pass the result to [`BatchSearch::narrow`].
    Probe(i64),
    /// These are the remaining offsets of the batch.
    Skip(Range<i64>),
}

impl BatchSearch {
    /// `remaining` is the part of the partition from the consumer's position on.
    pub(super) fn new(base: i64, remaining: Range<i64>) -> Self {
        let first = base.max(remaining.start);
        Self { base, first, inside: first, beyond: remaining.end.max(first + 1) }
    }

    pub(super) fn step(&self) -> SearchStep {
        if self.beyond - self.inside > 1 {
            SearchStep::Probe(self.inside.midpoint(self.beyond))
        } else {
            SearchStep::Skip(self.first..self.beyond)
        }
    }

    /// Records whether the probe returned the same batch.
    pub(super) fn narrow(&mut self, is_inside: bool) {
        let probe = self.inside.midpoint(self.beyond);
        if is_inside {
            self.inside = probe;
        } else {
            self.beyond = probe;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_exactly_the_rest_of_the_batch() {
        for (batch, position, end) in [(5..6, 5, 6), (5..6, 5, 900), (5..700, 9, 700), (5..700, 0, 1 << 40)] {
            let mut search = BatchSearch::new(batch.start, position..end);
            while let SearchStep::Probe(offset) = search.step() {
                search.narrow(batch.contains(&offset));
            }

            assert_eq!(search.step(), SearchStep::Skip(batch.start.max(position)..batch.end));
        }
    }
}
