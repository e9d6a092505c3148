//! Renders a report as text of at most 100 columns: a row per step and per node, then the violated
//! guarantees.

use std::time::Duration;

use syntax::text_table::{self, Layout};

use super::{Growth, GuaranteeCheck, NodeCost, Report, StepReport};
use crate::scenario::Limit;
use crate::verifier::TargetScore;

/// The maximum number of targets listed when a guarantee is violated.
const MAX_WORST_TARGETS: usize = 5;
/// A scenario has synthetic targets and a short interval, so its costs are no basis for a deployment.
const SIZING_HINT: &str =
    "RSS includes the executable; to find out what to deploy, run `collector loadtest size`";

/// Whether tables have columns for the CPU and memory of the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CostColumns {
    /// The tables have them.
    #[default]
    Shown,
    /// The nodes are unoptimized, so their cost is not that of the product.
    Omitted,
}

/// The whole report as text, without a newline at its end.
#[must_use]
pub fn table(report: &Report) -> String {
    table_with(report, CostColumns::Shown)
}

/// Like [`table`], with or without the cost of the nodes.
pub(crate) fn table_with(report: &Report, costs: CostColumns) -> String {
    let mut lines = vec![summary_line(report)];
    lines.extend(steps(report));
    lines.extend(report.steps.iter().filter_map(allowed_gaps_line));
    lines.push(String::new());
    lines.extend(nodes(&report.nodes, costs));
    lines.extend(writers(report));
    lines.extend(growth(&report.growth));
    lines.extend(report.logs.iter().map(|logs| format!("\nlog lines\n{}", logs.table())));
    lines.extend(report.checks.values().map(|check| check.text.clone()));
    if report.unjudged_samples > 0 {
        lines.push(format!(
            "{} samples were not verified: the series limit was exceeded; lower --churn",
            report.unjudged_samples
        ));
    }
    let violations: Vec<String> = report
        .steps
        .iter()
        .flat_map(|step| step.promises.iter().filter(|p| !p.kept).map(|p| violation_line(step, p)))
        .collect();
    if !violations.is_empty() {
        lines.push(String::new());
        lines.extend(violations);
        lines.extend(report.worst.iter().take(MAX_WORST_TARGETS).map(worst_target_line));
        lines.extend(cpu_stall_warning(report));
    }
    lines.extend(report.logs.iter().filter(|logs| !logs.passed).map(|logs| logs.result_line()));
    lines.push(result_line(report));
    lines.join("\n")
}

fn writers(report: &Report) -> Vec<String> {
    if report.writers.is_empty() {
        return Vec::new();
    }

    let mut rows = vec![["", "", ""].map(str::to_owned), ["writer", "targets", "samples"].map(str::to_owned)];
    for (name, totals) in &report.writers {
        let name = if name.is_empty() { "{{WRITE_URL}}" } else { name };
        rows.push([name.to_owned(), totals.targets.to_string(), totals.samples.to_string()]);
    }
    columns(&rows)
}

/// Returns a warning if CPU starvation may explain a violation.
fn cpu_stall_warning(report: &Report) -> Option<String> {
    let seconds = seconds(report.stood_still_ms as f64);
    let is_significant = 3 * report.stood_still_ms as i64 > report.interval_ms && report.stood_still_ms > 0;
    is_significant.then(|| {
        format!("this machine was overloaded: a process waited {seconds} for a CPU, which may be the cause")
    })
}

fn summary_line(report: &Report) -> String {
    let received = &report.receiver;
    let per_sample = received.wire_bytes as f64 / received.samples.max(1) as f64;
    format!(
        "{}: {:.0} s, {} targets, {} series, {} samples in {} requests, {per_sample:.1} bytes per sample\n",
        report.scenario, report.seconds, report.targets, report.series, received.samples, received.accepted
    )
}

fn steps(report: &Report) -> Vec<String> {
    let headings = [
        "step", "at", "took", "takeover", "slots", "gaps", "max gap", "max age", "dupes", "rejected",
        "markers", "moved", "",
    ];
    let mut rows = vec![headings.map(str::to_owned)];
    rows.extend(report.steps.iter().map(step));
    let total =
        StepReport { what: "total".to_owned(), figures: report.total.clone(), ..StepReport::default() };
    rows.push(step(&total));
    if let Some(last) = rows.last_mut() {
        last[1].clear();
        last[12].clear();
    }
    columns(&rows)
}

