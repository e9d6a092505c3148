//! Models the load of each node and computes the moves that balance it.
//!
//! Placement is sticky: keys move only when a node is far from its share, and then as little weight as
//! possible moves, from the most to the least loaded node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::ops::RangeInclusive;

use super::share::level;
use super::{Memory, Proposal, Rank, Report, Table, Weighed};
use crate::Name;
use crate::ring::Ring;

/// A node within this percentage of its share is not rebalanced. The guarantee is 15%; the margin allows for
/// weights that are older than the last scrape.
const TRIGGER_PERCENT: u64 = 12;
/// The percentage to which a rebalanced node approaches its share. Getting closer would need many moves for
/// little gain.
const GOAL_PERCENT: u64 = 8;
/// A key that weighs at least a share divided by this is a *giant*. Giants are spread first, ignoring light
/// keys, which are moved afterwards.
const GIANT_PART: u64 = 2;
/// A move must improve the balance of the two nodes by the key's weight divided by this. Otherwise keys with
/// fluctuating weights would oscillate.
const GAIN_PART: u64 = 8;
/// The maximum number of keys that a node gives up per table, because handovers cost both nodes work. The
/// rest moves with the next table.
const MAX_GIVEN: usize = 1024;
/// The number of nodes in a zone that may be unable to accept a node's keys before the zone is skipped, on
/// the assumption that it has replicas of all of them.
const OFFERS_PER_ZONE: usize = 4;

/// A key, with the node that should hold it.
pub(super) struct Item<'a> {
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
    home: usize,
}

impl Item<'_> {
    pub(super) fn has_moved(&self) -> bool {
        self.node != self.home
    }

    /// Returns whether the ring alone would place the item on its node. Always false for further replicas,
    /// whose placement depends on the first.
    pub(super) fn is_at_home_by(&self, ring: &Ring) -> bool {
        self.base.len() == self.domain.len() && ring.owner_index(self.key) == Some(self.node)
    }
}

