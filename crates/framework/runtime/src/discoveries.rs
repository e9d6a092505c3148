//! Finds the discovery components that clustered components depend on, and whether they have a result.

use std::collections::{BTreeSet, HashSet};

use component::{Health, HealthState, Replicas};
use syntax::{Statement, Value};

use crate::graph::{Graph, Node};
use crate::plan::Kind;

/// A discovery component whose last refresh failed, or whose first refresh has not finished.
#[derive(Clone, Debug)]
pub struct PendingDiscovery {
    /// The component's global ID.
    pub id: String,
    /// The component's health: unknown during the first refresh, unhealthy after a failure.
    pub health: Health,
    /// The number of targets that it exports nevertheless.
    pub target_count: usize,
    /// Whether a component with `clustering` enabled needs it. Otherwise, other nodes may have no use for
    /// this node's result, and a failure may be particular to this node's host.
    pub is_required: bool,
}

/// Returns the pending discoveries that a component which shares work refers to, directly or through other blocks.
pub(crate) fn pending(graph: &Graph) -> Vec<PendingDiscovery> {
    // The check for clustering copies targets, and this function is polled.
    let is_pending = |node: &Node| is_discovery(node) && node.live.health().state != HealthState::Healthy;
    if !graph.nodes().iter().any(|node| is_pending(node)) {
        return Vec::new();
    }

    let required: HashSet<&str> = needed_by_cluster(graph).iter().map(|node| &*node.id).collect();
    let describe = |node: &Node| PendingDiscovery {
        is_required: required.contains(&*node.id),
        id: node.id.to_string(),
        health: node.live.health(),
        target_count: target_count(node),
    };
    needed_by(graph, shares_work).into_iter().filter(|node| is_pending(node)).map(describe).collect()
}

/// Returns the clustered components and the blocks that they refer to, in evaluation order.
pub(crate) fn needed_by_cluster(graph: &Graph) -> Vec<&Node> {
    needed_by(graph, is_clustered)
}

fn needed_by(graph: &Graph, is_selected: fn(&Node) -> bool) -> Vec<&Node> {
    let mut referenced: HashSet<&str> = HashSet::new();
    let mut needed = Vec::new();

    // In reverse evaluation order, each node comes before its dependencies.
    for node in graph.nodes().iter().rev() {
        if referenced.contains(&*node.id) || is_selected(node) {
            referenced.extend(node.dependencies.iter().map(|dependency| &*dependency.id));
            needed.push(&**node);
        }
    }

    needed.reverse();
    needed
}

/// Returns the clustered components among `sources` and those that depend on them. Without the block, a
/// component may have targets that no peer has, so it must keep claiming them.
pub(crate) fn clustered_dependents(graph: &Graph, sources: &[&str]) -> BTreeSet<String> {
    let mut affected: HashSet<&str> = sources.iter().copied().collect();
    let mut clustered = BTreeSet::new();

    // In evaluation order, each node comes after its dependencies.
    for node in graph.nodes() {
        if node.dependencies.iter().any(|dependency| affected.contains(&*dependency.id)) {
            affected.insert(&node.id);
        }
        if affected.contains(&*node.id) && is_clustered(node) {
            clustered.insert(node.id.to_string());
        }
    }
    clustered
}

fn is_discovery(node: &Node) -> bool {
    let Kind::Component(registration) = node.kind else { return false };
    match registration.name {
        "discovery.relabel" => false,
        "local.file_match" => true,
        name => name.starts_with("discovery."),
    }
}

/// Whether the node is clustered, or is a source that may share its targets without a `clustering` block.
fn shares_work(node: &Node) -> bool {
    let is_source = matches!(node.kind, Kind::Component(registration)
        if matches!(registration.replicas, Replicas::Clustered(_)));

    is_source && !has_clustering_block(node) || is_clustered(node)
}

fn has_clustering_block(node: &Node) -> bool {
    node.block.body.blocks().any(|block| block.full_name() == "clustering")
}

/// Whether the node enables `clustering`. A `foreach` always counts, because its components do not exist until
/// its collection is known.
fn is_clustered(node: &Node) -> bool {
    match node.kind {
        Kind::Foreach => true,
        // The syntax tree is checked first, because converting arguments copies their targets.
        Kind::Component(_) if has_clustering_block(node) => {
            node.live.arguments().is_none_or(|arguments| enables_clustering(&arguments.to_body()))
        }
        _ => false,
    }
}

fn enables_clustering(arguments: &[Statement]) -> bool {
    let is_enabled = |statement: &Statement| match statement {
        Statement::Attribute { name, value: Value::Bool(enabled) } => name == "enabled" && *enabled,
        _ => false,
    };
    arguments.iter().any(|statement| match statement {
        Statement::Block { name, body, .. } => name == "clustering" && body.iter().any(is_enabled),
        Statement::Attribute { .. } => false,
    })
}

fn target_count(node: &Node) -> usize {
    let exports = node.live.exports().and_then(|exports| exports.to_object());
    match exports.as_ref().and_then(|exports| exports.get("targets")) {
        Some(Value::Array(target_count)) => target_count.len(),
        _ => 0,
    }
}