fn step(step: &StepReport) -> [String; 13] {
    let counts = &step.figures;
    let dash = || "-".to_owned();
    let affected = match &step.nodes[..] {
        [node_name] => format!(" {node_name}"),
        [] => String::new(),
        node_names => format!(" {} nodes", node_names.len()),
    };
    [
        step.what.clone() + &affected,
        mm_ss(Duration::from_millis(u64::try_from(step.at_ms).unwrap_or(0))),
        step.took_ms.filter(|_| step.step != "kill").map_or_else(dash, |ms| seconds(ms as f64)),
        step.first_scrape_ms.map_or_else(dash, |ms| seconds(ms as f64)),
        counts.slots.to_string(),
        counts.gaps.to_string(),
        if counts.longest_gap_ms == 0 { dash() } else { seconds(counts.longest_gap_ms as f64) },
        if counts.max_age_ms == 0 { dash() } else { seconds(counts.max_age_ms as f64) },
        counts.duplicates.max(counts.duplicate_samples).to_string(),
        counts.refused_samples.to_string(),
        (counts.missing_markers + counts.false_markers).to_string(),
        counts.moved.to_string(),
        if step.all_held() { "held".to_owned() } else { "VIOLATED".to_owned() },
    ]
}

/// Explains why the guarantees of a step held although it has gaps.
fn allowed_gaps_line(step: &StepReport) -> Option<String> {
    let gaps = step.figures.gaps;
    if gaps == 0 || !step.all_held() {
        return None;
    }
    let gap_checks = step.promises.iter().filter(|check| check.of.starts_with("gaps"));
    let allowed = match gap_checks.map(|check| check.limit).reduce(Limit::or)? {
        Limit::AtMost(limit) => format!("up to {limit} per affected target"),
        Limit::Any => "any number".to_owned(),
    };
    Some(format!("{}: {gaps} gaps (missed scrapes); this step allows {allowed}", step.what))
}

fn growth(nodes: &[Growth]) -> Vec<String> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let row = |Growth { node, before, after, steady }: &Growth| {
        [
            node.clone(),
            format!("{} → {} MiB", before.rss_bytes >> 20, after.rss_bytes >> 20),
            format!("{} → {}", before.descriptors, after.descriptors),
            format!("{} → {} KiB", before.disk_bytes >> 10, after.disk_bytes >> 10),
            if *steady { "steady" } else { "GREW" }.to_owned(),
        ]
    };
    let mut rows = vec![["baseline → end", "RSS", "descriptors", "disk", ""].map(str::to_owned)];
    rows.extend(nodes.iter().map(row));
    [String::new()].into_iter().chain(columns(&rows)).collect()
}

fn nodes(nodes: &[NodeCost], costs: CostColumns) -> Vec<String> {
    let headings = ["node", "state", "targets", "samples/s", "CPU s", "µs/sample", "cores", "RSS", "peak"];
    let mut rows = vec![headings.map(str::to_owned)];
    rows.extend(nodes.iter().map(node));

    if costs == CostColumns::Shown {
        return columns(&rows).into_iter().chain([SIZING_HINT.to_owned()]).collect();
    }

    let without_costs = |[name, state, targets, rate, ..]: [String; 9]| [name, state, targets, rate];
    let mut lines = columns(&Vec::from_iter(rows.into_iter().map(without_costs)));
    lines.push("CPU and memory are omitted, because this build is unoptimized".to_owned());
    lines
}

fn node(node: &NodeCost) -> [String; 9] {
    let dash = || "-".to_owned();
    let mib = |bytes: u64| format!("{} MiB", bytes >> 20);
    [
        node.name.clone(),
        node.state.clone(),
        node.targets.map_or_else(dash, |t| t.to_string()),
        node.samples_per_second.map_or_else(dash, short_rate),
        format!("{:.2}", node.cpu_seconds),
        node.cpu_us_per_scraped_sample.map_or_else(dash, |us| format!("{us:.2}")),
        if node.seconds > 0.0 { format!("{:.3}", node.cpu_seconds / node.seconds) } else { dash() },
        mib(node.rss_bytes),
        mib(node.peak_rss_bytes),
    ]
}

