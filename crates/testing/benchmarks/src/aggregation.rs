//! Measures the cost of streaming aggregation. Two rules aggregate all series across their targets.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use loadtest::alloy::Pipeline;
use loadtest::targets::TargetOptions;
use serde::Serialize;
use serde_json::json;

use super::agent::{Agent, Job};
use super::compare::{CompareOptions, Measurement, measure_scraping};

const SCRAPE_INTERVAL: Duration = Duration::from_secs(5);
const WINDOW: &str = "10s";
/// Covers the first complete window and the delay of its output.
const WARMUP: Duration = Duration::from_secs(25);
/// A multiple of the window.
const MEASUREMENT: Duration = Duration::from_secs(20);
/// The selector and the output of each rule.
const RULES: [(&str, &str); 2] =
    [(r#"{__name__=~".+_total"}"#, "total"), (r#"{__name__!~".+_total"}"#, "avg")];

/// The input of the agents.
#[derive(Debug, Args)]
pub struct AggregationLoad {
    /// The number of targets.
    #[arg(long, default_value_t = 1000)]
    pub targets: usize,
    /// The number of series per target, which is about the number of output series.
    #[arg(long, default_value_t = 1000)]
    pub series: usize,
}

/// The cost of one agent, including scraping and remote write.
#[derive(Debug, Serialize)]
pub struct AggregationMeasurement {
    agent: String,
    input_series: usize,
    /// The scrapes as a fraction of those scheduled. A value well below 1 means that the agent fell behind.
    scraped_ratio: f64,
    sent_samples_per_second: f64,
    cores: f64,
    cpu_ns_per_input_sample: f64,
    rss_mib: u64,
    peak_rss_mib: u64,
}

impl AggregationMeasurement {
    fn new(measured: Measurement, load: &AggregationLoad) -> Result<Self, String> {
        if measured.samples == 0 {
            return Err(format!("{} sent no samples; reduce --targets or --series", measured.agent));
        }
        let input_samples = measured.scrapes as f64 * load.series as f64;
        Ok(Self {
            input_series: load.targets * load.series,
            scraped_ratio: measured.scrapes as f64 / measured.expected_scrapes as f64,
            sent_samples_per_second: (measured.samples as f64 / measured.seconds).round(),
            cores: measured.cpu_seconds / measured.seconds,
            cpu_ns_per_input_sample: (measured.cpu_seconds * 1e9 / input_samples).round(),
            rss_mib: measured.rss_bytes >> 20,
            peak_rss_mib: measured.peak_rss_bytes >> 20,
            agent: measured.agent,
        })
    }
}

fn aggregating_configuration(job: &Job) -> String {
    const WRITER: &str = "prometheus.remote_write.probe.receiver";
    let pipeline = Pipeline::new(job.sd_url.clone(), job.write_url.clone(), job.interval);
    let pipeline = Pipeline { clustering: false, ..pipeline }.to_string();
    let pipeline = pipeline.replace(WRITER, "prometheus.aggregate.probe.receiver");
    let rules = RULES.map(|(selector, output)| {
        format!(
            "rule {{\nmatch = `{selector}`\nwithout = [\"instance\"]\ninterval = \"{WINDOW}\"\n\
             outputs = [\"{output}\"]\n}}\n"
        )
    });
    format!("{pipeline}\nprometheus.aggregate \"probe\" {{\nforward_to = [{WRITER}]\n{}}}\n", rules.concat())
}

/// Returns the rules in vmagent's format. JSON is valid YAML.
fn vmagent_rules() -> String {
    let rules = RULES.map(|(selector, output)| {
        json!({"match": selector, "without": ["instance"], "interval": WINDOW, "outputs": [output]})
    });
    json!(rules).to_string()
}

/// Measures the collector with and without aggregation, and vmagent with aggregation, one after the other.
///
/// # Errors
/// Fails if the load is out of range, or an agent does not start or sends nothing.
pub async fn measure_aggregation(
    collector: &Path,
    vmagent: Option<&Path>,
    load: &AggregationLoad,
    progress: fn(&str),
) -> Result<Vec<AggregationMeasurement>, String> {
    let dir = tempfile::tempdir().map_err(|error| error.to_string())?;
    let rules = dir.path().join("rules.yaml");
    std::fs::write(&rules, vmagent_rules()).map_err(|error| error.to_string())?;
    let mut agents = vec![
        Agent {
            name: "collector, aggregating".to_owned(),
            config: aggregating_configuration,
            ..Agent::collector(collector)
        },
        Agent { name: "collector, sending everything".to_owned(), ..Agent::collector(collector) },
    ];
    agents.extend(vmagent.map(|binary| Agent {
        name: "vmagent, aggregating".to_owned(),
        extra_arguments: vec![
            format!("-streamAggr.config={}", rules.display()),
            "-remoteWrite.forcePromProto".to_owned(),
        ],
        ..Agent::vmagent(binary)
    }));
    let targets = TargetOptions {
        targets: load.targets,
        series: load.series,
        tick: SCRAPE_INTERVAL,
        log_per_target: 0,
        ..TargetOptions::default()
    };
    let options = CompareOptions::new(targets, SCRAPE_INTERVAL, WARMUP, MEASUREMENT);
    let mut results = Vec::new();
    for agent in &agents {
        let measured =
            measure_scraping(agent, &options, progress).await.map_err(|error| error.to_string())?;
        results.push(AggregationMeasurement::new(measured, load)?);
    }
    Ok(results)
}
