//! Measures the cost of streaming aggregation in the collector and in vmagent:
//! `cargo bench --bench aggregation`. Prints the results as JSON.

use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::{AggregationLoad, measure_aggregation, until_interrupted};
use clap::Parser;

/// Runs the collector with and without aggregation, and then vmagent with the same rules, for 45 s each.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of vmagent, to measure its stream aggregation as well.
    #[arg(long)]
    vmagent: Option<PathBuf>,
    #[command(flatten)]
    load: AggregationLoad,
}

async fn measure(options: &Options) -> Result<(), String> {
    let progress = |line: &str| eprintln!("{line}");
    let results =
        measure_aggregation(&options.collector, options.vmagent.as_deref(), &options.load, progress).await?;
    println!("{}", serde_json::to_string_pretty(&results).map_err(|error| error.to_string())?);
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("aggregation", measure(&Options::parse())).await
}
