//! The pods of the simulated cluster, as a function of time. Those in the same position on all nodes form a
//! Deployment.

use std::time::Duration;

use loadtest::pages::{Pod, mix};

pub(super) const NODES: u64 = 40;
pub(super) const PODS_PER_NODE: u64 = 40;
/// Each node replaces one random pod in this time.
const REPLACEMENT_PERIOD_MS: u64 = 30_000;

/// Returns the pod of a Deployment that runs on `node` after `elapsed`.
pub(super) fn pod_at(node: u64, deployment: u64, elapsed: Duration) -> Pod {
    let offset_ms = node * REPLACEMENT_PERIOD_MS / NODES;
    let rounds = (elapsed.as_millis() as u64 + offset_ms) / REPLACEMENT_PERIOD_MS;

    let is_replaced = |round: &u64| mix(node, *round) % PODS_PER_NODE == deployment;
    Pod { node, deployment, generation: (1..=rounds).rfind(is_replaced).unwrap_or(0) }
}

pub(super) fn pods_on(node: u64, elapsed: Duration) -> impl Iterator<Item = Pod> {
    (0..PODS_PER_NODE).map(move |deployment| pod_at(node, deployment, elapsed))
}
