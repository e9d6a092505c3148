//! Notifies the components when the paths between them may have changed.

use std::sync::Arc;

use tokio::time::Instant;

use super::Engine;
use super::confirm::CONFIRM_TIMEOUT;
use crate::graph::Graph;

/// A change of the paths that is not complete yet. The components are notified when it is.
#[derive(Clone, Copy)]
pub(super) enum Rewired {
    /// They are also notified at this time, so that one busy component does not hold up the others.
    Due(Instant),
    /// That time has passed.
    Overdue,
}

impl Rewired {
    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            Self::Due(deadline) => Some(deadline),
            Self::Overdue => None,
        }
    }
}

impl Engine {
    pub(super) fn mark_rewired(&mut self) {
        let earlier = self.rewired.and_then(Rewired::deadline);
        self.rewired = Some(Rewired::Due(earlier.unwrap_or_else(|| Instant::now() + CONFIRM_TIMEOUT)));
    }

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
