//! Determines which windows have the samples of all nodes. Silence proves nothing, so each peer must confirm
//! that the owners have merged its partials.

use std::collections::BTreeMap;
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::PARTITIONS;

/// The usual time from the loss of a node until its targets are scraped again.
const TAKEOVER_TIME: i64 = 2000;
/// The part of the delay that is left for a confirmation. The part before it is for slow scrapes.
const CONFIRMATION_TIME: i64 = 5000;
/// How long a departure is kept. It can arrive before the membership shows its process.
const DEPARTURE_RETENTION: i64 = 60_000;

/// For each partition, the time up to which its owner has merged all that a node has collected.
pub(crate) type DeliveryTimes = [i64; PARTITIONS];

/// The process of a node in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerProcess {
    /// The name of the node.
    pub name: String,
    /// A number that changes when the node restarts.
    pub incarnation: u64,
    /// Whether the node may scrape targets.
    pub is_working: bool,
}

/// Identifies one process of a node. Peers derive it from the membership, so they know it without a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProcessId(pub(crate) u64);

impl ProcessId {
    pub(crate) fn of(process: &PeerProcess) -> Self {
        Self(xxh3_64_with_seed(process.name.as_bytes(), process.incarnation))
    }
}

/// A peer whose confirmation is needed.
struct Attendee {
    /// `None` until the membership shows the peer.
    process: Option<ProcessId>,
    /// `None` after it has delivered its last partials.
    delivered: Option<DeliveryTimes>,
}

impl Attendee {
    /// Creates a peer that has just begun to work.
    fn new(now: i64) -> Self {
        Self { process: None, delivered: Some([now; PARTITIONS]) }
    }

    fn delivered_until(&self, partition: usize) -> i64 {
        self.delivered.as_ref().map_or(i64::MAX, |delivered| delivered[partition])
    }
}

/// The confirmations of all peers.
#[derive(Default)]
pub(crate) struct Attendance {
    attendees: BTreeMap<String, Attendee>,
    /// When each process has announced that it has delivered its last partials.
    departures: BTreeMap<ProcessId, i64>,
    /// Some node has lost samples from before this time.
    lost_until: i64,
}

impl Attendance {
    /// Follows the members of the cluster.
    pub(crate) fn set_peers(&mut self, peers: &[PeerProcess], now: i64) {
        self.attendees.retain(|name, _| peers.iter().any(|peer| peer.name == *name));
        self.departures.retain(|_, time| (now - *time).abs() < DEPARTURE_RETENTION);

        for peer in peers {
            let process = ProcessId::of(peer);

            let is_restarted = |known: &Attendee| known.process.is_some_and(|old| old != process);
            if self.attendees.get(&peer.name).is_some_and(is_restarted) {
                let previous = self.attendees.remove(&peer.name);
                if previous.is_some_and(|previous| previous.delivered.is_some()) {
                    self.record_crash(now);
                }
            }

            if peer.is_working && !self.attendees.contains_key(&peer.name) {
                self.attendees.insert(peer.name.clone(), Attendee::new(now));
            }
            if let Some(attendee) = self.attendees.get_mut(&peer.name) {
                attendee.process = Some(process);
                attendee.delivered.take_if(|_| self.departures.contains_key(&process));
            }
        }
    }

    /// Records the confirmations in a response.
    pub(crate) fn confirm(&mut self, name: &str, times: DeliveryTimes) {
        let attendee = self.attendees.entry(name.to_owned()).or_insert_with(|| Attendee::new(0));

        for (known, time) in attendee.delivered.iter_mut().flatten().zip(times) {
            *known = time;
        }
    }

    /// Records that a process has delivered its last partials.
    pub(crate) fn dismiss(&mut self, process: ProcessId, now: i64) {
        self.departures.insert(process, now);

        for attendee in self.attendees.values_mut().filter(|attendee| attendee.process == Some(process)) {
            attendee.delivered = None;
        }
    }

    /// Records that a node has failed at this time, and its targets have no owner for a moment.
    pub(crate) fn record_crash(&mut self, time: i64) {
        self.record_loss(time + TAKEOVER_TIME);
    }

    /// Records that samples from before `until` are missing.
    pub(crate) fn record_loss(&mut self, until: i64) {
        self.lost_until = self.lost_until.max(until);
    }

    /// Replaces the time of all losses.
    pub(crate) fn reset_loss(&mut self, until: i64) {
        self.lost_until = until;
    }

    pub(crate) fn lost_until(&self) -> i64 {
        self.lost_until
    }

    /// Iterates over the peers whose confirmation is needed.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let present = self.attendees.iter().filter(|(_, attendee)| attendee.delivered.is_some());
        present.map(|(name, _)| name.as_str())
    }

    /// Returns whether a peer has yet to confirm a partition up to `time`.
    pub(crate) fn awaits(&self, name: &str, partition: usize, time: i64) -> bool {
        self.attendees.get(name).is_some_and(|attendee| attendee.delivered_until(partition) < time)
    }

    /// Returns the period within which the windows of a partition are complete.
    pub(crate) fn complete_period(&self, partition: usize, delay: i64) -> Range<i64> {
        let delivered = self.attendees.values().map(|attendee| attendee.delivered_until(partition));
        self.lost_until..delivered.min().unwrap_or(i64::MAX) - scrape_time(delay)
    }
}

/// Returns how long after the end of a window its confirmation begins.
pub(crate) fn scrape_time(delay: i64) -> i64 {
    (delay - CONFIRMATION_TIME).max(0)
}
