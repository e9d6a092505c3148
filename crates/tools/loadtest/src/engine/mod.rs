//! Runs a scenario on a cluster of real processes, with targets and a verifier on this machine, and displays
//! its progress. The `report` module evaluates the results.

mod actions;
mod check;
mod config;
mod environment;
mod monitor;
mod screen;
mod timeline;
mod warm_up;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use process_kit::process::interrupted;

use crate::local_cluster::{ClusterError, Launch, Startup};
use crate::logs::flow::LogFlow;
use crate::report::{CostColumns, Report, side_by_side, table, table_with};
use crate::scenario::{NodeSelector, Scenario, ScenarioError, check};
use crate::targets::TargetsError;
pub use check::{Check, CheckResult};
pub use config::{Endpoints, Isolated, Sandbox};
use environment::TestEnvironment;
pub(crate) use environment::stability_flag;
use screen::Screen;
pub use timeline::Event;
pub(crate) use timeline::{Checkpoint, CheckpointKind, StepResult};

/// Options for running a scenario.
#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// The collector's binary; usually the running program itself.
    pub binary: PathBuf,
    /// A different binary that the initial nodes run until they are restarted.
    pub upgrade_from: Option<PathBuf>,
    /// How the nodes after the first are started.
    pub launch: Launch,
    /// How the initial nodes find each other. A user's pipeline that aggregates always starts them together.
    pub startup: Startup,
    /// Arguments for every node, in addition to those of the scenario.
    pub arguments: Vec<String>,
    /// The binary of Grafana Alloy. If set, the scenario is repeated with Alloy nodes.
    pub alloy: Option<PathBuf>,
    /// A wrapper command and its arguments, placed before the binary.
    pub runner: Vec<String>,
    /// Name of the cluster.
    pub cluster_name: String,
    /// The directory in which to keep configurations, logs and storage.
    pub dir: Option<PathBuf>,
    /// Whether to print lines instead of redrawing a table. Implied if the output is not a terminal.
    pub plain: bool,
    /// Whether to print the report to standard output as JSON, and everything else to standard error.
    pub json: bool,
    /// Whether the tables report the CPU and memory of the nodes.
    pub costs: CostColumns,
    /// Rewrites the user's configurations.
    pub sandbox: Option<Arc<dyn Sandbox>>,
    /// Additional guarantees. They do not apply to the run with Alloy.
    pub checks: Vec<Arc<dyn Check>>,
}

impl EngineOptions {
    /// Returns the default options for a binary.
    #[must_use]
    pub fn new(binary: PathBuf) -> Self {
        Self {
            binary,
            upgrade_from: None,
            launch: Launch::Join,
            startup: Startup::FirstAlone,
            arguments: Vec::new(),
            alloy: None,
            runner: Vec::new(),
            cluster_name: "loadtest".to_owned(),
            dir: None,
            plain: false,
            json: false,
            costs: CostColumns::Shown,
            sandbox: None,
            checks: Vec::new(),
        }
    }

    /// Returns the options for the Alloy run, if an Alloy binary was given.
    ///
    /// # Errors
    ///
    /// Fails if the binary does not exist.
    pub fn for_alloy(&self) -> Result<Option<Self>, EngineError> {
        match &self.alloy {
            Some(binary) if !binary.is_file() => Err(EngineError::NoAlloy(binary.clone())),
            binary => Ok(binary.clone().map(|binary| self.with_alloy(binary))),
        }
    }

    /// Adapts the options to Alloy, which has no `join` command and must not send usage reports.
    fn with_alloy(&self, binary: PathBuf) -> Self {
        let dir = self.dir.as_ref().map(|dir| dir.join("alloy"));
        let arguments = vec!["--disable-reporting".to_owned()];
        Self {
            binary,
            upgrade_from: None,
            launch: Launch::Run,
            arguments,
            alloy: None,
            dir,
            checks: Vec::new(),
            ..self.clone()
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// The report, or `None` if the run was interrupted before one could be made.
    pub report: Option<Report>,
}

impl Outcome {
    /// Returns whether all guarantees held for the part of the scenario that ran.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.report.as_ref().is_some_and(|report| report.passed)
    }
}

/// An error that aborts a run.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The scenario is invalid.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A configuration template is invalid.
    #[error("{file}: {reason}")]
    Template {
        /// The file.
        file: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The Alloy binary does not exist.
    #[error("--alloy {0}: no such file; pass the path of the Alloy binary")]
    NoAlloy(PathBuf),
    /// The Alloy run failed after the collector's run finished.
    #[error("with Alloy: {0}")]
    Alloy(Box<EngineError>),
    /// The targets could not be started.
    #[error(transparent)]
    Targets(#[from] TargetsError),
    /// The receiver could not be started, or lost its port.
    #[error("backend error: {0}")]
    Receiver(std::io::Error),
    /// A node operation failed.
    #[error(transparent)]
    LocalCluster(#[from] ClusterError),
    /// A step selects a node that is not running.
    #[error("{action}: {selector} is not running at that time; use --dir to keep and inspect its log")]
    NodeNotRunning {
        /// The action.
        action: &'static str,
        /// The node selector.
        selector: NodeSelector,
    },
    /// The task of a step panicked or was canceled.
    #[error("a step was aborted: {0}")]
    Task(#[from] tokio::task::JoinError),
    /// The targets are scraped, but the user's pipeline forwards nothing.
    #[error(
        "the targets are scraped, but no sample reached a writer within {0:?}; they expose the metrics of \
         node_exporter, so let the filters keep `up` or some `node_*` metrics"
    )]
    NothingForwarded(std::time::Duration),
    /// The first samples did not arrive in time.
    #[error(
        "only {received} of {targets} targets were scraped and received within {timeout:?} after all nodes \
         were ready; log tail of the first node:\n{log}"
    )]
    NoSamples {
        /// The number of targets with received samples.
        received: usize,
        /// The number of targets.
        targets: usize,
        /// The timeout that elapsed.
        timeout: std::time::Duration,
        /// The end of the first node's log.
        log: String,
    },
}

