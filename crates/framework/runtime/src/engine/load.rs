//! Loads a configuration: plans it, evaluates it and switches from the old graph to the new one.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::{ErasedArguments, ErrorKind, SourceStatus, Stop};
use futures_util::future::join_all;
use syntax::Diagnostics;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::confirm::CONFIRM_TIMEOUT;
use super::planning::PlanOutcome;
use super::wiring::Rewired;
use super::{Engine, LoadTrigger, RemovedComponents, imports};
use crate::drain::{abort, drain};
use crate::error::{Findings, LoadError, LoadReport};
use crate::evaluate::{GraphEvaluation, LoadKind};
use crate::graph::{Graph, Node};
use crate::live::Task;
use crate::module::Module;
use crate::notices;
use crate::plan::{Kind, Plan, PlannedNode};
use crate::setting::{LoggingConfig, Setting};
use crate::source::{Source, SourceError};
use crate::source_map::SourceMap;

/// How long new components wait for removed ones that may hold the same resource, such as a port or
/// directory.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

impl Engine {
    /// Reads the last source again and loads it.
    pub(super) async fn reload(&mut self) -> Result<LoadReport, LoadError> {
        let source = self.source.clone().ok_or(LoadError::NothingLoaded)?;
        match self.run_blocking(move || source.reread()).await? {
            Ok(source) => self.load(source, LoadTrigger::User).await,
            Err(error) => {
                self.record_read_error(&error);
                Err(error.into())
            }
        }
    }

    fn record_read_error(&self, error: &SourceError) {
        self.shared.metrics.record_failed_load();
        self.shared.status.send_modify(|status| {
            status.attempts += 1;
            status.finished_at = Some(SystemTime::now());
            status.attempted_hash = None;
            status.error = Some(error.to_string());
            status.error_kind = error.kind();
        });
    }

    /// Loads a source and records the outcome.
    pub(super) async fn load(
        &mut self,
        source: Source,
        trigger: LoadTrigger,
    ) -> Result<LoadReport, LoadError> {
        self.shared.metrics.evaluating.set(1.0);
        self.wait_for_evaluations().await;
        self.source = Some(source.clone());
        let hash = source.hash().to_owned();
        let map = source.map().clone();
        let mut outcome = self.replace(source, trigger).await;
        self.review(&mut outcome, &map).await;
        match outcome {
            Ok(_) => {
                self.replan_error = None;
                self.shared.metrics.record_successful_load();
            }
            Err(_) => self.shared.metrics.record_failed_load(),
        }
        let is_applied = outcome.as_ref().map_or_else(LoadError::is_applied, |_| true);
        self.shared.status.send_modify(|status| {
            status.attempts += 1;
            status.finished_at = Some(SystemTime::now());
            status.attempted_hash = Some(hash.clone());
            status.error = outcome.as_ref().err().map(ToString::to_string);
            status.error_kind = outcome.as_ref().err().map_or(ErrorKind::Other, LoadError::kind);
            if is_applied {
                status.running_hash = Some(hash);
            }
        });
        outcome
    }

    /// Applies the controller's [`Review`](crate::Review) to the findings of a load.
    async fn review(&self, outcome: &mut Result<LoadReport, LoadError>, map: &SourceMap) {
        let Some(&review) = self.shared.review.get() else { return };
        let is_applied = outcome.as_ref().map_or_else(LoadError::is_applied, |_| true);
        let findings = match outcome {
            Ok(report) => &mut report.warnings,
            Err(LoadError::Rejected(findings) | LoadError::Degraded(findings)) => findings,
            Err(_) => return,
        };

        let Findings { diagnostics, sources } = findings.clone();
        if let Ok(reviewed) = self.run_blocking(move || review(diagnostics, &sources)).await {
            if is_applied {
                let graph = self.shared.graph.read().clone();
                let added = reviewed
                    .iter()
                    .filter(|found| findings.diagnostics.iter().all(|old| old.message != found.message));
                *self.shared.lints.write() =
                    added.filter_map(|lint| notices::attribute(graph.nodes(), lint)).collect();
            }

            findings.diagnostics = map.relocate_all(reviewed);
        }
    }

