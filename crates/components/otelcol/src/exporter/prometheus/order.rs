//! Drops data points that are older than the latest point of their series, which receivers would reject.

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use parking_lot::Mutex;

use super::point::Point;

/// The maximum number of tracked series, of which a histogram is one. Further series are forwarded unchecked.
const MAX_SERIES: usize = 1_000_000;
/// The memory of a tracked series in a half-empty hash table.
const SERIES_BYTES: usize = 64;

/// The latest timestamp of each series and when it was forwarded, keyed by series identity.
#[derive(Default)]
pub(super) struct LatestTimestamps(Mutex<HashMap<u64, (i64, Instant)>>);

impl LatestTimestamps {
    /// Removes the out-of-order points, and calls `on_drop` with each.
    pub fn drop_out_of_order(&self, points: &mut Vec<Point<'_>>, mut on_drop: impl FnMut(&Point<'_>)) {
        let now = Instant::now();
        let budget = memory::budget();
        let max_series =
            if budget.admits_state() { MAX_SERIES.min(budget.share(16) / SERIES_BYTES) } else { 0 };
        let mut series = self.0.lock();
        points.retain(|point| {
            if let Some(latest) = series.get_mut(&point.identity) {
                // A dropped point does not refresh the entry, so a timestamp in the far future expires.
                if point.time < latest.0 {
                    on_drop(point);
                    return false;
                }
                *latest = (point.time, now);
            } else if series.len() < max_series {
                series.insert(point.identity, (point.time, now));
            }
            true
        });
    }

    /// Evicts the series that have had no forwarded sample for the duration `max_idle`.
    pub fn sweep(&self, max_idle: Duration) {
        let now = Instant::now();
        self.0.lock().retain(|_, (_, forwarded)| now.saturating_duration_since(*forwarded) < max_idle);
    }
}
