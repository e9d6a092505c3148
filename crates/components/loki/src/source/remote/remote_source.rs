//! Runs a [`Remote`] as a component: tracks which logs this node follows and their durable positions.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::{ClaimEvent, StartEvent, StopEvent};
use component::SourceReport;
use component::{
    BuildError, ClassifiedError, Component, Context, Event, FailureLog, Fanout, Footprint, NoExports,
    Permission, RunError, Setup, Stability,
};
use model::Labels;
use model::flow::Downstream as _;
use parking_lot::Mutex;
use syntax::Block;
use tail::Ledger;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::follower::Follower;
use super::handover::{hand_over, received_cursor, wait_for_acks};
use super::ownership::LogOwnership;
use super::peer_positions::{PeerPositions, ReportedPositions};
use super::position_store::{LogNames, PositionStore};
use super::{Cursor, FollowerContext, LogTarget, Remote, RemoteLog as _};
use crate::source::file::ImportedCursors;

/// How often positions are saved.
const SAVE_INTERVAL: Duration = Duration::from_millis(250);
/// How often unused positions are cleaned up.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3600);
/// How long shutdown waits for in-flight lines to become durable, as for files.
const ACK_TIMEOUT: Duration = Duration::from_millis(2500);

/// The component for a [`Remote`].
pub struct RemoteSource<R: Remote> {
    remote: R,
    arguments: R::Arguments,
    shared: Arc<FollowerContext>,
    /// Shared with the handler of peer requests.
    positions: Arc<Mutex<PositionStore>>,
    /// Only while the logs are shared with a cluster.
    peer_positions: Option<PeerPositions>,
    /// Positions imported from other programs.
    imported: ImportedCursors,
    ownership: LogOwnership,
    /// All discovered logs, including those that other nodes follow.
    discovered: HashMap<String, LogTarget<R::RemoteLog>>,
    running: HashMap<String, FollowedLog>,
    /// Logs that are no longer wanted but have unread or in-flight lines.
    draining: HashMap<String, FollowedLog>,
    /// The errors of invalid targets.
    target_errors: Vec<ClassifiedError>,
    failure_log: FailureLog,
    last_cleanup: Instant,
}

/// A followed log. It stays after the log has ended, so that only a new revision restarts it.
struct FollowedLog {
    task: Option<JoinHandle<()>>,
    ledger: Arc<Ledger<Cursor>>,
    streams: Vec<Labels>,
    /// The key whose lease permits the follower to forward lines, while the log is shared.
    cluster_key: Option<u64>,
    /// See [`super::RemoteLog::revision`].
    revision: watch::Sender<String>,
    error: Arc<Mutex<ClassifiedError>>,
    remove: watch::Sender<bool>,
}

impl FollowedLog {
    fn is_finished(&self) -> bool {
        self.task.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Aborts the task and returns it to be awaited.
    fn abort(&mut self) -> Option<JoinHandle<()>> {
        self.task.take().inspect(JoinHandle::abort)
    }
}

impl Drop for FollowedLog {
    fn drop(&mut self) {
        self.abort();
    }
}

/// Waits for the next report of a peer, if there can be one. Cancel-safe.
async fn next_report(peer_positions: Option<&mut PeerPositions>) -> ReportedPositions {
    match peer_positions {
        Some(peer_positions) => peer_positions.next_report().await,
        None => pending().await,
    }
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// Always present, which distinguishes an empty list from a missing reply.
    #[syntax(required)]
    target_count: u64,
    /// The status of a log.
    #[syntax(block)]
    targets_info: Vec<TargetInfo>,
}

/// The status of a log. The list of log sources reads these attributes by name.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct TargetInfo {
    id: String,
    labels: String,
    is_running: bool,
    last_error: String,
    read_offset: String,
    /// The timestamp of the newest line that was read, in whole seconds, or 0 if it is unknown.
    last_read_ms: i64,
}

impl<R: Remote> Component for RemoteSource<R> {
    const NAME: &'static str = R::NAME;
    const STABILITY: Stability = R::STABILITY;
    type Arguments = R::Arguments;
    type Exports = NoExports;

    fn permissions(arguments: Option<&R::Arguments>) -> Vec<Permission> {
        R::permissions(arguments)
    }

    fn declare_footprint(arguments: &R::Arguments, footprint: &mut Footprint) {
        R::declare_footprint(arguments, footprint);
    }

