//! Measures the cost of forwarding OTLP data in the collector and in the OpenTelemetry Collector: `cargo
//! bench --bench otlp`. Prints the results of each as JSON.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use loadtest::measure::{OtlpAgent, OtlpCase, OtlpLoad, measure_otlp};
use loadtest::process::until_interrupted;

/// Runs each agent in turn to forward spans and log records.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of the OpenTelemetry Collector, to measure it as well.
    #[arg(long)]
    otelcol: Option<PathBuf>,
    #[command(flatten)]
    load: OtlpLoad,
}

async fn measure(options: &Options) -> Result<(), String> {
    let mut agents = vec![OtlpAgent::collector(&options.collector)];
    agents.extend(options.otelcol.as_deref().map(OtlpAgent::otelcol));
    for case in OtlpCase::ALL {
        for agent in &agents {
            let results = measure_otlp(agent, case, &options.load).await?;
            println!("{}", serde_json::to_string(&results).map_err(|error| error.to_string())?);
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("otlp", measure(&Options::parse())).await
}
