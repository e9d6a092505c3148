//! The policy for failed requests: retries, probes, and moving data to partitions so that it does not block
//! the rest of the lane.

use std::mem::take;
use std::time::Duration;

use error_kind::ClassifiedError;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::probe::{self, ProbePlan};
use super::request::Request;
use super::splits::SplitCause;
use super::{AttemptResult, Shard, ShardContext};
use crate::endpoint::SERVED_WINDOW;
use crate::evidence::Diagnosis;
use crate::partition_key::{PartitionKey, QueueRole};
use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::queue::{Position, Slice, Storage};
use crate::response::{Outcome, Response};

/// Isolated rows are dropped if they still fail after this long.
const ISOLATION_RETENTION: Duration = Duration::from_secs(3600);
/// The maximum number of isolated payloads whose age is tracked. Further ones stay until the disk quota
/// evicts them.
const MAX_TRACKED_AGES: usize = 100_000;
/// The rows of a tenant are dropped once its credentials have been rejected for this long. A forwarded token
/// is stored with its request, so an expired one can never be corrected.
const DENIED_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The longest backoff of the isolation queue, whose payloads take turns.
const MAX_ISOLATION_BACKOFF: Duration = Duration::from_secs(30);
/// During a backoff, a shard checks this often for data that should not wait behind the failing request.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Write relabeling may filter a probe out. This many rows are tried to find one that is sent.
const MAX_EMPTY_PROBES: usize = 256;
/// At most this many bytes move to partitions at a time.
const MAX_MOVE_BYTES: usize = 4 << 20;

