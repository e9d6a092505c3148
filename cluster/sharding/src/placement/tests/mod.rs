//! Tests on modelled clusters: nodes join, leave and hold the proposed keys, and an author plans from their
//! reports.

mod zones;

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::Name;
use crate::ring::Ring;

/// The number of planning rounds within which a cluster must converge.
const ROUNDS: usize = 4;

struct Cluster {
    nodes: Vec<Name>,
    /// The most recently built ring, cached because building it dominates the run time.
    ring: std::cell::RefCell<Ring>,
    /// Weight by key.
    keys: BTreeMap<u64, u64>,
    /// One in this many (node, key) pairs is undiscovered. 0 means none.
    undiscovered_one_in: u64,
    table: Table,
    planner_state: PlannerState,
    zones: BTreeMap<Name, Name>,
    /// Keys are spread evenly over these.
    key_zones: Vec<Name>,
    capacities: BTreeMap<Name, u64>,
}

fn domain() -> Name {
    Name::from("prometheus.scrape.pods")
}

fn hash(parts: &[u64]) -> u64 {
    xxh3_64(&parts.iter().flat_map(|part| part.to_le_bytes()).collect::<Vec<_>>())
}

fn name(index: usize) -> Name {
    Name::from(format!("collector-{index}"))
}

/// Returns the mix for which balance is guaranteed: 90% of targets have 500 samples, 9% have 5,000 and 1%
/// have 100,000.
fn weight_mix(count: u64, seed: u64) -> BTreeMap<u64, u64> {
    let weight = |index: u64| match hash(&[seed, index, 1]) % 100 {
        0 => 100_000,
        1..10 => 5_000,
        _ => 500,
    };
    (0..count).map(|index| (hash(&[seed, index]), weight(index))).collect()
}

impl Cluster {
    fn new(nodes: usize, keys: BTreeMap<u64, u64>, undiscovered_one_in: u64) -> Self {
        Self {
            nodes: sorted((0..nodes).map(name)),
            ring: Ring::new(Vec::<Name>::new()).into(),
            keys,
            undiscovered_one_in,
            table: Table::default(),
            planner_state: PlannerState::default(),
            zones: BTreeMap::new(),
            key_zones: Vec::new(),
            capacities: BTreeMap::new(),
        }
    }

    fn zone_of(&self, key: u64) -> Option<Name> {
        key.checked_rem(self.key_zones.len() as u64).map(|index| self.key_zones[index as usize].clone())
    }

    fn has_discovered(&self, node: &str, key: u64) -> bool {
        self.undiscovered_one_in == 0
            || !hash(&[xxh3_64(node.as_bytes()), key]).is_multiple_of(self.undiscovered_one_in)
    }

    fn proposal(&self) -> Proposal {
        let mut ring = self.ring.borrow_mut();
        if ring.nodes() != self.nodes {
            *ring = Ring::new(self.nodes.clone());
        }
        Proposal::new(ring.clone(), &self.zones, &self.table)
    }

    /// Returns the owner of each key once the ownership machines have converged.
    fn owners(&self) -> BTreeMap<u64, Name> {
        let proposal = self.proposal();
        let owner = |key: u64| {
            let owner = proposal.owner(&domain(), key).unwrap() as usize;
            let first = proposal
                .ring()
                .first_accepted_after(owner, key, |index| self.has_discovered(&self.nodes[index], key));
            self.nodes[first.unwrap()].clone()
        };
        self.keys.keys().map(|key| (*key, owner(*key))).collect()
    }

    fn reports(&self, limit: usize) -> Vec<Report> {
        let mut held: BTreeMap<Name, Vec<WeightedKey>> =
            self.nodes.iter().map(|name| (name.clone(), Vec::new())).collect();
        for (key, owner) in self.owners() {
            let weighted_key = WeightedKey {
                domain: domain(),
                key,
                weight: Some(self.keys[&key]),
                is_proposed_owner: true,
                zone: self.zone_of(key),
            };
            held.get_mut(&owner).unwrap().push(weighted_key);
        }
        held.into_iter()
            .map(|(node, keys)| {
                let report =
                    Report::new(&self.table, 0, self.zones.get(&node).map(|zone| &**zone), keys, limit);
                Report { capacity: self.capacities.get(&node).copied(), ..report }
            })
            .collect()
    }

