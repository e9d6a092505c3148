//! A running scrape job: a target set, a slot-based schedule and the scrapes.
//!
//! One lightweight task per job runs the schedule, and each scrape has a short-lived task. An idle target
//! therefore costs only its state and a heap entry, and a target that another node scrapes costs only a
//! stub.

mod admissions;
mod candidates;
mod compaction;
mod concurrency;
mod conversion;
mod deferred;
mod driver;
mod entry;
mod group;
mod ids;
mod inbox;
mod inspection;
mod job;
mod key_index;
mod leaving;
mod list_order;
mod markers;
mod metrics;
mod new_targets;
mod owned;
mod registry;
mod release;
mod release_window;
mod reporter;
mod schedule;
mod set;
mod statuses;
mod stub;
mod succession;
mod sync_result;
mod target_list;
mod task;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use memory::{Budget, Shrinkage};
use model::flow::{Capacity, Consume, Samples};
use model::{Labels, LabelsList, LazyLabels};
use net::ErrorKind;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::fetch::{BufferPool, FailureKind, Transport};
use crate::settings::{Config, ConfigError};
use crate::target::continuation::EndedTarget;
use crate::target::handover::Handover;
use crate::target::journal::{DroppedTargets, LabelCollision, TargetEvent, TargetJournal};
use crate::target::slots::{Clock, SlotNumber, Slots};
use crate::target::{Health, Target, TargetError, source_of_unknown};
pub use admissions::{AdmissionRecord, AdmissionStore};
use deferred::DeferredFailures;
use driver::Driver;
use ids::ClaimKey;
use inbox::{Command, Inbox, ReleaseRequest as ReleasedReply};
pub use inspection::{JobInspector, ResponseExcerpt};
use job::Job;
pub use key_index::KeyIndex;
pub use metrics::{JobMetrics, Metrics, Summaries, omitted_targets};
pub use registry::{LocalTargets, PoolTargets, Registration, TargetKeys, TargetRegistry, TargetSource};
use set::SetBuilder;
use statuses::StatusCache;
pub use stub::TargetStub;
pub use sync_result::SyncResult;
pub use target_list::TargetList;

/// The dependencies of an engine.
#[derive(Clone)]
pub struct Dependencies {
    /// Receives the batches.
    pub sink: Arc<dyn Consume<Samples>>,
    /// Sends the requests.
    pub transport: Arc<dyn Transport>,
    /// Determines when slots begin and whether this node may scrape in them.
    pub slots: Arc<dyn Slots>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// The engine's metrics.
    pub metrics: Metrics,
}

/// How long a stop waits for running scrapes. Most take far less, and a target that hangs must not use up the
/// time for sending the queues.
const FINISH_TIMEOUT: Duration = Duration::from_millis(500);

/// What happens to the targets when an engine stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    /// No node scrapes them any more, so their series get staleness markers.
    Removed,
    /// This node after a restart, or another node, continues to scrape them, so no markers are sent.
    Continued,
}

/// A discovered label set that is not scraped.
#[derive(Debug, Clone)]
pub struct DroppedTarget {
    /// The labels as discovered.
    pub discovered: LazyLabels,
    /// The reason for dropping it.
    pub reason: DropReason,
}

/// Why a label set is not scraped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DropReason {
    /// It is not a valid target.
    #[error(transparent)]
    Invalid(TargetError),
    /// Another target has the same URL and the same series labels.
    #[error("duplicate of another target")]
    Duplicate,
}

/// The state of a released key, for the node that takes it over.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReleasedState {
    /// The last slot in which this node started a scrape, or else the one before the first that it owned.
    pub last_slot: Option<SlotNumber>,
    /// The state to pass to [`Engine::own`] on the other node.
    pub state: Option<Bytes>,
    /// Whether the engine stopped during a scrape of the last slot, so that the other node should repeat it.
    pub is_interrupted: bool,
}