    /// Reloads the running source with its newest imported definitions and `foreach` items.
    pub(super) async fn replan(&mut self) {
        let changed = std::mem::take(&mut self.needs_replan);
        let Some(source) = self.running.clone() else { return };
        self.wait_for_evaluations().await;
        match self.replace(source, LoadTrigger::Content).await {
            Ok(report) => {
                self.replan_error = None;
                self.clear_load_error();
                tracing::info!(components = report.components, "applied changed imports or foreach items");
            }
            Err(LoadError::Stopped) => {}
            Err(error) => {
                let reason = error.to_string();
                if self.replan_error.replace(reason.clone()).as_ref() != Some(&reason) {
                    tracing::error!(error = reason, "failed to fully apply changed imports or foreach items");
                }
                if error.is_applied() {
                    return;
                }
                for node in changed.iter().filter_map(|id| self.graph.get(id)) {
                    node.live.evaluation_failed(error.kind().error(&reason));
                    imports::report_status(node, SourceStatus::Rejected(reason.clone()));
                }
            }
        }
    }

    /// Clears the error of the last load, if it applied to the running configuration.
    fn clear_load_error(&self) {
        let is_cleared = self.shared.status.send_if_modified(|status| {
            let is_running = status.attempted_hash.is_some() && status.attempted_hash == status.running_hash;
            is_running && status.error.take().is_some()
        });
        if is_cleared {
            self.shared.metrics.record_successful_load();
        }
    }

    async fn replace(&mut self, source: Source, trigger: LoadTrigger) -> Result<LoadReport, LoadError> {
        let PlanOutcome { plan, rejected } = self.plan(&source).await?;
        let Plan { nodes, mut warnings, sources, secrets, files } = plan;
        let map = source.map().clone();
        let findings =
            |diagnostics| Findings { diagnostics: map.relocate_all(diagnostics), sources: sources.clone() };
        if trigger == LoadTrigger::Watch
            && let Some(file) = self.find_emptied_file(&source, &nodes)
        {
            return Err(LoadError::Emptied { file });
        }
        self.wait_for_reused_ids(&nodes).await;
        if !nodes.iter().any(|node| matches!(node.kind, Kind::Setting(Setting::Logging))) {
            self.evaluator.logging.set(&LoggingConfig::default());
        }
        let graph = Arc::new(Graph::from_plan(nodes, sources.clone(), secrets, &self.graph));
        let evaluator = self.evaluator.clone();
        let evaluated = graph.clone();
        let is_first = self.running.is_none();
        let load = if is_first { LoadKind::First } else { LoadKind::Subsequent };
        let GraphEvaluation { findings: evaluation_findings, updates, needs_replan, failed } = self
            .run_blocking(move || {
                // Collect the notices here, because that is slow for thousands of nodes.
                evaluated.notices();
                evaluator.evaluate_all(&evaluated, load)
            })
            .await?;
        let plan_warnings = warnings.clone();
        warnings.extend(evaluation_findings);
        warnings.sort_by_position();
        if warnings.has_errors() && is_first {
            return Err(LoadError::Rejected(findings(warnings)));
        }
        notices::log_added(self.graph.notices(), graph.notices());
        let components = graph.components().count();
        let removed = self.graph.removed_by(&graph);
        let removes_components = removed.iter().any(|node| matches!(node.kind, Kind::Component(_)));
        let update_count = updates.len();
        self.switch_graph(graph.clone(), removed, updates).await;
        self.running = Some(source);
        self.needs_replan.extend(needs_replan);
        self.imports.watch(files);
        self.imports.report_and_cache(&self.graph, &self.evaluator.storage, &failed);
        let deadline = Instant::now() + CONFIRM_TIMEOUT;
        let update_errors = if is_first { Diagnostics::new() } else { self.confirm(deadline).await };
        let may_have_freed_resources = removes_components || update_count > update_errors.len();
        warnings.extend(update_errors);
        if may_have_freed_resources && warnings.has_errors() && Instant::now() < deadline {
            // A removed or updated component may have held a resource that another one needs, such as a port.
            warnings = plan_warnings;
            warnings.extend(self.evaluate_again(graph).await?);
            warnings.extend(self.confirm(deadline).await);
        }
        self.notify_wired();
        // A busy component may apply its arguments after the deadline.
        if Instant::now() >= deadline {
            self.rewired = Some(Rewired::Overdue);
        }
        warnings.sort_by_position();
        if warnings.has_errors() {
            return Err(LoadError::Degraded(findings(warnings)));
        }
        match rejected {
            Some(rejected) => Err(LoadError::Degraded(rejected)),
            None => Ok(LoadReport { warnings: findings(warnings), components }),
        }
    }

