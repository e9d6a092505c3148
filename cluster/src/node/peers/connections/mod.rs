//! Decides which peers are dialled, and when.
//!
//! The node keeps a stream to each live peer, opens a few at a time and reopens broken ones. Lost peers are
//! retried every two seconds. The younger process of each pair opens the stream. While there is none, the
//! older one also dials, to check that the peer is there and to request a call back.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap},
    net::SocketAddr,
    ops::RangeInclusive,
    time::Duration,
};

use pacing::{Backoff, Jitter};
use tokio::time::Instant;

use crate::{
    membership::{
        Identity, Record,
        table::{Disconnect, Liveness},
    },
    node::{
        context::Context,
        effect::{Action, Signal},
    },
    quorum::PartitionPolicy,
    transport::{
        DialError, LONGEST_DIAL,
        pool::StreamId,
        wire::{Mode, Nodes, Process},
    },
};

/// The retry interval for a lost node.
const LOST_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The maximum backoff for a live node. The first retry is immediate.
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The backoff after the second consecutive failure. It doubles with each further one.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// The range of the limit on concurrent dials to live nodes. A starting cluster opens N² streams, which would
/// repeatedly time out together under CPU pressure. The limit therefore starts low, grows by one with each
/// success and halves with each timeout.
const CONCURRENT_DIALS: RangeInclusive<usize> = 4..=32;

/// Returns how long the older node of a pair waits to be dialled. The younger one may have to dial all other
/// nodes too.
fn dial_grace(cx: &Context) -> Duration {
    Duration::from_millis((250 + 5 * cx.members.summary().count as u64).min(3_000))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// To be dialled at this time.
    Waiting(Instant),
    /// `paced` ones count towards [`CONCURRENT_DIALS`].
    Dialing {
        stream: StreamId,
        paced: bool,
    },
    Open {
        stream: StreamId,
        since: Instant,
    },
}

/// The queue in which a connection waits to be dialled, which follows the liveness of its member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DialQueue {
    Live,
    Lost,
}

/// The connection state for a member's address.
struct PeerConnection {
    /// The expected peer, or the peer that the handshake identified.
    identity: Identity,
    state: State,
    queue: DialQueue,
    failures: u32,
}

impl PeerConnection {
    fn new(identity: Identity, now: Instant) -> Self {
        Self { identity, state: State::Waiting(now), queue: DialQueue::Live, failures: 0 }
    }

    fn stream(&self) -> Option<StreamId> {
        match self.state {
            State::Waiting(_) => None,
            State::Dialing { stream, .. } | State::Open { stream, .. } => Some(stream),
        }
    }

    fn is_open(&self) -> bool {
        matches!(self.state, State::Open { .. })
    }

    /// Counts a failure and returns the backoff.
    fn fail(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        match self.failures {
            _ if self.queue == DialQueue::Lost && !self.is_open() => LOST_RETRY_INTERVAL,
            1 => Duration::ZERO,
            failures => Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF, Jitter::None).delay_after(failures - 2),
        }
    }
}

/// Waiting connections, ordered by time and then randomly, so that nodes do not all dial the same peer first.
/// Entries whose connection has changed state are skipped.
type Queue = BinaryHeap<Reverse<(Instant, u32, SocketAddr)>>;

/// All connections. Only membership changes iterate over all of them.
#[derive(Default)]
pub(super) struct Connections {
    connections: HashMap<SocketAddr, PeerConnection>,
    /// The waiting connections, indexed by [`DialQueue`].
    queues: [Queue; 2],
    /// The roster version that the connections reflect.
    roster_version: Option<u64>,
    last_stream: StreamId,
    open: usize,
    opening: usize,
    /// The number of concurrent dials allowed above the minimum.
    extra_dials: usize,
}

impl Connections {
    /// Opens missing streams that are due and closes unwanted ones.
    pub(super) fn poll(&mut self, cx: &mut Context) {
        if cx.me().left {
            return;
        }

        let roster_version = cx.members.roster_version();
        if self.roster_version.replace(roster_version) != Some(roster_version) {
            self.sync_with_members(cx);
        }

        while self.opening < CONCURRENT_DIALS.start() + self.extra_dials
            && self.dial_next(cx, DialQueue::Live)
        {}

        // Dials to lost nodes may be numerous and slow to time out, so they bypass the limit.
        while self.dial_next(cx, DialQueue::Lost) {}
    }

