//! Distinguishes invalid data from a wrong setting, which some receivers reject with the same status.
//!
//! 1. **Data is dropped only if it is rejected before and after a request without data gets another
//!    response.** That request cannot be invalid and overtakes nothing. If it is rejected like the data, the
//!    data is not the cause, and the rejection is a failure like that of a wrong URL.
//! 2. **It must also be rejected before and after a success,** first in any request that contains it. The
//!    receiver may check a setting only in the rows, and reject all of them. Until that success, rejected
//!    rows are kept in the isolation queue, where they delay nothing, or else in their lane.
//!
//! No setting causes an error about a sample's time, so those rules do not apply to it. The protocol may be
//! able to avoid the search within a payload. A search that exceeds its budget continues in the isolation
//! queue. It is paced there while that queue is long.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::request::Request;
use super::splits::SplitCause;
use super::{AttemptResult, Shard, ShardContext};
use crate::partition_key::QueueRole;
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::Position;
use crate::response::{OUT_OF_BOUNDS, Outcome, Response, TOO_OLD};
use crate::status::Diagnosis;

/// How long a shard waits for the response to a request without data, if the protocol sets no lower limit.
const EMPTY_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Prometheus appends no sample in order that is this many milliseconds older than its newest one
/// (`appendableMinValidTime` in `tsdb/head_append.go`).
const APPENDABLE_MS: i64 = 3_600_000;
/// A search for time errors is paced while more rows than this are isolated. It takes two requests per
/// rejected row, so the outdated backlog of a crashed node would cause thousands per second for an hour.
const MAX_UNPACED_ROWS: u64 = 20_000;
/// The minimum time from a rejected request of such a search to the next one.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);
/// It is fruitless after this many rejections in a row, which have covered about 500 rows.
const MAX_MISSES: u64 = 1000;
/// The [`SEARCH_INTERVAL`] of a fruitless search.
const FRUITLESS_INTERVAL: Duration = Duration::from_millis(200);
/// A search with slower requests than this is spread over all shards, if the queue is behind.
const SLOW_REJECTION: Duration = Duration::from_millis(100);

impl<R: Protocol> Shard<R> {
    /// Lets the receiver select the valid rows of a payload, if `response` would start a search for them.
    pub(super) async fn resend_valid_rows(
        &mut self,
        request: &Request<R>,
        response: &Response,
    ) -> Option<Response> {
        let ShardContext { protocol, role, .. } = &*self.context;
        let is_time_error = response.outcome == Outcome::Rejected && response.is_about_time();
        let is_one_payload = request.slices.len() == 1 && request.built.rows > 1;
        if !is_time_error || !is_one_payload || *role == QueueRole::Isolation {
            return None;
        }

        // The receiver logs each rejected row, so an outdated backlog is left to the paced search.
        if protocol.is_outdated(request.first()) || self.has_expired(request, response) {
            return None;
        }

        protocol.send_valid_rows(&request.built.request).await
    }

    /// Splits a request that was rejected after `elapsed`, or isolates the outdated payloads of the lane.
    /// Returns false if the search cannot continue here.
    pub(super) async fn split_rejected(
        &mut self,
        request: &Request<R>,
        rejection: &Response,
        elapsed: Duration,
    ) -> bool {
        let ShardContext { protocol, queue, role, needs_shards, .. } = &*self.context.clone();
        let now = Instant::now();
        self.splits.record_rejected(elapsed, now);
        queue.evidence.lock().rejected_at = Some(now);
        queue.record_processed(0, elapsed);

        // Payloads that have lost their order would each cost requests, while fresh ones wait behind them.
        if rejection.is_about_time() && *role != QueueRole::Isolation {
            let lane = self.slices(Position::START, Position::END);
            let outdated = Vec::from_iter(lane.filter(|slice| protocol.is_outdated(&slice.payload)));

            if !outdated.is_empty() && self.isolate(&outdated, rejection).await {
                return true;
            }
        }

        // After a crash, a node resends many scrapes, and each takes a request of its own. Only the scrapes
        // of one target must be tried one after the other.
        let is_slow_search = rejection.is_about_time() && elapsed >= SLOW_REJECTION;
        if is_slow_search && queue.with_queue(|queue| queue.is_behind(now)) {
            needs_shards.notify_waiters();
        }

        // An expired payload takes only one request, so it needs no pacing.
        let has_expired = self.has_expired(request, rejection);
        if !has_expired && self.is_time_search(rejection) && queue.backlog_rows() > MAX_UNPACED_ROWS {
            self.splits.misses += 1;

            let interval = if self.splits.misses < MAX_MISSES { SEARCH_INTERVAL } else { FRUITLESS_INTERVAL };
            sleep(interval.saturating_sub(elapsed)).await;
        }

        // A search in the isolation queue delays no other data, so it needs no budget. While its rows must be
        // kept, however, it would only cut them into small requests.
        let is_free =
            *role == QueueRole::Isolation && (rejection.is_about_time() || self.may_drop_rejected());
        let cause = if is_free { SplitCause::Limit } else { SplitCause::Rejection };
        !has_expired && self.splits.split(&request.slices, cause, now)
    }

