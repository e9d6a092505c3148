//! The limits on the number of series of a target.

use super::*;

const HISTOGRAM: &str = "h_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 1\nh_sum 1\nh_count 1\n";

fn limited(series_limit: usize, new_series_per_hour_limit: usize) -> Target {
    Target::new(Rules { series_limit, new_series_per_hour_limit, ..Rules::default() })
}

/// Returns a target with these limits that continues from `previous`.
fn successor(previous: &Target, series_limit: usize, new_series_per_hour_limit: usize) -> Target {
    let mut next = limited(series_limit, new_series_per_hour_limit);
    next.series.inherit(previous.series.live(), crate::series::ScrapeTime::from_millis(previous.now));
    next.series.inherit_limit_state(previous.series.limit_state());
    next.now = previous.now;
    next
}

/// Scrapes a body and returns the sorted metric names of the admitted series.
fn admitted(target: &mut Target, body: &str) -> String {
    target.scrape(body);
    let mut names: Vec<&str> = target.series.layout().iter().map(|series| series.metric_name()).collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn known_series_continue_and_new_series_are_dropped_without_markers() {
    let mut target = limited(2, 0);
    target.scrape("a 1\nb 1\n");
    let output = target.scrape("x 2\na 2\nb 2\ny 2\n");
    assert_eq!(lines(&output.batches), ["a @2000 2", "b @2000 2"]);
    assert_eq!((output.counts.scraped, output.counts.limited, output.counts.added), (4, 2, 0));
    let warning = output.dropped_samples.unwrap().to_string();
    assert!(warning.starts_with("dropped 2 samples, first: new series exceed series_limit (2)"), "{warning}");
    assert_eq!(lines(&target.scrape("a 3\nb 3\n").batches), ["a @3000 3", "b @3000 3"]);
}

#[test]
fn vanished_series_free_capacity_in_the_same_scrape() {
    let mut target = limited(2, 0);
    assert_eq!(admitted(&mut target, "a 1\nb 1\n"), "a b");
    assert_eq!(admitted(&mut target, "x 1\ny 1\nb 1\n"), "b x");
}

#[test]
fn vanished_series_keep_their_places_for_a_while_if_others_are_rejected() {
    let mut target = limited(2, 0);
    assert_eq!(admitted(&mut target, "a 1\nb 1\nc 1\n"), "a b");
    assert_eq!(admitted(&mut target, "c 1\nd 1\n"), "");
    assert_eq!(admitted(&mut target, "c 1\nd 1\nb 1\n"), "b");

    let warning = target.scrape("c 1\nd{id=\"1\"} 1\nd{id=\"2\"} 1\n").dropped_samples.unwrap().to_string();
    assert!(warning.contains("such as those of d;"), "{warning}");

    target.now += 600_000;
    assert_eq!(admitted(&mut target, "c 1\nd 1\n"), "c d");
}

#[test]
fn known_series_with_another_text_continues() {
    let mut target = limited(1, 0);
    target.scrape("a{x=\"1\",y=\"2\"} 1\n");
    assert_eq!(admitted(&mut target, "b 1\nc 1\nd 1\na{y=\"2\",x=\"1\"} 1\n"), "a");
}

#[test]
fn classic_histogram_is_admitted_as_a_whole() {
    let body = format!("a 1\n{HISTOGRAM}b 1\n");
    assert_eq!(admitted(&mut limited(2, 0), &body), "a b");
    assert_eq!(admitted(&mut limited(4, 0), &body), "a b");
    assert_eq!(admitted(&mut limited(5, 0), &body), "a h_bucket h_bucket h_count h_sum");
    // Only the first series of the second histogram is stored as a candidate.
    let body = format!("{HISTOGRAM}a 1\n{}", HISTOGRAM.replace("h_", "g_"));
    assert_eq!(admitted(&mut limited(3, 0), &body), "a");
}

#[test]
fn histogram_after_a_large_metric_is_not_admitted_in_part() {
    // Each histogram has seven series, so neither fits. The scrape stores only some buckets of the second.
    let histogram = |id: u32| {
        let buckets =
            ["1", "2", "3", "4", "+Inf"].map(|le| format!("h_bucket{{id=\"{id}\",le=\"{le}\"}} 1\n"));
        format!("{}h_sum{{id=\"{id}\"}} 1\nh_count{{id=\"{id}\"}} 1\n", buckets.concat())
    };
    let body = [page(&[("flood", 50)]), histogram(1), histogram(2)].concat();

    assert_eq!(admitted(&mut limited(6, 0), &body), ["flood"; 6].join(" "));
}

#[test]
fn hourly_limit_exempts_the_first_scrape_and_resets() {
    let mut target = limited(0, 1);
    assert_eq!(admitted(&mut target, "a 1\nb 1\n"), "a b");
    assert_eq!(admitted(&mut target, "a 1\nc 1\nd 1\n"), "a c");
    assert_eq!(admitted(&mut target, "a 1\nd 1\n"), "a");
    let mut target = successor(&target, 0, 1);
    assert_eq!(admitted(&mut target, "a 1\nd 1\n"), "a");
    target.now += 3_600_000;
    assert_eq!(admitted(&mut target, "a 1\nd 1\ne 1\n"), "a d");
}

#[test]
fn successor_admits_the_same_series() {
    const BODY: &str = "v 1\nw 1\nx 1\ny 1\nz 1\na 1\nb 1 500\n";
    let mut previous = limited(2, 0);
    previous.scrape("a 1\nb 1 500\n");
    assert_eq!(admitted(&mut successor(&previous, 2, 0), BODY), "a b");
    // The target is down before and after the move.
    previous.series.end(previous.now);
    let mut next = successor(&previous, 2, 0);
    next.series.end(next.now);
    assert_eq!(admitted(&mut next, BODY), "a b");
}

#[test]
fn lowered_limit_ends_the_excess_series() {
    let mut previous = limited(0, 0);
    previous.scrape("a 1\nb 1\n");
    let output = successor(&previous, 1, 0).scrape("a 2\nb 2\n");
    assert_eq!(lines(&output.batches), ["a @2000 2", "b @2000 stale"]);
}

/// Returns a body with a number of series for each metric.
fn page(metrics: &[(&str, usize)]) -> String {
    let lines = metrics
        .iter()
        .flat_map(|(name, count)| (0..*count).map(move |id| format!("{name}{{id=\"{id}\"}} 1\n")));
    lines.collect()
}

/// Scrapes a page and returns the number of admitted series of each of its metrics.
fn admitted_counts(target: &mut Target, metrics: &[(&str, usize)]) -> Vec<usize> {
    let names = admitted(target, &page(metrics));
    metrics.iter().map(|(metric, _)| names.split(' ').filter(|name| name == metric).count()).collect()
}

#[test]
fn large_metrics_do_not_starve_the_others_of_a_first_page() {
    assert_eq!(admitted_counts(&mut limited(20, 0), &[("flood", 25), ("orders", 15)]), [5, 15]);
    assert_eq!(admitted_counts(&mut limited(20, 0), &[("orders", 15), ("flood", 500)]), [15, 5]);

    let floods = [("a", 900), ("b", 500), ("c", 700), ("orders", 15), ("users", 2)];
    assert_eq!(admitted_counts(&mut limited(20, 0), &floods), [0, 3, 0, 15, 2]);
}

#[test]
fn small_metrics_are_admitted_in_the_order_of_the_page() {
    let metrics = [("a", 5), ("b", 5), ("c", 5), ("d", 4), ("e", 3), ("f", 1)];
    assert_eq!(admitted_counts(&mut limited(20, 0), &metrics), [5, 5, 5, 4, 1, 0]);
}

#[test]
fn remaining_capacity_goes_to_small_metrics_first() {
    for mut target in [limited(20, 0), limited(0, 4)] {
        assert_eq!(admitted_counts(&mut target, &[("flood", 16)]), [16]);
        assert_eq!(admitted_counts(&mut target, &[("flood", 500), ("orders", 3)]), [17, 3]);
    }
}

#[test]
fn lowered_limit_ends_the_series_of_the_large_metric() {
    let metrics = [("flood", 100), ("orders", 15)];
    let mut previous = limited(0, 0);
    previous.scrape(&page(&metrics));

    assert_eq!(admitted_counts(&mut successor(&previous, 20, 0), &metrics), [5, 15]);
}

#[test]
fn lowered_limit_gives_no_place_to_a_new_series() {
    let mut previous = limited(3, 0);
    previous.scrape("a 1\nb 1\nc 1\n");

    assert_eq!(admitted(&mut successor(&previous, 2, 0), "x 1\ny 1\na 1\nb 1\nc 1\n"), "a b");
}

#[test]
fn series_that_are_absent_after_a_move_keep_their_places() {
    let mut previous = limited(2, 0);
    previous.scrape("a 1\nb 1\nx 1\n");

    let mut next = successor(&previous, 2, 0);
    assert_eq!(admitted(&mut next, "x 1\na 1\n"), "a");
    assert_eq!(admitted(&mut next, "x 1\na 1\nb 1\n"), "a b");

    // New relabeling rules can rename all series.
    assert_eq!(admitted(&mut successor(&previous, 2, 0), "c 1\nd 1\ny 1\n"), "c d");
}

#[test]
fn stored_series_apply_only_if_they_were_admitted_first() {
    let mut crashed = limited(1, 0);
    crashed.scrape("stored 1 1000\n");
    let stored = crashed.series.limit_state();

    assert!(limited(1, 0).series.is_preceded_by(&stored));
    assert!(!successor(&crashed, 1, 0).series.is_preceded_by(&stored));

    let mut unaware = limited(1, 0);
    unaware.now = crashed.now;
    unaware.scrape("moved 1\n");

    let mut next_owner = successor(&unaware, 1, 0);
    assert!(next_owner.series.is_preceded_by(&stored));

    next_owner.series.restore_limit_state(stored);
    assert_eq!(admitted(&mut next_owner, "new 1\nmoved 1\nstored 1\n"), "stored");
}

#[test]
fn series_of_another_endpoint_take_no_capacity() {
    let rules = || Rules { series_limit: 3, ..Rules::default() };
    let mut sibling = Target::new(rules());
    sibling.scrape("a 1\nb 1\nc 1\n");

    let mut state = sibling.series.limit_state();
    state.admitted.extend(sibling.series.live().iter().map(|series| series.stable_hash()));

    let mut target = Target::new(rules());
    target.series.inherit_limit_state(state);

    assert_eq!(lines(&target.scrape("x 1\ny 1\n").batches).len(), 2);
    assert_eq!(lines(&target.scrape("x 1\ny 1\nz 1\n").batches).len(), 3);
}
