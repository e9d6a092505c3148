//! The inputs of a node: stream events, commands from components and the application, task results and ticks.

use std::collections::HashMap;
use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};

use super::keys::NextOwner;
use super::{
    peer::LeaveReport,
    placement_job::{PlacementResult, PlacementSnapshot},
};
use crate::{
    auth::KeyIds,
    claims::{NodeSender, Request},
    gossip::GossipedNode,
    membership::{Backlogs, Identity, Record},
    ownership::{CandidateInfo, Name, Owner, StaleDomains},
    placement::Table,
    resolve::ResolveError,
    transport::{DialError, event::Event, wire::Nodes},
};

/// The tick interval.
const TICK: Duration = Duration::from_millis(100);

/// The tick interval of a node that knows no other, and has had no input for [`QUIET_AFTER`]. Such a node has
/// no failure to detect, and ticks only to renew its lease.
const QUIET_TICK: Duration = Duration::from_millis(250);

/// It covers the short waits that follow an input, such as that for the next view.
const QUIET_AFTER: Duration = Duration::from_secs(3);

const SECOND: Duration = Duration::from_secs(1);

/// The maximum number of commands per batch. Batching lets the machine process handovers together.
const COMMAND_BATCH: usize = 1024;

/// The maximum number of stream events per batch. The parts are polled once per batch.
pub(super) const EVENT_BATCH: usize = 64;

/// One input.
pub(super) enum Input {
    Stream(Event),
    Join(JoinInput),
    CheckResult(CheckResult),
    Gossip(Vec<GossipedNode>),
    Keys(KeysInput),
    Leave(LeaveInput),
    /// The hash of the configuration, for peers to compare.
    ConfigHash(String),
    /// Likewise, including the modules.
    FullConfigHash(String),
    /// The cluster keys that the node has loaded.
    KeyIds(KeyIds),
    /// The queues that are behind.
    Backlogs(Backlogs),
    Tick,
    /// Follows a tick once per second.
    Second,
}

/// The record of the node at an address, and the nodes that it knows.
pub(super) type JoinResponse = Result<(Record, Nodes), DialError>;

/// For `join`.
pub(super) enum JoinInput {
    /// The configuration is running, so the node may own keys.
    Participate,
    /// Whether the components are still discovering their keys.
    Discovering(bool),
    /// Why the node cannot deliver what its peers can, if that is so.
    CannotDeliver(Option<String>),
    /// The domains whose discovered keys are older than those of other nodes.
    Stale(StaleDomains),
    Resolved {
        index: usize,
        result: Result<Vec<SocketAddr>, ResolveError>,
    },
    Dialed {
        addr: SocketAddr,
        result: JoinResponse,
    },
    Resynced(JoinResponse),
}

/// Matches the result of an admission check with the peer that waits for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct CheckId(u64);

