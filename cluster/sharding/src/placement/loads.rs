//! Models the load of each node and computes the moves that balance it.
//!
//! Placement is sticky: keys move only when a node is far from its share, and then as little weight as
//! possible moves, from the most to the least loaded node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::ops::RangeInclusive;

use super::share::level;
use super::{PlannerState, Proposal, Rank, Report, Table, WeightedKey};
use crate::ring::Ring;
use crate::{ClaimKey, Name};

/// A node within this percentage of its share is not rebalanced. The guarantee is 15%; the margin allows for
/// weights that are older than the last scrape.
const TRIGGER_PERCENT: u64 = 12;
/// The percentage to which a rebalanced node approaches its share. Getting closer would need many moves for
/// little gain.
const GOAL_PERCENT: u64 = 8;
/// A key that weighs at least a share divided by this is a *giant*. Giants are spread first, ignoring light
/// keys, which are moved afterwards.
const GIANT_DIVISOR: u64 = 2;
/// A move must improve the balance of the two nodes by the key's weight divided by this. Otherwise keys with
/// fluctuating weights would oscillate.
const GAIN_DIVISOR: u64 = 8;
/// The maximum number of keys that a node gives up per table, because handovers cost both nodes work. The
/// rest moves with the next table.
const MAX_MOVES_PER_NODE: usize = 1024;
/// The number of nodes in a zone that may be unable to accept a node's keys before the zone is skipped, on
/// the assumption that it has replicas of all of them.
const MAX_ATTEMPTS_PER_ZONE: usize = 4;
/// A node receives keys up to this percentage of its capacity, so that they do not move on at once.
const FILL_PERCENT: u64 = 90;

/// A key, with the node that should hold it.
pub(super) struct PlacedKey<'a> {
    pub(super) domain: &'a Name,
    /// The domain without its replica number.
    base: &'a str,
    pub(super) key: u64,
    pub(super) weight: u64,
    /// Whether the weight was ever measured.
    pub(super) measured: bool,
    pub(super) node: usize,
    pub(super) zone: Option<&'a str>,
    /// The node before anything moved.
    original_node: usize,
}

impl PlacedKey<'_> {
    pub(super) fn has_moved(&self) -> bool {
        self.node != self.original_node
    }

    /// Returns whether the ring alone would place the item on its node. Always false for further replicas,
    /// whose placement depends on the first.
    pub(super) fn is_on_ring_owner(&self, ring: &Ring) -> bool {
        self.base.len() == self.domain.len() && ring.owner_index(self.key) == Some(self.node)
    }
}

/// The modelled load of each node.
pub(super) struct Loads<'a> {
    proposal: &'a Proposal,
    pub(super) items: Vec<PlacedKey<'a>>,
    /// Items grouped by replicated key. Empty if there are no replicas.
    replicas: HashMap<(&'a str, u64), Vec<usize>>,
    /// Items of each node by weight.
    pub(super) items_by_weight: Vec<BTreeSet<(u64, usize)>>,
    pub(super) loads: Vec<u64>,
    /// See [`Report::capacity`].
    capacities: Vec<u64>,
    /// Nodes excluded from rebalancing because too little is known about the keys that they hold or could
    /// hold.
    excluded: Vec<bool>,
    /// Nodes above their share that have no useful move left or have reached the move limit.
    exhausted: Vec<bool>,
    moved_out: Vec<usize>,
    /// Nodes that were far from their share and are being moved towards it.
    rebalancing: Vec<bool>,
    /// The minimum weight of a giant.
    giant_threshold: u64,
    /// The weight of each node's giants.
    giants: Vec<u64>,
    /// The fair share of a node whose giants do not exceed it.
    pub(super) level: u64,
    #[cfg(test)]
    by_mean: bool,
}

