//! The scrape workloads of the agent comparison, and the rows of their report.

use std::time::Duration;

use clap::ValueEnum;
use loadtest::load::{Load, LoadDefaults, Share};

use super::compare::{CompareOptions, Measurement};
use super::kubernetes::{Behavior, Kind};
use super::report::{MIB, Report};

/// The fraction of the expected samples below which an agent has fallen behind. The margin covers the batches
/// that are in flight at both ends of the measurement.
const MIN_DELIVERED: f64 = 0.98;

/// A scrape workload. Each takes less than three minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// The targets of 40 nodes and 1,600 pods, every 10 s. Each node replaces a pod every 30 s.
    Kubernetes,
    /// Each kind of those targets, with its own agents.
    Kinds,
    /// Their kube-state-metrics with shuffled lines, and with only new series in each scrape.
    WorstCases,
    /// 500 targets with 1,000 series each, every 10 s.
    Steady,
    /// The same with pod labels. Every minute, 2% of the targets and 1% of the series are replaced.
    Churn,
    /// 5,000 targets with 50 series each, every 10 s.
    Small,
    /// 5 million active series: 1,000 targets with 5,000 series each, every 20 s.
    Large,
}

/// A part of a workload that has its own agents and report.
#[derive(Clone, Debug)]
pub struct ScrapeRun {
    /// The name in the report and in file names.
    pub name: &'static str,
    /// The load and timing.
    pub options: CompareOptions,
}

impl Workload {
    /// Returns the runs, which are concurrent. Options that are set in `overrides` take precedence.
    #[must_use]
    pub fn runs(self, overrides: &Load) -> Vec<ScrapeRun> {
        let options = self.options(overrides);
        let recorded = |name, kinds: &[Kind], behavior| ScrapeRun {
            name,
            options: CompareOptions { kinds: kinds.to_vec(), behavior, ..options.clone() },
        };

        match self {
            Self::Kubernetes => vec![recorded("kubernetes", &Kind::ALL, Behavior::Usual)],
            Self::Kinds => Kind::ALL.map(|kind| recorded(kind.name(), &[kind], Behavior::Usual)).into(),
            Self::WorstCases => vec![
                recorded("shuffled", &[Kind::KubeStateMetrics], Behavior::Shuffled),
                recorded("all-new", &[Kind::KubeStateMetrics], Behavior::AllNew),
            ],
            Self::Steady => vec![ScrapeRun { name: "steady", options }],
            Self::Churn => vec![ScrapeRun { name: "churn", options }],
            Self::Small => vec![ScrapeRun { name: "small", options }],
            Self::Large => vec![ScrapeRun { name: "large", options }],
        }
    }

    fn options(self, overrides: &Load) -> CompareOptions {
        let seconds = Duration::from_secs;
        let defaults = match self {
            Self::Small => LoadDefaults { targets: 5000, series: 50, interval: seconds(10) },
            Self::Large => LoadDefaults { targets: 1000, series: 5000, interval: seconds(20) },
            _ => LoadDefaults { targets: 500, series: 1000, interval: seconds(10) },
        };
        let warmup = seconds(if self == Self::Large { 100 } else { 60 });
        let measure = seconds(if self == Self::Large { 60 } else { 100 });
        let (load, target_churn) = if self == Self::Churn {
            let churn = Load {
                churn: Some(Share(0.01)),
                churn_every: Some(seconds(60)),
                label_bytes: Some(100),
                ..Load::default()
            };
            (overrides.with_fallback(&churn), 0.02)
        } else {
            (overrides.clone(), 0.0)
        };
        CompareOptions {
            target_churn,
            ..CompareOptions::new(load.targets(defaults), load.interval(defaults), warmup, measure)
        }
    }
}

impl ScrapeRun {
    /// Builds the report from one result per agent.
    #[must_use]
    pub fn report(&self, agents: Vec<String>, results: &[Result<Measurement, String>]) -> Report {
        let name = self.name;
        let interval = self.options.interval;
        let (targets, series) =
            results.iter().flatten().next().map_or((0, 0), |first| (first.targets, first.series));
        let title =
            format!("Workload {name}: {targets} targets with {series} series in total, every {interval:?}");

        // Agents add different series of their own, so the costs are divided by the common input.
        let scraped = |result: &Measurement| result.series as f64 * result.seconds / interval.as_secs_f64();

        let mut report = Report::new(title, agents);
        report.record(name, results);
        report.cost("CPU per scraped sample (µs)", results, |result| {
            result.cpu_seconds * 1e6 / scraped(result)
        });
        report.cost("Mean RSS (MiB)", results, |result| result.rss_bytes as f64 / MIB);
        report.cost("Of that, anonymous (MiB)", results, |result| result.anonymous_bytes as f64 / MIB);
        report.cost("Of that, mapped files (MiB)", results, |result| {
            result.rss_bytes.saturating_sub(result.anonymous_bytes) as f64 / MIB
        });
        report.cost("Peak RSS (MiB)", results, |result| result.peak_rss_bytes as f64 / MIB);
        report.cost("Wire bytes per scraped sample", results, |result| {
            result.wire_bytes as f64 / scraped(result)
        });
        report.delivery("Samples delivered", results, MIN_DELIVERED, |result| {
            result.samples as f64 / result.expected_samples as f64
        });
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_override_the_workload() {
        let options = Workload::Churn.options(&Load { targets: Some(7), ..Load::default() });
        assert_eq!((options.targets.targets, options.targets.series), (7, 1000));
        assert!(options.targets.churn.is_some() && options.target_churn > 0.0);
    }
}
