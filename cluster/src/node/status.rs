//! The status that the application can read from a running node: published values and queries.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::Mutex;
use tokio::{sync::broadcast, time::Instant};

use super::{
    effect::Shown,
    input::{Commands, KeysInput},
    join_event::JoinEvent,
    lost::{LostNode, LostNodes},
    peer::{Peer, Sight},
};
use crate::{
    membership::Record,
    ownership::{Candidacy, Owner, Phase},
    quorum::PartitionPolicy,
};

/// The number of join events buffered for a slow reader.
const JOIN_EVENTS: usize = 256;

/// The problem reported while the node has no quorum.
const NO_QUORUM: &str = "this node cannot reach a majority of the cluster and is not scraping \
     (--cluster.partition-policy=majority)";

/// The status that the node last published. Reading it does not wait for the node.
pub(super) struct Status {
    peers: ArcSwap<Vec<Peer>>,
    trouble: ArcSwapOption<String>,
    lost: LostNodes,
    quorum: AtomicBool,
    join_events: broadcast::Sender<JoinEvent>,
    first_reader: Mutex<Option<broadcast::Receiver<JoinEvent>>>,
}

impl Status {
    pub(super) fn new(me: &Record) -> Self {
        let (join_events, first_reader) = broadcast::channel(JOIN_EVENTS);
        Self {
            peers: ArcSwap::from_pointee(vec![Peer::of(me, true, Sight::default())]),
            trouble: ArcSwapOption::empty(),
            lost: LostNodes::default(),
            quorum: AtomicBool::new(me.policy == PartitionPolicy::Both),
            join_events,
            first_reader: Mutex::new(Some(first_reader)),
        }
    }

    pub(super) fn show(&self, shown: Shown) {
        match shown {
            // There may be no subscriber.
            Shown::Join(event) => drop(self.join_events.send(event)),
            Shown::Trouble(trouble) => self.trouble.store(trouble.map(Arc::new)),
            Shown::Peers(peers) => self.peers.store(Arc::new(peers)),
            Shown::Member(change) => self.lost.note(&change, Instant::now()),
            Shown::Quorum(quorum) => self.quorum.store(quorum, Ordering::Relaxed),
        }
    }

    pub(super) fn peers(&self) -> Arc<Vec<Peer>> {
        self.peers.load_full()
    }

    pub(super) fn trouble(&self) -> Option<Arc<String>> {
        self.trouble.load_full().or_else(|| (!self.has_quorum()).then(|| Arc::new(NO_QUORUM.to_owned())))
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
        self.commands.ask(KeysInput::Owners).await.unwrap_or_default()
    }

    /// Returns whether this node holds or is handing over keys of a domain. Dropping the domain's
    /// [`crate::Claims`] while this is true discards their handover state.
    pub async fn holds_any(&self, domain: &str) -> bool {
        let is_held = |owner: &Owner| !matches!(owner.phase, Phase::Idle | Phase::Wanting);
        self.owners().await.iter().any(|owner| *owner.domain == *domain && is_held(owner))
    }

    /// Returns the candidate owners of a key, in this node's order of preference.
    pub async fn candidates(&self, domain: &str, key: u64) -> Vec<Candidacy> {
        self.commands
            .ask(|answer| KeysInput::Candidates { domain: domain.into(), key, answer })
            .await
            .unwrap_or_default()
    }
}