    /// Handles a completed dial. Returns whether the stream is now in use.
    pub(super) fn on_dialed(
        &mut self,
        cx: &mut Context,
        addr: SocketAddr,
        stream: StreamId,
        peer: &Record,
        nodes: &Nodes,
        mode: Mode,
    ) -> bool {
        let Some(connection) =
            self.connections.get_mut(&addr).filter(|connection| connection.stream() == Some(stream))
        else {
            cx.push_action(Action::Close(stream));
            return false;
        };
        self.extra_dials = (self.extra_dials + 1).min(CONCURRENT_DIALS.end() - CONCURRENT_DIALS.start());

        let identity = &peer.identity;
        let has_duplicate_name = cx.has_duplicate_name(peer);
        if has_duplicate_name || connection.identity.name != identity.name {
            // The expected peer is gone, because another node responds at its address.
            cx.members.record_disconnected(&connection.identity, Disconnect::ProcessGone, cx.now);
        }
        if !has_duplicate_name {
            cx.merge_nodes(nodes);
        }

        let delay = if identity.addr != addr || cx.members.liveness(identity) != Some(Liveness::Alive) {
            connection.fail()
        } else if mode == Mode::CallBack {
            cx.members.record_connected(identity);
            dial_grace(cx).max(MAX_BACKOFF)
        } else {
            self.route(cx, identity, stream);
            return true;
        };

        cx.push_action(Action::Close(stream));
        self.set_state(addr, State::Waiting(cx.now + delay));
        false
    }

    /// Handles a stream that a peer opened. Returns whether the stream is now in use.
    pub(super) fn accepted(&mut self, cx: &mut Context, peer: &Record, stream: StreamId) -> bool {
        let identity = &peer.identity;
        cx.members.merge_direct(peer.clone(), cx.now);
        if cx.members.liveness(identity) != Some(Liveness::Alive) {
            cx.push_action(Action::Close(stream));
            return false;
        }

        let connection = self
            .connections
            .entry(identity.addr)
            .or_insert_with(|| PeerConnection::new(identity.clone(), cx.now));
        if connection.identity.name != identity.name {
            cx.members.record_disconnected(&connection.identity, Disconnect::ProcessGone, cx.now);
        }
        // Let a dial in progress finish. The peer would count an aborted one as a protocol violation.
        if let State::Open { stream: replaced, .. } = connection.state {
            cx.push_action(Action::Close(replaced));
        }

        self.route(cx, identity, stream);
        true
    }

    /// Handles a peer's report that it has no stream. A local stream that predates the peer's dial is
    /// half-open and is replaced.
    pub(super) fn call_back(&mut self, cx: &mut Context, peer: &Identity) {
        let connection = self.connections.get(&peer.addr).filter(|connection| connection.identity == *peer);
        if let Some(&PeerConnection { state: State::Open { stream, since }, .. }) = connection
            && cx.now - since > LONGEST_DIAL
        {
            cx.push_action(Action::Close(stream));
            self.set_state(peer.addr, State::Waiting(cx.now));
        }
    }

    /// Handles a stream that ended or failed to open.
    pub(super) fn closed(&mut self, cx: &mut Context, addr: SocketAddr, stream: StreamId, error: DialError) {
        cx.push_action(Action::Close(stream));

        let Some(connection) =
            self.connections.get_mut(&addr).filter(|connection| connection.stream() == Some(stream))
        else {
            return;
        };

        match connection.state {
            State::Dialing { paced: true, .. } if error.timed_out() => {
                self.extra_dials = self.extra_dials.saturating_sub(*CONCURRENT_DIALS.start()) / 2;
            }
            State::Open { since, .. } if cx.now - since >= INITIAL_BACKOFF => connection.failures = 0,
            _ => {}
        }

        let peer = connection.identity.clone();
        let was_open = connection.is_open();
        let next = cx.now + connection.fail();
        self.set_state(addr, State::Waiting(next));

        if cx.members.liveness(&peer) == Some(Liveness::Left) {
            // The connection was kept only to receive the peer's final messages.
            self.roster_version = None;
        } else if !report_if_gone(cx, &peer, &error) && !was_open {
            cx.signal(Signal::DialFailed { addr, error });
        }
    }

    /// Closes all streams, so that all peers are dialled again.
    pub(super) fn close_all(&mut self, cx: &mut Context) {
        for stream in self.connections.values().filter_map(PeerConnection::stream) {
            cx.push_action(Action::Close(stream));
        }
        *self = Self { last_stream: self.last_stream, ..Self::default() };
    }

    /// Whether there is an open stream to `addr`.
    pub(super) fn is_connected(&self, addr: SocketAddr) -> bool {
        self.connections.get(&addr).is_some_and(PeerConnection::is_open)
    }

    /// Streams that are open.
    pub(super) fn open(&self) -> usize {
        self.open
    }

    /// Peers with an open stream.
    pub(super) fn connected(&self) -> impl Iterator<Item = &Identity> {
        self.connections
            .values()
            .filter(|connection| connection.is_open())
            .map(|connection| &connection.identity)
    }

    /// Updates the connections from the members. If several share an address, the first is dialed and the
    /// handshake identifies the actual process.
    fn sync_with_members(&mut self, cx: &mut Context) {
        let mut wanted = HashMap::with_capacity(self.connections.len());
        let alive = cx.members.alive().map(|record| (record, DialQueue::Live));
        let lost = cx.members.lost().map(|record| (record, DialQueue::Lost));
        for (record, queue) in alive.chain(lost) {
            wanted.entry(record.identity.addr).or_insert_with(|| (record.identity.clone(), queue));
        }

        let obsolete: Vec<_> = self
            .connections
            .iter()
            .filter(|(_, connection)| {
                let wanted = wanted.get(&connection.identity.addr).map(|(identity, _)| identity);
                !should_keep(cx, connection, wanted)
            })
            .map(|(addr, connection)| (*addr, connection.stream()))
            .collect();
        for (addr, stream) in obsolete {
            if let Some(stream) = stream {
                cx.push_action(Action::Close(stream));
            }
            self.set_state(addr, State::Waiting(cx.now));
            self.connections.remove(&addr);
        }

        for (identity, queue) in wanted.into_values() {
            self.ensure_connection(cx, identity, queue);
        }
    }

