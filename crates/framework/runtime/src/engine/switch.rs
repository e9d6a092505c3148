//! Switches from the running graph to an evaluated one, and back if the load is rejected.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use component::{ErasedArguments, Stop};
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::blame::{Blame, has_receiver};
use super::confirm::CONFIRM_TIMEOUT;
use super::wiring::Rewired;
use super::{Engine, RemovedComponents};
use crate::drain::{abort, drain};
use crate::error::LoadError;
use crate::evaluate::GraphEvaluation;
use crate::failure::{FailedStep, Failure};
use crate::graph::{Graph, Node};
use crate::live::Task;
use crate::plan::{Kind, PlannedNode};
use crate::setting::HTTP;

/// How long new components wait for removed ones that may hold the same resource, such as a port or
/// directory.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

type Updates = Vec<(Arc<Node>, Arc<dyn ErasedArguments>)>;

/// When a switch starts its new sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceStart {
    AtOnce,
    /// The switch will probably be undone, and what a source has sent cannot be. [`Engine::complete`] starts them.
    Deferred,
}

/// A switch that can still be undone. Dropping it stops the removed components that others have referenced.
pub(super) struct Switch {
    /// The blocks that do not run as configured.
    pub failures: Vec<Failure>,
    is_incomplete: bool,
    has_removed: bool,
    gate: oneshot::Sender<()>,
}

impl Engine {
    /// Evaluates all nodes of a graph, and builds its new components. With `blame`, a failure can stop it early.
    pub(super) async fn evaluate(
        &self,
        graph: &Arc<Graph>,
        blame: Option<&Blame>,
    ) -> Result<GraphEvaluation, LoadError> {
        let (evaluator, graph, blame) = (self.evaluator.clone(), graph.clone(), blame.cloned());
        self.run_blocking(move || {
            // Collect the notices here, because that is slow for thousands of nodes.
            graph.notices();
            evaluator
                .evaluate_all(&graph, |failure| blame.as_ref().is_some_and(|blame| blame.may_reject(failure)))
        })
        .await
    }

    /// Makes `graph` the running graph. Removed components without dependants stop first, which frees their
    /// resources, such as ports, for new components. The others keep running until the result is dropped.
    pub(super) async fn switch(
        &mut self,
        graph: Arc<Graph>,
        evaluation: GraphEvaluation,
        blame: Option<&Blame>,
    ) -> Result<Switch, LoadError> {
        let is_doubtful =
            blame.is_some_and(|blame| !blame.after_switch(&graph, &evaluation.failures).is_empty());
        let sources = if is_doubtful { SourceStart::Deferred } else { SourceStart::AtOnce };
        let GraphEvaluation { mut failures, mut is_incomplete, updates, needs_replan, .. } = evaluation;
        let removed = self.graph.removed_by(&graph);
        let update_count = updates.len();

        let old = std::mem::replace(&mut self.graph, graph.clone());
        *self.shared.graph.write() = graph.clone();
        // Dropping thousands of nodes is slow, so do it in the background.
        self.data.spawn_blocking(move || drop(old));
        self.propagation.clear();
        self.needs_replan.extend(needs_replan);
        self.removed_items.forget_returned(&graph);
        self.schedule_sweep();

        let gate = self.remove(removed.clone());
        wait_for_resources(removed.iter().filter(|node| node.dependents.is_empty())).await;
        self.start(updates, sources);

        let deadline = Instant::now() + CONFIRM_TIMEOUT;
        if self.running.is_some() {
            failures.extend(self.confirm(deadline).await);
        }
        let failed_updates = failures.iter().filter(|failure| failure.step == FailedStep::Update).count();
        let has_changes = !removed.is_empty() || update_count > failed_updates;
        if has_changes && !failures.is_empty() && Instant::now() < deadline {
            // A removed or updated component may have held a resource, or exported an outdated value.
            release_resources(&removed, &failures).await;
            let evaluation = self.evaluate(&graph, blame).await?;
            is_incomplete = evaluation.is_incomplete;
            self.needs_replan.extend(evaluation.needs_replan);
            self.start(evaluation.updates, sources);
            failures = evaluation.failures;
            failures.extend(self.confirm(deadline).await);
        }

        // A busy component may apply its arguments after the deadline.
        if Instant::now() >= deadline {
            self.rewired = Some(Rewired::Overdue);
        }
        Ok(Switch { is_incomplete, failures, has_removed: !removed.is_empty(), gate })
    }

    /// Starts the sources that an accepted switch has held back.
    pub(super) async fn complete(&mut self, switch: &mut Switch) -> Result<(), LoadError> {
        let mut updates = Vec::new();
        if switch.is_incomplete {
            self.wait_for_evaluations().await;
            let evaluation = self.evaluate(&self.graph, None).await?;
            self.needs_replan.extend(evaluation.needs_replan);
            switch
                .failures
                .retain(|failure| matches!(failure.step, FailedStep::Update | FailedStep::Confirmation));
            switch.failures.extend(evaluation.failures);
            updates = evaluation.updates;
        }
        self.start(updates, SourceStart::AtOnce);
        Ok(())
    }

