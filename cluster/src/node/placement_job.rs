//! Placement jobs that are slow or need other nodes, and their results.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use crate::{
    ClaimKey,
    call::PeerError,
    claims::DomainChannel,
    ownership::Name,
    placement::{Plan, PlannerState, Proposal, Report, Table, WeightedKey},
};

/// A placement job. Each produces one [`PlacementResult`].
pub(super) enum PlacementJob {
    /// Fetch the table from this node.
    Fetch(Name),
    Weigh(LoadSnapshot),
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
    Reports(Vec<(Name, Result<Report, PeerError>)>),
    Planned(Option<Plan>, PlannerState),
}

/// The keys that this node scrapes, with the channel of their domain.
pub(super) struct LoadSnapshot {
    pub(super) domains: Vec<(Arc<DomainChannel>, Vec<u64>)>,
}

impl LoadSnapshot {
    /// Returns the total measured weight of the keys.
    pub(super) fn load(&self) -> u64 {
        let mut load: u64 = 0;
        for (channel, keys) in &self.domains {
            let weights = channel.weights();
            for weight in keys.iter().filter_map(|key| weights.get(&ClaimKey(*key))) {
                load = load.saturating_add(*weight);
            }
        }
        load
    }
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
        let measurements: HashMap<Name, _> = self
            .channels
            .iter()
            .map(|(domain, channel)| {
                // The zones of keys matter only if nodes have zones.
                let zones = if node_zones.is_empty() { HashMap::new() } else { channel.zones() };
                (domain.clone(), (channel.weights(), zones))
            })
            .collect();

        let mut keys = self.held;
        // The keys are ordered by domain.
        for domain_keys in keys.chunk_by_mut(|one, other| one.domain == other.domain) {
            let Some((weights, zones)) = measurements.get(&domain_keys[0].domain) else { continue };
            for key in domain_keys {
                key.weight = weights.get(&ClaimKey(key.key)).copied();
                key.zone = zones.get(&ClaimKey(key.key)).and_then(|zone| node_zones.get(zone)).cloned();
            }
        }

        let claims = ::memory::budget().claim_totals();
        Report::new(&self.table, self.proposal.nodes_hash(), Some(&self.zone), keys, limit)
            .with_utilization(claims.demand as f64 / claims.capacity.max(1) as f64)
    }
}
