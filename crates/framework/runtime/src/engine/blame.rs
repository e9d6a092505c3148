//! Decides which failures reject a reload
//! (`docs/development/design/configuration.md#validation-before-a-load`).

use std::collections::HashSet;
use std::sync::Arc;

use component::ErrorKind;
use syntax::{Diagnostic, Diagnostics, Severity};

use crate::evaluate::GraphEvaluation;
use crate::failure::{self, FailedStep, Failure};
use crate::graph::{Graph, Node};
use crate::module::Module;
use crate::plan::{FindingCollector, Kind, PlannedNode};
use crate::setting::HTTP;

/// The names under which components export their receivers.
const RECEIVER_EXPORTS: [&str; 2] = ["receiver", "input"];

/// The blocks whose failure rejects a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Responsibility {
    /// None. Content from a server and `foreach` items run as far as they can.
    Nothing,
    /// Those that only local files define.
    LocalBlocks,
    /// All.
    Everything,
}

/// Compares the failures of a load with the state before it.
#[derive(Clone)]
pub(super) struct Blame {
    responsibility: Responsibility,
    /// The blocks that were broken before.
    broken: HashSet<Arc<str>>,
}

impl Blame {
    pub fn new(running: &Graph, responsibility: Responsibility) -> Self {
        let broken = running.nodes().iter().filter(|node| node.live.is_broken());
        Self { responsibility, broken: broken.map(|node| node.id.clone()).collect() }
    }

    fn covers(&self, id: &str, module: &Module) -> bool {
        let is_responsible = match self.responsibility {
            Responsibility::Nothing => false,
            Responsibility::LocalBlocks => module.origin.is_none() && !module.has_dynamic_values,
            Responsibility::Everything => true,
        };
        is_responsible && !self.broken.contains(id)
    }

    /// Whether the load is responsible for a failure.
    pub fn may_reject(&self, failure: &Failure) -> bool {
        self.covers(&failure.node.id, &failure.node.module)
    }

    /// Returns the errors of the blocks that need an unset variable. These are known before any build.
    pub fn unset_variables(&self, nodes: &[PlannedNode]) -> Diagnostics {
        let mut collector = FindingCollector::default();
        for node in nodes.iter().filter(|node| self.covers(&node.id, &node.module)) {
            let findings = node.unset_variables.iter().cloned();
            collector
                .add(&node.scope, findings.map(|found| Diagnostic { severity: Severity::Error, ..found }));
        }
        collector.finish()
    }

    /// Gives each edited component that was never built a state of its own, so that a rejection discards it.
    pub fn detach_unbuilt(&self, nodes: &mut [PlannedNode]) {
        if self.responsibility == Responsibility::Nothing {
            return;
        }
        // Discarding an `http` block would open the listener.
        let is_edited = |node: &&mut PlannedNode| {
            matches!(node.kind, Kind::Component(_)) && !node.is_unchanged && *node.id != *HTTP
        };
        for node in nodes.iter_mut().filter(is_edited).filter(|node| self.broken.contains(&node.id)) {
            node.live.take_if(|live| live.control().is_none());
        }
    }

    /// Returns the errors that reject the load, unless switching to the new graph might resolve them all.
    pub fn before_switch(
        &self,
        graph: &Graph,
        evaluation: &GraphEvaluation,
        removed: &[Arc<Node>],
    ) -> Diagnostics {
        if evaluation.failures.is_empty() {
            return Diagnostics::new();
        }

        let updated: HashSet<&str> = evaluation.updates.iter().map(|(node, _)| &*node.id).collect();
        let has_outdated_input = dependents_of(graph, |node| updated.contains(&*node.id));
        let may_free_resource =
            !updated.is_empty() || removed.iter().any(|node| node.live.control().is_some());

        let is_certain = |failure: &&Failure| match failure.step {
            _ if has_outdated_input.contains(&*failure.node.id) => false,
            FailedStep::Build => {
                let kind = failure.findings.error_kind();
                !may_free_resource || matches!(kind, ErrorKind::FileNotFound | ErrorKind::PermissionDenied)
            }
            // A block that was not built for a reason of its own decides.
            FailedStep::Dependency => graph
                .exports_for(&failure.node)
                .is_err_and(|missing| self.broken.contains(missing.id()) && !may_free_resource),
            FailedStep::Arguments | FailedStep::Update | FailedStep::Confirmation => true,
        };

        let covered = |failure: &&Failure| self.may_reject(failure);
        errors(&Vec::from_iter(evaluation.failures.iter().filter(covered).filter(is_certain)))
    }

    /// Returns the errors that reject the load, given the failures that remain after the switch.
    pub fn after_switch(&self, graph: &Graph, failures: &[Failure]) -> Diagnostics {
        if failures.is_empty() {
            return Diagnostics::new();
        }

        // The edit may be right for the content that a server has yet to return.
        let is_fetching = |node: &Node| {
            node.live.is_awaiting_exports()
                && node.live.control().is_some_and(|control| control.defers_exports())
        };
        let has_outdated_input = dependents_of(graph, is_fetching);

        let is_blamed = |Failure { node, step, .. }: &&Failure| {
            *step != FailedStep::Confirmation
                && self.covers(&node.id, &node.module)
                && !has_outdated_input.contains(&*node.id)
        };
        errors(&Vec::from_iter(failures.iter().filter(is_blamed)))
    }

    /// Returns the findings for the failures of a load that was not rejected.
    pub fn remaining(&self, failures: &[Failure]) -> Diagnostics {
        failure::report(failures, |failure| match failure.step {
            // A user who has changed a password must not assume that the old one is revoked.
            _ if *failure.node.id == *HTTP && failure.node.live.control().is_some() => Some(Severity::Error),
            FailedStep::Confirmation => None,
            _ => (self.responsibility != Responsibility::Nothing).then_some(Severity::Warning),
        })
    }
}

fn errors(failures: &[&Failure]) -> Diagnostics {
    let errors = failure::report(failures.iter().copied(), |_| Some(Severity::Error));
    if !errors.is_empty() {
        return errors;
    }

    // The only cause is a reference to a component that was broken before.
    let at_block = |Failure { node, reason, .. }: &&Failure| {
        Diagnostic::error(node.block.file(), node.block.header_span(), format!("{} {reason}", node.id))
    };
    failures.iter().map(at_block).collect()
}

pub(super) fn has_receiver(node: &Node) -> bool {
    node.live.control().is_some_and(|control| control.has_receiver())
}

/// Returns the IDs of the nodes that use a value of a selected node, directly or not. A receiver does not count,
/// because it outlasts updates.
pub(super) fn dependents_of(graph: &Graph, is_selected: impl Fn(&Node) -> bool) -> HashSet<&str> {
    let is_receiver =
        |path: &Vec<String>| path.first().is_some_and(|export| RECEIVER_EXPORTS.contains(&&**export));
    let mut dependents = HashSet::new();

    for node in graph.nodes() {
        let mut values =
            node.dependencies.iter().filter(|dependency| !dependency.fields.iter().all(is_receiver));
        if values.any(|used| {
            dependents.contains(&*used.id) || graph.get(&used.id).is_some_and(|used| is_selected(used))
        }) {
            dependents.insert(&*node.id);
        }
    }
    dependents
}
