//! Applies a source completely, or not at all: plans it, evaluates it and switches to its graph.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::SystemTime;

use syntax::{Diagnostics, Severity};

use super::blame::{Blame, Responsibility, dependents_of};
use super::planning::PlanOutcome;
use super::{Engine, LoadTrigger};
use crate::error::{Findings, LoadError, LoadReport};
use crate::failure::{self, Failure};
use crate::graph::{Graph, Node};
use crate::module::Module;
use crate::notices;
use crate::plan::{Kind, Plan, PlannedNode};
use crate::source::Source;
use crate::status::{Change, full_hash};

impl Engine {
    /// Replaces the running configuration. If only a changed local module fails, its running version stays.
    pub(super) async fn replace(
        &mut self,
        source: Source,
        trigger: LoadTrigger,
    ) -> Result<LoadReport, LoadError> {
        let planned = self.plan(&source, &HashSet::new()).await?;
        self.read_imports(&planned.plan.files);
        if trigger == LoadTrigger::Watch
            && let Some(file) = self.find_emptied_file(&source, &planned.plan.nodes)
        {
            return Err(LoadError::Emptied { file });
        }

        // A module that only now fails may belong to an edit of the source, which must not run without it.
        let is_edited = self.running.as_ref().is_some_and(|running| running.hash() != source.hash());
        let is_part_of_edit =
            |id: &str| is_edited && self.graph.get(id).is_none_or(|old| old.rejection.is_none());
        if let Some(rejected) = &planned.rejected
            && local_imports(&planned.plan).any(|node| node.rejection.is_some() && is_part_of_edit(&node.id))
        {
            return Err(LoadError::Rejected(rejected.clone()));
        }

        let changed = self.changed_modules(&planned.plan);
        let may_keep_modules = !changed.is_empty() && !changed.iter().any(|id| is_part_of_edit(id));
        let responsibility = match trigger {
            _ if self.running.is_none() => Responsibility::Nothing,
            LoadTrigger::User | LoadTrigger::Watch => Responsibility::Everything,
            LoadTrigger::Content if changed.is_empty() => Responsibility::Nothing,
            LoadTrigger::Content => Responsibility::LocalBlocks,
        };

        let files = planned.plan.files.clone();
        let findings = match self.apply(&source, planned, responsibility, trigger).await {
            Err(LoadError::Rejected(findings)) if may_keep_modules => findings,
            outcome => return outcome,
        };

        let mut planned = self.plan(&source, &changed).await?;
        let reason: Arc<str> = findings.to_string().into();
        for node in planned.plan.nodes.iter_mut().filter(|node| changed.contains(&node.id)) {
            node.rejection = Some(reason.clone());
        }
        planned.plan.files = files;
        planned.rejected = Some(findings);

        let responsibility =
            if trigger == LoadTrigger::Content { Responsibility::Nothing } else { responsibility };
        self.apply(&source, planned, responsibility, trigger).await
    }

    /// Returns the IDs of the local imports whose content differs from the running one.
    fn changed_modules(&self, plan: &Plan) -> HashSet<Arc<str>> {
        let is_changed = |node: &&PlannedNode| {
            let running = self.graph.get(&node.id).and_then(|old| old.content.as_ref());
            running.zip(node.content.as_ref()).is_some_and(|(old, new)| !new.is_same_as(old))
        };
        local_imports(plan).filter(is_changed).map(|node| node.id.clone()).collect()
    }

