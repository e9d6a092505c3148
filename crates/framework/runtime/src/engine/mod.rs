//! The single task that modifies the graph.
//!
//! It loads configurations ([`load`]) and, between loads, reevaluates the blocks that reference changed
//! exports ([`propagation`]). Evaluations run on blocking threads outside the data path, so a slow one delays
//! only its own dependants.

mod apply;
mod blame;
mod confirm;
mod imports;
mod load;
mod planning;
mod propagation;
mod switch;
mod wiring;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use component::Stop;
use futures_util::FutureExt as _;
use futures_util::future::join;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use self::imports::ImportMonitor;
use self::load::Retry;
use self::propagation::Propagation;
use self::wiring::Rewired;
use crate::controller::Shared;
use crate::drain::{abort, drain};
use crate::error::{LoadError, LoadReport};
use crate::evaluate::Evaluator;
use crate::graph::{Graph, Node};
use crate::plan::PlanRules;
use crate::removed_items::{RemovedItems, SWEEP_INTERVAL};
use crate::source::Source;

/// A command from a handle, with its reply channel.
pub(crate) enum Command {
    Load(Source, LoadTrigger, oneshot::Sender<Result<LoadReport, LoadError>>),
    Reload(oneshot::Sender<Result<LoadReport, LoadError>>),
    IsConverged(oneshot::Sender<bool>),
    Shutdown(Duration, oneshot::Sender<Vec<String>>),
}

/// The trigger of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadTrigger {
    /// An explicit request, which applies whatever the configuration contains.
    User,
    /// The file watcher. The change may be accidental.
    Watch,
    /// Imported definitions or `foreach` items changed while the configuration did not.
    Content,
}

/// How long a shutdown waits for running evaluations, as in Alloy. The components need the remaining time to
/// finish.
const EVALUATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The state of the engine task.
pub(crate) struct Engine {
    shared: Arc<Shared>,
    data: Handle,
    evaluator: Arc<Evaluator>,
    rules: Arc<PlanRules>,
    graph: Arc<Graph>,
    /// The source of the last load, successful or not.
    source: Option<Source>,
    /// The source of the running configuration.
    running: Option<Source>,
    /// The nodes whose definitions or items have changed since the graph was built.
    needs_replan: BTreeSet<Arc<str>>,
    /// The error of the last replan. Unrelated changes repeat it, and it is logged once.
    replan_error: Option<String>,
    retry: Retry,
    /// The hashes of the imported files that the last plan has read.
    attempted_imports: BTreeMap<PathBuf, String>,
    imports: ImportMonitor,
    propagation: Propagation,
    /// Whether the paths between components may have changed since the components were notified.
    rewired: Option<Rewired>,
    /// Components that reloads removed and that may still be finishing.
    removed: Vec<RemovedComponents>,
    removal_deadline: Duration,
    removed_items: RemovedItems,
    /// When the directories of `foreach` items are next checked. `None` if there are none.
    next_sweep: Option<Instant>,
}

/// Components that a reload removed.
struct RemovedComponents {
    nodes: Vec<Arc<Node>>,
    drain: tokio::task::JoinHandle<()>,
}

impl Engine {
    pub fn new(
        shared: Arc<Shared>,
        evaluator: Evaluator,
        rules: PlanRules,
        removal_deadline: Duration,
    ) -> Self {
        let graph = shared.graph.read().clone();
        let imports = ImportMonitor::new(&shared.data);
        Self {
            data: shared.data.clone(),
            graph,
            shared,
            evaluator: Arc::new(evaluator),
            rules: Arc::new(rules),
            source: None,
            running: None,
            needs_replan: BTreeSet::new(),
            replan_error: None,
            retry: Retry::default(),
            attempted_imports: BTreeMap::new(),
            imports,
            propagation: Propagation::default(),
            rewired: None,
            removed: Vec::new(),
            removal_deadline,
            removed_items: RemovedItems::default(),
            next_sweep: None,
        }
    }