    fn build(arguments: R::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let mut remote = R::new(&arguments, setup)?;
        remote.logs(&arguments, &mut Vec::new())?;
        let next = Fanout::new(R::outputs(&arguments), setup).map_err(BuildError::new)?;
        let lines = setup
            .metrics()
            .counter(R::LINES_METRIC, "Total number of successful entries sent via the component.");
        let positions = PositionStore::open(setup.data_path()).map_err(|error| {
            let context = format!("failed to read the positions in {}", setup.data_path().display());
            net::classified(error).context(context)
        })?;
        let source = Self {
            remote,
            imported: ImportedCursors::read(setup, R::legacy_positions_file(&arguments))?,
            arguments,
            shared: Arc::new(FollowerContext {
                outputs: ArcSwap::from_pointee(next),
                lines: lines.map_err(BuildError::new)?,
            }),
            positions: Arc::new(Mutex::new(positions)),
            peer_positions: None,
            ownership: LogOwnership::new(setup),
            discovered: HashMap::new(),
            running: HashMap::new(),
            draining: HashMap::new(),
            target_errors: Vec::new(),
            failure_log: FailureLog::default(),
            last_cleanup: Instant::now(),
        };
        Ok((source, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        self.sync_followers(RunningFollowers::Reuse, context.setup());
        let mut saves = interval_at(Instant::now() + SAVE_INTERVAL, SAVE_INTERVAL);
        saves.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => reply.send_sources(|| self.debug_info(), || self.sources()),
                    Event::Stop(_) => break,
                },
                event = self.ownership.next_event() => match event {
                    ClaimEvent::Start(start) => self.acquire(start).await,
                    ClaimEvent::Stop(stop) => self.release(stop),
                },
                () = self.remote.changed() => self.sync_followers(RunningFollowers::Reuse, context.setup()),
                _ = saves.tick() => self.save(context.setup()),
                positions = next_report(self.peer_positions.as_mut()) => self.copy_positions(positions),
            }
        }
        self.stop(context.setup()).await;
        Ok(())
    }
}

/// What happens to the running followers of logs that are still wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunningFollowers {
    /// They keep running, unless their streams have changed.
    Reuse,
    Restart,
}

impl<R: Remote> RemoteSource<R> {
    fn update(&mut self, arguments: R::Arguments, setup: &Setup) {
        // The same check as in `build`, before anything changes.
        let logs = self.remote.logs(&arguments, &mut Vec::new());
        let outputs = logs.and_then(|_| {
            Fanout::new(R::outputs(&arguments), setup).map_err(|error| error.to_string().into())
        });

        match outputs {
            Ok(next) => {
                self.shared.outputs.store(Arc::new(next));
                let can_reuse = R::can_reuse_followers(&self.arguments, &arguments);
                self.arguments = arguments;
                let followers = if can_reuse { RunningFollowers::Reuse } else { RunningFollowers::Restart };
                self.sync_followers(followers, setup);
            }
            Err(error) => setup.health().reject_update(error),
        }
    }

    /// Starts and stops followers to match the wanted logs.
    fn sync_followers(&mut self, followers: RunningFollowers, setup: &Setup) {
        self.target_errors.clear();
        let discovered = match self.remote.logs(&self.arguments, &mut self.target_errors) {
            Ok(discovered) => discovered,
            Err(error) => return setup.health().unhealthy(error),
        };
        self.ownership.set_logs(&discovered, R::clustering(&self.arguments), setup);
        self.discovered = discovered.into_iter().map(|target| (target.key.clone(), target)).collect();
        self.sync_peer_positions(setup);

        let can_reuse = followers == RunningFollowers::Reuse;
        let mut previous = std::mem::take(&mut self.running);
        let owned: Vec<String> =
            self.discovered.keys().filter(|key| self.ownership.is_owned(key)).cloned().collect();
        for key in owned {
            let current = (&self.discovered[&key].streams, self.ownership.cluster_key(&key));
            match previous.remove(&key) {
                Some(running) if can_reuse && (&running.streams, running.cluster_key) == current => {
                    let revision = self.discovered[&key].log.revision();
                    let has_changed = *running.revision.borrow() != revision;
                    // The task has dropped its receiver if it has ended.
                    if has_changed && running.revision.send(revision.to_owned()).is_err() {
                        self.start(key, Some(running));
                        continue;
                    }
                    self.running.insert(key, running);
                }
                replaced => self.start(key, replaced),
            }
        }
        for (key, running) in previous {
            running.remove.send_replace(true);
            self.draining.insert(key, running);
        }

        for (key, cursor) in self.ownership.take_early_positions() {
            self.copy_position(key, &cursor);
        }
    }

