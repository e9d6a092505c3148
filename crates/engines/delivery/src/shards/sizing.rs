//! Computes the number of shards for an endpoint. This module does no I/O.
//!
//! As in Prometheus, the required concurrency is the incoming sample rate times the time to send one sample,
//! plus an allowance for the backlog.

use std::time::Duration;

/// The interval at which the shard count is evaluated.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);
/// The weight of the newest observation in the moving averages, as in Prometheus.
const WEIGHT: f64 = 0.2;
/// The target time for draining the backlog.
const CATCH_UP: Duration = Duration::from_secs(60);
/// The relative deviation above which the shard count changes. A change interrupts sending.
const TOLERANCE: f64 = 0.3;

/// The activity since the last evaluation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed {
    /// The received samples.
    pub came: f64,
    /// The sent or dropped samples.
    pub went: f64,
    /// The time that all shards together spent on those samples.
    pub busy: Duration,
    /// The queued samples beyond those needed to fill requests.
    pub backlog: f64,
    /// Whether any request failed, which makes the timing meaningless.
    pub failed: bool,
}

/// The moving averages of the observations.
#[derive(Debug)]
pub(crate) struct Sizing {
    min: usize,
    max: usize,
    came: Average,
    went: Average,
    busy: Average,
}

#[derive(Debug, Default)]
struct Average(Option<f64>);

impl Average {
    fn update(&mut self, value: f64) -> f64 {
        let next = self.0.map_or(value, |old| old + WEIGHT * (value - old));
        self.0 = Some(next);
        next
    }
}

/// The result of an evaluation.
#[derive(Debug, PartialEq)]
pub(crate) struct Advice {
    /// The shard count that the rates require, clamped to the limits.
    pub desired: usize,
    /// The new shard count, or `None` to keep the current one.
    pub change: Option<usize>,
}

impl Sizing {
    /// Creates a sizing that stays between `min` and `max` shards.
    pub fn new(min: usize, max: usize) -> Self {
        Self { min, max, came: Average::default(), went: Average::default(), busy: Average::default() }
    }

    /// Evaluates the last [`INTERVAL`]. `now` is the current shard count.
    pub fn look(&mut self, now: usize, seen: Observed) -> Advice {
        let came = self.came.update(seen.came);
        if seen.failed || seen.went == 0.0 {
            return Advice { desired: now, change: None };
        }
        let (went, busy) = (self.went.update(seen.went), self.busy.update(seen.busy.as_secs_f64()));
        let seconds_per_sample = busy / went;
        let rate = came / INTERVAL.as_secs_f64() + seen.backlog / CATCH_UP.as_secs_f64();
        let wanted = rate * seconds_per_sample;
        let desired = (wanted.ceil() as usize).clamp(self.min, self.max);
        let near = (wanted - now as f64).abs() <= TOLERANCE * now as f64;
        Advice { desired, change: (desired != now && !near).then_some(desired) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(came: f64, went: f64, busy_seconds: u64, backlog: f64) -> Observed {
        Observed { came, went, busy: Duration::from_secs(busy_seconds), backlog, failed: false }
    }

    #[test]
    fn single_shard_that_keeps_up_is_not_scaled() {
        let mut sizing = Sizing::new(1, 50);
        for _ in 0..100 {
            assert_eq!(sizing.look(1, seen(10_000.0, 10_000.0, 9, 0.0)), Advice { desired: 1, change: None });
        }
    }

    #[test]
    fn shard_count_scales_to_incoming_rate() {
        // A shard sends 1,000 per second, and 5,000 arrive.
        let advice = Sizing::new(1, 50).look(1, seen(50_000.0, 10_000.0, 10, 0.0));
        assert_eq!(advice, Advice { desired: 5, change: Some(5) });
    }

    #[test]
    fn backlog_increases_desired_shards() {
        // 900 arrive per second, a shard sends 1,000, and the backlog takes two minutes to send.
        let advice = Sizing::new(1, 50).look(1, seen(9000.0, 10_000.0, 10, 120_000.0));
        assert_eq!(advice, Advice { desired: 3, change: Some(3) });
    }

    #[test]
    fn shard_count_stays_within_bounds() {
        assert_eq!(Sizing::new(1, 8).look(1, seen(1e9, 1000.0, 10, 1e9)).change, Some(8));
        assert_eq!(Sizing::new(3, 8).look(8, seen(10.0, 10.0, 0, 0.0)).change, Some(3));
    }

    #[test]
    fn small_deviations_and_failures_keep_shard_count() {
        assert_eq!(
            Sizing::new(1, 50).look(10, seen(122_000.0, 100_000.0, 100, 0.0)),
            Advice { desired: 13, change: None }
        );
        let failed = Observed { failed: true, ..seen(1e6, 100.0, 10, 1e6) };
        assert_eq!(Sizing::new(1, 50).look(2, failed), Advice { desired: 2, change: None });
        assert_eq!(Sizing::new(1, 50).look(2, seen(1e6, 0.0, 0, 0.0)).change, None);
    }
}
