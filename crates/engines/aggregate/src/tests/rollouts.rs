//! Two nodes whose rules change one after the other.

use model::stale::is_stale;

use super::*;

fn sum_of(names: &str) -> RuleConfig {
    RuleConfig { selector: format!("{{__name__=~{names:?}}}"), keep_metric_names: true, ..rule(&["sum"]) }
}

/// Returns all that the nodes forward. Each scrapes `a 1` and `b 1`, and they change at 10 s and 20 s.
fn roll_out(old: &[RuleConfig], new: &[RuleConfig], owner: usize) -> Vec<Batch> {
    let mut nodes = [new_aggregator(old, 0, START), new_aggregator(old, 1, START)];
    nodes[owner].acquire_all(START);

    let mut forwarded = Vec::new();
    for offset in (0..=40_000).step_by(250) {
        for (index, changes_at) in [(0, 10_000), (1, 20_000)] {
            let now = START + offset;
            let [node, peer] = nodes.get_disjoint_mut([index, 1 - index]).unwrap();
            if offset == changes_at {
                forwarded.extend(node.configure(Rules::new(new, false).unwrap(), SETTINGS, now));
            }

            if offset % SCRAPE_INTERVAL == 0 {
                let batch = scrape(index as u64, now, &[("a", 1.0), ("b", 1.0)]);
                forwarded.extend(node.consume(&batch, now));
                forwarded.extend(node.rules().remainder(batch));
            }

            forwarded.extend(write_due(node, now));
            if let Some(request) = node.request("peer") {
                node.handle_response("peer", peer.respond(&request, now).as_deref());
            }
        }
    }
    forwarded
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
        let rules = |names: &str| names.split(' ').map(sum_of).collect::<Vec<_>>();
        let forwarded = roll_out(&rules(old), &rules(new), owner);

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
fn gauges_get_markers_only_if_their_previous_scrape_bypassed_the_aggregator() {
    let source = model::source_state::SourceId { key: 1, replica: 0 };
    let [mut added, mut next_owner, mut restarted] = [(); 3].map(|()| standalone(&[sum_of("a")]));
    let markers = |aggregator: &mut Aggregator, offset, previous_scrape| {
        let mut batch = scrape(1, START + offset, &[("a", 1.0), ("b", 1.0)]);
        batch.slot.as_mut().unwrap().previous_scrape = previous_scrape;
        samples(&aggregator.consume(&batch, START + offset)).len()
    };

    assert_eq!([1000, 2000].map(|offset| markers(&mut added, offset, Some(START))), [1, 0]);

    next_owner.import_source(source, added.export_source(source, usize::MAX).as_deref());
    assert_eq!(markers(&mut next_owner, 3000, Some(START + 2000)), 0);
    assert_eq!(markers(&mut restarted, 3000, None), 0);
}

#[test]
fn series_that_another_process_has_forwarded_get_markers() {
    let source = model::source_state::SourceId { key: 1, replica: 0 };
    let body = [("a", 1.0), ("b", 1.0)];
    let [mut reloaded, mut stopped] = [(); 2].map(|()| standalone(&[sum_of("a")]));
    let [mut next_owner, mut restarted] = [(); 2].map(|()| standalone(&[sum_of("a|b")]));

    feed(&mut reloaded, 1, 0, &body);
    reloaded.configure(Rules::new(&[sum_of("a|b")], false).unwrap(), SETTINGS, START);
    next_owner.import_source(source, reloaded.export_source(source, usize::MAX).as_deref());

    feed(&mut stopped, 1, 0, &body);
    restarted.restore(&stopped.snapshot(START).unwrap(), START).unwrap();

    for mut successor in [next_owner, restarted] {
        let markers = samples(&[1000, 2000].map(|offset| feed(&mut successor, 1, offset, &body)).concat());
        assert_eq!(Vec::from_iter(markers.iter().map(|marker| &marker.0)), ["b instance=1"]);
    }
}