impl<'a> Loads<'a> {
    pub(super) fn new(
        proposal: &'a Proposal,
        previous: &Table,
        reports: &'a [Report],
        planner_state: &mut PlannerState,
    ) -> Self {
        let items = placed_keys(proposal, previous, reports, planner_state);

        let mut loads: Vec<u64> = reports.iter().map(|report| report.rest).collect();
        let mut sorted = vec![BTreeSet::new(); loads.len()];
        for (index, item) in items.iter().enumerate() {
            loads[item.node] += item.weight;
            sorted[item.node].insert((item.weight, index));
        }

        let missing_counts = planner_state.missing();
        let nodes = proposal.ring().nodes().iter().zip(reports).zip(&sorted);
        let excluded = nodes
            .map(|((name, report), items)| {
                report.omits_unmeasured(previous)
                    || planner_state.has_no_keys(name)
                    || missing_counts.get(name).is_some_and(|count| *count > items.len())
            })
            .collect();

        let heaviest = sorted.iter().map(|items| items.last().map_or(0, |(weight, _)| *weight)).collect();
        let giant_threshold = (level(heaviest, loads.iter().sum()) / GIANT_DIVISOR).max(1);
        let giants = sorted
            .iter()
            .map(|sorted| sorted.range((giant_threshold, 0)..).map(|(weight, _)| weight).sum())
            .collect();

        let mut model = Self {
            proposal,
            replicas: replicas(&items),
            items,
            excluded,
            exhausted: vec![false; loads.len()],
            moved_out: vec![0; loads.len()],
            rebalancing: vec![false; loads.len()],
            items_by_weight: sorted,
            loads,
            capacities: reports.iter().map(|report| report.capacity.unwrap_or(u64::MAX)).collect(),
            giant_threshold,
            giants,
            level: 0,
            #[cfg(test)]
            by_mean: planner_state.shares_by_mean,
        };
        model.update_level();
        model
    }

    /// Moves keys until all nodes have their share or no move helps. This terminates because each move
    /// reduces a sum of squares, first of the giants and then of the loads.
    pub(super) fn rebalance(&mut self, planner_state: &PlannerState) {
        for node in 0..self.loads.len() {
            while let Some((item, to)) = self.next_beyond_capacity(node, planner_state) {
                self.transfer(item, to);
            }
        }

        while let Some((item, to)) = self.next_giant(planner_state) {
            self.transfer(item, to);
        }
        self.exhausted.fill(false);
        self.update_level();
        while let Some((item, to)) = self.next_light(planner_state) {
            self.transfer(item, to);
        }
    }

    /// Returns whether a node reached the move limit, so that another table may be needed.
    pub(super) fn is_unfinished(&self) -> bool {
        self.moved_out.iter().any(|moved_out| *moved_out >= MAX_MOVES_PER_NODE)
    }

    /// Returns whether a node may give or receive more keys in this table.
    pub(super) fn may_move_keys(&self, node: usize) -> bool {
        !self.excluded[node] && self.moved_out[node] < MAX_MOVES_PER_NODE
    }

    /// Recomputes the share across all nodes and returns the range of loads that are close to it.
    pub(super) fn target_range(&mut self) -> RangeInclusive<u64> {
        self.exhausted.fill(false);
        self.update_level();
        self.level - self.percent(GOAL_PERCENT)..=self.level + self.percent(GOAL_PERCENT)
    }

    /// Returns a node's load above its share.
    fn excess(&self, node: usize) -> u64 {
        self.loads[node].saturating_sub(self.level.max(self.giants[node]))
    }

