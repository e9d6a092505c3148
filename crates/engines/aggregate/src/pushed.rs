//! The baselines of pushed counters. A series can arrive in any batch, more than once, or long after its
//! timestamp, so each has its own entry.

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use model::stale::is_stale;

use crate::counters::{self, StartTimes, UNKNOWN};
use crate::group_table::GroupTable;
use crate::histogram::{HistogramSum, OptionalHistogram};
use crate::input::Input;
use crate::partial::Sample;
use crate::retention;
use crate::stats::{Problem, RuleReport};

/// The memory of a series, including the spare capacity of the table and its copy while it grows.
const SERIES_BYTES: usize = 160;
/// Samples may be this old, which covers batching and clock skew.
const MIN_AGE_LIMIT: i64 = 60_000;

struct PushedSeries {
    /// The timestamp of the last sample.
    time: i64,
    /// The time between the last two samples, or the rule's interval.
    gap: i64,
    baseline: f64,
    histogram: OptionalHistogram,
}

/// The pushed series of one rule, by their hashes.
#[derive(Default)]
pub(crate) struct PushedCounters(HashMap<u64, PushedSeries>);

impl PushedCounters {
    pub(crate) fn bytes(&self) -> usize {
        SERIES_BYTES * self.0.len()
    }

    /// Calls `add` with the time, the group and the sample of each matching row. `interval` is the rule's.
    pub(crate) fn read(
        &mut self,
        input: &Input<'_>,
        interval: i64,
        table: &mut GroupTable,
        report: &mut RuleReport,
        mut add: impl FnMut(i64, u32, Sample<'_>),
    ) {
        let now = input.slot.start;
        let max_age = counters::max_gap(interval).max(MIN_AGE_LIMIT);
        let earliest_start = input.uncounted_after.unwrap_or(0).max(now - max_age);
        let types = input.types();
        let starts = StartTimes::new(input.batch);
        let mut admission = input.admission;

        for (row, (labels, time, value)) in input.batch.iter().enumerate() {
            if is_stale(value) || !input.rule.aggregates(labels, &types) {
                report.count(Problem::UnknownType, u64::from(input.rule.lacks_type(labels, &types)));
                continue;
            }
            report.matched += 1;
            input.rule.contradiction(labels).into_iter().for_each(|problem| report.count(problem, 1));

            // The backlog of a sender would otherwise fall into one window.
            if !(now - max_age..=now + max_age).contains(&time) {
                report.count(Problem::OldTimestamp, 1);
                continue;
            }

            let series = match self.0.entry(labels.stable_hash()) {
                // A repeated request would look like a reset.
                Entry::Occupied(entry) if time <= entry.get().time => continue,
                Entry::Occupied(entry) => entry.into_mut().advance_to(time, interval, report),
                Entry::Vacant(entry) if admission.take_memory(SERIES_BYTES) => {
                    let baseline = input.first_baseline(row, &starts, earliest_start, &mut report.counters);
                    entry.insert(PushedSeries { time, gap: interval, baseline, histogram: None })
                }
                Entry::Vacant(_) => {
                    report.count(Problem::Memory, 1);
                    continue;
                }
            };

            let histogram = input.batch.details.as_deref().and_then(|details| details.histogram(row as u32));
            let histograms = histogram.map(HistogramSum::new).map(|value| {
                let previous = series.histogram.replace(Box::new(value.clone())).map(|previous| *previous);
                (
                    counters::advance_histogram(&mut series.baseline, previous, &value, &mut report.counters),
                    value,
                )
            });
            let sample = match &histograms {
                Some((increase, value)) => Sample::Histogram { value, increase },
                None => Sample::Float {
                    value,
                    increase: counters::advance(&mut series.baseline, value, &mut report.counters),
                },
            };

            match table.resolve(input, labels, &mut admission) {
                Ok(_) if value.is_nan() && histogram.is_none() => {}
                Ok(group) => {
                    table.keep_exemplar(group, input.batch, row);
                    add(time.min(now), group, sample);
                }
                Err(problem) => report.count(problem, 1),
            }
        }
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.0.retain(|_, series| now - series.time <= retention(series.gap));
        self.0.shrink_to(2 * self.0.len());
    }
}

impl PushedSeries {
    /// Records the time of a sample, and forgets a baseline that is too old for it.
    fn advance_to(&mut self, time: i64, interval: i64, report: &mut RuleReport) -> &mut Self {
        let gap = time - std::mem::replace(&mut self.time, time);
        if gap > counters::max_gap(self.gap).min(retention(interval)) {
            self.baseline = UNKNOWN;
            self.histogram = None;
        }

        report.count(Problem::ShortInterval, u64::from(gap.min(self.gap) > interval + interval / 4));
        self.gap = gap;
        self
    }
}
