//! A sum never includes both a gauge and its aggregate, whatever the previous process has left behind.

use model::SlotPart;
use model::source_state::SourceId;
use model::stale::is_stale;

use super::*;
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

/// Returns the stored record of a process that has aggregated the first target.
fn record_after_crash(config: RuleConfig) -> GaugeRecord {
    let mut crashed = standalone(&[config]);
    feed(&mut crashed, 1, 1000, &[("m cpu=0", 1.0)]);
    crashed.tick(START + 2000);

    GaugeRecord::decode(&crashed.gauge_record().unwrap().encode()).unwrap()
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
fn record_prevents_markers_for_its_targets_under_the_same_selectors() {
    let wider = RuleConfig { selector: r#"{__name__=~"m|n"}"#.to_owned(), ..replacing("sum") };

    for (config, expected) in [(replacing("sum"), [0, 1]), (wider, [1, 1])] {
        let mut restarted = standalone(&[config]);
        restarted.recall_gauges(record_after_crash(replacing("sum")), START + 3000);

        assert_eq!([1, 2].map(|target| markers_of_scrape(&mut restarted, target, 3000)), expected);
    }
}

#[test]
fn results_of_a_crashed_process_end_unless_peers_may_continue_them() {
    let within_scrape =
        RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..replacing("sum") };

    for (config, result) in [(replacing("sum"), "m cpu=0"), (within_scrape, "m instance=1")] {
        let markers = |configs: &[RuleConfig], is_clustered: bool| {
            let settings = Settings { is_clustered, ..SETTINGS };
            let mut restarted =
                Aggregator::new("test", 2, Rules::new(configs, false).unwrap(), settings, START);
            marked(&restarted.recall_gauges(record_after_crash(config.clone()), START + 3000))
        };

        assert_eq!(markers(&[rule(&["total"])], true), [result]);
        assert_eq!(markers(std::slice::from_ref(&config), false), [result]);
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

/// Returns a node whose peer has written the sum of its gauge, and has then restarted without storage.
fn survivor_of_crash(now: i64) -> Aggregator {
    let mut nodes = [0, 1].map(|id| new_aggregator(&[replacing("sum")], id, START));
    nodes[1].acquire_all(START);
    nodes[0].set_peers(&[peer_process(1)], START);

    let mut written = Vec::new();
    for offset in (0..now - START).step_by(1000) {
        feed(&mut nodes[0], 1, offset, &[("m", 1.0)]);
        nodes[0].tick(START + offset);
        exchange_both_ways(&mut nodes, START + offset);
        written.extend(write_due(&mut nodes[1], START + offset));
    }
    assert!(!series(&written, "m").is_empty());

    let [mut survivor, _] = nodes;
    survivor.set_peers(&[peer_process(2)], now);
    survivor.acquire_all(now);
    survivor
}

#[test]
fn peers_end_the_gauges_of_a_node_that_returns_without_storage_and_without_their_rule() {
    let now = START + 10_000;

    let mut survivor = survivor_of_crash(now);
    survivor.handle_absence("peer");
    assert_eq!(marked(&survivor.tick(now)), ["m"]);

    let without_rule = Rules::new(&[rule(&["total"])], false).unwrap();
    assert_eq!(marked(&survivor_of_crash(now).configure(without_rule, SETTINGS, now)), ["m"]);
}

#[test]
fn peers_do_not_end_the_gauges_of_a_crashed_node_that_another_rule_continues() {
    let now = START + 10_000;
    let wider = RuleConfig { selector: r#"{__name__=~"m|n"}"#.to_owned(), ..replacing("sum") };

    let markers = survivor_of_crash(now).configure(Rules::new(&[wider], false).unwrap(), SETTINGS, now);
    assert!(marked(&markers).is_empty());
}

/// Returns a node that holds the copy of a crashed peer's record, and has none of its targets.
fn holder_of_copy(config: RuleConfig) -> Aggregator {
    let mut holder = new_aggregator(std::slice::from_ref(&config), 2, START);

    for piece in record_after_crash(config).encode_results(1) {
        holder.inherit_gauges(GaugeRecord::decode(&piece).unwrap(), START + 3000);
    }
    assert!(holder.tick(START + 3000).is_empty());
    holder
}

#[test]
fn peer_ends_the_gauges_that_only_the_targets_of_a_crashed_node_have_added_to() {
    let wider = RuleConfig { selector: r#"{__name__=~"m|n"}"#.to_owned(), ..replacing("sum") };

    for (config, expected) in [(rule(&["total"]), &["m cpu=0"][..]), (wider, &[])] {
        let rules = Rules::new(&[config], false).unwrap();
        let markers = holder_of_copy(replacing("sum")).configure(rules, SETTINGS, START + 4000);

        assert_eq!(marked(&markers), expected);
    }
}

#[test]
fn peer_ends_the_gauges_within_a_scrape_of_a_crashed_node_unless_it_has_their_target() {
    let within_scrape =
        RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..replacing("sum") };

    for (target, expected) in [(2, &["m instance=1"][..]), (1, &[])] {
        let mut holder = holder_of_copy(within_scrape.clone());
        feed(&mut holder, target, 4000, &[("m cpu=0", 1.0)]);

        holder.end_gauges_of_lost_targets(START + 4000);
        assert_eq!(marked(&holder.tick(START + 4000)), expected);
    }
}
