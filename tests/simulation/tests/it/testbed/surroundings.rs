//! The state that the nodes share: targets, receivers and the faults in effect.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use loadtest::receiver::Endpoint;
use loadtest::targets::Scrape;
use parking_lot::Mutex;
use rig::chaos::{Fault, NodeNumber};
use rig::history::DiscoveryUpdate;

use super::Options;
use super::pushes::Pushes;
use super::traces::Traces;

/// Everything outside the cluster.
pub struct Surroundings {
    pub options: Options,
    /// The targets that discovery lists.
    pub listed: Mutex<Range<usize>>,
    /// When each node has learned of them.
    pub discovery_updates: Mutex<Vec<DiscoveryUpdate>>,
    /// The scrapes that each target has served.
    pub scrapes: Mutex<BTreeMap<usize, Vec<Scrape>>>,
    pub receiver: Endpoint,
    pub aggregate_receiver: Option<Endpoint>,
    pub traces: Traces,
    pub pushes: Pushes,
    pub faults: Mutex<Vec<Fault>>,
}

impl Surroundings {
    pub fn has(&self, fault: Fault) -> bool {
        self.faults.lock().contains(&fault)
    }
}

/// The access of one process to its surroundings.
pub struct Uplink {
    pub node: NodeNumber,
    pub surroundings: Arc<Surroundings>,
    is_severed: AtomicBool,
}

impl Uplink {
    pub fn new(node: NodeNumber, surroundings: Arc<Surroundings>) -> Arc<Self> {
        Arc::new(Self { node, surroundings, is_severed: AtomicBool::new(false) })
    }

    /// Ends the process as far as targets and receivers can observe. Its tasks may run a little longer.
    pub fn sever(&self) {
        self.is_severed.store(true, Ordering::Relaxed);
    }

    pub fn is_severed(&self) -> bool {
        self.is_severed.load(Ordering::Relaxed)
    }

    /// Never returns after [`Self::sever`].
    pub async fn connect(&self) {
        if self.is_severed() {
            std::future::pending::<()>().await;
        }
    }
}
