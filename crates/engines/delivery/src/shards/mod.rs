//! Shards, and the delivery policy for all signals.
//!
//! A shard sends the payloads of its lane one request at a time, so that the payloads of a source arrive in
//! order. `sizing` chooses the number of lanes, and idle shards share a large scrape (`queue::fan_out`). The
//! protocol classifies each response, and the policy decides what follows:
//!
//! | Outcome | Action | Module |
//! |---|---|---|
//! | accepted, or stored in part | The rows leave the queue. | this one |
//! | interrupted | The first rows leave the queue, and the others form a new request. | this one |
//! | rejected like an empty request | A setting is wrong, so it counts as failed. | `empty_request` |
//! | rejected | Halve within the budget, and give up what remains. | `rejection`, `request_budget` |
//! | rejected for its time | First, scrapes that are overtaken get their own requests. | `overtaken` |
//! | too large | Halve, and build smaller requests for a while. | `rejection`, `size_limit` |
//! | failed | Retry with backoff. A tenant moves to a partition first. | `failure`, `partitions` |
//! | failed while other data succeeds | It counts as rejected, and is retried from disk. | `comparison`, `replay` |

mod attempts;
mod comparison;
mod empty_request;
mod failure;
mod maintenance;
mod overtaken;
mod rejected_targets;
mod rejection;
mod replay;
mod request;
mod request_budget;
mod set_aside;
mod splits;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hashbrown::HashSet;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::config::{QueueConfig, SendOrder};
use crate::endpoint::Endpoint;
use crate::partition_key::{PartitionKey, QueueRole};
use crate::partitions::{Partitions, StartFn};
use crate::payload::Payload as _;
use crate::protocol::{BuiltRequest, Protocol};
use crate::queue::{Position, Resolution, Slice, Step};
use crate::read_gate::ReadGate;
use crate::response::Meaning;
use crate::response::{Outcome, RejectedRows, Response};
use crate::size_limit::LearnedSizeLimit;
use crate::status::LossScope;
use attempts::RetryState;
use comparison::Evidence;
use empty_request::EmptyRequests;
use overtaken::OvertakenScrapes;
use rejected_targets::RejectedTargets;
use request::{Request, first_rows};
use request_budget::{Expense, RequestBudget};
use self_metrics::{Fate, LossCause};
use splits::{SplitCause, SplitStack};

/// A receiver that takes longer than this to respond counts as failing for the purpose of memory limits.
const SLOW_RESPONSE: Duration = Duration::from_secs(2);

/// The state that the shards of all queues of an endpoint share.
struct PolicyState {
    budget: Mutex<RequestBudget>,
    empty_requests: EmptyRequests,
    evidence: Mutex<Evidence>,
    overtaken: Mutex<OvertakenScrapes>,
    rejected_targets: Mutex<RejectedTargets>,
}

/// The state that the shards of one queue share.
pub(crate) struct ShardContext<R: Protocol> {
    pub protocol: Arc<R>,
    /// The queue that the shards drain.
    pub queue: Arc<Endpoint<R::Payload>>,
    /// The endpoint's main queue, which reports for all of its partitions. It may be the same as `queue`.
    pub main: Arc<Endpoint<R::Payload>>,
    pub partitions: Weak<Partitions<R::Payload>>,
    pub role: QueueRole,
    pub config: QueueConfig,
    pub size_limit: LearnedSizeLimit,
    /// In a partition that a failure has created, the end of the backoff from that failure.
    pub resume_at: Option<Instant>,
    policy: Arc<PolicyState>,
}

