//! The last timestamps of pushed series, and the baselines of counters. A series can arrive in any batch,
//! more than once, or long after its timestamp, so each has its own entry.

use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use model::stale::is_stale;

use crate::counters::{self, UNKNOWN};
use crate::group_table::GroupTable;
use crate::histogram::{HistogramSum, OptionalHistogram};
use crate::input::Input;
use crate::member::Member;
use crate::open_window::Contributor;
use crate::partial::Sample;
use crate::rejections::RejectedGroup;
use crate::rule::Rule;
use crate::share::MAX_WINDOWS;
use crate::siblings::Divisible;
use crate::stats::{Problem, RuleReport};
use crate::{MIN_RETENTION, retention};

/// The memory of a series, including the spare capacity of the table and its copy while it grows.
const SERIES_BYTES: usize = 192;
/// Samples may be this old, which covers batching and clock skew.
const MIN_AGE_LIMIT: i64 = 60_000;

/// A pushed sample, and the times at which it counts.
pub(crate) struct PushedSample<'a> {
    pub(crate) contributor: Contributor,
    pub(crate) sample: Sample<'a>,
    pub(crate) time: i64,
    /// The period that its increase is divided over, if the series has a previous sample.
    pub(crate) period: Option<Range<i64>>,
}

#[derive(Clone)]
struct PushedSeries {
    /// The timestamp of the last sample.
    time: i64,
    /// The time between the last two samples, or the rule's interval.
    gap: i64,
    /// How much later than it occurred an increase counts: the usual time between samples. The windows of the
    /// real time are often written before the sample arrives.
    lag: i64,
    baseline: f64,
    histogram: OptionalHistogram,
}

/// The pushed series of one rule.
#[derive(Clone, Default)]
pub(crate) struct PushedState {
    /// By the hash of the series.
    series: HashMap<u64, PushedSeries>,
}

impl PushedState {
    pub(crate) fn bytes(&self) -> usize {
        SERIES_BYTES * self.series.len()
    }

    pub(crate) fn contains(&self, series: u64) -> bool {
        self.series.contains_key(&series)
    }

    /// Whether some counter has had no increase yet. It visits all series.
    pub(crate) fn awaits_second_sample(&self) -> bool {
        self.series.values().any(|series| series.lag == 0)
    }

