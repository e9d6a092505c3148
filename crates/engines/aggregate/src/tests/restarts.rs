//! A sum never includes both a gauge and its aggregate after a restart that adds a rule.

use model::SlotPart;
use model::source_state::SourceId;
use model::stale::is_stale;

use super::*;
use crate::codec::encode_labels;
use crate::gauge_record::RecordedResults;
use crate::{GaugeRecord, LOOKBACK};

fn replacing(output: &str) -> RuleConfig {
    RuleConfig { keep_metric_names: true, ..rule(&[output]) }
}

fn marked(batches: &[Batch]) -> Vec<String> {
    samples(batches).into_iter().filter(|sample| is_stale(sample.2)).map(|sample| sample.0).collect()
}

/// Returns the number of markers that a scrape of a target causes.
fn markers_of_scrape(aggregator: &mut Aggregator, target: u64, offset: i64) -> usize {
    marked(&feed(aggregator, target, offset, &[("m", 1.0), ("other", 1.0)])).len()
}

/// Returns the record of a process of 1.1.0 that has written the gauge `m`.
fn record_after_crash(config: RuleConfig) -> GaugeRecord {
    let crashed = standalone(&[config]);
    let results = RecordedResults {
        rule: crashed.rules().rules[0].id.hash,
        source: SourceId { key: 1, replica: 0 },
        series: vec![encode_labels([("__name__", "m")].into_iter()).into()],
    };

    GaugeRecord { coverage: crashed.coverage().to_vec(), results: vec![results] }
}

#[test]
fn gauges_get_markers_while_a_previous_process_may_have_forwarded_them() {
    let mut started = standalone(&[replacing("sum")]);

    assert_eq!([1000, 2000].map(|offset| markers_of_scrape(&mut started, 1, offset)), [1, 0]);
    assert_eq!(markers_of_scrape(&mut started, 2, LOOKBACK), 0);
    assert_eq!(markers_of_scrape(&mut standalone(&[replacing("total")]), 1, 1000), 0);
}

#[test]
fn gauges_get_markers_if_their_previous_scrape_bypassed_the_aggregator() {
    let mut batch = scrape(1, START + LOOKBACK, &[("m", 1.0)]);
    batch.slot.as_mut().unwrap().previous_scrape = Some(START + LOOKBACK - 1000);

    assert_eq!(marked(&standalone(&[replacing("sum")]).consume(&batch, START + LOOKBACK)), ["m instance=1"]);
}

#[test]
fn markers_follow_a_first_scrape_that_fails() {
    let mut started = standalone(&[replacing("sum")]);
    let mut report = scrape(1, START, &[("up", 0.0)]);
    report.slot.as_mut().unwrap().part = SlotPart::Report;
    started.consume(&report, START);

    assert_eq!([1000, 2000].map(|offset| markers_of_scrape(&mut started, 1, offset)), [1, 0]);
}

#[test]
fn pushed_gauges_get_one_marker() {
    let mut started = standalone(&[replacing("max")]);
    let counts = [1000, 2000].map(|offset| {
        let batch = Batch { slot: None, ..scrape(1, START + offset, &[("m", 1.0)]) };
        marked(&started.consume(&batch, START + offset)).len()
    });

    assert_eq!(counts, [1, 0]);
}

#[test]
fn handover_prevents_markers() {
    let source = SourceId { key: 1, replica: 0 };
    let [mut owner, mut successor] = [(); 2].map(|()| standalone(&[replacing("sum")]));
    markers_of_scrape(&mut owner, 1, 1000);

    successor
        .import_source(source, owner.export_source(source, KeySharing::Exclusive, usize::MAX).as_deref());
    assert_eq!(markers_of_scrape(&mut successor, 1, 2000), 0);
}

#[test]
fn previous_process_with_the_same_selectors_prevents_markers() {
    let wider = RuleConfig { selector: r#"{__name__=~"m|n"}"#.to_owned(), ..replacing("sum") };

    for (config, expected) in [(replacing("sum"), [0, 0]), (wider, [1, 1])] {
        let mut restarted = standalone(&[config]);
        restarted.recall_coverage(standalone(&[replacing("sum")]).coverage());

        assert_eq!([1, 2].map(|target| markers_of_scrape(&mut restarted, target, 3000)), expected);
    }
}

#[test]
fn results_of_a_crashed_process_end_unless_peers_may_continue_them() {
    let within_scrape =
        RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..replacing("sum") };

    for config in [replacing("sum"), within_scrape] {
        let markers = |configs: &[RuleConfig], is_clustered: bool| {
            let settings = Settings { is_clustered, ..SETTINGS };
            let mut restarted =
                Aggregator::new("test", 2, Rules::new(configs, false).unwrap(), settings, START);
            marked(&restarted.recall_gauges(record_after_crash(config.clone()), START + 3000))
        };

        assert_eq!(markers(&[rule(&["total"])], true), ["m"]);
        assert_eq!(markers(std::slice::from_ref(&config), false), ["m"]);
        assert!(markers(std::slice::from_ref(&config), true).is_empty());
    }
}

#[test]
fn results_within_a_scrape_continue_in_a_cluster_even_without_clustering() {
    let within_scrape =
        RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..replacing("sum") };
    let settings = Settings { is_clustered: false, has_cluster: true, ..SETTINGS };

    for (config, expected) in [(within_scrape, 0), (replacing("sum"), 1)] {
        let rules = Rules::new(std::slice::from_ref(&config), false).unwrap();
        let mut restarted = Aggregator::new("test", 2, rules, settings, START);

        let markers = restarted.recall_gauges(record_after_crash(config), START + 3000);
        assert_eq!(marked(&markers).len(), expected);
    }
}