/// The modelled load of each node.
pub(super) struct Loads<'a> {
    proposal: &'a Proposal,
    pub(super) items: Vec<Item<'a>>,
    /// Items grouped by replicated key. Empty if there are no replicas.
    copies: HashMap<(&'a str, u64), Vec<usize>>,
    /// Items of each node by weight.
    pub(super) sorted: Vec<BTreeSet<(u64, usize)>>,
    pub(super) loads: Vec<u64>,
    /// Nodes excluded from rebalancing because too little is known about the keys that they hold or could
    /// hold.
    left_out: Vec<bool>,
    /// Nodes above their share that have no useful move left or have reached the move limit.
    stuck: Vec<bool>,
    given: Vec<usize>,
    /// Nodes that were far from their share and are being moved towards it.
    uneven: Vec<bool>,
    /// The minimum weight of a giant.
    giant: u64,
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
        memory: &mut Memory,
    ) -> Self {
        let typical = typical_weights(reports);
        let keys = reports
            .iter()
            .enumerate()
            .flat_map(|(reporter, report)| report.keys.iter().map(move |key| (reporter, key)));
        let mut keys: Vec<(usize, &Weighed)> = keys.collect();
        // Sort so that the same input yields the same plan. If two nodes hold a key, the first is used; one
        // of them is about to stop.
        keys.sort_unstable_by_key(|(reporter, key)| (key.key, &key.domain, *reporter));
        keys.dedup_by_key(|(_, key)| (key.key, &key.domain));
        let item = |(reporter, key): (usize, &'a Weighed)| {
            let listed = || previous.place(&key.domain, key.key).map(|place| place.weight);
            let known = key.weight.or_else(|| memory.weight(&key.domain, key.key)).or_else(listed);
            let weight = known.unwrap_or_else(|| typical.get(&key.domain).copied().unwrap_or(1));
            let node = whereabouts(proposal, reporter, key, memory);
            let base = Rank::of(&key.domain).base();
            Item {
                domain: &key.domain,
                base,
                key: key.key,
                weight,
                measured: known.is_some(),
                node,
                zone: key.zone.as_deref(),
                home: node,
            }
        };
        let items: Vec<Item<'_>> = keys.into_iter().map(item).collect();
        let mut loads: Vec<u64> = reports.iter().map(|report| report.rest).collect();
        let mut sorted = vec![BTreeSet::new(); loads.len()];
        for (index, item) in items.iter().enumerate() {
            loads[item.node] += item.weight;
            sorted[item.node].insert((item.weight, index));
        }
        let refusals = memory.refusals();
        let is_strange = |node: usize, name: &Name| {
            memory.knows_nothing(name) || refusals.get(name).is_some_and(|count| *count > sorted[node].len())
        };
        let nodes = proposal.ring().nodes().iter().zip(reports).enumerate();
        let left_out = nodes
            .map(|(node, (name, report))| report.hides_unmeasured(previous) || is_strange(node, name))
            .collect();
        let heaviest = |sorted: &BTreeSet<(u64, usize)>| sorted.last().map_or(0, |(weight, _)| *weight);
        let giant = level(sorted.iter().map(heaviest).collect(), loads.iter().sum()) / GIANT_PART;
        let giants = sorted
            .iter()
            .map(|sorted| sorted.range((giant.max(1), 0)..).map(|(weight, _)| weight).sum())
            .collect();
        let mut books = Self {
            proposal,
            copies: copies(&items),
            items,
            left_out,
            stuck: vec![false; loads.len()],
            given: vec![0; loads.len()],
            uneven: vec![false; loads.len()],
            sorted,
            loads,
            giant: giant.max(1),
            giants,
            level: 0,
            #[cfg(test)]
            by_mean: memory.shares_by_mean,
        };
        books.find_level();
        books
    }

    /// Moves keys until all nodes have their share or no move helps. This terminates because each move
    /// reduces a sum of squares, first of the giants and then of the loads.
    pub(super) fn even_out(&mut self, memory: &Memory) {
        while let Some((item, to)) = self.next_giant(memory) {
            self.transfer(item, to);
        }
        self.stuck.fill(false);
        self.find_level();
        while let Some((item, to)) = self.next_light(memory) {
            self.transfer(item, to);
        }
    }

    /// Returns whether a node reached the move limit, so that another table may be needed.
    pub(super) fn is_unfinished(&self) -> bool {
        self.given.iter().any(|given| *given >= MAX_GIVEN)
    }

    /// Returns whether a node may give or receive more keys in this table.
    pub(super) fn may_trade(&self, node: usize) -> bool {
        !self.left_out[node] && self.given[node] < MAX_GIVEN
    }

    /// Recomputes the share across all nodes and returns the range of loads that are close to it.
    pub(super) fn goal(&mut self) -> RangeInclusive<u64> {
        self.stuck.fill(false);
        self.find_level();
        self.level - self.percent(GOAL_PERCENT)..=self.level + self.percent(GOAL_PERCENT)
    }

    /// Returns a node's load above its share.
    fn excess(&self, node: usize) -> u64 {
        self.loads[node].saturating_sub(self.level.max(self.giants[node]))
    }

    /// Returns the nodes that may give or receive keys.
    fn open(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.loads.len()).filter(|node| !self.left_out[*node] && !self.stuck[*node])
    }

    fn find_level(&mut self) {
        #[cfg(test)]
        if self.by_mean {
            self.level = self.loads.iter().sum::<u64>() / self.loads.len() as u64;
            return;
        }
        self.level = level(
            self.open().map(|node| self.giants[node]).collect(),
            self.open().map(|node| self.loads[node]).sum(),
        );
    }

    /// Returns whether a node is far from its share, or was and is not close yet. A node with giants should
    /// hold little else.
    fn is_off(&self, node: usize) -> bool {
        let slack = self.percent(if self.uneven[node] { GOAL_PERCENT } else { TRIGGER_PERCENT });
        let load = self.loads[node];
        load > (self.level + slack).max(self.giants[node] + slack / 2) || load + slack < self.level
    }

    fn percent(&self, percent: u64) -> u64 {
        self.level * percent / 100
    }

    /// Returns a giant and its destination if a node has several giants that together exceed a share.
    fn next_giant(&mut self, memory: &Memory) -> Option<(usize, usize)> {
        loop {
            let from = self.open().max_by_key(|node| (self.giants[*node], Reverse(*node)))?;
            if self.giants[from] <= self.level + self.percent(TRIGGER_PERCENT) {
                return None;
            }
            let others = self.open().filter(|to| self.giants[*to] < self.giants[from]);
            let found = self.find_new_owner(others.map(|to| (self.giants[to], self.loads[to], to)), |to| {
                let most = worthwhile(self.giants[from] - self.giants[to], self.percent(TRIGGER_PERCENT));
                self.lightest(from, to, self.giant..=most, memory)
            });
            if found.is_some() {
                return found;
            }
            self.stuck[from] = true;
        }
    }

    /// Returns a light item and its destination if a node is overloaded or underloaded.
    fn next_light(&mut self, memory: &Memory) -> Option<(usize, usize)> {
        loop {
            let off: Vec<usize> = self.open().filter(|node| self.is_off(*node)).collect();
            let by_excess = |node: &usize| (self.excess(*node), Reverse(*node));
            // An overloaded node gives to any other node. If there is none, underloaded nodes receive from
            // the most loaded node.
            let over = off.iter().copied().filter(|node| self.excess(*node) > 0).max_by_key(by_excess);
            let from = over.or_else(|| self.open().max_by_key(by_excess)).filter(|_| !off.is_empty())?;
            let others = self
                .open()
                .filter(|to| self.loads[*to] < self.loads[from] && (over.is_some() || off.contains(to)));
            let found = self.find_new_owner(others.map(|to| (self.loads[to], 0, to)), |to| {
                // Starting a rebalance requires a larger gain than continuing one.
                let has_begun = self.uneven[from] || self.uneven[to];
                let slack = self.percent(if has_begun { GOAL_PERCENT } else { TRIGGER_PERCENT });
                let most = worthwhile(self.loads[from] - self.loads[to], slack).min(self.giant - 1);
                let room = (self.level + self.percent(GOAL_PERCENT)).saturating_sub(self.loads[to]);
                let fitting = self.excess(from).min(room).min(most);
                // If no item fits, use the lightest one that improves the balance.
                self.heaviest(from, to, 1..=fitting, memory)
                    .or_else(|| self.lightest(from, to, fitting + 1..=most, memory))
            });
            if let Some((_, to)) = found {
                self.uneven[over.unwrap_or(to)] = true;
            }
            if found.is_some() {
                return found;
            }
            self.stuck[from] = true;
            self.find_level();
        }
    }

    /// Finds a destination for one of a node's items, trying the least loaded nodes first.
    fn find_new_owner(
        &self,
        others: impl Iterator<Item = (u64, u64, usize)>,
        choose: impl Fn(usize) -> Option<usize>,
    ) -> Option<(usize, usize)> {
        let mut others: BinaryHeap<_> = others.map(Reverse).collect();
        let mut in_vain = Vec::new();
        while let Some(Reverse((_, _, to))) = others.pop() {
            if in_vain.iter().filter(|other| self.proposal.share_a_zone(**other, to)).count()
                >= OFFERS_PER_ZONE
            {
                continue;
            }
            if let Some(item) = choose(to) {
                return Some((item, to));
            }
            in_vain.push(to);
        }
        None
    }

    fn heaviest(
        &self,
        from: usize,
        to: usize,
        weights: RangeInclusive<u64>,
        memory: &Memory,
    ) -> Option<usize> {
        self.between(from, weights).rev().find(|item| self.accepts(to, &self.items[*item], memory))
    }

    fn lightest(
        &self,
        from: usize,
        to: usize,
        weights: RangeInclusive<u64>,
        memory: &Memory,
    ) -> Option<usize> {
        self.between(from, weights).find(|item| self.accepts(to, &self.items[*item], memory))
    }

    /// Returns a node's items in a weight range, ordered by weight.
    fn between(
        &self,
        node: usize,
        weights: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = usize> + '_ {
        let end = weights.end() + 1;
        self.sorted[node].range((end.min(*weights.start()), 0)..(end, 0)).map(|(_, item)| *item)
    }

    /// Returns whether a node may receive an item: it is not known to lack the key, and the replicas stay as
    /// far apart as before.
    pub(super) fn accepts(&self, to: usize, item: &Item<'_>, memory: &Memory) -> bool {
        let near = |node: usize| {
            self.siblings(item).filter(|other| self.proposal.share_a_zone(*other, node)).count()
        };
        let apart = self.copies.is_empty()
            || (self.siblings(item).all(|other| other != to) && near(to) <= near(item.node));
        apart && !memory.refuses(item.domain, item.key, &self.proposal.ring().nodes()[to])
    }

    /// Returns the nodes that hold the other replicas of a key.
    pub(super) fn siblings<'b>(&'b self, item: &'b Item<'_>) -> impl Iterator<Item = usize> + 'b {
        self.other_copies(item).map(|copy| copy.node)
    }

    /// Returns the other replicas of a key.
    pub(super) fn other_copies<'b>(&'b self, item: &'b Item<'_>) -> impl Iterator<Item = &'b Item<'a>> + 'b {
        let copies = self.copies.get(&(item.base, item.key)).map_or(&[][..], Vec::as_slice);
        copies.iter().map(|copy| &self.items[*copy]).filter(|copy| copy.domain != item.domain)
    }

    pub(super) fn transfer(&mut self, index: usize, to: usize) {
        let item = &mut self.items[index];
        let weight = item.weight;
        let from = std::mem::replace(&mut item.node, to);
        self.sorted[from].remove(&(weight, index));
        self.sorted[to].insert((weight, index));
        self.loads[from] -= weight;
        self.loads[to] += weight;
        self.given[from] += 1;
        self.stuck[from] = self.given[from] >= MAX_GIVEN;
        if weight >= self.giant {
            self.giants[from] -= weight;
            self.giants[to] += weight;
        }
        // Otherwise the total load is unchanged, and so is the level.
        if weight >= self.giant || self.stuck[from] {
            self.find_level();
        }
    }
}

