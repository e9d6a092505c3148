//! Missed scrapes, late samples, slow senders and restarts lose no increase and make no sum partial.

use model::stale::{STALE_NAN, is_stale};

use super::*;
use crate::Problem;

const SUM: &str = "m:2s_without_instance_sum";

/// Scrapes counters that grow by 1 per second for 20 s, and returns the samples of their total.
fn totals(targets: u64, is_scraped: impl Fn(u64, i64) -> bool) -> Vec<(i64, f64)> {
    let mut aggregator = standalone(&[rule(&["total"])]);
    let mut written = Vec::new();

    for second in 0..20 {
        for target in (0..targets).filter(|target| is_scraped(*target, second)) {
            feed(&mut aggregator, target, 1000 * second, &[("m", second as f64)]);
        }
        written.extend(write_due(&mut aggregator, START + 1000 * second));
    }
    written.extend(write_until(&mut aggregator, 20_000));

    series(&written, TOTAL).into_iter().filter(|sample| !is_stale(sample.1)).collect()
}

/// Returns the increase per second between consecutive samples, like `irate()`.
fn rates(totals: &[(i64, f64)]) -> Vec<f64> {
    totals.windows(2).map(|pair| 1000.0 * (pair[1].1 - pair[0].1) / (pair[1].0 - pair[0].0) as f64).collect()
}

#[test]
fn increase_of_a_gap_counts_in_the_window_of_the_next_scrape() {
    let totals = totals(2, |target, second| target == 0 || !(4..14).contains(&second));

    assert_eq!(rates(&totals[1..]), [2.0, 1.0, 1.0, 1.0, 1.0, 1.0, 7.0, 2.0, 2.0]);
}

#[test]
fn total_with_the_same_gap_as_its_input_keeps_the_whole_increase() {
    let totals = totals(1, |_, second| !(4..14).contains(&second));

    assert_eq!(totals.last(), Some(&(20_000, 19.0)));
    assert!(rates(&totals).iter().all(|rate| *rate <= 1.0), "{totals:?}");
}

#[test]
fn series_that_a_scrape_lacks_keeps_its_increase() {
    let within_scrape = RuleConfig { interval: String::new(), ..rule(&["total"]) };

    for config in [rule(&["total"]), within_scrape] {
        let config = RuleConfig { without: vec!["id".to_owned()], keep_metric_names: true, ..config };
        let mut aggregator = standalone(&[config]);
        let mut written = Vec::new();

        for second in 0..10 {
            let body = [("m id=1", second as f64), ("m id=2", second as f64)];
            let length = if (3..6).contains(&second) { 1 } else { 2 };
            written.extend(feed(&mut aggregator, 1, 1000 * second, &body[..length]));
        }
        written.extend(write_until(&mut aggregator, 10_000));

        assert_eq!(series(&written, "m instance=1").last().unwrap().1, 18.0);
    }
}

#[test]
fn late_increase_is_reported_and_counts_in_the_next_window() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    feed(&mut aggregator, 1, 0, &[("m", 1.0)]);
    write_until(&mut aggregator, 2000);

    feed(&mut aggregator, 1, 1000, &[("m", 8.0)]);
    feed(&mut aggregator, 1, 2000, &[("m", 9.0)]);

    assert_eq!(series(&write_until(&mut aggregator, 4000), TOTAL), [(4000, 8.0)]);
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::Late], 1);
}

#[test]
fn slow_senders_give_a_steady_total() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    let mut written = Vec::new();

    for second in 0..60 {
        let now = START + 1000 * second;
        for (sender, phase) in [(1, 0), (2, 3)] {
            if second % 8 == phase {
                aggregator
                    .consume(&Batch { slot: None, ..scrape(sender, now, &[("m", second as f64)]) }, now);
            }
        }
        written.extend(write_due(&mut aggregator, now));
    }

    let steady: Vec<_> = series(&written, TOTAL).into_iter().filter(|sample| sample.0 >= 20_000).collect();
    assert_eq!(rates(&steady), [2.0; 17]);
}

