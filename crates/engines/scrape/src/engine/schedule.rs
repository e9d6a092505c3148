//! The schedule of due targets.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A min-heap of due times. Obsolete items stay in the heap and are recognized by their generation.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    heap: BinaryHeap<Reverse<(i64, u64, u64)>>,
}

impl Schedule {
    /// Adds a due time, in milliseconds since the epoch, for a key and generation.
    pub(super) fn add(&mut self, due: i64, key: u64, generation: u64) {
        self.heap.push(Reverse((due, key, generation)));
    }

    /// The earliest instant.
    pub(super) fn next_due(&self) -> Option<i64> {
        self.heap.peek().map(|Reverse((due, ..))| *due)
    }

    /// Removes and returns the earliest key and generation that is due.
    pub(super) fn pop_due(&mut self, now: i64) -> Option<(u64, u64)> {
        self.next_due().filter(|due| *due <= now)?;
        self.heap.pop().map(|Reverse((_, key, generation))| (key, generation))
    }

    /// Removes obsolete items once they are numerous.
    pub(super) fn compact(&mut self, entries: usize, is_valid: impl Fn(u64, u64) -> bool) {
        if self.heap.len() > 2 * entries + 1024 {
            self.heap.retain(|Reverse((_, key, generation))| is_valid(*key, *generation));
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
        schedule.add(30, 3, 0);
        schedule.add(10, 1, 0);
        schedule.add(20, 2, 7);
        assert_eq!(schedule.next_due(), Some(10));
        assert_eq!(schedule.pop_due(9), None);
        assert_eq!(
            [schedule.pop_due(20), schedule.pop_due(20), schedule.pop_due(20)],
            [Some((1, 0)), Some((2, 7)), None]
        );
    }

    #[test]
    fn obsolete_items_do_not_accumulate() {
        let mut schedule = Schedule::default();
        for generation in 0..10_000 {
            schedule.add(5, 1, generation);
            schedule.compact(1, |_, valid| valid == generation);
        }
        assert!(schedule.heap.len() < 1100);
    }
}
