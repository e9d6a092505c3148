//! Executes scenario steps.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::EngineError;
use super::config::refresh;
use super::environment::TestEnvironment;
use super::timeline::{CheckpointKind, StepResult};
use crate::clock::{millis, now_ms};
use crate::local_cluster::{ActiveTarget, Node, PartitionMode, State};
use crate::scenario::{Action, ConfigChange, NodeSelection, ReceiverFault, TargetChange};
use crate::scheduler;
use crate::targets::Targets;

/// The indices of the nodes that a step affects.
pub(super) type NodeIndices = Vec<usize>;

impl TestEnvironment {
    /// Selects the nodes for a step and records the state immediately before it.
    pub(super) async fn begin_step(&self, number: usize) -> Result<NodeIndices, EngineError> {
        let action = &self.scenario.steps[number].action;
        let indices = self.select_nodes(number, action)?;
        let share = if action.is_fault() { Some(self.targets_of(&indices).await) } else { None };
        let nodes = indices.iter().map(|index| format!("node-{}", index + 1)).collect();
        self.mark(CheckpointKind::Step(number));
        self.timeline
            .begin(number, StepResult { at_ms: now_ms(), nodes, affected_targets: share, took: None });
        Ok(indices)
    }

    fn select_nodes(&self, number: usize, action: &Action) -> Result<NodeIndices, EngineError> {
        let selection = match action {
            Action::Leave(selection)
            | Action::Kill(selection)
            | Action::Pause(selection, _)
            | Action::Partition(selection, ..) => *selection,
            Action::Restart(Some(node), _) => NodeSelection::one(*node),
            Action::Restart(None, _) | Action::Configure(..) => return Ok(self.running()),
            Action::Start(number) => return Ok(vec![number - 1]),
            Action::Join(_) | Action::Receiver(..) | Action::Targets(_) => return Ok(Vec::new()),
        };
        let mut running: Vec<usize> = self.running().iter().map(|index| index + 1).collect();
        let seed = self.scenario.load.seed.unwrap_or(1);
        let mut indices = Vec::new();
        for position in 0..selection.count {
            let chosen = selection.node.select(&running, seed, (number as u64) << 16 | position as u64);
            let not_running =
                || EngineError::NodeNotRunning { action: action.keyword(), selector: selection.node };
            indices.push(running.remove(chosen.ok_or_else(not_running)?) - 1);
        }
        Ok(indices)
    }

    /// Returns the indices of the running nodes, in join order.
    fn running(&self) -> NodeIndices {
        let nodes = self.cluster.nodes();
        nodes
            .iter()
            .enumerate()
            .filter(|(_, node)| node.state() == State::Running)
            .map(|(index, _)| index)
            .collect()
    }

    /// Queries the nodes for their targets. Uses the last known targets of a node that does not respond.
    async fn targets_of(&self, indices: &NodeIndices) -> HashSet<String> {
        let mut instances = HashSet::new();
        for node in self.nodes(indices) {
            match node.targets().await {
                Ok(targets) => instances.extend(targets.iter().filter_map(ActiveTarget::instance)),
                Err(_) => instances.extend(self.monitor.lock().targets_owned_by(node.name())),
            }
        }
        instances
    }

    fn nodes(&self, indices: &NodeIndices) -> Vec<Arc<Node>> {
        indices.iter().filter_map(|index| self.cluster.node(*index).ok()).collect()
    }

    /// Executes a step and records its duration.
    pub(super) async fn execute_step(&self, number: usize, indices: NodeIndices) -> Result<(), EngineError> {
        let started = Instant::now();
        let mut joined = Vec::new();
        match &self.scenario.steps[number].action {
            Action::Join(count) => joined = self.join(*count).await?,
            Action::Leave(selection) => self.leave(&indices, selection.apart).await?,
            Action::Kill(selection) => self.kill(&indices, selection.apart).await,
            Action::Start(number) => {
                self.cluster.restart(number - 1).await?;
                self.timeline.record_event(format!("node-{number} is running again"));
            }
            Action::Pause(_, duration) => self.pause(&indices, *duration).await,
            Action::Partition(_, duration, mode) => self.partition(&indices, *duration, *mode).await,
            Action::Restart(_, apart) => self.restart(&indices, *apart).await?,
            Action::Receiver(fault, duration) => self.inject_receiver_fault(*fault, *duration).await?,
            Action::Targets(change) => self.change_targets(*change),
            Action::Configure(change, apart) => self.configure(number, change, &indices, *apart).await?,
        }
        self.timeline.finish(number, joined, started.elapsed());
        Ok(())
    }

    async fn join(&self, count: usize) -> Result<Vec<String>, EngineError> {
        let started = Instant::now();
        self.timeline.record_event(match count {
            1 => "starting a node to join the cluster".to_owned(),
            count => format!("starting {count} nodes to join the cluster"),
        });
        let joined: Vec<String> =
            self.cluster.join_several(count).await?.iter().map(|n| n.name().to_owned()).collect();
        self.timeline.record_event(format!(
            "{} joined: ready after {}",
            joined.join(", "),
            seconds(started.elapsed())
        ));
        Ok(joined)
    }

    async fn leave(&self, indices: &NodeIndices, apart: Duration) -> Result<(), EngineError> {
        let leaves =
            indices.iter().zip(0..).map(|(index, turn)| (apart * turn, self.leave_one(*index))).collect();
        scheduler::start_at(leaves).await
    }