#[test]
fn restart_gives_no_partial_sum_and_keeps_the_increase() {
    let configs = [rule(&["sum", "total"])];
    let mut aggregator = standalone(&configs);
    let mut written = Vec::new();

    // The node stops between the last scrapes of a window, and is down for longer than the delay.
    for offset in (0..24_000).step_by(500).filter(|offset| !(5500..13_500).contains(offset)) {
        if offset == 13_500 {
            let snapshot = aggregator.snapshot(START + 5250).unwrap();
            aggregator = new_aggregator(&configs, 2, START + 13_250);
            aggregator.restore(&snapshot, START + 13_250).unwrap();
            written.extend(write_due(&mut aggregator, START + 13_250));
        }

        let target = (offset % 1000 / 500) as u64;
        feed(&mut aggregator, target, offset, &[("m", (offset / 1000) as f64)]);
        written.extend(write_due(&mut aggregator, START + offset));
    }

    let whole = |sample: &(i64, f64)| sample.1 == (2 * (sample.0 / 1000 - 1)) as f64;
    for output in [SUM, TOTAL] {
        let samples: Vec<_> =
            series(&written, output).into_iter().filter(|sample| sample.0 >= 2000).collect();
        assert!(samples.iter().all(whole), "{output}: {samples:?}");
        assert_eq!(samples.last(), Some(&(18_000, 34.0)));
    }
}

#[test]
fn long_downtime_omits_only_the_sum_of_the_interrupted_window() {
    let configs = [rule(&["sum", "total"])];
    let mut stopped = standalone(&configs);
    for second in 0..6 {
        feed(&mut stopped, 1, 1000 * second, &[("m", second as f64)]);
    }

    let mut restarted = new_aggregator(&configs, 2, START + 3_600_000);
    restarted.restore(&stopped.snapshot(START + 5250).unwrap(), START + 3_600_000).unwrap();

    let written = write_due(&mut restarted, START + 3_600_000);
    assert_eq!(series(&written, SUM), [(2000, 1.0), (4000, 3.0)]);
    assert_eq!(series(&written, TOTAL)[..4], [(2, 0.0), (2000, 1.0), (4000, 3.0), (6000, 5.0)]);
}

#[test]
fn sum_starts_with_the_first_window_that_has_all_targets() {
    for (old, starts_at) in [(Vec::new(), 1250), (vec!["other"], 1250), (vec!["m"], 0)] {
        let old: Vec<_> =
            old.into_iter().map(|name| RuleConfig { selector: name.to_owned(), ..rule(&["sum"]) }).collect();
        let mut aggregator = standalone(&old);

        // In the last case, the rule is there from the start, but the targets are discovered late.
        if starts_at > 0 {
            feed(&mut aggregator, 0, 0, &[("m", 1.0)]);
            feed(&mut aggregator, 0, 1000, &[("m", 1.0)]);
        }
        aggregator.configure(Rules::new(&[rule(&["sum"])], false).unwrap(), SETTINGS, START + starts_at);

        for (target, offset) in [(1, 1500), (0, 2000), (1, 2500), (0, 3000), (1, 3500)] {
            feed(&mut aggregator, target, offset, &[("m", 1.0)]);
        }
        assert_eq!(series(&write_until(&mut aggregator, 4000), SUM), [(4000, 2.0)], "{old:?}");
        assert!(aggregator.take_reports()[0].problems.contains_key(&Problem::Transition));
    }
}

#[test]
fn nan_has_the_same_effect_as_in_promql() {
    let outputs = ["avg", "count_samples", "count_series", "max", "min", "sum", "sum_samples"];
    let mut aggregator = standalone(&[rule(&outputs)]);
    feed(&mut aggregator, 1, 1000, &[("m in=some", f64::NAN), ("m in=all", f64::NAN)]);
    feed(&mut aggregator, 2, 1000, &[("m in=some", 5.0), ("m in=all", STALE_NAN)]);

    let written = write_until(&mut aggregator, 2000);
    assert!(samples(&written).iter().all(|sample| !is_stale(sample.2)));

    for (group, expected) in [("some", "NaN 2 2 5 5 NaN NaN"), ("all", "NaN 1 1 NaN NaN NaN NaN")] {
        let values = outputs
            .iter()
            .flat_map(|name| series(&written, &format!("m:2s_without_instance_{name} in={group}")));
        assert_eq!(values.map(|sample| sample.1.to_string()).collect::<Vec<_>>().join(" "), expected);
    }
}
