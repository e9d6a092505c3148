//! The timestamps of each source's unread records, as bounds. The log is in arrival order, which differs from
//! time order after a node adopts a backlog, so the first unread record is not always the oldest.

use hashbrown::HashMap;

/// The maximum number of runs per source. Further runs are merged, which only makes the lower bound less
/// precise.
const MAX_RUNS: usize = 32;

/// Consecutive records of one source.
#[derive(Clone, Copy, Debug)]
struct Run {
    last_record: u64,
    /// No unread record of the run is older.
    oldest: i64,
    newest: i64,
    /// Whether the timestamps ascend, so that reading a record raises `oldest`.
    is_sorted: bool,
}

/// The index of unread records. It takes about 70 bytes per source and 32 per additional run.
#[derive(Default)]
pub(crate) struct DiskIndex {
    sources: HashMap<u64, Vec<Run>>,
    /// Records below this one were read or lost.
    cursor: u64,
}

impl DiskIndex {
    /// Adds a record. Records must be added in the order of the log.
    pub fn push(&mut self, source: u64, record: u64, time: i64) {
        let run = Run { last_record: record, oldest: time, newest: time, is_sorted: true };
        let runs = self.sources.entry(source).or_insert_with(|| Vec::with_capacity(1));
        if let Some(last) = runs.last_mut().filter(|last| last.newest <= time) {
            last.last_record = record;
            last.newest = time;
            return;
        }

        if runs.len() >= MAX_RUNS {
            let merged = runs.drain(..).reduce(|earlier, later| Run {
                last_record: later.last_record,
                oldest: earlier.oldest.min(later.oldest),
                newest: earlier.newest.max(later.newest),
                is_sorted: false,
            });
            runs.extend(merged);
        }
        runs.push(run);
    }

    /// Notes that the log was read up to and including `record`.
    pub fn mark_read(&mut self, source: u64, record: u64, time: i64) {
        self.cursor = record + 1;
        let Some(runs) = self.sources.get_mut(&source) else { return };

        let ends_run = runs.iter().any(|run| run.last_record == record);
        runs.retain(|run| run.last_record > record);
        match runs.first_mut() {
            None => drop(self.sources.remove(&source)),
            Some(run) if run.is_sorted && !ends_run => run.oldest = run.oldest.max(time),
            Some(_) => {}
        }
    }

    /// Returns times whose minimum and maximum bound the timestamps of the unread records of `source`.
    pub fn time_bounds(&self, source: u64) -> impl Iterator<Item = i64> {
        let runs = self.sources.get(&source).into_iter().flatten();
        runs.filter(|run| run.last_record >= self.cursor).flat_map(|run| [run.oldest, run.newest])
    }

    /// Returns the sources that have records.
    pub fn sources(&self) -> impl Iterator<Item = u64> {
        self.sources.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl DiskIndex {
        fn range(&self, source: u64) -> Option<(i64, i64)> {
            self.time_bounds(source).min().zip(self.time_bounds(source).max())
        }
    }

    #[test]
    fn lower_bound_rises_as_sorted_log_is_read() {
        let mut index = DiskIndex::default();
        (0..3).for_each(|record| index.push(7, record, 10 + record as i64));
        assert_eq!(index.range(7), Some((10, 12)));
        index.mark_read(7, 0, 10);
        index.mark_read(7, 1, 11);
        assert_eq!(index.range(7), Some((11, 12)));
        index.mark_read(7, 2, 12);
        assert_eq!((index.range(7), index.sources().count()), (None, 0));
    }

    proptest! {
        /// Some records are skipped, as corrupt ones are.
        #[test]
        fn range_contains_every_unread_record(
            log in prop::collection::vec((0_u64..2, 0_i64..50, prop::bool::weighted(0.9)), 0..300),
        ) {
            let mut index = DiskIndex::default();
            (0..).zip(&log).for_each(|(record, (source, time, _))| index.push(*source, record, *time));
            for (record, (source, time, _)) in log.iter().enumerate().filter(|(_, entry)| entry.2) {
                index.mark_read(*source, record as u64, *time);

                let ranges = [index.range(0), index.range(1)];
                for (source, time, _) in &log[record + 1..] {
                    let range = ranges[*source as usize];
                    prop_assert!(range.is_some_and(|(oldest, newest)| (oldest..=newest).contains(time)));
                }
            }
            prop_assert!(index.sources.values().all(|runs| runs.len() <= MAX_RUNS));
        }
    }
}
