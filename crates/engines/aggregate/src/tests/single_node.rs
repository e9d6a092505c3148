//! The outputs, limits and state of an aggregator that holds all partitions.

use model::source_state::SourceId;
use model::stale::is_stale;
use model::{Batch, Details, ResetHint, Slot, SlotPart};

use super::{
    SETTINGS, START, TOTAL, feed, new_aggregator, rule, samples, scrape, series, standalone, write_until,
};
use crate::histogram::HistogramSum;
use crate::{KeySharing, Problem, RuleConfig, Rules, Settings};

#[test]
fn outputs_combine_targets_and_scrapes() {
    let expected = [
        ("avg", 9.0),
        ("count_samples", 4.0),
        ("count_series", 2.0),
        ("increase", 6.0),
        ("max", 20.0),
        ("min", 1.0),
        ("sum", 11.0),
        ("sum_samples", 36.0),
    ];
    let mut aggregator = standalone(&[rule(&expected.map(|(output, _)| output))]);
    // The second target's counter is reset.
    for (target, offset, value) in [(1, 0, 5.0), (2, 0, 20.0), (1, 1000, 10.0), (2, 1000, 1.0)] {
        feed(&mut aggregator, target, offset, &[("m", value)]);
    }
    assert!(write_until(&mut aggregator, 1999).is_empty());
    let batches = write_until(&mut aggregator, 2000);
    for (output, value) in expected {
        assert_eq!(series(&batches, &format!("m:2s_without_instance_{output}")), [(2000, value)], "{output}");
    }
    let markers = samples(&write_until(&mut aggregator, 4000));
    assert!(markers.len() == expected.len() && markers.iter().all(|marker| is_stale(marker.2)));
}

#[test]
fn series_that_a_body_repeats_counts_once() {
    let mut aggregator = standalone(&[rule(&["count_series", "total"])]);
    feed(&mut aggregator, 1, 0, &[("m", 100.0)]);
    feed(&mut aggregator, 1, 1000, &[("m", 101.0)]);
    feed(&mut aggregator, 1, 1000, &[("m", 102.0), ("m", 103.0)]);
    feed(&mut aggregator, 1, 2000, &[("m", 104.0)]);
    let batches = write_until(&mut aggregator, 4000);
    assert_eq!(series(&batches, TOTAL), [(2, 0.0), (2000, 1.0), (4000, 4.0)]);
    assert_eq!(series(&batches, "m:2s_without_instance_count_series")[0], (2000, 1.0));
}

#[test]
fn totals_within_a_scrape_move_with_the_target() {
    let config = RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..rule(&["total"]) };
    let (configs, source) = ([config], SourceId { key: 1, replica: 0 });
    let (mut old, mut new) = (standalone(&configs), standalone(&configs));
    feed(&mut old, 1, 0, &[("m cpu=0", 10.0), ("m cpu=1", 20.0)]);
    feed(&mut old, 1, 1000, &[("m cpu=0", 11.0), ("m cpu=1", 22.0)]);
    new.import_source(source, old.export_source(source, KeySharing::Exclusive, usize::MAX).as_deref());
    let batches = feed(&mut new, 1, 2000, &[("m cpu=0", 15.0), ("m cpu=1", 22.0)]);
    assert_eq!(series(&batches, "m:without_cpu_total instance=1"), [(2000, 7.0)]);
}

#[test]
fn downsampling_forwards_the_last_scrape_of_a_window() {
    let mut aggregator = standalone(&[RuleConfig { without: Vec::new(), ..rule(&["last"]) }]);
    assert!(feed(&mut aggregator, 1, 500, &[("m", 1.0)]).is_empty());
    let batches = feed(&mut aggregator, 1, 1500, &[("m", 2.0)]);
    assert_eq!(series(&batches, "m:2s_last instance=1"), [(1500, 2.0)]);
}

