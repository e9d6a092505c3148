//! The node state that streams read, and the heartbeats that they record for the node.

use std::{collections::HashMap, sync::Arc};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

use super::{clock_skew::Skews, protocol::Protocols};
use crate::{
    auth::Key,
    clock::Clock,
    membership::{Identity, Record, table::Summary},
    metrics::Metrics,
};

/// The local node's state for opening and accepting streams.
pub(crate) struct LocalNode {
    pub(crate) protocols: Protocols,
    pub(crate) cluster: Arc<str>,
    pub(crate) key: ArcSwapOption<Key>,
    /// Whether the connections below the streams use TLS, so that the key need not encrypt them.
    pub(crate) has_tls: bool,
    pub(crate) record: watch::Sender<Record>,
    pub(crate) members: Mutex<Summary>,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) skews: Skews,
    pub(crate) metrics: Arc<Metrics>,
}

impl LocalNode {
    /// Creates the state for a node without a key.
    pub(crate) fn new(cluster: &str, record: Record, clock: Clock, metrics: Arc<Metrics>) -> Self {
        Self {
            protocols: Protocols::SUPPORTED,
            cluster: cluster.into(),
            key: ArcSwapOption::empty(),
            has_tls: false,
            record: watch::Sender::new(record),
            members: Mutex::default(),
            heartbeats: Heartbeats::default(),
            skews: Skews::new(clock),
            metrics,
        }
    }

    pub(crate) fn identity(&self) -> Identity {
        self.record.borrow().identity.clone()
    }

    pub(crate) fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    pub(crate) fn members(&self) -> Summary {
        *self.members.lock()
    }
}

/// When each peer was last heard on a stream.
#[derive(Default)]
pub(crate) struct Heartbeats {
    last: Mutex<HashMap<Identity, Instant>>,
}

impl Heartbeats {
    pub(crate) fn record(&self, peer: &Identity) {
        let now = Instant::now();
        let mut last = self.last.lock();
        match last.get_mut(peer) {
            Some(instant) => *instant = now,
            None => {
                last.insert(peer.clone(), now);
            }
        }
    }

    /// Removes and returns the heartbeats recorded since the last call.
    pub(crate) fn take(&self) -> HashMap<Identity, Instant> {
        std::mem::take(&mut *self.last.lock())
    }
}
