//! Runs a [`Remote`] as a component: tracks which logs this node follows and their durable positions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cluster::{ClaimEvent, HANDOVER_TIMEOUT, StopEvent};
use component::{
    BuildError, Component, Context, Event, Fanout, NoExports, Permission, RunError, Setup, Stability, Told,
};
use model::Labels;
use model::flow::Downstream as _;
use parking_lot::Mutex;
use syntax::Block;
use tail::{Ledger, Positions, Slot};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::follower::Follower;
use super::share::Share;
use super::{Cursor, Log as _, Remote, Shared, Wanted};
use crate::source::file::cursors;

/// How often positions are saved.
const SAVE: Duration = Duration::from_millis(250);
/// How often unused positions are cleaned up.
const CLEAN: Duration = Duration::from_secs(3600);
/// The number of unused positions to keep. A stopped container needs its position when it restarts.
const MAX_IDLE: usize = 10_000;
/// How long shutdown waits for in-flight lines to become durable.
const SETTLE: Duration = Duration::from_secs(1);
/// The same before a handover, where the next owner would read these lines again. It covers the default
/// `max_wait_time` of `stage.multiline` plus the time to reach the disk.
const SETTLE_FOR_HANDOVER: Duration = Duration::from_secs(5);

/// The component for a [`Remote`].
pub struct Following<R: Remote> {
    remote: R,
    arguments: R::Arguments,
    shared: Arc<Shared>,
    positions: Positions,
    /// The position slots by log key.
    slots: HashMap<Box<str>, Slot>,
    /// Positions imported from other programs.
    noted: HashMap<String, String>,
    share: Share,
    /// All discovered logs, including those that other nodes follow.
    wanted: HashMap<String, Wanted<R::Log>>,
    running: HashMap<String, Running>,
    /// Logs that are no longer wanted but have unread or in-flight lines.
    leaving: HashMap<String, Running>,
    /// The errors of invalid targets.
    refused: Vec<String>,
    told: Told,
    cleaned: Instant,
}

/// A followed log. It stays after the log has ended for good, so that it is not restarted.
struct Running {
    task: Option<JoinHandle<()>>,
    slot: Slot,
    ledger: Arc<Ledger<Cursor>>,
    streams: Vec<Labels>,
    /// See [`super::Log::revision`].
    revision: String,
    error: Arc<Mutex<String>>,
    leave: watch::Sender<bool>,
}

impl Running {
    fn is_finished(&self) -> bool {
        self.task.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Aborts the task and returns it to be awaited.
    fn end(&mut self) -> Option<JoinHandle<()>> {
        self.task.take().inspect(JoinHandle::abort)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.end();
    }
}

/// Waits until all forwarded lines are durable, or until the deadline.
async fn settled(ledger: &Ledger<Cursor>, until: Instant) {
    while !ledger.is_settled() && Instant::now() < until {
        sleep(Duration::from_millis(10)).await;
    }
}

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// The status of a log.
    #[syntax(block)]
    targets_info: Vec<TargetInfo>,
}

/// The status of a log.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct TargetInfo {
    id: String,
    labels: String,
    is_running: bool,
    last_error: String,
    read_offset: String,
}

impl<R: Remote> Component for Following<R> {
    const NAME: &'static str = R::NAME;
    const STABILITY: Stability = R::STABILITY;
    type Arguments = R::Arguments;
    type Exports = NoExports;

    fn permissions(arguments: Option<&R::Arguments>) -> Vec<Permission> {
        R::permissions(arguments)
    }

    fn build(arguments: R::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let mut remote = R::new(&arguments, setup)?;
        remote.logs(&arguments, &mut Vec::new()).map_err(BuildError::new)?;
        let next = Fanout::new(R::outputs(&arguments), setup).map_err(BuildError::new)?;
        let lines =
            setup.metrics().counter(R::LINES, "Total number of successful entries sent via the component.");
        let positions = Positions::open(setup.data_path()).map_err(|error| {
            BuildError::new(format!(
                "failed to read the positions in {}: {error}",
                setup.data_path().display()
            ))
        })?;
        let following = Self {
            remote,
            noted: cursors(setup.data_path(), R::legacy(&arguments)).map_err(BuildError::new)?,
            arguments,
            shared: Arc::new(Shared {
                next: ArcSwap::from_pointee(next),
                lines: lines.map_err(BuildError::new)?,
            }),
            slots: positions.iter().map(|(slot, entry)| (entry.about.as_ref().into(), slot)).collect(),
            positions,
            share: Share::new(setup),
            wanted: HashMap::new(),
            running: HashMap::new(),
            leaving: HashMap::new(),
            refused: Vec::new(),
            told: Told::default(),
            cleaned: Instant::now(),
        };
        Ok((following, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        self.follow(true, context.setup());
        loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => reply.send(&self.info()),
                    Event::Stop(_) => break,
                },
                event = self.share.next_event() => self.claim(event),
                () = self.remote.changed() => self.follow(true, context.setup()),
                () = sleep(SAVE) => self.save(context.setup()),
            }
        }
        self.stop(context.setup()).await;
        Ok(())
    }
}

