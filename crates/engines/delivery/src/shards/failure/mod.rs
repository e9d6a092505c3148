//! The policy for failed requests: retries, and moving a tenant to a partition so that it does not block the
//! rest of the lane.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::comparison::Comparison;
use super::request::Request;
use super::splits::SplitCause;
use super::{AttemptResult, Shard, ShardContext};
use crate::endpoint::SERVED_WINDOW;
use crate::partition_key::{PartitionKey, QueueRole};
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::{Position, Slice};
use crate::response::Response;
use crate::size_limit::MIN_LIMIT;

/// The rows of a tenant are dropped once its credentials have been rejected for this long. A forwarded token
/// is stored with its request, so an expired one can never be corrected.
const DENIED_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// During a backoff, a shard checks this often for data that should not wait behind the failing request.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this many failures, a request may be above a limit that the response does not name.
const FAILURES_BEFORE_SHRINKING: u32 = 6;
/// At most this many bytes move to partitions at a time.
const MAX_MOVE_BYTES: usize = 4 << 20;

impl<R: Protocol> Shard<R> {
    /// Sends a request until it is resolved, split or moved.
    pub(super) async fn deliver(&mut self, mut request: Request<R>) {
        let context = self.context.clone();
        let mut comparison = Comparison::default();

        loop {
            let (result, elapsed) = self.attempt(&request, self.retry_state.failures).await;
            let AttemptResult::Failed(response) = result else { return };

            if response.is_timeout(elapsed) {
                context.size_limit.lower(request.built.bytes, Some(elapsed), Instant::now());
            }

            self.retry_state.failures = self.retry_state.failures.saturating_add(1);
            if self.must_drop(&response) {
                self.give_up(&request, &response).await;
                return;
            }

            context.protocol.count_retry(&request.built.request);
            context.queue.with_queue(|queue| queue.mark_failing());
            if context.role == QueueRole::Tenant {
                context.queue.record_tenant_failure(request.first(), response.error());
            }
            if self.partition_tenant(&request, &response).await {
                return;
            }

            if self.retry_state.failures > 1 && self.return_part() {
                context.queue.report_retry(self.retry_state.failures, &response.describe(request.first()));
                return sleep(self.retry_state.delay(&response)).await;
            }

            if !response.may_be_caused_by_data() {
                comparison = Comparison::default();
            } else if self.trace_failure(&request, &response, elapsed, &mut comparison).await {
                return;
            }
            context.queue.report_retry(self.retry_state.failures, &response.describe(request.first()));

            // The timeout has already delayed the next attempt, so a smaller request needs no backoff.
            if response.is_timeout(elapsed) {
                let smaller = self.build(request.slices[0].clone(), request.end());
                if smaller.built.rows < request.built.rows {
                    request = smaller;
                    continue;
                }
            }

            self.back_off(&request, &response, &mut comparison).await;
            if !comparison.has_seen_success && self.shrink_after_failures(&request, &response) {
                return;
            }

            // Samples may have exceeded their age limit.
            if context.protocol.has_retention_limit() {
                let Some(first) = self.slices(Position::START, request.end()).next() else { return };
                request = self.build(first, request.end());
            }
        }
    }

    /// Leaves the part of a fan-out to the shard of its lane. Returns whether this shard had one.
    fn return_part(&self) -> bool {
        self.context.queue.with_queue(|queue| queue.return_part(self.lane))
    }

    /// Halves a large request that keeps failing, as one above the burst size of a rate limit does. The first
    /// half continues the backoff, so the request rate stays the same. Returns whether it was halved.
    fn shrink_after_failures(&mut self, request: &Request<R>, response: &Response) -> bool {
        let may_be_too_large = (response.is_throttled() || response.may_be_caused_by_size())
            && self.retry_state.failures >= FAILURES_BEFORE_SHRINKING
            && request.built.bytes >= 2 * MIN_LIMIT;

        let is_split = may_be_too_large && self.splits.split(&request.slices, SplitCause::Limit);
        self.carried_retry_state = is_split.then(|| self.retry_state.clone());
        is_split
    }

    /// Returns whether a failed request has no further attempts.
    fn must_drop(&self, response: &Response) -> bool {
        let ShardContext { config, queue, main, role, .. } = &*self.context;

        let accepts_others = main.accepted_at().is_some_and(|at| at.elapsed() < SERVED_WINDOW);
        let is_denied_for_good = *role != QueueRole::Main && queue.denied_for() >= Some(DENIED_RETENTION);

        is_denied_for_good && accepts_others
            || self.retry_state.is_exhausted(config, response, Instant::now())
    }

    /// Returns whether the payload's tenant should get a partition when its request fails. Data without a
    /// tenant needs one only if there are tenants that it could block.
    pub(super) fn needs_partition(&self, payload: &R::Payload) -> bool {
        self.context.role != QueueRole::Tenant
            && self.context.queue.with_queue(|queue| {
                !queue.is_overtaking() && (!payload.partition().is_empty() || queue.has_tenants())
            })
    }