/// A summary of a job's targets and their health.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobOverview {
    /// The number of targets in the set.
    pub targets: usize,
    /// The targets that this node scrapes.
    pub owned: usize,
    /// The targets that this node no longer scrapes, but still has in memory until their series end.
    pub leaving: usize,
    /// Owned targets whose last scrape succeeded.
    pub up: usize,
    /// Owned targets whose last scrape failed.
    pub down: usize,
    /// The error of one failed target.
    pub error: Option<Box<str>>,
    /// The kind of `error`.
    pub error_kind: ErrorKind,
    /// Owned targets whose last scrape found the downstream queues without capacity.
    pub backpressured: usize,
    /// The downstream state for one of those targets.
    pub backpressure: Option<Capacity>,
    /// The URL of the target that `error` refers to.
    pub down_url: Option<Box<str>>,
    /// Owned targets whose last scrape dropped samples.
    pub warned: usize,
    /// The URL and the warning of one of those targets.
    pub warning: Option<(Box<str>, Box<str>)>,
    /// Label sets that are not scraped, duplicates included.
    pub dropped: usize,
    /// The label sets that are not valid targets.
    pub invalid: Option<DroppedTargets>,
    /// Targets with the same labels.
    pub collision: Option<LabelCollision>,
}

/// The state that the engine's handle shares with its tasks.
struct Shared {
    deps: Dependencies,
    pool: &'static BufferPool,
    /// Limits the concurrent scrapes.
    budget: &'static Budget,
    inbox: Inbox,
    deferred: DeferredFailures,
    admissions: Arc<AdmissionStore>,
    /// Cancels the running scrapes.
    cancel: CancellationToken,
    /// The number of the driver's entries, which includes those of leaving targets.
    entry_count: AtomicUsize,
    /// Whether the driver must move its entries to new memory when it applies the next set.
    is_compaction_due: AtomicBool,
    /// Locked after `current`.
    statuses: StatusCache,
    current: Mutex<JobTargets>,
}

/// The current job and its targets.
struct JobTargets {
    job: Arc<Job>,
    discovered: LabelsList,
    builder: SetBuilder,
    targets: TargetList,
    dropped_count: usize,
    /// The longest timeout of any target so far, including removed targets whose scrape may still run.
    longest_timeout: Duration,
    invalid: Option<DroppedTargets>,
    collision: Option<LabelCollision>,
    shrinkage: Shrinkage,
}

/// A running scrape job. Dropping it stops the job immediately, without staleness markers.
pub struct Engine {
    shared: Arc<Shared>,
    driver: Mutex<Option<JoinHandle<()>>>,
}

impl Engine {
    /// Starts a job without targets on the current runtime.
    ///
    /// # Errors
    /// Returns [`ConfigError`] if the configuration is invalid.
    pub fn start(config: Config, deps: Dependencies) -> Result<Self, ConfigError> {
        Self::start_within(memory::budget(), config, deps)
    }

    fn start_within(
        budget: &'static Budget,
        config: Config,
        deps: Dependencies,
    ) -> Result<Self, ConfigError> {
        let job = Arc::new(Job::new(config, deps.transport.clone(), None, &deps.metrics)?);
        deps.metrics.pools.inc();

        let current = JobTargets {
            job: job.clone(),
            discovered: LabelsList::default(),
            builder: SetBuilder::default(),
            targets: TargetList::default(),
            dropped_count: 0,
            longest_timeout: Duration::ZERO,
            invalid: None,
            collision: None,
            shrinkage: Shrinkage::default(),
        };
        let shared = Arc::new(Shared {
            deps,
            pool: BufferPool::shared(),
            budget,
            inbox: Inbox::default(),
            admissions: Arc::default(),
            deferred: DeferredFailures::default(),
            cancel: CancellationToken::new(),
            entry_count: AtomicUsize::new(0),
            is_compaction_due: AtomicBool::new(false),
            statuses: StatusCache::default(),
            current: Mutex::new(current),
        });

        let driver = attribution::spawn(Driver::new(shared.clone(), job).run());
        Ok(Self { shared, driver: Mutex::new(Some(driver)) })
    }

