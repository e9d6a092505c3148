//! Drops samples that are older than the latest sample of their series, which receivers would reject.

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use parking_lot::Mutex;

use super::rows::Row;

/// The maximum number of tracked series. Samples of further series are forwarded unchecked.
const MAX_SERIES: usize = 1_000_000;
/// The memory of a tracked series in a half-empty hash table.
const SERIES_BYTES: usize = 64;

/// The latest timestamp of each series and when it was forwarded, keyed by series identity.
#[derive(Default)]
pub(super) struct LatestTimestamps(Mutex<HashMap<u64, (i64, Instant)>>);

impl LatestTimestamps {
    /// Removes the out-of-order rows, calls `on_drop` with each, and returns their number.
    pub fn drop_out_of_order(&self, rows: &mut Vec<Row<'_>>, mut on_drop: impl FnMut(&Row<'_>)) -> usize {
        let (before, now) = (rows.len(), Instant::now());
        let budget = memory::budget();
        let max_series =
            if budget.admits_state() { MAX_SERIES.min(budget.share(16) / SERIES_BYTES) } else { 0 };
        let mut series = self.0.lock();
        rows.retain(|row| {
            if let Some(latest) = series.get_mut(&row.identity) {
                // A dropped row does not refresh the entry, so a timestamp in the far future expires.
                if row.time < latest.0 {
                    on_drop(row);
                    return false;
                }
                *latest = (row.time, now);
            } else if series.len() < max_series {
                series.insert(row.identity, (row.time, now));
            }
            true
        });
        before - rows.len()
    }

    /// Evicts the series that have had no forwarded sample for the duration `max_idle`.
    pub fn sweep(&self, max_idle: Duration) {
        let now = Instant::now();
        self.0.lock().retain(|_, (_, forwarded)| now.saturating_duration_since(*forwarded) < max_idle);
    }
}