#[test]
fn reload_keeps_unchanged_rules_and_ends_the_others() {
    let mut aggregator = standalone(&[rule(&["max"]), rule(&["total"])]);
    feed(&mut aggregator, 1, 0, &[("m", 1.0)]);
    feed(&mut aggregator, 1, 1000, &[("m", 3.0)]);
    write_until(&mut aggregator, 2000);
    let rules = Rules::new(&[rule(&["total"])], false).unwrap();
    let markers = samples(&aggregator.configure(rules, SETTINGS, START + 6000));
    assert!(markers.len() == 1 && markers[0].0.ends_with("_max") && is_stale(markers[0].2));
    feed(&mut aggregator, 1, 2000, &[("m", 7.0)]);
    assert_eq!(series(&write_until(&mut aggregator, 4000), TOTAL), [(4000, 6.0)]);
}

#[test]
fn snapshot_restores_recent_baselines_and_open_windows() {
    let configs = [rule(&["total"])];
    let mut old = standalone(&configs);
    feed(&mut old, 1, 0, &[("m", 1.0)]);
    feed(&mut old, 1, 1000, &[("m", 3.0)]);
    let snapshot = old.snapshot(START + 1500).unwrap();
    for (offset, total) in [(2000, 6.0), (3_600_000, 2.0)] {
        let mut new = new_aggregator(&configs, 2, START + offset);
        new.restore(&snapshot, START + offset).unwrap();
        feed(&mut new, 1, offset, &[("m", 7.0)]);
        let expected = [(2, 0.0), (2000, 2.0), (offset + 2000, total)];
        assert_eq!(series(&write_until(&mut new, offset + 2000), TOTAL), expected);
    }
    assert!(new_aggregator(&configs, 3, START).restore(&snapshot[..snapshot.len() - 1], START).is_none());
}

#[test]
fn group_limit_admits_a_classic_histogram_whole() {
    let mut aggregator = standalone(&[]);
    let config = RuleConfig { selector: "{}".to_owned(), ..rule(&["max"]) };
    let settings = Settings { max_groups: 1, ..SETTINGS };
    aggregator.configure(Rules::new(&[config], false).unwrap(), settings, START);
    let body = [("h_bucket le=1", 1.0), ("h_bucket le=+Inf", 2.0), ("h_count", 2.0), ("other", 1.0)];
    feed(&mut aggregator, 1, 0, &body);
    assert_eq!(samples(&write_until(&mut aggregator, 2000)).len(), 3);
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::GroupLimit], 1);
}

#[test]
fn problems_are_reported_for_their_rule() {
    let overlapping = RuleConfig { selector: r#"{__name__=~"m|n"}"#.to_owned(), ..rule(&["total"]) };
    let mut aggregator = standalone(&[rule(&["total"]), overlapping]);
    let slot = Some(Slot { start: START, interval: 60_000, ..Slot::default() });
    aggregator.consume(&Batch { slot, ..scrape(1, START, &[("m", 1.0)]) }, START);
    aggregator.set_group_memory(0);
    feed(&mut aggregator, 2, 0, &[("n", 1.0)]);
    let problems: Vec<Vec<Problem>> =
        aggregator.take_reports().into_iter().map(|report| report.problems.into_keys().collect()).collect();
    assert_eq!(problems[0], [Problem::ShortInterval]);
    assert_eq!(problems[1], [Problem::Memory, Problem::Conflict, Problem::ShortInterval]);
}

#[test]
fn rule_that_the_owner_lacks_is_reported() {
    let (mut sender, mut owner) =
        (new_aggregator(&[rule(&["min"])], 2, START), standalone(&[rule(&["max"])]));
    feed(&mut sender, 1, 0, &[("m", 1.0)]);
    sender.tick(START + 2000);
    let request = sender.request("owner").unwrap();
    assert!(owner.respond(&request[..request.len() - 1], START + 2000).is_none());
    sender.handle_response("owner", owner.respond(&request, START + 2000).as_deref());
    assert!(sender.take_reports()[0].problems.contains_key(&Problem::MissingOnPeer));
}

#[test]
fn request_of_another_version_is_rejected() {
    let mut owner = standalone(&[rule(&["max"])]);
    let mut request = new_aggregator(&[rule(&["max"])], 2, START).request("owner").unwrap();
    let response = owner.respond(&request, START).unwrap();
    assert_eq!((request[0], response[0]), (2, 2));
    assert!(!crate::has_other_version(&request));

    request[0] = 1;
    assert!(crate::has_other_version(&request));
    assert_eq!(owner.respond(&request, START), None);
}

#[test]
fn histogram_total_survives_a_sum_that_is_not_finite() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    for (target, offset, sum) in [(1, 0, 1.0), (2, 0, 1.0), (1, 1000, f64::NAN), (2, 1000, 4.0)] {
        let mut histogram = HistogramSum::default().to_histogram(ResetHint::Unknown);
        histogram.sum = sum;
        let details = Details { histograms: vec![(0, histogram)].into(), ..Details::default() };
        let batch = scrape(target, START + offset, &[("m", sum)]).with_details(details);
        aggregator.consume(&batch, START + offset);
    }
    assert_eq!(series(&write_until(&mut aggregator, 2000), TOTAL), [(2, 0.0), (2000, 3.0)]);
}

