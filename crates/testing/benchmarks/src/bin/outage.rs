//! Measures the cost of a receiver outage to the collector: `cargo bench --bench outage`. Prints the results
//! as JSON, with progress on standard error.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benchmarks::{Agent, CompareOptions, measure_outage, until_interrupted};
use clap::Parser;
use futures_util::future::try_join_all;
use loadtest::clock::parse_duration;
use loadtest::load::{Load, LoadDefaults};

/// The default load.
const LOAD_DEFAULTS: LoadDefaults =
    LoadDefaults { targets: 500, series: 1000, interval: Duration::from_secs(10) };

/// Runs the collector through an outage of its receiver.
/// Without options: 500 targets of 1000 series every 10 s.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of vmagent, which runs concurrently.
    #[arg(long)]
    vmagent: Option<PathBuf>,
    #[command(flatten)]
    load: Load,
    /// Time from the start to the outage.
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    warmup: Duration,
    /// Length of the outage.
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    outage: Duration,
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("outage", run(&Options::parse())).await
}

async fn run(options: &Options) -> Result<(), String> {
    let Options { warmup, outage, .. } = *options;
    let load = CompareOptions::new(
        options.load.targets(LOAD_DEFAULTS),
        options.load.interval(LOAD_DEFAULTS),
        warmup,
        Duration::ZERO,
    );
    let mut agents = vec![Agent::collector(&options.collector)];
    agents.extend(options.vmagent.as_deref().map(Agent::vmagent));

    let runs = agents.iter().map(|agent| measure_outage(agent, &load, outage, |line| eprintln!("{line}")));
    let measurements = try_join_all(runs).await.map_err(|error| error.to_string())?;

    let results: BTreeMap<_, _> = agents.iter().map(|agent| &agent.name).zip(measurements).collect();
    println!("{}", serde_json::to_string_pretty(&results).map_err(|error| error.to_string())?);
    Ok(())
}
