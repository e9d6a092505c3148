//! Estimates consumer lag in time: how long ago the last message that a group consumed was produced.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use kafka::TopicPartition;

/// The history of each partition's end offsets, with the time when a scrape last observed each.
pub struct LagEstimator {
    history: BTreeMap<TopicPartition, VecDeque<(i64, Instant)>>,
    max_offsets: usize,
}

/// An estimated lag, and whether it was interpolated rather than extrapolated.
#[derive(Debug, PartialEq)]
pub struct Lag {
    pub time: Duration,
    pub is_interpolated: bool,
}

impl LagEstimator {
    pub fn new(max_offsets: usize) -> Self {
        Self { history: BTreeMap::new(), max_offsets: max_offsets.max(2) }
    }

    /// Records the current end offsets, and drops the partitions that are not in `end_offsets`.
    pub fn record(&mut self, end_offsets: &BTreeMap<TopicPartition, i64>, now: Instant) {
        self.history.retain(|topic_partition, _| end_offsets.contains_key(topic_partition));
        for (topic_partition, end) in end_offsets {
            let history = self.history.entry(topic_partition.clone()).or_default();
            // A recreated topic restarts at offset 0.
            if history.back().is_some_and(|(last, _)| last > end) {
                history.clear();
            }
            // Keep the latest time for an unchanged offset, or a message after an idle day would seem a day
            // old.
            history.pop_back_if(|(last, _)| last == end);
            history.push_back((*end, now));
            if history.len() > self.max_offsets {
                history.pop_front();
            }
        }
    }

    /// Estimates the lag of a group at `offset`. Returns `None` until two different end offsets are known.
    pub fn estimate(&self, topic_partition: &TopicPartition, offset: i64, now: Instant) -> Option<Lag> {
        let history = self.history.get(topic_partition)?;
        let ((first, first_at), (last, last_at)) = (*history.front()?, *history.back()?);
        if first == last {
            return None;
        }
        if offset >= last {
            return Some(Lag { time: Duration::ZERO, is_interpolated: true });
        }
        let next_index = history.partition_point(|(end, _)| *end <= offset);
        // For an offset before the recorded history, extrapolate from the average rate.
        let ((low, low_at), (high, high_at)) = if next_index == 0 {
            ((first, first_at), (last, last_at))
        } else {
            (history[next_index - 1], history[next_index])
        };
        let seconds_per_message = (high_at - low_at).as_secs_f64() / (high - low) as f64;
        let seconds_before_high = (high - offset) as f64 * seconds_per_message;
        let time = (now - high_at).as_secs_f64() + seconds_before_high;
        Some(Lag { time: Duration::try_from_secs_f64(time).ok()?, is_interpolated: next_index > 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_last_consumed_message() {
        let topic_partition = TopicPartition::new("a", 0);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut estimator = LagEstimator::new(2);
        assert_eq!(estimator.estimate(&topic_partition, 0, start), None);
        estimator.record(&BTreeMap::from([(topic_partition.clone(), 100)]), at(0));
        estimator.record(&BTreeMap::from([(topic_partition.clone(), 200)]), at(10));
        let time = |offset| {
            estimator
                .estimate(&topic_partition, offset, at(10))
                .map(|lag| (lag.time.as_secs(), lag.is_interpolated))
        };
        assert_eq!(
            [200, 150, 100, 0].map(time),
            [Some((0, true)), Some((5, true)), Some((10, true)), Some((20, false))]
        );
        estimator.record(&BTreeMap::from([(topic_partition.clone(), 5)]), at(20));
        assert_eq!(estimator.estimate(&topic_partition, 1, at(20)), None);
    }

    #[test]
    fn idle_time_does_not_count_as_lag() {
        let (topic_partition, start) = (TopicPartition::new("a", 0), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut estimator = LagEstimator::new(9);
        for (end, seconds) in [(100, 0), (100, 3600), (101, 3660)] {
            estimator.record(&BTreeMap::from([(topic_partition.clone(), end)]), at(seconds));
        }
        assert_eq!(
            estimator.estimate(&topic_partition, 100, at(3660)).map(|lag| lag.time.as_secs()),
            Some(60)
        );
    }
}
