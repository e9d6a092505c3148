//! Executes scenario steps.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::EngineError;
use super::config::refresh;
use super::stage::Stage;
use super::story::{Done, Mark};
use crate::clock::{millis, now_ms};
use crate::local_cluster::{CutMode, Node, State};
use crate::receiver::{Failure, Lasts};
use crate::scenario::{Action, Change, Picked, ReceiverFault, TargetChange};
use crate::targets::Targets;

/// The indices of the nodes that a step affects.
pub(super) type Cast = Vec<usize>;

impl Stage {
    /// Selects the nodes for a step and records the state immediately before it.
    pub(super) async fn begin(&self, number: usize) -> Result<Cast, EngineError> {
        let action = &self.scenario.steps[number].action;
        let cast = self.cast(number, action)?;
        let share = if action.is_fault() { Some(self.share(&cast).await) } else { None };
        let nodes = cast.iter().map(|place| format!("node-{}", place + 1)).collect();
        self.mark(Mark::Step(number));
        self.story.begin(number, Done { at_ms: now_ms(), nodes, share, took: None });
        Ok(cast)
    }

    fn cast(&self, number: usize, action: &Action) -> Result<Cast, EngineError> {
        let picked = match action {
            Action::Leave(picked)
            | Action::Kill(picked)
            | Action::Pause(picked, _)
            | Action::Cut(picked, ..) => *picked,
            Action::Restart(Some(node), _) => Picked::one(*node),
            Action::Restart(None, _) | Action::Configure(..) => return Ok(self.running()),
            Action::Start(number) => return Ok(vec![number - 1]),
            Action::Join(_) | Action::Receiver(..) | Action::Targets(_) => return Ok(Vec::new()),
        };
        let mut running: Vec<usize> = self.running().iter().map(|place| place + 1).collect();
        let seed = self.scenario.load.seed.unwrap_or(1);
        let mut cast = Vec::new();
        for turn in 0..picked.count {
            let chosen = picked.node.among(&running, seed, (number as u64) << 16 | turn as u64);
            let nobody = || EngineError::Nobody { word: action.word(), choice: picked.node };
            cast.push(running.remove(chosen.ok_or_else(nobody)?) - 1);
        }
        Ok(cast)
    }

    /// Returns the indices of the running nodes, in join order.
    fn running(&self) -> Cast {
        let nodes = self.cluster.nodes();
        nodes
            .iter()
            .enumerate()
            .filter(|(_, node)| node.state() == State::Running)
            .map(|(place, _)| place)
            .collect()
    }

    /// Queries the nodes for their targets. Uses the last known targets of a node that does not respond.
    async fn share(&self, cast: &Cast) -> HashSet<String> {
        let mut share = HashSet::new();
        for node in self.nodes(cast) {
            match node.targets().await {
                Ok(targets) => {
                    share.extend(targets.into_iter().filter_map(|t| t.labels.get("instance").cloned()))
                }
                Err(_) => share.extend(self.watch.lock().held_by(node.name())),
            }
        }
        share
    }

    fn nodes(&self, cast: &Cast) -> Vec<Arc<Node>> {
        cast.iter().filter_map(|place| self.cluster.node(*place).ok()).collect()
    }

    /// Executes a step and records its duration.
    pub(super) async fn perform(self: Arc<Self>, number: usize, cast: Cast) -> Result<(), EngineError> {
        let begun = Instant::now();
        let mut joined = Vec::new();
        match &self.scenario.steps[number].action {
            Action::Join(count) => joined = self.join(*count).await?,
            Action::Leave(picked) => self.leave(&cast, picked.apart).await?,
            Action::Kill(picked) => self.kill(&cast, picked.apart).await,
            Action::Start(number) => {
                self.cluster.restart(number - 1).await?;
                self.story.tell(format!("node-{number} is running again"));
            }
            Action::Pause(_, lasts) => self.pause(&cast, *lasts).await,
            Action::Cut(_, lasts, mode) => self.cut(&cast, *lasts, *mode).await,
            Action::Restart(_, apart) => self.restart(&cast, *apart).await?,
            Action::Receiver(fault, lasts) => self.fault(*fault, *lasts).await?,
            Action::Targets(change) => self.change(*change),
            Action::Configure(change, apart) => self.configure(number, change, &cast, *apart).await?,
        }
        self.story.finish(number, joined, begun.elapsed());
        Ok(())
    }

    async fn join(&self, count: usize) -> Result<Vec<String>, EngineError> {
        let begun = Instant::now();
        self.story.tell(match count {
            1 => "starting a node to join the cluster".to_owned(),
            count => format!("starting {count} nodes to join the cluster"),
        });
        let joined: Vec<String> =
            self.cluster.join_several(count).await?.iter().map(|n| n.name().to_owned()).collect();
        self.story.tell(format!("{} joined: ready after {}", joined.join(", "), seconds(begun.elapsed())));
        Ok(joined)
    }

    async fn leave(self: &Arc<Self>, cast: &Cast, apart: Duration) -> Result<(), EngineError> {
        let mut leaves: JoinSet<Result<(), EngineError>> = JoinSet::new();
        for (turn, place) in cast.iter().copied().enumerate() {
            wait(turn, apart).await;
            let stage = Arc::clone(self);
            leaves.spawn(async move { stage.leave_one(place).await });
        }
        while let Some(left) = leaves.join_next().await {
            left??;
        }
        Ok(())
    }

