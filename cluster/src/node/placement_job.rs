//! Placement jobs that are slow or need other nodes, and their results.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use crate::{
    claims::DomainChannel,
    ownership::Name,
    placement::{Plan, PlannerState, Proposal, Report, Table, WeightedKey},
    transport::rpc::RequestError,
};

/// A placement job. Each produces one [`PlacementResult`].
pub(super) enum PlacementJob {
    /// Fetch the table from this node.
    Fetch(Name),
    Weigh(PlacementSnapshot),
    /// Request the reports of these nodes.
    RequestReports(Vec<Name>),
    Plan {
        proposal: Arc<Proposal>,
        table: Arc<Table>,
        reports: Vec<Report>,
        planner_state: PlannerState,
    },
}

/// The result of a [`PlacementJob`].
pub(super) enum PlacementResult {
    Fetched(Option<Table>),
    /// The total weight of this node's keys.
    Weighed(Option<u64>),
    /// The reports, in the order of the requested nodes.
    Reports(Vec<(Name, Result<Report, RequestError>)>),
    Planned(Option<Plan>, PlannerState),
}

/// A snapshot of the node's placement inputs.
pub(super) struct PlacementSnapshot {
    pub(super) table: Arc<Table>,
    pub(super) proposal: Arc<Proposal>,
    /// Keys held here, without their weights.
    pub(super) held: Vec<WeightedKey>,
    pub(super) channels: Vec<(Name, Arc<DomainChannel>)>,
    /// This node's zone.
    pub(super) zone: Name,
}

impl PlacementSnapshot {
    /// Builds the report of the held keys, weighed by their components. Takes several milliseconds with
    /// 100,000 keys.
    pub(super) fn report(self, limit: usize) -> Report {
        let node_zones: HashSet<Name> = self.proposal.zones().into_values().collect();
        let zones =
            |channel: &DomainChannel| if node_zones.is_empty() { HashMap::new() } else { channel.zones() };
        let measurements: HashMap<_, _> = self
            .channels
            .iter()
            .map(|(domain, channel)| (domain, (channel.weights(), zones(channel))))
            .collect();
        let mut keys = self.held;
        for key in &mut keys {
            let Some((weights, zones)) = measurements.get(&key.domain) else { continue };
            key.weight = weights.get(&key.key).copied();
            key.zone = zones.get(&key.key).and_then(|zone| node_zones.get(zone)).cloned();
        }
        Report::new(&self.table, self.proposal.nodes_hash(), Some(&self.zone), keys, limit)
    }
}
