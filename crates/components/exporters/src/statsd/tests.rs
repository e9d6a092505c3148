//! Tests from received lines to exposed metrics.

use std::time::{Duration, Instant};

use component::exporter::text;

use super::*;

const ALL: Dialects = Dialects { dogstatsd: true, influxdb: true, librato: true, signalfx: true };

/// Processes the lines and returns the sorted samples, without the exporter's own metrics.
fn exposed_samples(mappings: &str, lines: &str) -> Vec<String> {
    exposed_samples_within(memory::budget(), mappings, lines)
}

fn exposed_samples_within(budget: &'static memory::Budget, mappings: &str, lines: &str) -> Vec<String> {
    let mappings = Mappings::parse(mappings, 10).unwrap();
    let metrics = component::Metrics::detached();
    let limit = component::StateLimit::with_budget(budget, &metrics, "statsd", "series", 4).unwrap();
    let mut state =
        State { dialects: ALL, mappings, store: Store::new(limit), stats: ExporterStats::default() };
    state.process(lines.as_bytes(), None);
    let mut out = Families::default();
    state.store.write_metrics(Instant::now(), &mut out);
    let page = text(&out.0);
    let mut samples: Vec<String> =
        page.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    samples.sort();
    samples
}

#[test]
fn series_beyond_the_memory_limit_are_rejected_and_existing_ones_are_updated() {
    static BUDGET: memory::Budget = memory::Budget::new(8000);
    assert_eq!(exposed_samples_within(&BUDGET, "", "a:1|c\nb:1|c\nc:1|c\na:1|c"), ["a 2", "b 1"]);
}

#[test]
fn idle_series_without_ttl_yield_to_new_ones_at_the_memory_limit() {
    static BUDGET: memory::Budget = memory::Budget::new(8000);
    let metrics = component::Metrics::detached();
    let limit = component::StateLimit::with_budget(&BUDGET, &metrics, "statsd", "series", 4).unwrap();
    let mappings = Mappings::parse("", 10).unwrap();
    let mut state =
        State { dialects: ALL, mappings, store: Store::new(limit), stats: ExporterStats::default() };
    let mut scrape_after = |lines: &str, seconds: u64| {
        state.process(lines.as_bytes(), None);
        let mut out = Families::default();
        state.store.write_metrics(Instant::now() + Duration::from_secs(seconds), &mut out);
        out.0.iter().map(|family| family.name.to_string()).collect::<Vec<_>>()
    };

    assert_eq!(scrape_after("a:1|c\nb:1|c", 60), ["a", "b"]);
    assert_eq!(scrape_after("c:1|c", 300), ["a", "b"]);
    assert_eq!(scrape_after("a:1|c\nc:1|c", 0), ["a", "c"]);
    assert!(metrics.text().contains("collector_state_evicted_total{state=\"series\"} 1\n"));
}

#[test]
fn summary_at_the_memory_limit_keeps_its_count_and_recent_observations() {
    static BUDGET: memory::Budget = memory::Budget::new(16_000);
    let lines = "t:1000|ms\n".repeat(1000) + &"t:2000|ms\n".repeat(600);
    let samples = exposed_samples_within(&BUDGET, "", &lines);
    assert_eq!(samples[..3], ["t_count 1600", "t_sum 2200", "t{quantile=\"0.5\"} 2"]);
}

#[test]
fn all_sample_types_are_recorded() {
    assert_eq!(exposed_samples("", "a:3|c\na:2|c|@0.5\nb:10|g\nb:+5|g\nb:-2|g"), ["a 7", "b 13"]);
    assert_eq!(exposed_samples("", "a:1|c:2|c\r\n"), ["a 3"]);
    let summary = exposed_samples("", "t:1000:2000:4000|ms|@0.5");
    assert_eq!(summary[..2], ["t_count 6", "t_sum 14"]);
    assert_eq!(summary[2], "t{quantile=\"0.5\"} 2");
}

#[test]
fn tags_of_four_dialects_become_labels() {
    for line in ["a:1|c|#k:v,e:", "a,k=v:1|c", "a#k=v:1|c", "a[k=v]:1|c"] {
        assert_eq!(exposed_samples("", line), ["a{k=\"v\"} 1"], "{line}");
    }
    assert!(exposed_samples("", "a,k=v:1|c|#x:y").is_empty());
}

#[test]
fn malformed_lines_are_ignored() {
    let lines =
        "bad\n:1|c\nx:y|c\nx:1|q\nx:1|s\nx:-1|c\nx:1|c|\nx:1:2|c\nx]a[:1|g\n\u{fffd}:1|g|@0\na:1|c\na:1|g";
    assert_eq!(exposed_samples("", lines), ["_ 1", "a 1", "x_a_ 1"]);
}

#[test]
fn rules_rename_and_drop_metrics() {
    let rules = "
defaults: {observer_type: histogram, buckets: [0.1, 1]}
mappings:
- {match: 'app.*.*', name: 'app_${2}_total', labels: {who: '$1'}, scale: 10}
- {match: 'app.*.*', name: never}
- {match: '^old\\.', match_type: regex, name: x, action: drop}
";
    assert_eq!(
        exposed_samples(rules, "app.web.hits:2|c\nold.a:1|c\n--a--b:1|g"),
        ["_a_b 1", "app_hits_total{who=\"web\"} 20"]
    );
    let histogram = exposed_samples(rules, "t:500|ms");
    let expected = [
        "t_bucket{le=\"+Inf\"} 1",
        "t_bucket{le=\"0.1\"} 0",
        "t_bucket{le=\"1\"} 1",
        "t_count 1",
        "t_sum 0.5",
    ];
    assert_eq!(histogram, expected);
}

#[test]
fn invalid_rules_are_rejected_with_their_pattern() {
    for (rule, expected) in [
        ("{match: 'a b', name: x}", "a glob segment must be"),
        ("{match: a}", "name is required"),
        ("{match: a, name: x, observer_type: z}", "observer_type \"z\""),
        ("{match: '(', match_type: regex, name: x}", "mapping \"(\""),
    ] {
        let error = Mappings::parse(&format!("mappings: [{rule}]"), 10).map(drop).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
