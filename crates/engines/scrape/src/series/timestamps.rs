//! Handles samples with explicit timestamps, and repeated samples. Receivers reject a whole request for one
//! out-of-order or conflicting sample, so such samples are dropped here.

use model::stale::STALE_NAN_BITS;
use model::{Batch, Counts, Histogram};

use super::appender::Appender;
use super::columns::ExtraSample;

/// Timestamps more than this many milliseconds in the future are rejected, like `maxAheadTime` in Prometheus.
const MAX_AHEAD_MS: i64 = 10 * 60 * 1000;
/// Older timestamps are dropped. They come from a wrong unit or an unset clock, whereas exporters for cloud
/// services legitimately lag by days.
pub(super) const MAX_AGE_MS: i64 = 365 * 24 * 60 * 60 * 1000;
/// Older samples are late: Prometheus rejects them by default (`appendableMinValidTime` in
/// `tsdb/head_append.go`), but other receivers accept them.
const LATE_AFTER_MS: i64 = 60 * 60 * 1000;

/// Returns the reason if `timestamp` is out of bounds for a scrape at `now`.
fn out_of_bounds(timestamp: i64, now: i64) -> Option<&'static str> {
    if timestamp > now.saturating_add(MAX_AHEAD_MS) {
        Some("timestamp is more than 10 minutes in the future")
    } else if timestamp < now.saturating_sub(MAX_AGE_MS) {
        Some("timestamp is more than a year in the past; check the target's clock and timestamp unit")
    } else {
        None
    }
}

/// Moves late samples into a batch of their own that precedes the rest, so that a receiver can reject them
/// without rejecting the target's current samples.
pub(super) fn separate_late(batch: Batch) -> impl Iterator<Item = Batch> {
    let late_before = batch.timestamp.saturating_sub(LATE_AFTER_MS);
    let timestamps = batch.timestamps.as_deref().unwrap_or_default();
    let late_count = timestamps.iter().filter(|timestamp| **timestamp < late_before).count();
    if late_count == 0 || late_count == timestamps.len() {
        return [None, Some(batch)].into_iter().flatten();
    }

    let (late, current): (Vec<u32>, Vec<u32>) =
        (0..batch.len() as u32).partition(|row| timestamps[*row as usize] < late_before);
    [Some(without_rows(&batch, &current)), Some(without_rows(&batch, &late))].into_iter().flatten()
}

fn without_rows(batch: &Batch, rows: &[u32]) -> Batch {
    batch.clone().without_rows(rows, batch.layout.without_rows(rows))
}

/// The last sample of a series with an explicit timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SampleStamp {
    /// Milliseconds since the epoch.
    pub(super) timestamp: i64,
    /// Identifies the value; see [`Appender::put_sample`].
    pub(super) bits: u64,
}

impl SampleStamp {
    /// The series has no explicit timestamp. It precedes every sample, so comparisons need no special case.
    pub(super) const NONE: Self = Self { timestamp: i64::MIN, bits: 0 };
    /// The series has had only rejected timestamps.
    pub(super) const REJECTED: Self = Self { timestamp: Self::NONE.timestamp + 1, bits: 0 };

    pub(super) fn is_explicit(&self) -> bool {
        self.timestamp != Self::NONE.timestamp
    }

    /// Returns the explicit timestamp, or else the time of the scrape.
    pub(super) fn timestamp_or(&self, scrape_time: i64) -> i64 {
        if self.is_explicit() { self.timestamp } else { scrape_time }
    }
}

/// Returns a fingerprint of a histogram. Every observation changes the sum or the count.
pub(super) fn fingerprint(histogram: &Histogram) -> u64 {
    let count = match &histogram.counts {
        Counts::Integer { count, .. } => *count,
        Counts::Float { count, .. } => count.to_bits(),
    };
    histogram.sum.to_bits() ^ count.rotate_left(32)
}

