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

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::{Identity, Record, State};

/// The window within which two observations of a refusing address confirm each other.
pub(crate) const WITNESS_WINDOW: Duration = Duration::from_secs(5);

/// How long after a loss refusals are still broadcast, for new nodes that have an outdated member list.
const REFUSALS_TOLD: Duration = Duration::from_secs(20);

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
const OWN_PAUSE: Duration = Duration::from_secs(1);

/// Ticks within this interval are coalesced, because a tick visits every node and a large cluster produces
/// hundreds of events.
const TICK_PAUSE: Duration = Duration::from_millis(20);

/// How long a stall of this process is reported.
const PAUSE_SHOWN: Duration = Duration::from_secs(60);

/// Messages received this soon after a loss may have been sent before it.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// How long nodes that left or were lost are remembered. Gossip forgets them within this time too, and lost
/// nodes are dialled for as long.
pub(crate) const MEMORY: Duration = Duration::from_secs(600);

/// The liveness of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The node is alive.
    Alive,
    /// The node disappeared without leaving gracefully.
    Lost,
    /// The node left gracefully.
    Left,
}

/// The maximum number of remembered nodes, including departed ones. A cluster of 2,000 nodes may replace all
/// of its names within [`MEMORY`].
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
    Lost { who: Identity, why: &'static str },
    /// Another process with this node's name and a higher generation is in the cluster.
    Superseded(Identity),
}

struct Entry {
    record: Record,
    presence: Presence,
    since: Instant,
    /// The time of the last sign of life, direct or indirect.
    heard: Instant,
    /// The time of the last sign of life on a direct stream.
    heard_directly: Option<Instant>,
    /// When gossip last delivered a new heartbeat.
    gossiped: Option<Instant>,
    /// Gossip's latest heartbeat.
    heartbeat: u64,
    /// Whether gossip's failure detector considers the node alive.
    gossip_live: bool,
    linked: bool,
    refused: Option<Instant>,
    /// When another node last saw its address refuse connections.
    reported: Option<Instant>,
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
    last_pause: Option<Instant>,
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
            last_pause: None,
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

    fn changed(&mut self, change: Change) {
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
        self.with(Presence::Alive)
    }

