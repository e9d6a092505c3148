//! The member table: a sans-IO state machine that determines which nodes are alive from records, heartbeats,
//! broken streams and time.
//!
//! A node that did not leave gracefully is *lost* in one of two ways:
//! - *Refused.* Its stream broke and its address refuses connections, as observed by this node and, within
//!   [`WITNESS_WINDOW`], by one other node. If there is no other node, this node's observation suffices. This
//!   takes a fraction of a second.
//! - *Silent.* No sign of life arrives, directly or indirectly, for [`SILENCE_MIN`] if gossip's failure
//!   detector agrees, or for [`SILENCE_MAX`] in any case. A peer that stalls for 5 s is therefore never lost.
//!
//! A lost node is revived only by a message on a direct stream, because gossip keeps repeating the last
//! record of a crashed process.
//!
//! A node that is learned from a member list inherits the silence that the list states. Otherwise each new
//! node of a rollout would wait for a dead one again, and pass it on to the next.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::{Backlogs, Identity, Record, State};

/// The window within which two observations of a refusing address confirm each other.
pub(crate) const WITNESS_WINDOW: Duration = Duration::from_secs(5);

/// How long after a loss refusals are still broadcast, for new nodes that have an outdated member list.
const REFUSAL_BROADCAST_WINDOW: Duration = Duration::from_secs(20);

/// The silence after which the failure detector is trusted: the tolerated 5 s stall plus a gossip round.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(6);

const _: () = assert!(
    SILENCE_MIN.as_millis() >= crate::quorum::SILENCE_MS as u128,
    "leases must end before a node is considered lost"
);

/// The silence after which a node is lost without confirmation. The guarantee is 10 s.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(9);

/// The maximum heartbeat interval on a stream. Together with a 5 s stall it is below [`SILENCE_MAX`].
pub(crate) const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// The maximum expected gossip delay. If gossip lags further behind a node's direct heartbeats, it is
/// disabled on one of the two nodes and its failure detector is ignored.
const GOSSIP_LAG: Duration = Duration::from_secs(2);

/// A stall of this process of at least this length is not counted as its peers' silence.
const MIN_STALL: Duration = Duration::from_secs(1);

/// Ticks within this interval are coalesced, because a tick visits every node and a large cluster produces
/// hundreds of events.
const MIN_TICK_INTERVAL: Duration = Duration::from_millis(20);

/// How long a stall of this process is reported.
const STALL_REPORT_WINDOW: Duration = Duration::from_secs(60);

/// Messages received this soon after a loss may have been sent before it.
const IN_FLIGHT_GRACE: Duration = Duration::from_secs(1);

/// How long nodes that left or were lost are remembered. Gossip forgets them within this time too, and lost
/// nodes are dialled for as long.
pub(crate) const MEMBER_RETENTION: Duration = Duration::from_secs(600);

/// The liveness of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// The node is alive.
    Alive,
    /// The node disappeared without leaving gracefully.
    Lost,
    /// The node left gracefully.
    Left,
}

/// What a closed stream or a failed dial reveals about the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// The process is not at its address, for example because the address refuses connections.
    ProcessGone,
    /// The process may still be running.
    Inconclusive,
}

/// How a record reached this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RecordSource {
    /// From the node that it describes, which proves that the node is alive.
    Direct,
    /// From another node, which may repeat the last record of a crashed process.
    Relayed {
        /// The other node's last sign of life from the process.
        last_heard: Instant,
    },
}

impl RecordSource {
    /// Returns the last sign of life of a process whose first record arrives at `now`.
    fn last_heard(self, now: Instant) -> Instant {
        match self {
            Self::Direct => now,
            Self::Relayed { last_heard } => last_heard,
        }
    }
}

/// The maximum number of remembered nodes, including departed ones. A cluster of 2,000 nodes may replace all
/// of its names within [`MEMBER_RETENTION`].
pub(crate) const MAX_NODES: usize = 4096;