impl<R: Remote> Following<R> {
    fn update(&mut self, arguments: R::Arguments, setup: &Setup) {
        // The same check as in `build`, before anything changes.
        let logs = self.remote.logs(&arguments, &mut Vec::new());
        match logs.and_then(|_| Fanout::new(R::outputs(&arguments), setup).map_err(|error| error.to_string()))
        {
            Ok(next) => {
                self.shared.next.store(Arc::new(next));
                let is_same = R::is_same(&self.arguments, &arguments);
                self.arguments = arguments;
                self.follow(is_same, setup);
            }
            Err(error) => setup.health().refused(error),
        }
    }

    /// Starts and stops followers to match the wanted logs. If `is_same` is set, existing followers keep
    /// running.
    fn follow(&mut self, is_same: bool, setup: &Setup) {
        self.refused.clear();
        let wanted = match self.remote.logs(&self.arguments, &mut self.refused) {
            Ok(wanted) => wanted,
            Err(error) => return setup.health().unhealthy(error),
        };
        self.share.set(R::is_shared(&self.arguments), wanted.iter().map(|wanted| wanted.key.as_str()));
        self.wanted = wanted.into_iter().map(|wanted| (wanted.key.clone(), wanted)).collect();
        let mut before = std::mem::take(&mut self.running);
        let mine: Vec<String> = self.wanted.keys().filter(|key| self.share.is_mine(key)).cloned().collect();
        for key in mine {
            match before.remove(&key) {
                Some(mut running) if is_same && running.streams == self.wanted[&key].streams => {
                    let revision = self.wanted[&key].log.revision();
                    if running.revision != revision {
                        revision.clone_into(&mut running.revision);
                        running.leave.send_replace(false);
                    }
                    self.running.insert(key, running);
                }
                last => self.start(key, last),
            }
        }
        for (key, running) in before {
            running.leave.send_replace(true);
            self.leaving.insert(key, running);
        }
    }

    /// Handles a change of a log's ownership.
    fn claim(&mut self, event: ClaimEvent) {
        match event {
            ClaimEvent::Start(start) => {
                let Some(key) = self.share.take(&start) else { return };
                if let Some(cursor) = self.share.cursor(&start, self.stored(&key)) {
                    self.leaving.remove(&key); // its position is older
                    self.set(&key, &cursor);
                }
                let last = self.running.remove(&key);
                self.start(key, last);
            }
            ClaimEvent::Stop(stop) => self.release(stop),
        }
    }

    /// Stops following a log, and hands its position to the next owner if there is one.
    fn release(&mut self, stop: StopEvent) {
        let Some(key) = self.share.give(&stop) else { return };
        // A log that is no longer discovered here may still be discovered by the next owner.
        let running = self
            .running
            .remove(&key)
            .or_else(|| stop.handover.as_ref().and_then(|_| self.leaving.remove(&key)));
        let Some(mut running) = running else {
            if let (Some(handover), Some(cursor)) = (stop.handover, self.stored(&key)) {
                handover.with_state(cursor.text().into());
            }
            return;
        };
        // An undiscovered log may be reading its last lines, which the next owner cannot request any more.
        let is_draining = *running.leave.borrow();
        let task = if is_draining { running.task.take() } else { running.end() };
        let ledger = running.ledger.clone();
        if let Some(handover) = stop.handover {
            let until = Instant::now() + SETTLE_FOR_HANDOVER.min(HANDOVER_TIMEOUT.mul_f64(0.8));
            tokio::spawn(async move {
                if let Some(mut task) = task
                    && timeout(SETTLE, &mut task).await.is_err()
                {
                    task.abort();
                    let _ = task.await; // it was aborted
                }
                settled(&ledger, until).await;
                handover.with_state(ledger.safe().text().into());
            });
        }
        self.leaving.insert(key, running);
    }

    /// The stored position of a log.
    fn stored(&self, key: &str) -> Option<Cursor> {
        Cursor::parse(&self.positions.get(*self.slots.get(key)?)?.value)
    }

    /// Stores the position of a log.
    fn set(&mut self, key: &str, cursor: &Cursor) -> Slot {
        match self.slots.get(key) {
            Some(slot) => {
                self.positions.set(*slot, &cursor.text());
                *slot
            }
            None => {
                let slot = self.positions.add(key, &cursor.text());
                self.slots.insert(key.into(), slot);
                slot
            }
        }
    }

