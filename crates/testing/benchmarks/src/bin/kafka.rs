//! Compares the cost of consuming from Kafka in the collector, Alloy and the OpenTelemetry Collector: `cargo
//! bench --bench kafka`. Prints a Markdown table. Exits with 1 if an agent fails or falls behind.

use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::{KafkaAgent, KafkaLoad, ReportOptions, compare_kafka, until_interrupted};
use clap::Parser;

/// Measures the collector and each agent whose path is given, with the same log records.
#[derive(Debug, Parser)]
struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// The binary of Grafana Alloy, to measure it as well.
    #[arg(long)]
    alloy: Option<PathBuf>,
    /// The binary of the OpenTelemetry Collector, to measure it as well.
    #[arg(long)]
    otelcol: Option<PathBuf>,
    #[command(flatten)]
    load: KafkaLoad,
    #[command(flatten)]
    report: ReportOptions,
}

async fn measure(options: &Options) -> Result<(), String> {
    let mut agents = vec![KafkaAgent::collector(&options.collector)];
    agents.extend(options.alloy.as_deref().map(KafkaAgent::alloy));
    agents.extend(options.otelcol.as_deref().map(KafkaAgent::otelcol));
    let report = compare_kafka(&agents, &options.load, &options.report).await;
    options.report.publish("kafka", &report)?;
    report.check()
}

#[tokio::main]
async fn main() -> ExitCode {
    until_interrupted("kafka", measure(&Options::parse())).await
}