    /// Plans until no key moves. Returns the number of rounds that moved keys.
    fn converge(&mut self) -> usize {
        for round in 0..=ROUNDS {
            let plan = plan(
                &self.proposal(),
                &self.table,
                &self.reports(MAX_REPORTED_KEYS),
                "collector-0",
                &mut self.planner_state,
            )
            .unwrap();
            self.table = plan.table;
            if plan.moved == 0 {
                return round;
            }
        }
        panic!("the cluster did not converge");
    }

    fn loads(&self) -> BTreeMap<Name, u64> {
        let mut loads: BTreeMap<Name, u64> = self.nodes.iter().map(|name| (name.clone(), 0)).collect();
        for (key, owner) in self.owners() {
            *loads.get_mut(&owner).unwrap() += self.keys[&key];
        }
        loads
    }

    /// Returns the highest ratio of a node's load to its guaranteed limit. The limit is 0.15 × the mean above
    /// the mean or the node's largest key, whichever is greater.
    fn worst_load_ratio(&self) -> f64 {
        let owners = self.owners();
        let loads = self.loads();
        let mean = loads.values().sum::<u64>() as f64 / loads.len() as f64;
        let largest = |node: &Name| {
            owners
                .iter()
                .filter(|(_, owner)| *owner == node)
                .map(|(key, _)| self.keys[key])
                .max()
                .unwrap_or(0)
        };
        loads
            .iter()
            .map(|(node, load)| *load as f64 / (0.15 * mean + mean.max(largest(node) as f64)))
            .fold(0.0, f64::max)
    }

    /// The load that has another owner than before, as a multiple of one node's share.
    fn moved_since(&self, before: &BTreeMap<u64, Name>, nodes: usize) -> f64 {
        let owners = self.owners();
        let moved: u64 =
            owners.iter().filter(|(key, owner)| before[key] != **owner).map(|(key, _)| self.keys[key]).sum();
        moved as f64 / self.keys.values().sum::<u64>() as f64 * nodes as f64
    }
}