    /// Retries the components that could not be built or updated.
    async fn evaluate_again(&self, graph: Arc<Graph>) -> Result<Diagnostics, LoadError> {
        let evaluator = self.evaluator.clone();
        let evaluated = graph.clone();
        let GraphEvaluation { findings, updates, .. } =
            self.run_blocking(move || evaluator.evaluate_all(&evaluated, LoadKind::Subsequent)).await?;
        self.start(&graph, updates);
        Ok(findings)
    }

    /// Starts the newly built components and delivers new arguments to the others.
    fn start(&self, graph: &Graph, updates: Vec<(Arc<Node>, Arc<dyn ErasedArguments>)>) {
        for node in graph.components() {
            node.live.start(&self.data, node.id.clone(), &self.evaluator.restarts);
        }
        for (node, arguments) in updates {
            node.live.send_arguments(arguments);
        }
    }

    /// Returns a file that still exists but has lost all of its components, unless they moved to another
    /// file.
    fn find_emptied_file(&self, source: &Source, nodes: &[PlannedNode]) -> Option<String> {
        // Count only top-level blocks, because those inside custom components may come from a library.
        let is_top_level = |kind: Kind, module: &Module| {
            matches!(kind, Kind::Component(_) | Kind::Custom | Kind::Foreach) && module.id().is_empty()
        };
        let has_components = |file: &str| {
            nodes.iter().any(|node| is_top_level(node.kind, &node.module) && **node.block.file() == *file)
        };
        let is_lost = |node: &&Arc<Node>| {
            let file = node.block.file();
            is_top_level(node.kind, &node.module)
                && source.texts().get(file).is_some()
                && !has_components(file)
                && !nodes.iter().any(|new| new.id == node.id)
        };
        self.graph.nodes().iter().find(is_lost).map(|node| node.block.file().to_string())
    }

    /// Runs blocking work outside the data path.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, LoadError> {
        // The work does not panic, so an error means that the data runtime is shutting down.
        self.data.spawn_blocking(work).await.map_err(|_| LoadError::Stopped)
    }

    /// Waits for removed components whose IDs are in use again, because two instances with the same ID must
    /// not run concurrently.
    async fn wait_for_reused_ids(&mut self, nodes: &[PlannedNode]) {
        self.removed.retain(|removed| !removed.drain.is_finished());
        let is_reused = |node: &&Arc<Node>| nodes.iter().any(|new| new.id == node.id);
        let tasks: Vec<(Arc<str>, Task)> = self
            .removed
            .iter()
            .flat_map(|removed| &removed.nodes)
            .filter(is_reused)
            .filter_map(|node| Some((node.id.clone(), node.live.stop(Stop::Removed)?)))
            .collect();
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

    /// Makes `graph` the running graph. Removed components without dependants stop first, which frees their
    /// resources, such as ports, for new components. Removed components that receive data stop last, once no
    /// sender references them.
    async fn switch_graph(
        &mut self,
        graph: Arc<Graph>,
        removed: Vec<Arc<Node>>,
        updates: Vec<(Arc<Node>, Arc<dyn ErasedArguments>)>,
    ) {
        let old = std::mem::replace(&mut self.graph, graph.clone());
        *self.shared.graph.write() = graph.clone();
        self.propagation.clear();
        self.removed_items.forget_returned(&graph);
        self.schedule_sweep();

        let (open_gate, gate) = oneshot::channel::<()>();
        let sources: Vec<Arc<Node>> =
            removed.iter().filter(|node| node.dependents.is_empty()).cloned().collect();
        self.remove(removed, gate);
        if timeout(HANDOVER_TIMEOUT, join_all(sources.iter().map(|node| node.live.resources_released())))
            .await
            .is_err()
        {
            tracing::warn!("removed components are slow to stop; starting new components anyway");
        }
        self.start(&graph, updates);
        drop(open_gate);
        // Dropping thousands of nodes is slow, so do it in the background.
        self.data.spawn_blocking(move || drop(old));
    }

    /// Stops components in the background. Dropping the gate's sender opens the gate.
    fn remove(&mut self, nodes: Vec<Arc<Node>>, gate: oneshot::Receiver<()>) {
        if nodes.is_empty() {
            return;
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
    }
}
