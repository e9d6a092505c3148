//! The verifier on constructed samples: two targets whose counters grow by one in each scrape.

use std::ops::Range;

use super::*;

const SETUP: Setup = Setup { metric: "m", scrape_interval_ms: 1000 };
const START: i64 = 1_760_000_000_000;
const WINDOWS: i64 = 8;

fn window_end(window: i64) -> i64 {
    START + 2000 * (window + 1)
}

/// Returns correct samples, except for the raw samples of target `a` in the slots `lost`.
fn samples(lost: Range<i64>) -> Samples {
    let mut samples = Samples::default();
    for slot in 0..=2 * WINDOWS {
        let (at, value) = (START + 1000 * slot, (slot + 1) as f64);
        if !lost.contains(&slot) {
            samples.record("m", "m", Some("a"), at + 100, value);
        }
        // The timestamp of this late scrape lies in the next window.
        samples.record("m", "m", Some("b"), at + if slot == 5 { 1200 } else { 900 }, value);
    }
    for window in 0..WINDOWS {
        let last = (2 * window + 2) as f64;
        for (instance, label, count) in
            [(Some("a"), "instance", 1.0), (Some("b"), "instance", 1.0), (None, "job", 2.0)]
        {
            for (output, value) in [
                ("avg", last - 0.5),
                ("count_samples", 2.0 * count),
                ("count_series", count),
                ("increase", if window == 0 { count } else { 2.0 * count }),
                ("max", last),
                ("min", last - 1.0),
                ("sum", last * count),
                ("sum_samples", (2.0 * last - 1.0) * count),
                ("total", (last - 1.0) * count),
            ] {
                let name = format!("m:2000ms_by_{label}_{output}");
                samples.record("m", &name, instance, window_end(window), value);
            }
        }
    }
    samples
}

/// Replaces an output of target `a`, starting with window 3.
fn edited(output: &str, values: &[Option<f64>]) -> Samples {
    let mut samples = samples(0..0);
    let series = samples.groups.get_mut("a").unwrap().outputs.get_mut(output).unwrap();
    for (window, value) in (3..).zip(values) {
        series.remove(&window_end(window));
        series.extend(value.map(|value| (window_end(window), value)));
    }
    samples
}

/// Verifies windows 1 to 7. A crash affects windows 3 and 4.
fn verdict(samples: &Samples, has_crash: bool) -> Verdict {
    let lossy = has_crash.then_some(window_end(2) + 1..window_end(4)).into_iter().collect();
    let verified = window_end(0)..window_end(WINDOWS - 1);
    verify(samples, SETUP, &Periods { verified, lossy, ..Periods::default() })
}

fn messages(samples: &Samples, has_crash: bool) -> Vec<String> {
    verdict(samples, has_crash).mismatches.into_iter().map(|mismatch| mismatch.message).collect()
}

#[test]
fn correct_aggregates_are_exact_despite_a_late_scrape() {
    let samples = samples(0..0);
    assert_eq!(samples.complete_until(), Some(window_end(WINDOWS - 1)));
    assert_eq!(messages(&samples, false), [""; 0]);
    assert_eq!(verdict(&samples, false).windows, WindowCounts { exact: 21, bounded: 0, overloaded: 0 });
}

#[test]
fn low_or_missing_outputs_are_allowed_only_after_a_crash() {
    for output in OUTPUTS.into_iter().filter(|output| *output != "total") {
        for value in [Some(0.0), None] {
            let samples = edited(output, &[value]);
            assert_eq!(messages(&samples, false).len(), 1, "{output}");
            assert_eq!(messages(&samples, true), [""; 0], "{output}");
        }
    }
}

#[test]
fn high_outputs_are_never_allowed() {
    for output in OUTPUTS {
        for has_crash in [false, true] {
            let messages = messages(&edited(output, &[Some(100.0)]), has_crash);
            assert!(
                messages[0].starts_with("aggregate of a: ") && messages[0].contains(output),
                "{messages:?}"
            );
        }
    }
}

#[test]
fn late_increase_is_counted_at_most_once() {
    assert_eq!(messages(&edited("increase", &[Some(1.0), Some(3.0)]), true), [""; 0]);
    assert_eq!(
        messages(&edited("increase", &[Some(1.0), Some(4.0)]), true),
        ["aggregate of a: increase is 4, above the limit of 3"]
    );
}

#[test]
fn total_may_restart_after_a_crash_but_not_step_back() {
    let restarted = edited("total", &[2.0, 4.0, 6.0, 8.0, 10.0].map(Some));
    assert_eq!(messages(&restarted, true), [""; 0]);
    assert_eq!(messages(&restarted, false), ["aggregate of a: the increase of total is -3, not 2"]);
    assert_eq!(
        messages(&edited("total", &[4.0, 6.0, 8.0, 10.0, 12.0].map(Some)), true),
        ["aggregate of a: the increase of total is 4, above the limit of 2"]
    );
}

#[test]
fn lost_raw_samples_turn_their_windows_into_upper_bounds() {
    let samples = samples(7..10);
    assert_eq!(messages(&samples, false), [""; 0]);
    assert_eq!(verdict(&samples, false).windows, WindowCounts { exact: 15, bounded: 6, overloaded: 0 });
}

#[test]
fn markers_and_conflicting_values_are_mismatches() {
    for (value, count) in [(8.0, 0), (7.0, 1), (f64::NAN, 1)] {
        let mut samples = samples(0..0);
        samples.record("m", "m:2000ms_by_instance_max", Some("a"), window_end(3), value);
        assert_eq!(messages(&samples, false).len(), count, "{value}");
    }
}

#[test]
fn windows_before_and_after_a_crash_are_exact() {
    assert_eq!(verdict(&samples(0..0), true).windows, WindowCounts { exact: 15, bounded: 6, overloaded: 0 });
    for window in [2, 5] {
        let mut samples = samples(0..0);
        samples.groups.get_mut("a").unwrap().outputs.get_mut("sum").unwrap().remove(&window_end(window));
        assert_eq!(messages(&samples, true), ["aggregate of a: sum is missing"], "{window}");
    }
}

#[test]
fn overload_keeps_the_exact_comparison_and_allows_only_low_outputs() {
    let verified = window_end(0)..window_end(WINDOWS - 1);
    let periods = Periods { overloaded: vec![verified.clone()], verified, ..Periods::default() };
    for (sum, exact, overloaded, mismatches) in [(8.0, 21, 0, 0), (7.0, 20, 1, 0), (9.0, 20, 1, 1)] {
        let verdict = verify(&edited("sum", &[Some(sum)]), SETUP, &periods);
        assert_eq!(verdict.windows, WindowCounts { exact, bounded: 0, overloaded }, "{sum}");
        assert_eq!(verdict.mismatches.len(), mismatches, "{sum}");
    }
}

#[test]
fn recovered_window_is_the_first_exact_one() {
    for (recovered, window) in [(window_end(3) + 1, 5), (window_end(4), 5), (window_end(4) + 1, 6)] {
        let mut periods = Periods { verified: START..window_end(0), ..Periods::default() };
        periods.lossy.push(START..recovered);
        periods.verified.end = periods.recovered_window_end(SETUP);
        assert_eq!(periods.verified.end, window_end(window));
        assert_eq!(verify(&samples(0..0), SETUP, &periods).windows.exact, 3);
    }
}