    /// Returns the nodes that may give or receive keys.
    fn eligible(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.loads.len()).filter(|node| !self.excluded[*node] && !self.exhausted[*node])
    }

    fn update_level(&mut self) {
        #[cfg(test)]
        if self.by_mean {
            self.level = self.loads.iter().sum::<u64>() / self.loads.len() as u64;
            return;
        }
        self.level = level(
            self.eligible().map(|node| self.giants[node]).collect(),
            self.eligible().map(|node| self.loads[node]).sum(),
        );
    }

    /// Returns whether a node is far from its share, or was and is not close yet. A node with giants should
    /// hold little else.
    fn is_unbalanced(&self, node: usize) -> bool {
        let slack = self.percent(if self.rebalancing[node] { GOAL_PERCENT } else { TRIGGER_PERCENT });
        let load = self.loads[node];
        load > (self.level + slack).max(self.giants[node] + slack / 2) || load + slack < self.level
    }

    fn percent(&self, percent: u64) -> u64 {
        self.level * percent / 100
    }

    /// Returns the weight that a node can still receive.
    fn spare_capacity(&self, node: usize) -> u64 {
        (self.capacities[node] / 100 * FILL_PERCENT).saturating_sub(self.loads[node])
    }

    /// Returns an item and its destination if `from` lacks memory that another node has.
    fn next_beyond_capacity(&self, from: usize, planner_state: &PlannerState) -> Option<(usize, usize)> {
        if self.loads[from] <= self.capacities[from] || !self.may_move_keys(from) {
            return None;
        }

        let others = self.eligible().filter(|to| *to != from).map(|to| (self.loads[to], 0, to));
        self.find_new_owner(others, |to| self.heaviest(from, to, 1..=self.spare_capacity(to), planner_state))
    }

    /// Returns a giant and its destination if a node has several giants that together exceed a share.
    fn next_giant(&mut self, planner_state: &PlannerState) -> Option<(usize, usize)> {
        loop {
            let from = self.eligible().max_by_key(|node| (self.giants[*node], Reverse(*node)))?;
            if self.giants[from] <= self.level + self.percent(TRIGGER_PERCENT) {
                return None;
            }
            let others = self.eligible().filter(|to| self.giants[*to] < self.giants[from]);
            let found = self.find_new_owner(others.map(|to| (self.giants[to], self.loads[to], to)), |to| {
                let max_weight =
                    max_movable_weight(self.giants[from] - self.giants[to], self.percent(TRIGGER_PERCENT));
                self.lightest(from, to, self.giant_threshold..=max_weight, planner_state)
            });
            if found.is_some() {
                return found;
            }
            self.exhausted[from] = true;
        }
    }

    /// Returns a light item and its destination if a node is overloaded or underloaded.
    fn next_light(&mut self, planner_state: &PlannerState) -> Option<(usize, usize)> {
        loop {
            let unbalanced: Vec<usize> = self.eligible().filter(|node| self.is_unbalanced(*node)).collect();
            if unbalanced.is_empty() {
                return None;
            }

            // An overloaded node gives to any other node. If there is none, underloaded nodes receive from
            // the most loaded node.
            let overloaded =
                self.most_loaded(unbalanced.iter().copied().filter(|node| self.excess(*node) > 0));

            let from = overloaded.or_else(|| self.most_loaded(self.eligible()))?;
            let others = self.eligible().filter(|to| {
                self.loads[*to] < self.loads[from] && (overloaded.is_some() || unbalanced.contains(to))
            });
            let found = self.find_new_owner(others.map(|to| (self.loads[to], 0, to)), |to| {
                self.light_item_to_move(from, to, planner_state)
            });

            if let Some((_, to)) = found {
                self.rebalancing[overloaded.unwrap_or(to)] = true;
                return found;
            }

            self.exhausted[from] = true;
            self.update_level();
        }
    }

    /// Returns the node with the largest excess. The lowest index wins a tie.
    fn most_loaded(&self, nodes: impl Iterator<Item = usize>) -> Option<usize> {
        nodes.max_by_key(|node| (self.excess(*node), Reverse(*node)))
    }

    /// Selects a light item whose move from one node to a less loaded one improves the balance.
    fn light_item_to_move(&self, from: usize, to: usize, planner_state: &PlannerState) -> Option<usize> {
        // Starting a rebalance requires a larger gain than continuing one.
        let in_progress = self.rebalancing[from] || self.rebalancing[to];
        let slack = self.percent(if in_progress { GOAL_PERCENT } else { TRIGGER_PERCENT });
        let max_weight =
            max_movable_weight(self.loads[from] - self.loads[to], slack).min(self.giant_threshold - 1);

        let capacity = (self.level + self.percent(GOAL_PERCENT)).saturating_sub(self.loads[to]);
        let max_fitting_weight = self.excess(from).min(capacity).min(max_weight);

        // If no item fits, use the lightest one that improves the balance.
        self.heaviest(from, to, 1..=max_fitting_weight, planner_state)
            .or_else(|| self.lightest(from, to, max_fitting_weight + 1..=max_weight, planner_state))
    }

    /// Finds a destination for one of a node's items, trying the least loaded nodes first.
    fn find_new_owner(
        &self,
        others: impl Iterator<Item = (u64, u64, usize)>,
        choose: impl Fn(usize) -> Option<usize>,
    ) -> Option<(usize, usize)> {
        let mut others: BinaryHeap<_> = others.map(Reverse).collect();
        let mut failed = Vec::new();
        while let Some(Reverse((_, _, to))) = others.pop() {
            let attempts = failed.iter().filter(|other| self.proposal.in_same_zone(**other, to)).count();
            if attempts >= MAX_ATTEMPTS_PER_ZONE {
                continue;
            }

            if let Some(item) = choose(to) {
                return Some((item, to));
            }
            failed.push(to);
        }
        None
    }

    fn heaviest(
        &self,
        from: usize,
        to: usize,
        weights: RangeInclusive<u64>,
        planner_state: &PlannerState,
    ) -> Option<usize> {
        self.items_in_range(from, weights)
            .rev()
            .find(|item| self.accepts(to, &self.items[*item], planner_state))
    }

    fn lightest(
        &self,
        from: usize,
        to: usize,
        weights: RangeInclusive<u64>,
        planner_state: &PlannerState,
    ) -> Option<usize> {
        self.items_in_range(from, weights).find(|item| self.accepts(to, &self.items[*item], planner_state))
    }

    /// Returns a node's items in a weight range, ordered by weight.
    fn items_in_range(
        &self,
        node: usize,
        weights: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = usize> + '_ {
        let end = weights.end() + 1;
        self.items_by_weight[node].range((end.min(*weights.start()), 0)..(end, 0)).map(|(_, item)| *item)
    }

    /// Returns whether a node may receive an item: it has the capacity, it is not known to lack the key, and
    /// the replicas stay as far apart as before.
    pub(super) fn accepts(&self, to: usize, item: &PlacedKey<'_>, planner_state: &PlannerState) -> bool {
        let keeps_replicas_apart = self.replicas.is_empty()
            || (self.siblings(item).all(|other| other != to)
                && self.siblings_in_zone_of(to, item) <= self.siblings_in_zone_of(item.node, item));

        keeps_replicas_apart
            && item.weight <= self.spare_capacity(to)
            && !planner_state.lacks_key(item.domain, ClaimKey(item.key), &self.proposal.ring().nodes()[to])
    }

    /// Counts the other replicas of `item` in the zone of `node`.
    fn siblings_in_zone_of(&self, node: usize, item: &PlacedKey<'_>) -> usize {
        self.siblings(item).filter(|other| self.proposal.in_same_zone(*other, node)).count()
    }

    /// Returns the nodes that hold the other replicas of a key.
    pub(super) fn siblings<'b>(&'b self, item: &'b PlacedKey<'_>) -> impl Iterator<Item = usize> + 'b {
        self.other_replicas(item).map(|replica| replica.node)
    }

    /// Returns the other replicas of a key.
    pub(super) fn other_replicas<'b>(
        &'b self,
        item: &'b PlacedKey<'_>,
    ) -> impl Iterator<Item = &'b PlacedKey<'a>> + 'b {
        let replicas = self.replicas.get(&(item.base, item.key)).map_or(&[][..], Vec::as_slice);
        replicas.iter().map(|replica| &self.items[*replica]).filter(|replica| replica.domain != item.domain)
    }

    pub(super) fn transfer(&mut self, index: usize, to: usize) {
        let item = &mut self.items[index];
        let weight = item.weight;
        let from = std::mem::replace(&mut item.node, to);

        self.items_by_weight[from].remove(&(weight, index));
        self.items_by_weight[to].insert((weight, index));
        self.loads[from] -= weight;
        self.loads[to] += weight;

        self.moved_out[from] += 1;
        self.exhausted[from] = self.moved_out[from] >= MAX_MOVES_PER_NODE;
        if weight >= self.giant_threshold {
            self.giants[from] -= weight;
            self.giants[to] += weight;
        }

        // Otherwise the total load is unchanged, and so is the level.
        if weight >= self.giant_threshold || self.exhausted[from] {
            self.update_level();
        }
    }
}

