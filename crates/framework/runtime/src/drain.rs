//! Stops components from sources to sinks within a single deadline. A component stops before those that it
//! references, so they can still accept its final data.

use std::collections::{BTreeMap, HashSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use component::Stop;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until, timeout};

use crate::graph::Node;
use crate::live::Task;

/// How long to wait for an aborted run loop, which stops at its next await point.
const ABORT_GRACE: Duration = Duration::from_secs(1);

/// Stops each of `nodes` as soon as its dependants among them have finished. Nodes that have any dependants,
/// in `nodes` or not, also wait for `gate`.
///
/// After four fifths of the time, all remaining nodes are stopped so that they have time to flush. Nodes that
/// are still running at `deadline` are aborted, and their IDs are returned.
pub(crate) async fn drain(
    nodes: Vec<Arc<Node>>,
    reason: Stop,
    deadline: Instant,
    gate: impl Future<Output = ()>,
) -> Vec<String> {
    let force_stop_at = deadline - deadline.saturating_duration_since(Instant::now()) / 5;
    let mut state = DrainState::new(nodes, reason);
    let mut stopping_tasks = FuturesUnordered::new();
    let mut gate = pin!(gate);
    let (mut gated, mut forced) = (true, false);
    loop {
        stopping_tasks.extend(state.signal_unblocked());
        if state.remaining.is_empty() {
            return Vec::new();
        }
        tokio::select! {
            () = &mut gate, if gated => {
                gated = false;
                state.pass_gate();
            }
            Some(id) = stopping_tasks.next() => state.finished(&id),
            () = sleep_until(force_stop_at), if !forced => {
                forced = true;
                state.unblock_all();
            }
            () = sleep_until(deadline) => return state.abort().await,
        }
    }
}

/// Aborts a run loop and waits for it to end. Returns false if it does not end in time.
pub(crate) async fn abort(task: Task) -> bool {
    task.abort();
    timeout(ABORT_GRACE, task.finished()).await.is_ok()
}

struct DrainState {
    reason: Stop,
    /// The nodes that have not finished.
    remaining: BTreeMap<Arc<str>, StoppingNode>,
}

struct StoppingNode {
    node: Arc<Node>,
    /// The number of dependants that must finish before this node is stopped, plus one for the gate.
    blockers: usize,
    signaled: bool,
}

impl DrainState {
    fn new(nodes: Vec<Arc<Node>>, reason: Stop) -> Self {
        let ids: HashSet<&Arc<str>> = nodes.iter().map(|node| &node.id).collect();
        let blockers = |node: &Node| {
            let pending_dependents =
                node.dependents.iter().filter(|dependent| ids.contains(dependent)).count();
            pending_dependents + usize::from(!node.dependents.is_empty())
        };
        let remaining = nodes.iter().map(|node| {
            (node.id.clone(), StoppingNode { node: node.clone(), blockers: blockers(node), signaled: false })
        });
        Self { reason, remaining: remaining.collect() }
    }

    /// Signals all unblocked nodes to stop. Each returned future completes when its node has finished.
    fn signal_unblocked(&mut self) -> Vec<impl Future<Output = Arc<str>> + use<>> {
        let unblocked =
            self.remaining.iter_mut().filter(|(_, stopping)| stopping.blockers == 0 && !stopping.signaled);
        let signaled = unblocked.map(|(id, stopping)| {
            stopping.signaled = true;
            let id = id.clone();
            let task = stopping.node.live.stop(self.reason);
            async move {
                if let Some(task) = task {
                    task.finished().await;
                }
                id
            }
        });
        signaled.collect()
    }

    fn finished(&mut self, id: &str) {
        let Some(stopped) = self.remaining.remove(id) else { return };
        for dependency in &stopped.node.dependencies {
            if let Some(next) = self.remaining.get_mut(&dependency.id) {
                next.blockers = next.blockers.saturating_sub(1);
            }
        }
    }

    fn pass_gate(&mut self) {
        for stopping in self.remaining.values_mut().filter(|stopping| !stopping.node.dependents.is_empty()) {
            stopping.blockers = stopping.blockers.saturating_sub(1);
        }
    }

    fn unblock_all(&mut self) {
        self.remaining.values_mut().for_each(|stopping| stopping.blockers = 0);
    }

    async fn abort(self) -> Vec<String> {
        let mut ids = Vec::new();
        for (id, stopping) in self.remaining {
            ids.push(id.to_string());
            if let Some(task) = stopping.node.live.task() {
                abort(task).await;
            }
        }
        ids
    }
}