/// A summary of the processes that a node considers alive, including itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    /// Equal on two nodes that have the same live members.
    pub(crate) hash: u64,
    pub(crate) count: usize,
}

impl Summary {
    fn add(&mut self, identity: &Identity) {
        self.hash ^= Self::hash_of(identity);
        self.count += 1;
    }

    fn remove(&mut self, identity: &Identity) {
        self.hash ^= Self::hash_of(identity);
        self.count -= 1;
    }

    fn hash_of(Identity { name, generation, addr }: &Identity) -> u64 {
        xxh3_64(&[name.as_bytes(), &[0xff], &generation.to_le_bytes(), addr.to_string().as_bytes()].concat())
    }
}

/// A change of the table, for logs, metrics and the other parts of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// A node joined or returned.
    Joined(Identity),
    /// A node's record changed.
    Updated(Identity),
    /// A process replaced an older one with the same name.
    Replaced { old: Identity, new: Identity },
    /// A node left gracefully.
    Left(Identity),
    /// A node was lost.
    Lost { identity: Identity, reason: &'static str, last_heard: Instant, backlogs: Backlogs },
    /// Another process with this node's name and a higher generation is in the cluster.
    Superseded(Identity),
}

struct Entry {
    record: Record,
    liveness: Liveness,
    since: Instant,
    /// The time of the last sign of life, direct or indirect.
    last_heard: Instant,
    /// The time of the last sign of life on a direct stream.
    heard_directly: Option<Instant>,
    /// When gossip last delivered a new heartbeat.
    gossiped_at: Option<Instant>,
    /// Gossip's latest heartbeat.
    heartbeat: u64,
    /// Whether gossip's failure detector considers the node alive.
    gossip_live: bool,
    connected: bool,
    connection_refused_at: Option<Instant>,
    /// When another node last saw its address refuse connections.
    reported_at: Option<Instant>,
}

/// The cluster's members, as this node sees them.
pub(crate) struct Members {
    me: Identity,
    entries: BTreeMap<Arc<str>, Entry>,
    changes: Vec<Change>,
    summary: Summary,
    version: u64,
    roster_version: u64,
    last_tick: Instant,
    last_stall: Option<Instant>,
}

impl Members {
    pub(crate) fn new(me: Identity, now: Instant) -> Self {
        let mut summary = Summary::default();
        summary.add(&me);
        Self {
            me,
            entries: BTreeMap::new(),
            changes: Vec::new(),
            summary,
            version: 0,
            roster_version: 0,
            last_tick: now,
            last_stall: None,
        }
    }

    /// Replaces this node's identity after a change of generation.
    pub(crate) fn set_me(&mut self, me: Identity) {
        self.summary.remove(&self.me);
        self.summary.add(&me);
        self.me = me;
    }

    pub(crate) fn summary(&self) -> Summary {
        self.summary
    }

    /// Grows with each change.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Increases when a process joins, leaves or is forgotten, but not when only its record changes.
    pub(crate) fn roster_version(&self) -> u64 {
        self.roster_version
    }

