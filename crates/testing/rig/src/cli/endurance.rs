//! `cargo xtask endurance`: the flags and the output of its two tests.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use loadtest::clock::parse_duration;
use loadtest::command::{Output, child_runner, exit_code, run_scenario, runtime, usage_error};
use loadtest::engine::EngineOptions;
use loadtest::load::Load;
use rig::endurance::year::{self, Events, YearOptions};
use rig::endurance::{self, Checks, MAX_OTLP_RATE};
use syntax::{ByteSize, FromValue as _, Value};

use super::Collector;

/// The smallest `--memory.limit` that a node accepts.
const MIN_LIMIT: u64 = 64 << 20;
/// The load test keeps about 3 KB for each pod that it has verified.
const MAX_REPLACED_PODS: i64 = 1_000_000;

const EXAMPLES: &str = "\
Examples:
  cargo xtask endurance                          two hours of heavy load; verifies every sample and line
  cargo xtask endurance --year                   a year of events in 30 minutes; finds slow leaks
  cargo xtask endurance --year --replaced-pods 5000 --reloads 200 --replaced-nodes 40   the same on a small machine";

/// By default: 2,000 targets of 100 series every 15 s
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Endurance {
    #[command(flatten)]
    collector: Collector,
    #[command(flatten)]
    load: Load,
    /// Log lines to write per second
    #[arg(long, value_name = "COUNT", default_value_t = 5_000)]
    rate: usize,
    /// OTLP log records to send per second; 0 disables them
    #[arg(long, value_name = "COUNT", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(..=MAX_OTLP_RATE))]
    otlp_rate: u64,
    /// Memory limit of each node; the run fails if a node's peak RSS exceeds it. With --year, the default is
    /// 2GiB, and the peak is not checked
    #[arg(long, value_name = "SIZE", value_parser = byte_size, default_value = "256MiB")]
    #[arg(default_value_if("year", "true", "2GiB"))]
    memory_limit: u64,
    /// Duration of the run; a shorter run has the same steps, closer together. With --year, the default is 30m
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION", default_value = "2h")]
    #[arg(default_value_if("year", "true", "30m"))]
    for_: Duration,
    /// Keep configurations, logs and storage in this directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    output: Output,
    /// Print plain lines instead of a live table
    #[arg(long)]
    plain: bool,
    /// Instead, compress a year of replaced pods, reloads and replaced nodes into the run, and compare each
    /// collector of the reference installation with its fresh state
    #[arg(long, conflicts_with_all = ["Load", "rate", "otlp_rate"])]
    year: bool,
    /// With --year: pods to replace
    #[arg(long, value_name = "COUNT", requires = "year", default_value_t = Events::YEAR.replaced_pods)]
    #[arg(value_parser = clap::value_parser!(u32).range(..=MAX_REPLACED_PODS))]
    replaced_pods: u32,
    /// With --year: changes of the configuration
    #[arg(long, value_name = "COUNT", requires = "year", default_value_t = Events::YEAR.reloads)]
    reloads: u32,
    /// With --year: nodes of the cluster to replace
    #[arg(long, value_name = "COUNT", requires = "year", default_value_t = Events::YEAR.replaced_nodes)]
    replaced_nodes: u32,
    /// With --year: add a pipeline that keeps state for every pod, to see the test fail
    #[arg(long, requires = "year")]
    plant_leak: bool,
}

impl Endurance {
    pub(super) fn execute(self) -> Result<ExitCode> {
        if self.memory_limit < MIN_LIMIT {
            return Ok(usage_error(&format!("--memory-limit must be at least {}MiB", MIN_LIMIT >> 20)));
        }

        if self.year { self.run_year() } else { self.run_rounds() }
    }

    fn run_year(self) -> Result<ExitCode> {
        if !(2 * 60..=12 * 3600).contains(&self.for_.as_secs()) {
            return Ok(usage_error(&"with --year, --for must be between 2m and 12h"));
        }
        if !cfg!(target_os = "linux") {
            return Ok(usage_error(&"--year requires Linux"));
        }

        // Each pod has a log file and three connections. If this fails, the error names the limit later.
        let _ = platform::process::raise_open_files_limit();

        let binary = self.collector.binary()?;
        let options = YearOptions {
            runner: child_runner(&binary),
            binary,
            events: Events {
                replaced_pods: self.replaced_pods,
                reloads: self.reloads,
                replaced_nodes: self.replaced_nodes,
            },
            length: self.for_,
            memory_limit: self.memory_limit,
            plants_leak: self.plant_leak,
            dir: self.dir,
        };

        let run = async {
            tokio::select! {
                report = year::run(&options, |sample| eprintln!("{sample}")) => report.map(Some),
                () = process_kit::process::interrupted() => Ok(None),
            }
        };
        let Some(report) = runtime()?.block_on(run)? else { return Ok(exit_code(true, false)) };

        match self.output {
            Output::Table => print!("\n{report}"),
            Output::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        }
        Ok(exit_code(false, report.passed))
    }

    fn run_rounds(self) -> Result<ExitCode> {
        if !(10 * 60..=12 * 3600).contains(&self.for_.as_secs()) {
            return Ok(usage_error(
                &"--for must be between 10m, which the steps need, and 12h, which is the verifier's \
                     history limit",
            ));
        }

        let binary = self.collector.binary()?;
        let options = EngineOptions {
            runner: child_runner(&binary),
            dir: self.dir,
            plain: self.plain,
            json: self.output == Output::Json,
            ..EngineOptions::new(binary)
        };
        let scenario = endurance::scenario(self.for_, &self.load, self.rate);
        let checks = Checks { otlp_rate: self.otlp_rate, memory_limit: self.memory_limit };

        runtime()?.block_on(async {
            let options = checks.start(options, &scenario).await?;
            Ok(run_scenario(options, scenario).await?)
        })
    }
}

fn byte_size(text: &str) -> Result<u64, &'static str> {
    let size = ByteSize::from_value(&Value::String(text.into()));
    size.map(|size| size.0).map_err(|_| "expected bytes or a unit, such as 256MiB")
}