impl<R: Protocol> ShardContext<R> {
    /// Returns a function that starts the tasks of an endpoint's queues on `handle`.
    pub fn starter(protocol: Arc<R>, main: Arc<Endpoint<R::Payload>>, handle: Handle) -> StartFn<R::Payload> {
        let tenant_gate = ReadGate::new(memory::budget());
        let policy = Arc::new(PolicyState {
            budget: Mutex::new(RequestBudget::new(Instant::now())),
            empty_requests: EmptyRequests::default(),
            evidence: Mutex::default(),
            overtaken: Mutex::default(),
            rejected_targets: Mutex::default(),
        });

        Box::new(move |worker, role, resume_at, partitions| {
            let context = Arc::new(Self {
                protocol: protocol.clone(),
                queue: worker.endpoint.clone(),
                main: main.clone(),
                partitions,
                role,
                config: worker.endpoint.config.queue.clone(),
                size_limit: LearnedSizeLimit::default(),
                resume_at,
                policy: policy.clone(),
            });

            // Only tenants share their allowance, so the other queues can always read.
            let is_tenant = role == QueueRole::Tenant;
            let read_gate = if is_tenant { tenant_gate.sibling() } else { ReadGate::new(memory::budget()) };
            worker.start_spool(read_gate, protocol.clone(), &handle);

            for lane in 0..context.config.max_shards {
                worker.spawn(Shard::run(lane, context.clone()), &handle);
            }
            if role == QueueRole::Main {
                worker.spawn(replay::run(context.clone()), &handle);
            }
            worker.spawn(maintenance::maintain(context), &handle);
        })
    }

    /// Counts the rows of a request that leaves the endpoint. They are delivered, except for the `lost` ones.
    fn count_rows(&self, built: &BuiltRequest<R::Request>, lost: &[(LossCause, usize)]) {
        self.main.counters.totals.record(&*self.protocol, built, lost);
    }

    /// Counts the first rows of a request, which arrived before it failed.
    fn count_first_rows(&self, rows: usize) {
        self.main.counters.totals.add(Fate::Delivered, rows as u64);
    }

    /// Sends a request once. Returns the response, and how long it took.
    async fn transmit(&self, request: &Request<R>, attempt: u32) -> (Response, Duration) {
        self.main.wait_for_rate_limit(request.built.kept_rows, request.built.bytes).await;

        let started = Instant::now();
        let mut sending = pin!(self.protocol.send(&request.built.request, attempt));
        let response = match timeout(SLOW_RESPONSE, &mut sending).await {
            Ok(response) => response,
            Err(_) => {
                self.queue.record_slow_response();
                sending.await
            }
        };

        if response.is_throttled() {
            self.main.record_throttled(request.first());
        }
        self.queue.set_denied(response.is_denied());
        self.queue.record_response(&response, started.elapsed());
        (response, started.elapsed())
    }
}

/// A shard. It runs until it is aborted; shards beyond the current number of lanes only join fan-outs.
pub(crate) struct Shard<R: Protocol> {
    lane: usize,
    context: Arc<ShardContext<R>>,
    state: R::Shard,
    splits: SplitStack,
    /// The time that rejected requests have taken since the shard last delivered data or was idle.
    futile_time: Duration,
    /// The same for requests with overtaken scrapes, which no delivery resets.
    overtaken_time: Duration,
    /// The retry state of the current request, or of the previous one between requests.
    retry_state: RetryState,
    /// The state that the next request continues, with its count of failures and its backoff.
    carried_retry_state: Option<RetryState>,
}

/// The result of an attempt, once the policy has handled every final outcome.
enum AttemptResult {
    /// The request is resolved, or other requests replace it.
    Finished,
    /// The request is still in the lane.
    Failed(Response),
}

impl<R: Protocol> Shard<R> {
    /// Runs the shard of `lane`.
    async fn run(lane: usize, context: Arc<ShardContext<R>>) {
        let queue = context.queue.clone();
        let mut shard = Self {
            lane,
            retry_state: RetryState::new(&context.config, Instant::now()),
            carried_retry_state: None,
            context,
            state: R::Shard::default(),
            splits: SplitStack::default(),
            futile_time: Duration::ZERO,
            overtaken_time: Duration::ZERO,
        };

        if let Some(at) = shard.context.resume_at {
            // A new partition has one lane, and its first request has already failed once.
            shard.retry_state.failures = 1;
            shard.carried_retry_state = (lane == 0).then(|| shard.retry_state.clone());

            sleep_until(at).await;
        }

        loop {
            if shard.splits.current_end().is_none() {
                queue.update_fan_out(lane, shard.context.main.headroom());
            }

            // The parts of a split request are due, because the request was.
            let head_start = shard.splits.current_end().map(|_| shard.context.config.batch_send_deadline);
            let due_by = Instant::now() + head_start.unwrap_or_default();

            let step = queue.with_queue(|queue| queue.step(lane, due_by));

            // A shard also waits while the lanes change, which does not end a backlog.
            let has_searched = !(shard.futile_time.is_zero() && shard.overtaken_time.is_zero());
            if step != Step::Send && has_searched && !shard.is_behind() {
                shard.futile_time = Duration::ZERO;
                shard.overtaken_time = Duration::ZERO;
            }

            match step {
                Step::Send => {
                    shard.send().await;
                    queue.update_queue(|queue| queue.release(lane));
                }
                Step::Wait(None) => queue.lanes[lane].notified().await,
                Step::Wait(Some(until)) => drop(timeout_at(until, queue.lanes[lane].notified()).await),
            }
        }
    }