    /// Exchanges positions with the nodes that share the logs.
    fn sync_peer_positions(&mut self, setup: &Setup) {
        let grouped_keys = self.ownership.grouped_keys();
        let names = if grouped_keys.is_some() { LogNames::GroupedKeys } else { LogNames::Keys };
        self.positions.lock().set_grouped_keys(grouped_keys.cloned().unwrap_or_default());

        let running = self.peer_positions.take().filter(|running| running.names() == names);
        self.peer_positions = self.ownership.cluster().map(|cluster| {
            running
                .unwrap_or_else(|| PeerPositions::start(cluster.clone(), setup.id(), names, &self.positions))
        });
    }

    /// Starts following a log that this node has acquired.
    async fn acquire(&mut self, start: StartEvent) {
        if let Some(peer_positions) = &mut self.peer_positions {
            let positions = peer_positions.first_reports().await;
            self.copy_positions(positions);
        }

        let Some(key) = self.ownership.acquire(&start) else { return };
        // The previous owner may have started alone, with older positions than this node has stored.
        if let Some(cursor) = received_cursor(&start)
            && self.stored_cursor(&key).is_none_or(|stored| !stored.is_after(&cursor))
        {
            self.draining.remove(&key); // its position is older
            self.positions.lock().set(&key, &cursor);
        }

        let replaced = self.running.remove(&key);
        self.start(key, replaced);
    }

    fn copy_positions(&mut self, positions: ReportedPositions) {
        for (name, encoded) in positions {
            if let Some(cursor) = Cursor::parse(&encoded)
                && let Some(key) = self.ownership.match_position(name, &cursor)
            {
                self.copy_position(key, &cursor);
            }
        }
    }

    /// Stores the position of a peer if it is further than this node's.
    fn copy_position(&mut self, key: String, cursor: &Cursor) {
        let followed = self.running.get(&key).or_else(|| self.draining.get(&key));
        let own = followed.map(|followed| followed.ledger.end()).or_else(|| self.stored_cursor(&key));
        if own.is_some_and(|own| !cursor.is_after(&own)) {
            return;
        }

        self.draining.remove(&key);
        self.positions.lock().set_copy(&key, cursor);

        // This node has started before the peer, and is reading lines that the peer has already sent.
        if self.running.remove(&key).is_some() {
            self.start(key, None);
        }
    }

    /// Stops following a log, and hands its position to the next owner if there is one.
    fn release(&mut self, stop: StopEvent) {
        let Some(key) = self.ownership.release(&stop) else { return };
        // A log that is no longer discovered here may still be discovered by the next owner.
        let running = self
            .running
            .remove(&key)
            .or_else(|| stop.handover.as_ref().and_then(|_| self.draining.remove(&key)));
        let Some(mut running) = running else {
            if let (Some(handover), Some(cursor)) = (stop.handover, self.stored_cursor(&key)) {
                handover.with_state(cursor.encode().into());
            }
            return;
        };
        // An undiscovered log may be reading its last lines, which the next owner cannot request any more.
        let is_draining = *running.remove.borrow();
        let task = if is_draining { running.task.take() } else { running.abort() };
        if let Some(handover) = stop.handover {
            attribution::spawn(hand_over(handover, task, running.ledger.clone(), self.shared.clone()));
        }
        self.draining.insert(key, running);
    }

    /// The stored position of a log.
    fn stored_cursor(&self, key: &str) -> Option<Cursor> {
        self.positions.lock().get(key)
    }

    /// Starts following a log from its last position. `replaced` is the follower to replace, for example
    /// after a label change.
    fn start(&mut self, key: String, replaced: Option<FollowedLog>) {
        let Some(LogTarget { streams, log, .. }) = self.discovered.get(&key) else { return };
        let (streams, revision, log) =
            (streams.clone(), watch::Sender::new(log.revision().to_owned()), log.clone());
        let mut replaced = replaced.or_else(|| self.draining.remove(&key));
        let stored = self.stored_cursor(&key);
        let cursor = stored
            .or_else(|| R::import_cursor(&self.arguments, &key, self.imported.for_log(&key)))
            .unwrap_or_default();
        self.positions.lock().set(&key, &cursor);
        // Reuse the ledger, so that in-flight lines are not forwarded twice.
        let ledger = replaced.as_ref().map(|replaced| replaced.ledger.clone());
        let ledger = ledger.unwrap_or_else(|| Arc::new(Ledger::new(cursor)));

        let error = Arc::default();
        let remove = watch::Sender::new(false);
        let follower = Follower {
            log,
            streams: streams.clone(),
            shared: self.shared.clone(),
            ledger: ledger.clone(),
            error: Arc::clone(&error),
            is_removed: remove.subscribe(),
            revision: revision.subscribe(),
            permit: self.ownership.permit(&key),
            previous_task: replaced.as_mut().and_then(FollowedLog::abort),
            unfinished: Vec::new(),
        };
        let task = Some(component::spawn(follower.run()));
        let cluster_key = self.ownership.cluster_key(&key);
        self.running.insert(key, FollowedLog { task, ledger, streams, cluster_key, revision, error, remove });
    }

