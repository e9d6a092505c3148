//! A baseline is outdated once a later value of its counter has counted elsewhere. It must not be used again.

use std::ops::Range;

use model::source_state::SourceId;

use super::*;

const SOURCE: SourceId = SourceId { key: 1, replica: 0 };
/// The seconds in which the target has another configuration. Each counter grows by 1 per second.
const CHANGE: Range<i64> = 9..12;
const LAST_SECOND: i64 = 19;
/// The `interval` of a rule with windows, and of one that aggregates within each scrape.
const INTERVALS: [&str; 2] = ["2s", ""];

/// How a target gets another configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transition {
    Reload,
    Handover,
}

impl Transition {
    fn apply(self, aggregator: &mut Aggregator, configs: &[RuleConfig], second: i64) {
        let rules = Rules::new(configs, false).unwrap();
        let now = START + SCRAPE_INTERVAL * second;

        match self {
            Self::Reload => {
                aggregator.configure(rules, SETTINGS, now);
            }
            Self::Handover => {
                let state = aggregator.export_source(SOURCE, KeySharing::Exclusive, usize::MAX);
                aggregator.configure(rules, SETTINGS, now);
                aggregator.import_source(SOURCE, state.as_deref());
            }
        }
    }
}

fn total_rule(names: &str, interval: &str) -> RuleConfig {
    RuleConfig {
        selector: format!("{{__name__=~{names:?}}}"),
        interval: interval.to_owned(),
        without: vec!["id".to_owned()],
        keep_metric_names: true,
        ..rule(&["total"])
    }
}

/// Returns the last total of `m`. The target has the rules `changed` during the [`CHANGE`], which begins and
/// ends with the two `transitions`. `body` returns the series of the scrape in a second.
fn last_total(
    usual: &[RuleConfig],
    changed: &[RuleConfig],
    transitions: [Transition; 2],
    body: impl Fn(i64) -> Vec<(&'static str, f64)>,
) -> f64 {
    let mut aggregator = standalone(usual);
    let mut written = Vec::new();

    for second in 0..=LAST_SECOND {
        if second == CHANGE.start {
            transitions[0].apply(&mut aggregator, changed, second);
        } else if second == CHANGE.end {
            transitions[1].apply(&mut aggregator, usual, second);
        }

        let offset = SCRAPE_INTERVAL * second;
        written.extend(feed(&mut aggregator, SOURCE.key, offset, &body(second)));
        written.extend(write_due(&mut aggregator, START + offset));
    }
    written.extend(write_until(&mut aggregator, SCRAPE_INTERVAL * (LAST_SECOND + 1)));

    series(&written, "m instance=1").last().unwrap().1
}

/// During a rollout, nodes can differ in a relabel rule for a label that the aggregate removes.
#[test]
fn rollback_does_not_repeat_an_increase_that_counted_under_other_labels() {
    let body = |second: i64| {
        let name = if CHANGE.contains(&second) { "m id=new" } else { "m id=old" };
        vec![(name, second as f64)]
    };

    let mut totals = Vec::new();
    for interval in INTERVALS {
        let rules = [total_rule("m", interval)];

        for first in [Transition::Handover, Transition::Reload] {
            totals.push(last_total(&rules, &rules, [first, Transition::Handover], body));
            totals.push(last_total(&rules, &rules, [first, Transition::Reload], body));
        }
    }

    // The first value after each of the two changes only sets a baseline.
    assert_eq!(totals, [(LAST_SECOND - 2) as f64; 8]);
}

/// After a split, each rule has copies of the baselines of its siblings.
#[test]
fn merged_rules_do_not_replace_an_unknown_baseline_with_an_earlier_copy() {
    let body = |second: i64| {
        let value = if second == CHANGE.end - 1 { f64::NAN } else { second as f64 };
        vec![("m id=1", value), ("other id=1", second as f64)]
    };

    let mut totals = Vec::new();
    for interval in INTERVALS {
        let merged = [total_rule("m|other", interval)];
        let split = [total_rule("other", interval), total_rule("m", interval)];

        for last in [Transition::Handover, Transition::Reload] {
            totals.push(last_total(&merged, &split, [Transition::Reload, last], body));
        }
    }

    // NaN adds nothing, and the next value only sets a baseline.
    assert_eq!(totals, [(LAST_SECOND - 2) as f64; 4]);
}

#[test]
fn absent_series_keeps_its_increase_when_a_new_counter_appears() {
    let body = |second: i64| {
        vec![if CHANGE.contains(&second) { ("m id=new", 1.0) } else { ("m id=old", second as f64) }]
    };
    let rules = [total_rule("m", "2s")];

    assert_eq!(last_total(&rules, &rules, [Transition::Handover; 2], body), LAST_SECOND as f64);
}

#[test]
fn increase_of_a_series_that_has_passed_unchanged_does_not_count() {
    let body = |second: i64| vec![("m id=1", 0.0), ("m id=2", second as f64)];
    let usual = [total_rule("m", "2s")];
    let narrower = [RuleConfig { selector: r#"m{id="1"}"#.to_owned(), ..total_rule("m", "2s") }];
    let skipped = CHANGE.end - CHANGE.start + 1;

    for transition in [Transition::Handover, Transition::Reload] {
        assert_eq!(last_total(&usual, &narrower, [transition; 2], body), (LAST_SECOND - skipped) as f64);
    }
}

#[test]
fn long_gap_counts_after_failed_scrapes_but_not_after_the_end_of_the_target() {
    for (live_layouts, expected) in [(Some(Arc::default()), 100.0), (None, 0.0)] {
        let mut aggregator = standalone(&[rule(&["total"])]);
        feed(&mut aggregator, 1, 0, &[("m", 0.0)]);

        let markers = scrape(1, START + 1000, &[("m", model::stale::STALE_NAN)]);
        aggregator.consume(&Batch { live_layouts, ..markers }, START + 1000);
        write_until(&mut aggregator, 90_000);

        feed(&mut aggregator, 1, 100_000, &[("m", 100.0)]);
        assert_eq!(series(&write_until(&mut aggregator, 102_000), TOTAL), [(102_000, expected)]);
    }
}