    /// Returns whether the table is at capacity.
    pub(crate) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_NODES
    }

    fn record_change(&mut self, change: Change) {
        self.version += 1;
        self.roster_version += u64::from(!matches!(change, Change::Updated(_) | Change::Superseded(_)));
        self.changes.push(change);
    }

    /// Returns the changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Live nodes without this node, by name.
    pub(crate) fn alive(&self) -> impl Iterator<Item = &Record> {
        self.with_liveness(Liveness::Alive)
    }

    /// Returns the time since the last sign of life of a node, or zero if the node is unknown.
    pub(crate) fn silence(&self, name: &str, now: Instant) -> Duration {
        self.entries.get(name).map_or(Duration::ZERO, |entry| now - entry.last_heard)
    }

    /// Returns whether the address of a node has refused a connection since the node was last connected.
    pub(crate) fn has_refused(&self, name: &str) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.connection_refused_at.is_some())
    }

    /// Returns whether an exit explains a failed connection to `addr`: its member is gone, or was connected
    /// too recently to be lost yet. A member that only other nodes can reach has a network problem instead.
    pub(crate) fn may_have_exited_at(&self, addr: SocketAddr, now: Instant) -> bool {
        let mut entries = self.entries.values().filter(|entry| entry.record.identity.addr == addr).peekable();
        let may_have_exited = |entry: &Entry| {
            entry.liveness != Liveness::Alive
                || entry.heard_directly.is_some_and(|at| now - at <= SILENCE_MAX)
        };

        entries.peek().is_some() && entries.all(may_have_exited)
    }

    /// Returns the lost nodes, ordered by name.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &Record> {
        self.with_liveness(Liveness::Lost)
    }

    /// Returns the nodes that left gracefully, ordered by name.
    pub(crate) fn left(&self) -> impl Iterator<Item = &Record> {
        self.with_liveness(Liveness::Left)
    }

    fn with_liveness(&self, liveness: Liveness) -> impl Iterator<Item = &Record> {
        self.entries.values().filter(move |entry| entry.liveness == liveness).map(|entry| &entry.record)
    }

    /// Returns the record and liveness for a name.
    pub(crate) fn get(&self, name: &str) -> Option<(&Record, Liveness)> {
        self.entries.get(name).map(|entry| (&entry.record, entry.liveness))
    }

    /// Returns the liveness of a process, or `None` if its name is unknown or belongs to another process.
    pub(crate) fn liveness(&self, identity: &Identity) -> Option<Liveness> {
        self.get(&identity.name)
            .filter(|(known, _)| known.identity == *identity)
            .map(|(_, liveness)| liveness)
    }

    /// Returns the live nodes that have been silent for at least `time`.
    pub(crate) fn silent(&self, time: Duration, now: Instant) -> impl Iterator<Item = &Record> {
        let alive = self.entries.values().filter(|entry| entry.liveness == Liveness::Alive);
        alive.filter(move |entry| now - entry.last_heard >= time).map(|entry| &entry.record)
    }

    /// Returns all remembered peers, each with its liveness and the time it was last heard.
    pub(crate) fn contacts(&self) -> impl Iterator<Item = (&Record, Liveness, Instant)> {
        self.entries.values().map(|entry| (&entry.record, entry.liveness, entry.last_heard))
    }

    /// Returns the peers that a network partition may separate from this node, each with its liveness and
    /// the time it was last heard: live nodes, and nodes lost within `window` that may still be running.
    pub(crate) fn possibly_running(
        &self,
        window: Duration,
        now: Instant,
    ) -> impl Iterator<Item = (&Identity, Liveness, Instant)> {
        self.entries
            .values()
            .filter(move |entry| entry.may_be_running(window, now))
            .map(|entry| (&entry.record.identity, entry.liveness, entry.last_heard))
    }

    /// Returns the record of a process that is not lost, and the time of its last direct sign of life.
    pub(crate) fn heard_directly(&self, identity: &Identity) -> Option<(&Record, Instant)> {
        let entry = self.entries.get(&identity.name)?;
        let is_eligible = entry.record.identity == *identity && entry.liveness != Liveness::Lost;
        // Messages read right after a stall of this process may have been buffered during the stall.
        let at = entry
            .heard_directly
            .filter(|at| self.last_stall.is_none_or(|end| *at > end + IN_FLIGHT_GRACE))?;
        is_eligible.then_some((&entry.record, at))
    }

    /// Live nodes in a state, without this node.
    pub(crate) fn count(&self, state: State) -> usize {
        self.alive().filter(|record| record.state == state).count()
    }

    /// Returns whether no other node is known, not even one that was lost or has left.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns all remembered names, including this node's. Gossip's digest may contain all of them.
    pub(crate) fn remembered_names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(|name| &**name).chain([&*self.me.name])
    }

    /// Merges a record received directly from its node, which proves that the node is alive.
    pub(crate) fn merge_direct(&mut self, record: Record, now: Instant) {
        let identity = record.identity.clone();
        self.merge(record, RecordSource::Direct, now);
        self.record_heartbeat(&identity, now);
    }

    /// Merges a record relayed by another node that considers it alive.
    pub(crate) fn merge_relayed(&mut self, record: Record, now: Instant) {
        self.merge_listed(record, Duration::ZERO, now);
    }

    /// Merges a record from the member list of another node, for which the process has been silent for
    /// `silence`. The silence applies only to a process that this node does not know yet.
    pub(crate) fn merge_listed(&mut self, record: Record, silence: Duration, now: Instant) {
        let last_heard = now.checked_sub(silence.min(SILENCE_MAX)).unwrap_or(now);
        self.merge(record, RecordSource::Relayed { last_heard }, now);
    }

    fn merge(&mut self, record: Record, source: RecordSource, now: Instant) {
        if record.identity.name == self.me.name {
            if record.identity.generation > self.me.generation && !record.left {
                self.record_change(Change::Superseded(record.identity));
            }
            return;
        }

        let full = self.is_full();
        match self.entries.get_mut(&record.identity.name) {
            None if record.left || full => {}
            None => {
                self.summary.add(&record.identity);
                self.record_change(Change::Joined(record.identity.clone()));
                self.entries.insert(record.identity.name.clone(), Entry::new(record, source, now));
            }
            Some(entry) => {
                let before = entry.alive().cloned();
                let Some(change) = entry.merge(record, source, now) else { return };

                if before.as_ref() != entry.alive() {
                    if let Some(removed) = &before {
                        self.summary.remove(removed);
                    }
                    if let Some(added) = entry.alive() {
                        self.summary.add(added);
                    }
                }

                self.record_change(change);
            }
        }
    }

    /// Records a sign of life on a direct stream.
    pub(crate) fn record_heartbeat(&mut self, identity: &Identity, at: Instant) {
        let Some(entry) = self.entry_mut(identity) else { return };
        entry.last_heard = entry.last_heard.max(at);
        entry.heard_directly = entry.heard_directly.max(Some(at));
        if entry.liveness == Liveness::Lost && at.duration_since(entry.since) > IN_FLIGHT_GRACE {
            entry.revive(at);
            self.summary.add(identity);
            self.record_change(Change::Joined(identity.clone()));
        }
    }

    /// Records that another node heard from a process at or after `at`.
    pub(crate) fn record_indirect_heartbeat(&mut self, identity: &Identity, at: Instant) {
        if let Some(entry) = self.entry_mut(identity) {
            entry.last_heard = entry.last_heard.max(at);
        }
    }

    /// Records gossip's heartbeat and failure detector result for a process.
    pub(crate) fn record_gossip(&mut self, identity: &Identity, heartbeat: u64, live: bool, now: Instant) {
        let Some(entry) = self.entry_mut(identity) else { return };
        entry.gossip_live = live;
        if heartbeat <= entry.heartbeat {
            return;
        }

        // Gossip also delivers the last heartbeat of a dead process to a new node. Only an increase shows
        // that a process that this node has never heard is alive.
        let is_baseline = entry.heartbeat == 0 && entry.heard_directly.is_none();
        if !is_baseline {
            entry.last_heard = now;
        }

        entry.heartbeat = heartbeat;
        entry.gossiped_at = Some(entry.last_heard);
    }

    /// Records that the stream to a process is open.
    pub(crate) fn record_connected(&mut self, identity: &Identity) {
        if let Some(entry) = self.entry_mut(identity) {
            entry.connected = true;
            entry.connection_refused_at = None;
            entry.reported_at = None;
        }
    }

    /// Records that the stream to a process closed or could not be opened. Returns whether other nodes should
    /// be notified.
    pub(crate) fn record_disconnected(
        &mut self,
        identity: &Identity,
        disconnect: Disconnect,
        now: Instant,
    ) -> bool {
        let Some(entry) = self.entry_mut(identity) else {
            return false;
        };

        entry.connected = false;
        let connection_refused = disconnect == Disconnect::ProcessGone;
        let is_new_refusal = connection_refused
            && entry.connection_refused_at.is_none_or(|at| now.duration_since(at) > WITNESS_WINDOW / 2);
        if is_new_refusal {
            entry.connection_refused_at = Some(now);
        }

        // Lost nodes are dialled for minutes, and broadcasting every refusal would dominate the traffic.
        let should_broadcast = is_new_refusal
            && (entry.liveness == Liveness::Alive || now - entry.since <= REFUSAL_BROADCAST_WINDOW);

        if connection_refused {
            self.detect_losses(now);
        }
        should_broadcast
    }

    /// Records that another node saw a process's address refuse connections.
    pub(crate) fn record_refusal_report(&mut self, reporter: &Arc<str>, identity: &Identity, now: Instant) {
        if reporter == &identity.name {
            return;
        }
        let Some(entry) = self.entry_mut(identity) else { return };
        entry.reported_at = Some(now);
        if entry.liveness == Liveness::Alive && entry.connection_refused_at.is_some() {
            self.detect_losses(now);
        }
    }

    /// Applies the heartbeats that streams have recorded, then calls [`Self::tick`].
    pub(crate) fn advance(
        &mut self,
        heartbeats: impl IntoIterator<Item = (Identity, Instant)>,
        now: Instant,
    ) {
        heartbeats.into_iter().for_each(|(identity, at)| self.record_heartbeat(&identity, at));
        self.tick(now);
    }

    /// Advances time. Call this several times per second, and before processing anything that a stall of this
    /// process could make look like a loss.
    pub(crate) fn tick(&mut self, now: Instant) {
        let elapsed = now.duration_since(self.last_tick);
        if elapsed < MIN_TICK_INTERVAL {
            return;
        }
        self.last_tick = now;

        // This process could not hear its peers while it was stalled, so that time is not their silence.
        if elapsed >= MIN_STALL {
            self.last_stall = Some(now);
            for entry in self.entries.values_mut() {
                entry.last_heard = (entry.last_heard + elapsed).min(now);
                entry.gossiped_at = entry.gossiped_at.map(|at| (at + elapsed).min(now));
            }
        }

        self.detect_losses(now);

        let before = self.entries.len();
        self.entries.retain(|_, entry| {
            entry.liveness == Liveness::Alive || now.duration_since(entry.since) < MEMBER_RETENTION
        });
        self.roster_version += u64::from(self.entries.len() < before);
    }

    /// Returns whether this process stalled within the last minute.
    pub(crate) fn stalled_recently(&self, now: Instant) -> bool {
        self.last_stall.is_some_and(|at| now.duration_since(at) < STALL_REPORT_WINDOW)
    }

    fn entry_mut(&mut self, identity: &Identity) -> Option<&mut Entry> {
        self.entries.get_mut(&identity.name).filter(|entry| entry.record.identity == *identity)
    }

    /// Marks the nodes that are now lost.
    fn detect_losses(&mut self, now: Instant) {
        let losses: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.liveness == Liveness::Alive)
            .filter_map(|(name, entry)| {
                self.loss_reason(name, entry, now).map(|reason| (name.clone(), reason))
            })
            .collect();

        for (name, reason) in losses {
            if let Some(entry) = self.entries.get_mut(&name) {
                entry.set(Liveness::Lost, now);
                let identity = entry.record.identity.clone();
                let backlogs = entry.record.backlogs.clone();
                let last_heard = entry.last_heard;

                self.summary.remove(&identity);
                self.record_change(Change::Lost { identity, reason, last_heard, backlogs });
            }
        }
    }

    fn loss_reason(&self, name: &str, entry: &Entry, now: Instant) -> Option<&'static str> {
        if !entry.connected && is_in_witness_window(entry.connection_refused_at, now) {
            if is_in_witness_window(entry.reported_at, now) {
                return Some(
                    "its stream broke and its address refuses connections, confirmed by a second node",
                );
            }
            if !self.has_witness(name, now) {
                return Some("its stream broke and its address refuses connections");
            }
        }

        entry.is_silent(now).then_some("no heartbeat was received")
    }

    /// Returns whether another node could confirm the loss of `name`: one that is alive and not refusing
    /// connections itself.
    fn has_witness(&self, name: &str, now: Instant) -> bool {
        self.entries.iter().any(|(other, entry)| {
            let is_refusing = !entry.connected
                && entry.connection_refused_at.is_some_and(|at| now.duration_since(at) <= WITNESS_WINDOW);
            &**other != name && entry.liveness == Liveness::Alive && !is_refusing
        })
    }
}