impl CheckId {
    /// Moves to an ID that has not been used, and returns it.
    pub(super) fn advance(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

/// The identities found at the addresses of a check.
pub(super) struct CheckResult {
    pub(super) check_id: CheckId,
    pub(super) newcomer: Result<Identity, DialError>,
    pub(super) same_name_peer: Option<Result<Identity, DialError>>,
}

/// For `keys`.
pub(super) enum KeysInput {
    Claims(Request),
    Placement(PlacementResult),
    /// Requests the status of each key.
    Owners(oneshot::Sender<Vec<Owner>>),
    /// Requests the status of the keys that this node holds or is handing over.
    LocalOwners(oneshot::Sender<Vec<Owner>>),
    /// Requests the keys of a domain that this node holds or is handing over.
    LocalKeys {
        domain: Name,
        reply: oneshot::Sender<Vec<u64>>,
    },
    /// Requests the next owner of each key that this node does not hold.
    NextOwners(oneshot::Sender<HashMap<u64, NextOwner>>),
    /// Requests the status of some keys, each with its domain.
    OwnersOf {
        keys: Vec<(String, u64)>,
        reply: oneshot::Sender<Vec<Option<Owner>>>,
    },
    /// Requests the placement table in use.
    Table(oneshot::Sender<Arc<Table>>),
    /// Requests a snapshot of the placement inputs.
    Snapshot(oneshot::Sender<PlacementSnapshot>),
    /// Requests a key's candidate owners in order of preference.
    Candidates {
        domain: Name,
        key: u64,
        reply: oneshot::Sender<Vec<CandidateInfo>>,
    },
}

/// For `leave`.
pub(super) enum LeaveInput {
    /// Hand over everything.
    Drain { deadline: Instant, done: oneshot::Sender<LeaveReport> },
    /// Leave once all keys are handed over.
    AnnounceLeave { done: oneshot::Sender<()> },
}

/// Sends commands to a node from within its process.
#[derive(Clone)]
pub(super) struct Commands(mpsc::UnboundedSender<Input>);

impl Commands {
    /// Sends an input. Returns whether the node is still running.
    pub(super) fn send(&self, input: Input) -> bool {
        self.0.send(input).is_ok()
    }

    pub(super) fn for_components(&self) -> NodeSender {
        let node = self.clone();
        Arc::new(move |request| node.send(Input::Keys(KeysInput::Claims(request))))
    }

    /// Sends a request and returns the response, or `None` if the node has stopped.
    pub(super) async fn request<T>(
        &self,
        make_input: impl FnOnce(oneshot::Sender<T>) -> KeysInput,
    ) -> Option<T> {
        let (sender, reply) = oneshot::channel();
        self.send(Input::Keys(make_input(sender)));
        reply.await.ok()
    }
}

/// The node's input queues.
pub(super) struct Inputs {
    events: mpsc::Receiver<Event>,
    commands: mpsc::UnboundedReceiver<Input>,
    ticks: Interval,
    /// The sum of the tick intervals since the last [`Input::Second`].
    since_second: Duration,
    /// When the last input other than a tick arrived.
    last_input_at: Instant,
}

fn ticks_from(start: Instant, period: Duration) -> Interval {
    let mut ticks = interval_at(start, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

impl Inputs {
    pub(super) fn new(events: mpsc::Receiver<Event>) -> (Commands, Self) {
        let (sender, commands) = mpsc::unbounded_channel();
        let now = Instant::now();
        let ticks = ticks_from(now, TICK);

        (Commands(sender), Self { events, commands, ticks, since_second: Duration::ZERO, last_input_at: now })
    }

    /// Waits for the next batch. `is_alone` specifies that the node knows no other node, not even a lost one.
    pub(super) async fn next(&mut self, is_alone: bool) -> Vec<Input> {
        let is_quiet = is_alone && self.last_input_at.elapsed() >= QUIET_AFTER;
        let period = if is_quiet { QUIET_TICK } else { TICK };
        if period != self.ticks.period() {
            self.ticks = ticks_from(Instant::now() + TICK, period);
        }

        let mut batch = Vec::new();
        let mut events = Vec::new();

        tokio::select! {
            _ = self.events.recv_many(&mut events, EVENT_BATCH) => {
                batch.extend(events.into_iter().map(Input::Stream));
            }
            _ = self.commands.recv_many(&mut batch, COMMAND_BATCH) => {}
            _ = self.ticks.tick() => return self.tick(),
        }

        self.last_input_at = Instant::now();
        batch
    }

    fn tick(&mut self) -> Vec<Input> {
        self.since_second += self.ticks.period();
        if self.since_second < SECOND {
            return vec![Input::Tick];
        }

        self.since_second -= SECOND;
        vec![Input::Tick, Input::Second]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time between the next two ticks.
    async fn tick_interval(inputs: &mut Inputs, is_alone: bool) -> Duration {
        while !matches!(inputs.next(is_alone).await[0], Input::Tick) {}

        let start = Instant::now();
        inputs.next(is_alone).await;
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lone_node_without_input_ticks_less_often() {
        let (_events, receiver) = mpsc::channel(1);
        let (commands, mut inputs) = Inputs::new(receiver);
        tokio::time::sleep(QUIET_AFTER).await;

        assert_eq!(tick_interval(&mut inputs, false).await, TICK);
        assert_eq!(tick_interval(&mut inputs, true).await, QUIET_TICK);

        commands.send(Input::ConfigHash("new".to_owned()));
        assert_eq!(tick_interval(&mut inputs, true).await, TICK);
    }

    #[tokio::test(start_paused = true)]
    async fn seconds_keep_their_length_in_a_quiet_node() {
        let (_events, receiver) = mpsc::channel(1);
        let (_commands, mut inputs) = Inputs::new(receiver);

        let start = Instant::now();
        for _ in 0..60 {
            while !matches!(inputs.next(true).await[..], [_, Input::Second]) {}
        }

        assert_eq!(start.elapsed().as_secs_f64().round(), 60.0);
    }
}
