//! Runs the lints that apply only in a cluster.
//!
//! The components declare what replicas do with them ([`component::Replicas`]). A warning needs evidence: whatever may
//! differ between nodes, such as a variable in an address, is assumed to restrict a source to its node.

mod senders;
mod stateful;
mod writers;

use std::collections::HashSet;

use syntax::Diagnostic;
use syntax::ast::{Body, Expr, ExprKind, File};

use super::Module;
use crate::replica_label::{is_clustered, names_node};
use crate::{Deployment, Environment};

/// The comment that exempts a component from these warnings, also if it has no `clustering` block to disable.
const ALLOW_DUPLICATES: &str = "collector:allow-duplicates";
/// External labels that describe a whole cluster, also if their value comes from a variable.
const SHARED_LABELS: [&str; 4] = ["cluster", "env", "environment", "k8s_cluster_name"];

pub(super) fn lint(
    module: &Module<'_>,
    files: &[&File],
    environment: Environment,
    warnings: &mut Vec<Diagnostic>,
) {
    if environment.deployment == Deployment::Unknown
        && !module.components.iter().any(|component| is_clustered(component.block))
    {
        return;
    }

    stateful::lint(module, files, environment, warnings);
    writers::lint(module, files, environment, warnings);
}

/// Whether the external labels and the relabeling rules are the same on all nodes. The URL and the
/// credentials of an endpoint do not count, because they often come from variables that all nodes share.
fn has_constant_labels(body: &Body) -> bool {
    let is_literal = |expr: &Expr| syntax::references(expr).is_empty();
    let is_constant = |labels: &Expr| match &labels.kind {
        ExprKind::Object(labels) => labels.iter().all(|label| {
            is_literal(&label.value) || SHARED_LABELS.contains(&&*label.key.name) && !names_node(&label.value)
        }),
        _ => is_literal(labels),
    };

    body.attribute("external_labels").is_none_or(|labels| is_constant(&labels.value))
        && body.blocks().all(|block| match block.full_name().as_str() {
            "rule" | "write_relabel_config" => syntax::references_in_body(&block.body).is_empty(),
            _ => has_constant_labels(&block.body),
        })
}

/// Returns the last part of the name of each block in the files and their modules. A `declare` block that
/// has none of these as its label is never instantiated.
pub(super) fn instantiated_names(files: &[&File]) -> HashSet<String> {
    let mut names = HashSet::new();
    let mut pending: Vec<&Body> = files.iter().map(|file| &file.body).collect();

    while let Some(body) = pending.pop() {
        for block in body.blocks() {
            names.extend(block.name.last().map(|part| part.name.to_string()));
            if super::is_module(block) {
                pending.push(&block.body);
            }
        }
    }
    names
}
