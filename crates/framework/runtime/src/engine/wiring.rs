//! Notifies the components when the paths between them may have changed.

use std::sync::Arc;

use super::Engine;
use crate::graph::Graph;

impl Engine {
    /// Notifies the components of the running graph, each before those that it sends to.
    pub(super) fn notify_wired(&self) {
        let controls = self.graph.nodes().iter().rev().filter_map(|node| node.live.control());
        controls.for_each(|control| control.notify_wired());
    }
}

/// Waits until the running components with a receiver have processed their updates. Cancel-safe.
pub(super) async fn outputs_applied(graph: Arc<Graph>) {
    for node in graph.components() {
        let control = node.live.control().filter(|control| control.has_receiver());
        let (Some(control), Some(task)) = (control, node.live.task()) else { continue };

        // A component that rejects its update keeps its outputs.
        tokio::select! {
            _ = control.applied() => {}
            () = task.finished() => {}
        }
    }
}
