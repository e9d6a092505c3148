//! Placement jobs that are slow or need other nodes, and their results.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use crate::{
    claims::Port,
    ownership::Name,
    placement::{Memory, Plan, Proposal, Report, Table, Weighed},
    transport::rpc::RequestError,
};

/// A placement job. Each produces one [`Done`].
pub(super) enum Job {
    /// Fetch the table from this node.
    Fetch(Name),
    Weigh(Snapshot),
    /// Request the reports of these nodes.
    AskReports(Vec<Name>),
    Plan {
        proposal: Arc<Proposal>,
        table: Arc<Table>,
        reports: Vec<Report>,
        memory: Memory,
    },
}

/// The result of a [`Job`].
pub(super) enum Done {
    Fetched(Option<Table>),
    /// The total weight of this node's keys.
    Weighed(Option<u64>),
    /// The reports, in the order of the requested nodes.
    Reports(Vec<(Name, Result<Report, RequestError>)>),
    Planned(Option<Plan>, Memory),
}

/// A snapshot of the node's placement inputs.
pub(super) struct Snapshot {
    pub(super) table: Arc<Table>,
    pub(super) proposal: Arc<Proposal>,
    /// Keys held here, without their weights.
    pub(super) held: Vec<Weighed>,
    pub(super) ports: Vec<(Name, Arc<Port>)>,
    /// This node's zone.
    pub(super) zone: Name,
}

impl Snapshot {
    /// Builds the report of the held keys, weighed by their components. Takes several milliseconds with
    /// 100,000 keys.
    pub(super) fn report(self, limit: usize) -> Report {
        let with_nodes: HashSet<Name> = self.proposal.zones().into_values().collect();
        let zones = |port: &Port| if with_nodes.is_empty() { HashMap::new() } else { port.zones() };
        let told: HashMap<_, _> =
            self.ports.iter().map(|(domain, port)| (domain, (port.weights(), zones(port)))).collect();
        let mut keys = self.held;
        for key in &mut keys {
            let Some((weights, zones)) = told.get(&key.domain) else { continue };
            key.weight = weights.get(&key.key).copied();
            key.zone = zones.get(&key.key).and_then(|zone| with_nodes.get(zone)).cloned();
        }
        Report::new(&self.table, self.proposal.nodes_hash(), Some(&self.zone), keys, limit)
    }
}