#[test]
fn rules_that_write_the_same_series_from_different_nodes_are_reported() {
    let for_instance =
        |instance: u64| RuleConfig { selector: format!("m{{instance=\"{instance}\"}}"), ..rule(&["max"]) };
    let same_name = |config: RuleConfig| RuleConfig { keep_metric_names: true, ..config };
    let minimum = RuleConfig { outputs: vec!["min".to_owned()], ..for_instance(2) };
    let configs = [same_name(for_instance(1)), same_name(minimum)];
    let (mut owner, mut sender) = (standalone(&configs), new_aggregator(&configs, 2, START));
    feed(&mut owner, 1, 0, &[("m", 1.0)]);
    feed(&mut sender, 2, 0, &[("m", 2.0)]);
    owner.tick(START + 2000);
    sender.tick(START + 2000);
    // The first request finds the owner, and the second delivers the frame.
    for _ in 0..2 {
        let request = sender.request("owner").unwrap();
        sender.handle_response("owner", owner.respond(&request, START + 2000).as_deref());
    }
    assert_eq!(series(&write_until(&mut owner, 2000), "m"), [(2000, 1.0)]);
    assert_eq!(owner.take_reports()[1].problems[&Problem::Conflict], 1);
}

#[test]
fn prometheus_outputs_ignore_the_first_sample_of_a_new_series() {
    let outputs = ["increase_prometheus", "total_prometheus"];
    let mut aggregator = standalone(&[rule(&outputs)]);
    feed(&mut aggregator, 1, 1000, &[("m", 100.0)]);
    feed(&mut aggregator, 1, 2000, &[("m", 101.0), ("m db=a", 5000.0)]);
    feed(&mut aggregator, 1, 3000, &[("m", 102.0), ("m db=a", 5003.0)]);
    let batches = write_until(&mut aggregator, 4000);
    for output in outputs {
        let samples = series(&batches, &format!("m:2s_without_instance_{output} db=a"));
        assert_eq!(samples.last(), Some(&(4000, 3.0)), "{output}");
    }
}

#[test]
fn zeros_with_timestamps_count_unless_the_scraper_inserted_them() {
    let mut aggregator = standalone(&[rule(&["count_samples"])]);
    for (target, part) in [(1, SlotPart::StartZeros), (2, SlotPart::Body)] {
        let mut batch = scrape(target, START, &[("m", 0.0)]);
        batch.timestamps = Some(vec![START - 5000].into());
        batch.slot = batch.slot.map(|slot| Slot { part, ..slot });
        aggregator.consume(&batch, START);
    }
    let batches = write_until(&mut aggregator, 2000);
    assert_eq!(series(&batches, "m:2s_without_instance_count_samples"), [(2000, 1.0)]);
}

