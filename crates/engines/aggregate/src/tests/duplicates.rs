//! A series counts once, however many targets and nodes have it. Counters grow by 1 per second.

use std::ops::Range;

use model::source_state::SourceId;
use model::stale::is_stale;

use super::*;
use crate::Problem;
use crate::member::MEMBER_BYTES;

const SECONDS: i64 = 40;

/// Two nodes, of which the first holds all partitions.
struct Pair {
    nodes: [Aggregator; 2],
    written: Vec<Batch>,
}

impl Pair {
    /// Calls `step` in each second. It returns the nodes that scrape, with their batches.
    fn run(mut step: impl FnMut(&mut [Aggregator; 2], i64) -> Vec<(usize, Batch)>) -> Self {
        let mut nodes = [0, 1].map(|id| new_aggregator(&[rule(&["increase", "sum"])], id, START));
        nodes[1].set_node_name("second");
        nodes[0].acquire_all(START);

        let mut written = Vec::new();
        for second in 0..SECONDS {
            let now = START + 1000 * second;
            for (node, batch) in step(&mut nodes, second) {
                nodes[node].consume(&batch, now);
            }

            for now in [now, now + 250, now + 500] {
                nodes[1].tick(now);
                written.extend(write_due(&mut nodes[0], now));
                exchange_both_ways(&mut nodes, now);
            }
        }
        Self { nodes, written }
    }

    /// Returns the windows of an output by their last second.
    fn output(&self, name: &str) -> Vec<(i64, f64)> {
        let samples = series(&self.written, &format!("m:2s_without_instance_{name}")).into_iter();
        samples.filter(|sample| !is_stale(sample.1)).map(|(end, value)| (end / 1000 - 1, value)).collect()
    }

    /// Asserts that no window has more or, for sums, less than `count` series, and that the last is exact.
    #[track_caller]
    fn assert_counts(&self, count: f64) {
        let increases = self.output("increase");
        assert!(increases.iter().all(|(_, increase)| *increase <= 2.0 * count), "{increases:?}");
        assert_eq!(increases.last(), Some(&(SECONDS - 7, 2.0 * count)), "{increases:?}");

        let sums = self.output("sum");
        assert!(sums.iter().all(|(second, sum)| *sum == count * *second as f64), "{sums:?}");
        assert!(sums.len() >= 14, "{sums:?}");
    }
}

/// Returns a scrape of `target` with the series `m` of each of these instances.
fn federating(target: u64, instances: Range<u64>, second: i64) -> Batch {
    let names = Vec::from_iter(instances.map(|instance| format!("m instance={instance}")));
    let body = Vec::from_iter(names.iter().map(|name| (name.as_str(), second as f64)));

    scrape(target, START + 1000 * second, &body)
}

/// Returns a scrape of `target` whose series has the label `instance` of another target.
fn exposing(target: u64, instance: u64, second: i64) -> Batch {
    let batch = scrape(instance, START + 1000 * second, &[("m", second as f64)]);
    let slot = batch.slot.map(|slot| Slot { target, is_assigned: true, ..slot });

    Batch { source: target, slot, ..batch }
}

#[test]
fn series_of_two_targets_counts_once() {
    for node in [0, 1] {
        let mut pair = Pair::run(|_, second| {
            vec![(0, exposing(1, 1, second)), (node, exposing(2, 1, second)), (node, exposing(3, 3, second))]
        });

        pair.assert_counts(2.0);
        assert!(pair.nodes[0].take_reports()[0].problems.contains_key(&Problem::Duplicate));
    }
}

#[test]
fn target_that_two_nodes_scrape_counts_once() {
    for is_assigned in [false, true] {
        let pair = Pair::run(|_, second| {
            let batch = exposing(1, 1, second);
            let batch = Batch { slot: batch.slot.map(|slot| Slot { is_assigned, ..slot }), ..batch };
            vec![(0, batch.clone()), (1, batch)]
        });

        pair.assert_counts(1.0);
    }
}

#[test]
fn either_target_continues_a_series_when_the_other_fails() {
    for failing in [1, 2] {
        let pair = Pair::run(|_, second| {
            let targets = [(0, 1), (1, 2)].into_iter();
            let scraped = targets.filter(|(_, target)| *target != failing || !(12..20).contains(&second));
            scraped.map(|(node, target)| (node, exposing(target, 1, second))).collect()
        });

        pair.assert_counts(1.0);
    }
}

#[test]
fn moves_change_nothing_for_a_duplicate() {
    let source = SourceId { key: 2, replica: 0 };

    let pair = Pair::run(|nodes, second| {
        if second == 21 {
            let state = nodes[1].export_source(source, KeySharing::Exclusive, usize::MAX);
            nodes[0].import_source(source, state.as_deref());
        }
        for index in 0..PARTITIONS {
            let state = nodes[0].release(index, usize::MAX);
            nodes[0].acquire(index, state.as_deref(), START + 1000 * second);
        }

        vec![(0, exposing(1, 1, second)), (usize::from(second < 21), exposing(2, 1, second))]
    });

    pair.assert_counts(1.0);
    assert!(pair.output("increase").iter().all(|(second, increase)| *second < 8 || *increase == 2.0));
}