    /// Calls `add` with each matching row. `interval` is the rule's. Returns the groups that lack a rejected
    /// sample, each with the time at which that would count.
    pub(crate) fn read(
        &mut self,
        input: &Input<'_>,
        interval: i64,
        table: &mut GroupTable,
        report: &mut RuleReport,
        mut add: impl FnMut(PushedSample<'_>),
    ) -> Vec<(i64, RejectedGroup)> {
        let mut rejected = Vec::new();
        let now = input.slot.start;
        let max_age = counters::max_gap(interval).max(MIN_AGE_LIMIT);
        let types = input.types();
        let mut admission = input.admission;

        let has_counters = input.rule.has_counters();
        let needs_floats = input.rule.outputs.iter().any(|output| output.needs_floats());

        // The backlog of a counter would fall into one window, and a timestamp in the far future would hide
        // the later samples of any series.
        let accepted_times =
            if has_counters { now - max_age..=now + max_age } else { i64::MIN..=now + MIN_RETENTION };

        for (row, (labels, time, value)) in input.batch.iter().enumerate() {
            if is_stale(value) || !input.rule.aggregates(labels, &types) {
                report.count(Problem::UnknownType, u64::from(input.rule.lacks_type(labels, &types)));
                continue;
            }
            report.matched += 1;
            input.rule.contradiction(labels).into_iter().for_each(|problem| report.count(problem, 1));

            if !accepted_times.contains(&time) {
                report.count(Problem::OldTimestamp, 1);
                continue;
            }

            let counts_at = if has_counters { time.min(now) } else { now };
            let mut period = None;
            let hash = labels.stable_hash();
            let series = match self.series.entry(hash) {
                // A repeated request would count twice, or look like a reset.
                Entry::Occupied(entry) if time <= entry.get().time => continue,
                Entry::Occupied(entry) if !has_counters => {
                    let series = entry.into_mut();
                    series.time = time;
                    series
                }
                Entry::Occupied(entry) => {
                    let series = entry.into_mut();
                    period = series.advance_to(time, interval, input.pause, report);
                    series
                }
                Entry::Vacant(entry) if admission.take_memory(SERIES_BYTES) => entry.insert(PushedSeries {
                    time,
                    gap: interval,
                    lag: 0,
                    baseline: UNKNOWN,
                    histogram: None,
                }),
                Entry::Vacant(_) => {
                    report.count(Problem::Memory, 1);
                    rejected.extend(
                        RejectedGroup::of(input, labels, Problem::Memory).map(|group| (counts_at, group)),
                    );
                    continue;
                }
            };

            let histogram = input.batch.details.as_deref().and_then(|details| details.histogram(row as u32));
            report.count(Problem::Histogram, u64::from(needs_floats && histogram.is_some()));

            let histograms = histogram.map(HistogramSum::new).map(|value| {
                if !has_counters {
                    return (value.cleared(), value);
                }

                let previous = series.histogram.replace(Box::new(value.clone())).map(|previous| *previous);
                (
                    counters::advance_histogram(&mut series.baseline, previous, &value, &mut report.counters),
                    value,
                )
            });
            let sample = match &histograms {
                Some((increase, value)) => Sample::Histogram { value, increase },
                None if !has_counters => Sample::Float { value, increase: 0.0 },
                None => Sample::Float {
                    value,
                    increase: counters::advance(&mut series.baseline, value, &mut report.counters),
                },
            };

            match table.resolve(input, labels, &mut admission) {
                Ok(_) if !input.accepts(value) && histogram.is_none() => {}
                Ok(group) if !has_counters => {
                    // Other nodes may receive other samples of the series.
                    let contributor = Contributor { group, member: None, is_listed: false };
                    add(PushedSample { contributor, sample, time: counts_at, period: None });
                }
                Ok(group) => {
                    table.keep_exemplar(group, input.batch, row);

                    let member = Member { series: hash, observer: input.new_observer };
                    let contributor = Contributor { group, member: Some(member), is_listed: false };
                    add(PushedSample { contributor, sample, time: counts_at, period });
                }
                Err(problem) => {
                    report.count(problem, 1);
                    rejected
                        .extend(RejectedGroup::of(input, labels, problem).map(|group| (counts_at, group)));
                }
            }
        }
        rejected
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.series.retain(|_, series| now.saturating_sub(series.time) <= retention(series.gap));
        self.series.shrink_to(2 * self.series.len());
    }
}

impl Divisible for PushedState {
    fn absorb(&mut self, sibling: Self) {
        for (hash, series) in sibling.series {
            if self.series.get(&hash).is_none_or(|own| own.time < series.time) {
                self.series.insert(hash, series);
            }
        }
    }

    /// The labels of the series are unknown. The copies that a rule does not use expire.
    fn split_off(&mut self, _: &Arc<Rule>) -> Self {
        self.clone()
    }
}

impl PushedSeries {
    /// Records the time of a sample, and returns the period in which its increase counts. Forgets a baseline
    /// that is too old for it. The time of this process's `pause` does not age a baseline.
    fn advance_to(
        &mut self,
        time: i64,
        interval: i64,
        pause: &Range<i64>,
        report: &mut RuleReport,
    ) -> Option<Range<i64>> {
        let paused = (time.min(pause.end) - self.time.max(pause.start)).max(0);
        let gap = time - std::mem::replace(&mut self.time, time);
        let previous_gap = std::mem::replace(&mut self.gap, gap);

        // A single long gap is an outage, and must not delay the series for good.
        let usual_gap = if self.lag == 0 { gap } else { gap.min(previous_gap) };
        let max_lag = retention(interval).min(MAX_WINDOWS * interval);
        report.count(Problem::ShortInterval, u64::from(gap.min(previous_gap) > max_lag));

        if gap - paused > counters::max_gap(previous_gap).min(retention(interval)) {
            self.baseline = UNKNOWN;
            self.histogram = None;
            return None;
        }

        // With a shorter lag, the period would overlap the previous one.
        self.lag = self.lag.max(usual_gap).min(max_lag);
        Some(time - gap + self.lag..time + self.lag)
    }
}
