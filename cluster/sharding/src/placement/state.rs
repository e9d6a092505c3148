//! What the table author has learned from earlier reports.

use std::collections::{BTreeSet, HashMap};

use super::table::MAX_ASSIGNMENTS;
use crate::{ClaimKey, Name};

/// State that persists between plans. It is not transferred, so a new author starts empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PlannerState {
    /// Nodes that lack a key although the ring or table proposed them for it.
    missing: HashMap<(Name, ClaimKey), Vec<Name>>,
    /// The last measured weight of each key. A new owner does not know the weight before its first scrape.
    weights: HashMap<Name, HashMap<ClaimKey, u64>>,
    /// The number of keys that each node reported as discovered, as of its last significant increase.
    discovered: HashMap<Name, u64>,
    /// The nodes that would leave a new key to another node; see [`crate::ownership::View::lagging`].
    lagging: BTreeSet<Name>,
    /// An injected fault that the simulation must detect: use the mean load as the share.
    #[cfg(test)]
    pub(super) shares_by_mean: bool,
}

impl PlannerState {
    /// Creates a state with or without the injected fault.
    #[cfg(test)]
    pub(super) fn with_shares_by_mean(shares_by_mean: bool) -> Self {
        Self { shares_by_mean, ..Self::default() }
    }

    /// Records how many keys each node has discovered. Returns whether a node has discovered its first keys
    /// and can now share the load.
    pub fn set_discovered(&mut self, counts: impl Iterator<Item = (Name, u64)>) -> bool {
        let previous = std::mem::take(&mut self.discovered);
        let mut has_first_keys = false;

        for (name, count) in counts {
            // A new node, or one with 10% more keys, may now have discovered keys that it lacked.
            let known = previous
                .get(&name)
                .copied()
                .filter(|known| count.saturating_mul(10) <= known.saturating_mul(11));
            if known.is_none() {
                self.missing.values_mut().for_each(|nodes| nodes.retain(|node| *node != name));
                has_first_keys |= previous.get(&name) == Some(&0);
            }
            self.discovered.insert(name, known.map_or(count, |known| known.min(count)));
        }

        self.missing.retain(|_, nodes| !nodes.is_empty());
        has_first_keys
    }

    /// Records the nodes that lag. Returns whether one has caught up, and can now share the load.
    pub fn set_lagging(&mut self, lagging: &BTreeSet<Name>) -> bool {
        let has_caught_up = !self.lagging.is_subset(lagging);
        self.lagging.clone_from(lagging);
        has_caught_up
    }

    /// Returns whether a node reported that it has discovered no keys.
    pub(super) fn has_no_keys(&self, node: &Name) -> bool {
        self.discovered.get(node) == Some(&0)
    }

    pub(super) fn record_missing(&mut self, domain: &Name, key: ClaimKey, node: &Name) {
        if self.missing.len() < MAX_ASSIGNMENTS {
            let nodes = self.missing.entry((domain.clone(), key)).or_default();
            if !nodes.contains(node) {
                nodes.push(node.clone());
            }
        }
    }

    /// Records that a node holds a key and has therefore discovered it.
    pub(super) fn record_held(&mut self, domain: &Name, key: ClaimKey, node: &Name) {
        if !self.missing.is_empty()
            && let Some(nodes) = self.missing.get_mut(&(domain.clone(), key))
        {
            nodes.retain(|other| other != node);
        }
    }

    /// Returns whether a node would not claim a key that is assigned to it.
    pub(super) fn lacks_key(&self, domain: &Name, key: ClaimKey, node: &Name) -> bool {
        if self.lagging.contains(node) {
            return true;
        }

        !self.missing.is_empty()
            && self.missing.get(&(domain.clone(), key)).is_some_and(|nodes| nodes.contains(node))
    }

    /// Returns the number of keys that each node lacked.
    pub(super) fn missing(&self) -> HashMap<&Name, usize> {
        let mut counts = HashMap::new();
        self.missing.values().flatten().for_each(|node| *counts.entry(node).or_default() += 1);
        counts
    }

    pub(super) fn weight(&self, domain: &str, key: ClaimKey) -> Option<u64> {
        self.weights.get(domain)?.get(&key).copied()
    }

    /// Replaces the remembered weights.
    pub(super) fn set_weights<'a>(&mut self, weights: impl Iterator<Item = (&'a Name, ClaimKey, u64)>) {
        self.weights.values_mut().for_each(HashMap::clear);
        for (domain, key, weight) in weights {
            match self.weights.get_mut(domain) {
                Some(keys) => keys.insert(key, weight),
                None => self.weights.entry(domain.clone()).or_default().insert(key, weight),
            };
        }
        self.weights.retain(|_, keys| !keys.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(counts: [u64; 2]) -> impl Iterator<Item = (Name, u64)> {
        ["a", "b"].map(Name::from).into_iter().zip(counts)
    }

    #[test]
    fn missing_key_is_cleared_when_held_or_discovery_grows() {
        let (domain, node) = (Name::from("pods"), Name::from("b"));
        let mut planner_state = PlannerState::default();
        assert!(!planner_state.set_discovered(counts([100, 100])));
        planner_state.record_missing(&domain, ClaimKey(1), &node);
        planner_state.record_missing(&domain, ClaimKey(2), &node);
        assert!(
            !planner_state.set_discovered(counts([200, 105]))
                && planner_state.lacks_key(&domain, ClaimKey(1), &node)
        );
        planner_state.record_held(&domain, ClaimKey(1), &node);
        assert!(
            !planner_state.lacks_key(&domain, ClaimKey(1), &node)
                && planner_state.lacks_key(&domain, ClaimKey(2), &node)
        );
        assert!(
            !planner_state.set_discovered(counts([200, 120]))
                && !planner_state.lacks_key(&domain, ClaimKey(2), &node)
        );
    }

    #[test]
    fn node_can_be_assigned_keys_once_it_has_caught_up() {
        let domain = Name::from("pods");
        let node = Name::from("b");
        let mut planner_state = PlannerState::default();

        assert!(!planner_state.set_lagging(&[node.clone()].into()));
        assert!(planner_state.lacks_key(&domain, ClaimKey(1), &node));

        assert!(planner_state.set_lagging(&BTreeSet::new()));
        assert!(!planner_state.lacks_key(&domain, ClaimKey(1), &node));
    }

    #[test]
    fn first_discovered_keys_are_reported() {
        let mut planner_state = PlannerState::default();
        assert!(
            !planner_state.set_discovered(counts([100, 0])) && planner_state.has_no_keys(&Name::from("b"))
        );
        assert!(
            planner_state.set_discovered(counts([100, 1])) && !planner_state.has_no_keys(&Name::from("b"))
        );
        assert!(!planner_state.set_discovered(counts([100, 100])));
    }

    #[test]
    fn last_weight_is_kept_while_key_exists() {
        let domain = Name::from("pods");
        let mut planner_state = PlannerState::default();
        planner_state.set_weights([(&domain, ClaimKey(1), 10), (&domain, ClaimKey(2), 20)].into_iter());
        planner_state.set_weights([(&domain, ClaimKey(1), 11)].into_iter());
        assert_eq!(
            (
                planner_state.weight("pods", ClaimKey(1)),
                planner_state.weight("pods", ClaimKey(2)),
                planner_state.weight("nodes", ClaimKey(1))
            ),
            (Some(11), None, None)
        );
    }
}
