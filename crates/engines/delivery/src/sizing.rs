//! Computes the number of shards for an endpoint. This module does no I/O.
//!
//! As in Prometheus, the required concurrency is the incoming sample rate times the time to send one sample,
//! plus an allowance for the backlog.

use std::time::Duration;

use crate::config::QueueConfig;

/// The interval at which the shard count is evaluated.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);
/// The weight of the newest observation in the moving averages, as in Prometheus.
const EWMA_WEIGHT: f64 = 0.2;
/// The target time for draining the backlog.
const CATCH_UP_TIME: Duration = Duration::from_secs(60);
/// The relative deviation above which the shard count changes. A change interrupts sending.
const TOLERANCE: f64 = 0.3;

/// The activity since the last evaluation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Observation {
    /// The received samples.
    pub rows_in: f64,
    /// The sent or dropped samples.
    pub rows_out: f64,
    /// The time that all shards together spent on those samples.
    pub busy: Duration,
    /// The queued samples beyond those needed to fill requests.
    pub backlog: f64,
    /// The requests that have ended, including retries.
    pub requests: u64,
    /// Those of them that have failed.
    pub failures: u64,
    /// Whether a rate limit has applied: the receiver's or that of the endpoint.
    pub is_throttled: bool,
}

impl Observation {
    /// Returns whether more shards would only add to the receiver's load. Occasional failures are normal
    /// behind a load balancer, and must not prevent growth.
    fn is_obstructed(&self) -> bool {
        self.is_throttled || self.failures * 2 > self.requests
    }
}

/// The moving averages of the observations.
#[derive(Debug, Default)]
pub(crate) struct ShardSizer {
    rows_in: Option<f64>,
    rows_out: Option<f64>,
    busy: Option<f64>,
}

/// Adds a value to a moving average, and returns the new average.
fn smooth(average: &mut Option<f64>, value: f64) -> f64 {
    *average.insert(average.map_or(value, |old| old + EWMA_WEIGHT * (value - old)))
}

/// The result of an evaluation.
#[derive(Debug, PartialEq)]
pub(crate) struct Recommendation {
    /// The shard count that the rates require, clamped to the limits.
    pub desired: usize,
    /// The new shard count, or `None` to keep the current one.
    pub change: Option<usize>,
}

impl ShardSizer {
    /// Evaluates the last [`INTERVAL`]. `current` is the current shard count.
    pub fn evaluate(
        &mut self,
        config: &QueueConfig,
        current: usize,
        observed: Observation,
    ) -> Recommendation {
        let rows_in = smooth(&mut self.rows_in, observed.rows_in);
        if observed.is_obstructed() || observed.rows_out == 0.0 {
            return Recommendation { desired: current, change: None };
        }

        let rows_out = smooth(&mut self.rows_out, observed.rows_out);
        let busy = smooth(&mut self.busy, observed.busy.as_secs_f64());
        let seconds_per_sample = busy / rows_out;
        let rate = rows_in / INTERVAL.as_secs_f64() + observed.backlog / CATCH_UP_TIME.as_secs_f64();
        let required = rate * seconds_per_sample;

        let desired = (required.ceil() as usize).clamp(config.min_shards, config.max_shards);
        // Too few shards leave a backlog, which would have to grow until it exceeds the tolerance.
        let is_behind = desired > current && observed.backlog > 0.0;
        let is_within_tolerance =
            !is_behind && (required - current as f64).abs() <= TOLERANCE * current as f64;
        Recommendation { desired, change: (desired != current && !is_within_tolerance).then_some(desired) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shards(min_shards: usize, max_shards: usize) -> QueueConfig {
        QueueConfig { min_shards, max_shards, ..QueueConfig::default() }
    }

    fn observation(rows_in: f64, rows_out: f64, busy_seconds: u64, backlog: f64) -> Observation {
        Observation {
            rows_in,
            rows_out,
            busy: Duration::from_secs(busy_seconds),
            backlog,
            ..Observation::default()
        }
    }

    #[test]
    fn single_shard_that_keeps_up_is_not_scaled() {
        let mut sizing = ShardSizer::default();
        for _ in 0..100 {
            assert_eq!(
                sizing.evaluate(&shards(1, 50), 1, observation(10_000.0, 10_000.0, 9, 0.0)),
                Recommendation { desired: 1, change: None }
            );
        }
    }

    #[test]
    fn shard_count_scales_to_incoming_rate() {
        // A shard sends 1,000 per second, and 5,000 arrive.
        let recommendation =
            ShardSizer::default().evaluate(&shards(1, 50), 1, observation(50_000.0, 10_000.0, 10, 0.0));
        assert_eq!(recommendation, Recommendation { desired: 5, change: Some(5) });
    }

    #[test]
    fn backlog_increases_desired_shards() {
        // 900 arrive per second, a shard sends 1,000, and the backlog takes two minutes to send.
        let recommendation =
            ShardSizer::default().evaluate(&shards(1, 50), 1, observation(9000.0, 10_000.0, 10, 120_000.0));
        assert_eq!(recommendation, Recommendation { desired: 3, change: Some(3) });
    }

    #[test]
    fn shard_count_stays_within_bounds() {
        assert_eq!(
            ShardSizer::default().evaluate(&shards(1, 8), 1, observation(1e9, 1000.0, 10, 1e9)).change,
            Some(8)
        );
        assert_eq!(
            ShardSizer::default().evaluate(&shards(3, 8), 8, observation(10.0, 10.0, 0, 0.0)).change,
            Some(3)
        );
    }

    #[test]
    fn occasional_failures_allow_growth_unless_they_are_throttling() {
        let observed = Observation { requests: 50, failures: 2, ..observation(30_000.0, 10_000.0, 10, 0.0) };
        assert_eq!(ShardSizer::default().evaluate(&shards(1, 50), 1, observed).change, Some(3));

        let throttled = Observation { is_throttled: true, ..observed };
        assert_eq!(ShardSizer::default().evaluate(&shards(1, 50), 1, throttled).change, None);
    }

    #[test]
    fn small_deviations_and_outages_keep_shard_count() {
        assert_eq!(
            ShardSizer::default().evaluate(&shards(1, 50), 10, observation(122_000.0, 100_000.0, 100, 0.0)),
            Recommendation { desired: 13, change: None }
        );
        let failed = Observation { requests: 10, failures: 6, ..observation(1e6, 100.0, 10, 1e6) };
        assert_eq!(
            ShardSizer::default().evaluate(&shards(1, 50), 2, failed),
            Recommendation { desired: 2, change: None }
        );
        assert_eq!(
            ShardSizer::default().evaluate(&shards(1, 50), 2, observation(1e6, 0.0, 0, 0.0)).change,
            None
        );
    }
}