    /// Starts following a log from its last position. `last` is the follower to replace, for example after a
    /// label change.
    fn start(&mut self, key: String, last: Option<Running>) {
        let Some(Wanted { streams, log, .. }) = self.wanted.get(&key) else { return };
        let (streams, revision, log) = (streams.clone(), log.revision().to_owned(), log.clone());
        let mut last = last.or_else(|| self.leaving.remove(&key));
        let known = self.stored(&key);
        let cursor = known.or_else(|| R::before(&self.arguments, &key, &self.noted)).unwrap_or_default();
        let slot = self.set(&key, &cursor);
        // Reuse the ledger, so that in-flight lines are not forwarded twice.
        let ledger = last.as_ref().map(|last| last.ledger.clone());
        let ledger = ledger.unwrap_or_else(|| Arc::new(Ledger::new(cursor)));
        let (error, leave) = (Arc::default(), watch::Sender::new(false));
        let follower = Follower {
            log,
            streams: streams.clone(),
            shared: self.shared.clone(),
            ledger: ledger.clone(),
            error: Arc::clone(&error),
            is_left: leave.subscribe(),
            consent: self.share.consent(&key),
            last: last.as_mut().and_then(Running::end),
        };
        let task = Some(component::spawn(follower.run()));
        self.running.insert(key, Running { task, slot, ledger, streams, revision, error, leave });
    }

    /// Saves positions and updates health.
    fn save(&mut self, setup: &Setup) {
        for running in self.leaving.values().chain(self.running.values()) {
            self.positions.set(running.slot, &running.ledger.safe().text());
        }
        self.leaving.retain(|_, running| !running.is_finished() || !running.ledger.is_settled());
        if self.cleaned.elapsed() >= CLEAN {
            self.cleaned = Instant::now();
            self.clean();
        }
        let mut errors = self.refused.clone();
        for (key, running) in &self.running {
            let error = running.error.lock();
            if !error.is_empty() {
                errors.push(format!("{key}: {error}"));
            }
        }
        errors.sort();
        if let Err(error) = self.positions.save() {
            errors.push(format!(
                "failed to save positions in {}: {error}; lines will be sent again after a restart; make \
                 sure the collector's user owns the directory",
                setup.data_path().display()
            ));
        }
        let troubles = self.remote.troubles();
        let told = errors.iter().chain(&troubles).take(3).cloned().collect::<Vec<_>>().join("; ");
        self.told.tell(setup.id(), &told);
        if told.is_empty() {
            setup.health().healthy(format!("following {} logs", self.running.len()));
        } else if errors.is_empty() {
            setup.health().flawed(format!("{} files are skipped: {told}", troubles.len()));
        } else {
            setup.health().unhealthy(format!(
                "failed to read {} of {} logs: {told}",
                errors.len(),
                self.running.len() + self.refused.len()
            ));
        }
    }

    /// Removes the oldest unused positions.
    fn clean(&mut self) {
        let is_used = |key: &str| self.running.contains_key(key) || self.leaving.contains_key(key);
        let mut idle: Vec<Slot> =
            self.slots.iter().filter(|(key, _)| !is_used(key)).map(|(_, slot)| *slot).collect();
        idle.sort_unstable();
        idle.truncate(idle.len().saturating_sub(MAX_IDLE));
        idle.iter().for_each(|slot| self.positions.remove(*slot));
        self.slots.retain(|_, slot| idle.binary_search(slot).is_err());
    }

    fn info(&self) -> DebugInfo {
        let info = |(key, running): (&String, &Running)| TargetInfo {
            id: key.clone(),
            labels: running.streams.first().map(Labels::to_string).unwrap_or_default(),
            is_running: !running.is_finished(),
            last_error: running.error.lock().clone(),
            read_offset: running.ledger.safe().since().to_string(),
        };
        let mut targets_info: Vec<TargetInfo> = self.running.iter().map(info).collect();
        targets_info.sort_by(|a, b| a.id.cmp(&b.id));
        DebugInfo { targets_info }
    }

    /// Stops all followers, and waits until the forwarded lines are durable.
    async fn stop(mut self, setup: &Setup) {
        let tasks: Vec<_> =
            self.running.values_mut().chain(self.leaving.values_mut()).filter_map(Running::end).collect();
        for task in tasks {
            let _ = task.await; // it was aborted
        }
        self.shared.next().each((), |queue| queue.flush());
        let until = Instant::now() + SETTLE;
        for running in self.running.values().chain(self.leaving.values()) {
            settled(&running.ledger, until).await;
        }
        self.save(setup);
    }
}