/// Returns the maximum weight of a key that may move to a node whose load is lower by `gap`. The move must
/// leave a margin, so that keys with fluctuating weights do not oscillate.
fn max_movable_weight(gap: u64, slack: u64) -> u64 {
    gap.saturating_sub(slack).min(gap - gap / (GAIN_DIVISOR + 1))
}

/// Groups items by base domain and key. Returns an empty map if no domain is replicated.
fn replicas<'a>(items: &[PlacedKey<'a>]) -> HashMap<(&'a str, u64), Vec<usize>> {
    if items.iter().all(|item| item.base.len() == item.domain.len()) {
        return HashMap::new();
    }
    let mut replicas: HashMap<(&str, u64), Vec<usize>> = HashMap::new();
    for (index, item) in items.iter().enumerate() {
        replicas.entry((item.base, item.key)).or_default().push(index);
    }
    replicas
}

/// Merges the reported keys into one list, and assigns each a weight and a node.
fn placed_keys<'a>(
    proposal: &Proposal,
    previous: &Table,
    reports: &'a [Report],
    planner_state: &mut PlannerState,
) -> Vec<PlacedKey<'a>> {
    let median_weights = typical_weights(reports);
    let mut keys: Vec<(usize, &WeightedKey)> = reports
        .iter()
        .enumerate()
        .flat_map(|(reporter, report)| report.keys.iter().map(move |key| (reporter, key)))
        .collect();

    // Sort so that the same input yields the same plan. If two nodes hold a key, the first is used; one of
    // them is about to stop.
    keys.sort_unstable_by_key(|(reporter, key)| (key.key, &key.domain, *reporter));
    keys.dedup_by_key(|(_, key)| (key.key, &key.domain));

    let mut items = Vec::with_capacity(keys.len());
    for (reporter, key) in keys {
        let known = key
            .weight
            .or_else(|| planner_state.weight(&key.domain, ClaimKey(key.key)))
            .or_else(|| previous.assignment(&key.domain, key.key).map(|assignment| assignment.weight));
        let weight = known.unwrap_or_else(|| median_weights.get(&key.domain).copied().unwrap_or(1));
        let node = attributed_node(proposal, reporter, key, planner_state);

        items.push(PlacedKey {
            domain: &key.domain,
            base: Rank::parse(&key.domain).base(),
            key: key.key,
            weight,
            measured: known.is_some(),
            node,
            zone: key.zone.as_deref(),
            original_node: node,
        });
    }
    items
}

