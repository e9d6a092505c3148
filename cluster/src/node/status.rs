//! The status that the application can read from a running node: published values and queries.

use std::collections::HashMap;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwapOption;
use net::ClassifiedError;
use parking_lot::Mutex;
use tokio::{
    sync::{broadcast, watch},
    time::Instant,
};

use super::{
    effect::StatusUpdate,
    input::{Commands, KeysInput},
    join_event::JoinEvent,
    keys::NextOwner,
    lost::{LostNode, LostNodes},
    peer::Peer,
};
use crate::{
    membership::{Record, table::Change},
    ownership::{CandidateInfo, Owner},
    quorum::PartitionPolicy,
};

/// The number of join events buffered for a slow reader.
const JOIN_EVENTS: usize = 256;

/// A process that joins later than this after its start may have worked on its own. It is shorter than the
/// detection of a loss.
const MAX_JOIN_TIME: Duration = Duration::from_secs(5);

/// The problem reported while the node has no quorum.
const NO_QUORUM: &str = "this node cannot reach a majority of the cluster and is not scraping \
     (--cluster.partition-policy=majority)";

/// The status that the node last published. Reading it does not wait for the node.
pub(super) struct Status {
    peers: watch::Sender<Arc<Vec<Peer>>>,
    /// Whether `peers` lists another node. The list is replaced every second, and this only when it changes.
    has_peer: watch::Sender<bool>,
    problem: ArcSwapOption<ClassifiedError>,
    lost: LostNodes,
    merged_at: Mutex<Option<SystemTime>>,
    quorum: AtomicBool,
    join_events: broadcast::Sender<JoinEvent>,
    first_reader: Mutex<Option<broadcast::Receiver<JoinEvent>>>,
}

impl Status {
    pub(super) fn new(me: &Record) -> Self {
        let (join_events, first_reader) = broadcast::channel(JOIN_EVENTS);
        Self {
            peers: watch::Sender::new(Arc::new(vec![Peer::local(me)])),
            has_peer: watch::Sender::new(false),
            problem: ArcSwapOption::empty(),
            lost: LostNodes::default(),
            merged_at: Mutex::default(),
            quorum: AtomicBool::new(me.policy == PartitionPolicy::Both),
            join_events,
            first_reader: Mutex::new(Some(first_reader)),
        }
    }

    pub(super) fn apply(&self, update: StatusUpdate) {
        match update {
            // There may be no subscriber.
            StatusUpdate::Join(event) => drop(self.join_events.send(event)),
            StatusUpdate::Problem(problem) => self.problem.store(problem.map(Arc::new)),
            StatusUpdate::Peers(peers) => {
                let has_peer = peers.iter().any(|peer| !peer.is_self);
                self.peers.send_replace(Arc::new(peers));
                self.lost.remove_returned(&self.peers());

                // Last, so that a task that wakes up finds the peer in the list.
                self.has_peer.send_if_modified(|known| std::mem::replace(known, has_peer) != has_peer);
            }
            StatusUpdate::Member(change) => {
                self.record_merge(&change);
                self.lost.record(&change, Instant::now());
            }
            StatusUpdate::Quorum { has_quorum } => self.quorum.store(has_quorum, Ordering::Relaxed),
        }
    }

    fn record_merge(&self, change: &Change) {
        let (Change::Joined(identity) | Change::Replaced { new: identity, .. }) = change else { return };
        let now = wall_clock::now();

        // The generation is the time of the start.
        let started = UNIX_EPOCH + Duration::from_millis(identity.generation);
        if now.duration_since(started).is_ok_and(|uptime| uptime > MAX_JOIN_TIME) {
            *self.merged_at.lock() = Some(now);
        }
    }

    pub(super) fn merged_at(&self) -> Option<SystemTime> {
        *self.merged_at.lock()
    }

    pub(super) fn peers(&self) -> Arc<Vec<Peer>> {
        self.peers.borrow().clone()
    }

    pub(super) async fn peers_changed(&self, known: &Arc<Vec<Peer>>) {
        // This fails only without a sender, and `self` has one.
        let _ = self.peers.subscribe().wait_for(|peers| !Arc::ptr_eq(peers, known)).await;
    }

    pub(super) async fn wait_for_peer(&self) {
        // This fails only without a sender, and `self` has one.
        let _ = self.has_peer.subscribe().wait_for(|has_peer| *has_peer).await;
    }

    pub(super) fn problem(&self) -> Option<Arc<ClassifiedError>> {
        match self.problem.load_full() {
            None if !self.has_quorum() => Some(Arc::new(NO_QUORUM.into())),
            problem => problem,
        }
    }

    pub(super) fn lost_nodes(&self) -> Vec<LostNode> {
        self.lost.list(Instant::now())
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.quorum.load(Ordering::Relaxed)
    }

    pub(super) fn join_events(&self) -> broadcast::Receiver<JoinEvent> {
        self.first_reader.lock().take().unwrap_or_else(|| self.join_events.subscribe())
    }
}

/// Queries the status of a node's keys. Unlike a [`crate::Cluster`], it does not keep the node running, so
/// the node's own request handlers may hold one.
#[derive(Clone)]
pub struct StatusReader {
    commands: Commands,
}

impl StatusReader {
    pub(super) fn new(commands: Commands) -> Self {
        Self { commands }
    }

    /// Returns the status of each key that this node knows. Empty once the node has stopped.
    pub async fn owners(&self) -> Vec<Owner> {
        self.commands.request(KeysInput::Owners).await.unwrap_or_default()
    }

    /// Like [`Self::owners`], but only for the keys that this node holds or is handing over. Each key is
    /// replaced with [its source](crate::Claims::set_sources).
    pub async fn local_owners(&self) -> Vec<Owner> {
        self.commands.request(KeysInput::LocalOwners).await.unwrap_or_default()
    }

    /// Returns the status of each pair of domain and key, or `None` for one that this node does not know.
    pub async fn owners_of(&self, keys: Vec<(String, u64)>) -> Vec<Option<Owner>> {
        let count = keys.len();
        let mut owners =
            self.commands.request(|reply| KeysInput::OwnersOf { keys, reply }).await.unwrap_or_default();

        // A stopped node does not respond.
        owners.resize(count, None);
        owners
    }

    /// Returns whether this node holds or is handing over keys of a domain. Dropping the domain's
    /// [`crate::Claims`] while this is true discards their handover state.
    pub async fn holds_any(&self, domain: &str) -> bool {
        !self.local_keys(domain).await.is_empty()
    }

    /// Returns the keys of a domain that this node holds or is handing over.
    pub async fn local_keys(&self, domain: &str) -> Vec<u64> {
        self.commands
            .request(|reply| KeysInput::LocalKeys { domain: domain.into(), reply })
            .await
            .unwrap_or_default()
    }

    pub(super) async fn next_owners(&self) -> HashMap<u64, NextOwner> {
        self.commands.request(KeysInput::NextOwners).await.unwrap_or_default()
    }

    /// Returns the candidate owners of a key, in this node's order of preference.
    pub async fn candidates(&self, domain: &str, key: u64) -> Vec<CandidateInfo> {
        self.commands
            .request(|reply| KeysInput::Candidates { domain: domain.into(), key, reply })
            .await
            .unwrap_or_default()
    }
}
