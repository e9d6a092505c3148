//! Shards, and the delivery policy for all signals.
//!
//! A shard sends the payloads of its lane one request at a time, so that the payloads of a source arrive in
//! order. `sizing` chooses the number of shards. The protocol classifies each response, and the policy
//! decides what follows:
//!
//! | Outcome | Action | Module |
//! |---|---|---|
//! | accepted, or stored in part | The rows leave the queue. | this one |
//! | interrupted | The first rows leave the queue, and the others form a new request. | this one |
//! | rejected as a whole | Split between payloads, then rows. Only rejected rows are dropped. | `splits` |
//! | rejected, and not to be split | Drop if the rows are proven invalid, else isolate. | `rejection` |
//! | too large | Split, and build smaller requests for a while. | `splits`, `size_limit` |
//! | failed, with a tenant | Move the tenant to a partition with its own backoff. | `partitions` |
//! | failed | Retry with backoff, and probe with single rows. | `failure`, `attempts`, `probe` |
//! | failed while probes succeed | Split, and move the failing rows to the isolation queue. | `failure` |

mod attempts;
mod failure;
mod maintenance;
mod probe;
mod rejection;
mod request;
mod splits;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::config::QueueConfig;
use crate::endpoint::Endpoint;
use crate::partition_key::QueueRole;
use crate::partitions::{Partitions, StartFn};
use crate::protocol::{BuiltRequest, Protocol};
use crate::queue::{Position, Resolution, Slice, Step};
use crate::read_gate::ReadGate;
use crate::response::{Outcome, Response};
use crate::size_limit::{LearnedSizeLimit, MIN_LIMIT};
use attempts::RetryState;
use request::{Request, first_rows};
use splits::{SplitCause, SplitStack};

/// A receiver that takes longer than this to respond counts as failing for the purpose of memory limits.
const SLOW_RESPONSE: Duration = Duration::from_secs(2);
/// For this long after an isolation, a failed request is split without delay. An invalid series usually
/// returns with every scrape.
const SUSPECT_PERIOD: Duration = Duration::from_secs(150);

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
    /// Notified when a search for rejected payloads would be faster with more shards.
    pub needs_shards: Notify,
}

impl<R: Protocol> ShardContext<R> {
    /// Returns a function that starts the tasks of an endpoint's queues on `handle`.
    pub fn starter(protocol: Arc<R>, main: Arc<Endpoint<R::Payload>>, handle: Handle) -> StartFn<R::Payload> {
        let tenant_gate = ReadGate::new(memory::budget());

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
                needs_shards: Notify::new(),
            });

            // Only tenants share their allowance, so the other queues can always read.
            let is_tenant = role == QueueRole::Tenant;
            let read_gate = if is_tenant { tenant_gate.sibling() } else { ReadGate::new(memory::budget()) };
            worker.start_spool(read_gate, protocol.clone(), &handle);

            for lane in 0..context.config.max_shards {
                worker.spawn(Shard::run(lane, context.clone()), &handle);
            }
            worker.spawn(maintenance::maintain(context), &handle);
        })
    }
}

/// A shard. It runs until it is aborted; shards beyond the current number of lanes only wait.
pub(crate) struct Shard<R: Protocol> {
    lane: usize,
    context: Arc<ShardContext<R>>,
    state: R::Shard,
    splits: SplitStack,
    /// The retry state of the current request, or of the previous one between requests.
    retry_state: RetryState,
    /// The state that the next request continues, with its count of failures and its backoff.
    carried_retry_state: Option<RetryState>,
    /// When this shard last isolated rows that failed while probes succeeded.
    isolated_at: Option<Instant>,
    /// In the isolation queue, when each payload first failed there, by source and time.
    first_failures: HashMap<(u64, i64), Instant>,
}

