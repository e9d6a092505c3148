//! Changed exports travel through the graph: whoever refers to them is evaluated again, and what that changes
//! goes on from there.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Instant;

use syntax::{Diagnostics, Warnings};
use tokio::task::{Id, JoinError, JoinSet};

use super::Engine;
use crate::evaluate::{Evaluated, Occasion};

/// Evaluations that run at once at most: more than one, so that slow ones don't hold up the rest, but not so
/// many that they take the processors from the data path.
const PARALLEL: usize = 4;

/// Evaluations that are due and those that run. Positions are those of the evaluation order.
#[derive(Default)]
pub(super) struct Propagation {
    /// Nodes that are due, and since when. At most one entry per node, however often it becomes due.
    due: BTreeMap<usize, Instant>,
    /// One per node at most: evaluations of one node must not overtake each other.
    running: HashMap<Id, usize>,
    jobs: JoinSet<Evaluated>,
}

/// An evaluation that ended.
pub(super) type Done = Result<(Id, Evaluated), JoinError>;

impl Propagation {
    /// The next evaluation that ends; none if none runs.
    pub async fn next(&mut self) -> Option<Done> {
        self.jobs.join_next_with_id().await
    }

    /// Whether no evaluation is due or running.
    pub fn is_idle(&self) -> bool {
        self.due.is_empty() && self.running.is_empty()
    }

    /// Forgets what is due: everything was evaluated.
    pub fn clear(&mut self) {
        self.due.clear();
    }

    /// Takes what can be evaluated now: what has been due longest, so that nobody starves.
    fn start(&mut self) -> Option<(usize, Instant)> {
        if self.running.len() >= PARALLEL {
            return None;
        }
        let free = self
            .due
            .iter()
            .filter(|(position, _)| !self.running.values().any(|running| running == *position));
        let (since, position) = free.map(|(position, since)| (*since, *position)).min()?;
        self.due.remove(&position);
        Some((position, since))
    }
}

impl Engine {
    /// Notes whom changed exports concern.
    pub(super) fn take_changes(&mut self) {
        for id in self.evaluator.changes.take() {
            self.exports_changed(&id);
        }
    }

    fn exports_changed(&mut self, id: &str) {
        let Some(node) = self.graph.get(id) else { return };
        if node.is_offering() {
            self.reshaped.insert(node.id.clone());
        }
        for position in node.dependants.iter().filter_map(|dependant| self.graph.position(dependant)) {
            self.propagation.due.entry(position).or_insert_with(Instant::now);
        }
    }

    /// Queues the evaluation that restarts a failed component, unless a load has replaced it meanwhile.
    pub(super) fn restart(&mut self, id: &str) {
        let is_due = self.graph.get(id).is_some_and(|node| node.live.is_restart_due());
        if let Some(position) = self.graph.position(id).filter(|_| is_due) {
            self.propagation.due.entry(position).or_insert_with(Instant::now);
        }
    }

    /// Starts as many of the evaluations that are due as may run at once.
    pub(super) fn dispatch(&mut self) {
        while let Some((position, since)) = self.propagation.start() {
            let Some(node) = self.graph.nodes().get(position).cloned() else { continue };
            self.shared.metrics.waited(since.elapsed());
            let (evaluator, graph) = (self.evaluator.clone(), self.graph.clone());
            // Warnings were told when the configuration was loaded.
            let evaluate = move || evaluator.evaluate(&graph, &node, Occasion::Exports, &Warnings::new());
            let job = self.propagation.jobs.spawn_blocking_on(evaluate, &self.data);
            self.propagation.running.insert(job.id(), position);
        }
        self.shared.metrics.queue.set(self.propagation.due.len() as f64);
        self.shared.metrics.evaluating.set(f64::from(u8::from(!self.propagation.running.is_empty())));
    }

    /// Carries out what an evaluation yielded. Returns the node's ID and the findings of the evaluation.
    pub(super) fn finish(&mut self, done: Done) -> Option<(Arc<str>, Diagnostics)> {
        let (id, evaluated) = match done {
            Ok((id, evaluated)) => (id, Some(evaluated)),
            // Only when the data runtime ends: panics are caught where they happen.
            Err(error) => (error.id(), None),
        };
        let node = self
            .propagation
            .running
            .remove(&id)
            .and_then(|position| self.graph.nodes().get(position))
            .cloned();
        let (node, evaluated) = (node?, evaluated?);
        let mut findings = Diagnostics::new();
        match evaluated {
            Evaluated::Done | Evaluated::Awaiting => {}
            Evaluated::Changed(arguments) => node.live.give(arguments),
            Evaluated::Passed => self.exports_changed(&node.id),
            Evaluated::Reshaped => drop(self.reshaped.insert(node.id.clone())),
            Evaluated::Built => {
                node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
                self.exports_changed(&node.id);
            }
            Evaluated::Failed(failure) => {
                let has_run = node.live.exports().is_some();
                let stays = if has_run { "; the last good arguments stay" } else { ": it does not run" };
                tracing::warn!(component_id = &*node.id, error = failure.reason, "evaluation failed{stays}");
                // A failed component is restarted with its last good arguments despite the error.
                let is_restarted = node.live.control().is_some() && node.live.task().is_none();
                node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
                // Whoever waited for it is to name it, and not what it waited for itself.
                if is_restarted || node.live.exports().is_none() {
                    self.exports_changed(&node.id);
                }
                findings = failure.findings;
            }
        }
        Some((node.id.clone(), findings))
    }

    /// Waits until no evaluation runs; none is started.
    pub(super) async fn settle(&mut self) {
        while let Some(done) = self.propagation.next().await {
            self.finish(done);
        }
        self.take_changes();
    }
}
