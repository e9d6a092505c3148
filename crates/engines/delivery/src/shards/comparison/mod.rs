//! Finds out whether an unexplained failure, such as a 500, is an outage or is caused by the data.
//!
//! 1. After its second failure, a request is halved until one stream's part of one payload remains.
//! 2. That part alternates with the oldest data of other streams. No stream loses its order.
//! 3. If only that part keeps failing, its stream is confirmed as the cause. The failures of requests with
//!    that stream then count as rejections, for as long as they recur.

mod evidence;

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tokio::time::{Instant, sleep_until};

use super::Shard;
use super::request::Request;
use super::request_budget::Expense;
use super::splits::SplitCause;
use crate::partition_key::{PartitionKey, QueueRole};
use crate::payload::{OrderRequirement, Payload};
use crate::protocol::{Protocol, StreamId};
use crate::queue::{Position, Slice};
use crate::response::{Outcome, Response};
pub(super) use evidence::Evidence;
use evidence::{FAILURES_TO_CONFIRM, Streak, TenantEvidence};

/// While other data succeeds, this replaces a longer backoff, so that a confirmation takes about 10 s.
const ROUND_INTERVAL: Duration = Duration::from_millis(750);
/// One round in this many sends no other data. In strict alternation, a round-robin balancer could pass every
/// attempt of the request to its one bad backend.
const ROUNDS_PER_REPEAT: u32 = 4;
/// Until this many other streams have failed, the next one need not wait for the backoff. A few senders often
/// share a mistake.
const FAILED_STREAMS_OF_OUTAGE: usize = 8;
/// The most failed streams that a comparison remembers. Only an outage has that many.
const MAX_FAILED_STREAMS: usize = 1024;

/// The comparison of one failing request with other data.
#[derive(Default)]
pub(super) struct Comparison {
    /// Whether the request has failed repeatedly, and has only one stream.
    pub has_begun: bool,
    streak: Streak,
    /// Whether other data has succeeded between the last two failures of the request.
    follows_success: bool,
    /// Whether other data has succeeded at any time of the comparison.
    pub has_seen_success: bool,
    /// When other streams last failed.
    failed_streams: HashMap<StreamId, Instant>,
}

/// Data that may overtake a failing request.
struct OtherData<P> {
    stream: StreamId,
    slice: Slice<P>,
    /// Whether enough data for a confirmation waits behind it.
    is_surplus: bool,
}

impl<R: Protocol> Shard<R> {
    /// Handles a failure that the data may have caused. Returns whether the request was halved or given up.
    pub(super) async fn trace_failure(
        &mut self,
        request: &Request<R>,
        failure: &Response,
        elapsed: Duration,
        comparison: &mut Comparison,
    ) -> bool {
        let now = Instant::now();
        let mut parts: Vec<_> = request.slices.iter().flat_map(|slice| self.streams_of(slice)).collect();
        let is_repeated = self.retry_state.failures > 1 || self.splits.is_split_for(SplitCause::Content);

        let causes = self.with_evidence(request, |evidence| {
            if is_repeated && let [(stream, _)] = parts[..] {
                comparison.has_begun = true;
                comparison.follows_success = comparison.streak.record_failure(evidence.counts, now);

                if comparison.streak.is_confirmed(now) {
                    evidence.confirm(stream, failure.status, now);
                }
            }
            evidence.causes_of(failure.status, now)
        });

        let has_several_parts = parts.len() > 1;
        parts.retain(|(stream, _)| causes.contains(stream));
        if parts.is_empty() {
            self.with_evidence(request, |evidence| evidence.counts.new_failures += u64::from(!is_repeated));
            return is_repeated && has_several_parts && self.halve(request);
        }

        if !self.is_slow_search(request, elapsed) && self.halve(request) {
            return true;
        }

        // Only the confirmed streams are given up. The other rows are retried, as after any failure.
        self.splits.push_part(request.end(), SplitCause::Content);
        for (stream, slice) in parts {
            self.with_evidence(request, |evidence| evidence.confirm(stream, failure.status, now));

            let end = slice.end();
            let rejected = self.build(slice, end);
            self.give_up(&rejected, &failure.to_rejection()).await;
        }
        true
    }

