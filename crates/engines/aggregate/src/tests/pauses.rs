//! A node that survives a pause continues its partitions, or enables their new owner to count what it has not
//! written.

use std::ops::Range;

use super::*;

/// Two nodes that each scrape a counter which grows by 1 per second. The first holds all partitions.
struct Pair {
    nodes: [Aggregator; 2],
    written: Vec<Batch>,
}

impl Pair {
    fn new(config: &RuleConfig, timestamps: [Timestamps; 2]) -> Self {
        let mut nodes = [0, 1].map(|number: usize| {
            let rules = Rules::new(std::slice::from_ref(config), false).unwrap();
            let settings = Settings { timestamps: timestamps[number], ..SETTINGS };

            let mut node = Aggregator::new("test", number as u64, rules, settings, START);
            node.set_node_name(&number.to_string());
            node.set_peers(&[peer_process(1)], START);
            node
        });
        nodes[0].acquire_all(START);
        Self { nodes, written: Vec::new() }
    }

    fn of_totals() -> Self {
        Self::new(&rule(&["total"]), [Timestamps::WindowEnd; 2])
    }

    /// Runs some nodes for some seconds. The counters stop growing at 40 s.
    fn run(&mut self, running: &[usize], seconds: Range<i64>) {
        for second in seconds {
            let now = START + second * 1000;

            for number in running {
                let node = &mut self.nodes[*number];
                node.record_activity(now);
                feed(node, *number as u64, second * 1000, &[("m", second.min(40) as f64)]);
                self.written.extend(write_due(node, now));
            }
            if running.len() == 2 {
                (0..2).for_each(|_| exchange_both_ways(&mut self.nodes, now));
            }
        }
    }

    fn suspend(&mut self, node: usize) {
        (0..PARTITIONS).for_each(|index| self.nodes[node].suspend(index));
    }

    fn regain(&mut self, node: usize, second: i64) {
        assert!((0..PARTITIONS).all(|index| self.nodes[node].regain(index, START + second * 1000)));
    }

    fn hand_over(&mut self, from: usize, second: i64) {
        for index in 0..PARTITIONS {
            let state = self.nodes[from].release(index, usize::MAX);
            self.nodes[1 - from].acquire(index, state.as_deref(), START + second * 1000);
        }
    }

    /// Returns the increase of the total and its number of resets. Its timestamps must advance.
    fn increase(&self) -> (f64, usize) {
        let mut samples = series(&self.written, TOTAL);
        assert!(samples.is_sorted_by(|earlier, later| earlier.0 < later.0), "{samples:?}");
        samples.retain(|(_, value)| !value.is_nan());

        let steps = samples.windows(2).map(|pair| (pair[0].1, pair[1].1));
        let resets = steps.clone().filter(|(before, after)| after < before).count();
        (steps.map(|(before, after)| if after < before { after } else { after - before }).sum(), resets)
    }
}

#[test]
fn partition_that_no_peer_has_held_continues() {
    let mut pair = Pair::of_totals();
    pair.run(&[0, 1], 0..15);
    pair.run(&[1], 15..20);

    pair.suspend(0);
    pair.regain(0, 20);
    pair.run(&[0, 1], 20..60);

    assert_eq!(pair.increase(), (80.0, 0));
}

#[test]
fn new_owner_counts_the_windows_that_a_paused_node_has_not_written() {
    let mut pair = Pair::of_totals();
    pair.run(&[0, 1], 0..15);
    pair.run(&[1], 15..24);
    pair.nodes[1].acquire_all(START + 24_000);
    pair.run(&[1], 24..30);

    pair.suspend(0);
    pair.run(&[0, 1], 30..60);

    assert_eq!(pair.increase(), (80.0, 1));
}

#[test]
fn regained_partition_does_not_continue_if_a_paused_peer_has_written_it_since() {
    let mut pair = Pair::of_totals();
    pair.run(&[0, 1], 0..15);
    pair.run(&[1], 15..24);
    pair.nodes[1].acquire_all(START + 24_000);
    pair.run(&[1], 24..30);

    pair.suspend(0);
    pair.suspend(1);
    pair.regain(0, 34);
    pair.run(&[0, 1], 34..36);
    assert!(!pair.nodes[0].holds(0));

    // The sample after a reset to the older total would add all of that total again.
    let (increase, resets) = pair.increase();
    assert!(increase < 60.0 && resets == 1, "{increase}");
}