/// Aligns rows in columns: the first to the left, the others to the right.
pub fn columns<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let layouts: [Layout; N] =
        std::array::from_fn(|index| if index == 0 { Layout::LEFT } else { Layout::RIGHT });

    text_table::lines(&layouts, rows.iter()).collect()
}

fn violation_line(step: &StepReport, check: &GuaranteeCheck) -> String {
    format!(
        "{} at {}: {} {}, {} allowed, from {:.1} s to {:.1} s",
        step.what,
        mm_ss(Duration::from_millis(u64::try_from(step.at_ms).unwrap_or(0))),
        check.found,
        check.of,
        check.limit,
        check.from_ms as f64 / 1000.0,
        check.to_ms as f64 / 1000.0
    )
}

fn worst_target_line(score: &TargetScore) -> String {
    format!(
        "  {}: {} gaps ({} never scraped, {} lost), {} duplicates, {} partial; missed at {:?}",
        format!("{} {}", score.writer, score.target).trim_start(),
        score.gaps,
        score.never_scraped,
        score.lost,
        score.duplicates,
        score.partial,
        score.missing_at_ms.iter().take(MAX_WORST_TARGETS).collect::<Vec<_>>()
    )
}

fn result_line(report: &Report) -> String {
    let checks = report.steps.iter().flat_map(|step| &step.promises);
    let others = report.growth.iter().map(|node| node.steady).chain(report.optional_checks());
    let checks = checks.map(|check| check.kept).chain(others);
    let (total, held) = (checks.clone().count(), checks.filter(|held| *held).count());
    let suffix = if report.interrupted { " (interrupted)" } else { "" };
    if let Some(error) = &report.error {
        return format!("FAILED: {held} of {total} guarantees held until the run was aborted: {error}");
    }
    match (report.passed, report.total.slots) {
        (false, 0) => format!("FAILED: nothing was scraped{suffix}"),
        (true, _) => format!("PASSED: {held} of {total} guarantees held{suffix}"),
        (false, _) => format!("FAILED: {held} of {total} guarantees held{suffix}"),
    }
}

/// Formats milliseconds as `1.2 s`.
pub(super) fn seconds(ms: f64) -> String {
    format!("{:.1} s", ms / 1000.0)
}

/// Formats a duration as `01:05`.
pub fn mm_ss(duration: Duration) -> String {
    format!("{:02}:{:02}", duration.as_secs() / 60, duration.as_secs() % 60)
}

