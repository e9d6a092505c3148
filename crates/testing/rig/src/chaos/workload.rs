//! Runs a schedule on nodes with an additional pipeline, whose results the caller verifies.

use std::path::{Path, PathBuf};

use super::processes::Processes;
use super::{Driver, Options, Schedule, StepError};

/// Components that all nodes run in addition to those of the schedule.
#[derive(Clone, Debug, Default)]
pub struct Workload {
    /// Their configuration. The labels `chaos`, `renamed`, `verified` and `aggregates` are taken.
    pub config: String,
    /// The environment variables that the configuration reads.
    pub environment: Vec<(String, String)>,
}

/// A cluster that runs a [`Workload`]. Dropping it kills the nodes.
pub struct WorkloadRun(Driver<Processes>);

impl WorkloadRun {
    /// Starts the initial nodes of a schedule, with their files in `dir`.
    ///
    /// # Errors
    /// Fails if a node does not become ready or does not deliver.
    pub async fn start(
        binary: PathBuf,
        schedule: Schedule,
        workload: Workload,
        dir: &Path,
    ) -> Result<Self, StepError> {
        let options = Options {
            binary,
            runner: Vec::new(),
            arguments: Vec::new(),
            dir: None,
            jobs: 1,
            aggregation: false,
            impairment: None,
        };

        let driver = Processes::driver(&options, schedule, workload, dir).await?;
        driver.start_initial_nodes().await?;
        Ok(Self(driver))
    }

    /// Performs all steps of the schedule. The remaining nodes keep running.
    ///
    /// # Errors
    /// Fails if a node does not start, stop or reload as scheduled.
    pub async fn perform_steps(&self) -> Result<(), StepError> {
        self.0.perform_steps().await
    }
}
