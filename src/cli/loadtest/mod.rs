//! `collector loadtest`: runs a scenario on a local cluster and verifies every sample. It can also serve only
//! the targets or only the verifying receiver, for an external cluster.

mod record;
mod size;

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Args, Subcommand};
use loadtest::command::{Output, existing_binary, exit_code, runtime, usage_error};
use loadtest::engine::EngineOptions;
use loadtest::load::Load;
use loadtest::logs::{self, LogTestOptions};
use loadtest::scenario::{self, Action, DEFAULT_LOAD, DEFAULT_NODES, Scenario};
use loadtest::standalone::{self, StandaloneOptions};

use super::flags::go_duration;
use super::scenario::{engine_options, run_scenario};

const EXAMPLES: &str = "\
Examples:
  collector loadtest                                    60 targets of 500 series every 2 s; a node joins, one leaves, one is killed
  collector loadtest --targets 300 --mix 90%:500,9%:5000,1%:100000 --interval 15s --for 5m
  collector loadtest --config config.alloy              test your own pipeline with synthetic targets
  collector loadtest size --config config.alloy --pods 5000   find out what to deploy for a fleet
  collector loadtest --alloy /usr/bin/alloy             the same with Grafana Alloy, side by side
  collector loadtest --scenario rolling-restart.yaml    run a scenario file; load flags override it
  collector loadtest targets --listen 0.0.0.0:9100      serve only the targets, for an external cluster

Exit codes: 0 all guarantees held, 1 a guarantee was violated or the run failed, 2 invalid usage or scenario, 130 Ctrl-C.";

/// By default: 60 targets of 500 series every 2 s, three nodes, and the scenario of `collector demo`
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, after_help = EXAMPLES)]
pub struct Loadtest {
    #[command(subcommand)]
    alone: Option<LoadtestCommand>,
    #[command(flatten)]
    options: Options,
}

#[derive(Args)]
pub struct Options {
    /// Initial number of collector nodes [default: 3, or the scenario's value]
    #[arg(long, value_name = "COUNT")]
    nodes: Option<usize>,
    #[command(flatten)]
    load: Load,
    /// Duration of the run, from the first samples [default: 60s, or what the scenario needs]
    #[arg(long = "for", value_parser = go_duration, value_name = "DURATION")]
    for_: Option<Duration>,
    /// YAML file with the scenario's steps and limits (docs/reference/load-test-formats.md#scenario-files)
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// Configuration to test: a file, a directory or a prometheus.yml. Its discovery is replaced and its
    /// writers are redirected
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Additional argument for every node; may be repeated
    #[arg(long = "node-arg", value_name = "ARGUMENT", allow_hyphen_values = true)]
    node_args: Vec<String>,
    /// Additional environment variable for every node; may be repeated
    #[arg(long = "node-env", value_name = "NAME=VALUE", value_parser = parse_env_var)]
    node_env: Vec<(String, String)>,
    /// Keep configurations, logs and storage in this directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Grafana Alloy binary; the scenario is repeated with Alloy nodes and the results are compared
    #[arg(long, value_name = "PATH", value_parser = absolute_path)]
    alloy: Option<PathBuf>,
    /// Binary of another version, which the initial nodes run until a step restarts them
    #[arg(long, value_name = "PATH", value_parser = existing_binary)]
    upgrade_from: Option<PathBuf>,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    output: Output,
    /// Print plain lines instead of a live table
    #[arg(long)]
    plain: bool,
}

