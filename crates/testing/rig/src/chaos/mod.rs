//! `cargo xtask chaos`: runs seeded schedules of overlapping failures against real collector processes
//! and verifies every sample.
//!
//! A seed determines a [`Schedule`]. The driver executes it and records what actually happened in a history.
//! The verifier reads only that history, so a step that runs late does not cause a false violation.
//! Simulations use the same [`Driver`] with their own [`Testbed`].

mod backend;
mod config;
mod driver;
mod processes;
mod report;
mod schedule;
mod stalls;
mod testbed;
mod workload;

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use loadtest::clock::now_ms;
use process_kit::process::interrupted;
use tokio::process::Command;
use tokio::task::JoinSet;

pub use backend::{Backend, StoredScrape};
pub use driver::Driver;
use processes::Processes;
pub use report::{SeedReport, Summary};
pub use schedule::{Change, Event, Impairment, Schedule, Step};
pub use testbed::{Fault, NodeNumber, StepError, Testbed};
pub use workload::{Workload, WorkloadRun};

/// The maximum number of seeds in one invocation. Their reports stay in memory.
const MAX_SEEDS: u64 = 10_000;

/// A list of seeds, parsed from `7`, `1-100` or `3,8,20-29`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds(pub Vec<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut seeds = Vec::new();
        for part in text.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let range = first.trim().parse::<u64>().ok().zip(last.trim().parse::<u64>().ok());
            let Some((first, last)) = range.filter(|(first, last)| first <= last) else {
                return Err(format!(
                    "{part:?} is not a seed or an ascending range; write 7, 1-100 or 3,8,20-29"
                ));
            };
            if last - first >= MAX_SEEDS - seeds.len() as u64 {
                return Err(format!("more than {MAX_SEEDS} seeds; split them over several runs"));
            }
            seeds.extend(first..=last);
        }
        seeds.sort_unstable();
        seeds.dedup();
        Ok(Self(seeds))
    }
}

/// Settings that apply to all seeds.
#[derive(Clone, Debug)]
pub struct Options {
    /// The collector binary under test.
    pub binary: PathBuf,
    /// A wrapper program and its arguments, placed before the binary.
    pub runner: Vec<String>,
    /// Additional arguments for every node.
    pub arguments: Vec<String>,
    /// Keeps the files of every seed. Without it, only failed seeds keep theirs, in a temporary directory.
    pub dir: Option<PathBuf>,
    /// How many seeds run concurrently.
    pub jobs: usize,
    /// Whether the nodes also run `prometheus.aggregate`, whose outputs are then verified.
    pub aggregation: bool,
    /// Replaces the impairment that each seed determines.
    pub impairment: Option<Impairment>,
}

/// A problem that prevents all seeds from running.
#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    /// The binary did not print the help of `run`.
    #[error("`{} run --help` failed: {reason}; pass the path of a collector binary", binary.display())]
    Binary {
        /// The binary under test.
        binary: PathBuf,
        /// The operating system's error or the exit status.
        reason: String,
    },
    /// Nodes would replay the storage of an earlier run.
    #[error("{} exists from an earlier run; remove it or pass another --dir", .0.display())]
    DirectoryInUse(PathBuf),
}

/// Runs the seeds until all have finished or the process is interrupted. Calls `on_finished` after each seed.
///
/// # Errors
/// The binary cannot run, or a seed's directory already exists.
pub async fn run(
    options: Options,
    seeds: &Seeds,
    mut on_finished: impl FnMut(&SeedReport),
) -> Result<Summary, ChaosError> {
    let mut directories = options.dir.iter().flat_map(|dir| seeds.0.iter().map(|seed| seed_dir(dir, *seed)));
    if let Some(existing) = directories.find(|dir| dir.exists()) {
        return Err(ChaosError::DirectoryInUse(existing));
    }
    check_binary(&options.binary).await?;
    let options = Arc::new(options);
    let mut pending_seeds = seeds.0.iter();
    let mut running = JoinSet::new();
    let mut reports = Vec::new();
    let mut interrupt = std::pin::pin!(interrupted());
    let interrupted = loop {
        while running.len() < options.jobs.max(1)
            && let Some(seed) = pending_seeds.next()
        {
            running.spawn(run_seed(Arc::clone(&options), Schedule::new(*seed, options.impairment)));
        }
        tokio::select! {
            () = &mut interrupt => break true,
            next = running.join_next() => match next {
                Some(Ok(report)) => {
                    on_finished(&report);
                    reports.push(report);
                }
                Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
                None => break false,
            },
        }
    };
    // Dropping a seed's task kills its nodes.
    running.shutdown().await;
    Ok(Summary::new(reports, interrupted))
}

/// Runs one seed. A problem with the setup is reported as a violation of that seed.
async fn run_seed(options: Arc<Options>, schedule: Schedule) -> SeedReport {
    let mut report = SeedReport::new(schedule, now_ms());

    if let Err(error) = run_processes(&options, &mut report).await {
        report.fail(now_ms(), &error);
    }
    report
}

async fn run_processes(options: &Options, report: &mut SeedReport) -> Result<(), StepError> {
    let schedule = report.schedule.clone();
    let (dir, temporary) = match &options.dir {
        Some(dir) => (seed_dir(dir, schedule.seed), None),
        None => {
            let temporary =
                tempfile::Builder::new().prefix(&format!("chaos-seed-{}-", schedule.seed)).tempdir()?;
            (temporary.path().to_owned(), Some(temporary))
        }
    };

    let driver = Processes::driver(options, schedule, Workload::default(), &dir).await?;
    *report = tokio::select! {
        report = driver.run() => report,
        never = stalls::monitor(&driver.testbed().cluster, |stall| driver.record_stall(stall)) => match never {},
    };

    if let Err(error) = driver.testbed().shut_down().await {
        report.fail(now_ms(), &error);
    }

    if temporary.is_none() || !report.passed {
        let dir = report.dir.insert(temporary.map_or(dir, tempfile::TempDir::keep));
        std::fs::write(dir.join("trace.txt"), driver.trace())?;
    }
    Ok(())
}

fn seed_dir(dir: &Path, seed: u64) -> PathBuf {
    dir.join(format!("seed-{seed}"))
}

async fn check_binary(binary: &Path) -> Result<(), ChaosError> {
    let binary_error = |reason| ChaosError::Binary { binary: binary.to_owned(), reason };
    let output = Command::new(binary).args(["run", "--help"]).kill_on_drop(true).output().await;
    let output = output.map_err(|error| binary_error(error.to_string()))?;
    if !output.status.success() {
        return Err(binary_error(output.status.to_string()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_numbers_ranges_and_lists() {
        assert_eq!("7".parse(), Ok(Seeds(vec![7])));
        assert_eq!("9,2-4,3".parse(), Ok(Seeds(vec![2, 3, 4, 9])));
        assert_eq!("1-10000".parse::<Seeds>().unwrap().0.len(), 10_000);
    }

    #[test]
    fn invalid_seeds_are_rejected_with_a_remedy() {
        for text in ["", "x", "5-1", "-1", "1-", "1,,2"] {
            assert!(text.parse::<Seeds>().unwrap_err().contains("write 7, 1-100"), "{text}");
        }
        for text in ["0-10000", "1-10000,0", "0-18446744073709551615"] {
            assert!(text.parse::<Seeds>().unwrap_err().contains("more than 10000"), "{text}");
        }
    }
}