    async fn leave_one(&self, index: usize) -> Result<(), EngineError> {
        let name = self.cluster.node(index)?.name().to_owned();
        self.timeline.record_event(format!("stopping {name} (SIGTERM)"));
        let stopped = self.cluster.stop(index).await?;
        self.timeline.record_event(format!(
            "{name} left: exited after {} with {}",
            seconds(stopped.duration),
            stopped.status
        ));
        Ok(())
    }

    async fn kill(&self, indices: &NodeIndices, apart: Duration) {
        for (position, node) in self.nodes(indices).iter().enumerate() {
            wait_between_nodes(position, apart).await;
            self.logs.iter().for_each(|logs| logs.before_kill());
            self.checks.iter().for_each(|check| check.before_kill());
            node.kill();
            self.timeline.record_event(format!("{} killed (SIGKILL)", node.name()));
        }
    }

    async fn pause(&self, indices: &NodeIndices, duration: Duration) {
        let nodes = self.nodes(indices);
        nodes.iter().for_each(|node| node.pause());
        self.timeline.record_event(format!("{} paused (SIGSTOP) for {duration:?}", names(&nodes)));
        sleep(duration).await;
        nodes.iter().for_each(|node| node.resume());
        self.timeline.record_event(format!("{} resumed (SIGCONT)", names(&nodes)));
    }

    async fn partition(&self, indices: &NodeIndices, duration: Duration, mode: PartitionMode) {
        let nodes = self.nodes(indices);
        let effect = if mode == PartitionMode::Stall { "connections stall" } else { "connections are reset" };
        let partition = self.cluster.partition(&nodes, mode);
        self.timeline.record_event(format!(
            "{} partitioned from the others for {duration:?}: {effect}",
            names(&nodes)
        ));
        sleep(duration).await;
        self.cluster.heal(partition);
        self.timeline.record_event(format!("{} reconnected to the others", names(&nodes)));
    }

    async fn restart(&self, indices: &NodeIndices, apart: Duration) -> Result<(), EngineError> {
        for (position, index) in indices.iter().copied().enumerate() {
            wait_between_nodes(position, apart).await;
            let started = Instant::now();
            self.cluster.stop(index).await?;
            self.cluster.restart(index).await?;
            self.timeline.record_event(format!(
                "node-{} restarted: ready after {}",
                index + 1,
                seconds(started.elapsed())
            ));
        }
        Ok(())
    }

    async fn inject_receiver_fault(
        &self,
        fault: ReceiverFault,
        duration: Duration,
    ) -> Result<(), EngineError> {
        let message = match fault {
            ReceiverFault::Down => "is down".to_owned(),
            ReceiverFault::Fails(status) => format!("responds with {status}"),
            ReceiverFault::Slow(delay) => format!("delays responses by {delay:?}"),
        };
        self.timeline.record_event(format!("the backend {message} for {duration:?}"));

        let faults: Vec<_> =
            self.receivers().into_iter().map(|receiver| receiver.inject(fault, duration)).collect();
        try_join_all(faults).await.map_err(EngineError::Receiver)?;

        self.timeline.record_event("the backend has recovered".to_owned());
        Ok(())
    }

    fn change_targets(&self, change: TargetChange) {
        let Range { start, end } = self.targets.listed();
        let (listed, message) = match change {
            TargetChange::Add(added) => (start..end + added, format!("{added} targets added")),
            TargetChange::Remove(removed) => {
                (start..end.saturating_sub(removed), format!("{removed} targets removed"))
            }
            TargetChange::Replace(replaced) => {
                (start + replaced..end + replaced, format!("{replaced} targets replaced"))
            }
            TargetChange::Churn => {
                self.targets.churn();
                (start..end, "churning series got new identities".to_owned())
            }
        };
        let now = now_ms();
        self.targets.list(listed.clone());
        // Allow time for a discovery refresh and for the new owner to start at a full slot.
        let from = now + millis(refresh(&self.scenario) + 3 * self.scenario.interval());
        self.verifier.expect((end..listed.end).map(Targets::instance), from);
        for retired in (start..end).filter(|target| !listed.contains(target)) {
            self.verifier.retire(&Targets::instance(retired), now);
        }
        self.timeline.record_event(message);
    }

    async fn configure(
        &self,
        number: usize,
        change: &ConfigChange,
        indices: &NodeIndices,
        apart: Duration,
    ) -> Result<(), EngineError> {
        let text = match change {
            ConfigChange::Append(_) => format!("{}\n{}\n", self.config.lock(), self.changes[number]),
            ConfigChange::Template(_) => self.changes[number].clone(),
        };
        self.config.lock().clone_from(&text);
        self.cluster.set_config(&text);
        for (position, node) in self.nodes(indices).iter().enumerate() {
            wait_between_nodes(position, apart).await;
            node.reconfigure(&text).await?;
            self.timeline.record_event(format!("{} reconfigured", node.name()));
        }
        Ok(())
    }
}

/// Sleeps for `apart`, except on the first turn.
async fn wait_between_nodes(position: usize, apart: Duration) {
    if position > 0 {
        sleep(apart).await;
    }
}

fn names(nodes: &[Arc<Node>]) -> String {
    nodes.iter().map(|n| n.name()).collect::<Vec<_>>().join(", ")
}

/// Formats a duration as `1.2 s`.
fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}
