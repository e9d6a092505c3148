//! The retention limit of queued samples. Unlike `sample_age_limit`, it never drops samples on arrival.
//!
//! A sample expires when it exceeds the maximum age and has also waited for a minimum time. The timestamp of
//! a fresh sample approximates its arrival, so only batches that arrive late store an arrival time.

use std::time::{Duration, UNIX_EPOCH};

use model::Batch;

/// A batch counts as fresh if it is late by at most [`Retention::min_wait`] divided by this.
const TOLERANCE_DIVISOR: i64 = 10;

/// When unsent samples expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The maximum age of a sample, by its timestamp.
    pub max_age: Duration,
    /// How long a sample is kept after its arrival, regardless of its age.
    pub min_wait: Duration,
}

impl Retention {
    /// Returns the arrival time to store with a batch, if its samples would otherwise expire too early.
    pub(crate) fn arrival_time(self, batch: &Batch, now: i64) -> Option<i64> {
        let oldest_row = batch.timestamps.as_ref().and_then(|all| all.iter().copied().min());
        let delay = now.saturating_sub(oldest_row.unwrap_or(batch.timestamp));

        let max_age = millis(self.max_age);
        let min_wait = millis(self.min_wait);
        (delay > (max_age - min_wait).max(min_wait / TOLERANCE_DIVISOR)).then_some(now)
    }

    /// Returns the oldest timestamp that is sent of a batch with this stored arrival time.
    pub(crate) fn min_timestamp(self, arrival_time: Option<i64>, now: i64) -> i64 {
        match arrival_time {
            Some(at) if now.saturating_sub(at) < millis(self.min_wait) => i64::MIN,
            Some(_) => now.saturating_sub(millis(self.max_age)),
            None => now.saturating_sub(millis(self.max_age.max(self.min_wait))),
        }
    }
}

/// Returns the time in milliseconds since the epoch.
pub(crate) fn now_millis() -> i64 {
    millis(wall_clock::since(UNIX_EPOCH))
}

/// Converts a duration to milliseconds, saturating.
pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const HOUR: i64 = 3_600_000;
    const ARRIVAL: i64 = 1000 * HOUR;

    /// Returns after how many whole hours in the queue a sample expires. All arguments are in hours.
    fn hours_until_expiry(max_age: u64, min_wait: u64, age_on_arrival: i64) -> i64 {
        let [max_age, min_wait] = [max_age, min_wait].map(|hours| Duration::from_secs(3600 * hours));
        let retention = Retention { max_age, min_wait };
        let timestamp = ARRIVAL - age_on_arrival * HOUR - 1;
        let batch = Batch::new(1, Arc::default(), timestamp, Vec::<f64>::new());
        let arrival_time = retention.arrival_time(&batch, ARRIVAL);
        assert!(age_on_arrival > 0 || arrival_time.is_none(), "fresh batches keep the released format");
        let is_expired =
            |hours: &i64| timestamp < retention.min_timestamp(arrival_time, ARRIVAL + hours * HOUR);
        (0..100).find(is_expired).unwrap()
    }

    #[test]
    fn samples_expire_after_both_the_maximum_age_and_the_minimum_wait() {
        assert_eq!([0, 5, 7, 50].map(|age| hours_until_expiry(8, 2, age)), [8, 3, 2, 2]);
        assert_eq!([0, 1, 50].map(|age| hours_until_expiry(1, 2, age)), [2, 2, 2]);
    }
}
