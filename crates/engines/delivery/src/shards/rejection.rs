//! Distinguishes invalid data from a wrong setting, which some receivers reject with the same status.
//!
//! 1. **Data is dropped only if it is rejected before and after a request without data gets another
//!    response.** That request cannot be invalid and overtakes nothing. If it is rejected like the data, the
//!    data is not the cause, and the rejection is a failure like that of a wrong URL.
//! 2. **It must also be rejected before and after a success,** first in any request that contains it. The
//!    receiver may check a setting only in the rows, and reject all of them. Until that success, rejected
//!    rows are kept in the isolation queue, where they delay nothing, or else in their lane.
//!
//! No setting causes an error about a sample's time, so those rules do not apply to it. The protocol guides
//! the search within a payload. A search that exceeds its budget continues in the isolation
//! queue. It is paced there while that queue is long.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::request::Request;
use super::splits::SplitCause;
use super::{AttemptResult, Shard, ShardContext};
use crate::evidence::Diagnosis;
use crate::partition_key::QueueRole;
use crate::payload::Payload;
use crate::protocol::{Protocol, SearchStep};
use crate::queue::Position;
use crate::response::{Outcome, Response};

/// How long a shard waits for the response to a request without data, if the protocol sets no lower limit.
const EMPTY_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// After a wrong setting, the first row to be dropped is sent this often. If a rollout has corrected one of
/// three servers, all attempts miss it with a probability of 0.03%.
const ATTEMPTS_BEFORE_FIRST_DROP: u32 = 20;
/// A search for time errors is paced while more rows than this are isolated. It takes two requests per
/// rejected row, so the outdated backlog of a crashed node would cause thousands per second for an hour.
const MAX_UNPACED_ROWS: u64 = 20_000;
/// The minimum time from a rejected request of such a search to the next one.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);
/// The [`SEARCH_INTERVAL`] for [`SearchStep::HalveSlowly`].
const FRUITLESS_INTERVAL: Duration = Duration::from_millis(200);
/// A search with slower requests than this is spread over all shards, if the queue is behind.
const SLOW_REJECTION: Duration = Duration::from_millis(100);

impl<R: Protocol> Shard<R> {
    /// Splits a request that was rejected after `elapsed`, or isolates the outdated payloads of the lane. The
    /// request has failed if the search cannot continue here.
    pub(super) async fn search_rejected(
        &mut self,
        request: &Request<R>,
        rejection: Response,
        elapsed: Duration,
    ) -> AttemptResult {
        let ShardContext { protocol, queue, main, role, needs_shards, .. } = &*self.context.clone();
        let now = Instant::now();
        self.splits.record_rejected(elapsed, now);
        queue.evidence.lock().rejected_at = Some(now);
        main.evidence.lock().recovered_rows = 0;
        queue.record_processed(0, elapsed);

        // Payloads that have lost their order would each cost requests, while fresh ones wait behind them.
        if rejection.is_about_time() && *role != QueueRole::Isolation {
            let lane = self.slices(Position::START, Position::END);
            let outdated = Vec::from_iter(lane.filter(|slice| protocol.is_outdated(&slice.payload)));

            if !outdated.is_empty() && self.isolate(&outdated, &rejection).await {
                return self.replace(request);
            }

            // After a crash, a node resends many scrapes, and each takes a request of its own. Only the
            // scrapes of one target must be tried one after the other.
            if elapsed >= SLOW_REJECTION && queue.with_queue(|queue| queue.is_behind(now)) {
                needs_shards.notify_waiters();
            }
        }

        let first = &request.slices[0];
        let is_paced = self.is_time_search(&rejection) && queue.backlog_rows() > MAX_UNPACED_ROWS;
        let step = match request.slices.len() == 1 && rejection.is_about_time() {
            true => protocol.plan_search(&first.payload, first.rows.clone(), &rejection, is_paced),
            false => SearchStep::Halve,
        };

        // A search in the isolation queue delays no other data, so it needs no budget. While its rows must be
        // kept, however, it would only cut them into small requests.
        let is_free =
            *role == QueueRole::Isolation && (rejection.is_about_time() || self.may_drop_rejected());
        let mut cause = if is_free { SplitCause::Limit } else { SplitCause::Rejection };

        match step {
            SearchStep::Drop => return self.discard(request, &rejection),
            SearchStep::Isolate if !is_free => return AttemptResult::Failed(rejection),
            SearchStep::Reorder(payload, middle) => {
                queue.with_queue(|queue| queue.lanes.reorder(self.lane, first, payload));
                self.splits.split_at(first.position(middle), first.end(), cause);
                return self.replace(request);
            }
            SearchStep::HalveInOrder if !is_free => {
                // The search in the next payload needs the budget to find its first valid rows.
                self.splits.refund(elapsed, now);
                cause = SplitCause::Limit;
            }
            SearchStep::HalveSlowly => sleep(FRUITLESS_INTERVAL.saturating_sub(elapsed)).await,
            _ if is_paced => sleep(SEARCH_INTERVAL.saturating_sub(elapsed)).await,
            SearchStep::Halve | SearchStep::HalveInOrder | SearchStep::Isolate => {}
        }

        let is_split = self.splits.split(&request.slices, cause, now);
        if is_split { self.replace(request) } else { AttemptResult::Failed(rejection) }
    }