    /// Writes the acknowledged positions to disk.
    fn save_positions(&mut self) -> std::io::Result<()> {
        let mut positions = self.positions.lock();

        self.draining.retain(|key, running| {
            // Checked first, so that the position includes the last acknowledgment.
            let is_drained = running.is_finished() && running.ledger.is_acknowledged();
            positions.set(key, &running.ledger.acknowledged());
            !is_drained
        });
        for (key, running) in &self.running {
            positions.set(key, &running.ledger.acknowledged());
        }

        if self.last_cleanup.elapsed() >= CLEANUP_INTERVAL {
            self.last_cleanup = Instant::now();
            positions.remove_idle(|key| self.discovered.contains_key(key) || self.draining.contains_key(key));
        }
        positions.save()
    }

    /// Saves positions and updates health.
    fn save(&mut self, setup: &Setup) {
        let saved = self.save_positions();

        let mut errors = self.target_errors.clone();
        for (key, running) in &self.running {
            let error = running.error.lock();
            if !error.message.is_empty() {
                errors.push(error.kind.error(format!("{key}: {error}")));
            }
        }
        errors.sort();

        if let Err(error) = saved {
            errors.push(net::classify(&error).error(format!(
                "failed to save positions in {}: {error}; lines will be sent again after a restart; make \
                 sure the collector's user owns the directory",
                setup.data_path().display()
            )));
        }
        let problems = self.remote.problems().into_iter().map(ClassifiedError::from);
        let problems: Vec<ClassifiedError> = problems.collect();
        let listed: Vec<_> = errors.iter().chain(&problems).take(3).cloned().collect();
        let summary = ClassifiedError::join(&listed);

        self.failure_log.update(setup.id(), &summary.message);
        if listed.is_empty() {
            setup.health().healthy(format!("following {} logs", self.running.len()));
        } else if errors.is_empty() {
            setup.health().degraded(summary.context(format_args!("{} files are skipped", problems.len())));
        } else {
            let logs = self.running.len() + self.target_errors.len();
            let error = summary.context(format_args!("failed to read {} of {logs} logs", errors.len()));
            setup.health().unhealthy(error);
        }
    }

    fn sources(&self) -> Vec<SourceReport> {
        let report = |(key, running): (&String, &FollowedLog)| SourceReport {
            name: key.clone(),
            labels: running.streams.first().cloned(),
            is_running: !running.is_finished(),
            error: Some(running.error.lock().clone()).filter(|error| !error.message.is_empty()),
            last_read_ms: running.ledger.end().newest_second().unwrap_or_default().saturating_mul(1000),
            ..SourceReport::default()
        };
        self.running.iter().map(report).collect()
    }

    fn debug_info(&self) -> DebugInfo {
        let info = |(key, running): (&String, &FollowedLog)| TargetInfo {
            id: key.clone(),
            labels: running.streams.first().map(Labels::to_string).unwrap_or_default(),
            is_running: !running.is_finished(),
            last_error: running.error.lock().message.clone(),
            read_offset: running.ledger.acknowledged().since().to_string(),
            last_read_ms: running.ledger.end().newest_second().unwrap_or_default().saturating_mul(1000),
        };
        let mut targets_info: Vec<TargetInfo> = self.running.iter().map(info).collect();
        targets_info.sort_by(|a, b| a.id.cmp(&b.id));
        DebugInfo { target_count: targets_info.len() as u64, targets_info }
    }

    /// Stops all followers, and waits until the forwarded lines are durable.
    async fn stop(mut self, setup: &Setup) {
        let tasks: Vec<_> = self
            .running
            .values_mut()
            .chain(self.draining.values_mut())
            .filter_map(FollowedLog::abort)
            .collect();
        for task in tasks {
            let _ = task.await; // it was aborted
        }
        self.shared.outputs().flush_all(());
        let deadline = Instant::now() + ACK_TIMEOUT;
        for running in self.running.values().chain(self.draining.values()) {
            wait_for_acks(&running.ledger, deadline).await;
        }
        self.save(setup);
    }
}
