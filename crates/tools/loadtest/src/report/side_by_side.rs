//! Compares the losses and costs of two runs of the same scenario.

use super::table::{columns, seconds};
use super::{NodeCost, Report};

/// A row each for the collector and for Alloy, without a newline at its end.
#[must_use]
pub fn side_by_side(collector: &Report, alloy: &Report) -> String {
    let headings = ["", "slots", "gaps", "max gap", "dupes", "rejected", "markers", "µs/sample", "peak RSS"];
    let rows = [headings.map(str::to_owned), row("collector", collector), row("Alloy", alloy)];
    columns(&rows).join("\n")
}

fn row(name: &str, report: &Report) -> [String; 9] {
    let counts = &report.total;
    let sum = |field: fn(&NodeCost) -> f64| report.nodes.iter().map(field).sum::<f64>();
    let (cpu, samples) = (sum(|node| node.cpu_seconds), sum(|node| node.scraped_samples as f64));
    let peak = report.nodes.iter().map(|node| node.peak_rss_bytes).max().unwrap_or(0);
    let dash = || "-".to_owned();
    [
        name.to_owned(),
        counts.slots.to_string(),
        counts.gaps.to_string(),
        if counts.longest_gap_ms == 0 { dash() } else { seconds(counts.longest_gap_ms as f64) },
        counts.duplicates.max(counts.duplicate_samples).to_string(),
        counts.refused_samples.to_string(),
        (counts.missing_markers + counts.false_markers).to_string(),
        if samples > 0.0 { format!("{:.2}", cpu * 1e6 / samples) } else { dash() },
        format!("{} MiB", peak >> 20),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::PeriodCounts;

    #[test]
    fn renders_losses_and_costs_of_both_runs() {
        let report = |gaps: u64, cpu_seconds| Report {
            total: PeriodCounts {
                slots: 900,
                gaps,
                longest_gap_ms: 1_000 * gaps as i64,
                ..PeriodCounts::default()
            },
            nodes: [64_u64, 32]
                .map(|mib| NodeCost {
                    cpu_seconds,
                    scraped_samples: 500_000,
                    peak_rss_bytes: mib << 20,
                    ..NodeCost::default()
                })
                .into(),
            ..Report::default()
        };
        let expected = "           slots  gaps  max gap  dupes  rejected  markers  µs/sample  peak RSS
collector    900     0        -      0         0        0       0.50    64 MiB
Alloy        900    50   50.0 s      0         0        0       5.00    64 MiB";
        assert_eq!(side_by_side(&report(0, 0.25), &report(50, 2.5)), expected);
    }
}
