//! Compares agents under the same scrape load: `cargo bench --bench agents`. Prints a Markdown table per
//! workload, with progress on standard error. Exits with 1 if an agent fails or falls behind.

mod agent;
mod compare;
pub mod floor;
mod kubernetes;
mod report;
mod scrape_targets;
mod workload;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use loadtest::clock::parse_duration;
use loadtest::load::Load;

use agent::{Agent, Compression};
use compare::{CompareOptions, Measurement, measure_scraping};
use report::ReportOptions;
use workload::{ScrapeRun, Workload};

/// Measures the collector and each agent whose path is given, with identical targets.
#[derive(Debug, Args)]
pub struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// An additional argument for the collector; may be repeated.
    #[arg(long, allow_hyphen_values = true)]
    collector_arg: Vec<String>,
    /// Another build of the collector, to measure the effect of a change.
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// The binary of vmagent.
    #[arg(long)]
    vmagent: Option<PathBuf>,
    /// The binary of Prometheus 3, which runs in agent mode.
    #[arg(long)]
    prometheus: Option<PathBuf>,
    /// The binary of Grafana Alloy.
    #[arg(long)]
    alloy: Option<PathBuf>,
    /// Also measure a baseline that only fetches, decompresses, splits lines and sends the same number of
    /// bytes.
    #[arg(long)]
    floor: bool,
    /// The workloads to run, one after the other. The load options override their settings.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "kubernetes")]
    workload: Vec<Workload>,
    #[command(flatten)]
    load: Load,
    /// The compression of the requests.
    #[arg(long, value_enum, default_value_t)]
    compression: Compression,
    /// The time from an agent's start to its measurement [default: depends on the workload].
    #[arg(long, value_parser = parse_duration)]
    warmup: Option<Duration>,
    /// The length of each measurement [default: depends on the workload].
    #[arg(long, value_parser = parse_duration)]
    measure: Option<Duration>,
    /// Run the agents one after the other. The workload `large` includes Prometheus and Alloy only with this
    /// flag, because each needs many GiB of memory.
    #[arg(long)]
    sequential: bool,
    #[command(flatten)]
    report: ReportOptions,
}

/// Runs the workloads one after the other.
pub async fn run(options: &Options) -> Result<(), String> {
    let mut problems = Vec::new();
    for &workload in &options.workload {
        let agents = agents(options, workload)?;
        let runs = workload.runs(&options.load).into_iter();
        let outcomes = join_all(runs.map(|run| compare(options, &agents, run))).await;
        problems.extend(outcomes.into_iter().filter_map(Result::err));
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

async fn compare(options: &Options, agents: &[Agent], mut run: ScrapeRun) -> Result<(), String> {
    let labels = agents.iter().map(|agent| options.report.label(&agent.name, &agent.binary)).collect();
    run.options.compression = options.compression;
    run.options.warmup = options.warmup.unwrap_or(run.options.warmup);
    run.options.measure = options.measure.unwrap_or(run.options.measure);

    let mut results = Vec::new();
    for group in agents.chunks(if options.sequential { 1 } else { agents.len() }) {
        results.extend(join_all(group.iter().map(|agent| measure_agent(agent, &run.options))).await);
    }

    let report = run.report(labels, &results);
    options.report.publish(&format!("scrape-{}", run.name), &report)?;
    report.check()
}

async fn measure_agent(agent: &Agent, load: &CompareOptions) -> Result<Measurement, String> {
    measure_scraping(agent, load, |line| eprintln!("{line}")).await.map_err(|error| error.to_string())
}

/// Returns the agents to measure. The collector is the first.
fn agents(options: &Options, workload: Workload) -> Result<Vec<Agent>, String> {
    let extra_arguments = options.collector_arg.clone();
    let collector = Agent { extra_arguments, ..Agent::collector(&options.collector) }.clustered();
    let baseline = |binary| Agent { name: "baseline".to_owned(), binary, ..collector.clone() };

    let mut agents = vec![collector.clone()];
    agents.extend(options.baseline.clone().map(baseline));
    agents.extend(options.vmagent.as_deref().map(Agent::vmagent));
    if workload != Workload::Large || options.sequential {
        agents.extend(options.prometheus.as_deref().map(Agent::prometheus));
        agents.extend(options.alloy.as_deref().map(Agent::alloy));
    } else if options.prometheus.is_some() || options.alloy.is_some() {
        eprintln!("large: skipping Prometheus and Alloy to save memory; pass --sequential to include them");
    }
    if options.floor {
        if matches!(workload, Workload::Kubernetes | Workload::Kinds | Workload::WorstCases) {
            return Err("--floor supports only synthetic targets; add --workload steady".to_owned());
        }
        let floor = floor::agent();
        agents.push(floor.map_err(|error| format!("failed to locate the baseline program: {error}"))?);
    }
    Ok(agents)
}