    /// Replaces the list of discovered targets. Remaining targets are unaffected. Removed targets get
    /// staleness markers at their next slot, or after a minute if that is sooner. With
    /// [`Ownership::Assigned`], the markers wait for up to a minute, until [`Engine::retire`] confirms that
    /// no other node continues the targets.
    ///
    /// [`Ownership::Assigned`]: crate::Ownership::Assigned
    pub fn set_targets(&self, discovered: Vec<Labels>) -> SyncResult {
        self.set_target_list(discovered.into_iter().collect())
    }

    /// Like [`Engine::set_targets`], but skips the chunks that the list shares with the previous one.
    pub fn set_target_list(&self, discovered: LabelsList) -> SyncResult {
        let mut current = self.shared.current.lock();
        current.discovered = discovered;
        self.sync(&mut current)
    }

    /// Records how many further targets were discovered, but left out of the list for lack of memory.
    pub fn report_omitted(&self, targets: usize) {
        self.shared.current.lock().job.metrics.set_omitted(targets);
    }

    /// Changes the job's configuration, and replaces the HTTP client if one is given. Targets whose series
    /// are unaffected keep their state.
    ///
    /// # Errors
    /// Returns [`ConfigError`] if the configuration is invalid. The job then continues unchanged.
    pub fn reload(
        &self,
        config: Config,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<SyncResult, ConfigError> {
        let start = Instant::now();
        let metrics = &self.shared.deps.metrics;
        metrics.reloads.inc();
        let interval = model::duration::format(config.scrape_interval);

        let mut current = self.shared.current.lock();
        let transport = transport.unwrap_or_else(|| current.job.transport.clone());
        let job = Job::new(config, transport, Some(&current.job), metrics)
            .inspect_err(|_| metrics.reloads_failed.inc())?;

        current.job = Arc::new(job);
        current.builder = SetBuilder::default();
        let sync_result = self.sync(&mut current);

        metrics.reload_length.observe(&interval, start.elapsed().as_secs_f64());
        Ok(sync_result)
    }

    /// Builds the targets again, because [`Slots::aliases`] has changed.
    pub fn rebuild_targets(&self) -> SyncResult {
        self.sync(&mut self.shared.current.lock())
    }

    fn sync(&self, current: &mut JobTargets) -> SyncResult {
        let start = Instant::now();
        let set = current.builder.build(
            &current.discovered,
            &current.job.config,
            &current.targets,
            &*self.shared.deps.slots,
        );

        let added = set.targets.changes_since(&current.targets).added;
        let timeouts = added.into_iter().map(|target| target.timeout());
        current.longest_timeout = timeouts.fold(current.longest_timeout, Duration::max);

        current.targets = set.targets;
        current.shrinkage.record(current.targets.len());
        self.shared.statuses.set_targets(&current.targets);
        current.dropped_count = set.sync_result.invalid + set.sync_result.duplicates;
        current.collision = set.collision;
        current.invalid = set.invalid;
        current.job.metrics.record_sync(&set.sync_result, start.elapsed());
        self.shared.inbox.set_targets(current.job.clone(), current.targets.clone());
        set.sync_result
    }

    /// Assigns a key and all of its targets to this node, starting at `first_slot`; see
    /// [`Ownership::Assigned`]. If that slot has already begun, the current slot is scraped immediately.
    ///
    /// `state` is the result of [`Engine::release`] on another node. Its series of targets that are unknown
    /// here are marked stale by the next scrape.
    ///
    /// A key that is not in the target set is kept with its state until [`Engine::disown`],
    /// [`Engine::retire`] or [`Engine::release`]. A target that joins an owned key starts at the next slot.
    ///
    /// [`Ownership::Assigned`]: crate::Ownership::Assigned
    pub fn own(&self, key: u64, first_slot: SlotNumber, state: Option<Bytes>) {
        self.shared.inbox.push_command(ClaimKey(key), Command::Own { first_slot, state });
    }

    /// Returns the [source](Target::source) of a key's batches. If its targets are not in the set, it follows
    /// from the `state` for [`Engine::own`].
    #[must_use]
    pub fn source_of(&self, key: u64, state: Option<&[u8]>) -> u64 {
        let key = ClaimKey(key);
        let current = self.shared.current.lock();
        if let Some(stub) = current.targets.of_key(key).first() {
            return stub.source();
        }

        let handovers = state.and_then(|state| Handover::decode(state).ok()).unwrap_or_default();
        handovers.first().map_or(key.0, |first| source_of_unknown(key, &first.labels, &current.job.config))
    }

    /// Removes a key and its targets from this node. No staleness markers are sent, because another node
    /// continues the series.
    pub fn disown(&self, key: u64) {
        self.shared.inbox.push_command(ClaimKey(key), Command::Disown);
    }

    /// Removes a key whose targets are deleted and that no other node continues. The series get staleness
    /// markers at their next slot, or at once if the targets are still in the set.
    pub fn retire(&self, key: u64) {
        self.shared.inbox.push_command(ClaimKey(key), Command::Retire);
    }

    /// Removes all keys from this node, like [`Engine::disown`].
    pub fn disown_all(&self) {
        self.shared.inbox.disown_all();
    }

    /// Releases a key to another node, and returns its targets' state in at most `max_state` bytes. No new
    /// scrapes start, and the future waits for the running ones.
    ///
    /// The call itself queues the command, so a later [`Engine::own`] is ordered after it even if the future
    /// has not been polled.
    pub fn release(&self, key: u64, max_state: usize) -> impl Future<Output = ReleasedState> + Send + use<> {
        let (reply, released) = oneshot::channel();
        self.shared.inbox.release(ClaimKey(key), ReleasedReply { max_state, reply });
        async move { released.await.unwrap_or_default() }
    }

    /// Returns an upper bound for how long [`Engine::release`] waits for running scrapes.
    #[must_use]
    pub fn longest_timeout(&self) -> Duration {
        self.shared.current.lock().longest_timeout
    }

    /// Returns the admitted series. Restore those of a previous process before setting the targets.
    #[must_use]
    pub fn admissions(&self) -> Arc<AdmissionStore> {
        self.shared.admissions.clone()
    }

    /// Returns whether a target of this key can have a series limit.
    #[must_use]
    pub fn limits_series(&self, key: u64) -> bool {
        let current = self.shared.current.lock();
        let has_own_limit =
            current.targets.of_key(ClaimKey(key)).iter().any(|target| target.has_series_limit());

        has_own_limit || current.job.rules.limits_series()
    }

    /// Returns the stubs of all targets.
    #[must_use]
    pub fn known_targets(&self) -> TargetList {
        self.shared.current.lock().targets.clone()
    }

    /// Returns all targets in key order. This builds those of other nodes, so it suits only small jobs.
    #[must_use]
    pub fn targets(&self) -> Arc<[Arc<Target>]> {
        self.known_targets().iter().map(|stub| stub.target()).collect()
    }

    /// Returns the targets that this node scrapes, in key order.
    fn owned_targets(&self) -> Vec<Arc<Target>> {
        let statuses = self.shared.statuses.read();
        let owned = statuses.iter().filter(|(.., summary)| summary.is_owned);
        owned.map(|(_, target, _)| target.clone()).collect()
    }

    /// The zones of the targets that this node scrapes, by key.
    #[must_use]
    pub fn zones(&self) -> Vec<(ClaimKey, Arc<str>)> {
        self.owned_targets()
            .iter()
            .filter_map(|target| Some((target.claim_key(), target.zone()?.into())))
            .collect()
    }

    /// Returns the number of targets, and those that this node scrapes or has just given up.
    #[must_use]
    pub fn local_targets(&self) -> (usize, Vec<Arc<Target>>) {
        let known = self.shared.current.lock().targets.len();
        (known, self.shared.statuses.read().iter().map(|(_, target, _)| target.clone()).collect())
    }

    /// Returns targets of this job that have the labels of one that has ended.
    #[must_use]
    pub fn continuing_targets(&self, ended: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        self.shared.current.lock().builder.continuing_targets(ended)
    }

    /// Returns up to 1,000 dropped label sets, and their total number.
    #[must_use]
    pub fn dropped(&self) -> (Arc<[DroppedTarget]>, usize) {
        let current = self.shared.current.lock();
        (current.builder.dropped(&current.discovered), current.dropped_count)
    }

    /// Returns the key of each owned target in ascending order, with its
    /// [load](crate::TargetStatus::load_per_minute).
    #[must_use]
    pub fn loads(&self) -> Vec<(ClaimKey, Option<u64>)> {
        let statuses = self.shared.statuses.read();
        let owned = statuses.iter().filter(|(.., summary)| summary.is_owned);
        owned.map(|(place, _, summary)| (place.key, summary.load)).collect()
    }

    /// Summarizes the job. This locks only the targets that have changed or have a problem.
    #[must_use]
    pub fn overview(&self) -> JobOverview {
        let mut overview = {
            let current = self.shared.current.lock();
            JobOverview {
                targets: current.targets.len(),
                dropped: current.dropped_count,
                invalid: current.invalid.clone(),
                collision: current.collision.clone(),
                ..JobOverview::default()
            }
        };

        let statuses = self.shared.statuses.read();
        for (_, target, summary) in statuses.iter() {
            if !summary.has_problem {
                overview.owned += usize::from(summary.is_owned);
                overview.up += usize::from(summary.is_owned && summary.is_up);
                continue;
            }

            let status = target.status.lock();
            if !status.owned {
                continue;
            }

            overview.owned += 1;
            overview.up += usize::from(status.health == Health::Up);
            overview.down += usize::from(status.health == Health::Down);
            if status.health == Health::Down && overview.error.is_none() {
                overview.error = Some(status.last_error.clone());
                overview.error_kind = status.failure_kind.map_or(ErrorKind::Other, FailureKind::error_kind);
                overview.down_url = Some(target.url.clone());
            }

            let warning =
                if status.warning.is_empty() { target.label_warning.as_ref() } else { Some(&status.warning) };
            if status.health == Health::Up
                && let Some(warning) = warning
            {
                overview.warned += 1;
                overview.warning.get_or_insert_with(|| (target.url.clone(), warning.clone()));
            }

            overview.backpressured += usize::from(status.backpressure.is_some());
            overview.backpressure = overview.backpressure.or(status.backpressure);
        }

        overview.leaving = self.shared.entry_count.load(Ordering::Relaxed).saturating_sub(overview.owned);
        overview
    }

    /// Returns the target changes to log since the last call. This locks only the targets that have changed,
    /// or have a current or recent problem.
    pub fn log_events(&self, journal: &mut TargetJournal) -> Vec<TargetEvent> {
        let (invalid, collision) = {
            let current = self.shared.current.lock();
            (current.invalid.clone(), current.collision.clone())
        };

        let mut targets: Vec<Arc<Target>> = Vec::new();
        let statuses = self.shared.statuses.read();
        for (place, target, summary) in statuses.iter() {
            if summary.has_problem || journal.is_tracking(place.id) {
                targets.push(target.clone());
            }
        }
        drop(statuses);

        let now = Instant::now();
        let mut events = journal.poll_target_set(invalid.as_ref(), collision.as_ref(), now);
        events.extend(journal.poll_targets(&targets, now));
        events
    }

    /// Whether the task that schedules the scrapes has ended without [`Engine::stop`], which means a panic.
    #[must_use]
    pub fn has_crashed(&self) -> bool {
        self.driver.lock().as_ref().is_some_and(|driver| driver.is_finished())
    }

    /// Stops the job and cancels the running scrapes, after half a second if their series continue. Returns
    /// after all batches have been forwarded.
    pub async fn stop(&self, reason: StopReason) {
        self.shared.inbox.stop(reason);
        let Some(mut driver) = self.driver.lock().take() else { return };

        if reason == StopReason::Continued && tokio::time::timeout(FINISH_TIMEOUT, &mut driver).await.is_ok()
        {
            return;
        }

        self.shared.cancel.cancel();
        let _ = driver.await;
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.shared.inbox.stop(StopReason::Continued);
        self.shared.cancel.cancel();
    }
}
