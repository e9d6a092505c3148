//! Compares the cost of tailing log files in the collector, vlagent and Alloy: `cargo bench --bench logs`.
//! Prints a Markdown table. Exits with 1 if an agent fails or falls behind.

use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::{LogAgent, LogLoad, ReportOptions, compare_logs, until_interrupted};
use clap::Parser;

/// Measures the collector and each agent whose path is given, with the same log files.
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
    #[command(flatten)]
    report: ReportOptions,
}

async fn measure(options: &Options) -> Result<(), String> {
    let mut agents = vec![LogAgent::collector(&options.collector)];
    agents.extend(options.vlagent.as_deref().map(LogAgent::vlagent));
    agents.extend(options.alloy.as_deref().map(LogAgent::alloy));
    let report = compare_logs(&agents, &options.load, &options.report).await?;
    options.report.publish("logs", &report)?;
    report.check()
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("logs", measure(&Options::parse())).await
}
