//! Nothing but its one writer continues a total: neither a raw counter nor another owner of its target.

use model::source_state::SourceId;
use model::stale::is_stale;

use super::*;
use crate::Problem;

const SCRAPE_TOTAL: &str = "m:without_cpu_total instance=1";

fn total_without_cpu(interval: &str) -> RuleConfig {
    RuleConfig { interval: interval.to_owned(), without: vec!["cpu".to_owned()], ..rule(&["total"]) }
}

/// Returns the totals after a scrape of an assigned target, whose counter grows by 1 per second.
fn scrape_assigned(aggregator: &mut Aggregator, second: i64) -> Vec<f64> {
    let mut batch = scrape(1, START + 1000 * second, &[("m cpu=0", second as f64)]);
    batch.slot.as_mut().unwrap().is_assigned = true;

    let written = aggregator.consume(&batch, batch.timestamp);
    series(&written, SCRAPE_TOTAL).into_iter().map(|(_, total)| total).collect()
}

#[test]
fn total_never_has_the_labels_of_an_input() {
    for interval in ["2s", ""] {
        for body in [&["m"][..], &["m cpu=0", "m"], &["m", "m cpu=0"]] {
            let config = RuleConfig { keep_metric_names: true, ..total_without_cpu(interval) };
            let mut aggregator = standalone(&[config]);

            let mut written = Vec::new();
            for offset in [0, 1000] {
                let body = Vec::from_iter(body.iter().map(|series| (*series, offset as f64)));
                written.extend(feed(&mut aggregator, 1, offset, &body));
            }
            written.extend(write_until(&mut aggregator, 2000));

            let totals = series(&written, "m aggregated=total instance=1");
            assert_eq!(totals.last().map(|sample| sample.1), Some(1000.0 * body.len() as f64), "{body:?}");
            assert_eq!(series(&written, "m instance=1"), []);
        }
    }
}

#[test]
fn total_becomes_another_series_when_an_input_with_its_labels_appears() {
    let mut aggregator = standalone(&[RuleConfig { keep_metric_names: true, ..total_without_cpu("2s") }]);

    let mut written = Vec::new();
    for second in 0..8 {
        let body = [("m cpu=0", second as f64), ("m", 0.0)];
        feed(&mut aggregator, 1, 1000 * second, &body[..if second < 7 { 1 } else { 2 }]);
        written.extend(write_due(&mut aggregator, START + 1000 * second));
    }

    // The partition moves between the change of the labels and the next window.
    aggregator.tick(START + 8000);
    for index in 0..PARTITIONS {
        let state = aggregator.release(index, usize::MAX);
        aggregator.acquire(index, state.as_deref(), START + 8000);
    }
    written.extend(write_until(&mut aggregator, 8000));

    let previous = series(&written, "m instance=1");
    assert!(matches!(previous[..], [(2, 0.0), (2000, 1.0), (4000, last)] if is_stale(last)), "{previous:?}");
    assert_eq!(
        series(&written, "m aggregated=total instance=1"),
        [(2002, 0.0), (4000, 2.0), (6000, 4.0), (8000, 6.0)]
    );
}

#[test]
fn total_within_a_scrape_ends_when_it_becomes_another_series() {
    let mut aggregator = standalone(&[RuleConfig { keep_metric_names: true, ..total_without_cpu("") }]);
    feed(&mut aggregator, 1, 0, &[("m cpu=0", 0.0)]);

    let written =
        [1000, 2000].map(|offset| feed(&mut aggregator, 1, offset, &[("m cpu=0", 1.0), ("m", 0.0)]));

    let previous = series(&written.concat(), "m instance=1");
    assert!(matches!(previous[..], [(1000, value)] if is_stale(value)), "{previous:?}");
}

