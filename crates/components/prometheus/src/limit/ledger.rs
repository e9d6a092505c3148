//! Divides the unused part of each budget between the nodes. This module does no I/O and keeps no state: each
//! round is computed from the nodes' reports alone, so any node can take over as the leader.
//!
//! A node admits series only from its allowance. It may spend the allowance between its report and the grant,
//! so an allowance that a round takes back is given to other nodes only in the next round.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::workloads::WorkloadUsages;

/// A node's use of one budget, in series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Usage {
    /// The admitted series.
    pub(super) used: u64,
    /// The series that the node may still admit.
    pub(super) allowance: u64,
    /// The series that the node currently rejects.
    pub(super) excess: u64,
}

/// A node's use of all budgets.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// The number of nodes in the last grant, or 0 before the first one.
    pub(super) nodes: u64,
    /// The usage by label value.
    pub(super) usage: BTreeMap<String, Usage>,
    /// The workloads of the label values that the last grant listed as [`Grant::scarce`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) workloads: BTreeMap<String, WorkloadUsages>,
    /// The size of the copy of its pushed series.
    #[serde(default)]
    pub(super) pieces: usize,
}

/// The result of a round for one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Grant {
    /// The number of nodes in the round.
    pub(super) nodes: u64,
    /// The change of the allowance by label value.
    pub(super) changes: BTreeMap<String, i64>,
    /// The label values that no node uses.
    pub(super) unused: Vec<String>,
    /// The budgets that reject series or are half used. The workloads of the others need no protection yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) scarce: BTreeMap<String, Totals>,
    /// The [`Report::pieces`] of all other nodes.
    #[serde(default)]
    pub(super) peer_pieces: usize,
}

/// The use of one budget by all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Totals {
    /// The admitted series.
    pub(super) used: u64,
    /// The workloads that the nodes have reported.
    pub(super) workloads: WorkloadUsages,
}

impl Totals {
    fn new(value: &str, reports: &[Report], usage: &[Usage]) -> Self {
        let mut workloads = WorkloadUsages::new();
        for (id, part) in reports.iter().filter_map(|report| report.workloads.get(value)).flatten() {
            let total = workloads.entry(*id).or_default();
            total.series = total.series.saturating_add(part.series);
            total.excess = total.excess.saturating_add(part.excess);
            total.baseline = total.baseline.max(part.baseline);
        }

        Self { used: sum(usage.iter().map(|usage| usage.used)), workloads }
    }

    /// Returns the capacity that only the workloads that have released it may use.
    fn reserved(&self) -> u64 {
        let workloads = self.workloads.values();
        let missing =
            sum(workloads.clone().map(|workload| workload.baseline.saturating_sub(workload.series)));

        // Series that have just moved belong to no workload until their next sample, but were not released.
        missing.saturating_sub(self.used.saturating_sub(sum(workloads.map(|workload| workload.series))))
    }
}

fn sum(amounts: impl Iterator<Item = u64>) -> u64 {
    amounts.fold(0, u64::saturating_add)
}

/// Returns a node's allowance for a label value that no round has covered yet.
pub(super) fn initial_allowance(budget: u64, nodes: u64) -> u64 {
    budget.checked_div(nodes).unwrap_or(0)
}

