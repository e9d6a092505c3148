//! A database for the samples of any configuration, in which a test looks up the series of `up`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use loadtest::receiver::wire::{self, RequestCounts};
use loadtest::receiver::{WriteHandler, WriteRejection};
use model::Labels;
use parking_lot::Mutex;

/// A timestamp, and whether the sample is a staleness marker.
type StoredSample = (i64, bool);

/// The samples of each series. As in Prometheus, one that is out of order is not stored.
#[derive(Debug, Default)]
pub struct StoredSeries {
    /// What the next node that starts or reloads runs.
    pub config: Mutex<String>,
    series: Mutex<BTreeMap<Labels, Vec<StoredSample>>>,
    rejected: AtomicUsize,
}

impl StoredSeries {
    /// Returns the samples of each series of `up`.
    pub fn up(&self) -> BTreeMap<Labels, Vec<StoredSample>> {
        let mut series = self.series.lock().clone();
        series.retain(|labels, _| labels.get("__name__") == Some("up"));
        series
    }

    /// Evaluates `count(up)` as Prometheus does.
    pub fn count_up(&self, time: i64) -> usize {
        let is_live = |samples: &&Vec<StoredSample>| {
            let latest = samples.iter().rfind(|(timestamp, _)| *timestamp <= time);
            latest.is_some_and(|(timestamp, is_marker)| !is_marker && time - timestamp < 300_000)
        };
        self.up().values().filter(is_live).count()
    }

    /// Returns the number of samples that were out of order.
    pub fn rejected(&self) -> usize {
        self.rejected.load(Relaxed)
    }
}

impl WriteHandler for StoredSeries {
    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        let mut all = self.series.lock();

        for series in wire::series(request).map(Result::unwrap) {
            let stored = all.entry(series.labels().map(Result::unwrap).collect()).or_default();

            for sample in series.samples().map(Result::unwrap) {
                let sample = (sample.ts_ms, f64::from_bits(sample.bits).is_nan());
                match stored.last() {
                    Some(last) if *last == sample => {}
                    Some(last) if last.0 >= sample.0 => drop(self.rejected.fetch_add(1, Relaxed)),
                    _ => stored.push(sample),
                }
            }
        }
        Ok(wire::count(request)?)
    }
}
