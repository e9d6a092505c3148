//! All that reaches a node: from streams, from components and the product, from its own tasks, and time.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, Interval, MissedTickBehavior, interval},
};

use super::{
    peer::LeaveReport,
    placement_job::{Done, Snapshot},
};
use crate::{
    claims::{Request, ToNode},
    gossip::Seen,
    membership::{Identity, Record},
    ownership::{Candidacy, Name, Owner},
    placement::Table,
    resolve::ResolveError,
    transport::{DialError, event::Event, wire::Nodes},
};

/// Pause between two looks at the time.
const TICK: Duration = Duration::from_millis(100);

const TICKS_PER_SECOND: u64 = 10;

/// Commands that are taken in one go, so that what components hand over reaches the machine in batches.
const COMMAND_BATCH: usize = 1024;

/// Events of streams that may wait, and are taken in one go: consequences are drawn once for all of them.
pub(super) const EVENT_BATCH: usize = 64;

/// One input.
pub(super) enum Input {
    Stream(Event),
    Join(JoinInput),
    Checked(Checked),
    Gossip(Vec<Seen>),
    Keys(KeysInput),
    Leave(LeaveInput),
    /// The hash of the configuration, for peers to compare.
    ConfigHash(String),
    Tick,
    /// Follows every tenth tick.
    Second,
}

/// Who answers at an address, and whom it knows.
pub(super) type Introduction = Result<(Record, Nodes), DialError>;

/// For `join`.
pub(super) enum JoinInput {
    /// The configuration runs: the node may own keys.
    Participate,
    /// Whether the components are still discovering their keys.
    Discovering(bool),
    Resolved {
        index: usize,
        result: Result<Vec<SocketAddr>, ResolveError>,
    },
    Dialled {
        addr: SocketAddr,
        result: Introduction,
    },
    Resynced(Introduction),
}

/// Who answers at the addresses of a check.
pub(super) struct Checked {
    pub(super) ticket: u64,
    pub(super) newcomer: Result<Identity, DialError>,
    pub(super) namesake: Option<Result<Identity, DialError>>,
}

/// For `keys`.
pub(super) enum KeysInput {
    Claims(Request),
    Placement(Done),
    /// Where each key stands.
    Owners(oneshot::Sender<Vec<Owner>>),
    /// The table of placement that the node goes by.
    Table(oneshot::Sender<Arc<Table>>),
    /// What placement rests on.
    Snapshot(oneshot::Sender<Snapshot>),
    /// Who should hold a key, in order.
    Candidates {
        domain: Name,
        key: u64,
        answer: oneshot::Sender<Vec<Candidacy>>,
    },
}

/// For `leave`.
pub(super) enum LeaveInput {
    /// Hand over everything.
    Drain { deadline: Instant, done: oneshot::Sender<LeaveReport> },
    /// Go, once everything is handed over.
    Farewell { gone: oneshot::Sender<()> },
}

/// The way to a node from within its process.
#[derive(Clone)]
pub(super) struct Commands(mpsc::UnboundedSender<Input>);

impl Commands {
    /// Whether the node is still there.
    pub(super) fn send(&self, input: Input) -> bool {
        self.0.send(input).is_ok()
    }

    pub(super) fn for_components(&self) -> ToNode {
        let node = self.clone();
        Arc::new(move |request| node.send(Input::Keys(KeysInput::Claims(request))))
    }

    /// The answer to a question, unless the node has stopped.
    pub(super) async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> KeysInput) -> Option<T> {
        let (sender, answer) = oneshot::channel();
        self.send(Input::Keys(question(sender)));
        answer.await.ok()
    }
}

/// Where inputs wait.
pub(super) struct Inputs {
    events: mpsc::Receiver<Event>,
    commands: mpsc::UnboundedReceiver<Input>,
    ticks: Interval,
    count: u64,
}

impl Inputs {
    pub(super) fn new(events: mpsc::Receiver<Event>) -> (Commands, Self) {
        let (sender, commands) = mpsc::unbounded_channel();
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        (Commands(sender), Self { events, commands, ticks, count: 0 })
    }

    /// Waits for the next batch.
    pub(super) async fn next(&mut self) -> Vec<Input> {
        let mut batch = Vec::new();
        let mut events = Vec::new();
        tokio::select! {
            _ = self.events.recv_many(&mut events, EVENT_BATCH) => {
                batch.extend(events.into_iter().map(Input::Stream));
            }
            _ = self.commands.recv_many(&mut batch, COMMAND_BATCH) => {}
            _ = self.ticks.tick() => {
                self.count += 1;
                batch.push(Input::Tick);
                batch.extend(self.count.is_multiple_of(TICKS_PER_SECOND).then_some(Input::Second));
            }
        }
        batch
    }
}
