//! Warns about a source that sends the same data from every node of a cluster, and runs the other lints that
//! apply only in a cluster.
//!
//! The components declare what replicas do with them ([`Replicas`]). A warning needs evidence: whatever may
//! differ between nodes, such as a variable in a selector, is assumed to restrict a source to its node.

mod external_labels;
mod input;
mod senders;
mod stateful;
mod writers;

use std::collections::HashSet;

use component::Replicas;
use syntax::Diagnostic;
use syntax::ast::{Body, Expr, ExprKind, File};

use super::{Component, Module};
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
    external_labels::lint(module, files, warnings);

    for source in &module.components {
        let warning = match environment.registration(&source.name).map(|registration| registration.replicas) {
            Some(Replicas::Clustered(_)) if source.nested("clustering").next().is_none() => {
                missing_block(source)
            }
            Some(Replicas::Unshared(_)) if !source.has_comment(files, ALLOW_DUPLICATES) => unshared(source),
            _ => continue,
        };

        if input::is_same_on_all_nodes(module, source, environment)
            && has_same_output(module, source, environment)
        {
            warnings.push(warning);
        }
    }
}

fn missing_block(source: &Component<'_>) -> Diagnostic {
    let message = format!(
        "{} has no `clustering` block, so every node of a cluster sends the same {}",
        source.id,
        items(source)
    );

    source.warning(message, "add `clustering { enabled = true }`, or `enabled = false` if this is intended")
}

fn unshared(source: &Component<'_>) -> Diagnostic {
    let message = format!(
        "{} reads a remote server and cannot share the work, so every node of a cluster sends the same {}",
        source.id,
        items(source)
    );
    let help = format!(
        "run it in a collector outside the cluster, or add the comment `// {ALLOW_DUPLICATES}` inside the block \
         if each node reaches its own server at this address"
    );

    source.warning(message, &help)
}

/// Returns the term for what a source sends.
fn items(source: &Component<'_>) -> &'static str {
    match source.name.split('.').next() {
        Some("prometheus") => "series",
        Some("loki") => "log lines",
        Some("pyroscope") => "profiles",
        _ => "data",
    }
}

/// Whether a source sends series. Nodes may scrape the same targets on purpose, each under its own label.
fn is_scrape(source: &Component<'_>) -> bool {
    source.is_one_of(&["prometheus."])
}

/// Whether the data of a source is sent, and without a label that distinguishes the series of the nodes.
fn has_same_output<'a>(module: &Module<'a>, source: &Component<'a>, environment: Environment) -> bool {
    if !is_scrape(source) {
        return source.outputs().iter().any(|output| !syntax::references(&output.value).is_empty());
    }

    let Some(pipeline) = downstream(module, source) else { return false };
    let is_writer =
        |component: &&Component<'_>| component.is_one_of(&["prometheus.remote_write", "otelcol.exporter."]);

    // A custom component or the argument of a module can lead to any labels.
    pipeline.iter().any(is_writer)
        && pipeline.iter().all(|component| {
            environment.registration(&component.name).is_some() && has_constant_labels(component.body())
        })
}

/// Returns `source` and all components that its data passes through, or `None` if any is unknown.
fn downstream<'m, 'a>(module: &'m Module<'a>, source: &'m Component<'a>) -> Option<Vec<&'m Component<'a>>> {
    module.follow(source, |component| {
        component.outputs().iter().flat_map(|output| syntax::references(&output.value)).collect()
    })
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