/// Formats a rate compactly.
pub(crate) fn short_rate(rate: f64) -> String {
    match rate {
        r if r >= 999_950.0 => format!("{:.1}M", r / 1e6),
        r if r >= 10_000.0 => format!("{:.1}k", r / 1e3),
        r => format!("{r:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::PeriodCounts;

    fn check(quantity: &'static str, found: u64) -> GuaranteeCheck {
        GuaranteeCheck {
            of: quantity,
            from_ms: 45_000,
            to_ms: 52_000,
            limit: Limit::AtMost(3),
            found,
            kept: found <= 3,
        }
    }

    fn report() -> Report {
        let counts = |gaps| PeriodCounts {
            slots: 900,
            gaps,
            most_gaps: gaps,
            longest_gap_ms: 2000 * gaps as i64,
            moved: 20,
            ..PeriodCounts::default()
        };
        let start = StepReport {
            what: "start".to_owned(),
            figures: counts(0),
            promises: vec![check("duplicates", 0)],
            ..StepReport::default()
        };
        let kill = StepReport {
            step: "kill".to_owned(),
            what: "kill".to_owned(),
            at_ms: 45_000,
            nodes: vec!["node-1".to_owned()],
            took_ms: Some(0),
            first_scrape_ms: Some(1340),
            figures: counts(4),
            promises: vec![check("gaps of a target that is hit", 4), check("duplicates", 0)],
            ..StepReport::default()
        };
        let node = NodeCost {
            name: "node-1".to_owned(),
            state: "killed".to_owned(),
            seconds: 45.0,
            samples: 450_000,
            samples_per_second: Some(10_000.0),
            cpu_seconds: 0.9,
            cpu_us_per_scraped_sample: Some(2.0),
            rss_bytes: 21 << 20,
            peak_rss_bytes: 22 << 20,
            ..NodeCost::default()
        };
        let worst_target = TargetScore {
            target: "target-00007".to_owned(),
            gaps: 4,
            never_scraped: 4,
            missing_at_ms: vec![5, 6],
            ..TargetScore::default()
        };
        Report {
            scenario: "kill".to_owned(),
            seconds: 60.0,
            targets: 60,
            series: 30_300,
            total: counts(4),
            steps: vec![start, kill],
            nodes: vec![node],
            worst: vec![worst_target],
            ..Report::default()
        }
    }

    #[test]
    fn violations_are_listed_with_the_worst_targets() {
        let expected = "\
kill: 60 s, 60 targets, 30300 series, 0 samples in 0 requests, 0.0 bytes per sample

step            at  took  takeover  slots  gaps  max gap  max age  dupes  rejected  markers  moved
start        00:00     -         -    900     0        -        -      0         0        0     20      held
kill node-1  00:45     -     1.3 s    900     4    8.0 s        -      0         0        0     20  VIOLATED
total                  -         -    900     4    8.0 s        -      0         0        0     20

node     state  targets  samples/s  CPU s  µs/sample  cores     RSS    peak
node-1  killed        -      10.0k   0.90       2.00  0.020  21 MiB  22 MiB
RSS includes the executable; to find out what to deploy, run `collector loadtest size`

kill at 00:45: 4 gaps of a target that is hit, 3 allowed, from 45.0 s to 52.0 s
  target-00007: 4 gaps (4 never scraped, 0 lost), 0 duplicates, 0 partial; missed at [5, 6]
FAILED: 2 of 3 guarantees held";
        assert_eq!(table(&report()), expected);
        let overloaded = Report { interval_ms: 1_000, stood_still_ms: 1_234, ..report() };
        let text = table(&overloaded);
        let [.., warning, _] = &text.lines().collect::<Vec<_>>()[..] else { panic!("{text}") };
        assert_eq!(
            *warning,
            "this machine was overloaded: a process waited 1.2 s for a CPU, which may be the cause"
        );
    }

    #[test]
    fn cost_columns_can_be_omitted() {
        let text = table_with(&report(), CostColumns::Omitted);

        assert!(
            text.contains("node     state  targets  samples/s\nnode-1  killed        -      10.0k\n"),
            "{text}"
        );
        assert!(!text.contains("MiB") && !text.contains("µs"), "{text}");
    }

    #[test]
    fn allowed_gaps_are_explained() {
        let mut report = report();
        report.steps[1].promises[0] = check("gaps of a target that is hit", 1);
        let text = table(&report);
        let notes: Vec<&str> = text.lines().filter(|line| line.contains("allows")).collect();
        assert_eq!(notes, ["kill: 4 gaps (missed scrapes); this step allows up to 3 per affected target"]);
    }

    #[test]
    fn result_line_reports_interrupted_empty_and_aborted_runs() {
        let mut report = report();
        report.steps.pop();
        (report.passed, report.interrupted) = (true, true);
        assert!(table(&report).ends_with("PASSED: 1 of 1 guarantees held (interrupted)"));
        (report.passed, report.interrupted, report.total) = (false, false, PeriodCounts::default());
        assert!(table(&report).ends_with("FAILED: nothing was scraped"));
        report.error = Some("node-2: still running".to_owned());
        assert!(
            table(&report)
                .ends_with("FAILED: 1 of 1 guarantees held until the run was aborted: node-2: still running")
        );
    }

    #[test]
    fn rates_use_unit_prefixes() {
        assert_eq!([0.0, 9_999.0, 15_120.0, 2_500_000.0].map(short_rate), ["0", "9999", "15.1k", "2.5M"]);
    }
}