    /// Works on the head of the lane until a request is resolved, split or moved.
    async fn send(&mut self) {
        let end = self.splits.current_end().unwrap_or(Position::END);
        let Some(first) = self.slices(Position::START, end).next() else { return self.splits.finish_part() };
        if self.forward_to_partition(&first).await {
            return;
        }

        let request = self.build(first, end);
        let BuiltRequest { kept_rows, rows, .. } = request.built;
        self.context.queue.with_queue(|queue| queue.lanes.record_kept_rows(kept_rows, rows));

        let new_state = || RetryState::new(&self.context.config, Instant::now());

        self.retry_state = self.carried_retry_state.take().unwrap_or_else(new_state);
        self.deliver(request).await;
    }

    /// Returns the unresolved slices of the lane from `from` and before `end`. Each step locks the queue.
    fn slices(&self, mut from: Position, end: Position) -> impl Iterator<Item = Slice<R::Payload>> + use<R> {
        let queue = self.context.queue.clone();
        let lane = self.lane;

        std::iter::from_fn(move || {
            queue
                .with_queue(|queue| queue.lanes.next_slice(lane, from, end))
                .inspect(|slice| from = slice.end())
        })
    }

    /// Builds a request from `first` and the rows after it, up to `end`.
    fn build(&mut self, first: Slice<R::Payload>, end: Position) -> Request<R> {
        let policy = self.context.policy.clone();
        let is_rejected_target = policy.rejected_targets.lock().contains(&first.payload);
        let is_overtaken = policy.overtaken.lock().contains(&first.payload);

        let mut has_skipped = false;
        // The payloads of a source keep their order, because an overtaken one may have other series.
        let mut skipped_sources = HashSet::new();
        let mut following = self.slices(first.end(), end);
        let sharing = following.by_ref().filter(|slice| {
            if policy.overtaken.lock().contains(&slice.payload) != is_overtaken {
                skipped_sources.insert(slice.payload.source());
            }

            let may_share = !skipped_sources.contains(&slice.payload.source())
                && policy.rejected_targets.lock().contains(&slice.payload) == is_rejected_target;
            has_skipped |= !may_share;
            may_share
        });
        let request = self.build_from(first.clone(), sharing);

        // The skipped scrapes cause an extra request, unless this one is full without them.
        if has_skipped && following.next().is_none() && !self.try_spend(Expense::SingleRequest) {
            let following = self.slices(first.end(), end);
            return self.build_from(first, following);
        }
        request
    }

    /// Builds a request from `first` and as many of the `following` slices as fit.
    fn build_from(
        &mut self,
        first: Slice<R::Payload>,
        following: impl Iterator<Item = Slice<R::Payload>>,
    ) -> Request<R> {
        let ShardContext { protocol, size_limit, .. } = &*self.context;

        Request::build(&**protocol, first, following, size_limit, &mut self.state)
    }

    /// Sends a request once, and handles every outcome except a failure. Returns the duration too.
    async fn attempt(&mut self, request: &Request<R>, attempt: u32) -> (AttemptResult, Duration) {
        if request.built.is_empty {
            self.context.count_rows(&request.built, &[]);
            self.finish(request, Instant::now());
            return (AttemptResult::Finished, Duration::ZERO);
        }

        let (response, elapsed) = self.context.transmit(request, attempt).await;

        let budget = &self.context.policy.budget;
        if self.splits.is_split_for(SplitCause::Content) {
            budget.lock().withhold(elapsed, Instant::now());
        } else if attempt == 0 && response.outcome == Outcome::Accepted {
            budget.lock().record_accepted(Instant::now());
        }

        (self.handle(request, response, elapsed).await, elapsed)
    }