    fn ensure_connection(&mut self, cx: &Context, identity: Identity, queue: DialQueue) {
        let addr = identity.addr;
        let Some(connection) = self.connections.get_mut(&addr) else {
            let wait = if cx.me().identity.dials(&identity) { Duration::ZERO } else { dial_grace(cx) };
            self.connections.insert(addr, PeerConnection { queue, ..PeerConnection::new(identity, cx.now) });
            return self.set_state(addr, State::Waiting(cx.now + wait));
        };

        if std::mem::replace(&mut connection.queue, queue) == queue {
            return;
        }
        connection.failures = 0;
        if let State::Waiting(at) = connection.state {
            // Dial a revived peer immediately.
            let at = if queue == DialQueue::Lost { at } else { cx.now };
            self.set_state(addr, State::Waiting(at));
        }
    }

    /// Dials the next entry of a queue if it is due.
    fn dial_next(&mut self, cx: &mut Context, queue: DialQueue) -> bool {
        let waiting = &mut self.queues[queue as usize];
        let Some(&Reverse((at, _, addr))) = waiting.peek().filter(|Reverse((at, ..))| *at <= cx.now) else {
            return false;
        };
        waiting.pop();

        // Entries stay in the queue when their connection changes state, so this one may be outdated.
        let is_current = self
            .connections
            .get(&addr)
            .is_some_and(|connection| connection.state == State::Waiting(at) && connection.queue == queue);
        if is_current {
            self.last_stream += 1;
            self.set_state(
                addr,
                State::Dialing { stream: self.last_stream, paced: queue == DialQueue::Live },
            );
            cx.push_action(Action::Open { addr, stream: self.last_stream });
        }
        true
    }

    fn route(&mut self, cx: &mut Context, peer: &Identity, stream: StreamId) {
        let Some(connection) = self.connections.get_mut(&peer.addr) else { return };
        connection.identity = peer.clone();
        // Keep one failure, so that streams that break right after opening are not redialled in a tight loop.
        connection.failures = connection.failures.min(1);

        self.set_state(peer.addr, State::Open { stream, since: cx.now });
        cx.members.record_connected(peer);
        cx.push_action(Action::Route { stream, peer: peer.clone() });
    }

    /// Changes a connection's state and updates the counts and queues. All state changes must use this.
    fn set_state(&mut self, addr: SocketAddr, state: State) {
        let Some(connection) = self.connections.get_mut(&addr) else { return };
        match std::mem::replace(&mut connection.state, state) {
            State::Waiting(_) => {}
            State::Dialing { paced, .. } => self.opening -= usize::from(paced),
            State::Open { .. } => self.open -= 1,
        }

        match state {
            State::Waiting(at) => {
                self.queues[connection.queue as usize].push(Reverse((at, rand::random(), addr)))
            }
            State::Dialing { paced, .. } => self.opening += usize::from(paced),
            State::Open { .. } => self.open += 1,
        }
    }
}

/// Returns whether a connection survives a membership change. `wanted` is the member at its address.
fn should_keep(cx: &Context, connection: &PeerConnection, wanted: Option<&Identity>) -> bool {
    if wanted == Some(&connection.identity) {
        return true;
    }

    match cx.members.liveness(&connection.identity) {
        Some(Liveness::Alive) => connection.is_open(),
        // A leave message overtakes longer ones, so wait until its sender closes the stream.
        Some(Liveness::Left) => connection.is_open() && wanted.is_none(),
        Some(Liveness::Lost) | None => false,
    }
}

/// Returns whether the error shows that a process is gone, and notifies the other nodes if so.
fn report_if_gone(cx: &mut Context, peer: &Identity, error: &DialError) -> bool {
    // With witnesses, an unreachable host counts like a refused connection. Without them, this node's own
    // network may be at fault. Under `majority`, only proof that the process is gone counts.
    let has_witness = cx.members.summary().count > 2 && cx.config.partition_policy == PartitionPolicy::Both;
    let is_gone = error.is_connection_refused() || (error.unreachable() && has_witness);
    tracing::debug!(?peer, %error, is_gone, "stream to peer closed");

    let disconnect = if is_gone { Disconnect::ProcessGone } else { Disconnect::Inconclusive };
    if cx.members.record_disconnected(peer, disconnect, cx.now) {
        cx.broadcast(&Nodes { rejected: vec![Process::from(peer)], ..cx.record.to_message() });
    }
    is_gone
}

#[cfg(test)]
mod tests;
