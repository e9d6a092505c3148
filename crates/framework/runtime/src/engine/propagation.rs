//! Propagates changed exports through the graph by reevaluating their dependants, transitively.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Instant;

use syntax::Warnings;
use tokio::task::{Id, JoinError, JoinSet};

use super::Engine;
use crate::evaluate::{EvaluationOutcome, EvaluationTrigger};
use crate::failure::Failure;

/// The maximum number of concurrent evaluations. Several are allowed so that a slow one does not block the
/// rest, but few enough to leave CPU time for the data path.
const MAX_CONCURRENT_EVALUATIONS: usize = 4;

/// The pending and running evaluations. Nodes are identified by their position in the evaluation order.
#[derive(Default)]
pub(super) struct Propagation {
    /// The nodes that need evaluation, and since when. Repeated changes share one entry.
    due: BTreeMap<usize, Instant>,
    /// The running evaluations. Each node has at most one, so its results cannot be reordered.
    running: HashMap<Id, usize>,
    jobs: JoinSet<EvaluationOutcome>,
}

/// A completed evaluation.
pub(super) type JobResult = Result<(Id, EvaluationOutcome), JoinError>;

impl Propagation {
    /// Waits for the next evaluation to complete. Returns `None` if none is running.
    pub async fn next(&mut self) -> Option<JobResult> {
        self.jobs.join_next_with_id().await
    }

    /// Whether no evaluation is due or running.
    pub fn is_idle(&self) -> bool {
        self.due.is_empty() && self.running.is_empty()
    }

    /// Clears the pending evaluations after the whole graph has been evaluated.
    pub fn clear(&mut self) {
        self.due.clear();
    }

    /// Takes the next node that can be evaluated. The one that has waited longest goes first, to prevent
    /// starvation.
    fn pop_ready(&mut self) -> Option<(usize, Instant)> {
        if self.running.len() >= MAX_CONCURRENT_EVALUATIONS {
            return None;
        }
        let ready = self
            .due
            .iter()
            .filter(|(position, _)| !self.running.values().any(|running| running == *position));
        let (since, position) = ready.map(|(position, since)| (*since, *position)).min()?;
        self.due.remove(&position);
        Some((position, since))
    }
}

impl Engine {
    /// Queues the dependants of all changed exports for evaluation.
    pub(super) fn take_changes(&mut self) {
        for id in self.evaluator.changes.take() {
            self.exports_changed(&id);
        }
    }

    fn exports_changed(&mut self, id: &str) {
        let Some(node) = self.graph.get(id) else { return };
        if node.provides_module_source() {
            self.needs_replan.insert(node.id.clone());
        }
        for position in node.dependents.iter().filter_map(|dependent| self.graph.position(dependent)) {
            self.propagation.due.entry(position).or_insert_with(Instant::now);
        }
    }

    /// Queues the evaluation that restarts a failed component, unless a load has replaced it meanwhile.
    pub(super) fn restart(&mut self, id: &str) {
        let is_due = self.graph.get(id).is_some_and(|node| node.live.is_restart_due());
        if is_due && let Some(position) = self.graph.position(id) {
            self.propagation.due.entry(position).or_insert_with(Instant::now);
        }
    }

    /// Starts pending evaluations up to the concurrency limit.
    pub(super) fn dispatch(&mut self) {
        while let Some((position, since)) = self.propagation.pop_ready() {
            let Some(node) = self.graph.nodes().get(position).cloned() else { continue };
            self.shared.metrics.waited(since.elapsed());
            let (evaluator, graph) = (self.evaluator.clone(), self.graph.clone());
            // Warnings were already reported when the configuration was loaded.
            let evaluate =
                move || evaluator.evaluate(&graph, &node, EvaluationTrigger::Exports, &Warnings::new());
            let job = self.propagation.jobs.spawn_blocking_on(evaluate, &self.data);
            self.propagation.running.insert(job.id(), position);
        }
        self.shared.metrics.queue.set(self.propagation.due.len() as f64);
        self.shared.metrics.evaluating.set(f64::from(u8::from(!self.propagation.running.is_empty())));
    }

    /// Applies the result of an evaluation. Returns the node's ID and its failure, if any.
    pub(super) fn finish(&mut self, result: JobResult) -> Option<(Arc<str>, Option<Failure>)> {
        let (id, outcome) = match result {
            Ok((id, outcome)) => (id, Some(outcome)),
            // This happens only when the data runtime shuts down, because evaluations catch their own panics.
            Err(error) => (error.id(), None),
        };
        let node = self
            .propagation
            .running
            .remove(&id)
            .and_then(|position| self.graph.nodes().get(position))
            .cloned();
        let (node, outcome) = (node?, outcome?);
        let is_changed = !matches!(outcome, EvaluationOutcome::Done | EvaluationOutcome::Awaiting);
        if is_changed && node.live.control().is_some_and(|control| control.has_receiver()) {
            self.mark_rewired();
        }

        let mut failure = None;
        match outcome {
            EvaluationOutcome::Done | EvaluationOutcome::Awaiting => {}
            EvaluationOutcome::Changed(arguments) => node.live.send_arguments(arguments),
            EvaluationOutcome::ValueChanged => self.exports_changed(&node.id),
            EvaluationOutcome::NeedsReplan => drop(self.needs_replan.insert(node.id.clone())),
            EvaluationOutcome::Built => {
                node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
                self.exports_changed(&node.id);
            }
            EvaluationOutcome::Failed(evaluation_failure) => {
                let has_run = node.live.exports().is_some();
                let effect =
                    if has_run { "keeping the last valid arguments" } else { "the component is not running" };
                tracing::warn!(
                    component_id = &*node.id,
                    error = evaluation_failure.reason,
                    effect = effect,
                    "evaluation failed"
                );
                // A failed component is restarted with its last good arguments despite the error.
                let is_restarted = node.live.control().is_some() && node.live.task().is_none();
                node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
                // Reevaluate the dependants, so that they report this node instead of the one it was waiting
                // for.
                if is_restarted || node.live.exports().is_none() {
                    self.exports_changed(&node.id);
                }
                failure = Some(evaluation_failure.of(node.clone()));
            }
        }
        Some((node.id.clone(), failure))
    }

    /// Waits for the running evaluations to complete, without starting new ones.
    pub(super) async fn wait_for_evaluations(&mut self) {
        while let Some(result) = self.propagation.next().await {
            self.finish(result);
        }
        self.take_changes();
    }
}