#[test]
fn counter_that_is_pushed_to_two_nodes_counts_once() {
    let mut nodes = [0, 1].map(|id| new_aggregator(&[rule(&["increase"])], id, START));
    nodes[1].set_node_name("second");
    nodes[0].acquire_all(START);

    let mut written = Vec::new();
    for second in 0..SECONDS {
        let now = START + 1000 * second;
        nodes[second as usize % 2].consume(&Batch { slot: None, ..exposing(1, 1, second) }, now);

        nodes[1].tick(now);
        written.extend(write_due(&mut nodes[0], now));
        exchange_both_ways(&mut nodes, now);
    }

    let increases = series(&written, "m:2s_without_instance_increase");
    assert!(increases.iter().all(|(_, increase)| *increase <= 2.0), "{increases:?}");
    assert_eq!(increases.last().map(|sample| sample.1), Some(2.0));
}

#[test]
fn duplicate_in_long_lists_counts_once() {
    // The lists are kept apart or merged, depending on their lengths.
    for (first, second_node) in [(0..100, 99..120), (0..50, 49..120), (0..110, 109..120)] {
        for node in [0, 1] {
            let pair = Pair::run(|_, second| {
                let other = federating(2, second_node.clone(), second);
                vec![(0, federating(1, first.clone(), second)), (node, other)]
            });

            pair.assert_counts(120.0);
        }
    }
}

#[test]
fn duplicate_is_found_in_merged_lists_and_after_a_move() {
    for moves in [false, true] {
        let mut node = standalone(&[rule(&["sum"])]);

        // Each scrape arrives after the end of its window, and so has a frame of its own.
        for (target, instances) in [(1, 0..40), (2, 40..80), (3, 80..100), (4, 39..40)] {
            assert!(!node.take_reports()[0].problems.contains_key(&Problem::Duplicate));
            node.consume(&federating(target, instances, 3), START + 4000);
            node.tick(START + 4000);

            for index in (0..PARTITIONS).filter(|_| moves) {
                let state = node.release(index, usize::MAX);
                node.acquire(index, state.as_deref(), START + 4000);
            }
        }

        assert_eq!(node.take_reports()[0].problems[&Problem::Duplicate], 1);
    }
}

#[test]
fn slow_scrape_of_a_duplicate_counts_once() {
    let mut nodes = [0, 1].map(|id| new_aggregator(&[rule(&["total"])], id, START));
    nodes[1].set_node_name("second");
    nodes[0].acquire_all(START);

    // A scrape reuses the layout of its target, and so the plans.
    let layout = exposing(1, 1, 0).layout;
    let slow = Batch { layout: layout.clone(), ..exposing(2, 1, 1) };
    nodes[0].consume(&exposing(1, 1, 0), START);
    nodes[0].consume(&exposing(1, 1, 1), START + 1000);
    nodes[1].consume(&Batch { layout, ..exposing(2, 1, 0) }, START);

    for now in [START + 2000, START + 2250, START + 2500] {
        nodes.iter_mut().for_each(|node| drop(node.tick(now)));
        exchange_both_ways(&mut nodes, now);

        if now == START + 2000 {
            nodes[1].consume(&slow, now);
        }
    }

    assert_eq!(series(&write_until(&mut nodes[0], 2000), TOTAL), [(2, 0.0), (2000, 1.0)]);
}

#[test]
fn unwritten_windows_share_one_list_of_their_series() {
    let mut node = standalone(&[rule(&["total"])]);

    for second in 0..10 {
        let now = START + 1000 * second;
        node.consume(&federating(1, 0..1000, second), now);
        write_due(&mut node, now);
    }

    let one_list = 1000 * MEMBER_BYTES;
    assert!(node.pending_bytes() > 2 * one_list);
    assert!((one_list..one_list + 100).contains(&node.member_list_bytes()));

    for offset in (6000..=21_000).step_by(1000) {
        write_until(&mut node, offset);
    }
    node.tick(START + 26_000);
    assert_eq!(node.member_list_bytes(), 0);
}

#[test]
fn late_frame_is_kept_until_the_window_in_which_it_counts_is_written() {
    let mut node = standalone(&[rule(&["total"])]);

    for second in 0..10 {
        let now = START + 1000 * second;
        node.consume(&federating(1, 0..1000, second), now);
        write_due(&mut node, now);
    }

    // The node has been paused since the last scrape.
    for (offset, is_kept) in [(20_000, true), (22_000, false)] {
        write_until(&mut node, offset);
        node.tick(START + offset + SETTINGS.delay + 1000);
        assert_eq!(node.pending_bytes() > 0, is_kept, "{offset}");
        assert_eq!(node.member_list_bytes() > 0, is_kept, "{offset}");
    }
}
