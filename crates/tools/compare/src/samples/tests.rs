//! Plants each kind of difference in a series, and checks that timing alone causes none.

use super::*;
use crate::capture::Phase;
use crate::record::Fields;

fn history_in(phase: Phase, samples: impl IntoIterator<Item = (i64, f64)>) -> History {
    let mut history = History::default();
    extend(&mut history, phase, samples);
    history
}

fn extend(history: &mut History, phase: Phase, samples: impl IntoIterator<Item = (i64, f64)>) {
    for (milliseconds, number) in samples {
        let fields = Fields::from([(VALUE_FIELD.to_owned(), number.to_string())]);
        history.push(UnixNanos::from_milliseconds(milliseconds), Value::from_fields(&fields).unwrap(), phase);
    }
}

fn history(samples: impl IntoIterator<Item = (i64, f64)>) -> History {
    history_in(Phase::Observation, samples)
}

/// Reads `source` every `interval` seconds, from `start` milliseconds until 150 seconds.
fn scrapes(start: i64, interval: usize, source: impl Fn(i64) -> f64) -> History {
    history((start..150_000).step_by(interval * 1000).map(|time| (time, source(time))))
}

fn compare_series(name: &str, first: &History, second: &History) -> Comparison {
    compare(&Record::new("series", name), [first, second], &KnownTimes::default())
}

fn different(first: &str, second: &str) -> Outcome {
    Outcome::Different([first.to_owned(), second.to_owned()])
}

fn pushed_at(milliseconds: &[i64]) -> KnownTimes {
    let pushed = milliseconds.iter().copied().map(UnixNanos::from_milliseconds).collect();
    KnownTimes { pushed, ..KnownTimes::default() }
}

#[test]
fn the_same_source_causes_no_difference_at_any_offset() {
    type Source = fn(i64) -> f64;
    let sources: [(&str, Source); 5] = [
        ("up", |_| 1.0),
        ("requests_total", |time| time as f64),
        ("restarts_total", |time| f64::from(time > 100_000)),
        ("resets_total", |time| (time % 70_000) as f64),
        ("load", |time| (time as f64).sin()),
    ];

    for (name, source) in sources {
        for interval in [1, 5, 15, 60, 120] {
            for start in (1..130_000).step_by(3_701) {
                let comparison =
                    compare_series(name, &scrapes(0, interval, source), &scrapes(start, interval, source));

                for outcome in [comparison.values, comparison.samples] {
                    let is_quiet = matches!(outcome, Outcome::Equal | Outcome::Unknown);
                    assert!(is_quiet, "{name} every {interval}s from {start}: {outcome:?}");
                }
            }
        }
    }
}

#[test]
fn different_constants_need_three_samples() {
    let outcome = |interval| {
        compare_series("celsius", &scrapes(0, interval, |_| 21.5), &scrapes(7, interval, |_| 21500.0)).values
    };

    assert_eq!(outcome(50), different("21.5", "21500"));
    assert_eq!(outcome(100), Outcome::Suspect(["21.5".to_owned(), "21500".to_owned()]));
    assert_eq!(outcome(200), Outcome::Unknown);
}

#[test]
fn a_scaled_counter_is_different() {
    let counter = scrapes(0, 15, |time| time as f64);
    let scaled = scrapes(4_000, 15, |time| time as f64 * 1000.0);

    assert_eq!(compare_series("requests_total", &counter, &scaled).values, different("135000", "139000000"));
    assert_eq!(compare_series("queue_length", &counter, &scaled).values, Outcome::Unknown);
}

#[test]
fn different_intervals_are_reported() {
    let outcome = |name, first, second| {
        compare_series(name, &scrapes(0, first, |_| 1.0), &scrapes(31_001, second, |_| 1.0)).samples
    };

    assert_eq!(outcome("load", 5, 50), different("30, every 5.0s", "3, every 50.0s"));
    assert_eq!(outcome("load", 10, 15), different("15, every 10.0s", "8, every 15.0s"));
    assert_eq!(outcome("up", 30, 60), different("5, every 30.0s", "2, every 60.0s"));
    assert_eq!(outcome("load", 5, 300), different("30, every 5.0s", "1"));
}

#[test]
fn duplicated_scrapes_are_reported_and_one_missed_scrape_is_not() {
    let times = || (1..150_000).step_by(5_000);
    let regular = scrapes(0, 5, |_| 1.0);

    let duplicated = history(times().chain(times()).map(|time| (time, 1.0)));
    let outcome = compare_series("up", &regular, &duplicated).samples;
    assert_eq!(outcome, different("30, every 5.0s", "60, every 5.0s"));

    let with_gap = history(times().filter(|time| *time != 50_001).map(|time| (time, 1.0)));
    assert_eq!(compare_series("up", &regular, &with_gap).samples, Outcome::Equal);
}

#[test]
fn values_with_the_same_source_timestamp_must_be_equal() {
    let first = history([(10, 1.0), (20, 3.0)]);
    let second = history([(20, 3000.0), (30, 4.0)]);

    assert_eq!(compare_series("orders", &first, &second).values, different("3", "3000"));
}

#[test]
fn simultaneous_scrapes_may_have_different_values() {
    let first = history([(10, 1.0), (20, 3.0)]);
    let second = history([(10, 2.0), (20, 4.0)]);
    let times = KnownTimes { scraped: pushed_at(&[10, 20]).pushed, ..KnownTimes::default() };

    let comparison = compare(&Record::new("series", "load"), [&first, &second], &times);
    assert_eq!(comparison.values, Outcome::Unknown);
}

#[test]
fn every_observed_pushed_sample_needs_a_counterpart() {
    let record = Record::new("series", "orders");
    let times = pushed_at(&[10, 20, 30]);
    let one_sample = history([(20, 2.0)]);

    let observed = history([(10, 1.0), (20, 2.0)]);
    let outcome = compare(&record, [&observed, &one_sample], &times).samples;
    assert_eq!(outcome, different("2, 1 without a counterpart", "1"));

    let mut unobserved = history_in(Phase::WarmUp, [(10, 1.0)]);
    extend(&mut unobserved, Phase::Observation, [(20, 2.0)]);
    extend(&mut unobserved, Phase::Settle, [(30, 3.0)]);
    let comparison = compare(&record, [&unobserved, &one_sample], &times);
    assert_eq!(comparison, Comparison { values: Outcome::Equal, samples: Outcome::Equal });
}

#[test]
fn a_truncated_history_has_no_known_count() {
    let mut truncated = history([(1, 1.0)]);
    truncated.truncate();

    assert_eq!(compare_series("up", &scrapes(0, 5, |_| 1.0), &truncated).samples, Outcome::Unknown);
}
