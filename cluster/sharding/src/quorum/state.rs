//! The quorum reports that nodes exchange, including their state of the electorate. The transport encodes
//! them.

use std::collections::BTreeMap;

pub use crate::Name;

/// Voters, each with the generation under which it was admitted. A later generation has lost its voting
/// state.
pub type Nodes = BTreeMap<Name, u64>;

/// Identifies the founding of an electorate. Of two lineages the smaller, older one wins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lineage {
    /// Milliseconds since the epoch by the founder's clock.
    pub founded_ms: u64,
    /// The founder.
    pub founder: Name,
}

/// An attempt to decide the next electorate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    /// Increases with each attempt.
    pub round: u64,
    /// The proposer.
    pub proposer: Name,
}

/// A node's view of the electorate, and its promise and accepted value for the next one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct State {
    /// The founding from which the electorate descends.
    pub lineage: Lineage,
    /// Grows with each change of the voters.
    pub epoch: u64,
    /// The voters.
    pub nodes: Nodes,
    /// The previous electorate, while losses also need its majority. Empty afterwards.
    pub previous: Nodes,
    /// Whether the node has lost the promises of its previous incarnation. If so, its vote does not count.
    pub amnesic: bool,
    /// The highest ballot that the node has promised.
    pub promised: Option<Ballot>,
    /// The next electorate that the node has accepted, with its ballot.
    pub accepted: Option<(Ballot, Nodes)>,
}

/// The report that a node sends to each peer twice per second.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumReport {
    /// The receiver's generation. Other generations ignore the report.
    pub to: u64,
    /// Grows with each report of the sender.
    pub number: u64,
    /// The last report number that the sender received from the receiver, or 0 if none.
    pub heard: u64,
    /// Grows with each change of `state`.
    pub version: u64,
    /// The sender's state of the electorate. Omitted if it has none or the receiver already has this version.
    pub state: Option<State>,
    /// The version of the receiver's state that the sender has; 0 if none.
    pub known: u64,
    /// The processes that the sender considers lost.
    pub lost: Vec<(Name, u64)>,
}
