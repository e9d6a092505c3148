//! Two nodes whose rules change one after the other.

use model::stale::is_stale;

use super::*;

fn sum_of(names: &str) -> RuleConfig {
    RuleConfig { selector: format!("{{__name__=~{names:?}}}"), keep_metric_names: true, ..rule(&["sum"]) }
}

fn total_of(names: &str) -> RuleConfig {
    RuleConfig { outputs: vec!["total".to_owned()], ..sum_of(names) }
}

/// A change of the rules. A node without rules has removed the component.
struct Rollout<'a> {
    old: &'a [RuleConfig],
    new: &'a [RuleConfig],
    /// The node that holds the partitions.
    owner: usize,
    /// When each node changes.
    changes_at: [i64; 2],
    timestamps: Timestamps,
}

impl<'a> Rollout<'a> {
    fn new(old: &'a [RuleConfig], new: &'a [RuleConfig], owner: usize) -> Self {
        Self { old, new, owner, changes_at: [10_000, 20_000], timestamps: Timestamps::WindowEnd }
    }

    /// Returns all that the nodes forward. Each scrapes the gauges `a` and `b` with the value 1, and the
    /// counters `x`, `y` and `z`, which grow by 1 per second.
    fn run(&self) -> Vec<Batch> {
        let settings = Settings { timestamps: self.timestamps, ..SETTINGS };
        let rules = |configs| Rules::new(configs, false).unwrap();
        let mut nodes = [0, 1].map(|id| Aggregator::new("test", id, rules(self.old), settings, START));
        nodes[self.owner].acquire_all(START);

        let mut forwarded = Vec::new();
        for offset in (0..=40_000).step_by(250) {
            for index in [0, 1] {
                let now = START + offset;
                let [node, peer] = nodes.get_disjoint_mut([index, 1 - index]).unwrap();
                if offset == self.changes_at[index] {
                    let markers = match self.new {
                        [] => node.remove_rules(now),
                        new => node.configure(rules(new), settings, now),
                    };
                    forwarded.extend(markers);
                }

                if offset % SCRAPE_INTERVAL == 0 {
                    let count = (offset / SCRAPE_INTERVAL) as f64;
                    let body = [("a", 1.0), ("b", 1.0), ("x", count), ("y", count), ("z", count)];
                    let batch = scrape(index as u64, now, &body);
                    if self.new.is_empty() && offset >= self.changes_at[index] {
                        forwarded.push(batch);
                    } else {
                        forwarded.extend(node.consume(&batch, now));
                        forwarded.extend(node.rules().remainder(batch));
                    }
                }

                forwarded.extend(write_due(node, now));
                if let Some(request) = node.request("peer").filter(|_| self.is_running(index, offset)) {
                    let response = peer.respond(&request, now).filter(|_| self.is_running(1 - index, offset));
                    node.handle_response("peer", response.as_deref());
                }
            }
        }
        forwarded
    }

    fn is_running(&self, node: usize, offset: i64) -> bool {
        !self.new.is_empty() || offset < self.changes_at[node] + 2000
    }
}

fn roll_out(old: &[RuleConfig], new: &[RuleConfig], owner: usize) -> Vec<Batch> {
    Rollout::new(old, new, owner).run()
}

/// Returns one rule for each word.
fn rules_of(words: &str, rule: fn(&str) -> RuleConfig) -> Vec<RuleConfig> {
    words.split_whitespace().map(rule).collect()
}

/// Evaluates `sum(metric)` at a time.
fn sum_at(forwarded: &[Batch], metric: &str, offset: i64) -> f64 {
    let last = |labels| {
        series(forwarded, &format!("{metric}{labels}")).into_iter().rfind(|sample| sample.0 <= offset)
    };
    ["", " instance=0", " instance=1"]
        .into_iter()
        .filter_map(last)
        .map(|sample| sample.1)
        .filter(|value| !is_stale(*value))
        .sum()
}

#[test]
fn edited_selectors_give_neither_partial_nor_double_sums() {
    let edits = [("a", "a|b"), ("a|b", "a"), ("a", "b a"), ("b a", "a")];

    for ((old, new), owner) in edits.into_iter().flat_map(|edit| [(edit, 0), (edit, 1)]) {
        let forwarded = roll_out(&rules_of(old, sum_of), &rules_of(new, sum_of), owner);

        let whole: Vec<_> = (1..=18).map(|window| (2000 * window, 2.0)).collect();
        assert_eq!(series(&forwarded, "a"), whole, "{old} to {new}");
        assert!(series(&forwarded, "b").iter().all(|sample| sample.1 == 2.0 || is_stale(sample.1)));
        assert!((0..40).all(|second| sum_at(&forwarded, "b", 1000 * second) <= 2.0), "{old} to {new}");
        assert_eq!([3000, 15_000, 30_000].map(|offset| sum_at(&forwarded, "b", offset)), [2.0; 3]);
    }
}

