//! The interface between the driver and a cluster, which consists of processes or is simulated.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use loadtest::targets::Scrape;

use super::{Backend, Change};
use crate::aggregation::AggregateCheck;
use crate::history::DiscoveryUpdate;

/// The reason why a step could not be performed. It ends the run.
pub type StepError = Box<dyn std::error::Error + Send + Sync>;

/// A node of a schedule, counted from 1. It is displayed as the node's name, such as `node-1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeNumber(pub usize);

impl NodeNumber {
    /// Returns the position in a list of all nodes.
    #[must_use]
    pub fn index(self) -> usize {
        self.0 - 1
    }
}

impl fmt::Display for NodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node-{}", self.0)
    }
}

/// A temporary fault of the nodes' surroundings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The receiver closes its connections and refuses new ones.
    ReceiverDown,
    /// The receiver responds with 503.
    ReceiverUnavailable,
    /// The receiver responds to this node with 401.
    ExpiredToken(NodeNumber),
    /// Some or all targets respond after this time.
    SlowTargets(Duration),
    /// Discovery responds after this time.
    SlowDiscovery(Duration),
    /// Discovery fails on this node.
    StaleDiscovery(NodeNumber),
    /// The links between the nodes and to the receiver are slow.
    SlowLinks,
    /// This node is cut off from its peers. It still reaches the targets and the receiver.
    Partition(NodeNumber),
    /// This node is suspended for 3.5 s of every 4 s.
    Stalls(NodeNumber),
}

/// Nodes, targets and a receiver on which a [`super::Driver`] performs a schedule.
///
/// Each target has the `instance` label [`loadtest::targets::Targets::instance`], and counts its scrapes in
/// [`loadtest::targets::PROBE_SEQ`]. The targets and the receiver know a node by its displayed [`NodeNumber`].
pub trait Testbed: Send + Sync {
    /// Returns the time on the nodes' clock, in Unix milliseconds.
    fn now_ms(&self) -> i64;

    /// Returns the storage behind the receiver.
    fn backend(&self) -> &Backend;

    /// Returns the receiver of the aggregates, if the nodes aggregate.
    fn aggregates(&self) -> Option<&AggregateCheck>;

    /// Returns all scrapes that a target has served, oldest first.
    fn scrapes(&self, target: usize) -> Vec<Scrape>;

    /// Returns when each node has discovered which targets, oldest first, or nothing if that is not observed.
    fn discovery_updates(&self) -> Vec<DiscoveryUpdate> {
        Vec::new()
    }

    /// Makes discovery list these targets. The others keep responding.
    fn list_targets(&self, targets: Range<usize>);

    /// Starts the first `count` nodes together, and waits until they are ready.
    fn start_cluster(&self, count: usize) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Starts a new or exited node, and waits until it is ready.
    fn start(&self, node: NodeNumber) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Stops a node gracefully, and waits until it has exited.
    fn stop(&self, node: NodeNumber) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Ends a node without a shutdown.
    fn kill(&self, node: NodeNumber) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Deletes the storage of a node that has exited.
    fn delete_storage(&self, node: NodeNumber) -> Result<(), StepError>;

    /// Changes the configuration of the nodes that start or reload from now on.
    fn change_config(&self, change: Change);

    /// Makes a running node load the current configuration.
    fn reload(&self, node: NodeNumber) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Returns whether a node reports that it is ready.
    fn is_ready(&self, node: NodeNumber) -> impl Future<Output = bool> + Send;

    /// Returns the targets that a node owns, or `None` if it does not respond.
    fn owned_targets(&self, node: NodeNumber) -> impl Future<Output = Option<Vec<usize>>> + Send;

    /// Begins a fault, waits for `length`, and ends the fault.
    fn inject(&self, fault: Fault, length: Duration) -> impl Future<Output = Result<(), StepError>> + Send;
}
