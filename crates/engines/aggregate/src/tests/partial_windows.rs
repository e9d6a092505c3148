//! A window is exact or omitted after a start, a restart, a new rule and a lost handover.
//!
//! Counters grow by 1 per second, and windows last 6 s.

use model::source_state::SourceId;
use model::stale::is_stale;

use super::*;

const TARGETS: i64 = 6;
/// The scrapes of the targets are spread over this interval.
const SLOW_INTERVAL: i64 = 3000;
const STEP: i64 = SLOW_INTERVAL / TARGETS;
const END: i64 = 120_000;
const WHOLE_INCREASE: f64 = 6.0 * TARGETS as f64;

fn rules(output: &str) -> Rules {
    Rules::new(&[RuleConfig { interval: "6s".to_owned(), ..rule(&[output]) }], false).unwrap()
}

/// A node without peers, and what it has written.
struct Node {
    aggregator: Aggregator,
    output: &'static str,
    is_pushed: bool,
    /// Whether the targets were scraped before the aggregator was created.
    has_earlier_scrapes: bool,
    written: Vec<Batch>,
}

impl Node {
    fn new(output: &'static str, is_pushed: bool) -> Self {
        let mut aggregator = Self::process(output, is_pushed, 0);
        aggregator.acquire_all(START);

        Self { aggregator, output, is_pushed, has_earlier_scrapes: false, written: Vec::new() }
    }

    fn process(output: &str, is_pushed: bool, offset: i64) -> Aggregator {
        let settings =
            Settings { delay: 2000, is_clustered: false, has_exclusive_pushes: is_pushed, ..SETTINGS };
        Aggregator::new("test", offset as u64, rules(output), settings, START + offset)
    }

    fn run(&mut self, period: std::ops::Range<i64>) {
        for offset in period.step_by(STEP as usize) {
            let now = START + offset;
            let target = offset % SLOW_INTERVAL / STEP;
            let batch = scrape(target as u64, now, &[("m", offset as f64 / 1000.0)]);

            let previous_scrape = self.has_earlier_scrapes.then_some(now - SLOW_INTERVAL);
            let slot = batch.slot.map(|slot| Slot { interval: SLOW_INTERVAL, previous_scrape, ..slot });

            self.aggregator.consume(&Batch { slot: slot.filter(|_| !self.is_pushed), ..batch }, now);
            self.written.extend(write_due(&mut self.aggregator, now));
        }
    }

    fn restart(&mut self, downtime: std::ops::Range<i64>) {
        let snapshot = self.aggregator.snapshot(START + downtime.start).unwrap();

        self.aggregator = Self::process(self.output, self.is_pushed, downtime.end);
        self.aggregator.restore(&snapshot, START + downtime.end).unwrap();
    }

    /// Asserts that each window after `since` has the expected value, and that the last ones are written.
    #[track_caller]
    fn assert_exact(&self, since: i64, expected: f64, case: &str) {
        let mut windows = series(&self.written, &format!("m:6s_without_instance_{}", self.output));
        windows.retain(|(end, value)| *end > since && !is_stale(*value));

        assert!(windows.iter().all(|(_, value)| (value - expected).abs() < 0.01), "{case}: {windows:?}");
        assert!(windows.iter().filter(|(end, _)| *end >= END - 18_000).count() == 3, "{case}: {windows:?}");
    }
}

#[test]
fn increase_is_exact_or_omitted_after_a_clean_restart() {
    for is_pushed in [false, true] {
        for stop in (24_000..30_000).step_by(STEP as usize) {
            // The longer ones outlast the baselines of some targets, and of all.
            for downtime in [500, 1500, 5000, 13_000, 40_000] {
                let mut node = Node::new("increase", is_pushed);
                node.run(0..stop);
                node.restart(stop..stop + downtime);
                node.run(stop + downtime..END);

                let case = format!("pushed: {is_pushed}, stop at {stop} for {downtime}");
                node.assert_exact(12_000, WHOLE_INCREASE, &case);
            }
        }
    }
}

#[test]
fn second_restart_keeps_omitting_the_window_of_the_first() {
    let mut node = Node::new("count_series", false);
    node.run(0..28_000);
    node.restart(28_000..29_000);
    node.run(29_000..31_000);
    node.restart(31_000..31_500);
    node.run(31_500..END);

    node.assert_exact(0, TARGETS as f64, "two restarts");
}

#[test]
fn increase_of_a_new_rule_starts_when_all_series_have_a_baseline() {
    for reload in (24_000..30_000).step_by(STEP as usize) {
        let mut node = Node::new("max", false);
        node.run(0..reload);

        node.output = "increase";
        let settings = Settings { delay: 2000, is_clustered: false, ..SETTINGS };
        node.aggregator.configure(rules("increase"), settings, START + reload);
        node.run(reload..END);

        node.assert_exact(0, WHOLE_INCREASE, &format!("reload at {reload}"));
    }
}

#[test]
fn component_that_a_reload_adds_starts_with_a_complete_window() {
    for (output, expected) in [("count_samples", 2.0 * TARGETS as f64), ("increase", WHOLE_INCREASE)] {
        let mut node = Node { has_earlier_scrapes: true, ..Node::new(output, false) };
        node.aggregator = Node::process(output, false, 4000);
        node.aggregator.acquire_all(START + 4000);
        node.run(4000..END);

        node.assert_exact(0, expected, output);
    }
}

#[test]
fn increase_is_omitted_when_baselines_do_not_fit_into_a_handover() {
    let mut node = Node::new("increase", false);
    node.run(0..26_000);

    let source = SourceId { key: 1, replica: 0 };
    let state = node.aggregator.export_source(source, KeySharing::Exclusive, 40);
    node.aggregator.import_source(source, state.as_deref());
    node.run(26_000..END);

    node.assert_exact(6000, WHOLE_INCREASE, "lost baselines");
}

#[test]
fn group_that_one_node_rejects_is_omitted() {
    for is_pushed in [false, true] {
        let configs = [rule(&["count_samples"])];
        let mut nodes = [(0, 10), (1, 1)].map(|(id, max_groups)| {
            let settings = Settings { max_groups, ..SETTINGS };
            Aggregator::new("test", id, Rules::new(&configs, false).unwrap(), settings, START)
        });
        nodes[0].acquire_all(START);

        let mut written = Vec::new();
        for now in (START..=START + 8000).step_by(1000) {
            for (target, node) in (0..).zip(&mut nodes) {
                let batch = scrape(target, now, &[("m g=admitted", 1.0), ("m g=rejected", 1.0)]);

                node.consume(&Batch { slot: batch.slot.filter(|_| !is_pushed), ..batch }, now);
                written.extend(write_due(node, now));
            }
            exchange_both_ways(&mut nodes, now);
        }

        let counts =
            |group: &str| series(&written, &format!("m:2s_without_instance_count_samples g={group}"));
        assert_eq!(counts("admitted"), [(2000, 4.0), (4000, 4.0)]);
        assert_eq!(counts("rejected"), []);
    }
}
