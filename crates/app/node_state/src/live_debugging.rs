//! Admits the readers of telemetry.

use tokio::sync::Semaphore;

use crate::NodeState;

/// Limits the number of concurrent viewers.
pub static VIEWERS: Semaphore = Semaphore::const_new(20);

/// Admits a peer's request for telemetry. An authenticated peer has checked the right of its caller, but any
/// local user could join a cluster without a key.
pub fn require_trusted_peer(this_node: &NodeState, is_authenticated: bool) -> Result<(), String> {
    match this_node.controller.live_debugging() {
        Some(false) => Err(format!("live debugging is disabled on {}", this_node.name)),
        None if !is_authenticated => Err(format!(
            "the cluster has no key; send the request to {} itself, or set --cluster.key-file",
            this_node.name
        )),
        Some(true) | None => Ok(()),
    }
}