fn sorted(names: impl IntoIterator<Item = Name>) -> Vec<Name> {
    names.into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

/// The cluster sizes that the guarantee covers: (nodes, targets).
const CLUSTERS: [(usize, u64); 4] = [(10, 5_000), (50, 2_000), (150, 3_000), (150, 15_000)];

#[test]
fn busiest_node_stays_within_balance_guarantee() {
    for (nodes, targets) in CLUSTERS {
        for seed in 0..3 {
            let mut cluster = Cluster::new(nodes, weight_mix(targets, seed), 0);
            let by_ring = cluster.worst_load_ratio();
            let rounds = cluster.converge();
            assert!(
                cluster.worst_load_ratio() <= 1.0,
                "{nodes} nodes, {targets} targets: load is {} of the guaranteed limit",
                cluster.worst_load_ratio()
            );
            assert!(rounds == 0 || by_ring > 1.0 / 1.15, "{by_ring}");
            assert!(
                cluster.table.len() <= 32 * nodes,
                "{} keys in the table of {nodes} nodes",
                cluster.table.len()
            );
        }
    }
}

#[test]
fn balances_when_discovered_sets_differ_by_one_percent() {
    for (nodes, targets) in CLUSTERS {
        let mut cluster = Cluster::new(nodes, weight_mix(targets, 7), 100);
        cluster.converge();
        assert!(
            cluster.worst_load_ratio() <= 1.0,
            "{nodes} nodes, {targets} targets: load is {} of the guaranteed limit",
            cluster.worst_load_ratio()
        );
    }
}

#[test]
fn new_author_moves_nothing_after_convergence() {
    let mut cluster = Cluster::new(10, weight_mix(5_000, 1), 0);
    cluster.converge();
    let before = cluster.owners();
    let second_plan = plan(
        &cluster.proposal(),
        &cluster.table,
        &cluster.reports(MAX_REPORTED_KEYS),
        "collector-7",
        &mut PlannerState::default(),
    )
    .unwrap();
    assert_eq!(second_plan.moved, 0);
    assert!(second_plan.table.has_same_assignments(&cluster.table));
    cluster.table = second_plan.table;
    assert_eq!(cluster.owners(), before);
}

#[test]
fn small_weight_fluctuations_move_nothing() {
    let mut cluster = Cluster::new(10, weight_mix(5_000, 2), 0);
    cluster.converge();
    let before = cluster.owners();
    for round in 0..20 {
        for (key, weight) in &mut cluster.keys {
            let factor = 98 + hash(&[*key, round]) % 5;
            *weight = match *weight {
                80_000.. => 100_000,
                4_000.. => 5_000,
                _ => 500,
            } * factor
                / 100;
        }
        cluster.converge();
    }
    assert_eq!(cluster.moved_since(&before, 10), 0.0);
}

#[test]
fn adding_a_node_moves_little_and_stays_balanced() {
    for (nodes, targets) in CLUSTERS {
        let mut cluster = Cluster::new(nodes, weight_mix(targets, 3), 0);
        cluster.converge();
        let before = cluster.owners();
        cluster.nodes = sorted((0..=nodes).map(name));
        cluster.converge();
        let moved = cluster.moved_since(&before, nodes);
        assert!(moved <= 1.5, "{nodes} nodes, {targets} targets: {moved} of a share moved");
        assert!(
            cluster.worst_load_ratio() <= 1.0,
            "{nodes} nodes, {targets} targets: {}",
            cluster.worst_load_ratio()
        );
    }
}

#[test]
fn removing_a_node_moves_little_and_stays_balanced() {
    for (nodes, targets) in CLUSTERS {
        for removed_node in [0, nodes / 2] {
            let mut cluster = Cluster::new(nodes, weight_mix(targets, 4), 0);
            cluster.converge();
            let before = cluster.owners();
            let share = cluster.loads()[&name(removed_node)] as f64 * nodes as f64
                / cluster.keys.values().sum::<u64>() as f64;
            cluster.nodes.retain(|node| *node != name(removed_node));
            cluster.converge();
            let moved = cluster.moved_since(&before, nodes);
            // If one key exceeds a share, its new owner has to give up a share of its own.
            let mean = cluster.keys.values().sum::<u64>() / nodes as u64;
            let displaced = if mean < 100_000 { 1.0 } else { 0.0 };
            let bound = 1.5 * share.max(1.0) + displaced;
            assert!(
                moved <= bound,
                "{nodes} nodes, {targets} targets without {removed_node}: {moved} shares moved, the node held \
                 {share}"
            );
            assert!(
                cluster.worst_load_ratio() <= 1.0,
                "{nodes} nodes, {targets} targets: {}",
                cluster.worst_load_ratio()
            );
        }
    }
}

#[test]
fn forecast_matches_actual_moves() {
    for (add, remove) in [(2, None), (0, Some(3)), (1, Some(0))] {
        let mut cluster = Cluster::new(10, weight_mix(5_000, 5), 0);
        cluster.converge();
        let reports: Vec<_> = cluster.nodes.iter().cloned().zip(cluster.reports(usize::MAX)).collect();
        let (added, removed): (Vec<_>, Vec<_>) =
            ((10..10 + add).map(name).collect(), remove.map(name).into_iter().collect());
        let forecast = forecast(&cluster.proposal(), &cluster.table, &reports, &added, &removed, &[]);
        let before = cluster.owners();
        cluster.nodes =
            sorted(cluster.nodes.iter().filter(|node| !removed.contains(node)).cloned().chain(added));
        cluster.converge();
        let actual: BTreeSet<_> =
            cluster.owners().into_iter().filter(|(key, owner)| before[key] != *owner).collect();
        let predicted: BTreeSet<_> = forecast.moves.iter().map(|step| (step.key, step.to.clone())).collect();
        assert_eq!(predicted, actual);
        assert!(!actual.is_empty());
        let loads: BTreeMap<_, _> =
            forecast.after.into_iter().map(|(node, (_, load))| (node, load)).collect();
        assert_eq!(loads, cluster.loads());
    }
}

#[test]
fn forecast_counts_only_the_load_of_internal_domains() {
    let mut cluster = Cluster::new(10, weight_mix(5_000, 5), 0);
    cluster.converge();
    let reports: Vec<_> = cluster.nodes.iter().cloned().zip(cluster.reports(usize::MAX)).collect();
    let domains: BTreeSet<Name> =
        reports.iter().flat_map(|(_, report)| &report.keys).map(|key| key.domain.clone()).collect();
    let [targets, internal] = [Vec::new(), Vec::from_iter(domains)]
        .map(|domains| forecast(&cluster.proposal(), &cluster.table, &reports, &[name(10)], &[], &domains));
    assert!(!targets.moves.is_empty() && internal.moves.is_empty());
    for (node, (_, load)) in &targets.after {
        assert_eq!(internal.after[node], (0, *load));
    }
}

#[test]
fn proposal_prefers_table_then_backup_then_ring() {
    let mut cluster = Cluster::new(10, weight_mix(5_000, 6), 0);
    cluster.converge();
    let (_, assignments) = cluster.table.domains().next().unwrap();
    let (key, assignment) = assignments.iter().next().unwrap();
    let (node, backup) = (
        &cluster.table.nodes()[assignment.node as usize],
        &cluster.table.nodes()[assignment.backup as usize],
    );
    let proposal_for = |nodes: &[&Name]| {
        Proposal::new(Ring::new(nodes.iter().map(|name| Name::clone(name))), &cluster.zones, &cluster.table)
    };
    let other = cluster.nodes.iter().find(|name| *name != node && *name != backup).unwrap();
    let owner = |proposal: &Proposal| {
        (proposal.owner_name(&domain(), *key).unwrap().clone(), proposal.basis(&domain(), *key))
    };
    assert_eq!(owner(&proposal_for(&[node, backup, other])), (node.clone(), Basis::Table));
    assert_eq!(owner(&proposal_for(&[backup, other])), (backup.clone(), Basis::Backup));
    assert_eq!(owner(&proposal_for(&[other])), (other.clone(), Basis::Ring));
    assert_eq!(proposal_for(&[node]).basis("another.domain", *key), Basis::Ring);
}

#[test]
fn no_plan_without_weights_or_second_node() {
    let mut cluster = Cluster::new(1, weight_mix(100, 1), 0);
    let planned = |cluster: &Cluster, reports: &[Report]| {
        plan(&cluster.proposal(), &cluster.table, reports, "", &mut PlannerState::default())
    };
    assert!(planned(&cluster, &cluster.reports(MAX_REPORTED_KEYS)).is_none());
    cluster.nodes = sorted((0..3).map(name));
    let mut reports = cluster.reports(MAX_REPORTED_KEYS);
    assert!(planned(&cluster, &reports).is_some());
    reports.iter_mut().flat_map(|report| &mut report.keys).for_each(|key| key.weight = None);
    assert!(planned(&cluster, &reports).is_none());
}

/// Returns the proposed owner of each replica of each key.
fn replicas(proposal: &Proposal, keys: &[u64], ranks: u32) -> Vec<Vec<Option<Name>>> {
    let owner = |key: u64, rank: u32| proposal.owner_name(&domain_of_rank(&domain(), rank), key).cloned();
    keys.iter().map(|key| (0..ranks).map(|rank| owner(*key, rank)).collect()).collect()
}

fn keys() -> Vec<u64> {
    (0..2_000).map(|index| hash(&[index])).collect()
}

#[test]
fn replicas_are_on_different_nodes_and_zones() {
    let nodes = sorted((0..9).map(name));
    let zones = (0..9).map(|index| (name(index), Name::from(format!("zone-{}", index % 3)))).collect();
    let proposal = Proposal::new(Ring::new(nodes.clone()), &zones, &Table::default());
    let mut loads: BTreeMap<Name, usize> = BTreeMap::new();
    for replicas in replicas(&proposal, &keys(), 3) {
        let zones: BTreeSet<&Name> = replicas.iter().map(|owner| &zones[owner.as_ref().unwrap()]).collect();
        assert_eq!(zones.len(), 3, "{replicas:?}");
        replicas.into_iter().for_each(|owner| *loads.entry(owner.unwrap()).or_default() += 1);
    }
    let mean = 3 * 2_000 / 9;
    assert!(loads.values().all(|load| (mean * 7 / 10..=mean * 13 / 10).contains(load)), "{loads:?}");
    // With fewer zones than replicas, the nodes still differ. With fewer nodes, the last replicas have no
    // owner.
    let undersized = Proposal::new(Ring::new(nodes[..2].to_vec()), &zones, &Table::default());
    assert!(
        replicas(&undersized, &keys(), 3)
            .iter()
            .all(|replicas| replicas[0] != replicas[1] && replicas[1].is_some() && replicas[2].is_none())
    );
}

#[test]
fn removing_a_node_moves_few_other_replicas() {
    let nodes = sorted((0..10).map(name));
    let proposal_for = |nodes: &[Name]| {
        replicas(&Proposal::new(Ring::new(nodes.to_vec()), &BTreeMap::new(), &Table::default()), &keys(), 2)
    };
    let (before, after) = (proposal_for(&nodes), proposal_for(&nodes[1..]));
    let removed_node = &nodes[0];
    let changed = |one: &[Option<Name>], other: &[Option<Name>]| {
        one.iter().zip(other).filter(|(one, other)| one != other).count()
    };
    let moved: usize = before.iter().zip(&after).map(|(one, other)| changed(one, other)).sum();
    let own_replicas: usize =
        before.iter().flatten().filter(|owner| owner.as_ref() == Some(removed_node)).count();
    assert!(moved < own_replicas * 13 / 10, "{moved} replicas moved, the node held {own_replicas}");
}

#[test]
fn planner_keeps_replicas_on_different_nodes() {
    let ranked = domain_of_rank(&domain(), 1);
    let nodes = sorted((0..6).map(name));
    let weights = weight_mix(600, 3);
    let mut table = Table::default();
    let mut planner_state = PlannerState::default();
    for _ in 0..ROUNDS {
        let proposal = Proposal::new(Ring::new(nodes.clone()), &BTreeMap::new(), &table);
        let mut held: BTreeMap<&Name, Vec<WeightedKey>> =
            nodes.iter().map(|name| (name, Vec::new())).collect();
        for (key, weight) in &weights {
            for domain in [domain(), Name::from(&*ranked)] {
                let owner = proposal.owner_name(&domain, *key).unwrap();
                held.get_mut(owner).unwrap().push(WeightedKey {
                    domain,
                    key: *key,
                    weight: Some(*weight),
                    is_proposed_owner: true,
                    zone: None,
                });
            }
        }
        let reports: Vec<_> =
            held.into_values().map(|keys| Report::new(&table, 0, None, keys, MAX_REPORTED_KEYS)).collect();
        let loads: Vec<u64> = reports.iter().map(Report::load).collect();
        let plan = plan(&proposal, &table, &reports, "", &mut planner_state).unwrap();
        if plan.moved == 0 {
            let mean = loads.iter().sum::<u64>() / 6;
            assert!(loads.iter().all(|load| load * 100 <= mean * 115), "{loads:?}");
            assert!(
                replicas(&proposal, &weights.keys().copied().collect::<Vec<_>>(), 2)
                    .iter()
                    .all(|replicas| replicas[0] != replicas[1])
            );
            return;
        }
        table = plan.table;
    }
    panic!("the cluster did not converge");
}

#[test]
fn keys_leave_a_node_without_memory_only_for_nodes_that_have_some() {
    for (percentages, all_fit) in [([5, 60, 60], true), ([10, 20, 200], true), ([5, 30, 50], false)] {
        let mut cluster = Cluster::new(3, weight_mix(1500, 1), 0);
        cluster.converge();
        let before = cluster.loads();
        let total: u64 = before.values().sum();

        cluster.capacities = (0..).map(name).zip(percentages.map(|percent| total / 100 * percent)).collect();
        cluster.converge();

        for (node, load) in cluster.loads() {
            assert!(
                load <= cluster.capacities[&node] || !all_fit && load <= before[&node],
                "{percentages:?}: {node}"
            );
        }
    }
}