#[test]
fn downsampling_forwards_the_first_sample_after_a_marker() {
    let mut aggregator =
        standalone(&[RuleConfig { without: Vec::new(), interval: "1m".to_owned(), ..rule(&["last"]) }]);
    let body = [("m id=1", 1.0), ("m id=2", 2.0)];

    assert_eq!(feed(&mut aggregator, 1, 0, &[("m id=2", model::stale::STALE_NAN)]).len(), 1);
    assert_eq!(
        samples(&feed(&mut aggregator, 1, 1000, &body)),
        [("m:1m_last id=2 instance=1".to_owned(), 1000, 2.0)]
    );
    assert!(feed(&mut aggregator, 1, 2000, &body).is_empty());
}

#[test]
fn windows_are_not_squeezed_when_their_shift_is_removed() {
    let mut aggregator = standalone(&[]);
    let mut written = Vec::new();

    for (offset, timestamps) in [
        (0, crate::Timestamps::Output),
        (2000, crate::Timestamps::WindowEnd),
        (4000, crate::Timestamps::WindowEnd),
        (6000, crate::Timestamps::WindowEnd),
    ] {
        let rules = Rules::new(&[rule(&["total"])], false).unwrap();
        aggregator.configure(rules, Settings { timestamps, ..SETTINGS }, START + offset);
        for offset in [offset, offset + 1000] {
            feed(&mut aggregator, 1, offset, &[("m", offset as f64)]);
        }
        written.extend(write_until(&mut aggregator, offset + 2000));
    }
    assert_eq!(series(&written, TOTAL), [(4002, 0.0), (6000, 1000.0), (8000, 3000.0)]);
}

#[test]
fn windows_have_no_replica_label() {
    let mut aggregator = standalone(&[rule(&["total"])]);
    let mut batch = scrape(1, START, &[("m copy=r0", 1.0)]);
    batch.slot.as_mut().unwrap().replica_label = Some(xxhash_rust::xxh3::xxh3_64(b"copy"));

    aggregator.consume(&batch, START);
    assert_eq!(series(&write_until(&mut aggregator, 2000), TOTAL).len(), 2);
}

#[test]
fn window_that_lacks_a_node_has_only_totals() {
    let mut aggregator = standalone(&[rule(&["min", "total"])]);
    for offset in [1000, 3000, 5000] {
        feed(&mut aggregator, 1, offset, &[("m", 7.0)]);
    }
    let mut written = write_until(&mut aggregator, 2000);

    aggregator.record_crash(START + 1500);
    written.extend(write_until(&mut aggregator, 6000));
    assert_eq!(series(&written, "m:2s_without_instance_min"), [(2000, 7.0), (6000, 7.0)]);
    assert_eq!(series(&written, TOTAL).len(), 4);
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::Incomplete], 1);
}

#[test]
fn shorter_scrape_interval_counts_a_gauge_once() {
    let mut aggregator = standalone(&[rule(&["sum"])]);
    let mut slow = scrape(1, START, &[("m", 5.0)]);
    slow.slot.as_mut().unwrap().interval = 2000;

    aggregator.consume(&slow, START);
    feed(&mut aggregator, 1, 1000, &[("m", 5.0)]);
    assert_eq!(series(&write_until(&mut aggregator, 2000), "m:2s_without_instance_sum"), [(2000, 5.0)]);
}

#[test]
fn rules_that_differ_only_in_their_selectors_add_up_each_series_once() {
    let matching = |selector: &str| RuleConfig { selector: selector.to_owned(), ..rule(&["sum"]) };
    let mut aggregator = standalone(&[matching(r#"m{instance=~"1|2"}"#), matching(r#"m{instance=~"2|4"}"#)]);
    for target in [1, 2, 4] {
        feed(&mut aggregator, target, 1000, &[("m", target as f64)]);
    }

    assert_eq!(series(&write_until(&mut aggregator, 2000), "m:2s_without_instance_sum"), [(2000, 7.0)]);
}