    /// Returns whether this is the isolation queue, and a rejection is about the time of its data.
    pub(super) fn is_time_search(&self, rejection: &Response) -> bool {
        self.context.role == QueueRole::Isolation && rejection.is_about_time()
    }

    /// Drops a rejected request that cannot be split, unless its data may not be the cause.
    pub(super) async fn verify_rejection(
        &mut self,
        request: &Request<R>,
        mut rejection: Response,
    ) -> AttemptResult {
        // A sender that waits for the response still has the data, and a time error needs no verification.
        if request.first().awaits_response() || rejection.is_about_time() && request.built.rows == 1 {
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
        let has_retries = self.context.config.retry_limit.retries != Some(0);
        let is_proven = self.may_drop_rejected() || !has_retries;

        // With several rows, the search has run out of budget, and some of them may be valid.
        let may_drop = is_proven && request.built.rows == 1;
        let evidence = &self.context.main.clone().evidence;
        let is_isolated = self.context.role == QueueRole::Isolation;
        let is_first_drop = may_drop && has_retries && is_isolated && evidence.lock().suspects_setting;

        // The setting may have been corrected since the rejection, or on another server.
        for _ in 0..if is_first_drop { ATTEMPTS_BEFORE_FIRST_DROP } else { 1 } {
            self.context.protocol.count_retry(&request.built.request);
            match self.attempt(request, self.retry_state.failures.saturating_add(1)).await {
                AttemptResult::Failed(again) if again.outcome == Outcome::Rejected => rejection = again,
                AttemptResult::Stored => {
                    evidence.lock().inconsistent_at = Some(Instant::now());
                    return AttemptResult::Stored;
                }
                result => return result,
            }
        }

        if may_drop {
            evidence.lock().suspects_setting &= !is_first_drop;
            return self.discard(request, &rejection);
        }

        self.retry_state.awaits_success = !evidence.lock().is_inconsistent(Instant::now());
        self.keep_rejected(request, rejection).await
    }

    /// Moves rejected rows that may be valid to the isolation queue.
    async fn keep_rejected(&mut self, request: &Request<R>, rejection: Response) -> AttemptResult {
        let ShardContext { queue, main, role, .. } = &*self.context;
        if *role == QueueRole::Isolation {
            if !rejection.is_about_time() && main.diagnose(queue) == Diagnosis::WrongSetting {
                main.evidence.lock().suspects_setting = true;
            }

            return AttemptResult::Failed(rejection);
        }

        // While the disk fails, isolated rows are not acknowledged, so their source would resend them.
        let is_safe = !R::Payload::NEEDS_ACK || main.own_status().disk.is_none();
        let may_isolate = is_safe && main.can_isolate(request.first(), request.built.bytes, &rejection);
        let is_isolated = may_isolate && self.isolate(&request.slices, &rejection).await;

        // Otherwise the search continues here, and a single row is retried as after any failure.
        let is_done = is_isolated || self.splits.split(&request.slices, SplitCause::Limit, Instant::now());
        if is_done { AttemptResult::Finished } else { AttemptResult::Failed(rejection) }
    }

    /// Returns whether a success has followed an earlier rejection of the next row of this queue.
    fn may_drop_rejected(&self) -> bool {
        let ShardContext { queue, main, role, .. } = &*self.context;

        let evidence = *main.evidence.lock();
        if evidence.is_inconsistent(Instant::now()) {
            return false;
        }

        if *role == QueueRole::Isolation {
            return main.diagnose(queue) == Diagnosis::InvalidRows;
        }

        // The attempts before the first drop would delay other data here.
        self.splits.follows_success && !evidence.suspects_setting || self.retry_state.is_confirmed_cause()
    }
}
