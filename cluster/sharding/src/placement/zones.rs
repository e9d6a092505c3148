//! Moves keys to nodes in their own zone as long as loads stay balanced. A node that receives a key returns
//! keys that are not from its zone. Each exchange increases the weight held in its own zone and keeps loads
//! within the balance goal, so the process terminates and balancing does not undo it.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use super::loads::Loads;
use super::table::{HEAVY_DIVISOR, MAX_ASSIGNMENTS};
use super::{PlannerState, Proposal};

/// The number of nodes in a key's zone to try, starting with those that hold the least in-zone load.
const MAX_CANDIDATES: usize = 4;

pub(super) fn move_to_own_zones(loads: &mut Loads<'_>, proposal: &Proposal, planner_state: &PlannerState) {
    if loads.items.iter().all(|item| item.zone.is_none()) {
        return;
    }

    let mut zones: HashMap<&str, Vec<usize>> = HashMap::new();
    for (node, zone) in (0..loads.loads.len()).filter_map(|node| Some((node, proposal.zone(node)?))) {
        zones.entry(zone).or_default().push(node);
    }

    let mut exchange = Exchange::new(loads, proposal, planner_state);
    let mut out_of_zone: Vec<_> = exchange.out_of_zone.iter().flatten().copied().collect();
    out_of_zone.sort_unstable_by_key(|foreign_item| Reverse(*foreign_item));
    for (_, item) in out_of_zone {
        let nodes = exchange.loads.items[item].zone.and_then(|zone| zones.get(zone));
        if let Some(nodes) = nodes
            && exchange.is_out_of_zone(item)
        {
            exchange.try_move(item, nodes);
        }
    }
}

struct Exchange<'a, 'b> {
    loads: &'a mut Loads<'b>,
    proposal: &'a Proposal,
    planner_state: &'a PlannerState,
    goal: RangeInclusive<u64>,
    /// Each node's items that are not from its zone, ordered by weight.
    out_of_zone: Vec<BTreeSet<(u64, usize)>>,
    out_of_zone_loads: Vec<u64>,
    /// The number of each node's items that may need a table entry.
    table_entries: Vec<usize>,
}

impl<'a, 'b> Exchange<'a, 'b> {
    fn new(loads: &'a mut Loads<'b>, proposal: &'a Proposal, planner_state: &'a PlannerState) -> Self {
        let nodes = loads.loads.len();
        let mut this = Self {
            goal: loads.target_range(),
            loads,
            proposal,
            planner_state,
            out_of_zone: vec![BTreeSet::new(); nodes],
            out_of_zone_loads: vec![0; nodes],
            table_entries: vec![0; nodes],
        };
        (0..this.loads.items.len()).for_each(|item| this.track(item));
        this
    }

    /// Returns whether an item is outside its zone and may move. Unmeasured keys stay, because they may be
    /// giants.
    fn is_out_of_zone(&self, item: usize) -> bool {
        let item = &self.loads.items[item];
        item.measured && (item.zone.is_none() || item.zone != self.proposal.zone(item.node))
    }

    fn try_move(&mut self, item: usize, nodes: &[usize]) {
        let loads = &*self.loads;
        let from = loads.items[item].node;
        if !loads.may_move_keys(from) {
            return;
        }

        let mut nodes: Vec<usize> = nodes
            .iter()
            .copied()
            .filter(|to| {
                loads.may_move_keys(*to) && loads.accepts(*to, &loads.items[item], self.planner_state)
            })
            .collect();
        nodes.sort_unstable_by_key(|to| (loads.loads[*to] - self.out_of_zone_loads[*to], *to));

        let found = nodes
            .into_iter()
            .take(MAX_CANDIDATES)
            .find_map(|to| Some((to, self.select_returned_items(item, to)?)));
        if let Some((to, returned)) = found {
            self.transfer(item, to);
            for item in returned {
                self.transfer(item, from);
            }
        }
    }

    /// Selects the items that `to` returns in exchange for an item, so that both loads stay near a share or
    /// between their current values.
    fn select_returned_items(&self, item: usize, to: usize) -> Option<Vec<usize>> {
        let loads = &*self.loads;
        let item = &loads.items[item];

        let source_load = loads.loads[item.node];
        let target_load = loads.loads[to];
        let min = source_load.min(target_load).min(*self.goal.start());
        let max = source_load.max(target_load).max(*self.goal.end());

        let min_returned = item.weight.saturating_sub((max - target_load).min(source_load - min));
        let limit = item.weight + (max - source_load).min(target_load - min);
        if min_returned > self.out_of_zone_loads[to] {
            return None;
        }

        let mut returned = Vec::new();
        let mut returned_weight = 0;
        let mut upper_bound = (limit + 1, 0);
        while returned_weight < min_returned {
            let mut heaviest_first = self.out_of_zone[to].range(..upper_bound).rev();
            let &(weight, foreign_item) = heaviest_first
                .find(|(_, index)| loads.accepts(item.node, &loads.items[*index], self.planner_state))?;

            returned.push(foreign_item);
            returned_weight += weight;
            upper_bound = (weight, foreign_item).min((limit - returned_weight + 1, 0));
        }

        // Keys that do not fit in the table would return to their ring positions.
        let capacity = MAX_ASSIGNMENTS / self.table_entries.len();
        let fits_in_table =
            self.table_entries[to] < capacity && self.table_entries[item.node] + returned.len() <= capacity;
        fits_in_table.then_some(returned)
    }

    fn needs_table_entry(&self, index: usize) -> bool {
        let item = &self.loads.items[index];
        item.weight >= self.goal.start() / HEAVY_DIVISOR || !item.is_on_ring_owner(self.proposal.ring())
    }

    fn transfer(&mut self, index: usize, to: usize) {
        let item = &self.loads.items[index];
        self.out_of_zone[item.node].remove(&(item.weight, index));
        self.out_of_zone_loads[item.node] -= item.weight;
        self.table_entries[item.node] -= usize::from(self.needs_table_entry(index));
        self.loads.transfer(index, to);
        self.track(index);
    }

    fn track(&mut self, index: usize) {
        self.table_entries[self.loads.items[index].node] += usize::from(self.needs_table_entry(index));
        if self.is_out_of_zone(index) {
            let item = &self.loads.items[index];
            self.out_of_zone[item.node].insert((item.weight, index));
            self.out_of_zone_loads[item.node] += item.weight;
        }
    }
}
