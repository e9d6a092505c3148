//! Plans the next table: balances the loads and selects the keys to list.
//!
//! Heavy keys are listed even where they agree with the ring, because the ring only balances key counts when
//! a node joins or leaves. Each listed key has a backup, chosen so that a departed node's load is spread
//! evenly.

use std::collections::{BTreeMap, HashMap};

use super::loads::{Loads, PlacedKey};
use super::table::{Assignment, HEAVY_DIVISOR, MAX_ASSIGNMENTS};
use super::{PlannerState, Proposal, Report, Table, zones};
use crate::{ClaimKey, Name};

/// A planned table and its effect.
#[derive(Debug)]
pub struct Plan {
    /// The table.
    pub table: Table,
    /// The number of keys that the table moves.
    pub moved: usize,
    /// Whether the next table must continue the rebalance.
    pub is_partial: bool,
}

/// Plans the table that follows `previous`. `reports` must match the nodes of the proposal's ring, in order.
/// The result is deterministic. Returns `None` if there are fewer than two nodes or no key is measured.
pub fn plan(
    proposal: &Proposal,
    previous: &Table,
    reports: &[Report],
    author: &str,
    planner_state: &mut PlannerState,
) -> Option<Plan> {
    let nodes = proposal.ring().nodes();
    debug_assert_eq!(nodes.len(), reports.len());
    let is_any_measured = reports.iter().flat_map(|report| &report.keys).any(|key| key.weight.is_some());
    if nodes.len() < 2 || !is_any_measured {
        return None;
    }

    let mut loads = Loads::new(proposal, previous, reports, planner_state);
    loads.rebalance(planner_state);
    zones::move_to_own_zones(&mut loads, proposal, planner_state);

    let measured = loads.items.iter().filter(|item| item.measured);
    planner_state.set_weights(measured.map(|item| (item.domain, ClaimKey(item.key), item.weight)));

    let assignments = assignments(&loads, proposal, previous);
    let table = Table::next_after(previous.version(), author, nodes.to_vec(), assignments);
    let moved = loads.items.iter().filter(|item| item.has_moved()).count();
    let is_partial = moved > 0 && (loads.is_unfinished() || reports.iter().any(|report| report.rest > 0));
    Some(Plan { table, moved, is_partial })
}

/// Returns whether most keys are unmeasured, as after a start or when most targets are down.
pub fn mostly_unmeasured(reports: &[Report]) -> bool {
    let keys = reports.iter().flat_map(|report| &report.keys);
    let measured = keys.clone().filter(|key| key.weight.is_some()).count();
    measured * 2 < keys.count().max(1)
}

/// Builds the table entries: all heavy keys, and the light keys that deviate from the ring.
fn assignments(
    loads: &Loads<'_>,
    proposal: &Proposal,
    previous: &Table,
) -> BTreeMap<Name, HashMap<u64, Assignment>> {
    let heavy_threshold = (loads.level / HEAVY_DIVISOR).max(1);
    let mut assignments: BTreeMap<Name, HashMap<u64, Assignment>> = BTreeMap::new();
    let capacity = MAX_ASSIGNMENTS / loads.loads.len();

    for (node, sorted) in loads.items_by_weight.iter().enumerate() {
        let mut backup_loads = vec![0; loads.loads.len()];
        let listed = sorted.iter().rev().filter(|(weight, index)| {
            *weight >= heavy_threshold || deviates_from_ring(loads, &loads.items[*index], proposal, previous)
        });

        for (weight, index) in listed.take(capacity) {
            let item = &loads.items[*index];
            let backup = backup(loads, item, &backup_loads);
            backup_loads[backup] += weight;

            let assignment = Assignment { node: index_of(node), backup: index_of(backup), weight: *weight };
            match assignments.get_mut(item.domain) {
                Some(assignments) => assignments.insert(item.key, assignment),
                None => assignments.entry(item.domain.clone()).or_default().insert(item.key, assignment),
            };
        }
    }

    assignments
}

/// Returns whether a table assigns the key, or one of its replicas, and the ring would place it elsewhere.
fn deviates_from_ring(
    loads: &Loads<'_>,
    item: &PlacedKey<'_>,
    proposal: &Proposal,
    previous: &Table,
) -> bool {
    // A replica's ring position depends on the other replicas, so pin it if one of them moves.
    let is_pinned = is_assigned(item, previous)
        || loads.other_replicas(item).any(|replica| is_assigned(replica, previous));
    is_pinned && !item.is_on_ring_owner(proposal.ring())
}

/// Returns whether this plan or the previous table assigns the key.
fn is_assigned(item: &PlacedKey<'_>, previous: &Table) -> bool {
    item.has_moved() || previous.assignment(item.domain, item.key).is_some()
}

/// Selects the least loaded node as backup, counting the keys for which it already is the backup.
fn backup(loads: &Loads<'_>, item: &PlacedKey<'_>, backup_loads: &[u64]) -> usize {
    (0..backup_loads.len())
        .filter(|other| *other != item.node)
        .filter(|other| !loads.siblings(item).any(|sibling| sibling == *other))
        .min_by_key(|other| loads.loads[*other] + backup_loads[*other])
        .unwrap_or(item.node)
}

fn index_of(node: usize) -> u32 {
    u32::try_from(node).unwrap_or(u32::MAX)
}
