//! Measures the cost of target discovery in the collector and in Alloy: `cargo bench --bench discovery`.
//! Prints the results of each as JSON.

use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::{DiscoveryAgent, DiscoveryLoad, measure_discovery, until_interrupted};
use clap::Parser;

/// Runs each agent in turn to discover changing pods through a Kubernetes watch and over HTTP.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of Grafana Alloy, to measure it as well.
    #[arg(long)]
    alloy: Option<PathBuf>,
    #[command(flatten)]
    load: DiscoveryLoad,
}

async fn measure(options: &Options) -> Result<(), String> {
    let mut agents = vec![DiscoveryAgent::collector(&options.collector)];
    agents.extend(options.alloy.as_deref().map(DiscoveryAgent::alloy));
    for agent in &agents {
        for source in &options.load.sources {
            let results = measure_discovery(agent, *source, &options.load).await?;
            println!("{}", serde_json::to_string_pretty(&results).map_err(|error| error.to_string())?);
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("discovery", measure(&Options::parse())).await
}
