//! Two scrape components whose targets have the same key, so that they share a source but move separately.

use model::source_state::SourceId;
use model::{Batch, Slot};

use super::{SCRAPE_INTERVAL, START, TOTAL, rule, scrape, series, standalone, write_until};
use crate::{Aggregator, KeySharing, RuleConfig};

const SOURCE: SourceId = SourceId { key: 7, replica: 0 };
/// The IDs of the two targets.
const MOVING: u64 = 1;
const STAYING: u64 = 2;

/// Returns a node with a total that is written with each scrape.
fn node() -> Aggregator {
    standalone(&[RuleConfig { interval: String::new(), without: vec!["cpu".to_owned()], ..rule(&["total"]) }])
}

/// Returns a scrape of a counter that grows by 10 per second.
fn batch(target: u64, second: i64, previous_second: Option<i64>) -> Batch {
    let time_of = |second| START + second * SCRAPE_INTERVAL;
    let batch = scrape(target, time_of(second), &[("m cpu=0", 10.0 * second as f64)]);

    let slot = Slot { previous_scrape: previous_second.map(time_of), ..batch.slot.unwrap() };
    Batch { source: SOURCE.key, slot: Some(slot), ..batch }
}

/// Consumes a batch, and returns the total of its target.
fn total_after(node: &mut Aggregator, batch: &Batch) -> f64 {
    let name = format!("m:without_cpu_total instance={}", batch.slot.unwrap().target);
    series(&node.consume(batch, batch.timestamp), &name).last().unwrap().1
}

/// Scrapes a target that was also scraped a second earlier, and returns its total.
fn next_total(node: &mut Aggregator, target: u64, second: i64) -> f64 {
    total_after(node, &batch(target, second, Some(second - 1)))
}

/// Returns a node that has scraped both targets up to second 2, so that their totals are 20.
fn node_with_both() -> Aggregator {
    let mut node = node();

    for second in 0..=2 {
        next_total(&mut node, MOVING, second);
        next_total(&mut node, STAYING, second);
    }
    node
}

fn hand_over(from: &mut Aggregator, to: &mut Aggregator) {
    to.import_source(SOURCE, from.export_source(SOURCE, KeySharing::Shared, usize::MAX).as_deref());
}

/// Moves both targets, as if they belonged to one component.
fn hand_over_all(from: &mut Aggregator, to: &mut Aggregator) {
    to.import_source(SOURCE, from.export_source(SOURCE, KeySharing::Exclusive, usize::MAX).as_deref());
}

#[test]
fn both_totals_continue_when_one_target_leaves_and_returns() {
    let mut home = node_with_both();
    let mut other = node();

    hand_over(&mut home, &mut other);
    assert_eq!([next_total(&mut other, MOVING, 3), next_total(&mut home, STAYING, 3)], [30.0; 2]);

    hand_over(&mut other, &mut home);
    assert_eq!([next_total(&mut home, MOVING, 4), next_total(&mut home, STAYING, 4)], [40.0; 2]);
}

#[test]
fn both_totals_continue_when_the_targets_leave_for_different_nodes() {
    let mut home = node_with_both();
    let mut first = node();
    let mut second = node();

    hand_over(&mut home, &mut first);
    hand_over(&mut home, &mut second);

    assert_eq!([next_total(&mut first, MOVING, 3), next_total(&mut second, STAYING, 3)], [30.0; 2]);
}

#[test]
fn only_the_acquired_target_restarts_after_a_takeover() {
    let mut home = node_with_both();
    home.import_source(SOURCE, None);

    assert_eq!(total_after(&mut home, &batch(MOVING, 3, None)), 0.0);
    assert_eq!(next_total(&mut home, STAYING, 3), 30.0);
}

#[test]
fn outdated_copy_does_not_continue_a_total() {
    for previous_second in [None, Some(3)] {
        let mut home = node_with_both();
        let mut other = node();

        hand_over(&mut home, &mut other);

        // Each node now gets the target that was last scraped on the other, but not its state.
        assert_eq!(total_after(&mut other, &batch(STAYING, 4, previous_second)), 0.0);
        assert_eq!(total_after(&mut home, &batch(MOVING, 4, previous_second)), 0.0);
    }
}

#[test]
fn state_of_a_lost_target_does_not_continue_on_a_later_owner() {
    let mut home = node();
    let mut other = node();
    next_total(&mut home, MOVING, 0);
    next_total(&mut home, MOVING, 1);

    home.import_source(SOURCE, None);
    hand_over(&mut home, &mut other);

    assert_eq!(total_after(&mut other, &batch(MOVING, 3, None)), 0.0);
}

#[test]
fn both_totals_continue_after_a_restart() {
    let snapshot = node_with_both().snapshot(START + 2500).unwrap();
    let mut restarted = node();
    restarted.restore(&snapshot, START + 2500).unwrap();

    for target in [MOVING, STAYING] {
        assert_eq!(total_after(&mut restarted, &batch(target, 3, None)), 30.0);
    }
}

#[test]
fn window_has_all_increases_of_the_target_that_stays() {
    let mut node = standalone(&[rule(&["total"])]);

    for second in 0..4 {
        let batch = batch(STAYING, second, Some(second - 1).filter(|second| *second >= 0));
        node.consume(&batch, batch.timestamp);
        node.import_source(SOURCE, None);
    }

    let totals = series(&write_until(&mut node, 4000), &format!("{TOTAL} cpu=0"));
    assert_eq!(totals.last(), Some(&(4000, 30.0)));
}

#[test]
fn targets_of_one_component_continue_after_an_unseen_scrape() {
    let mut home = node_with_both();
    let mut other = node();

    // The scrapes of seconds 3 and 5 yield no sample that reaches the aggregator.
    hand_over_all(&mut home, &mut other);
    assert_eq!([next_total(&mut other, MOVING, 4), next_total(&mut other, STAYING, 4)], [40.0; 2]);

    hand_over_all(&mut other, &mut home);
    assert_eq!([next_total(&mut home, MOVING, 6), next_total(&mut home, STAYING, 6)], [60.0; 2]);
}

#[test]
fn targets_of_one_component_continue_after_moves_without_a_scrape() {
    let mut home = node_with_both();
    let mut other = node();

    hand_over_all(&mut home, &mut other);
    hand_over_all(&mut other, &mut home);
    hand_over_all(&mut home, &mut other);

    assert_eq!([next_total(&mut other, MOVING, 4), next_total(&mut other, STAYING, 4)], [40.0; 2]);
}

#[test]
fn lost_targets_of_one_component_do_not_continue_on_a_later_owner() {
    let mut home = node_with_both();
    let mut other = node();

    home.import_source(SOURCE, None);
    hand_over_all(&mut home, &mut other);

    assert_eq!([next_total(&mut other, MOVING, 4), next_total(&mut other, STAYING, 4)], [0.0; 2]);
}

#[test]
fn only_the_acquired_target_waits_for_a_lost_node() {
    let assigned = |mut batch: Batch| {
        batch.slot.as_mut().unwrap().is_assigned = true;
        batch
    };

    let mut home = node_with_both();
    home.import_source(SOURCE, None);
    home.set_lost_node_stop(START + 10 * SCRAPE_INTERVAL);

    assert_eq!(total_after(&mut home, &assigned(batch(STAYING, 3, Some(2)))), 30.0);

    let acquired = assigned(batch(MOVING, 3, None));
    assert!(home.consume(&acquired, acquired.timestamp).is_empty());
}
