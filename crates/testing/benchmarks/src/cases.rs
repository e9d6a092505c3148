//! Benchmark cases that each differ from the plain load in one respect, with cost bounds relative to it. They
//! run on the collector only, one at a time.

use loadtest::targets::Churn;

use super::compare::{CompareOptions, Measurement};

/// One respect in which a load differs from the plain one.
pub struct Case {
    /// The name on the command line and in the table.
    pub name: &'static str,
    /// A description of the difference.
    pub description: &'static str,
    /// The maximum CPU time per scraped sample, as a multiple of the plain case.
    pub bound: f64,
    /// Applies the case to the plain load.
    change: fn(&mut CompareOptions),
}

/// All cases. The plain case is first.
pub static CASES: &[Case] = &[
    Case {
        name: "plain",
        description: "8 groups of targets with the same values",
        bound: 1.0,
        change: |_| {},
    },
    Case {
        name: "changing",
        description: "1% of the targets change their layout every scrape",
        bound: 1.5,
        change: |options| {
            options.targets.groups = 100;
            churn(options, 0.01, 0.01);
        },
    },
    Case {
        name: "labels",
        description: "pod-style label sets of 200 bytes",
        bound: 1.5,
        change: |options| options.targets.extra_label_bytes = 150,
    },
    Case {
        name: "relabel",
        description: "8 relabel rules",
        bound: 1.5,
        change: |options| options.relabel_rules = 8,
    },
    Case {
        name: "distinct",
        description: "every target has distinct values",
        bound: 1.5,
        change: |options| options.targets.groups = options.targets.targets.min(1024),
    },
    Case {
        name: "shuffled",
        description: "lines are reordered every scrape",
        bound: 2.0,
        change: |options| options.targets.shuffle = true,
    },
    Case {
        name: "turnover",
        description: "every target gains and loses one series every scrape",
        bound: 2.0,
        change: |options| {
            // The fraction is slightly more than one series, so that it rounds down to one.
            let one = 1.01 / options.targets.series as f64;
            churn(options, one, 1.0);
        },
    },
    Case {
        name: "endpoints",
        description: "three endpoints instead of one",
        bound: 2.0,
        change: |options| options.endpoints = 3,
    },
];

fn churn(options: &mut CompareOptions, fraction: f64, targets: f64) {
    options.targets.churn = Some(Churn { fraction, every: options.targets.tick, targets });
}

impl Case {
    /// The case of this name.
    #[must_use]
    pub fn by_name(name: &str) -> Option<&'static Self> {
        CASES.iter().find(|case| case.name == name)
    }

    /// Applies the case to the plain load.
    #[must_use]
    pub fn load(&self, plain: CompareOptions) -> CompareOptions {
        let mut options = plain;
        (self.change)(&mut options);
        options
    }
}

/// The result of a case.
pub struct CaseResult {
    /// The case.
    pub case: &'static Case,
    /// The measurements, per received sample.
    pub measurement: Measurement,
    /// How many endpoints received each sample.
    pub endpoints: usize,
}

impl CaseResult {
    /// CPU time in microseconds per sample that was scraped.
    #[must_use]
    pub fn cpu_us(&self) -> f64 {
        self.measurement.cpu_us_per_sample * self.endpoints as f64
    }
}

/// Renders a row per case: CPU time per scraped sample, its ratio to the first row, and the bound.
#[must_use]
pub fn cases_table(outcomes: &[CaseResult]) -> String {
    let plain = outcomes.first().map_or(f64::NAN, CaseResult::cpu_us);
    let mut text = String::from(
        "case       CPU µs/sample  × plain  bound  RSS B/series  wire B/sample  samples/scrape\n",
    );
    for outcome in outcomes {
        let Measurement {
            rss_bytes_per_series: rss, wire_bytes_per_sample: wire, samples_per_scrape, ..
        } = outcome.measurement;
        let cpu = outcome.cpu_us();
        let per_scrape = samples_per_scrape / outcome.endpoints as f64;
        text.push_str(&format!(
            "{:<10} {cpu:>13.3}  {:>7.2}  {:>5.1}  {rss:>12.0}  {wire:>13.1}  {per_scrape:>14.1}\n",
            outcome.case.name,
            cpu / plain,
            outcome.case.bound,
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use loadtest::targets::TargetOptions;

    #[test]
    fn cases_have_unique_names_and_differ_from_plain() {
        let second = std::time::Duration::from_secs(1);
        let plain = CompareOptions::new(
            TargetOptions { targets: 100, series: 1000, ..TargetOptions::default() },
            second,
            second,
            second,
        );
        let describe = |case: &Case| format!("{:?}", case.load(plain.clone()));
        for (index, case) in CASES.iter().enumerate().skip(1) {
            assert_ne!(describe(case), describe(&CASES[0]), "{}", case.name);
            assert!(CASES[..index].iter().all(|other| other.name != case.name));
            assert!(std::ptr::eq(Case::by_name(case.name).unwrap(), case));
        }
    }

    #[test]
    fn cost_is_per_scraped_sample() {
        let measurement = Measurement {
            series: 1,
            targets: 1,
            wire_bytes: 1,
            agent: "collector".to_owned(),
            seconds: 10.0,
            scrapes: 100,
            expected_scrapes: 100,
            samples: 300_000,
            expected_samples: 300_000,
            samples_per_scrape: 3000.0,
            cpu_seconds: 0.03,
            cpu_us_per_sample: 0.1,
            rss_bytes: 1,
            anonymous_bytes: 1,
            rss_bytes_per_series: 1.0,
            peak_rss_bytes: 1,
            wire_bytes_per_sample: 16.0,
            samples_per_request: 2000.0,
        };
        let case_result = |name, endpoints, cpu| CaseResult {
            case: Case::by_name(name).unwrap(),
            measurement: Measurement { cpu_us_per_sample: cpu, ..measurement.clone() },
            endpoints,
        };
        let text = cases_table(&[case_result("plain", 1, 0.2), case_result("endpoints", 3, 0.1)]);
        let last = text.lines().last().unwrap();
        assert!(last.contains("0.300") && last.contains("1.50") && last.ends_with("1000.0"), "{text}");
    }
}
