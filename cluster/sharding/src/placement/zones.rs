//! Moves keys to nodes in their own zone as long as loads stay balanced. A node that receives a key returns
//! keys that are not from its zone. Each exchange increases the weight held in its own zone and keeps loads
//! within the balance goal, so the process terminates and balancing does not undo it.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use super::loads::Loads;
use super::table::{HEAVY_PART, MAX_PLACES};
use super::{Memory, Proposal};

/// The number of nodes in a key's zone to try, starting with those that hold the least in-zone load.
const OFFERS: usize = 4;

pub(super) fn bring_home(loads: &mut Loads<'_>, proposal: &Proposal, memory: &Memory) {
    if loads.items.iter().all(|item| item.zone.is_none()) {
        return;
    }
    let mut zones: HashMap<&str, Vec<usize>> = HashMap::new();
    for (node, zone) in (0..loads.loads.len()).filter_map(|node| Some((node, proposal.zone(node)?))) {
        zones.entry(zone).or_default().push(node);
    }
    let mut exchange = Exchange::new(loads, proposal, memory);
    let mut guests: Vec<_> = exchange.guests.iter().flatten().copied().collect();
    guests.sort_unstable_by_key(|guest| Reverse(*guest));
    for (_, item) in guests {
        let nodes = exchange.loads.items[item].zone.and_then(|zone| zones.get(zone));
        if let Some(nodes) = nodes.filter(|_| exchange.is_guest(item)) {
            exchange.offer(item, nodes);
        }
    }
}

struct Exchange<'a, 'b> {
    loads: &'a mut Loads<'b>,
    proposal: &'a Proposal,
    memory: &'a Memory,
    goal: RangeInclusive<u64>,
    /// Each node's items that are not from its zone, ordered by weight.
    guests: Vec<BTreeSet<(u64, usize)>>,
    guest_loads: Vec<u64>,
    /// The number of each node's items that may need a table entry.
    places: Vec<usize>,
}

impl<'a, 'b> Exchange<'a, 'b> {
    fn new(loads: &'a mut Loads<'b>, proposal: &'a Proposal, memory: &'a Memory) -> Self {
        let nodes = loads.loads.len();
        let mut this = Self {
            goal: loads.goal(),
            loads,
            proposal,
            memory,
            guests: vec![BTreeSet::new(); nodes],
            guest_loads: vec![0; nodes],
            places: vec![0; nodes],
        };
        (0..this.loads.items.len()).for_each(|item| this.note(item));
        this
    }

    /// Returns whether an item is outside its zone and may move. Unmeasured keys stay, because they may be
    /// giants.
    fn is_guest(&self, item: usize) -> bool {
        let item = &self.loads.items[item];
        item.measured && (item.zone.is_none() || item.zone != self.proposal.zone(item.node))
    }

    fn offer(&mut self, item: usize, nodes: &[usize]) {
        let loads = &*self.loads;
        let from = loads.items[item].node;
        if !loads.may_trade(from) {
            return;
        }
        let takes = |to: &usize| loads.may_trade(*to) && loads.accepts(*to, &loads.items[item], self.memory);
        let mut nodes: Vec<usize> = nodes.iter().copied().filter(takes).collect();
        nodes.sort_unstable_by_key(|to| (loads.loads[*to] - self.guest_loads[*to], *to));
        let found = nodes.into_iter().take(OFFERS).find_map(|to| Some((to, self.in_return(item, to)?)));
        if let Some((to, back)) = found {
            self.transfer(item, to);
            back.into_iter().for_each(|item| self.transfer(item, from));
        }
    }

    /// Selects the items that `to` returns in exchange for an item, so that both loads stay near a share or
    /// between their current values.
    fn in_return(&self, item: usize, to: usize) -> Option<Vec<usize>> {
        let loads = &*self.loads;
        let item = &loads.items[item];
        let (here, there) = (loads.loads[item.node], loads.loads[to]);
        let (least, most) = (here.min(there).min(*self.goal.start()), here.max(there).max(*self.goal.end()));
        let owed = item.weight.saturating_sub((most - there).min(here - least));
        let limit = item.weight + (most - here).min(there - least);
        if owed > self.guest_loads[to] {
            return None;
        }
        let mut back = Vec::new();
        let mut given = 0;
        let mut below = (limit + 1, 0);
        while given < owed {
            let fits =
                |(_, guest): &&(u64, usize)| loads.accepts(item.node, &loads.items[*guest], self.memory);
            let &(weight, guest) = self.guests[to].range(..below).rev().find(fits)?;
            back.push(guest);
            given += weight;
            below = (weight, guest).min((limit - given + 1, 0));
        }
        // Keys that do not fit in the table would return to their ring positions.
        let room = MAX_PLACES / self.places.len();
        (self.places[to] < room && self.places[item.node] + back.len() <= room).then_some(back)
    }

    fn needs_place(&self, index: usize) -> bool {
        let item = &self.loads.items[index];
        item.weight >= self.goal.start() / HEAVY_PART || !item.is_at_home_by(self.proposal.ring())
    }

    fn transfer(&mut self, index: usize, to: usize) {
        let item = &self.loads.items[index];
        self.guests[item.node].remove(&(item.weight, index));
        self.guest_loads[item.node] -= item.weight;
        self.places[item.node] -= usize::from(self.needs_place(index));
        self.loads.transfer(index, to);
        self.note(index);
    }

    fn note(&mut self, index: usize) {
        self.places[self.loads.items[index].node] += usize::from(self.needs_place(index));
        if self.is_guest(index) {
            let item = &self.loads.items[index];
            self.guests[item.node].insert((item.weight, index));
            self.guest_loads[item.node] += item.weight;
        }
    }
}