    /// Returns the lost nodes, ordered by name.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &Record> {
        self.with(Presence::Lost)
    }

    /// Returns the nodes that left gracefully, ordered by name.
    pub(crate) fn left(&self) -> impl Iterator<Item = &Record> {
        self.with(Presence::Left)
    }

    fn with(&self, presence: Presence) -> impl Iterator<Item = &Record> {
        self.entries.values().filter(move |entry| entry.presence == presence).map(|entry| &entry.record)
    }

    /// Returns the record and presence for a name.
    pub(crate) fn get(&self, name: &str) -> Option<(&Record, Presence)> {
        self.entries.get(name).map(|entry| (&entry.record, entry.presence))
    }

    /// Returns the presence of a process, or `None` if its name is unknown or belongs to another process.
    pub(crate) fn presence(&self, identity: &Identity) -> Option<Presence> {
        self.get(&identity.name)
            .filter(|(known, _)| known.identity == *identity)
            .map(|(_, presence)| presence)
    }

    /// Returns the live nodes that have been silent for at least `time`.
    pub(crate) fn silent(&self, time: Duration, now: Instant) -> impl Iterator<Item = &Record> {
        let is_silent = move |entry: &&Entry| entry.presence == Presence::Alive && now - entry.heard >= time;
        self.entries.values().filter(is_silent).map(|entry| &entry.record)
    }

    /// Returns the peers that a network partition may separate from this node, each with its presence and
    /// the time it was last heard: live nodes, and nodes lost within `window` that may still be running.
    pub(crate) fn possibly_running(
        &self,
        window: Duration,
        now: Instant,
    ) -> impl Iterator<Item = (&Identity, Presence, Instant)> {
        let counts = move |entry: &&Entry| match entry.presence {
            Presence::Alive => true,
            Presence::Lost => entry.refused.is_none() && now.duration_since(entry.since) < window,
            Presence::Left => false,
        };
        self.entries
            .values()
            .filter(counts)
            .map(|entry| (&entry.record.identity, entry.presence, entry.heard))
    }

    /// Returns the record of a process that is not lost, and the time of its last direct sign of life.
    pub(crate) fn heard_directly(&self, identity: &Identity) -> Option<(&Record, Instant)> {
        let entry = self.entries.get(&identity.name)?;
        let counts = entry.record.identity == *identity && entry.presence != Presence::Lost;
        // Messages read right after a stall of this process may have been buffered during the stall.
        let at =
            entry.heard_directly.filter(|at| self.last_pause.is_none_or(|end| *at > end + LAST_WORDS))?;
        counts.then_some((&entry.record, at))
    }

    /// Live nodes in a state, without this node.
    pub(crate) fn count(&self, state: State) -> usize {
        self.alive().filter(|record| record.state == state).count()
    }

    /// Returns all remembered names, including this node's. Gossip's digest may contain all of them.
    pub(crate) fn remembered_names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(|name| &**name).chain([&*self.me.name])
    }

    /// Merges a record received directly from its node, which proves that the node is alive.
    pub(crate) fn met(&mut self, record: Record, now: Instant) {
        let identity = record.identity.clone();
        self.merge(record, true, now);
        self.beat(&identity, now);
    }

    /// Merges a record relayed by another node that considers it alive.
    pub(crate) fn told(&mut self, record: Record, now: Instant) {
        self.merge(record, false, now);
    }

    fn merge(&mut self, record: Record, met: bool, now: Instant) {
        if record.identity.name == self.me.name {
            if record.identity.generation > self.me.generation && !record.left {
                self.changed(Change::Superseded(record.identity));
            }
            return;
        }
        let full = self.is_full();
        match self.entries.get_mut(&record.identity.name) {
            None if record.left || full => {}
            None => {
                self.summary.add(&record.identity);
                self.changed(Change::Joined(record.identity.clone()));
                self.entries.insert(record.identity.name.clone(), Entry::new(record, now));
            }
            Some(entry) => {
                let before = entry.alive().cloned();
                let Some(change) = entry.merge(record, met, now) else { return };
                if before.as_ref() != entry.alive() {
                    before.inspect(|gone| self.summary.remove(gone));
                    entry.alive().inspect(|come| self.summary.add(come));
                }
                self.changed(change);
            }
        }
    }

    /// Records a sign of life on a direct stream.
    pub(crate) fn beat(&mut self, identity: &Identity, at: Instant) {
        let Some(entry) = self.process(identity) else { return };
        entry.heard = entry.heard.max(at);
        entry.heard_directly = entry.heard_directly.max(Some(at));
        if entry.presence == Presence::Lost && at.duration_since(entry.since) > LAST_WORDS {
            entry.revive(at);
            self.summary.add(identity);
            self.changed(Change::Joined(identity.clone()));
        }
    }

    /// Records that another node heard from a process at or after `at`.
    pub(crate) fn heard_by_other(&mut self, identity: &Identity, at: Instant) {
        if let Some(entry) = self.process(identity) {
            entry.heard = entry.heard.max(at);
        }
    }

    /// Records gossip's heartbeat and failure detector result for a process.
    pub(crate) fn gossiped(&mut self, identity: &Identity, heartbeat: u64, live: bool, now: Instant) {
        if let Some(entry) = self.process(identity) {
            entry.gossip_live = live;
            if heartbeat > entry.heartbeat {
                entry.heartbeat = heartbeat;
                entry.heard = now;
                entry.gossiped = Some(now);
            }
        }
    }

    /// Records that the stream to a process is open.
    pub(crate) fn linked(&mut self, identity: &Identity) {
        if let Some(entry) = self.process(identity) {
            entry.linked = true;
            entry.refused = None;
            entry.reported = None;
        }
    }

    /// Records that the stream to a process closed or could not be opened. `refused` means that the process
    /// is not at its address. Returns whether other nodes should be notified.
    pub(crate) fn unlinked(&mut self, identity: &Identity, refused: bool, now: Instant) -> bool {
        let Some(entry) = self.process(identity) else {
            return false;
        };
        entry.linked = false;
        let first = refused && entry.refused.is_none_or(|at| now.duration_since(at) > WITNESS_WINDOW / 2);
        if first {
            entry.refused = Some(now);
        }
        // Lost nodes are dialled for minutes, and broadcasting every refusal would dominate the traffic.
        let is_news = first && (entry.presence == Presence::Alive || now - entry.since <= REFUSALS_TOLD);
        if refused {
            self.judge(now);
        }
        is_news
    }

    /// Records that another node saw a process's address refuse connections.
    pub(crate) fn reported(&mut self, by: &Arc<str>, identity: &Identity, now: Instant) {
        if by == &identity.name {
            return;
        }
        let Some(entry) = self.process(identity) else { return };
        entry.reported = Some(now);
        if entry.presence == Presence::Alive && entry.refused.is_some() {
            self.judge(now);
        }
    }

    /// Applies the heartbeats that streams have recorded, then calls [`Self::tick`].
    pub(crate) fn advance(
        &mut self,
        heartbeats: impl IntoIterator<Item = (Identity, Instant)>,
        now: Instant,
    ) {
        heartbeats.into_iter().for_each(|(identity, at)| self.beat(&identity, at));
        self.tick(now);
    }

    /// Advances time. Call this several times per second, and before processing anything that a stall of this
    /// process could make look like a loss.
    pub(crate) fn tick(&mut self, now: Instant) {
        let pause = now.duration_since(self.last_tick);
        if pause < TICK_PAUSE {
            return;
        }
        self.last_tick = now;
        if pause >= OWN_PAUSE {
            self.last_pause = Some(now);
            for entry in self.entries.values_mut() {
                entry.heard = (entry.heard + pause).min(now);
                entry.gossiped = entry.gossiped.map(|at| (at + pause).min(now));
            }
        }
        self.judge(now);
        let before = self.entries.len();
        self.entries
            .retain(|_, entry| entry.presence == Presence::Alive || now.duration_since(entry.since) < MEMORY);
        self.roster_version += u64::from(self.entries.len() < before);
    }

    /// Returns whether this process stalled within the last minute.
    pub(crate) fn paused_lately(&self, now: Instant) -> bool {
        self.last_pause.is_some_and(|at| now.duration_since(at) < PAUSE_SHOWN)
    }

    fn process(&mut self, identity: &Identity) -> Option<&mut Entry> {
        self.entries.get_mut(&identity.name).filter(|entry| entry.record.identity == *identity)
    }

    /// Marks the nodes that are now lost.
    fn judge(&mut self, now: Instant) {
        let verdicts: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.presence == Presence::Alive)
            .filter_map(|(name, entry)| self.verdict(name, entry, now).map(|why| (name.clone(), why)))
            .collect();
        for (name, why) in verdicts {
            if let Some(entry) = self.entries.get_mut(&name) {
                entry.set(Presence::Lost, now);
                let who = entry.record.identity.clone();
                self.summary.remove(&who);
                self.changed(Change::Lost { who, why });
            }
        }
    }

    fn verdict(&self, name: &str, entry: &Entry, now: Instant) -> Option<&'static str> {
        let fresh = |at: &Instant| now.duration_since(*at) <= WITNESS_WINDOW;
        if !entry.linked && entry.refused.as_ref().is_some_and(fresh) {
            if entry.reported.as_ref().is_some_and(fresh) {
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
            let refusing =
                !entry.linked && entry.refused.is_some_and(|at| now.duration_since(at) <= WITNESS_WINDOW);
            &**other != name && entry.presence == Presence::Alive && !refusing
        })
    }
}

