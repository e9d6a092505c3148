//! Warns about a source that the nodes of a cluster cannot share, and runs the other lints that apply only in a
//! cluster.
//!
//! The components declare what replicas do with them ([`Replicas`]). A warning needs evidence: whatever may
//! differ between nodes, such as a variable in an address, is assumed to restrict a source to its node.

mod senders;
mod stateful;
mod writers;

use std::collections::HashSet;

use component::{Input, Replicas, may_be_own_host};
use syntax::Diagnostic;
use syntax::ast::{Body, Expr, ExprKind, File};

use super::{Component, Module};
use crate::replica_label::{is_clustered, names_node};
use crate::{Deployment, Environment, string_attribute};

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

    for source in &module.components {
        let replicas = environment.registration(&source.name).map(|registration| registration.replicas);
        let Some(Replicas::Unshared(Input::Address(argument))) = replicas else { continue };

        let is_remote =
            string_attribute(source.body(), argument).is_some_and(|(_, host)| !may_be_own_host(&host));
        let has_output = source.outputs().iter().any(|output| !syntax::references(&output.value).is_empty());
        if is_remote && has_output && !source.has_comment(files, ALLOW_DUPLICATES) {
            warnings.push(unshared(source));
        }
    }
}

fn unshared(source: &Component<'_>) -> Diagnostic {
    let message = format!(
        "{} reads a remote server and cannot share the work, so every node of a cluster sends the same data",
        source.id
    );
    let help = format!(
        "run it in a collector outside the cluster, or add the comment `// {ALLOW_DUPLICATES}` inside the block \
         if each node reaches its own server at this address"
    );

    source.warning(message, &help)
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