impl EngineError {
    /// Returns whether this is a usage error, detected before anything was started.
    #[must_use]
    pub fn is_usage(&self) -> bool {
        matches!(
            self,
            Self::Scenario(_)
                | Self::Template { .. }
                | Self::NoAlloy(_)
                | Self::Targets(TargetsError::Option { .. })
        )
    }
}

/// Runs a scenario and prints the report, then repeats it with Alloy if a binary was given.
///
/// Ctrl-C or SIGTERM stops the run gracefully with a partial report, and a second signal stops it
/// immediately. A failed step also stops the run and is recorded in the report.
///
/// # Errors
///
/// Fails if the scenario is invalid or the test environment cannot be started.
pub async fn run(options: EngineOptions, scenario: Scenario) -> Result<Outcome, EngineError> {
    let problems = check(&scenario);
    if !problems.is_empty() {
        return Err(ScenarioError { file: scenario.name, problems }.into());
    }
    let alloy_options = options.for_alloy()?;
    let costs = options.costs;
    let screen = Screen::new(&options);
    let mut outcome = run_once(options, scenario.clone(), &screen).await?;
    let (Some(report), Some(alloy_options), false) =
        (&mut outcome.report, alloy_options, outcome.interrupted)
    else {
        outcome.report.iter().for_each(|report| screen.report(&table_with(report, costs), &report.to_json()));
        return Ok(outcome);
    };
    screen.finish(&format!("{}\n\nrepeating the scenario with Alloy:", table(report)));
    let alloy_outcome = run_once(alloy_options, scenario, &screen).await;
    let alloy_outcome = alloy_outcome.map(|alloy_outcome| {
        outcome.interrupted = alloy_outcome.interrupted;
        report.alloy = alloy_outcome.report.map(Box::new);
    });
    let text = report
        .alloy
        .as_ref()
        .map_or_else(String::new, |alloy| format!("{}\n\n{}", table(alloy), side_by_side(report, alloy)));
    screen.report(&text, &report.to_json());
    alloy_outcome.map_err(|error| EngineError::Alloy(Box::new(error)))?;
    Ok(outcome)
}

/// Runs a scenario until it finishes or is interrupted, and evaluates it.
async fn run_once(
    options: EngineOptions,
    scenario: Scenario,
    screen: &Screen,
) -> Result<Outcome, EngineError> {
    let mut stop = pin!(interrupted());
    let setup = TestEnvironment::start(options, scenario, screen);
    let env = tokio::select! {
        env = setup => env?,
        // Dropping the setup future kills everything that it has started.
        () = &mut stop => {
            screen.finish("interrupted before the first samples: processes stopped, no report");
            return Ok(Outcome { interrupted: true, report: None });
        }
    };
    let (was_interrupted, error) = tokio::select! {
        result = env.run() => (false, result.err()),
        never = env.display_progress(screen) => match never {},
        () = &mut stop => (true, None),
    };
    tokio::select! {
        outcome = finish(&env, screen, was_interrupted, error) => Ok(outcome),
        () = interrupted() => {
            screen.finish("interrupted: processes stopped, no report");
            Ok(Outcome { interrupted: true, report: None })
        }
    }
}

/// Waits for in-flight data, builds the report and stops the nodes gracefully.
async fn finish(
    env: &TestEnvironment,
    screen: &Screen,
    interrupted: bool,
    error: Option<EngineError>,
) -> Outcome {
    if interrupted {
        screen.line("interrupted: stopping the nodes; interrupt again to kill them");
    }
    let report = env.build_report(screen).await;
    let log_error = match &env.logs {
        Some(logs) => logs.drain().await.err(),
        None => None,
    };
    for (name, stopped) in env.stop_all().await {
        if let Err(error) = stopped {
            screen.line(&format!("failed to stop {name}: {error}"));
        }
    }
    let error = error.or(log_error).map(|error| error.to_string());
    let logs = env.logs.as_ref().map(LogFlow::report);
    let checks = env.checks.iter().map(|check| (check.name(), check.result(&report))).collect();
    let mut report = Report { interrupted, error, logs, checks, ..report };
    report.passed = report.passed && report.error.is_none() && !report.optional_checks().contains(&false);
    Outcome { interrupted, report: Some(report) }
}