/// Returns the node to which a reported key is attributed, normally its proposed owner. If the current owner
/// considers itself the proposed owner, the preferred nodes lack the key and it stays.
fn attributed_node(
    proposal: &Proposal,
    reporter: usize,
    key: &WeightedKey,
    planner_state: &mut PlannerState,
) -> usize {
    let proposed = proposal.owner(&key.domain, key.key).map_or(reporter, |node| node as usize);
    if key.is_proposed_owner && proposed != reporter {
        planner_state.record_missing(&key.domain, ClaimKey(key.key), &proposal.ring().nodes()[proposed]);
        return reporter;
    }
    planner_state.record_held(&key.domain, ClaimKey(key.key), &proposal.ring().nodes()[reporter]);
    proposed
}

/// Returns the median measured weight of each domain, as the estimate for unmeasured keys. A mean would be
/// inflated by giants.
fn typical_weights(reports: &[Report]) -> BTreeMap<&Name, u64> {
    let mut measured: BTreeMap<&Name, Vec<u64>> = BTreeMap::new();
    for key in reports.iter().flat_map(|report| &report.keys) {
        if let Some(weight) = key.weight {
            measured.entry(&key.domain).or_default().push(weight);
        }
    }

    measured.into_iter().map(|(domain, weights)| (domain, median(weights))).collect()
}

/// `weights` must not be empty.
fn median(mut weights: Vec<u64>) -> u64 {
    let middle = weights.len() / 2;
    *weights.select_nth_unstable(middle).1
}
