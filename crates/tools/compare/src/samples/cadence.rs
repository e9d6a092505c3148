//! Compares how many samples a series has, and how often they were taken.

use std::collections::HashMap;
use std::time::Duration;

use super::Outcome;
use super::history::Timeline;
use crate::capture::Phase;
use crate::record::Record;
use crate::time::UnixNanos;

/// How much later one agent may deliver its last sample of a series, because agents batch differently.
const MAX_DELIVERY_DELAY: Duration = Duration::from_secs(60);
/// The factor from which intervals or counts differ. It allows for scrapes that a busy machine skips.
const TOLERATED_RATIO: f64 = 1.25;
/// The further difference between counts that is allowed, one sample for each end of the compared period.
const TOLERATED_SAMPLES: f64 = 2.0;
/// The relative deviation of a gap between two samples that still counts as regular.
const JITTER: f64 = 0.02;
/// The number of regular gaps that establish an interval. A series can be absent from some scrapes, so one
/// gap is enough only for `up`.
const MIN_REGULAR_GAPS: usize = 3;

/// Compares samples that both agents received. Each one from the observation needs its counterpart.
pub fn compare_pushed([first, second]: [Timeline<'_>; 2]) -> Outcome {
    let missing = [missing_samples(first, second), missing_samples(second, first)];
    if missing == [0, 0] {
        return Outcome::Equal;
    }

    let describe = |timeline: Timeline<'_>, extra: usize| match extra {
        0 => timeline.len().to_string(),
        _ => format!("{}, {extra} without a counterpart", timeline.len()),
    };
    Outcome::Different([describe(first, missing[0]), describe(second, missing[1])])
}

/// Counts the observed samples of `timeline` that `other` lacks.
fn missing_samples(timeline: Timeline<'_>, other: Timeline<'_>) -> usize {
    let mut available: HashMap<UnixNanos, usize> = HashMap::new();
    for sample in other {
        *available.entry(sample.time).or_default() += 1;
    }

    let mut missing = 0;
    for sample in timeline.iter().filter(|sample| sample.phase == Phase::Observation) {
        match available.get_mut(&sample.time) {
            Some(count @ 1..) => *count -= 1,
            _ => missing += 1,
        }
    }
    missing
}

/// Compares samples that each agent took on its own schedule.
pub fn compare_periodic(record: &Record, timelines: [Timeline<'_>; 2]) -> Outcome {
    let [first, second] = timelines;
    let min_gaps = if record.name == "up" { 1 } else { MIN_REGULAR_GAPS };
    let intervals = timelines.map(|timeline| regular_interval(timeline, min_gaps));

    let intervals_differ = match intervals {
        [Some(first), Some(second)] => exceeds_ratio(first.as_secs_f64(), second.as_secs_f64(), 0.0),
        _ => false,
    };
    let first_count = comparable_samples(first, second) as f64;
    let second_count = comparable_samples(second, first) as f64;

    if intervals_differ || exceeds_ratio(first_count, second_count, TOLERATED_SAMPLES) {
        Outcome::Different(timelines.map(describe))
    } else if first.len() > 1 && second.len() > 1 {
        Outcome::Equal
    } else {
        Outcome::Unknown
    }
}

fn exceeds_ratio(first: f64, second: f64, margin: f64) -> bool {
    first.max(second) > first.min(second) * TOLERATED_RATIO + margin
}

/// Counts the samples of `timeline` from a time in which `other` should have had samples too. That excludes
/// the time before `other` started, and samples whose counterparts may still be in a queue.
fn comparable_samples(timeline: Timeline<'_>, other: Timeline<'_>) -> usize {
    let (Some(start), Some(end)) = (other.first(), other.last()) else { return 0 };

    let is_comparable = |time: UnixNanos| {
        (start.time..=end.time).contains(&time) || time.since(end.time) > MAX_DELIVERY_DELAY
    };
    timeline.iter().filter(|sample| is_comparable(sample.time)).count()
}

/// Returns the median gap between samples, if at least `min_gaps` and more than half of the gaps equal it.
fn regular_interval(timeline: Timeline<'_>, min_gaps: usize) -> Option<Duration> {
    let gaps = timeline.windows(2).map(|pair| pair[1].time.since(pair[0].time));
    let mut gaps: Vec<Duration> = gaps.filter(|gap| !gap.is_zero()).collect();
    gaps.sort_unstable();

    let median = *gaps.get(gaps.len().checked_sub(1)? / 2)?;
    let regular_gaps = gaps.iter().filter(|gap| gap.abs_diff(median) <= median.mul_f64(JITTER)).count();

    (regular_gaps >= min_gaps && regular_gaps * 2 > gaps.len()).then_some(median)
}

fn describe(timeline: Timeline<'_>) -> String {
    match regular_interval(timeline, 1) {
        Some(interval) => format!("{}, every {:.1}s", timeline.len(), interval.as_secs_f64()),
        None => timeline.len().to_string(),
    }
}