#[derive(Subcommand)]
enum LoadtestCommand {
    /// Measure your configuration with a realistic or recorded fleet, and report what to deploy
    Size(size::Size),
    /// Record the fleet of a running collector or Prometheus, for `size --fleet`
    Record(record::Record),
    /// Serve only the fleet of `size` and a backend, to try a sizing on an external cluster
    Fleet(size::ServeFleet),
    /// Serve only the targets, listed for HTTP service discovery at /sd
    Targets {
        /// Address to listen on
        #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9800")]
        listen: SocketAddr,
        /// Address at which collectors reach the targets [default: the address used to request the list]
        #[arg(long, value_name = "HOST:PORT")]
        advertise: Option<String>,
        #[command(flatten)]
        load: Load,
    },
    /// Write log lines to rotating files, and verify what the collector delivers
    Logs {
        #[command(flatten)]
        lines: LogTestOptions,
        /// Keep configuration, logs and storage in this directory
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
        /// Grafana Alloy binary; the test is repeated with Alloy
        #[arg(long, value_name = "PATH", value_parser = absolute_path)]
        alloy: Option<PathBuf>,
        /// Output format
        #[arg(long, short, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Serve only the verifying backend: remote write at /api/v1/write, the report at /report
    Receiver {
        /// Address to listen on
        #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9801")]
        listen: SocketAddr,
        /// Scrape interval of the series to verify
        #[arg(long, value_name = "DURATION", value_parser = go_duration)]
        interval: Duration,
        /// Verify only the series of this job [default: all]
        #[arg(long)]
        job: Option<String>,
        /// URL of the list of expected targets, such as http://targets:9800/sd
        #[arg(long, value_name = "URL")]
        expect: Option<String>,
        /// Duration of the run [default: until Ctrl-C]
        #[arg(long = "for", value_parser = go_duration, value_name = "DURATION")]
        for_: Option<Duration>,
        /// Output format
        #[arg(long, short, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
}

impl Loadtest {
    pub fn execute(self) -> Result<ExitCode> {
        match self.alone {
            None => self.options.execute(),
            Some(LoadtestCommand::Size(size)) => size.execute(),
            Some(LoadtestCommand::Record(record)) => record.execute(),
            Some(LoadtestCommand::Fleet(fleet)) => fleet.execute(),
            Some(LoadtestCommand::Targets { listen, advertise, load }) => {
                runtime()?.block_on(standalone::targets(load.targets(DEFAULT_LOAD), listen, advertise))?;
                Ok(ExitCode::SUCCESS)
            }
            Some(LoadtestCommand::Logs { lines, dir, alloy, output }) => run_logs(&lines, dir, alloy, output),
            Some(LoadtestCommand::Receiver { listen, interval, job, expect, for_, output }) => {
                let options = StandaloneOptions {
                    listen,
                    interval,
                    job,
                    expect,
                    length: for_,
                    json: output == Output::Json,
                };
                let outcome = runtime()?.block_on(standalone::verify(options))?;
                Ok(exit_code(outcome.interrupted, outcome.passed))
            }
        }
    }
}

impl Options {
    fn execute(self) -> Result<ExitCode> {
        let (dir, alloy, plain, json) =
            (self.dir.clone(), self.alloy.clone(), self.plain, self.output == Output::Json);
        let upgrade_from = self.upgrade_from.clone();
        let starts_new_version = |step: &scenario::Step| {
            matches!(step.action, Action::Join(_) | Action::Restart(..) | Action::Start(_))
        };
        match self.scenario() {
            Ok(scenario) if upgrade_from.is_some() && !scenario.steps.iter().any(starts_new_version) => {
                Ok(usage_error(
                    &"--upgrade-from: no step starts a node of this version; add a `restart` or `join`",
                ))
            }
            Ok(scenario) => run_scenario(
                EngineOptions { dir, alloy, upgrade_from, plain, json, ..engine_options()? },
                scenario,
            ),
            Err(error) => Ok(usage_error(&error)),
        }
    }

    /// Returns the scenario from the file, or the default one. Flags override the file's settings.
    fn scenario(self) -> Result<Scenario, scenario::ScenarioError> {
        let mut scenario = match &self.scenario {
            Some(file) => scenario::read(file)?,
            None => Scenario::join_leave_kill(self.nodes.unwrap_or(DEFAULT_NODES), self.for_),
        };
        scenario.load = self.load.with_fallback(&scenario.load);
        scenario.length = self.for_.or(scenario.length);
        scenario.cluster.nodes = self.nodes.or(scenario.cluster.nodes);
        scenario.cluster.config = self.config.or(scenario.cluster.config);
        scenario.cluster.arguments.extend(self.node_args);
        scenario.cluster.environment.extend(self.node_env);
        Ok(scenario)
    }
}

/// Runs the log test, and repeats it with Alloy if its binary was given. The exit code reflects only the
/// collector's run.
fn run_logs(
    lines: &LogTestOptions,
    dir: Option<PathBuf>,
    alloy: Option<PathBuf>,
    output: Output,
) -> Result<ExitCode> {
    if let Err(error) = lines.check() {
        return Ok(usage_error(&error));
    }
    let options = EngineOptions { dir, alloy, ..engine_options()? };
    let alloy_options = match options.for_alloy() {
        Ok(alloy_options) => alloy_options,
        Err(error) => return Ok(usage_error(&error)),
    };
    let mut reports = Vec::new();
    for options in [Some(options), alloy_options].into_iter().flatten() {
        let report = runtime()?.block_on(logs::run(&options, lines))?;
        match output {
            Output::Table => println!("\n{report}"),
            Output::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        }
        reports.push(report);
    }
    let collector_report = &reports[0];
    Ok(exit_code(collector_report.interrupted, collector_report.passed))
}

fn parse_env_var(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("expected NAME=VALUE, such as RUST_BACKTRACE=1")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Makes a path absolute, because nodes run in their own working directories.
fn absolute_path(text: &str) -> std::io::Result<PathBuf> {
    std::path::absolute(text)
}

/// Checks a path before a long run whose result it is to store.
fn output_file(text: &str) -> Result<PathBuf, &'static str> {
    let is_usable =
        absolute_path(text).is_ok_and(|path| !path.is_dir() && path.parent().is_some_and(Path::is_dir));
    if is_usable { Ok(text.into()) } else { Err("expected a file in an existing directory") }
}

/// Writes a file, or standard output for `-`.
fn write_file(path: &Path, content: &[u8]) -> Result<()> {
    let written = if path == Path::new("-") {
        std::io::stdout().write_all(content)
    } else {
        std::fs::write(path, content)
    };
    written.with_context(|| format!("failed to write {}", path.display()))
}