impl<R: Protocol> Shard<R> {
    /// Sends a request until it is resolved, split or moved.
    pub(super) async fn deliver(&mut self, mut request: Request<R>) {
        let context = self.context.clone();

        loop {
            let started = Instant::now();
            let result = match self.attempt(&request, self.retry_state.failures).await {
                AttemptResult::Failed(response) if response.outcome == Outcome::Rejected => {
                    self.verify_rejection(&request, response).await
                }
                result => result,
            };

            let AttemptResult::Failed(response) = result else { return };

            let elapsed = started.elapsed();
            if response.is_timeout(elapsed) {
                context.size_limit.lower(request.built.bytes, Some(elapsed), Instant::now());
            }

            self.retry_state.failures = self.retry_state.failures.saturating_add(1);
            if self.must_drop(&request, &response) {
                self.discard(&request, &response);
                return;
            }

            context.protocol.count_retry(&request.built.request);
            context.queue.with_queue(|queue| queue.mark_failing());
            if context.role == QueueRole::Isolation {
                return self.requeue_isolated(&request, &response).await;
            }
            if self.partition_tenant(&request, &response).await
                || self.split_or_isolate(&request, &response).await
            {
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

            let is_probe_due =
                self.retry_state.is_probe_due(&response, request.first().order(), Instant::now());
            if is_probe_due {
                self.probe_and_back_off(&request, &response).await;
            } else {
                self.back_off(&request, &response, None).await;
            }

            // A probe may have resolved some of the rows, and samples may have exceeded their age limit.
            if is_probe_due || context.protocol.has_retention_limit() {
                let Some(first) = self.slices(Position::START, request.end()).next() else { return };
                request = self.build(first, request.end());
            }
        }
    }

    /// Returns whether a failed request has no further attempts.
    fn must_drop(&mut self, request: &Request<R>, response: &Response) -> bool {
        let ShardContext { config, queue, main, role, .. } = &*self.context.clone();
        let accepts_others = match response.outcome {
            // Other tenants show nothing about the settings of this one.
            Outcome::Rejected => {
                main.has_served(request.first()) && !main.evidence.lock().is_inconsistent(Instant::now())
            }
            _ => main.accepted_at().is_some_and(|at| at.elapsed() < SERVED_WINDOW),
        };
        let is_exhausted = self.retry_state.is_exhausted(config, response, Instant::now());

        match role {
            QueueRole::Isolation => {
                let retention = config.retry_limit.elapsed.unwrap_or(Duration::MAX).min(ISOLATION_RETENTION);
                self.isolation_age(request.first()) >= retention && accepts_others
            }
            QueueRole::Tenant if response.is_denied() => {
                is_exhausted || queue.denied_for() >= Some(DENIED_RETENTION) && accepts_others
            }
            // The receiver accepts other requests of about this size, and will never accept this row.
            _ if response.outcome == Outcome::TooLarge && self.retry_state.is_confirmed_cause() => true,
            QueueRole::Main | QueueRole::Tenant => is_exhausted,
        }
    }

    /// Returns for how long an isolated payload has failed. A restart resets that time.
    fn isolation_age(&mut self, payload: &R::Payload) -> Duration {
        let id = (payload.source(), payload.time());
        if self.first_failures.len() >= MAX_TRACKED_AGES && !self.first_failures.contains_key(&id) {
            // Payloads of this age have left the queue.
            self.first_failures.retain(|_, at| at.elapsed() < 2 * ISOLATION_RETENTION);
            return Duration::ZERO;
        }

        self.first_failures.entry(id).or_insert_with(Instant::now).elapsed()
    }

    /// Returns whether the payload's tenant should get a partition when its request fails. Data without a
    /// tenant needs one only if there are tenants that it could block.
    fn needs_partition(&self, payload: &R::Payload) -> bool {
        self.context.role == QueueRole::Main
            && self.context.main.with_queue(|queue| {
                !queue.is_overtaking() && (!payload.partition().is_empty() || queue.has_tenants())
            })
    }

    /// Moves the tenant of a failed request out of the main queue. Returns whether it did.
    async fn partition_tenant(&mut self, request: &Request<R>, response: &Response) -> bool {
        let ShardContext { main, partitions, role, .. } = &*self.context;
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
            return response.may_be_specific_to_tenant() && self.isolate(&request.slices, response).await;
        };

        main.clear_retrying();
        partition.report_retry(self.retry_state.failures, &response.describe(request.first()));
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

    fn payload_of(&self, slice: &Slice<R::Payload>) -> R::Payload {
        if slice.is_whole() {
            return slice.payload.clone();
        }
        self.context.protocol.slice(&slice.payload, slice.rows.clone())
    }

    /// Splits or isolates a request that seems to fail because of its content. Returns whether it did.
    async fn split_or_isolate(&mut self, request: &Request<R>, response: &Response) -> bool {
        // Under a rate limit, small requests succeed where large ones fail. The halves are then ordinary
        // requests with their own backoff.
        let cause = if response.is_throttled() { SplitCause::Limit } else { SplitCause::Failure };
        let is_confirmed = self.retry_state.is_confirmed_cause();
        let may_split = is_confirmed || self.retry_state.is_suspect && cause == SplitCause::Failure;
        if may_split && cause == SplitCause::Failure {
            self.splits.record_rejected(Duration::ZERO, Instant::now());
        }
        let is_split = may_split && self.splits.split(&request.slices, cause, Instant::now());

        // Isolated rows lose their order, so they are isolated only after probes have confirmed the cause.
        let is_handled = is_split || is_confirmed && self.isolate(&request.slices, response).await;
        if is_handled && !is_split {
            self.isolated_at = Some(Instant::now());
        }

        if is_handled && let Some(delay) = response.retry_after {
            sleep(delay).await;
        }
        is_handled
    }

    /// Moves `slices` to the isolation queue because of a `response`. Returns whether any were moved.
    pub(super) async fn isolate(&mut self, slices: &[Slice<R::Payload>], response: &Response) -> bool {
        let Some(partitions) = self.context.partitions.upgrade() else { return false };
        let resume_at = Instant::now() + response.retry_after.unwrap_or(self.context.config.min_backoff);
        let isolation = partitions.open(PartitionKey::Isolation, resume_at).await;
        let Some(isolation) = isolation else { return false };

        let moved = self.move_out(slices, |_| PartitionKey::Isolation).await;
        if moved > 0 {
            let ShardContext { main, queue, .. } = &*self.context;
            let message = response.describe(&slices[0].payload).message;
            let rows = slices[..moved].iter().map(|slice| slice.rows.len() as u64).sum();
            main.counters.isolated.inc_by(rows);
            main.evidence.lock().isolated_at = Some(Instant::now());
            main.warn("isolated data that keeps failing; it is retried separately", &message);

            isolation.record_failure(&isolation_error(&slices[0].payload, response));
            queue.clear_retrying();
        }
        moved > 0
    }

    /// Moves a failed request of the isolation queue to the back of that queue, in halves if it has several
    /// rows, and backs off. Every isolated row thus gets its turn.
    async fn requeue_isolated(&mut self, request: &Request<R>, response: &Response) {
        let ShardContext { queue, main, .. } = &*self.context.clone();
        queue.report_retry(self.retry_state.failures, &isolation_error(request.first(), response));

        let slice = &request.slices[0];
        let middle = slice.rows.start + slice.rows.len() / 2;
        let parts = if main.waits_for_setting(queue) {
            Vec::new() // A copy would evict other rows.
        } else if slice.rows.len() > 1 && !response.may_be_specific_to_tenant() {
            vec![slice.part(slice.rows.start..middle), slice.part(middle..slice.rows.end)]
        } else if queue.backlog_rows() > slice.payload.rows() as u64 {
            vec![slice.clone()]
        } else {
            Vec::new()
        };

        // Data that is on disk must not lose its only stored copy.
        let storage = queue.with_queue(|queue| queue.lanes.storage(self.lane, &request.slices));
        let may_move = queue.disk_is_usable() || storage == Storage::Memory;

        // The rows move behind those that no success has followed, so they must wait for one too.
        let has_moved = may_move && self.move_out(&parts, |_| PartitionKey::Isolation).await > 0;

        // If the other queues have no search budget left, that success can only come from the next rows here.
        let awaits_success = take(&mut self.retry_state.awaits_success) && response.retry_after.is_none();
        let may_continue = has_moved && awaits_success && self.splits.has_budget(Instant::now());
        if may_continue && main.diagnose(queue) == Diagnosis::WrongSetting {
            self.carried_retry_state = Some(self.retry_state.clone());
            return;
        }

        let backoff = self.retry_state.delay(response);
        let delay = if response.retry_after.is_some() { backoff } else { backoff.min(MAX_ISOLATION_BACKOFF) };
        if awaits_success {
            drop(timeout(delay, main.retry_isolated.notified()).await);
        } else {
            sleep(delay).await;
        }

        self.carried_retry_state = Some(self.retry_state.clone());
    }

    /// Probes, and backs off unless the receiver accepts the probe.
    async fn probe_and_back_off(&mut self, request: &Request<R>, response: &Response) {
        let plan = self.retry_state.plan_probe(response, Instant::now());
        if self.select_probe(request, plan).is_none() {
            // A delay that the receiver has requested applies to probes too.
            let awaited_probe = response.retry_after.is_none().then_some(plan);
            return self.back_off(request, response, awaited_probe).await;
        }

        if let Some(delay) = response.retry_after {
            sleep(delay).await;
        }

        let failure = match self.probe(request, plan).await {
            Some(AttemptResult::Stored) => return self.retry_state.record_accepted_probe(),
            Some(AttemptResult::Failed(failure)) => failure,
            Some(AttemptResult::Finished) | None => response.clone(),
        };

        self.retry_state.record_failed_probe();
        self.back_off(request, &failure, None).await;
    }

    /// Selects the row to probe with, from the data of the failing tenant.
    fn select_probe(&self, failing: &Request<R>, plan: ProbePlan) -> Option<Slice<R::Payload>> {
        let tenant = failing.first().partition();
        let slices = self.slices(Position::START, Position::END);
        let lane: Vec<_> = slices.filter(|slice| slice.payload.partition() == tenant).collect();
        probe::select(&lane, &failing.slices, plan)
    }

    /// Sends a single row. Returns `None` if no row is suitable.
    async fn probe(&mut self, failing: &Request<R>, plan: ProbePlan) -> Option<AttemptResult> {
        for _ in 0..MAX_EMPTY_PROBES {
            let row = self.select_probe(failing, plan)?;
            let end = row.end();
            let request = self.build(row, end);

            let result = self.attempt(&request, 0).await;
            if matches!(result, AttemptResult::Failed(_)) {
                self.context.protocol.count_retry(&request.built.request);
            }
            if !request.built.is_empty {
                return Some(result);
            }
        }
        None
    }

    /// Waits for the backoff after `failure`. It ends early if a row for `awaited_probe` or the first tenant
    /// arrives behind the failing request.
    async fn back_off(&mut self, request: &Request<R>, failure: &Response, awaited_probe: Option<ProbePlan>) {
        let until = Instant::now() + self.retry_state.delay(failure);
        let needed_partition = self.needs_partition(request.first());

        while Instant::now() + CHECK_INTERVAL < until {
            sleep(CHECK_INTERVAL).await;

            let has_probe = awaited_probe.is_some_and(|plan| self.select_probe(request, plan).is_some());
            if has_probe || self.needs_partition(request.first()) != needed_partition {
                return;
            }
        }
        sleep_until(until).await;
    }
}

/// Describes a failure as one of the isolation queue.
fn isolation_error(payload: &impl Payload, response: &Response) -> ClassifiedError {
    let state = match response.outcome {
        Outcome::Rejected => "rejected data is kept until other data is accepted; check the settings",
        _ => "isolated data keeps failing while other data is delivered",
    };
    response.describe(payload).context(state)
}

#[cfg(test)]
mod tests;
