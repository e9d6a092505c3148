//! Decides when the items that remain after a spike are copied (docs/development/design/memory.md).
//!
//! They are scattered over the pages of the heap. The allocator can neither return such a page nor use it for
//! blocks of another size. Copies fill some pages and vacate the others.

use crate::{Budget, CachePolicy};

/// A collection has shrunk once it has lost its peak length divided by this.
const MIN_LOSS_DIVISOR: usize = 4;
/// It is still shrinking if it has lost more than its length divided by this since the last check.
const SETTLED_DIVISOR: usize = 32;
/// The usage that copies may reach if none fits into a used page, in percent of the limit.
const MAX_COPYING_PERCENT: u8 = 95;

/// Detects that a collection has shrunk.
#[derive(Debug, Default)]
pub struct Shrinkage {
    peak_len: usize,
    len: usize,
    checked_len: usize,
}

impl Shrinkage {
    /// Records the current number of items.
    pub fn record(&mut self, len: usize) {
        self.len = len;
        self.peak_len = self.peak_len.max(len);
    }

    /// Returns how many items the collection has lost since its peak, or 0 if that is less than a quarter.
    pub fn lost_items(&self) -> usize {
        let lost = self.peak_len - self.len;
        if lost * MIN_LOSS_DIVISOR >= self.peak_len { lost } else { 0 }
    }

    /// Returns whether the collection has shrunk, but hardly since the previous call.
    pub fn check_ended(&mut self) -> bool {
        let recent_loss = std::mem::replace(&mut self.checked_len, self.len).saturating_sub(self.len);
        self.lost_items() > 0 && recent_loss <= self.len / SETTLED_DIVISOR
    }

    /// Makes the current length the peak.
    pub fn reset(&mut self) {
        self.peak_len = self.len;
    }
}

impl Budget {
    /// Returns whether scattered items of `bytes` in total should be copied now. That is only worth its CPU
    /// time once the usage restricts the caches, and it must not endanger the limit.
    pub fn admits_compaction(&self, bytes: usize) -> bool {
        self.cache_policy() != CachePolicy::Grow
            && self.used().saturating_add(bytes) <= self.percent(MAX_COPYING_PERCENT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinkage_ends_once_a_quarter_is_lost_and_the_length_is_stable() {
        let mut shrinkage = Shrinkage::default();

        for (len, has_ended) in [(1000, false), (800, false), (800, false), (400, false), (395, true)] {
            shrinkage.record(len);
            assert_eq!(shrinkage.check_ended(), has_ended, "at {len}");
        }
        assert_eq!(shrinkage.lost_items(), 605);

        shrinkage.reset();
        assert!(!shrinkage.check_ended());
    }

    #[test]
    fn compaction_needs_a_shortage_and_memory_for_all_copies() {
        let budget = Budget::new(100);

        for (used, is_admitted) in [(59, false), (60, true), (85, true), (86, false)] {
            budget.observe(used);
            assert_eq!(budget.admits_compaction(10), is_admitted, "at {used}%");
        }
    }
}