/// Returns the maximum weight of a key that may move to a node whose load is lower by `gap`. The move must
/// leave a margin, so that keys with fluctuating weights do not oscillate.
fn worthwhile(gap: u64, slack: u64) -> u64 {
    gap.saturating_sub(slack).min(gap - gap / (GAIN_PART + 1))
}

/// Groups items by base domain and key. Returns an empty map if no domain is replicated.
fn copies<'a>(items: &[Item<'a>]) -> HashMap<(&'a str, u64), Vec<usize>> {
    if items.iter().all(|item| item.base.len() == item.domain.len()) {
        return HashMap::new();
    }
    let mut copies: HashMap<(&str, u64), Vec<usize>> = HashMap::new();
    for (index, item) in items.iter().enumerate() {
        copies.entry((item.base, item.key)).or_default().push(index);
    }
    copies
}

/// Returns the node to which a reported key is attributed, normally its proposed owner. If the current owner
/// considers itself the proposed owner, the preferred nodes lack the key and it stays.
fn whereabouts(proposal: &Proposal, reporter: usize, key: &Weighed, memory: &mut Memory) -> usize {
    let proposed = proposal.owner(&key.domain, key.key).map_or(reporter, |node| node as usize);
    if key.settled && proposed != reporter {
        memory.refused(&key.domain, key.key, &proposal.ring().nodes()[proposed]);
        return reporter;
    }
    memory.holds(&key.domain, key.key, &proposal.ring().nodes()[reporter]);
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
    let median = |mut weights: Vec<u64>| {
        let middle = weights.len() / 2;
        *weights.select_nth_unstable(middle).1
    };
    measured.into_iter().map(|(domain, weights)| (domain, median(weights))).collect()
}