    async fn leave_one(&self, place: usize) -> Result<(), EngineError> {
        let name = self.cluster.node(place)?.name().to_owned();
        self.story.tell(format!("stopping {name} (SIGTERM)"));
        let stopped = self.cluster.stop(place).await?;
        self.story.tell(format!(
            "{name} left: exited after {} with {}",
            seconds(stopped.took),
            stopped.status
        ));
        Ok(())
    }

    async fn kill(&self, cast: &Cast, apart: Duration) {
        for (turn, node) in self.nodes(cast).iter().enumerate() {
            wait(turn, apart).await;
            self.logs.iter().for_each(|logs| logs.before_kill());
            node.kill();
            self.story.tell(format!("{} killed (SIGKILL)", node.name()));
        }
    }

    async fn pause(&self, cast: &Cast, lasts: Duration) {
        let nodes = self.nodes(cast);
        nodes.iter().for_each(|node| node.pause());
        self.story.tell(format!("{} paused (SIGSTOP) for {lasts:?}", names(&nodes)));
        sleep(lasts).await;
        nodes.iter().for_each(|node| node.resume());
        self.story.tell(format!("{} resumed (SIGCONT)", names(&nodes)));
    }

    async fn cut(&self, cast: &Cast, lasts: Duration, mode: CutMode) {
        let nodes = self.nodes(cast);
        let how = if mode == CutMode::Stall { "connections stall" } else { "connections are reset" };
        let cut = self.cluster.cut(&nodes, mode);
        self.story.tell(format!("{} partitioned from the others for {lasts:?}: {how}", names(&nodes)));
        sleep(lasts).await;
        self.cluster.heal(cut);
        self.story.tell(format!("{} reconnected to the others", names(&nodes)));
    }

    async fn restart(&self, cast: &Cast, apart: Duration) -> Result<(), EngineError> {
        for (turn, place) in cast.iter().copied().enumerate() {
            wait(turn, apart).await;
            let begun = Instant::now();
            self.cluster.stop(place).await?;
            self.cluster.restart(place).await?;
            self.story.tell(format!(
                "node-{} restarted: ready after {}",
                place + 1,
                seconds(begun.elapsed())
            ));
        }
        Ok(())
    }

    async fn fault(&self, fault: ReceiverFault, lasts: Duration) -> Result<(), EngineError> {
        for receiver in self.receivers() {
            match fault {
                ReceiverFault::Down => receiver.shut().await.map_err(EngineError::Receiver)?,
                ReceiverFault::Fails(status) => {
                    receiver.faults().fail(Failure { status, retry_after: None }, Lasts::For(lasts))
                }
                ReceiverFault::Slow(delay) => receiver.faults().delay(delay),
            }
        }
        let told = match fault {
            ReceiverFault::Down => "is down".to_owned(),
            ReceiverFault::Fails(status) => format!("responds with {status}"),
            ReceiverFault::Slow(delay) => format!("delays responses by {delay:?}"),
        };
        self.story.tell(format!("the receiver {told} for {lasts:?}"));
        sleep(lasts).await;
        for receiver in self.receivers() {
            match fault {
                ReceiverFault::Down => receiver.open().await.map_err(EngineError::Receiver)?,
                ReceiverFault::Fails(_) => {}
                ReceiverFault::Slow(_) => receiver.faults().delay(Duration::ZERO),
            }
        }
        self.story.tell("the receiver has recovered".to_owned());
        Ok(())
    }

    fn change(&self, change: TargetChange) {
        let Range { start, end } = self.targets.listed();
        let (listed, told) = match change {
            TargetChange::Add(more) => (start..end + more, format!("{more} targets added")),
            TargetChange::Remove(fewer) => {
                (start..end.saturating_sub(fewer), format!("{fewer} targets removed"))
            }
            TargetChange::Replace(some) => (start + some..end + some, format!("{some} targets replaced")),
            TargetChange::Churn => {
                self.targets.churn();
                (start..end, "churning series got new identities".to_owned())
            }
        };
        let now = now_ms();
        self.targets.list(listed.clone());
        // Allow time for a discovery refresh and for the new owner to start at a full slot.
        let from = now + millis(refresh(&self.scenario) + 3 * self.scenario.interval());
        self.judge.expect((end..listed.end).map(Targets::instance), from);
        for gone in (start..end).filter(|target| !listed.contains(target)) {
            self.judge.retire(&Targets::instance(gone), now);
        }
        self.story.tell(told);
    }

    async fn configure(
        &self,
        number: usize,
        change: &Change,
        cast: &Cast,
        apart: Duration,
    ) -> Result<(), EngineError> {
        let text = match (change, &self.templates[number]) {
            (Change::Append(blocks), _) => format!("{}\n{blocks}\n", self.config.lock()),
            (Change::Template(_), template) => template.clone().unwrap_or_default(),
        };
        self.config.lock().clone_from(&text);
        self.cluster.set_config(&text);
        for (turn, node) in self.nodes(cast).iter().enumerate() {
            wait(turn, apart).await;
            node.reconfigure(&text).await?;
            self.story.tell(format!("{} reconfigured", node.name()));
        }
        Ok(())
    }
}

/// Sleeps for `apart`, except on the first turn.
async fn wait(turn: usize, apart: Duration) {
    if turn > 0 {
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
