//! Tests of the report formats.

use super::{Report, chart, find_version, format_number};

/// A report in which the second agent falls behind and the third fails.
fn report() -> Report {
    let agents = ["collector 1.0.0", "slow <2>", "broken"].map(str::to_owned).to_vec();
    let results: [Result<(f64, f64), String>; 3] =
        [Ok((0.5, 1.0)), Ok((2.0, 0.5)), Err("exited\nlog line".to_owned())];
    let mut report = Report::new("Test".to_owned(), agents);
    report.record("steady", &results);
    report.cost("CPU", &results, |result| result.0);
    report.delivery("Delivered", &results, 0.98, |result| result.1);
    report
}

#[test]
fn table_has_ratios_for_costs_only() {
    let text = report().markdown();
    assert!(text.contains("| collector 1.0.0 | slow <2> | broken |\n|---|---|---|---|\n"), "{text}");
    assert!(text.contains("| CPU | 0.500 | 2.00 (4.00×) | – |"), "{text}");
    assert!(text.contains("| Delivered (%) | 100 | 50.0 | – |"), "{text}");
}

#[test]
fn failed_and_lagging_agents_are_reported() {
    let problems = report().check().unwrap_err();
    assert!(problems.starts_with("broken failed (steady): exited\nslow <2> fell behind"), "{problems}");
    assert_eq!(problems.lines().count(), 2);
}

#[test]
fn chart_scales_bars_and_escapes_names() {
    let svg = chart::render(&report());
    assert!(svg.contains("width=\"100.0\"") && svg.contains("width=\"400.0\""), "{svg}");
    assert!(svg.contains("slow &lt;2&gt;") && !svg.contains("Delivered"), "{svg}");
}

#[test]
fn versions_are_found_in_the_output_of_each_agent() {
    assert_eq!(find_version("vmagent-20260101-120000-tags-v1.151.0-0-g12ab"), Some("1.151.0"));
    assert_eq!(find_version("prometheus, version 3.16.0 (branch: HEAD)"), Some("3.16.0"));
    assert_eq!(find_version("\ngo version: go1.25.1"), None);
}

#[test]
fn numbers_are_rounded_and_grouped() {
    for (value, text) in
        [(0.0, "0"), (0.3214, "0.321"), (15.24, "15.2"), (105.4, "105"), (1_234_567.0, "1,234,567")]
    {
        assert_eq!(format_number(value), text);
    }
}
