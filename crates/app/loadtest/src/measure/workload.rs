//! The scrape workloads of the agent comparison, and the rows of their report.

use std::time::Duration;

use clap::ValueEnum;

use super::compare::{CompareOptions, Measurement};
use super::report::{MIB, Report};
use crate::load::{Load, LoadDefaults, Share};

/// The fraction of the expected samples below which an agent has fallen behind. The margin covers the batches
/// that are in flight at both ends of the measurement.
const MIN_DELIVERED: f64 = 0.98;

/// A scrape workload. Each takes less than three minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// 500 targets with 1,000 series each, every 10 s.
    Steady,
    /// The same with pod labels. Every minute, 2% of the targets and 1% of the series are replaced.
    Churn,
    /// 5 million active series: 1,000 targets with 5,000 series each, every 20 s.
    Large,
}

impl Workload {
    /// Returns the name on the command line and in file names.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Steady => "steady",
            Self::Churn => "churn",
            Self::Large => "large",
        }
    }

    /// Returns the load and timing. Options that are set in `overrides` take precedence.
    #[must_use]
    pub fn options(self, overrides: &Load) -> CompareOptions {
        let seconds = Duration::from_secs;
        let (defaults, warmup) = if self == Self::Large {
            (LoadDefaults { targets: 1000, series: 5000, interval: seconds(20) }, seconds(100))
        } else {
            (LoadDefaults { targets: 500, series: 1000, interval: seconds(10) }, seconds(60))
        };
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

    /// Builds the report from one result per agent.
    #[must_use]
    pub fn report(
        self,
        options: &CompareOptions,
        agents: Vec<String>,
        results: &[Result<Measurement, String>],
    ) -> Report {
        let series = if options.targets.mix.is_empty() {
            format!("{} series each", options.targets.series)
        } else {
            "mixed sizes".to_owned()
        };
        let (name, targets, interval) = (self.name(), options.targets.targets, options.interval);
        let mut report = Report::new(
            format!("Workload {name}: {targets} targets with {series}, every {interval:?}"),
            agents,
        );
        report.record(name, results);
        report.cost("CPU per sample (µs)", results, |result| result.cpu_us_per_sample);
        report.cost("Mean RSS (MiB)", results, |result| result.rss_bytes as f64 / MIB);
        report.cost("Peak RSS (MiB)", results, |result| result.peak_rss_bytes as f64 / MIB);
        report.cost("Wire bytes per sample", results, |result| result.wire_bytes_per_sample);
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
