//! Orders a backlog so that the batches of each source are shipped in time order. The order on disk can
//! differ: held batches may be written before older batches that arrive from another node.

use hashbrown::HashMap;

use delivery::RecordHeader;

/// A plan of passes over the log that yields the batches of each source in time order.
pub(super) struct PassPlan {
    /// The pass of each record that is not in the first pass.
    later_passes: HashMap<u64, u32>,
    /// One more than the highest record number in the plan.
    end: u64,
    count: u32,
}

impl PassPlan {
    /// Plans the passes for these batches.
    pub fn plan(mut headers: Vec<RecordHeader>) -> Self {
        let end = headers.iter().map(|entry| entry.record + 1).max().unwrap_or(0);
        headers.sort_unstable_by_key(|entry| (entry.source, entry.time, entry.record));
        let mut later_passes = HashMap::new();
        let mut count = u32::from(!headers.is_empty());
        let mut pass = 0;
        let previous = std::iter::once(None).chain(headers.iter().map(Some));
        for (previous, entry) in previous.zip(&headers) {
            match previous.filter(|previous| previous.source == entry.source) {
                None => pass = 0,
                Some(previous) => pass += u32::from(previous.record > entry.record),
            }
            if pass > 0 {
                later_passes.insert(entry.record, pass);
                count = count.max(pass + 1);
            }
        }
        Self { later_passes, end, count }
    }

    /// Returns the number of passes.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns whether a record belongs to this pass.
    pub fn contains(&self, pass: u32, record: u64) -> bool {
        record < self.end && self.later_passes.get(&record).copied().unwrap_or(0) == pass
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the sources and times in shipping order.
    fn sent(log: &[(u64, i64)]) -> Vec<(u64, i64)> {
        let headers =
            |(record, (source, timestamp))| RecordHeader { source, time: timestamp, record, rows: 1 };
        let passes = PassPlan::plan((0..).zip(log.iter().copied()).map(headers).collect());
        let passes = &passes;
        let in_pass = |pass| {
            (0..).zip(log).filter(move |(record, _)| passes.contains(pass, *record)).map(|(_, entry)| *entry)
        };
        (0..passes.count()).flat_map(in_pass).collect()
    }

    #[test]
    fn out_of_order_batches_are_shipped_in_later_passes() {
        assert_eq!(sent(&[(1, 1), (2, 1), (1, 2)]), [(1, 1), (2, 1), (1, 2)]);
        // An old batch, a held batch, adopted batches and a new batch.
        let log = [(1, 1), (1, 10), (2, 5), (1, 4), (1, 5), (1, 11)];
        assert_eq!(sent(&log), [(1, 1), (2, 5), (1, 4), (1, 5), (1, 10), (1, 11)]);
        assert_eq!(PassPlan::plan(Vec::new()).count(), 0);
    }

    proptest! {
        #[test]
        fn every_batch_is_shipped_once_in_time_order(log in prop::collection::vec((0_u64..3, 0_i64..12), 0..30)) {
            let sent = sent(&log);
            let mut expected = log.clone();
            let mut actual = sent.clone();
            expected.sort_unstable();
            actual.sort_unstable();
            prop_assert_eq!(expected, actual);
            for source in 0..3 {
                prop_assert!(sent.iter().filter(|entry| entry.0 == source).map(|entry| entry.1).is_sorted());
            }
        }
    }
}
