//! `collector plan`: shows what a configuration would change in a running cluster.

mod fetch;
mod preview;
mod text;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, anyhow};
use clap::{Args, ValueEnum};
use plan::report::{self, Outcome};
use runtime::Source;
use serde::Serialize;
use syntax::Stability;
use tokio::runtime::Runtime;
use tokio::time::{Instant, timeout_at};

use super::client::{ClientArgs, Denied, format_json};
use crate::cli::cluster_key::ClusterKey;
use crate::cli::flags::{ConversionFlags, go_duration};
use crate::cli::server::DEFAULT_SERVER;
use crate::cli::validate::validate_source;
use crate::cli::{print_stderr, use_color, with_causes};

const EXIT_CHANGED: u8 = 3;
const EXIT_JOB_LOSES_ALL_TARGETS: u8 = 4;
const EXIT_UNAVAILABLE: u8 = 5;
const EXIT_DENIED: u8 = 6;

const EXIT_CODES: &str = "\
Exit codes:
  0  no change
  1  the configuration is invalid
  3  changes
  4  a remaining job loses all its targets
  5  no plan: the cluster is unreachable, not ready or too old
  6  no plan: the cluster denies access";

#[derive(Args)]
#[command(after_help = EXIT_CODES)]
pub struct Plan {
    /// The new configuration: a file, or a directory of *.alloy files
    #[arg(value_name = "FILE|DIR")]
    config: PathBuf,
    /// Any node of the cluster: HOST, HOST:PORT, or the URL of its UI
    #[arg(long, default_value = DEFAULT_SERVER, env = "COLLECTOR_SERVER", hide_env_values = true, value_name = "HOST:PORT|URL")]
    server: String,
    #[command(flatten)]
    key: ClusterKey,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
    /// The results that get their exit code; all others exit with 0
    #[arg(long, value_enum, default_value_t = FailOn::Any)]
    fail_on: FailOn,
    /// Number of examples for each kind of change
    #[arg(long, default_value_t = 3, value_name = "COUNT")]
    examples: usize,
    /// Value that a variable will have on the nodes, if it is new or changes; can be repeated
    #[arg(long = "env", value_parser = variable, value_name = "NAME=VALUE")]
    variables: Vec<(String, String)>,
    /// Maximum time for all requests; series that have not arrived by then are listed as unknown
    #[arg(long, default_value = "60s", value_parser = go_duration, value_name = "DURATION")]
    timeout: Duration,
    /// Minimum stability level that the configuration may use
    #[arg(
        long = "stability.level",
        env = "COLLECTOR_STABILITY_LEVEL",
        default_value = "generally-available",
        value_name = "LEVEL"
    )]
    stability: Stability,
    #[command(flatten)]
    conversion: ConversionFlags,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Counts and examples
    Text,
    /// Machine-readable JSON
    Json,
}

/// A Kubernetes Job has no shell to interpret exit codes, and fails with any but 0.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FailOn {
    /// Every change and error
    Any,
    /// Only a remaining job that loses all its targets
    LostJob,
    /// Nothing
    Never,
}

#[derive(Serialize)]
struct JsonOutput<'a> {
    outcome: Outcome,
    #[serde(flatten)]
    plan: &'a report::Plan,
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("use NAME=VALUE")
}

impl Plan {
    pub fn execute(self) -> Result<ExitCode> {
        match (self.run(), self.fail_on) {
            (result, FailOn::Any) => return result,
            (Ok(code), FailOn::LostJob) if code == ExitCode::from(EXIT_JOB_LOSES_ALL_TARGETS) => {
                print_stderr(
                    "Error: a job would lose all its targets. If that is intended, pass --fail-on=never, or set \
                     validation.allowLostJobs in the Helm chart.",
                );
                return Ok(code);
            }
            (Err(error), _) => print_stderr(format_args!("Error: no plan: {}", with_causes(&error))),
            (Ok(_), _) => {}
        }
        Ok(ExitCode::SUCCESS)
    }

    fn run(&self) -> Result<ExitCode> {
        let source = self.conversion.read_source(&self.config)?;
        let findings = validate_source(&source, self.stability);
        if findings.diagnostics.has_errors() {
            print_stderr(findings.render(use_color()));
            return Err(anyhow!("validation failed"));
        }
        // An unreadable key is a local error, unlike those of the requests.
        self.key.sign(&mut http::Request::new(()))?;

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let plan = self.predict(&runtime, &source);
        runtime.shutdown_background();

        match plan {
            Ok(plan) => self.print(&plan),
            Err(error) if error.is::<preview::Invalid>() => Err(error),
            Err(error) => {
                print_stderr(format_args!("Error: no plan: {}", with_causes(&error)));
                Ok(ExitCode::from(if error.is::<Denied>() { EXIT_DENIED } else { EXIT_UNAVAILABLE }))
            }
        }
    }

    fn predict(&self, runtime: &Runtime, source: &Source) -> Result<report::Plan> {
        let client = ClientArgs::for_server(&self.server).with_key(&self.key);
        let deadline = Instant::now() + self.timeout;

        let (running, preview) = runtime.block_on(async {
            let both = timeout_at(deadline, async {
                let running = fetch::state(&client).await?;
                let preview = preview::load(source, self.stability, &running, &self.variables).await?;
                anyhow::Ok((running, preview))
            });
            both.await.map_err(|_| anyhow!("timed out after {:?}; raise --timeout", self.timeout))?
        })?;

        let (mut plan, series) =
            plan::compare(&running, &preview.controller, &preview.overridden, self.examples);
        fetch::add_series(runtime, &client, &running.nodes, &series, deadline, &mut plan);
        Ok(plan)
    }

    fn print(&self, plan: &report::Plan) -> Result<ExitCode> {
        let outcome = plan.outcome();
        match self.output {
            Output::Text => print!("{}", text::render(plan, self.examples)),
            Output::Json => print!("{}", format_json(&JsonOutput { outcome, plan })?),
        }

        Ok(match outcome {
            Outcome::Unchanged => ExitCode::SUCCESS,
            Outcome::Changed => ExitCode::from(EXIT_CHANGED),
            Outcome::JobLosesAllTargets => ExitCode::from(EXIT_JOB_LOSES_ALL_TARGETS),
        })
    }
}
