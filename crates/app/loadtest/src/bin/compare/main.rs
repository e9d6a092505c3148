//! Compares agents under the same load: `cargo run --release -p loadtest --bin compare -- --collector PATH
//! --vmagent PATH --prometheus PATH --alloy PATH`. Prints the results as a table and as JSON, with progress
//! on standard error.

mod floor;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use loadtest::clock::parse_duration;
use loadtest::load::{Load, LoadDefaults};
use loadtest::measure::{Agent, CompareError, CompareOptions, compare, table};
use loadtest::process::until_interrupted;

/// The default load.
const LOAD_DEFAULTS: LoadDefaults =
    LoadDefaults { targets: 500, series: 1000, interval: Duration::from_secs(10) };

/// Runs collector, vmagent, Prometheus agent and Alloy against the same synthetic targets and sink; each
/// agent whose path is given. Without options: 500 targets of 1000 series every 10 s.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: Option<PathBuf>,
    /// An additional argument for the collector; may be repeated.
    #[arg(long, allow_hyphen_values = true)]
    collector_arg: Vec<String>,
    /// The binary of vmagent (Debian: package victoria-metrics).
    #[arg(long)]
    vmagent: Option<PathBuf>,
    /// The binary of Prometheus, run in agent mode (Debian: package prometheus).
    #[arg(long)]
    prometheus: Option<PathBuf>,
    /// The binary of Grafana Alloy.
    #[arg(long)]
    alloy: Option<PathBuf>,
    /// Also measure a baseline that only fetches, decompresses, splits lines and sends the same number of
    /// bytes.
    #[arg(long)]
    floor: bool,
    #[command(flatten)]
    load: Load,
    /// Time from an agent's start to its measurement.
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    warmup: Duration,
    /// Length of each measurement.
    #[arg(long, default_value = "90s", value_parser = parse_duration)]
    measure: Duration,
    /// Run the agents side by side instead of one after the other.
    #[arg(long)]
    parallel: bool,
    /// Write the JSON to this file instead of standard output.
    #[arg(long)]
    json: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.split_first() {
        Some((first, rest)) if first == floor::ARGUMENT => {
            floor::run(rest).unwrap_or_else(|error| eprintln!("floor: {error}"));
            ExitCode::FAILURE
        }
        _ => measure(),
    }
}

#[tokio::main]
async fn measure() -> ExitCode {
    until_interrupted("compare", run(&Options::parse())).await
}

async fn run(options: &Options) -> Result<(), CompareError> {
    let mut agents = agents(options);
    if options.floor {
        agents.push(floor::agent().map_err(|source| CompareError::System {
            operation: "failed to locate the baseline program".to_owned(),
            source,
        })?);
    }
    let measured = compare(&agents, &load(options), |line| eprintln!("{line}")).await?;
    println!("{}", table(&measured));
    let json = serde_json::to_string(&measured).unwrap_or_default();
    match &options.json {
        Some(path) => {
            let operation = || format!("failed to write {}", path.display());
            std::fs::write(path, json)
                .map_err(|source| CompareError::System { operation: operation(), source })?;
        }
        None => println!("{json}"),
    }
    Ok(())
}

fn agents(options: &Options) -> Vec<Agent> {
    let collector = options
        .collector
        .as_deref()
        .map(|path| Agent { extra_arguments: options.collector_arg.clone(), ..Agent::collector(path) });
    let vmagent = options.vmagent.as_deref().map(Agent::vmagent);
    let prometheus = options.prometheus.as_deref().map(Agent::prometheus);
    let alloy = options.alloy.as_deref().map(Agent::alloy);
    [collector, vmagent, prometheus, alloy].into_iter().flatten().collect()
}

fn load(options: &Options) -> CompareOptions {
    let (targets, interval) = (options.load.targets(LOAD_DEFAULTS), options.load.interval(LOAD_DEFAULTS));
    CompareOptions {
        parallel: options.parallel,
        ..CompareOptions::new(targets, interval, options.warmup, options.measure)
    }
}