    /// Acts on the response to a request that took `elapsed`.
    async fn handle(&mut self, request: &Request<R>, response: Response, elapsed: Duration) -> AttemptResult {
        if self.may_be_wrong_setting(request, &response, Instant::now() - elapsed).await {
            return AttemptResult::Failed(response);
        }

        match response.outcome {
            Outcome::Accepted | Outcome::Partial(_) => {
                // The markers of an outdated backlog are valid, because no newer sample follows them.
                if !request.slices.iter().all(|slice| slice.payload.has_only_markers()) {
                    self.futile_time = Duration::ZERO;
                }
                self.record_progress(request);
                self.context.size_limit.record_success(request.built.bytes, elapsed);
                self.record_stored(request, &response);
                self.finish(request, Instant::now() - elapsed);
                AttemptResult::Finished
            }
            Outcome::Interrupted(rows) => {
                self.context.count_first_rows(rows);
                self.resolve_first_rows(request, rows);
                self.replace(request)
            }
            Outcome::Rejected => self.handle_rejection(request, &response, elapsed).await,
            Outcome::Renegotiated => self.replace(request),
            Outcome::TooLarge => self.shrink(request, response).await,
            Outcome::Unsendable => self.give_up(request, &response).await,
            Outcome::Failed => AttemptResult::Failed(response),
        }
    }

    /// Notes how far the sources of a stored request have got.
    fn record_progress(&self, request: &Request<R>) {
        // In any other order, new data overtakes every backlog, and the backend accepts that.
        if self.context.config.order == SendOrder::Strict {
            let payloads = request.slices.iter().map(|slice| &slice.payload);
            let group = request.first().group();
            self.context.policy.overtaken.lock().record_delivery(group, payloads, Instant::now());
        }
    }

    /// Counts a request that other requests replace.
    fn replace(&self, request: &Request<R>) -> AttemptResult {
        self.context.protocol.count_retry(&request.built.request);
        AttemptResult::Finished
    }

    /// Reports a request of which the receiver has stored the valid rows.
    fn record_stored(&self, request: &Request<R>, response: &Response) {
        let ShardContext { protocol, queue, main, policy, .. } = &*self.context;
        queue.report_recovery();
        main.record_accepted(request.first(), request.built.kept_rows, response.outcome);
        policy.evidence.lock().record_success(PartitionKey::for_payload(request.first()), Instant::now());

        let Outcome::Partial(rejected) = response.outcome else {
            self.context.count_rows(&request.built, &[]);
            if !response.message.is_empty() {
                let warning = response.describe(request.first());
                main.warn("the backend accepted a request with a warning", &warning.message);
            }
            return;
        };

        let rows = request.built.kept_rows;
        let certain = rejected.at_least(rows);
        let uncertain = rejected.count(rows) - certain;
        let lost = [(response.loss_cause(), certain), (LossCause::Unconfirmed, uncertain)];
        self.context.count_rows(&request.built, &lost);
        let scope = match rejected {
            RejectedRows::Exactly(lost) if lost >= rows => LossScope::Request,
            RejectedRows::Exactly(_) => LossScope::Rows { unconfirmed: 0 },
            RejectedRows::Unknown => {
                protocol.count_drop(&request.built.request, response);
                let unconfirmed = rows.saturating_sub(1);
                match response.meaning {
                    Meaning::TenantLimit => LossScope::NewSeries { unconfirmed },
                    _ => LossScope::Rows { unconfirmed },
                }
            }
        };

        let error = response.describe(request.first());
        main.report_loss("the backend rejected part of a request", rejected.count(rows), scope, &error);

        // The response does not identify the rejected rows, so no sender can be sure of a success.
        if response.status >= 400 {
            request.reject(response.status, &error.message);
        }
    }

    /// Removes the rows of a request from the queue.
    fn finish(&self, request: &Request<R>, started: Instant) {
        self.context.protocol.on_complete(&request.built.request);
        self.resolve(&request.slices, Resolution::Final);
        self.context.queue.record_processed(request.built.rows, started.elapsed());
    }

    fn resolve_first_rows(&self, request: &Request<R>, rows: usize) {
        self.resolve(&first_rows(request.slices.clone(), rows), Resolution::Final);
    }

    fn resolve(&self, slices: &[Slice<R::Payload>], resolution: Resolution) {
        self.context.queue.update_queue(|queue| queue.resolve(self.lane, slices, resolution, Instant::now()));
    }
}
