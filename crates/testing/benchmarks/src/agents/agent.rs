//! Configures and starts each compared agent for the same job. Flags and files follow the agents' own
//! documentation (Prometheus 3, vmagent 1.151).

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use loadtest::alloy::Pipeline;

use super::kubernetes::{Kind, alloy_job, prometheus_job};

/// The discovery refresh interval of all agents.
const DISCOVERY_REFRESH: Duration = Duration::from_secs(5);

/// The compression of remote write 1.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Compression {
    /// The standard, which all agents support.
    #[default]
    Snappy,
    /// The smallest requests of the collector and vmagent. Other agents still use snappy.
    Zstd,
}

/// The parameters of a benchmark job.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its own empty directory.
    pub dir: PathBuf,
    /// The configuration file, in that directory.
    pub config: PathBuf,
    /// The port on 127.0.0.1 for its own HTTP server.
    pub port: u16,
    /// The HTTP service discovery URL.
    pub sd_url: String,
    /// The Kubernetes jobs. Without any, there is one job of synthetic targets.
    pub kinds: Vec<Kind>,
    /// The remote write URL.
    pub write_url: String,
    /// The compression of its requests.
    pub compression: Compression,
    /// How often each target is scraped.
    pub interval: Duration,
}

/// One agent: a program, its configuration and its arguments for a job.
#[derive(Clone, Debug)]
pub struct Agent {
    /// The name shown in the table.
    pub name: String,
    /// The program.
    pub binary: PathBuf,
    /// Name of the configuration file.
    pub config_file: &'static str,
    /// Writes the configuration.
    pub config: fn(&Job) -> String,
    /// Writes the arguments.
    pub arguments: fn(&Job) -> Vec<String>,
    /// Further arguments.
    pub extra_arguments: Vec<String>,
    /// The path that returns 200 when the agent is ready.
    pub ready_path: &'static str,
}

impl Agent {
    /// The collector, one node without a cluster.
    #[must_use]
    pub fn collector(binary: &Path) -> Self {
        Self {
            name: "collector".to_owned(),
            binary: binary.to_owned(),
            config_file: "config.alloy",
            config: collector_config,
            arguments: |job| {
                vec![
                    "run".to_owned(),
                    format!("--server.http.listen-addr=127.0.0.1:{}", job.port),
                    format!("--storage.path={}", job.dir.join("data").display()),
                    job.config.display().to_string(),
                ]
            },
            extra_arguments: Vec::new(),
            ready_path: "/-/ready",
        }
    }

    /// Runs the collector as a cluster of one node, which has to claim its targets.
    #[must_use]
    pub fn clustered(mut self) -> Self {
        self.extra_arguments.push("--cluster.enabled".to_owned());
        self
    }

    /// Grafana Alloy, with the same configuration and flags as the collector.
    #[must_use]
    pub fn alloy(binary: &Path) -> Self {
        // Alloy sends usage reports unless this flag is set.
        let extra_arguments = vec!["--disable-reporting".to_owned()];
        Self { name: "Alloy".to_owned(), config: alloy_config, extra_arguments, ..Self::collector(binary) }
    }

    /// VictoriaMetrics' vmagent.
    #[must_use]
    pub fn vmagent(binary: &Path) -> Self {
        Self {
            name: "vmagent".to_owned(),
            binary: binary.to_owned(),
            config_file: "scrape.yml",
            config: |job| scrape_yaml(job, None),
            arguments: |job| {
                vec![
                    format!("-promscrape.config={}", job.config.display()),
                    format!("-promscrape.httpSDCheckInterval={}s", DISCOVERY_REFRESH.as_secs()),
                    "-promscrape.maxScrapeSize=64MB".to_owned(),
                    format!("-remoteWrite.url={}", job.write_url),
                    match job.compression {
                        Compression::Snappy => "-remoteWrite.forcePromProto".to_owned(),
                        Compression::Zstd => "-remoteWrite.forceVMProto".to_owned(),
                    },
                    format!("-remoteWrite.tmpDataPath={}", job.dir.join("data").display()),
                    format!("-httpListenAddr=127.0.0.1:{}", job.port),
                ]
            },
            extra_arguments: Vec::new(),
            ready_path: "/health",
        }
    }

    /// Prometheus in agent mode.
    #[must_use]
    pub fn prometheus(binary: &Path) -> Self {
        Self {
            name: "Prometheus agent".to_owned(),
            binary: binary.to_owned(),
            config_file: "prometheus.yml",
            config: |job| {
                let scrape = scrape_yaml(job, Some(DISCOVERY_REFRESH));
                format!("{scrape}remote_write:\n- url: {}\n", job.write_url)
            },
            arguments: |job| {
                vec![
                    "--agent".to_owned(),
                    format!("--config.file={}", job.config.display()),
                    format!("--storage.agent.path={}", job.dir.join("data").display()),
                    format!("--web.listen-address=127.0.0.1:{}", job.port),
                ]
            },
            extra_arguments: Vec::new(),
            ready_path: "/-/ready",
        }
    }
}

fn collector_config(job: &Job) -> String {
    match job.compression {
        Compression::Snappy => alloy_config(job),
        Compression::Zstd => alloy_config(job).replace("endpoint {", "endpoint {\ncompression = \"zstd\""),
    }
}

/// Returns the configuration in Alloy's format.
fn alloy_config(job: &Job) -> String {
    if !job.kinds.is_empty() {
        let jobs: String = job
            .kinds
            .iter()
            .map(|kind| alloy_job(*kind, &job.sd_url, job.interval, DISCOVERY_REFRESH))
            .collect();
        return format!(
            "{jobs}prometheus.remote_write \"out\" {{\nendpoint {{\nurl = {:?}\n}}\n}}\n",
            job.write_url
        );
    }

    let pipeline = Pipeline {
        refresh: DISCOVERY_REFRESH,
        ..Pipeline::new(job.sd_url.clone(), job.write_url.clone(), job.interval)
    };
    pipeline.to_string()
}

/// Returns the scrape configuration in Prometheus' format. vmagent has a flag instead of `refresh`.
fn scrape_yaml(job: &Job, refresh: Option<Duration>) -> String {
    let interval = job.interval.as_millis();
    let timeout = job.interval.min(Duration::from_secs(10)).as_millis();
    let mut text =
        format!("global:\n  scrape_interval: {interval}ms\n  scrape_timeout: {timeout}ms\nscrape_configs:\n");

    if job.kinds.is_empty() {
        text += &format!("- job_name: probe\n  http_sd_configs:\n  - url: {}\n", job.sd_url);
        text.extend(refresh.map(|refresh| format!("    refresh_interval: {refresh:?}\n")));
    }
    text.extend(job.kinds.iter().map(|kind| format!("- {}\n", prometheus_job(*kind, &job.sd_url, refresh))));
    text
}
