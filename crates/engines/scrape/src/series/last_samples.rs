//! Repeats the last sample of a series in place of one whose timestamp or histogram is rejected. Queries
//! still return that sample, so a scrape without it would give an aggregate a partial sum.

use hashbrown::{HashMap, HashSet};
use model::Histogram;
use model::stale::{STALE_NAN_BITS, is_stale};

use super::appender::Appender;
use super::timestamps::{SampleStamp, fingerprint};

/// Queries return the last sample of a series for this long by default.
const LOOKBACK_MS: i64 = 5 * 60 * 1000;
/// The value of a row that has no sample to repeat.
const NO_SAMPLE: f64 = f64::from_bits(STALE_NAN_BITS);

/// What the stamps of a target lack to repeat its last samples, by row.
#[derive(Default)]
pub(super) struct LastSamples {
    /// The values of the last successful scrape. Empty unless the target keeps all samples.
    values: Vec<f64>,
    /// The histograms that have an explicit timestamp, or all if the target keeps all samples.
    histograms: HashMap<u32, Histogram>,
    /// The rows that have a stamp only because of rejected samples, and still need a staleness marker.
    tracked: HashSet<u32>,
}

impl LastSamples {
    /// Returns whether a row gets a staleness marker although it has a stamp.
    pub(super) fn is_tracked(&self, row: usize) -> bool {
        self.tracked.contains(&(row as u32))
    }

    /// Follows a new layout. `order` lists the previous row of each new row.
    pub(super) fn reorder(&mut self, order: &[u32]) {
        if !self.values.is_empty() {
            self.values = order.iter().map(|row| self.values[*row as usize]).collect();
        }

        let mut previous = std::mem::take(&mut self.histograms);
        self.histograms =
            (0..).zip(order).filter_map(|(row, old_row)| Some((row, previous.remove(old_row)?))).collect();

        if !self.tracked.is_empty() {
            let tracked = (0..).zip(order).filter(|(_, old_row)| self.tracked.contains(*old_row));
            self.tracked = tracked.map(|(row, _)| row).collect();
        }
    }

    /// Returns the memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        let buckets: usize = self.histograms.values().map(Histogram::heap_bytes).sum();
        let tables = self.histograms.allocation_size() + self.tracked.allocation_size();
        size_of::<Self>() + 8 * self.values.capacity() + tables + buckets
    }
}

impl Appender<'_> {
    /// Replaces each rejected sample with the last one of its series, or omits it if queries return none.
    pub(super) fn repeat_last_samples(&mut self) {
        let mut rejected = std::mem::take(&mut self.columns.rejected);
        if rejected.is_empty() {
            return;
        }

        rejected.sort_unstable();
        rejected.dedup();
        self.columns.details.histograms.retain(|(row, _)| rejected.binary_search(row).is_err());

        for &row in &rejected {
            if !self.restore_last_sample(row) {
                self.columns.omitted.push(row);
            }
        }
        self.columns.rejected = rejected;
    }

    /// Writes the last sample of a row into the columns. Returns whether queries still return it.
    fn restore_last_sample(&mut self, row: u32) -> bool {
        let index = row as usize;
        let last = self.target.last_samples.as_deref();
        let histogram = last.and_then(|last| last.histograms.get(&row));

        let explicit = self.target.explicit_stamp(index);
        let Some(stamp) = explicit.or_else(|| self.implicit_stamp(index, histogram)) else { return false };

        self.columns.stamps.resize(self.columns.values.len(), SampleStamp::NONE);
        self.columns.stamps[index] = stamp;

        // Even an omitted histogram must be kept, or the bits of its stamp would pass for a float.
        if let Some(histogram) = histogram {
            self.columns.details.push_histogram(row, histogram.clone());
        }

        let value = f64::from_bits(stamp.bits);
        let is_current = stamp.timestamp >= self.timestamp.saturating_sub(LOOKBACK_MS) && !is_stale(value);
        if is_current {
            self.columns.values[index] = histogram.map_or(value, |histogram| histogram.sum);
        }
        is_current
    }

    /// Returns the last sample of a row that had no explicit timestamp, if it was kept and has not ended.
    fn implicit_stamp(&self, index: usize, histogram: Option<&Histogram>) -> Option<SampleStamp> {
        if !self.target.alive || index >= self.rows {
            return None;
        }

        let value = self.target.last_samples.as_ref()?.values.get(index)?;
        let bits = histogram.map_or(value.to_bits(), fingerprint);
        (!is_stale(*value)).then_some(SampleStamp { timestamp: self.target.last_time.to_millis(), bits })
    }

    /// Returns the rows for [`LastSamples::is_tracked`]. As in Prometheus, only an accepted sample with an
    /// explicit timestamp exempts a series from its staleness marker.
    fn tracked_rows(&self) -> HashSet<u32> {
        if !self.target.alive || self.target.rules.track_timestamps_staleness {
            return HashSet::new();
        }

        let was_tracked = |row: &u32| (*row as usize) < self.rows && self.target.is_tracked(*row as usize);
        let mut rows: HashSet<u32> = self.columns.rejected.iter().copied().filter(was_tracked).collect();

        for extra in &self.columns.extra_samples {
            rows.remove(&extra.row);
        }

        // Vanished rows get their markers later in this commit.
        if let Some(last) = &self.target.last_samples {
            rows.extend(last.tracked.iter().filter(|row| !self.columns.is_seen(**row as usize)));
        }
        rows
    }

    /// Keeps the samples of this scrape for the next one. The rows must not have been reordered yet.
    pub(super) fn store_last_samples(&mut self) {
        let columns = &*self.columns;
        let keeps_all = self.target.keeps_all_samples;
        let is_explicit = |row: u32| columns.stamps.get(row as usize).is_some_and(SampleStamp::is_explicit);

        let kept = columns.details.histograms.iter().filter(|(row, _)| keeps_all || is_explicit(*row));
        let mut last = LastSamples {
            values: if keeps_all { columns.values.clone() } else { Vec::new() },
            histograms: kept.cloned().collect(),
            tracked: self.tracked_rows(),
        };

        for extra in columns.extra_samples.iter().filter(|extra| is_explicit(extra.row)) {
            match &extra.histogram {
                Some(histogram) => last.histograms.insert(extra.row, Histogram::clone(histogram)),
                None => last.histograms.remove(&extra.row),
            };
        }

        // The value of such a row was not forwarded, or is not the latest one.
        let superseded = columns.extra_samples.iter().map(|extra| &extra.row);
        for row in columns.omitted.iter().chain(superseded) {
            if let Some(value) = last.values.get_mut(*row as usize) {
                *value = NO_SAMPLE;
            }
        }

        let is_empty = last.values.is_empty() && last.histograms.is_empty() && last.tracked.is_empty();
        self.target.last_samples = (!is_empty).then(|| Box::new(last));
    }
}
