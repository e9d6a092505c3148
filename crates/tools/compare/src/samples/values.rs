//! Compares the values of a series.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Sample, Timeline};
use super::{KnownTimes, Outcome};
use crate::record::Record;
use crate::time::UnixNanos;

/// The number of samples from each agent that prove a difference between readings. With two, a gauge that
/// alternates between two values looks constant and different in one of eight runs.
const CONCLUSIVE_SAMPLES: usize = 3;
/// `AGGREGATION_TEMPORALITY_CUMULATIVE` in OTLP's JSON.
const CUMULATIVE: &str = "2";

/// Returns whether both agents received the same samples, instead of reading a source on their own.
pub fn is_pushed(timelines: [Timeline<'_>; 2], times: &KnownTimes) -> bool {
    let mut samples = timelines.into_iter().flatten();
    let is_mirrored = samples.all(|sample| times.pushed.contains(&sample.time.whole_milliseconds()));

    // Two processes do not read the same nanosecond from their clocks.
    is_mirrored || shared_times(timelines).any(|time| time != time.whole_milliseconds())
}

/// Returns whether the source sets the timestamps, so that equal timestamps identify the same sample.
pub fn has_source_times(timelines: [Timeline<'_>; 2], times: &KnownTimes) -> bool {
    // Agents can scrape in the same millisecond, and still get different responses.
    let is_scraped =
        timelines.iter().any(|timeline| timeline.iter().all(|sample| times.scraped.contains(&sample.time)));

    !is_scraped && shared_times(timelines).next().is_some()
}

fn shared_times<'a>([first, second]: [Timeline<'a>; 2]) -> impl Iterator<Item = UnixNanos> + 'a {
    let times = first.iter().map(|sample| sample.time);
    times.filter(move |time| second.binary_search_by_key(time, |sample| sample.time).is_ok())
}

/// Compares the values that have the same timestamp, and describes the first difference.
pub fn compare_by_time(timelines: [Timeline<'_>; 2]) -> Outcome {
    let [first, second] = timelines.map(values_by_time);
    let mut outcome = Outcome::Unknown;

    for (time, values) in &first {
        let Some(other_values) = second.get(time) else { continue };
        if values != other_values {
            let sides = [values, other_values];
            return Outcome::Different(sides.map(|side| Vec::from_iter(side.iter().copied()).join(" | ")));
        }
        outcome = Outcome::Equal;
    }

    outcome
}

/// A timestamp has several values if relabeling or `--ignore-field` merges series.
fn values_by_time(timeline: Timeline<'_>) -> BTreeMap<UnixNanos, BTreeSet<&str>> {
    let mut values: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for sample in timeline {
        values.entry(sample.time).or_default().insert(sample.value.text.as_str());
    }
    values
}

/// Compares values that each agent read at its own times.
pub fn compare_readings(record: &Record, timelines: [Timeline<'_>; 2]) -> Outcome {
    if timelines.into_iter().all(is_constant) {
        return compare_constants(timelines);
    }
    if is_counter(record) && timelines.into_iter().all(is_non_decreasing) {
        return compare_counters(timelines);
    }
    Outcome::Unknown
}

fn compare_constants(timelines: [Timeline<'_>; 2]) -> Outcome {
    let values = timelines.map(latest_text);
    if values[0] == values[1] {
        return Outcome::Equal;
    }

    // If one agent's samples all precede the other's, the source may have changed once in between.
    let [first, second] = timelines;
    let overlaps = starts_before_end(first, second) && starts_before_end(second, first);

    match first.len().min(second.len()) {
        CONCLUSIVE_SAMPLES.. if overlaps => Outcome::Different(values),
        // With one sample, every series is constant.
        2.. if overlaps => Outcome::Suspect(values),
        _ => Outcome::Unknown,
    }
}

/// Compares the latest samples of a counter. A later reading of one counter is never lower than an earlier
/// one, whichever agent took it.
fn compare_counters(timelines: [Timeline<'_>; 2]) -> Outcome {
    let [Some(first), Some(second)] = timelines.map(<[_]>::last_chunk::<CONCLUSIVE_SAMPLES>) else {
        return Outcome::Unknown;
    };
    let values = timelines.map(latest_text);

    if is_always_ahead(first, second) || is_always_ahead(second, first) {
        Outcome::Different(values)
    } else if is_constant(first) && is_constant(second) && values[0] == values[1] {
        Outcome::Equal
    } else {
        Outcome::Unknown
    }
}

/// Returns whether `ahead` had a higher value a whole interval before the latest sample of `behind`. The
/// interval allows for the time between a scrape's timestamp and its response.
fn is_always_ahead(ahead: &[&Sample; CONCLUSIVE_SAMPLES], behind: &[&Sample; CONCLUSIVE_SAMPLES]) -> bool {
    let [earliest, next, ..] = ahead;
    let [.., latest] = behind;

    earliest.value.number > latest.value.number && next.time <= latest.time
}

fn is_counter(record: &Record) -> bool {
    if record.kind == "series" {
        // `_count` and `_sum` also end the names of many gauges.
        return record.name.ends_with("_total") || record.name.ends_with("_bucket");
    }

    let field = |name: &str| record.fields.get(name).map(String::as_str);
    let is_monotonic = field("type") != Some("sum") || field("isMonotonic").is_some();
    field("aggregationTemporality") == Some(CUMULATIVE) && is_monotonic
}

fn is_constant(timeline: Timeline<'_>) -> bool {
    timeline.windows(2).all(|pair| pair[0].value.text == pair[1].value.text)
}

fn is_non_decreasing(timeline: Timeline<'_>) -> bool {
    let has_numbers = timeline.iter().all(|sample| sample.value.number.is_some());
    has_numbers && timeline.is_sorted_by_key(|sample| sample.value.number)
}

fn starts_before_end(timeline: Timeline<'_>, other: Timeline<'_>) -> bool {
    timeline.first().zip(other.last()).is_some_and(|(start, end)| start.time <= end.time)
}

fn latest_text(timeline: Timeline<'_>) -> String {
    timeline.last().map_or_else(String::new, |sample| sample.value.text.clone())
}