    /// Moves the tenant of a failed request out of a queue that it shares. Returns whether it did.
    async fn partition_tenant(&mut self, request: &Request<R>, response: &Response) -> bool {
        let ShardContext { main, queue, partitions, role, .. } = &*self.context;
        if *role == QueueRole::Main {
            main.expire_served(Duration::ZERO); // the failure may be the start of an outage
        }

        let partitions = partitions.upgrade().filter(|_| self.needs_partition(request.first()));
        let Some(partitions) = partitions else { return false };

        // A denial may last forever. After other failures, waiting costs less than evicting data.
        if !response.is_denied() && !partitions.can_move_backlog() {
            return false;
        }

        let resume_at = Instant::now() + self.retry_state.delay(response);
        let key = PartitionKey::for_payload(request.first());
        let Some(partition) = partitions.open(key, resume_at).await else {
            // All partitions are in use. A failure that is specific to the tenant still must not block
            // others.
            return *role == QueueRole::Main
                && response.may_be_specific_to_tenant()
                && self.isolate(&request.slices, response).await;
        };

        queue.clear_retrying();
        partition.report_retry(self.retry_state.failures, &response.describe(request.first()));
        partition.record_tenant_failure(request.first(), response.error());
        self.move_to_partitions().await
    }

    /// If the tenant of `first` has a partition with a backlog, moves its payloads behind that backlog and
    /// returns true.
    pub(super) async fn forward_to_partition(&mut self, first: &Slice<R::Payload>) -> bool {
        if self.context.role != QueueRole::Main || self.context.main.partitions.read().is_empty() {
            return false;
        }
        let Some(partitions) = self.context.partitions.upgrade() else { return false };
        if !partitions.has_backlog(PartitionKey::for_payload(&first.payload)).await {
            return false;
        }

        // The shard of the lane moves the scrape in one piece.
        if self.return_part() {
            return true;
        }

        let is_overtaking = self.context.queue.with_queue(|queue| queue.is_overtaking());
        if is_overtaking || !self.move_to_partitions().await {
            // The data must stay here, or the partition can neither write to disk nor use more memory.
            sleep(CHECK_INTERVAL).await;
        }
        true
    }

    /// Moves the payloads of all partitioned tenants out of the lane. Returns whether any were moved.
    async fn move_to_partitions(&mut self) -> bool {
        let mut bytes = 0;
        let mut slices = Vec::new();
        for slice in self.slices(Position::START, Position::END) {
            if bytes < MAX_MOVE_BYTES
                && self.context.main.has_partition(PartitionKey::for_payload(&slice.payload))
            {
                bytes += slice.payload.bytes();
                slices.push(slice);
            }
        }
        self.move_out(&slices, PartitionKey::for_payload).await > 0
    }

    /// Moves a prefix of `slices` from the lane to their partitions, and returns its length.
    async fn move_out(
        &mut self,
        slices: &[Slice<R::Payload>],
        key_of: fn(&R::Payload) -> PartitionKey,
    ) -> usize {
        let Some(partitions) = self.context.partitions.upgrade() else { return 0 };
        let payloads = slices.iter().map(|slice| (key_of(&slice.payload), self.payload_of(slice))).collect();

        let storage = || self.context.queue.with_queue(|queue| queue.lanes.storage(self.lane, slices));
        let (moved, resolution) = partitions.store(payloads, storage).await;
        self.resolve(&slices[..moved], resolution);
        moved
    }

    /// Returns the rows of a slice as a payload.
    pub(super) fn payload_of(&self, slice: &Slice<R::Payload>) -> R::Payload {
        if slice.is_whole() {
            return slice.payload.clone();
        }
        self.context.protocol.slice(&slice.payload, slice.rows.clone())
    }

    /// Moves `slices` to the isolation queue because of a `response`. Returns whether any were moved.
    async fn isolate(&mut self, slices: &[Slice<R::Payload>], response: &Response) -> bool {
        let Some(partitions) = self.context.partitions.upgrade() else { return false };
        let resume_at = Instant::now() + response.retry_after.unwrap_or(self.context.config.min_backoff);
        let isolation = partitions.open(PartitionKey::Isolation, resume_at).await;
        let Some(isolation) = isolation else { return false };

        let moved = self.move_out(slices, |_| PartitionKey::Isolation).await;
        if moved > 0 {
            isolation.report_retry(self.retry_state.failures, &response.describe(&slices[0].payload));
            self.context.queue.clear_retrying();
        }
        moved > 0
    }

    /// Waits for the backoff after `failure`. It ends early if the first tenant arrives behind the request.
    async fn back_off(&mut self, request: &Request<R>, failure: &Response, comparison: &mut Comparison) {
        let until = Instant::now() + self.retry_state.delay(failure);
        if comparison.has_begun {
            return self.compare(request, comparison, until).await;
        }

        let needed_partition = self.needs_partition(request.first());
        while Instant::now() + CHECK_INTERVAL < until {
            sleep(CHECK_INTERVAL).await;

            if self.needs_partition(request.first()) != needed_partition {
                return;
            }
        }
        sleep_until(until).await;
    }
}

#[cfg(test)]
mod tests;
