//! What each suite of the full tier needs and runs.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::summary::{Outcome, Summary, TestResult};
use crate::test_suite::needs::{self, Installed, Need};
use crate::test_suite::{self, Selection, Tier};
use crate::{cross, e2e, fuzz, hosts, run, windows};

/// The checks use the system's Python inside the cluster's namespaces.
const ACCEPTANCE_PROGRAMS: [(&str, &str); 2] =
    [("/usr/lib/python3/dist-packages/yaml", "python3-yaml"), ("zstdcat", "zstd")];

/// The work of a suite.
#[derive(Debug, PartialEq, Eq)]
pub enum Task {
    /// Checks that each row of the table of needs matches a test.
    Needs,
    Tests(Selection),
    Doctests,
    Kubernetes,
    /// The scenarios that need an optimized build or many pods.
    OptionalKubernetes,
    Acceptance(Acceptance),
    BenchmarkBuild,
    FuzzBuild,
    Arm64,
    Guest,
    WindowsExporter,
    WindowsCollector,
    CrossCheck(&'static str),
}

/// Checks of `tests/e2e/acceptance`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// All checks that can share a cluster.
    Default,
    /// A check that collects the whole cluster.
    Exclusive(&'static str),
}

impl Task {
    /// Returns what is installed before the task starts. The needs of nextest's tests follow from their names.
    pub fn needs(&self) -> BTreeSet<Need> {
        let for_windows = [&cross::MINGW[..], &cross::BUILD_TOOLS].concat();

        match self {
            Self::Needs | Self::Tests(_) | Self::Doctests | Self::BenchmarkBuild | Self::FuzzBuild => {
                BTreeSet::new()
            }
            Self::Kubernetes => BTreeSet::from([Need::Kubernetes]),
            Self::OptionalKubernetes => BTreeSet::from([Need::Kubernetes, Need::OptimizedCollector]),
            Self::Acceptance(Acceptance::Default) => with_programs(
                &ACCEPTANCE_PROGRAMS,
                &[
                    Need::Kubernetes,
                    Need::KubePrometheus,
                    Need::Operator,
                    Need::PrometheusForKubernetes,
                    Need::OptimizedCollector,
                ],
            ),
            Self::Acceptance(Acceptance::Exclusive(_)) => with_programs(
                &ACCEPTANCE_PROGRAMS,
                &[Need::Kubernetes, Need::Prometheus, Need::OptimizedCollector],
            ),
            Self::Arm64 => with_programs(&hosts::ARM64_TOOLS, &[Need::CrossCompilers]),
            Self::Guest => {
                with_programs(&hosts::GUEST_TOOLS, &[Need::Root, Need::CrossCompilers, Need::Prometheus])
            }
            Self::WindowsExporter | Self::WindowsCollector => {
                with_programs(&[&for_windows[..], &windows::TOOLS].concat(), &[])
            }
            Self::CrossCheck(cross::WINDOWS) => with_programs(&for_windows, &[]),
            Self::CrossCheck(_) => with_programs(&cross::BUILD_TOOLS, &[Need::CrossCompilers]),
        }
    }

    /// Installs the needs, and runs the task.
    ///
    /// # Errors
    /// Fails unless every test ran and passed.
    pub fn run(&self) -> Result<()> {
        let installed = needs::provide(&self.needs())?;

        match self {
            Self::Needs => needs::check_rows(&test_suite::list(&Selection::whole(Tier::Any))?),
            Self::Tests(selection) => verify(&test_suite::run_selected(selection)?),
            Self::Doctests => verify(&Summary { results: test_suite::run_all_doctests()? }),
            Self::Kubernetes => e2e::run(&[]),
            Self::OptionalKubernetes => {
                let collector =
                    format!("--collector={}", installed.path(Need::OptimizedCollector)?.display());
                e2e::run(&["--optional".to_owned(), "--serial".to_owned(), collector])
            }
            Self::Acceptance(checks) => run_acceptance(*checks, &installed),
            Self::BenchmarkBuild => run::succeed(run::cargo().args(["build", "--workspace", "--benches"])),
            Self::FuzzBuild => fuzz::build().map(drop),
            Self::Arm64 => hosts::check_arm64(),
            Self::Guest => hosts::check_in_guest(&[]),
            Self::WindowsExporter => windows::test_exporter(),
            Self::WindowsCollector => windows::test_scenarios(&windows::build()?),
            Self::CrossCheck(target) => cross::check(target),
        }
    }
}

/// Joins programs, each with its Debian package, and other needs.
fn with_programs(programs: &[(&'static str, &'static str)], others: &[Need]) -> BTreeSet<Need> {
    let programs = programs.iter().map(|&(program, package)| Need::Program(program, package));
    programs.chain(others.iter().copied()).collect()
}

/// Prints a summary, and fails unless every test ran and passed.
fn verify(summary: &Summary) -> Result<()> {
    summary.report()?;

    let is_skipped = |result: &&TestResult| result.outcome == Outcome::Skipped;
    let skipped: Vec<&str> = summary.results.iter().filter(is_skipped).map(|result| &*result.name).collect();
    ensure!(skipped.is_empty(), "these tests were skipped: {}", skipped.join(", "));
    Ok(())
}

fn run_acceptance(checks: Acceptance, installed: &Installed) -> Result<()> {
    let mut script = Command::new(run::root().join("tests/e2e/acceptance/run"));
    script
        .current_dir(run::root())
        .arg(e2e::cluster_directory())
        .arg(installed.path(Need::OptimizedCollector)?);

    match checks {
        Acceptance::Default => {
            script.arg("--prometheus").arg(installed.path(Need::PrometheusForKubernetes)?);
            script.arg("--operator").arg(installed.path(Need::Operator)?);
            script.arg("--kube-prometheus").arg(installed.path(Need::KubePrometheus)?);
        }
        Acceptance::Exclusive(name) => {
            script.arg("--prometheus").arg(installed.path(Need::Prometheus)?).arg(name);
        }
    }
    run::succeed(&mut script)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suite_passes_only_if_every_test_ran_and_passed() {
        let passes = |outcomes: &[Outcome]| {
            let results = outcomes.iter().map(|outcome| TestResult::new(*outcome, "test", "")).collect();
            verify(&Summary { results }).is_ok()
        };

        assert!(passes(&[Outcome::Passed, Outcome::Flaky]));
        assert!(!passes(&[Outcome::Passed, Outcome::Skipped]));
        assert!(!passes(&[Outcome::Passed, Outcome::Failed]));
        assert!(!passes(&[]));
    }
}