    /// Runs until it is shut down or the last handle is gone.
    pub async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let (changes, restarts) = (self.evaluator.changes.clone(), self.evaluator.restarts.clone());
        let wiring = self.evaluator.wiring.clone();
        loop {
            if !self.needs_replan.is_empty() {
                self.replan().await;
            }
            self.dispatch();

            let next_sweep = self.next_sweep;
            let must_notify = self.rewired.is_some() && self.propagation.is_idle();
            let notify_by = self.rewired.and_then(Rewired::deadline);
            tokio::select! {
                biased;
                // A reply is dropped if the caller has stopped waiting.
                command = commands.recv() => match command {
                    Some(Command::Load(source, trigger, reply)) => drop(reply.send(self.load(source, trigger).await)),
                    Some(Command::Reload(reply)) => drop(reply.send(self.reload().await)),
                    Some(Command::IsConverged(reply)) => drop(reply.send(self.is_converged())),
                    Some(Command::Shutdown(deadline, reply)) => {
                        drop(reply.send(self.shutdown(deadline).await));
                        return;
                    }
                    None => {
                        self.shutdown(self.removal_deadline).await;
                        return;
                    }
                },
                () = sleep_until(next_sweep.unwrap_or_else(Instant::now)), if next_sweep.is_some() => self.sweep_removed_items().await,
                () = changes.arrived() => self.take_changes(),
                Some(evaluation) = self.propagation.next() => drop(self.finish(evaluation)),
                () = wiring.changed() => self.mark_rewired(),
                () = wiring::outputs_applied(self.graph.clone()), if must_notify => {
                    self.rewired = None;
                    self.notify_wired();
                }
                () = sleep_until(notify_by.unwrap_or_else(Instant::now)), if notify_by.is_some() => {
                    self.rewired = Some(Rewired::Overdue);
                    self.notify_wired();
                }
                id = restarts.next() => self.restart(&id),
                () = self.imports.changed() => self.replan().await,
            }
        }
    }

    /// Expires the directories of removed `foreach` items. No item can return while the engine waits.
    async fn sweep_removed_items(&mut self) {
        let mut items = std::mem::take(&mut self.removed_items);
        let graph = self.graph.clone();
        let storage = self.evaluator.storage.clone();
        let now = Instant::now();
        let sweep = move || {
            items.sweep(&graph, &storage, now);
            items
        };

        self.removed_items = self.run_blocking(sweep).await.unwrap_or_default();
        self.next_sweep = None;
        self.schedule_sweep();
    }

    fn schedule_sweep(&mut self) {
        if self.next_sweep.is_none() && self.removed_items.needs_sweep(&self.graph) {
            self.next_sweep = Some(Instant::now() + SWEEP_INTERVAL);
        }
    }

    fn is_converged(&mut self) -> bool {
        // A component exports before it finishes an update, so the updates are checked before the exports.
        let mut controls = self.graph.nodes().iter().filter_map(|node| node.live.control());
        // Tokio's budget would make every check after the 128th look pending.
        let are_applied = controls.all(|control| unconstrained(control.applied()).now_or_never().is_some());
        self.take_changes();
        are_applied && self.propagation.is_idle() && self.needs_replan.is_empty()
    }

    async fn shutdown(&mut self, deadline: Duration) -> Vec<String> {
        let until = Instant::now() + deadline;
        // Evaluations that do not finish in time are abandoned.
        let _ = timeout(EVALUATION_TIMEOUT.min(deadline / 5), self.wait_for_evaluations()).await;
        // An exporter that was just built waits for this before it sends its backlog.
        self.notify_wired();
        let nodes = self.graph.nodes().to_vec();
        let drain_all = drain(nodes, Stop::Exit, until, std::future::ready(()));
        let (unfinished, ()) =
            join(drain_all, finish_removed(std::mem::take(&mut self.removed), until)).await;
        unfinished
    }
}

/// Waits for components that were removed earlier, and aborts those that are not done in time.
async fn finish_removed(removed: Vec<RemovedComponents>, until: Instant) {
    for RemovedComponents { nodes, mut drain } in removed {
        if timeout_at(until, &mut drain).await.is_ok() {
            continue;
        }
        drain.abort();
        for task in nodes.iter().filter_map(|node| node.live.task()).filter(|task| !task.is_finished()) {
            abort(task).await;
        }
    }
}