impl Entry {
    fn new(record: Record, now: Instant) -> Self {
        Self {
            record,
            presence: Presence::Alive,
            since: now,
            heard: now,
            heard_directly: None,
            gossiped: None,
            heartbeat: 0,
            gossip_live: false,
            linked: false,
            refused: None,
            reported: None,
        }
    }

    fn alive(&self) -> Option<&Identity> {
        (self.presence == Presence::Alive).then_some(&self.record.identity)
    }

    fn is_silent(&self, now: Instant) -> bool {
        let silence = now - self.heard;
        // The last gossiped heartbeat may have been in transit for several rounds.
        let by_gossip = self.heard_directly.filter(|_| self.gossiped == Some(self.heard));
        let lag = by_gossip.map_or(Duration::ZERO, |directly| (self.heard - directly).min(GOSSIP_LAG));
        silence + lag >= SILENCE_MAX || (silence >= SILENCE_MIN && self.is_dead_to_gossip())
    }

    fn is_dead_to_gossip(&self) -> bool {
        !self.gossip_live && self.gossiped.is_some_and(|at| self.heard - at <= GOSSIP_LAG)
    }

    fn set(&mut self, presence: Presence, now: Instant) {
        self.presence = presence;
        self.since = now;
    }

    fn revive(&mut self, now: Instant) {
        self.set(Presence::Alive, now);
        (self.heard, self.refused) = (now, None);
        self.reported = None;
    }

    fn merge(&mut self, record: Record, met: bool, now: Instant) -> Option<Change> {
        let identity = record.identity.clone();
        if identity.generation > self.record.identity.generation && !record.left {
            let old = std::mem::replace(self, Self::new(record, now));
            return Some(match old.presence {
                Presence::Alive => Change::Replaced { old: old.record.identity, new: identity },
                Presence::Lost | Presence::Left => Change::Joined(identity),
            });
        }
        if identity != self.record.identity {
            return None;
        }
        let news = record.supersedes(&self.record);
        if news {
            self.record = record;
        }
        match self.presence {
            Presence::Alive | Presence::Lost if self.record.left => {
                self.set(Presence::Left, now);
                Some(Change::Left(identity))
            }
            Presence::Lost if met => {
                self.revive(now);
                Some(Change::Joined(identity))
            }
            Presence::Alive if news => Some(Change::Updated(identity)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