#[test]
fn changed_output_is_omitted_until_all_nodes_have_it() {
    for owner in [0, 1] {
        let forwarded =
            roll_out(&[sum_of("a")], &[RuleConfig { interval: "4s".to_owned(), ..sum_of("a") }], owner);

        assert!(series(&forwarded, "a").iter().all(|sample| sample.1 == 2.0 || is_stale(sample.1)));
        assert_eq!([3000, 15_000, 30_000].map(|offset| sum_at(&forwarded, "a", offset)), [2.0, 0.0, 2.0]);
    }
}

#[test]
fn total_continues_through_a_restart_with_another_selector() {
    let mut old = standalone(&[rule(&["total"])]);
    feed(&mut old, 1, 0, &[("m", 1.0)]);
    feed(&mut old, 1, 1000, &[("m", 3.0)]);

    let mut new = new_aggregator(&[RuleConfig { selector: "{}".to_owned(), ..rule(&["total"]) }], 2, START);
    new.restore(&old.snapshot(START + 1500).unwrap(), START + 1500).unwrap();
    feed(&mut new, 1, 2000, &[("m", 7.0)]);

    assert_eq!(series(&write_until(&mut new, 4000), TOTAL), [(2, 0.0), (2000, 2.0), (4000, 6.0)]);
}

#[test]
fn series_that_another_process_has_forwarded_get_markers() {
    let source = model::source_state::SourceId { key: 1, replica: 0 };
    let body = [("a", 1.0), ("b", 1.0)];
    let [mut reloaded, mut stopped] = [(); 2].map(|()| standalone(&[sum_of("a")]));
    let [mut next_owner, mut restarted] = [(); 2].map(|()| standalone(&[sum_of("a|b")]));

    feed(&mut reloaded, 1, 0, &body);
    reloaded.configure(Rules::new(&[sum_of("a|b")], false).unwrap(), SETTINGS, START);
    next_owner
        .import_source(source, reloaded.export_source(source, KeySharing::Exclusive, usize::MAX).as_deref());

    feed(&mut stopped, 1, 0, &body);
    restarted.restore(&stopped.snapshot(START).unwrap(), START).unwrap();

    for mut successor in [next_owner, restarted] {
        let markers = samples(&[1000, 2000].map(|offset| feed(&mut successor, 1, offset, &body)).concat());
        assert_eq!(Vec::from_iter(markers.iter().map(|marker| &marker.0)), ["b instance=1"]);
    }
}

#[test]
fn split_and_merged_rules_omit_no_sum() {
    for (old, new) in [("a|b", "a b"), ("a b", "a|b"), ("a b", "b|c a|d")] {
        for owner in [0, 1] {
            let forwarded = roll_out(&rules_of(old, sum_of), &rules_of(new, sum_of), owner);

            let whole: Vec<_> = (1..=18).map(|window| (2000 * window, 2.0)).collect();
            assert_eq!(series(&forwarded, "a"), whole, "{old} to {new}");
            assert_eq!(series(&forwarded, "b"), whole, "{old} to {new}");
        }
    }
}

const REGROUPINGS: [(&str, &str); 4] =
    [("x|y|z", "x y z"), ("x y z", "x|y|z"), ("x|y z", "x y|z"), ("x y|z", "z|y|v x|w")];

#[test]
fn totals_continue_when_their_metrics_move_between_rules() {
    let unchanged = rules_of("x|y|z", total_of);
    let expected = series(&roll_out(&unchanged, &unchanged, 0), "x");

    for ((old, new), owner) in REGROUPINGS.into_iter().flat_map(|edit| [(edit, 0), (edit, 1)]) {
        let old_rules = rules_of(old, total_of);
        let new_rules = rules_of(new, total_of);
        let rollout = Rollout { changes_at: [10_500, 20_250], ..Rollout::new(&old_rules, &new_rules, owner) };
        let forwarded = rollout.run();

        for metric in ["x", "y", "z"] {
            assert_eq!(series(&forwarded, metric), expected, "{metric}: {old} to {new}");
        }
    }
}