/// Returns one grant for each report. `budget_of` returns 0 for a label value without a limit.
pub(super) fn allocate(reports: &[Report], budget_of: impl Fn(&str) -> u64) -> Vec<Grant> {
    let pieces = reports.iter().map(|report| report.pieces).fold(0, usize::saturating_add);
    let empty_grant = |report: &Report| Grant {
        nodes: reports.len() as u64,
        peer_pieces: pieces - report.pieces,
        ..Grant::default()
    };

    let mut grants: Vec<Grant> = reports.iter().map(empty_grant).collect();
    let values: BTreeSet<&String> = reports.iter().flat_map(|report| report.usage.keys()).collect();
    for value in values {
        let budget = budget_of(value);
        if budget == 0 {
            continue;
        }
        let usage_of = |report: &Report| {
            let initial = Usage { allowance: initial_allowance(budget, report.nodes), ..Usage::default() };
            report.usage.get(value).copied().unwrap_or(initial)
        };
        let usage: Vec<Usage> = reports.iter().map(usage_of).collect();
        if usage.iter().all(|usage| usage.used == 0 && usage.excess == 0) {
            grants.iter_mut().for_each(|grant| grant.unused.push(value.clone()));
            continue;
        }
        let totals = Totals::new(value, reports, &usage);
        let reserved = totals.reserved();
        let is_scarce =
            totals.used.saturating_add(reserved) >= budget / 2 || usage.iter().any(|usage| usage.excess > 0);

        let changes = changes(budget.saturating_sub(reserved), &usage);
        for ((grant, report), change) in grants.iter_mut().zip(reports).zip(changes) {
            if is_scarce {
                grant.scarce.insert(value.clone(), totals.clone());
            }
            // A node must learn of every value in use, or it would assume the initial allowance.
            if change != 0 || !report.usage.contains_key(value) {
                grant.changes.insert(value.clone(), change);
            }
        }
    }
    grants
}

/// Returns the change of each node's allowance.
fn changes(budget: u64, usage: &[Usage]) -> Vec<i64> {
    let signed = |amount: u64| i64::try_from(amount).unwrap_or(i64::MAX);
    let free = usage.iter().fold(budget, |free, usage| free.saturating_sub(usage.used));
    let mut unassigned = usage.iter().fold(free, |free, usage| free.saturating_sub(usage.allowance));
    let mut changes = Vec::with_capacity(usage.len());
    for (share, usage) in shares(free, usage).into_iter().zip(usage) {
        let increase = share.saturating_sub(usage.allowance).min(unassigned);
        unassigned -= increase;
        changes.push(signed(increase) - signed(usage.allowance.saturating_sub(share)));
    }
    changes
}

/// Divides `free` with max-min fairness between the nodes that reject series, and the rest equally.
fn shares(mut free: u64, usage: &[Usage]) -> Vec<u64> {
    let mut shares = vec![0; usage.len()];
    let mut order: Vec<usize> = (0..usage.len()).collect();
    order.sort_by_key(|node| usage[*node].excess);
    for (position, node) in order.into_iter().enumerate() {
        shares[node] = usage[node].excess.min(free / (usage.len() - position) as u64);
        free -= shares[node];
    }
    for (position, share) in shares.iter_mut().enumerate() {
        let extra = free / (usage.len() - position) as u64;
        *share += extra;
        free -= extra;
    }
    shares
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn usage(used: u64, allowance: u64, excess: u64) -> Usage {
        Usage { used, allowance, excess }
    }

    #[test]
    fn allowance_moves_to_the_node_with_excess_in_two_rounds() {
        assert_eq!(changes(100, &[usage(50, 0, 40), usage(0, 50, 0)]), [0, -45]);
        assert_eq!(changes(100, &[usage(50, 0, 40), usage(0, 5, 0)]), [45, 0]);
    }

    #[test]
    fn joining_node_learns_of_exhausted_budgets() {
        let values = [("full".to_owned(), usage(10, 0, 5)), ("idle".to_owned(), usage(0, 10, 0))];
        let grants = allocate(
            &[Report { nodes: 1, usage: values.into(), ..Report::default() }, Report::default()],
            |_| 10,
        );
        assert!(grants[0].changes.is_empty());
        assert_eq!(grants[1].changes, BTreeMap::from([("full".to_owned(), 0)]));
        assert!(grants.iter().all(|grant| grant.nodes == 2 && grant.unused == ["idle"]));
    }

    proptest! {
        #[test]
        fn budget_holds_if_nodes_spend_everything_during_a_round(
            nodes in prop::collection::vec((0_u64..50, 0_u64..50, 0_u64..200), 1..6),
            unassigned in 0_u64..100,
        ) {
            let nodes: Vec<Usage> = nodes.into_iter().map(|node| usage(node.0, node.1, node.2)).collect();
            let budget = nodes.iter().map(|node| node.used + node.allowance).sum::<u64>() + unassigned;
            let increases: i64 = changes(budget, &nodes).into_iter().map(|change| change.max(0)).sum();
            prop_assert!(increases.unsigned_abs() <= unassigned);
        }
    }
}