    /// Returns whether this is the isolation queue, and a rejection is about the time of its data.
    pub(super) fn is_time_search(&self, rejection: &Response) -> bool {
        self.context.role == QueueRole::Isolation && rejection.is_about_time()
    }

    /// Drops a rejected request that cannot be split, unless its data may not be the cause.
    pub(super) async fn verify_rejection(
        &mut self,
        request: &Request<R>,
        rejection: Response,
    ) -> AttemptResult {
        // A sender that waits for the response still has the data, and a time error needs no verification.
        let covers_every_row = request.built.rows == 1 || self.has_expired(request, &rejection);
        if request.first().awaits_response() || rejection.is_about_time() && covers_every_row {
            return self.discard(request, &rejection);
        }

        if rejection.is_about_time() {
            return self.keep_rejected(request, rejection).await;
        }

        let sending = timeout(EMPTY_REQUEST_TIMEOUT, self.context.protocol.send_empty(request.first()));
        let reference = sending.await.unwrap_or_else(|_| Response::transport_error("no response".to_owned()));
        if reference.has_same_cause(&rejection) {
            return AttemptResult::Failed(rejection);
        }
        if reference.outcome == Outcome::Failed && reference.suggests_outage() {
            return AttemptResult::Failed(reference);
        }

        // This precedes the last attempt, because a later success may mean that the setting was corrected.
        let may_drop = self.may_drop_rejected() || self.context.config.retry_limit.retries == Some(0);

        // The setting may have been corrected since the rejection.
        self.context.protocol.count_retry(&request.built.request);
        let rejection = match self.attempt(request, self.retry_state.failures.saturating_add(1)).await {
            AttemptResult::Failed(again) if again.outcome == Outcome::Rejected => again,
            result => return result,
        };

        // With several rows, the search has run out of budget, and some of them may be valid.
        if may_drop && request.built.rows == 1 {
            return self.discard(request, &rejection);
        }

        self.keep_rejected(request, rejection).await
    }

    /// Moves rejected rows that may be valid to the isolation queue.
    async fn keep_rejected(&mut self, request: &Request<R>, rejection: Response) -> AttemptResult {
        if self.context.role == QueueRole::Isolation {
            return AttemptResult::Failed(rejection);
        }

        // While the disk fails, isolated rows are not acknowledged, so their source would resend them.
        let is_safe = !R::Payload::NEEDS_ACK || self.context.main.own_status().disk.is_none();
        let may_isolate = is_safe && self.context.main.can_isolate(request.built.bytes);
        let is_isolated = may_isolate && self.isolate(&request.slices, &rejection).await;

        // Otherwise the search continues here, and a single row is retried as after any failure.
        let is_done = is_isolated || self.splits.split(&request.slices, SplitCause::Limit, Instant::now());
        if is_done { AttemptResult::Finished } else { AttemptResult::Failed(rejection) }
    }

    /// Returns whether a success has followed an earlier rejection of the next row of this queue.
    fn may_drop_rejected(&self) -> bool {
        let ShardContext { queue, main, role, .. } = &*self.context;

        self.splits.follows_success
            || self.retry_state.is_confirmed_cause()
            || *role == QueueRole::Isolation && main.diagnose(queue) == Diagnosis::InvalidRows
    }

    /// Returns whether a request is so outdated that the receiver accepts no row of it. This ends the search
    /// in an outdated backlog, which takes two requests per rejected row.
    fn has_expired(&self, request: &Request<R>, rejection: &Response) -> bool {
        // With an out-of-order window, a recent time is too old only for the series that have a newer sample.
        let oldest_appendable = self.context.main.evidence.lock().accepted_time - APPENDABLE_MS;
        let is_outdated = request.first().time() < oldest_appendable;
        let is_time_invalid = rejection.mentions(OUT_OF_BOUNDS) || is_outdated && rejection.mentions(TOO_OLD);
        let has_one_timestamp = request.slices.len() == 1 && request.first().expires_as_a_whole();

        // A fruitless search of scrapes shows that another node continues their series. In other payloads,
        // the rows are independent, so only their age ends a search that could take weeks.
        let is_fruitless = self.splits.misses >= MAX_MISSES && rejection.is_about_time();
        let is_overtaken = is_fruitless && self.context.queue.backlog_rows() > MAX_UNPACED_ROWS;
        has_one_timestamp && (is_time_invalid || is_overtaken) || is_outdated && is_fruitless
    }
}