    /// Backs off `until` the next attempt of a request, and sends other data meanwhile. The backoff ends
    /// early while that succeeds.
    pub(super) async fn compare(
        &mut self,
        request: &Request<R>,
        comparison: &mut Comparison,
        until: Instant,
    ) {
        let needed_partition = self.needs_partition(request.first());
        let is_repeat = self.retry_state.failures.is_multiple_of(ROUNDS_PER_REPEAT);
        let mut is_receiver_up = comparison.follows_success;
        let mut has_sent = is_repeat && is_receiver_up;
        let mut searched_up_to = None;

        loop {
            let round_end = until.min(Instant::now() + ROUND_INTERVAL);
            let is_last_round = round_end == until;

            // A search decodes the lane, so it is repeated only for new data.
            let lane_end = self.slices(Position::START, Position::END).last().map(|slice| slice.end());
            if !has_sent && (is_last_round || searched_up_to != lane_end) {
                searched_up_to = lane_end;

                // A stream that has failed waits for the backoff, in case a more promising one arrives.
                if let Some(other) = self.select_other(request, comparison)
                    && (is_last_round || !comparison.failed_streams.contains_key(&other.stream))
                {
                    is_receiver_up |= self.send_other(other, comparison).await;

                    let may_be_outage = comparison.failed_streams.len() >= FAILED_STREAMS_OF_OUTAGE;
                    has_sent = is_receiver_up
                        || is_last_round
                        || may_be_outage
                        || !self.try_spend(Expense::SingleRequest);
                    searched_up_to = None;
                }
            }

            // Each invalid stream needs its own confirmation, and the valid ones must not wait for all of them.
            while is_receiver_up
                && Instant::now() < round_end
                && let Some(other) = self.select_other(request, comparison).filter(|other| other.is_surplus)
                && self.try_spend(Expense::SingleRequest)
                && self.send_other(other, comparison).await
            {}

            comparison.has_seen_success |= is_receiver_up;
            sleep_until(round_end).await;
            // The other data may be in another shard.
            is_receiver_up |=
                self.with_evidence(request, |evidence| comparison.streak.precedes_success(evidence.counts));

            let blocks_tenant = self.needs_partition(request.first()) != needed_partition;
            if is_last_round || blocks_tenant || is_receiver_up && self.try_spend(Expense::SingleRequest) {
                return;
            }
        }
    }

    /// Returns the oldest data that may overtake a failing request. Streams that have failed come last, and
    /// take turns.
    fn select_other(&self, failing: &Request<R>, comparison: &Comparison) -> Option<OtherData<R::Payload>> {
        // Such sources are spread over the shards, so the order of a stream holds only within each source.
        let is_unordered =
            failing.first().order() == OrderRequirement::Preferred && self.context.config.max_shards > 1;

        let lane = self.slices(Position::START, Position::END);
        let of_tenant = lane.filter(|slice| slice.payload.partition() == failing.first().partition());

        let mut blocked = HashSet::new();
        let mut failed = Vec::new();
        let mut promising = of_tenant.flat_map(|slice| self.streams_of(&slice)).filter(|(stream, slice)| {
            let key = (*stream, is_unordered.then(|| slice.payload.source()));

            if slice.position(slice.rows.start) < failing.end() {
                blocked.insert(key);
            } else if comparison.failed_streams.contains_key(stream) && blocked.insert(key) {
                failed.push(OtherData { stream: *stream, slice: slice.clone(), is_surplus: false });
            }
            !blocked.contains(&key)
        });

        if let Some((stream, slice)) = promising.next() {
            let is_surplus = promising.nth(FAILURES_TO_CONFIRM as usize).is_some();
            return Some(OtherData { stream, slice, is_surplus });
        }
        drop(promising);

        // One large stream can fill the small front of a failing queue, and keep all others on disk.
        if failed.is_empty() && self.context.role == QueueRole::Main {
            self.context.queue.update_queue(|queue| queue.read_ahead(Instant::now()));
        }
        failed.into_iter().min_by_key(|other| comparison.failed_streams.get(&other.stream).copied())
    }

    /// Sends data ahead of a failing request. Returns whether the receiver has stored it. Otherwise it stays
    /// in the lane, whatever the response was.
    async fn send_other(&mut self, other: OtherData<R::Payload>, comparison: &mut Comparison) -> bool {
        let OtherData { stream, slice, .. } = other;
        let end = slice.end();
        let request = self.build(slice, end);
        let started = Instant::now();
        if request.built.is_empty {
            self.finish(&request, started);
            return false;
        }

        let (response, _) = self.context.transmit(&request, 0).await;
        let is_stored = matches!(response.outcome, Outcome::Accepted | Outcome::Partial(_));
        if is_stored && !self.may_be_wrong_setting(&request, &response, started).await {
            comparison.failed_streams.remove(&stream);
            self.record_stored(&request, &response);
            self.finish(&request, started);
            return true;
        }

        if let Outcome::Interrupted(rows) = response.outcome {
            self.resolve_first_rows(&request, rows);
        }
        self.context.protocol.count_retry(&request.built.request);

        if comparison.failed_streams.len() >= MAX_FAILED_STREAMS {
            comparison.failed_streams.clear();
        }
        let is_new = comparison.failed_streams.insert(stream, Instant::now()).is_none();
        self.with_evidence(&request, |evidence| evidence.counts.new_failures += u64::from(is_new));
        false
    }

    /// Accesses the evidence for the tenant of a request that has just failed.
    fn with_evidence<T>(&self, failed: &Request<R>, access: impl FnOnce(&mut TenantEvidence) -> T) -> T {
        let tenant = PartitionKey::for_payload(failed.first());

        access(self.context.policy.evidence.lock().after_failure(tenant, Instant::now()))
    }
}
