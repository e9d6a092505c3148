//! The schedule of due targets.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::engine::ids::Generation;
use crate::identity::TargetId;

/// A min-heap of due times. Obsolete items stay in the heap and are recognized by their generation.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    heap: BinaryHeap<Reverse<(i64, TargetId, Generation)>>,
}

impl Schedule {
    /// Adds a due time, in milliseconds since the epoch, for a target and generation.
    pub(super) fn add(&mut self, due: i64, target: TargetId, generation: Generation) {
        self.heap.push(Reverse((due, target, generation)));
    }

    /// The earliest instant.
    pub(super) fn next_due(&self) -> Option<i64> {
        self.heap.peek().map(|Reverse((due, ..))| *due)
    }

    /// Removes and returns the earliest target and generation that is due.
    pub(super) fn pop_due(&mut self, now: i64) -> Option<(TargetId, Generation)> {
        self.next_due().filter(|due| *due <= now)?;
        self.heap.pop().map(|Reverse((_, target, generation))| (target, generation))
    }

    /// Removes obsolete items once they are numerous.
    pub(super) fn compact(&mut self, entries: usize, is_valid: impl Fn(TargetId, Generation) -> bool) {
        if self.heap.len() > 2 * entries + 1024 {
            self.heap.retain(|Reverse((_, target, generation))| is_valid(*target, *generation));
        }
    }

    pub(super) fn clear(&mut self) {
        self.heap.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn due_items_pop_in_order_and_never_early() {
        let mut schedule = Schedule::default();
        let first = Generation::default();
        let second = Generation::default().advance();
        schedule.add(30, TargetId(3), first);
        schedule.add(10, TargetId(1), first);
        schedule.add(20, TargetId(2), second);
        assert_eq!(schedule.next_due(), Some(10));
        assert_eq!(schedule.pop_due(9), None);
        assert_eq!(
            [schedule.pop_due(20), schedule.pop_due(20), schedule.pop_due(20)],
            [Some((TargetId(1), first)), Some((TargetId(2), second)), None]
        );
    }

    #[test]
    fn obsolete_items_do_not_accumulate() {
        let mut schedule = Schedule::default();
        let mut generations = Generation::default();
        for _ in 0..10_000 {
            let generation = generations.advance();
            schedule.add(5, TargetId(1), generation);
            schedule.compact(1, |_, valid| valid == generation);
        }
        assert!(schedule.heap.len() < 1100);
    }
}
