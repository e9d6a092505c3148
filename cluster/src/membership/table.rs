//! The table of nodes, a state machine without IO: records, signs of life, broken streams and time go in; who
//! counts as alive comes out.
//!
//! A node is lost, without a goodbye, in one of two ways:
//! - *Refused.* The stream to it broke and its address refuses connections, here and, within
//!   [`WITNESS_WINDOW`], as seen by one other node. Where no other node could be asked, this node's own sight
//!   suffices. This takes a fraction of a second.
//! - *Silent.* Nothing is heard of it, directly or through others, for [`SILENCE_MIN`] while gossip's
//!   failure detector agrees, or for [`SILENCE_MAX`] in any case. A peer that stands still for 5 s
//!   is therefore never lost.
//!
//! A lost node comes back when this node hears it on a stream with it, never on hearsay: gossip goes on
//! repeating what a crashed process once said.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::{Identity, Record, State};

/// Age up to which two sights of a refusing address support each other.
pub(crate) const WITNESS_WINDOW: Duration = Duration::from_secs(5);

/// How long after a loss its refusals are told, for newcomers that have it from an old list.
const REFUSALS_TOLD: Duration = Duration::from_secs(20);

/// Silence from which the failure detector is believed. Beyond the 5 s for which a stalled process must be
/// borne, with room for a round of gossip.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(6);

const _: () =
    assert!(SILENCE_MIN.as_millis() >= crate::quorum::SILENCE_MS as u128, "leases end before a loss counts");

/// Silence that needs no second opinion; the promise is 10 s.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(9);

/// Longest time between two signs of life on a stream: with a stall of 5 s, less than [`SILENCE_MAX`].
pub(crate) const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// How long gossip may take. If it had no news of a node for longer while that was heard, it says nothing
/// about its silence: it rests, there or here.
const GOSSIP_LAG: Duration = Duration::from_secs(2);

/// A pause of the own process from which on silence is its own fault: everybody gets the time of the pause
/// back.
const OWN_PAUSE: Duration = Duration::from_secs(1);

/// Ticks within this time of one another are one: a tick takes a look at every node, and in a large cluster
/// events come by the hundred.
const TICK_PAUSE: Duration = Duration::from_millis(20);

/// How long a pause of the own process is told of.
const PAUSE_SHOWN: Duration = Duration::from_secs(60);

/// What is heard on a stream so soon after a loss may have been under way before it.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// How long nodes that left or were lost are remembered: gossip forgets them within this time too, and lost
/// ones are looked for as long.
pub(crate) const MEMORY: Duration = Duration::from_secs(600);

/// How a node stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It counts.
    Alive,
    /// It does not count and did not say goodbye.
    Lost,
    /// It said goodbye.
    Left,
}

/// Most nodes that are remembered, those that are gone included: a cluster of 2,000 may replace all of its
/// names within [`MEMORY`].
pub(crate) const MAX_NODES: usize = 4096;

/// The processes that a node holds for alive, itself included, in short.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    /// Equal on two nodes that have nobody to tell each other of.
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

/// What happened to the table, for logs, metrics and the node's further steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// A new name, or one that came back.
    Joined(Identity),
    /// A node's record changed.
    Updated(Identity),
    /// A process took the place of an older one of the same name.
    Replaced { old: Identity, new: Identity },
    /// A node said goodbye.
    Left(Identity),
    /// A node is gone without a goodbye.
    Lost { who: Identity, why: &'static str },
    /// Another process with this node's name and a higher generation is in the cluster.
    Superseded(Identity),
}

struct Entry {
    record: Record,
    presence: Presence,
    since: Instant,
    /// When it was last heard, directly or through others.
    heard: Instant,
    /// When it was last heard on a stream with it.
    heard_directly: Option<Instant>,
    /// When gossip last had news of it.
    gossiped: Option<Instant>,
    /// Gossip's latest heartbeat.
    heartbeat: u64,
    /// Whether gossip's failure detector holds it for alive.
    gossip_live: bool,
    linked: bool,
    refused: Option<Instant>,
    /// When another node last saw its address refuse connections.
    reported: Option<Instant>,
}

