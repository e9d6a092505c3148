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

use tokio::time::Instant;

use crate::{
    membership::{Identity, Record, table::Presence},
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
const LOST_PAUSE: Duration = Duration::from_secs(2);

/// The maximum backoff for a live node. The first retry is immediate.
const LIVE_PAUSE: Duration = Duration::from_secs(1);

/// The backoff after the second consecutive failure. It doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The range of the limit on concurrent dials to live nodes. A starting cluster opens N² streams, which would
/// repeatedly time out together under CPU pressure. The limit therefore starts low, grows by one with each
/// success and halves with each timeout.
const OPENING: RangeInclusive<usize> = 4..=32;

/// Returns how long the older node of a pair waits to be dialled. The younger one may have to dial all other
/// nodes too.
fn grace(cx: &Context) -> Duration {
    Duration::from_millis((250 + 5 * cx.members.summary().count as u64).min(3_000))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// To be dialled at this time.
    Waiting(Instant),
    /// `paced` ones count towards [`OPENING`].
    Dialling {
        stream: StreamId,
        paced: bool,
    },
    Open {
        stream: StreamId,
        since: Instant,
    },
}

/// The connection state for a member's address.
struct Slot {
    /// The expected peer, or the peer that the handshake identified.
    identity: Identity,
    state: State,
    lost: bool,
    failures: u32,
    /// Whether the last handshake identified an earlier release.
    simplex: bool,
}

impl Slot {
    fn new(identity: Identity, now: Instant) -> Self {
        Self { identity, state: State::Waiting(now), lost: false, failures: 0, simplex: false }
    }

    fn stream(&self) -> Option<StreamId> {
        match self.state {
            State::Waiting(_) => None,
            State::Dialling { stream, .. } | State::Open { stream, .. } => Some(stream),
        }
    }

    fn is_open(&self) -> bool {
        matches!(self.state, State::Open { .. })
    }

    /// Counts a failure and returns the backoff.
    fn fail(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        match self.failures {
            _ if self.lost && !self.is_open() => LOST_PAUSE,
            1 => Duration::ZERO,
            failures => FIRST_PAUSE.saturating_mul(1 << (failures - 2).min(8)).min(LIVE_PAUSE),
        }
    }
}

/// Waiting slots, ordered by time and then randomly, so that nodes do not all dial the same peer first.
/// Entries whose slot has changed state are skipped.
type Queue = BinaryHeap<Reverse<(Instant, u32, SocketAddr)>>;

/// All slots. Only membership changes iterate over all of them.
#[derive(Default)]
pub(super) struct Connections {
    slots: HashMap<SocketAddr, Slot>,
    /// The queues for live and for lost members.
    queues: [Queue; 2],
    /// The roster version that the slots reflect.
    roster: Option<u64>,
    last_stream: StreamId,
    open: usize,
    opening: usize,
    /// The number of concurrent dials allowed above the minimum.
    credit: usize,
}

impl Connections {
    /// Opens missing streams that are due and closes unwanted ones.
    pub(super) fn poll(&mut self, cx: &mut Context) {
        if cx.me().left {
            return;
        }
        let roster = cx.members.roster_version();
        if self.roster.replace(roster) != Some(roster) {
            self.follow_members(cx);
        }
        while self.opening < OPENING.start() + self.credit && self.dial_next(cx, false) {}
        // Dials to lost nodes may be numerous and slow to time out, so they bypass the limit.
        while self.dial_next(cx, true) {}
    }

    /// Handles a completed dial. Returns whether the stream is now in use.
    pub(super) fn dialled(
        &mut self,
        cx: &mut Context,
        addr: SocketAddr,
        stream: StreamId,
        peer: &Record,
        nodes: &Nodes,
        mode: Mode,
    ) -> bool {
        let Some(slot) = self.slots.get_mut(&addr).filter(|slot| slot.stream() == Some(stream)) else {
            cx.act(Action::Close(stream));
            return false;
        };
        self.credit = (self.credit + 1).min(OPENING.end() - OPENING.start());
        let found = &peer.identity;
        let is_twin = cx.is_twin(peer);
        if is_twin || slot.identity.name != found.name {
            // The expected peer is gone, because another node responds at its address.
            cx.members.unlinked(&slot.identity, true, cx.now);
        }
        if !is_twin {
            cx.learn(nodes);
        }
        let pause = if found.addr != addr || cx.members.presence(found) != Some(Presence::Alive) {
            slot.fail()
        } else if mode == Mode::CallBack {
            cx.members.linked(found);
            grace(cx).max(LIVE_PAUSE)
        } else {
            self.route(cx, found, stream, mode);
            return true;
        };
        cx.act(Action::Close(stream));
        self.set(addr, State::Waiting(cx.now + pause));
        false
    }

    /// Handles a stream that a peer opened. Returns whether this node also sends on it.
    pub(super) fn accepted(&mut self, cx: &mut Context, peer: &Record, duplex: Option<StreamId>) -> bool {
        let found = &peer.identity;
        cx.members.met(peer.clone(), cx.now);
        if cx.members.presence(found) != Some(Presence::Alive) {
            duplex.into_iter().for_each(|stream| cx.act(Action::Close(stream)));
            return false;
        }
        let slot = self.slots.entry(found.addr).or_insert_with(|| Slot::new(found.clone(), cx.now));
        let Some(stream) = duplex else {
            // A simplex peer waits for this node's stream, regardless of which is older.
            if slot.stream().is_none() {
                self.set(found.addr, State::Waiting(cx.now));
            }
            return false;
        };
        if slot.identity.name != found.name {
            cx.members.unlinked(&slot.identity, true, cx.now);
        }
        // Let a dial in progress finish. The peer would count an aborted one as a protocol violation.
        if let State::Open { stream: replaced, .. } = slot.state {
            cx.act(Action::Close(replaced));
        }
        self.route(cx, found, stream, Mode::Duplex);
        true
    }

    /// Handles a peer's report that it has no stream. A local stream that predates the peer's dial is
    /// half-open and is replaced.
    pub(super) fn call_back(&mut self, cx: &mut Context, peer: &Identity) {
        let slot = self.slots.get(&peer.addr).filter(|slot| slot.identity == *peer);
        if let Some(&Slot { state: State::Open { stream, since }, .. }) = slot
            && cx.now - since > LONGEST_DIAL
        {
            cx.act(Action::Close(stream));
            self.set(peer.addr, State::Waiting(cx.now));
        }
    }

    /// Handles a stream that ended or failed to open.
    pub(super) fn closed(&mut self, cx: &mut Context, addr: SocketAddr, stream: StreamId, error: DialError) {
        cx.act(Action::Close(stream));
        let Some(slot) = self.slots.get_mut(&addr).filter(|slot| slot.stream() == Some(stream)) else {
            return;
        };
        match slot.state {
            State::Dialling { paced: true, .. } if error.timed_out() => {
                self.credit = self.credit.saturating_sub(*OPENING.start()) / 2;
            }
            State::Open { since, .. } if cx.now - since >= FIRST_PAUSE => slot.failures = 0,
            _ => {}
        }
        let peer = slot.identity.clone();
        let was_open = slot.is_open();
        let next = cx.now + slot.fail();
        self.set(addr, State::Waiting(next));
        if cx.members.presence(&peer) == Some(Presence::Left) {
            // The slot was kept only to receive the peer's final messages.
            self.roster = None;
        } else if !report_refusal(cx, &peer, &error) && !was_open {
            cx.signal(Signal::DialFailed { addr, error });
        }
    }

    /// Closes all streams, so that all peers are dialled again.
    pub(super) fn close_all(&mut self, cx: &mut Context) {
        self.slots.values().filter_map(Slot::stream).for_each(|stream| cx.act(Action::Close(stream)));
        *self = Self { last_stream: self.last_stream, ..Self::default() };
    }

    /// Whether there is an open stream to `addr`.
    pub(super) fn reaches(&self, addr: SocketAddr) -> bool {
        self.slots.get(&addr).is_some_and(Slot::is_open)
    }

    /// Streams that are open.
    pub(super) fn open(&self) -> usize {
        self.open
    }

    /// Peers with an open duplex stream.
    pub(super) fn duplex(&self) -> impl Iterator<Item = &Identity> {
        self.slots.values().filter(|slot| slot.is_open() && !slot.simplex).map(|slot| &slot.identity)
    }

    /// Returns whether a live member runs an earlier release.
    pub(super) fn has_simplex(&self) -> bool {
        self.slots.values().any(|slot| slot.simplex && !slot.lost)
    }

    /// Updates the slots from the members. If several members claim one address, the first is dialled and the
    /// handshake identifies the actual process.
    fn follow_members(&mut self, cx: &mut Context) {
        let mut wanted = HashMap::with_capacity(self.slots.len());
        let alive = cx.members.alive().map(|record| (record, false));
        for (record, lost) in alive.chain(cx.members.lost().map(|record| (record, true))) {
            wanted.entry(record.identity.addr).or_insert_with(|| (record.identity.clone(), lost));
        }
        let stays = |slot: &Slot| {
            let wanted = wanted.get(&slot.identity.addr);
            wanted.is_some_and(|(identity, _)| *identity == slot.identity)
                || match cx.members.presence(&slot.identity) {
                    Some(Presence::Alive) => slot.is_open(),
                    // A farewell overtakes longer messages, so wait until its sender closes the stream.
                    Some(Presence::Left) => slot.is_open() && !slot.simplex && wanted.is_none(),
                    Some(Presence::Lost) | None => false,
                }
        };
        let gone = self.slots.iter().filter(|(_, slot)| !stays(slot));
        for (addr, stream) in gone.map(|(addr, slot)| (*addr, slot.stream())).collect::<Vec<_>>() {
            stream.into_iter().for_each(|stream| cx.act(Action::Close(stream)));
            self.set(addr, State::Waiting(cx.now));
            self.slots.remove(&addr);
        }
        wanted.into_values().for_each(|(identity, lost)| self.keep(cx, identity, lost));
    }

    fn keep(&mut self, cx: &Context, identity: Identity, lost: bool) {
        let addr = identity.addr;
        let Some(slot) = self.slots.get_mut(&addr) else {
            let wait = if cx.me().identity.dials(&identity) { Duration::ZERO } else { grace(cx) };
            self.slots.insert(addr, Slot { lost, ..Slot::new(identity, cx.now) });
            return self.set(addr, State::Waiting(cx.now + wait));
        };
        if std::mem::replace(&mut slot.lost, lost) == lost {
            return;
        }
        slot.failures = 0;
        if let State::Waiting(at) = slot.state {
            // Dial a revived peer immediately.
            self.set(addr, State::Waiting(if lost { at } else { cx.now }));
        }
    }

    /// Dials the next entry of a queue if it is due.
    fn dial_next(&mut self, cx: &mut Context, lost: bool) -> bool {
        let queue = &mut self.queues[usize::from(lost)];
        let Some(&Reverse((at, _, addr))) = queue.peek().filter(|Reverse((at, ..))| *at <= cx.now) else {
            return false;
        };
        queue.pop();
        if self.slots.get(&addr).is_some_and(|slot| slot.state == State::Waiting(at) && slot.lost == lost) {
            self.last_stream += 1;
            self.set(addr, State::Dialling { stream: self.last_stream, paced: !lost });
            cx.act(Action::Open { addr, stream: self.last_stream });
        }
        true
    }

    fn route(&mut self, cx: &mut Context, peer: &Identity, stream: StreamId, mode: Mode) {
        let Some(slot) = self.slots.get_mut(&peer.addr) else { return };
        slot.identity = peer.clone();
        slot.simplex = mode == Mode::Simplex;
        // Keep one failure, so that streams that break right after opening are not redialled in a tight loop.
        slot.failures = slot.failures.min(1);
        self.set(peer.addr, State::Open { stream, since: cx.now });
        cx.members.linked(peer);
        cx.act(Action::Route { stream, peer: peer.clone() });
    }

    /// Changes a slot's state and updates the counts and queues. All state changes must use this.
    fn set(&mut self, addr: SocketAddr, state: State) {
        let Some(slot) = self.slots.get_mut(&addr) else { return };
        match std::mem::replace(&mut slot.state, state) {
            State::Waiting(_) => {}
            State::Dialling { paced, .. } => self.opening -= usize::from(paced),
            State::Open { .. } => self.open -= 1,
        }
        match state {
            State::Waiting(at) => {
                self.queues[usize::from(slot.lost)].push(Reverse((at, rand::random(), addr)))
            }
            State::Dialling { paced, .. } => self.opening += usize::from(paced),
            State::Open { .. } => self.open += 1,
        }
    }
}

/// Returns whether the error shows that a process is gone, and notifies the other nodes if so.
fn report_refusal(cx: &mut Context, peer: &Identity, error: &DialError) -> bool {
    // With witnesses, an unreachable host counts like a refused connection. Without them, this node's own
    // network may be at fault. Under `majority`, only proof that the process is gone counts.
    let has_witness = cx.members.summary().count > 2 && cx.config.partition_policy == PartitionPolicy::Both;
    let refused = error.nobody_there() || (error.unreachable() && has_witness);
    tracing::debug!(?peer, %error, refused, "stream to peer closed");
    if cx.members.unlinked(peer, refused, cx.now) {
        cx.broadcast(&Nodes { refused: vec![Process::from(peer)], ..cx.record.news() });
    }
    refused
}

#[cfg(test)]
mod tests;