/// Returns whether an observation exists and is recent enough to count towards a loss.
fn is_in_witness_window(observed_at: Option<Instant>, now: Instant) -> bool {
    observed_at.is_some_and(|at| now.duration_since(at) <= WITNESS_WINDOW)
}

impl Entry {
    fn new(record: Record, source: RecordSource, now: Instant) -> Self {
        Self {
            record,
            liveness: Liveness::Alive,
            since: now,
            last_heard: source.last_heard(now),
            heard_directly: None,
            gossiped_at: None,
            heartbeat: 0,
            gossip_live: false,
            connected: false,
            connection_refused_at: None,
            reported_at: None,
        }
    }

    /// Returns whether the peer is alive, or was lost within `window`. A refused connection shows that its
    /// process has ended.
    fn may_be_running(&self, window: Duration, now: Instant) -> bool {
        match self.liveness {
            Liveness::Alive => true,
            Liveness::Lost => self.connection_refused_at.is_none() && now.duration_since(self.since) < window,
            Liveness::Left => false,
        }
    }

    fn alive(&self) -> Option<&Identity> {
        (self.liveness == Liveness::Alive).then_some(&self.record.identity)
    }

    fn is_silent(&self, now: Instant) -> bool {
        let silence = now - self.last_heard;
        // The last gossiped heartbeat may have been in transit for several rounds.
        let last_heard_via_gossip = self.gossiped_at == Some(self.last_heard);
        let lag = match self.heard_directly {
            Some(direct_at) if last_heard_via_gossip => (self.last_heard - direct_at).min(GOSSIP_LAG),
            _ => Duration::ZERO,
        };
        silence + lag >= SILENCE_MAX || (silence >= SILENCE_MIN && self.is_dead_in_gossip())
    }

