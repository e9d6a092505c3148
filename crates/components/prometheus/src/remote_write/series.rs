//! Counts active series and appended samples for Alloy's dashboards.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use model::{Chunk, Layout};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge, Registry};

/// The minimum table size that triggers a sweep on insert.
const MIN_SWEEP_SIZE: usize = 1024;

/// Tracks received chunks for as long as their source holds them: the layouts of scraped targets, and
/// recently pushed series.
pub(super) struct ActiveSeries {
    gauge: IntGauge,
    appended: IntCounter,
    table: Mutex<ChunkTable>,
}

#[derive(Default)]
struct ChunkTable {
    chunks: HashMap<u64, Weak<Chunk>>,
    sweep_at: usize,
}

impl ActiveSeries {
    /// Registers the metrics.
    ///
    /// # Errors
    /// A metric is already registered.
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let help = "Number of active series; in Alloy, the number of series in the write-ahead log.";
        let gauge = IntGauge::new("prometheus_remote_write_wal_storage_active_series", help)?;
        registry.register(Box::new(gauge.clone()))?;
        let help = "Total number of samples received; in Alloy, those appended to the write-ahead log.";
        let appended = IntCounter::new("prometheus_remote_write_wal_samples_appended_total", help)?;
        registry.register(Box::new(appended.clone()))?;
        Ok(Self { gauge, appended, table: Mutex::default() })
    }

    /// Records the series of a batch. Each known chunk costs one lookup.
    pub(super) fn record(&self, layout: &Layout) {
        self.appended.inc_by(layout.len() as u64);
        let mut table = self.table.lock();
        for chunk in layout.chunks() {
            if table.chunks.contains_key(&chunk.id()) {
                continue;
            }
            if table.chunks.len() >= table.sweep_at.max(MIN_SWEEP_SIZE) {
                table.sweep();
                table.sweep_at = 2 * table.chunks.len();
            }
            table.chunks.insert(chunk.id(), Arc::downgrade(chunk));
        }
    }

    /// Updates the gauge.
    pub(super) fn update_gauge(&self) {
        let series = self.table.lock().sweep();
        self.gauge.set(i64::try_from(series).unwrap_or(i64::MAX));
    }
}

impl ChunkTable {
    /// Removes dropped chunks, and returns the number of series in the others.
    fn sweep(&mut self) -> usize {
        let mut series = 0;
        self.chunks.retain(|_, chunk| {
            let len = chunk.upgrade().map_or(0, |chunk| chunk.len());
            series += len;
            len > 0
        });
        series
    }
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;

    use super::*;

    #[test]
    fn series_are_counted_once_while_source_holds_them() {
        let active = ActiveSeries::register(&Registry::new()).unwrap();
        let layout = |from: usize| {
            let mut builder = LayoutBuilder::default();
            (from..from + 600)
                .for_each(|i| builder.push([("__name__", format!("m{i}").as_str())].into_iter()).unwrap());
            builder.finish()
        };
        let gauge_value = |active: &ActiveSeries| {
            active.update_gauge();
            active.gauge.get()
        };
        let (first, second) = (layout(0), layout(1000));
        for _ in 0..3 {
            active.record(&first);
            active.record(&second);
        }
        assert_eq!(gauge_value(&active), 1200);
        assert_eq!(active.appended.get(), 3600);
        drop(second);
        assert_eq!(gauge_value(&active), 600);
        (0..3 * MIN_SWEEP_SIZE).for_each(|from| active.record(&layout(from)));
        assert!(active.table.lock().chunks.len() <= MIN_SWEEP_SIZE + 3);
    }
}