/// Returns the increase of a counter that grows by 1 per second for a minute. Its node is paused from 5 to
/// 20 s, and a successor scrapes it from 14 s on.
fn increase_after_takeover(is_returned: bool) -> f64 {
    let source = model::source_state::SourceId { key: 7, replica: 0 };
    let [mut paused, mut successor] = [standalone(&[rule(&["total"])]), standalone(&[rule(&["total"])])];
    let scrape_at = |node: &mut Aggregator, second: i64| {
        let batch = scrape(7, START + second * 1000, &[("m", second as f64)]);
        let slot = batch.slot.map(|slot| Slot { is_assigned: true, ..slot });
        node.record_activity(START + second * 1000);
        node.consume(&Batch { slot, ..batch }, START + second * 1000);
    };

    (0..=5).for_each(|second| scrape_at(&mut paused, second));
    (14..=20).for_each(|second| scrape_at(&mut successor, second));

    paused.record_activity(START + 20_000);
    paused.import_source(source, None);
    if is_returned {
        let state = successor.export_source(source, KeySharing::Exclusive, usize::MAX);
        paused.import_source(source, state.as_deref());
    }

    for second in 21..=60 {
        scrape_at(if is_returned { &mut paused } else { &mut successor }, second);
        paused.record_activity(START + second * 1000);

        if let Some(request) = paused.release_orphans() {
            (0..2).for_each(|_| drop(successor.respond(&request, START + second * 1000).unwrap()));
        }
    }

    let total = |node: &mut Aggregator| {
        let values = series(&write_until(node, 62_000), TOTAL).into_iter().map(|(_, value)| value);
        values.fold(0.0, f64::max)
    };
    total(&mut paused) + total(&mut successor)
}

#[test]
fn increase_until_the_first_scrape_of_a_successor_counts_once() {
    assert_eq!([true, false].map(increase_after_takeover), [60.0; 2]);
}

#[test]
fn pushed_counter_keeps_its_baseline_through_a_pause() {
    let mut node = standalone(&[rule(&["total"])]);

    for second in [0, 1, 2, 32, 33] {
        let now = START + second * 1000;
        node.record_activity(now);
        node.consume(&Batch { slot: None, ..scrape(1, now, &[("m", second as f64)]) }, now);
    }

    let totals = series(&write_until(&mut node, 36_000), TOTAL);
    assert_eq!(totals.iter().map(|(_, value)| *value).fold(0.0, f64::max), 33.0);
}

#[test]
fn constant_series_is_written_in_incomplete_windows() {
    let config = RuleConfig { without: Vec::new(), keep_metric_names: true, ..rule(&["max"]) };
    let mut node = standalone(&[config]);
    node.record_crash(START + 1000);

    for (offset, changing) in [(0, 1.0), (1000, 2.0)] {
        feed(&mut node, 1, offset, &[("m kind=info", 1.0), ("m kind=changing", changing)]);
    }

    assert_eq!(samples(&write_until(&mut node, 2000)), [("m instance=1 kind=info".to_owned(), 2000, 1.0)]);
}

#[test]
fn timestamps_move_to_the_output_only_when_no_peer_needs_the_window_end() {
    let mut pair = Pair::new(&rule(&["total"]), [Timestamps::WindowEnd, Timestamps::Output]);
    pair.run(&[0, 1], 0..11);
    pair.hand_over(0, 11);
    pair.run(&[0, 1], 11..21);
    pair.hand_over(1, 21);
    pair.run(&[0, 1], 21..31);

    pair.hand_over(0, 31);
    pair.nodes[0].flush(START + 31_000);
    (0..2).for_each(|_| exchange_both_ways(&mut pair.nodes, START + 31_000));
    pair.nodes[1].set_peers(&[], START + 31_000);
    pair.run(&[1], 31..61);

    assert_eq!(pair.increase(), (70.0, 0));
    assert_eq!(series(&pair.written, TOTAL).last().unwrap().0, 60_000);
}

#[test]
fn node_that_has_worked_alone_joins_a_peer_without_losing_an_increase() {
    let alone = Settings { is_clustered: false, timestamps: Timestamps::WindowEnd, ..SETTINGS };
    let rules = || Rules::new(&[rule(&["total"])], false).unwrap();
    let mut pair = Pair::new(&rule(&["total"]), [Timestamps::Output; 2]);
    pair.nodes[0].configure(rules(), alone, START);
    pair.run(&[0], 0..15);

    // The next process has the new default.
    let state = pair.nodes[0].snapshot(START + 15_000).unwrap();
    let settings = Settings { timestamps: Timestamps::Output, ..alone };
    pair.nodes[0] = Aggregator::new("test", 2, rules(), settings, START + 16_000);
    pair.nodes[0].restore(&state, START + 16_000).unwrap();

    pair.written.extend(pair.nodes[0].join_peers(START + 16_000));
    pair.nodes[1].acquire_all(START + 16_000);
    pair.run(&[0, 1], 16..60);

    assert_eq!(pair.increase(), (40.0 + 24.0, 1));
}

#[test]
fn node_that_works_alone_needs_no_confirmation_of_its_peers() {
    let mut node = standalone(&[rule(&["max"])]);
    node.configure(
        Rules::new(&[rule(&["max"])], false).unwrap(),
        Settings { is_clustered: false, ..SETTINGS },
        START,
    );
    node.set_peers(&[peer_process(1)], START);

    feed(&mut node, 1, 0, &[("m", 3.0)]);

    assert_eq!(series(&write_until(&mut node, 2000), "m:2s_without_instance_max"), [(2000, 3.0)]);
}