    fn is_dead_in_gossip(&self) -> bool {
        !self.gossip_live && self.gossiped_at.is_some_and(|at| self.last_heard - at <= GOSSIP_LAG)
    }

    fn set(&mut self, liveness: Liveness, now: Instant) {
        self.liveness = liveness;
        self.since = now;
    }

    fn revive(&mut self, now: Instant) {
        self.set(Liveness::Alive, now);
        self.last_heard = now;
        self.connection_refused_at = None;
        self.reported_at = None;
    }

    fn merge(&mut self, record: Record, source: RecordSource, now: Instant) -> Option<Change> {
        let identity = record.identity.clone();
        if identity.generation > self.record.identity.generation && !record.left {
            let old = std::mem::replace(self, Self::new(record, source, now));
            return Some(match old.liveness {
                Liveness::Alive => Change::Replaced { old: old.record.identity, new: identity },
                Liveness::Lost | Liveness::Left => Change::Joined(identity),
            });
        }

        if identity != self.record.identity {
            return None;
        }

        let is_newer = record.supersedes(&self.record);
        if is_newer {
            self.record = record;
        }

        match self.liveness {
            Liveness::Alive | Liveness::Lost if self.record.left => {
                self.set(Liveness::Left, now);
                Some(Change::Left(identity))
            }

            // A relayed record is no sign of life: gossip repeats the last record of a crashed process.
            Liveness::Lost if source == RecordSource::Direct => {
                self.revive(now);
                Some(Change::Joined(identity))
            }
            Liveness::Alive if is_newer => Some(Change::Updated(identity)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
