//! Measures the cost of tailing log files in the collector and in vlagent: `cargo bench --bench logs`. Prints
//! the results of each as JSON.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use loadtest::measure::{LogAgent, LogLoad, measure_logs};
use loadtest::process::until_interrupted;

/// Runs each agent in turn to tail log files and send their lines.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of vlagent, to measure it as well.
    #[arg(long)]
    vlagent: Option<PathBuf>,
    /// The binary of Grafana Alloy, to measure it as well.
    #[arg(long)]
    alloy: Option<PathBuf>,
    #[command(flatten)]
    load: LogLoad,
}

async fn measure(options: &Options) -> Result<(), String> {
    let mut agents = vec![LogAgent::collector(&options.collector)];
    agents.extend(options.vlagent.as_deref().map(LogAgent::vlagent));
    agents.extend(options.alloy.as_deref().map(LogAgent::alloy));
    for agent in &agents {
        let results = measure_logs(agent, &options.load).await?;
        println!("{}", serde_json::to_string_pretty(&results).map_err(|error| error.to_string())?);
    }
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("logs", measure(&Options::parse())).await
}
