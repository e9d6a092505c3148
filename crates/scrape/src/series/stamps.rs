//! Samples whose time is not simply that of their scrape, and those that come more than once. Receivers
//! refuse a whole request for one sample that goes back in its series' time or changes what was told of it,
//! so such samples are dropped here.

use model::{Batch, Counts, Histogram};

use super::appender::Appender;
use super::columns::Extra;

/// Timestamps that are further in the future than this are refused, in milliseconds (Prometheus:
/// `maxAheadTime`).
const MAX_AHEAD_MS: i64 = 10 * 60 * 1000;
/// Older timestamps are dropped. They come from a wrong unit or an unset clock, whereas exporters for cloud
/// services legitimately lag by days.
pub(super) const MAX_AGE_MS: i64 = 365 * 24 * 60 * 60 * 1000;
/// Older samples are late: Prometheus rejects them by default (`appendableMinValidTime` in
/// `tsdb/head_append.go`), but other receivers accept them.
const LATE_AFTER_MS: i64 = 60 * 60 * 1000;

/// Why `timestamp` is not acceptable in a scrape at `now`, if it is not.
fn out_of_bounds(timestamp: i64, now: i64) -> Option<&'static str> {
    if timestamp > now.saturating_add(MAX_AHEAD_MS) {
        Some("its timestamp is more than 10 minutes in the future")
    } else if timestamp < now.saturating_sub(MAX_AGE_MS) {
        Some("its timestamp is more than a year in the past; check the target's clock and timestamp unit")
    } else {
        None
    }
}

/// Moves late samples into a batch of their own that precedes the rest, so that a receiver can reject them
/// without rejecting the target's current samples.
pub(super) fn separate_late(batch: Batch) -> impl Iterator<Item = Batch> {
    let is_late = |timestamp: &i64| *timestamp < batch.timestamp.saturating_sub(LATE_AFTER_MS);
    let timestamps = batch.timestamps.as_deref().unwrap_or_default();
    if !timestamps.iter().any(is_late) || timestamps.iter().all(is_late) {
        return [None, Some(batch)].into_iter().flatten();
    }
    let (late, current): (Vec<u32>, Vec<u32>) =
        (0..batch.len() as u32).partition(|row| is_late(&timestamps[*row as usize]));
    let without = |rows: &[u32]| Some(batch.clone().without(rows, batch.layout.without(rows)));
    [without(&current), without(&late)].into_iter().flatten()
}

/// The last sample of a series to which the target gave a timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    /// Milliseconds since the epoch.
    pub(super) at: i64,
    /// What tells its value from others: see [`Appender::put`].
    pub(super) bits: u64,
}

impl Stamp {
    /// The target gave none.
    pub(super) const NONE: Self = Self { at: i64::MIN, bits: 0 };
    /// It gave one that was refused, and none before.
    pub(super) const REFUSED: Self = Self { at: i64::MIN + 1, bits: 0 };

    pub(super) fn is_given(&self) -> bool {
        self.at != i64::MIN
    }
}

/// What tells a histogram from another one of its series: whatever is observed changes the sum or the count.
pub(super) fn bits_of(histogram: &Histogram) -> u64 {
    let count = match &histogram.counts {
        Counts::Integer { count, .. } => *count,
        Counts::Float { count, .. } => count.to_bits(),
    };
    histogram.sum.to_bits() ^ count.rotate_left(32)
}

impl Appender<'_> {
    /// A sample with a timestamp of its own, the first of its series in this scrape.
    #[cold]
    pub(super) fn stamp(&mut self, row: u32, bits: u64, timestamp: i64) {
        let at = row as usize;
        let last = self.last_stamp(at);
        let columns = &mut *self.columns;
        columns.stamps.resize(columns.values.len(), Stamp::NONE);
        let (counter, why) = if let Some(why) = out_of_bounds(timestamp, self.timestamp) {
            (&mut self.counts.out_of_bounds, why)
        } else if timestamp < last.at {
            (&mut self.counts.out_of_order, "its timestamp is before that of its last sample")
        } else if timestamp == last.at && bits != last.bits {
            (&mut self.counts.duplicates, "it has another value than before and the same timestamp")
        } else {
            columns.stamps[at] = Stamp { at: timestamp, bits };
            // This sample was already forwarded. Repeating it once it is late would only cause rejections.
            if timestamp == last.at && timestamp < self.timestamp.saturating_sub(LATE_AFTER_MS) {
                columns.omitted.push(row);
            }
            return;
        };
        *counter += 1;
        columns.stamps[at] = if last.is_given() { last } else { Stamp::REFUSED };
        columns.omitted.push(row);
        self.note_bad(row, why);
    }

    /// The last sample of a row that had a timestamp of its own. A series that is known and had none was told
    /// of at the time of a scrape.
    fn last_stamp(&self, at: usize) -> Stamp {
        let given =
            self.target.stamps.as_ref().and_then(|stamps| stamps.get(at)).copied().filter(Stamp::is_given);
        let scraped =
            || if at < self.rows { Stamp { at: self.target.last_time, bits: 0 } } else { Stamp::NONE };
        given.unwrap_or_else(scraped)
    }

    /// A further sample of a series. As in Prometheus the first one counts, unless the target gives a later
    /// time.
    #[cold]
    pub(super) fn again(&mut self, row: u32, value: f64, bits: u64, timestamp: Option<i64>) {
        self.columns.families.stay(self.next);
        let Some(timestamp) = timestamp else {
            self.counts.duplicates += 1;
            return self.note_bad(row, "the target exposes it more than once");
        };
        self.counts.taken += 1;
        let at = row as usize;
        let columns = &mut *self.columns;
        let first = columns.stamps.get(at).copied().filter(Stamp::is_given);
        let first = first.unwrap_or(Stamp { at: self.timestamp, bits: columns.values[at].to_bits() });
        let last = columns.last.get(&row).copied().unwrap_or(first);
        let (counter, why) = if let Some(why) = out_of_bounds(timestamp, self.timestamp) {
            (&mut self.counts.out_of_bounds, why)
        } else if timestamp < last.at {
            (&mut self.counts.out_of_order, "its timestamp is before that of its last sample")
        } else if timestamp > last.at {
            let stamp = Stamp { at: timestamp, bits };
            columns.extras.push(Extra { row, stamp, value, histogram: None });
            columns.last.insert(row, stamp);
            return;
        } else if bits != last.bits {
            (&mut self.counts.duplicates, "the target exposes it with two values of one timestamp")
        } else {
            return;
        };
        *counter += 1;
        self.note_bad(row, why);
    }

    /// Samples without a timestamp are of the time of the scrape: those whose series has had a later one are
    /// dropped.
    pub(super) fn judge_unstamped(&mut self) {
        let Some(before) = self.target.stamps.take() else { return };
        let now = self.timestamp;
        for (row, last) in before.iter().enumerate().filter(|(_, last)| last.is_given() && last.at >= now) {
            let columns = &mut *self.columns;
            if columns.is_seen(row) && !columns.stamps.get(row).is_some_and(Stamp::is_given) {
                columns.stamps.resize(columns.values.len(), Stamp::NONE);
                columns.stamps[row] = *last;
                columns.omitted.push(row as u32);
                self.counts.out_of_order += 1;
                self.note_bad(row as u32, "it has had a later timestamp before");
            }
        }
        self.target.stamps = Some(before);
    }
}
