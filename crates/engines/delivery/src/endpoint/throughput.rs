//! How fast an endpoint sends: fan-out, the send rate limit, and the reports on a backlog.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Endpoint;
use crate::config::RateLimit;
use crate::payload::Payload;
use crate::queue::Headroom;
use crate::response::{Outcome, Response};
use crate::sizing;

/// The rate limit counts as the cause of a backlog after it has applied for this long without a break. It may
/// spread a large scrape over its interval without a report.
const REPORT_LIMIT_AFTER: Duration = Duration::from_secs(60);

impl<P: Payload> Endpoint<P> {
    /// Lets `shard` finish, start or join a fan-out. It must have no request or split in progress.
    pub(crate) fn update_fan_out(&self, shard: usize, headroom: Headroom) {
        let now = Instant::now();
        let candidate = self.update_queue(|queue| {
            queue.finish_part(shard, headroom, now);
            queue.fan_out_candidate(shard)
        });

        let may_start = candidate.is_some_and(|first| first.payload.has_distinct_series());
        self.update_queue(|queue| {
            if may_start {
                queue.start_fan_out(shard);
            }
            queue.assign_part(shard, now);
        });
    }

    /// Records a response that took `elapsed`, for the choice of the concurrency.
    pub(crate) fn record_response(&self, response: &Response, elapsed: Duration) {
        let has_failed = response.outcome == Outcome::Failed;
        if !has_failed {
            self.with_queue(|queue| queue.lanes.record_request_time(elapsed));
        }

        let mut activity = self.activity.lock();
        activity.requests += 1;
        activity.failures += u64::from(has_failed);
        activity.is_throttled |= response.status == 429;
    }

    /// In a main queue, waits until the send rate limit allows a request of this size.
    pub(crate) async fn wait_for_rate_limit(&self, rows: usize, bytes: usize) {
        let Some(limiter) = &self.rate_limiter else { return };

        let delay = limiter.lock().reserve(rows, bytes, Instant::now());
        if !delay.is_zero() {
            sleep(delay).await;
        }
    }

    /// In a main queue, returns whether the send rate limit allows more than the endpoint sends.
    pub(crate) fn headroom(&self) -> Headroom {
        match self.rate_limiter.as_ref().and_then(|limiter| limiter.lock().saturated_for(Instant::now())) {
            Some(_) => Headroom::Exhausted,
            None => Headroom::Available,
        }
    }

    /// In a main queue, exports the age of the oldest data, and reports a backlog due to the rate limit.
    pub(crate) fn report_backlog(&self) {
        let gauge = &self.counters.oldest_age;
        let previous = Duration::from_secs(gauge.get().unsigned_abs());
        let age_of = |endpoint: &Self| {
            endpoint
                .with_queue(|queue| queue.oldest_age(Instant::now(), wall_clock::now()))
                .unwrap_or(previous)
        };

        let own_age = age_of(self);
        let age = self.partitions.read().values().map(|queue| age_of(queue)).fold(own_age, Duration::max);
        gauge.set(age.as_secs() as i64);

        let overdue_sources = self.with_queue(|queue| queue.overdue_sources(wall_clock::now()));
        let mut health = self.health.lock();
        (health.shared_lag, health.overdue_sources) = (own_age, overdue_sources);
        drop(health);

        if let Some(limiter) = &self.rate_limiter {
            self.counters.rate_limited.inc_by(limiter.lock().take_limited_seconds(sizing::INTERVAL));
            self.report_rate_limit(self.describe_rate_limit(age));
        }
    }

    /// Returns the message for a backlog of this age, if the rate limit is its cause.
    fn describe_rate_limit(&self, age: Duration) -> Option<String> {
        // Retries can use the whole allowance during an outage.
        let is_delivering = self.accepted_at().is_some_and(|at| at.elapsed() < REPORT_LIMIT_AFTER / 2);
        let is_outage = !is_delivering && self.status().retrying.is_some();

        let limiter = self.rate_limiter.as_ref()?.lock();
        if is_outage || limiter.saturated_for(Instant::now())? < REPORT_LIMIT_AFTER {
            return None;
        }

        let (unit, limit) = match limiter.limit {
            RateLimit::Rows(limit) => (P::ROW_NAME, limit),
            RateLimit::Bytes(limit) => ("bytes", limit),
        };
        Some(format!(
            "the send rate limit (max_{unit}_per_second = {limit}) holds back {} that are up to {} s old; \
             if that age keeps growing, raise the limit above the incoming rate",
            P::ROW_NAME,
            age.as_secs()
        ))
    }
}