    /// Undoes a switch. The components that it has stopped are built again.
    pub(super) async fn switch_back(
        &mut self,
        switch: Switch,
        previous: Arc<Graph>,
    ) -> Result<(), LoadError> {
        if let Some(RemovedComponents { nodes, drain }) = self.removed.pop_if(|_| switch.has_removed) {
            drain.abort();
            // The task must have ended before the gate opens.
            drop(drain.await);
            let stopping =
                nodes.iter().filter_map(|node| Some((node.id.clone(), node.live.stopping_task()?)));
            finish(stopping.collect()).await;
        }
        drop(switch.gate);
        self.wait_for_evaluations().await;

        self.graph.removed_by(&previous).iter().for_each(|node| node.live.drop_unstarted());
        let evaluation = self.evaluate_afresh(&previous).await?;
        self.switch(previous, evaluation, None).await?;
        self.notify_wired();
        Ok(())
    }

    /// Undoes the evaluation of a graph that has not started. The running components notice nothing.
    pub(super) async fn discard(
        &mut self,
        graph: &Graph,
        evaluation: GraphEvaluation,
    ) -> Result<(), LoadError> {
        for (node, _) in &evaluation.updates {
            node.live.withdraw_arguments();
        }

        // A source must not send anything. Other components can have opened queues, which only their run loop
        // closes in order.
        let added = graph.removed_by(&self.graph);
        for node in &added {
            if is_source(node) {
                node.live.drop_unstarted();
            }
            node.live.stop(Stop::Removed);
            node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
        }
        self.remove(added.clone());
        wait_for_resources(added.iter()).await;

        // This restores the health, the values of modules and the logging settings.
        let GraphEvaluation { updates, needs_replan, .. } = self.evaluate_afresh(&self.graph).await?;
        self.needs_replan.extend(needs_replan);
        self.start(updates, SourceStart::AtOnce);
        self.mark_rewired();
        Ok(())
    }

    /// Evaluates a graph whose nodes were last evaluated with the blocks of another graph.
    async fn evaluate_afresh(&self, graph: &Arc<Graph>) -> Result<GraphEvaluation, LoadError> {
        for node in graph.nodes() {
            node.live.replace_inputs(None);
        }
        self.evaluate(graph, None).await
    }

    /// Starts the newly built components and delivers new arguments to the others.
    fn start(&self, updates: Updates, sources: SourceStart) {
        for node in self.graph.components().filter(|node| sources == SourceStart::AtOnce || !is_source(node))
        {
            node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
        }
        for (node, arguments) in updates {
            node.live.send_arguments(arguments);
        }
    }

    /// Waits for removed components whose IDs are in use again, because two instances with the same ID must
    /// not run concurrently.
    pub(super) async fn wait_for_reused_ids(&mut self, nodes: &[PlannedNode]) {
        self.removed.retain(|removed| !removed.drain.is_finished());
        if self.removed.is_empty() {
            return;
        }

        let ids: HashSet<&str> = nodes.iter().map(|node| &*node.id).collect();
        let reused =
            self.removed.iter().flat_map(|removed| &removed.nodes).filter(|node| ids.contains(&*node.id));
        finish(reused.filter_map(|node| Some((node.id.clone(), node.live.stop(Stop::Removed)?))).collect())
            .await;
    }

    /// Stops components in the background. Those with dependants wait until the result is dropped.
    fn remove(&mut self, nodes: Vec<Arc<Node>>) -> oneshot::Sender<()> {
        let (open_gate, gate) = oneshot::channel();
        if nodes.is_empty() {
            return open_gate;
        }

        let deadline = Instant::now() + self.removal_deadline;
        let stopping = nodes.clone();
        let wiring = self.evaluator.wiring.clone();
        let drain = self.data.spawn(async move {
            let unfinished = drain(stopping, Stop::Removed, deadline, async { drop(gate.await) }).await;
            wiring.mark_changed();
            if !unfinished.is_empty() {
                tracing::error!(
                    components = unfinished.join(", "),
                    "removed components did not finish in time and were aborted"
                );
            }
        });
        self.removed.push(RemovedComponents { nodes, drain });
        open_gate
    }
}

/// Whether a component acts on its own, and no other needs it. The `http` block has its effect when it is built.
fn is_source(node: &Node) -> bool {
    node.dependents.is_empty() && !has_receiver(node) && *node.id != *HTTP
}

/// Stops the removed components that may hold what a failed one needs. A component with a receiver may still
/// get data, so it stops only for one of its own type.
async fn release_resources(removed: &[Arc<Node>], failures: &[Failure]) {
    let name = |node: &Node| match node.kind {
        Kind::Component(registration) => Some(registration.name),
        _ => None,
    };
    let lacking =
        failures.iter().filter(|failure| matches!(failure.step, FailedStep::Build | FailedStep::Update));
    let failed: HashSet<_> = lacking.map(|failure| name(&failure.node)).collect();
    if failed.is_empty() {
        return;
    }

    let holders =
        Vec::from_iter(removed.iter().filter(|node| !has_receiver(node) || failed.contains(&name(node))));
    for node in &holders {
        node.live.stop(Stop::Removed);
    }
    wait_for_resources(holders.into_iter()).await;
}

async fn wait_for_resources(stopping: impl Iterator<Item = &Arc<Node>>) {
    let released = join_all(stopping.map(|node| node.live.resources_released()));
    if timeout(HANDOVER_TIMEOUT, released).await.is_err() {
        tracing::warn!("removed components are slow to stop; starting new components anyway");
    }
}

/// Waits for stopping components, and aborts those that are too slow.
async fn finish(tasks: Vec<(Arc<str>, Task)>) {
    join_all(tasks.into_iter().map(|(id, task)| async move {
        if timeout(HANDOVER_TIMEOUT, task.clone().finished()).await.is_err() {
            tracing::warn!(
                component_id = &*id,
                "removed component did not stop before its replacement started; aborting it"
            );
            abort(task).await;
        }
    }))
    .await;
}