/// The result of an attempt, once the policy has handled every final outcome.
enum AttemptResult {
    /// The receiver stored rows, and the request is resolved.
    Stored,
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
            splits: SplitStack::new(Instant::now()),
            isolated_at: None,
            first_failures: HashMap::new(),
        };

        if let Some(at) = shard.context.resume_at {
            // A new partition has one lane, and its first request has already failed once.
            shard.retry_state.failures = 1;
            shard.carried_retry_state = (lane == 0).then(|| shard.retry_state.clone());

            sleep_until(at).await;
        }

        loop {
            // The parts of a split request are due, because the request was.
            let head_start = shard.splits.current_end().map(|_| shard.context.config.batch_send_deadline);
            let due_by = Instant::now() + head_start.unwrap_or_default();

            match queue.with_queue(|queue| queue.step(lane, due_by)) {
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

        let has_isolated_recently = self.isolated_at.is_some_and(|at| at.elapsed() < SUSPECT_PERIOD);
        let new_state = || RetryState::new(&self.context.config, Instant::now());

        self.retry_state = self.carried_retry_state.take().unwrap_or_else(new_state);
        self.retry_state.is_suspect = self.splits.is_split_for(SplitCause::Failure) || has_isolated_recently;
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
        let ShardContext { protocol, size_limit, role, .. } = &*self.context;
        // Isolated payloads fail for reasons of their own, so they do not share requests.
        let end = if *role == QueueRole::Isolation { first.end() } else { end };

        let following = self.slices(first.end(), end);
        Request::build(&**protocol, first, following, size_limit.limit(Instant::now()), &mut self.state)
    }

    /// Sends a request once, and handles every outcome except a failure and an unverified rejection.
    async fn attempt(&mut self, request: &Request<R>, attempt: u32) -> AttemptResult {
        let context = self.context.clone();
        let Request { built, slices, .. } = request;
        let started = Instant::now();
        if built.is_empty {
            self.finish(request, started);
            return AttemptResult::Finished;
        }

        // A success is evidence only against rows that were rejected before this request started.
        let rows_on_trial = context.main.evidence.lock().rows_on_trial();

        let mut sending = pin!(context.protocol.send(&built.request, attempt));
        let mut response = match timeout(SLOW_RESPONSE, &mut sending).await {
            Ok(response) => response,
            Err(_) => {
                context.queue.record_slow_response();
                sending.await
            }
        };

        // The receiver logs each invalid row of a resent request, so isolated rows are left to the search.
        if response.outcome == Outcome::Rejected && context.role != QueueRole::Isolation {
            response = context.protocol.resend(&built.request, &response).await.unwrap_or(response);
        }
        context.queue.set_denied(response.is_denied());

        let now = Instant::now();
        let elapsed = now - started;
        match response.outcome {
            Outcome::Accepted | Outcome::Partial(_) => {
                context.size_limit.record_success(built.bytes, elapsed);
                self.splits.refund(elapsed, now);
                self.record_stored(request, &response, rows_on_trial);
                self.finish(request, started);
                return AttemptResult::Stored;
            }
            Outcome::Interrupted(rows) => self.resolve(&first_rows(slices.clone(), rows), Resolution::Final),
            Outcome::Renegotiated => {}
            Outcome::Rejected => return self.search_rejected(request, response, elapsed).await,
            Outcome::Failed => return AttemptResult::Failed(response),
            Outcome::TooLarge if self.splits.split(slices, SplitCause::Limit, now) => {
                context.size_limit.lower(built.bytes, None, now);
                let event = "request is too large for the receiver; sending smaller requests";
                context.main.warn(event, &response.message);
            }
            // No receiver has such a low limit, so the response is probably about something else.
            Outcome::TooLarge if built.bytes < MIN_LIMIT => return AttemptResult::Failed(response),
            Outcome::TooLarge | Outcome::Unsendable => return self.discard(request, &response),
        }

        self.replace(request)
    }

    /// Counts a request that other requests replace.
    fn replace(&self, request: &Request<R>) -> AttemptResult {
        self.context.protocol.count_retry(&request.built.request);
        AttemptResult::Finished
    }

    /// Reports a request of which the receiver has stored some or all rows.
    fn record_stored(&mut self, request: &Request<R>, response: &Response, rows_on_trial: Option<u64>) {
        let ShardContext { queue, main, role, .. } = &*self.context;
        queue.report_recovery();
        main.record_accepted(request.first());

        if let Outcome::Partial(rejected) = response.outcome {
            let (lost, unconfirmed) = rejected.split_counts(request.built.kept_rows);
            let error = response.describe(request.first());
            main.report_loss("the receiver rejected part of a request", lost, unconfirmed, &error);

            // The response does not identify the rejected rows, so no sender can be sure of a success.
            if response.status >= 400 {
                request.reject(response.status, &error.message);
            }
            return;
        }

        self.splits.follows_success |= self.splits.is_split_for(SplitCause::Rejection);

        if !response.message.is_empty() {
            let warning = response.describe(request.first());
            main.warn("the receiver accepted a request with a warning", &warning.message);
        }

        let rejected_at = queue.evidence.lock().rejected_at;
        let mut evidence = main.evidence.lock();
        if *role == QueueRole::Isolation && self.splits.current_end().is_none() {
            evidence.recovered_rows += request.built.rows as u64;
        }

        // The setting may have been corrected only briefly, which the isolated rows show only if sent now.
        let counts = *role != QueueRole::Isolation || evidence.record_found(rejected_at, Instant::now());
        if evidence.record_success(rows_on_trial.filter(|_| counts)) {
            main.retry_isolated.notify_one();
        }
    }

    /// Drops the rows of a request, reports the loss, and passes the status to senders that wait for it.
    fn discard(&mut self, request: &Request<R>, response: &Response) -> AttemptResult {
        let error = response.describe(request.first());
        let event = match response.outcome {
            Outcome::Unsendable => "failed to build a request; dropping its data",
            Outcome::Failed => "retry limit reached; dropping the request",
            _ => "the receiver rejected a request; its data is dropped",
        };

        self.context.queue.clear_retrying();
        self.context.protocol.count_drop(&request.built.request, response);

        // The main queue has already reported these rejections, and its status must recover with new data.
        let reporter = if self.is_time_search(response) { &self.context.queue } else { &self.context.main };
        reporter.report_loss(event, request.built.kept_rows, 0, &error);

        request.reject(response.status, &error.message);
        self.finish(request, Instant::now());
        AttemptResult::Finished
    }

    /// Removes the rows of a request from the queue.
    fn finish(&self, request: &Request<R>, started: Instant) {
        self.context.protocol.on_complete(&request.built.request);
        self.resolve(&request.slices, Resolution::Final);
        self.context.queue.record_processed(request.built.rows, started.elapsed());
    }

    fn resolve(&self, slices: &[Slice<R::Payload>], resolution: Resolution) {
        self.context.queue.update_queue(|queue| queue.resolve(self.lane, slices, resolution, Instant::now()));
    }
}
