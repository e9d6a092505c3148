//! The invariants of a converged cluster, implemented independently of the planner.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{Cluster, HeldKey, Owners};
use super::script::{Class, Event};
use crate::Name;

/// The allowed deviation of a node's light load, as a fraction of its share: the guarantee, plus a margin for
/// other distributions of giants.
const TOLERANCE: f64 = 0.2;

/// A snapshot of the cluster before an event.
pub(super) struct Verifier {
    nodes: BTreeSet<Name>,
    owners: Owners,
}

impl Verifier {
    pub(super) fn before(cluster: &Cluster) -> Self {
        Self { nodes: cluster.nodes.iter().cloned().collect(), owners: cluster.owners() }
    }

    /// Verifies that each node has an even share of the load that its giants leave capacity for, and that no
    /// node has two giants while another has none. With replicas in different zones, shares are checked per
    /// zone.
    pub(super) fn verify_shares(cluster: &Cluster) -> Result<(), String> {
        let mut zones: BTreeMap<Option<&Name>, Vec<&Name>> = BTreeMap::new();
        cluster.nodes.iter().for_each(|name| zones.entry(cluster.zones.get(name)).or_default().push(name));
        zones.into_values().try_for_each(|nodes| Self::verify_zone(cluster, &nodes))?;
        Self::verify_giants(cluster)?;
        Self::verify_replicas(cluster)
    }

    fn verify_zone(cluster: &Cluster, nodes: &[&Name]) -> Result<(), String> {
        let sum = |name: &Name, wanted: fn(&HeldKey) -> bool| -> f64 {
            cluster
                .keys
                .iter()
                .filter(|held| held.owner == *name && wanted(held))
                .map(|held| held.weight as f64)
                .sum()
        };
        let nodes: Vec<(&Name, f64, f64)> = nodes
            .iter()
            .map(|name| (*name, sum(name, |held| held.is_giant), sum(name, |held| !held.is_giant)))
            .collect();
        let light: f64 = nodes.iter().map(|(_, _, light)| light).sum();
        let level = water_level(&nodes.iter().map(|(_, giants, _)| *giants).collect::<Vec<_>>(), light);
        let max_light_weight =
            cluster.keys.iter().filter(|held| !held.is_giant).map(|held| held.weight).max().unwrap_or(0)
                as f64;
        let slack = TOLERANCE * level + max_light_weight;
        for (name, giants, light) in &nodes {
            let share = (level - giants).max(0.0);
            if (light - share).abs() > slack {
                return Err(format!(
                    "{name} has light load {light}, but its share is {share} with {giants} in giants: \
                     {nodes:?}"
                ));
            }
        }
        Ok(())
    }

    fn verify_giants(cluster: &Cluster) -> Result<(), String> {
        if cluster.script.class == Class::Replicas {
            return Ok(());
        }
        let giants = |name: &Name| -> Vec<u64> {
            cluster
                .keys
                .iter()
                .filter(|held| held.owner == *name && held.is_giant)
                .map(|held| held.weight)
                .collect()
        };
        let held: Vec<Vec<u64>> = cluster.nodes.iter().map(giants).collect();
        // Two giants may fit in one share if few nodes hold all light keys.
        let share = Self::share(cluster);
        let too_many =
            |giants: &Vec<u64>| giants.len() > 1 && giants.iter().sum::<u64>() as f64 > 1.5 * share;
        match held.iter().any(Vec::is_empty) && held.iter().any(too_many) {
            true => Err(format!("one node has several giants while another has none: {held:?}")),
            false => Ok(()),
        }
    }

    fn verify_replicas(cluster: &Cluster) -> Result<(), String> {
        let mut assignments: BTreeMap<u64, BTreeSet<&Name>> = BTreeMap::new();
        cluster.keys.iter().for_each(|held| _ = assignments.entry(held.key).or_default().insert(&held.owner));
        match assignments.values().all(|nodes| nodes.len() == cluster.script.replicas as usize) {
            true => Ok(()),
            false => Err("two replicas of a key are on the same node".to_owned()),
        }
    }

    /// Verifies that each key is where the forecast placed it. If reports omit keys, only the key count of
    /// each node is compared.
    pub(super) fn verify_forecast(cluster: &Cluster, predicted: &Owners) -> Result<(), String> {
        let actual = &cluster.converged;
        let mismatches = actual.iter().filter(|(key, owner)| predicted.get(key) != Some(owner)).count();
        let count = |owners: &Owners, name: &Name| owners.values().filter(|owner| *owner == name).count();
        let is_close = |name: &Name| {
            count(actual, name).abs_diff(count(predicted, name)) * 3 * cluster.nodes.len() < actual.len()
        };
        match mismatches == 0
            || (cluster.script.class == Class::Thousands && cluster.nodes.iter().all(is_close))
        {
            true => Ok(()),
            false => Err(format!("{mismatches} of {} keys differ from the forecast", actual.len())),
        }
    }

    /// Returns the share of a node without giants.
    fn share(cluster: &Cluster) -> f64 {
        let giant_load = |name: &Name| {
            cluster
                .keys
                .iter()
                .filter(|held| held.is_giant && held.owner == *name)
                .map(|held| held.weight as f64)
                .sum()
        };
        let light = cluster.keys.iter().filter(|held| !held.is_giant).map(|held| held.weight as f64).sum();
        water_level(&cluster.nodes.iter().map(giant_load).collect::<Vec<f64>>(), light)
    }

    /// Verifies that little more than the necessary load moved.
    pub(super) fn verify_moves(&self, cluster: &Cluster, event: Event) -> Result<(), String> {
        let current_nodes: BTreeSet<Name> = cluster.nodes.iter().cloned().collect();
        let newcomers = current_nodes.difference(&self.nodes).count()
            + usize::from(matches!(event, Event::Restart { .. }));
        let previous_owner = |held: &HeldKey| self.owners.get(&(held.domain.clone(), held.key));
        // A giant that moves displaces load at its destination and frees capacity at its source.
        let giants = cluster
            .keys
            .iter()
            .filter(|held| held.is_giant && previous_owner(held) != Some(&held.owner))
            .count();
        let moved = cluster.keys.iter().filter(|held| {
            !held.is_giant
                && previous_owner(held)
                    .is_some_and(|before| *before != held.owner && current_nodes.contains(before))
        });
        let moved = moved.map(|held| held.weight).sum::<u64>() as f64 / Self::share(cluster);
        // A giant that became light also frees capacity on its node.
        let freed = if event == Event::Shrink { cluster.script.replicas as usize } else { 0 };
        let bound = 1.5 + (newcomers + freed + 2 * giants) as f64;
        match moved <= bound {
            true => Ok(()),
            false => Err(format!(
                "{event:?} moved {moved:.1} shares from remaining nodes with {giants} giants; the limit \
                 is {bound}"
            )),
        }
    }
}

/// Returns the water-filling level of `light` on top of the giants.
fn water_level(giants: &[f64], light: f64) -> f64 {
    let mut low = 0.0;
    let mut high = giants.iter().sum::<f64>() + light;
    for _ in 0..100 {
        let middle = f64::midpoint(low, high);
        let held: f64 = giants.iter().map(|giant| (middle - giant).max(0.0)).sum();
        if held < light { low = middle } else { high = middle }
    }
    high
}
