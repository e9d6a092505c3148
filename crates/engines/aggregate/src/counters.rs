//! Computes the increases of counters. Without evidence for an increase, there is none.

use std::cell::OnceCell;

use hashbrown::HashMap;
use model::labels::{METRIC_NAME, hash_pairs};
use model::{Batch, RowFinder, SeriesRef, Slot};

use crate::histogram::HistogramSum;
use crate::stats::CounterEvents;

/// The baseline of a counter whose previous value is unknown.
pub(crate) const UNKNOWN: f64 = f64::NAN;
/// The lower bound of [`max_gap`], which covers the restart of a node.
const MIN_GAP: i64 = 15_000;

/// Returns the age up to which a baseline is used if its counter may have been counted elsewhere since.
pub(crate) fn max_gap(interval: i64) -> i64 {
    MIN_GAP.max(interval.saturating_mul(3))
}

/// Returns whether a scrape was due between the time `since` and a slot.
pub(crate) fn has_missed_scrapes(since: i64, slot: Slot) -> bool {
    slot.interval > 0 && slot.start - since > slot.interval + slot.interval / 2
}

/// Stores a counter's value as its baseline, and returns the increase. A lower value is a reset.
#[inline]
pub(crate) fn advance(baseline: &mut f64, value: f64, events: &mut CounterEvents) -> f64 {
    if !value.is_finite() {
        *baseline = UNKNOWN;
        return 0.0;
    }

    let previous = std::mem::replace(baseline, value);
    if value >= previous {
        value - previous
    } else if previous.is_nan() {
        events.skipped_first_values += 1;
        0.0
    } else {
        events.resets += 1;
        value.max(0.0)
    }
}

/// Returns the increase of a native histogram. A float `baseline` of zero means that it has just started.
pub(crate) fn advance_histogram(
    baseline: &mut f64,
    previous: Option<HistogramSum>,
    value: &HistogramSum,
    events: &mut CounterEvents,
) -> HistogramSum {
    let has_started = std::mem::replace(baseline, UNKNOWN) == 0.0;

    let increase = match previous {
        Some(previous) => {
            events.resets += u64::from(value.count() < previous.count());
            value.increase_since(previous)
        }
        None if has_started => value.clone(),
        None => {
            events.skipped_first_values += 1;
            value.cleared()
        }
    };
    increase.with_finite_sum()
}

/// The times at which the counters of a batch were created.
pub(crate) struct StartTimes<'a> {
    batch: &'a Batch,
    rows: RowFinder<'a>,
    /// The values of the `_created` series, by [`counter_hash`].
    exposed: OnceCell<HashMap<u64, i64>>,
}

impl<'a> StartTimes<'a> {
    pub(crate) fn new(batch: &'a Batch) -> Self {
        Self { batch, rows: RowFinder::new(&batch.layout), exposed: OnceCell::new() }
    }

    pub(crate) fn of(&self, row: usize) -> Option<i64> {
        self.batch.details.as_deref().and_then(|details| details.created(row as u32)).or_else(|| {
            let exposed = self.exposed.get_or_init(|| self.collect_exposed());
            if exposed.is_empty() { None } else { exposed.get(&counter_hash(self.rows.series(row))).copied() }
        })
    }

    fn collect_exposed(&self) -> HashMap<u64, i64> {
        let created = self.batch.iter().filter(|(series, ..)| series.metric_name().ends_with("_created"));
        created.map(|(series, _, seconds)| (counter_hash(series), (seconds * 1000.0) as i64)).collect()
    }
}

/// Returns a hash that a counter, histogram or summary shares with its `_created` series.
fn counter_hash(series: SeriesRef<'_>) -> u64 {
    let metric = series.metric_name();
    let suffixes = ["_created", "_total", "_bucket", "_sum", "_count"];
    let family = suffixes.into_iter().find_map(|suffix| metric.strip_suffix(suffix)).unwrap_or(metric);

    let labels = series.iter().filter(|(name, _)| *name != "le");
    hash_pairs(labels.map(|(name, value)| (name, if name == METRIC_NAME { family } else { value })))
}