    async fn apply(
        &mut self,
        source: &Source,
        PlanOutcome { plan, rejected }: PlanOutcome,
        responsibility: Responsibility,
        trigger: LoadTrigger,
    ) -> Result<LoadReport, LoadError> {
        let has_rejected_file = local_imports(&plan).any(|node| node.rejection.is_some());
        let Plan { mut nodes, mut warnings, sources, secrets, files } = plan;
        let findings =
            |diagnostics| Findings { diagnostics: source.relocate(diagnostics), sources: sources.clone() };
        let blame = Blame::new(&self.graph, responsibility);

        let errors = blame.unset_variables(&nodes);
        if !errors.is_empty() {
            return Err(LoadError::Rejected(findings(errors)));
        }

        self.wait_for_reused_ids(&nodes).await;
        blame.detach_unbuilt(&mut nodes);
        let graph = Arc::new(Graph::from_plan(nodes, sources.clone(), secrets, &self.graph));
        let previous = self.graph.clone();
        let is_edit = responsibility != Responsibility::Nothing
            || full_hash(source, &graph) != full_hash(source, &previous);
        let targets_before = self.shared.target_counter.get().filter(|_| is_edit).map(|count| count());

        let mut evaluation = self.evaluate(&graph, Some(&blame)).await?;
        warnings.extend(std::mem::take(&mut evaluation.warnings));
        let is_first = self.running.is_none();
        if is_first {
            // Errors in content from a server do not prevent the start.
            let severity = |failure: &Failure| failure.node.module.origin.as_ref().map(|_| Severity::Warning);
            warnings.extend(failure::report(&evaluation.failures, severity));
            warnings.sort_by_position();
            if warnings.has_errors() {
                return Err(LoadError::Rejected(findings(warnings)));
            }
        }

        let removed = previous.removed_by(&graph);
        let errors = blame.before_switch(&graph, &evaluation, &removed);
        if !errors.is_empty() {
            self.discard(&graph, evaluation).await?;
            return Err(LoadError::Rejected(findings(errors)));
        }

        let updated: HashSet<Arc<str>> = evaluation.updates.iter().map(|(node, _)| node.id.clone()).collect();
        let mut switch = self.switch(graph.clone(), evaluation, Some(&blame)).await?;
        let errors = blame.after_switch(&graph, &switch.failures);
        if !errors.is_empty() {
            self.retry.switched_back();
            self.switch_back(switch, previous).await?;
            return Err(LoadError::Rejected(findings(errors)));
        }

        self.complete(&mut switch).await?;
        if !is_first {
            warnings.extend(blame.remaining(&switch.failures));
        }
        log_missing(&switch.failures);
        let failed = failed_imports(&switch.failures);
        drop(switch);
        self.notify_wired();
        notices::log_added(previous.notices(), graph.notices());
        self.imports.watch(files);
        self.imports.report_and_cache(&graph, &self.evaluator.storage, &failed);

        let change = (is_edit && !is_first).then(|| Change {
            targets_before: targets_before.unwrap_or_default(),
            ..compare(&previous, &graph, &updated)
        });
        self.set_running(source, change, trigger);
        self.data.spawn_blocking(move || drop((previous, removed)));

        match rejected {
            Some(rejected)
                if !warnings.has_errors() && (has_rejected_file || trigger == LoadTrigger::Content) =>
            {
                return Err(LoadError::Degraded(rejected));
            }
            Some(rejected) => warnings.extend(as_warnings(rejected.diagnostics)),
            None => {}
        }
        warnings.sort_by_position();
        if warnings.has_errors() {
            return Err(LoadError::Degraded(findings(warnings)));
        }
        Ok(LoadReport { warnings: findings(warnings), components: graph.components().count() })
    }

    /// Returns a file that still exists but has lost all of its components, unless they moved to another
    /// file.
    fn find_emptied_file(&self, source: &Source, nodes: &[PlannedNode]) -> Option<String> {
        // Count only top-level blocks, because those inside custom components may come from a library.
        let is_top_level = |kind: Kind, module: &Module| {
            matches!(kind, Kind::Component(_) | Kind::Custom | Kind::Foreach) && module.id().is_empty()
        };
        let top_level = nodes.iter().filter(|node| is_top_level(node.kind, &node.module));
        let (files, ids): (HashSet<_>, HashSet<_>) =
            top_level.map(|node| (node.block.file(), &node.id)).unzip();

        let is_lost = |node: &&Arc<Node>| {
            let file = node.block.file();
            is_top_level(node.kind, &node.module)
                && source.texts().get(file).is_some()
                && !files.contains(file)
                && !ids.contains(&node.id)
        };
        self.graph.nodes().iter().find(is_lost).map(|node| node.block.file().to_string())
    }
}

/// Iterates over the imports whose content is in the user's own files.
fn local_imports(plan: &Plan) -> impl Iterator<Item = &PlannedNode> {
    plan.nodes.iter().filter(|node| is_local_import(node.kind, node.is_static, &node.module))
}

pub(super) fn is_local_import(kind: Kind, is_static: bool, module: &Module) -> bool {
    matches!(kind, Kind::Import(_)) && is_static && module.origin.is_none()
}

/// Logs the components that are missing without an error, which nothing else reports.
fn log_missing(failures: &[Failure]) {
    for Failure { node, reason, findings, .. } in failures {
        if matches!(node.kind, Kind::Component(_)) && !findings.has_errors() && node.live.control().is_none()
        {
            tracing::error!(component_id = &*node.id, error = reason, "component is not running");
        }
    }
}

pub(super) fn as_warnings(findings: Diagnostics) -> impl Iterator<Item = syntax::Diagnostic> {
    findings.into_iter().map(|finding| syntax::Diagnostic { severity: Severity::Warning, ..finding })
}

/// Returns the first failure in the content of each import component, by import ID.
fn failed_imports(failures: &[Failure]) -> HashMap<Arc<str>, String> {
    let with_origin = |failure: &Failure| Some((failure.node.module.origin.clone()?, failure.reason.clone()));
    failures.iter().rev().filter_map(with_origin).collect()
}

/// Describes a switch that has sent new arguments to the `updated` components.
fn compare(previous: &Graph, graph: &Graph, updated: &HashSet<Arc<str>>) -> Change {
    let ids = |graph: &Graph, is_selected: &dyn Fn(&str) -> bool| {
        graph.components().map(|node| node.id.clone()).filter(|id| is_selected(id)).collect()
    };
    let is_edited = |id: &str| updated.contains(id) || previous.get(id).is_none();
    let dependents = dependents_of(graph, |node| is_edited(&node.id));

    Change {
        at: SystemTime::now(),
        added: ids(graph, &|id| previous.get(id).is_none()),
        changed: ids(graph, &|id| updated.contains(id)),
        removed: ids(previous, &|id| graph.get(id).is_none()),
        affected: ids(graph, &|id| is_edited(id) || dependents.contains(id)),
        targets_before: HashMap::new(),
    }
}