impl Appender<'_> {
    /// Handles the first sample of a series in this scrape, if it has an explicit timestamp.
    #[inline(never)]
    pub(super) fn check_timestamp(&mut self, row: u32, bits: u64, timestamp: i64) {
        let index = row as usize;
        let last = self.last_stamp(index);
        let columns = &mut *self.columns;
        columns.stamps.resize(columns.values.len(), SampleStamp::NONE);

        let (counter, reason) = if let Some(reason) = out_of_bounds(timestamp, self.timestamp) {
            (&mut self.counts.out_of_bounds, reason)
        } else if timestamp < last.timestamp {
            (&mut self.counts.out_of_order, "timestamp is out of order")
        } else if timestamp == last.timestamp && bits != last.bits {
            (&mut self.counts.duplicates, "duplicate timestamp with a different value")
        } else {
            columns.stamps[index] = SampleStamp { timestamp, bits };
            // This sample was already forwarded. Repeating it once it is late would only cause rejections.
            if timestamp == last.timestamp && timestamp < self.timestamp.saturating_sub(LATE_AFTER_MS) {
                columns.omitted.push(row);
            }
            return;
        };

        *counter += 1;
        columns.stamps[index] = if last.is_explicit() { last } else { SampleStamp::REJECTED };
        columns.rejected.push(row);
        self.record_dropped(row, reason);
    }

    /// Returns the last timestamp of a row. A known series without an explicit one has the time of the last
    /// scrape, and no value.
    fn last_stamp(&self, index: usize) -> SampleStamp {
        match self.target.explicit_stamp(index) {
            Some(stamp) => stamp,
            None if index < self.rows => {
                SampleStamp { timestamp: self.target.last_time.to_millis(), bits: STALE_NAN_BITS }
            }
            None => SampleStamp::NONE,
        }
    }

    /// Handles an additional sample of a series. As in Prometheus, it is kept only if it has a later
    /// timestamp.
    #[cold]
    pub(super) fn put_repeated_sample(&mut self, row: u32, value: f64, bits: u64, timestamp: Option<i64>) {
        let Some(timestamp) = timestamp else {
            self.counts.duplicates += 1;
            return self.record_repeated(row);
        };
        self.counts.accepted += 1;

        let index = row as usize;
        let columns = &mut *self.columns;
        let first = columns.stamps.get(index).copied().filter(SampleStamp::is_explicit);
        let first =
            first.unwrap_or(SampleStamp { timestamp: self.timestamp, bits: columns.values[index].to_bits() });
        let last = columns.last_extra_stamps.get(&row).copied().unwrap_or(first);

        let (counter, reason) = if let Some(reason) = out_of_bounds(timestamp, self.timestamp) {
            (&mut self.counts.out_of_bounds, reason)
        } else if timestamp < last.timestamp {
            (&mut self.counts.out_of_order, "timestamp is out of order")
        } else if timestamp > last.timestamp {
            let stamp = SampleStamp { timestamp, bits };
            columns.extra_samples.push(ExtraSample { row, stamp, value, histogram: None });
            columns.last_extra_stamps.insert(row, stamp);
            return;
        } else if bits != last.bits {
            (&mut self.counts.duplicates, "exposed with two different values for one timestamp")
        } else {
            return;
        };

        *counter += 1;
        self.record_dropped(row, reason);
    }

    /// Rejects the samples without an explicit timestamp whose series already has a sample at or after the
    /// scrape time.
    pub(super) fn drop_outdated_implicit(&mut self) {
        let Some(previous) = self.target.stamps.take() else { return };
        let now = self.timestamp;

        for (row, last) in
            previous.iter().enumerate().filter(|(_, last)| last.is_explicit() && last.timestamp >= now)
        {
            let columns = &mut *self.columns;
            if columns.is_seen(row) && !columns.stamps.get(row).is_some_and(SampleStamp::is_explicit) {
                columns.stamps.resize(columns.values.len(), SampleStamp::NONE);
                columns.stamps[row] = *last;
                columns.rejected.push(row as u32);
                self.counts.out_of_order += 1;
                self.record_dropped(row as u32, "the series already has a sample with a later timestamp");
            }
        }

        self.target.stamps = Some(previous);
    }
}
