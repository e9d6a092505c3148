//! Compares the positions of label sets in a job's list, without a pass over the list for each change.
//!
//! Each label set has a rank, and ranks increase along the list. They are far apart, so that a new label set
//! fits between its neighbors.

use std::sync::atomic::{AtomicU64, Ordering};

const BEFORE_ALL: u64 = 0;
const AFTER_ALL: u64 = u64::MAX;

/// Increases with the position in the list.
#[derive(Default)]
pub(super) struct Rank(AtomicU64);

impl Rank {
    /// Returns `None` for a new label set.
    pub(super) fn get(&self) -> Option<u64> {
        let rank = self.0.load(Ordering::Relaxed);
        (rank != BEFORE_ALL).then_some(rank)
    }
}

/// Whether the label sets that stayed in the list have kept their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderChange {
    Kept,
    Reordered,
}

/// Ranks the new label sets of a [`model::ListCache::outline`]. The whole `list` is read only after a
/// reordering, or when dozens of insertions at one position have used up the gap.
pub(super) fn update_ranks<'a>(outline: &[&Rank], list: impl Iterator<Item = &'a Rank>) -> OrderChange {
    let is_in_order = outline.iter().filter_map(|rank| rank.get()).is_sorted();

    if !is_in_order || fill_gaps(outline).is_none() {
        spread(&Vec::from_iter(list), BEFORE_ALL, AFTER_ALL);
    }
    if is_in_order { OrderChange::Kept } else { OrderChange::Reordered }
}

/// Returns `None` if a gap is too small.
fn fill_gaps(outline: &[&Rank]) -> Option<()> {
    let mut previous = BEFORE_ALL;
    let mut first_new = 0;

    for (position, rank) in outline.iter().enumerate() {
        if let Some(rank) = rank.get() {
            spread(&outline[first_new..position], previous, rank)?;
            previous = rank;
            first_new = position + 1;
        }
    }
    spread(&outline[first_new..], previous, AFTER_ALL)
}

/// Assigns evenly spaced ranks between two others. Returns `None` if there are too few.
fn spread(ranks: &[&Rank], after: u64, before: u64) -> Option<()> {
    let step = (before - after) / (ranks.len() as u64 + 1);
    if step == 0 {
        return None;
    }

    for (rank, number) in ranks.iter().zip(1_u64..) {
        rank.0.store(after + number * step, Ordering::Relaxed);
    }
    Some(())
}