/// Who is in the cluster, as this node sees it.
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

    /// This node starts anew under another generation.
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

    /// Grows when a process comes, goes or is forgotten; not when one only changes its record.
    pub(crate) fn roster_version(&self) -> u64 {
        self.roster_version
    }

    /// Whether no further name can be remembered.
    pub(crate) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_NODES
    }

    fn changed(&mut self, change: Change) {
        self.version += 1;
        self.roster_version += u64::from(!matches!(change, Change::Updated(_) | Change::Superseded(_)));
        self.changes.push(change);
    }

    /// What happened since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Live nodes without this node, by name.
    pub(crate) fn alive(&self) -> impl Iterator<Item = &Record> {
        self.with(Presence::Alive)
    }

    /// Nodes that are gone without a goodbye, by name.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &Record> {
        self.with(Presence::Lost)
    }

    /// Nodes that have said goodbye, by name.
    pub(crate) fn left(&self) -> impl Iterator<Item = &Record> {
        self.with(Presence::Left)
    }

    fn with(&self, presence: Presence) -> impl Iterator<Item = &Record> {
        self.entries.values().filter(move |entry| entry.presence == presence).map(|entry| &entry.record)
    }

    /// What is known of a name, and how it stands.
    pub(crate) fn get(&self, name: &str) -> Option<(&Record, Presence)> {
        self.entries.get(name).map(|entry| (&entry.record, entry.presence))
    }

    /// How a process stands, unless its name is unknown or another one's by now.
    pub(crate) fn presence(&self, identity: &Identity) -> Option<Presence> {
        self.get(&identity.name)
            .filter(|(known, _)| known.identity == *identity)
            .map(|(_, presence)| presence)
    }

    /// Live nodes of which nothing was heard for so long.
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

    /// A process that is not lost, and when this node last heard it itself.
    pub(crate) fn heard_directly(&self, identity: &Identity) -> Option<(&Record, Instant)> {
        let entry = self.entries.get(&identity.name)?;
        let counts = entry.record.identity == *identity && entry.presence != Presence::Lost;
        // What is read right after a pause of this process may have waited all that time.
        let at =
            entry.heard_directly.filter(|at| self.last_pause.is_none_or(|end| *at > end + LAST_WORDS))?;
        counts.then_some((&entry.record, at))
    }

    /// Live nodes in a state, without this node.
    pub(crate) fn count(&self, state: State) -> usize {
        self.alive().filter(|record| record.state == state).count()
    }

    /// All names that are remembered, this node's included: what gossip's digest may carry.
    pub(crate) fn remembered_names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(|name| &**name).chain([&*self.me.name])
    }

    /// A node's own word, over a stream with it: it is there.
    pub(crate) fn met(&mut self, record: Record, now: Instant) {
        let identity = record.identity.clone();
        self.merge(record, true, now);
        self.beat(&identity, now);
    }

    /// A node's record through another node, which holds it for alive.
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

    /// A sign of life of a process on a stream with it.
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

    /// Another node has heard a process, at this time or later.
    pub(crate) fn heard_by_other(&mut self, identity: &Identity, at: Instant) {
        if let Some(entry) = self.process(identity) {
            entry.heard = entry.heard.max(at);
        }
    }

    /// What gossip has of a process: its heartbeat and the failure detector's opinion.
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

    /// The stream to a process is open.
    pub(crate) fn linked(&mut self, identity: &Identity) {
        if let Some(entry) = self.process(identity) {
            entry.linked = true;
            entry.refused = None;
            entry.reported = None;
        }
    }

    /// The stream to a process is gone, or was not to be had; `refused` if its address showed that the
    /// process is not there. Whether that is news which other nodes should hear.
    pub(crate) fn unlinked(&mut self, identity: &Identity, refused: bool, now: Instant) -> bool {
        let Some(entry) = self.process(identity) else {
            return false;
        };
        entry.linked = false;
        let first = refused && entry.refused.is_none_or(|at| now.duration_since(at) > WITNESS_WINDOW / 2);
        if first {
            entry.refused = Some(now);
        }
        // Lost nodes are dialled for minutes; that all tell all each time would cost more than everything
        // else.
        let is_news = first && (entry.presence == Presence::Alive || now - entry.since <= REFUSALS_TOLD);
        if refused {
            self.judge(now);
        }
        is_news
    }

    /// Another node saw that a process' address refuses connections.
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

    /// [`Self::tick`], after the signs of life that streams have noted meanwhile.
    pub(crate) fn advance(
        &mut self,
        heartbeats: impl IntoIterator<Item = (Identity, Instant)>,
        now: Instant,
    ) {
        heartbeats.into_iter().for_each(|(identity, at)| self.beat(&identity, at));
        self.tick(now);
    }

    /// Time passes; to be called several times a second, and before whatever a pause of the own process may
    /// have made look like a loss.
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

    /// Whether the own process stood still within the last minute.
    pub(crate) fn paused_lately(&self, now: Instant) -> bool {
        self.last_pause.is_some_and(|at| now.duration_since(at) < PAUSE_SHOWN)
    }

    fn process(&mut self, identity: &Identity) -> Option<&mut Entry> {
        self.entries.get_mut(&identity.name).filter(|entry| entry.record.identity == *identity)
    }

    /// Decides who is lost now.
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
                return Some("two nodes saw its stream break and its address refuse connections");
            }
            if !self.has_witness(name, now) {
                return Some("its stream broke and its address refuses connections");
            }
        }
        entry.is_silent(now).then_some("nothing was heard of it")
    }

    /// Whether another node could tell about `name`: one that is alive and not itself refusing.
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
        // What gossip brought last may have been on its way for some rounds.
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