#[test]
fn total_within_a_scrape_needs_a_majority_and_then_starts_from_zero() {
    let mut aggregator = standalone(&[total_without_cpu("")]);
    assert_eq!([0, 1].map(|second| scrape_assigned(&mut aggregator, second)).concat(), [0.0, 1.0]);

    aggregator.set_cut_off(true);
    assert!(scrape_assigned(&mut aggregator, 2).is_empty());
    assert_eq!(aggregator.take_reports()[0].problems[&Problem::Incomplete], 1);

    aggregator.set_cut_off(false);
    assert_eq!([3, 4].map(|second| scrape_assigned(&mut aggregator, second)).concat(), [0.0, 1.0]);
}

#[test]
fn total_within_a_scrape_starts_only_when_a_lost_owner_has_stopped() {
    let [mut continuing, mut successor] = [(); 2].map(|()| standalone(&[total_without_cpu("")]));
    scrape_assigned(&mut continuing, 0);

    for (aggregator, expected) in [(&mut continuing, &[1.0, 2.0, 3.0][..]), (&mut successor, &[0.0])] {
        aggregator.set_lost_node_stop(START + 2500);
        assert_eq!([1, 2, 3].map(|second| scrape_assigned(aggregator, second)).concat(), expected);
    }
}

#[test]
fn total_within_a_scrape_starts_only_when_peers_can_have_found_a_restarted_seed() {
    let mut previous_owner = standalone(&[total_without_cpu("")]);
    scrape_assigned(&mut previous_owner, 4);

    let [mut seed, mut successor] = [(); 2].map(|()| {
        let rules = Rules::new(&[total_without_cpu("")], false).unwrap();
        Aggregator::new("test", 2, rules, Settings { has_cluster: true, ..SETTINGS }, START)
    });
    let source = SourceId { key: 1, replica: 0 };
    successor.import_source(
        source,
        previous_owner.export_source(source, KeySharing::Exclusive, usize::MAX).as_deref(),
    );

    for (aggregator, expected) in [(&mut successor, &[1.0, 2.0, 3.0][..]), (&mut seed, &[0.0])] {
        assert_eq!([5, 6, 7].map(|second| scrape_assigned(aggregator, second)).concat(), expected);
    }
    assert_eq!(Vec::from_iter(seed.take_reports()[0].problems.keys()), [&Problem::Transition]);
}

#[test]
fn lone_node_starts_totals_only_when_the_peers_of_its_predecessor_have_stopped() {
    for (peers, first_window) in [(&[][..], 6000), (&[peer_process(1)], 2000)] {
        let rules = Rules::new(&[rule(&["total"])], false).unwrap();
        let mut node = Aggregator::new("test", 2, rules, Settings { has_cluster: true, ..SETTINGS }, START);
        node.set_peers(peers, START);
        node.acquire_all(START);

        (0..8).for_each(|second| drop(feed(&mut node, 1, 1000 * second, &[("m", second as f64)])));

        assert_eq!(series(&write_until(&mut node, 8000), TOTAL)[1].0, first_window);
        assert!(node.take_reports()[0].problems.keys().all(|problem| problem.is_expected()));
    }
}

#[test]
fn counter_ends_when_a_total_with_the_distinguishing_label_replaces_it() {
    let mut aggregator = standalone(&[]);
    feed(&mut aggregator, 1, 0, &[("m", 1.0)]);

    let config = RuleConfig { keep_metric_names: true, ..total_without_cpu("2s") };
    aggregator.configure(Rules::new(&[config], false).unwrap(), SETTINGS, START + 500);

    let raw = series(&feed(&mut aggregator, 1, 1000, &[("m", 2.0)]), "m instance=1");
    assert!(matches!(raw[..], [(1000, value)] if is_stale(value)), "{raw:?}");
}

#[test]
fn only_targets_from_the_cluster_count_as_assigned() {
    let mut aggregator = standalone(&[total_without_cpu("")]);

    feed(&mut aggregator, 2, 0, &[("m cpu=0", 1.0)]);
    assert!(!aggregator.has_assigned_targets());

    scrape_assigned(&mut aggregator, 1);
    assert!(aggregator.has_assigned_targets());
}