#[test]
fn totals_continue_when_their_state_moves_to_other_rules() {
    let source = model::source_state::SourceId { key: 1, replica: 0 };
    let body = |value| [("x", value), ("y", value), ("z", value)];

    for (old, new) in REGROUPINGS {
        // The state moves back and forth, so that a baseline from an earlier move would count twice.
        let mut node = standalone(&rules_of(old, total_of));
        let mut written = Vec::new();
        for (step, words) in (0..8).zip([new, old].into_iter().cycle()) {
            let now = START + 1000 * step;
            feed(&mut node, 1, 1000 * step, &body(step as f64));
            node.flush(now);

            let mut next = new_aggregator(&rules_of(words, total_of), 2 + step as u64, now);
            next.import_source(
                source,
                node.export_source(source, KeySharing::Exclusive, usize::MAX).as_deref(),
            );
            for index in 0..PARTITIONS {
                next.acquire(index, node.release(index, usize::MAX).as_deref(), now);
            }
            node = next;
            written.extend(write_due(&mut node, now));
        }
        written.extend(write_until(&mut node, 8000));

        for metric in ["x", "y", "z"] {
            let expected = [(2, 0.0), (2000, 1.0), (4000, 3.0), (6000, 5.0), (8000, 7.0)];
            assert_eq!(series(&written, metric), expected, "{metric}: {old} to {new}");
        }
    }
}

#[test]
fn totals_within_a_scrape_continue_when_rules_are_split_or_merged() {
    let within_scrape = |names: &str| RuleConfig {
        interval: String::new(),
        without: vec!["cpu".to_owned()],
        ..total_of(names)
    };
    let body = |value| [("x cpu=0", value), ("y cpu=0", value), ("z cpu=0", value)];

    for (old, new) in REGROUPINGS {
        let mut aggregator = standalone(&rules_of(old, within_scrape));
        feed(&mut aggregator, 1, 0, &body(10.0));
        feed(&mut aggregator, 1, 1000, &body(13.0));

        let rules = Rules::new(&rules_of(new, within_scrape), false).unwrap();
        let mut written = aggregator.configure(rules, SETTINGS, START + 1500);
        written.extend(feed(&mut aggregator, 1, 2000, &body(17.0)));

        for metric in ["x", "y", "z"] {
            assert_eq!(series(&written, &format!("{metric} instance=1")), [(2000, 7.0)], "{old} to {new}");
        }
    }
}

#[test]
fn raw_series_return_only_after_their_aggregate_has_ended() {
    let old = [sum_of("a|b")];

    for (new, owner) in [("a", 0), ("a", 1), ("", 0), ("", 1)] {
        let new_rules = rules_of(new, sum_of);
        let rollout = Rollout { timestamps: Timestamps::Output, ..Rollout::new(&old, &new_rules, owner) };
        let forwarded = rollout.run();

        for offset in (0..40_000).step_by(250) {
            assert!(sum_at(&forwarded, "b", offset) <= 2.0, "{new:?} at {offset}");
        }
        assert_eq!(sum_at(&forwarded, "b", 15_000), 2.0);
    }
}

#[test]
fn restarted_nodes_hold_back_the_series_that_earlier_windows_include() {
    let narrow = [RuleConfig { selector: r#"b{instance="0"}"#.to_owned(), ..sum_of("b") }];
    let mut nodes = [new_aggregator(&[sum_of("b")], 0, START), new_aggregator(&narrow, 1, START)];
    let is_forwarded = |node: &Aggregator, offset| {
        node.rules().remainder(scrape(1, START + offset, &[("b", 1.0)])).is_some()
    };

    // The second successor meets only a peer with equal rules.
    for sender in [2, 3] {
        for offset in [0, 250] {
            nodes[1].tick(START + offset);
            exchange_both_ways(&mut nodes, START + offset);
        }
        assert_eq!([5000, 15_000].map(|offset| is_forwarded(&nodes[1], offset)), [false, true]);

        nodes[0] = std::mem::replace(&mut nodes[1], new_aggregator(&narrow, sender, START));
    }
}

#[test]
fn node_does_not_aggregate_without_a_peer_that_has_removed_the_component() {
    let old = [sum_of("a")];
    let forwarded = Rollout { changes_at: [10_000, 39_000], ..Rollout::new(&old, &[], 1) }.run();

    assert!(series(&forwarded, "a").iter().all(|sample| sample.1 == 2.0 || is_stale(sample.1)));
    assert_eq!(sum_at(&forwarded, "a", 35_000), 2.0);
}

#[test]
fn raw_series_return_only_after_their_continuing_group_has_omitted_them() {
    let old = [sum_of("b")];
    let new = [RuleConfig { selector: r#"b{instance="0"}"#.to_owned(), ..sum_of("b") }];

    for (timestamps, owner) in [Timestamps::WindowEnd, Timestamps::Output].into_iter().zip([0, 1]) {
        let forwarded =
            Rollout { timestamps, changes_at: [11_250, 20_000], ..Rollout::new(&old, &new, owner) }.run();

        for offset in (0..40_000).step_by(250) {
            assert!(sum_at(&forwarded, "b", offset) <= 2.0, "{timestamps:?} at {offset}");
        }
        assert_eq!(sum_at(&forwarded, "b", 35_000), 2.0);
    }
}
