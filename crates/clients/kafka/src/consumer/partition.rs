//! The state of an assigned partition: its position, its lag and whether its fetches succeed.

use std::time::{Duration, Instant};

use rdkafka::statistics;

use super::offsets::PartitionOffsets;
use crate::error::Error;
use crate::topics::TopicId;

/// A fetch that has failed.
pub(super) struct FetchFailure {
    pub(super) error: Error,
    /// When the error was read from the library's queue.
    seen_at: Instant,
}

/// A partition during one assignment.
pub(super) struct Partition {
    pub(super) offsets: PartitionOffsets,
    /// The topic that the offsets belong to, if it is known.
    pub(super) topic_id: Option<TopicId>,
    /// The offsets that the broker has, as far as they are known.
    pub(super) start: Option<i64>,
    pub(super) end: Option<i64>,
    /// The time of the last successful fetch, or of the assignment.
    pub(super) last_fetch: Instant,
    /// The last failure since then.
    pub(super) failure: Option<FetchFailure>,
    /// The address of the broker that the partition is fetched from.
    pub(super) broker: Option<String>,
}

impl Partition {
    pub(super) fn new(committed: Option<i64>, topic_id: Option<TopicId>) -> Self {
        Self {
            offsets: PartitionOffsets::new(committed),
            topic_id,
            start: None,
            end: None,
            last_fetch: Instant::now(),
            failure: None,
            broker: None,
        }
    }

    pub(super) fn record_fetch(&mut self) {
        self.last_fetch = Instant::now();
        self.failure = None;
    }

    pub(super) fn record_failure(&mut self, error: Error) {
        self.failure = Some(FetchFailure { error, seen_at: Instant::now() });
    }

    /// Applies the library's statistics, which are the only sign of a fetch that returns no records.
    /// `max_silence` is the longest time between two responses of a working broker. The statistics are from
    /// `taken_at` or later.
    pub(super) fn observe(
        &mut self,
        state: &statistics::Partition,
        broker: Option<&statistics::Broker>,
        max_silence: Duration,
        taken_at: Instant,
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
        // Statistics have their own queue, so those from before the error can be read after it.
        let may_have_records = state.next_offset < state.hi_offset;
        let may_still_fail =
            self.failure.as_ref().is_some_and(|failure| may_have_records || taken_at <= failure.seen_at);

        if state.fetch_state == "active" && is_responding && !may_still_fail {
            self.record_fetch();
        }
    }

    /// Returns the number of records that are not acknowledged yet, including those that are not fetched.
    pub(super) fn lag(&self) -> Option<i64> {
        let position = self.offsets.acknowledged().max(self.start)?;
        Some((self.end? - position).max(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_later_statistics_end_the_failure_of_an_idle_partition() {
        let idle = statistics::Partition { fetch_state: "active".to_owned(), ..Default::default() };
        let broker = statistics::Broker { state: "UP".to_owned(), ..Default::default() };
        let mut partition = Partition::new(None, None);

        let before_failure = Instant::now();
        partition.record_failure(Error::unavailable("denied"));

        partition.observe(&idle, Some(&broker), SECOND, before_failure);
        assert!(partition.failure.is_some());

        partition.observe(&idle, Some(&broker), SECOND, Instant::now() + SECOND);
        assert!(partition.failure.is_none());
    }
}
