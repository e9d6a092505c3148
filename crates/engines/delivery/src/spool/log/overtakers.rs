//! The records after the read position of a log whose batches never left memory, because they overtook the
//! backlog. Reading skips them, and they do not count as unread.

use std::collections::VecDeque;
use std::ops::Range;

/// Consecutive records, and their rows.
struct Run {
    records: Range<u64>,
    rows: u64,
}

/// Runs in the order of the log. A write adds at most one, and reading removes them.
#[derive(Default)]
pub(super) struct Overtakers(VecDeque<Run>);

impl Overtakers {
    /// Adds the newest record of the log.
    pub fn push(&mut self, record: u64, rows: u64) {
        match self.0.back_mut().filter(|last| last.records.end == record) {
            Some(last) => {
                last.records.end += 1;
                last.rows += rows;
            }
            None => self.0.push_back(Run { records: record..record + 1, rows }),
        }
    }

    /// Returns whether `record` is one of them, and forgets the runs before it.
    pub fn advance_to(&mut self, record: u64) -> bool {
        while self.0.front().is_some_and(|first| first.records.end <= record) {
            self.0.pop_front();
        }
        self.0.front().is_some_and(|first| first.records.contains(&record))
    }

    /// Returns the rows of the runs that lie within `records`.
    pub fn rows_within(&self, records: Range<u64>) -> u64 {
        let is_within = |run: &&Run| records.start <= run.records.start && run.records.end <= records.end;
        self.0.iter().filter(is_within).map(|run| run.rows).sum()
    }
}
