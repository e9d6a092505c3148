//! Compares the positions of label sets in a job's list, without a pass over the list for each change.
//!
//! Each label set has a rank, and ranks increase along the list. They are far apart, so that a new label set
//! fits between its neighbors.

use hashbrown::HashMap;

use crate::engine::candidates::Arrival;

/// Increases with the position in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(u64);

impl Rank {
    const BEFORE_ALL: Self = Self(0);
    const AFTER_ALL: Self = Self(u64::MAX);
}

/// Whether the label sets that stayed in the list have kept their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderChange {
    Kept,
    Reordered,
}

#[derive(Default)]
pub(super) struct ListOrder {
    ranks: HashMap<Arrival, Rank>,
}

impl ListOrder {
    pub(super) fn rank(&self, arrival: Arrival) -> Option<Rank> {
        self.ranks.get(&arrival).copied()
    }

    pub(super) fn remove(&mut self, arrival: Arrival) {
        self.ranks.remove(&arrival);
    }

    /// Ranks the new label sets of a [`model::ListCache::outline`]. The whole `list` is read only after a
    /// reordering, or when dozens of insertions at one position have used up the gap.
    pub(super) fn update(&mut self, outline: &[Arrival], list: impl Iterator<Item = Arrival>) -> OrderChange {
        let is_in_order = outline.iter().filter_map(|arrival| self.rank(*arrival)).is_sorted();

        if !is_in_order || self.fill_gaps(outline).is_none() {
            let list: Vec<Arrival> = list.collect();
            self.spread(&list, Rank::BEFORE_ALL, Rank::AFTER_ALL);
        }
        if is_in_order { OrderChange::Kept } else { OrderChange::Reordered }
    }

    /// Returns `None` if a gap is too small.
    fn fill_gaps(&mut self, outline: &[Arrival]) -> Option<()> {
        let mut previous = Rank::BEFORE_ALL;
        let mut first_new = 0;

        for (position, arrival) in outline.iter().enumerate() {
            if let Some(rank) = self.rank(*arrival) {
                self.spread(&outline[first_new..position], previous, rank)?;
                previous = rank;
                first_new = position + 1;
            }
        }
        self.spread(&outline[first_new..], previous, Rank::AFTER_ALL)
    }

    /// Assigns evenly spaced ranks between two others. Returns `None` if there are too few.
    fn spread(&mut self, arrivals: &[Arrival], after: Rank, before: Rank) -> Option<()> {
        let step = (before.0 - after.0) / (arrivals.len() as u64 + 1);
        let ranks = (1..).map(|number| Rank(after.0 + number * step));

        (step > 0).then(|| self.ranks.extend(arrivals.iter().copied().zip(ranks)))
    }
}
