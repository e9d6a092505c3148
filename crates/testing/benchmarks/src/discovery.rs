//! Measures the cost of discovery. One source of pods feeds 20 jobs, each with a `discovery.relabel` of four
//! rules and a `prometheus.scrape` whose interval is so long that almost no target is scraped.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use loadtest::local_cluster::metric_sum;
use loadtest::stats::ProcessStats;
use process_kit::http::{Client, LOOPBACK, Server};
use process_kit::port::PortReservation;
use process_kit::process::Process;
use serde::Serialize;
use tokio::process::Command;
use tokio::time::sleep;

use super::pods::{PodServer, TEAMS};

/// The timeout for an agent to discover the targets, or to fetch a change.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The mechanism through which an agent discovers the pods.
#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum DiscoverySource {
    /// A watch of `discovery.kubernetes`.
    Kubernetes,
    /// Full refreshes of `discovery.http`.
    Http,
}

/// The discovery load.
#[derive(Debug, Args)]
pub struct DiscoveryLoad {
    /// The number of targets.
    #[arg(long, default_value_t = 100_000)]
    pub targets: usize,
    /// The number of pods that each change replaces.
    #[arg(long, default_value_t = 100)]
    pub changed: usize,
    /// The number of measured changes.
    #[arg(long, default_value_t = 5)]
    pub changes: usize,
    /// The time that an agent has for a change, in seconds. It is also the interval and timeout of HTTP
    /// refreshes. Agents batch changes for 5 seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(6..))]
    pub seconds: u64,
    /// The sources to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "kubernetes,http")]
    pub sources: Vec<DiscoverySource>,
    /// Runs the agent as a cluster, which includes the cost of target ownership.
    #[arg(long)]
    pub cluster: bool,
    /// The size of that cluster. The last node to join is measured. Only for the source `kubernetes`.
    #[arg(long, default_value_t = 1, requires = "cluster")]
    pub nodes: usize,
}

/// The measured cost.
#[derive(Debug, Serialize)]
pub struct DiscoveryMeasurement {
    agent: &'static str,
    source: DiscoverySource,
    targets: usize,
    owned_targets: usize,
    startup_cpu_seconds: f64,
    idle_cores: f64,
    /// Excludes the idle CPU time.
    cpu_ms_per_change: f64,
    rss_mib: u64,
    peak_rss_mib: u64,
}

/// A program that runs Alloy configurations.
#[derive(Clone, Debug)]
pub struct DiscoveryAgent {
    name: &'static str,
    binary: PathBuf,
    flags: &'static [&'static str],
}

impl DiscoveryAgent {
    /// The collector.
    #[must_use]
    pub fn collector(binary: &Path) -> Self {
        Self { name: "collector", binary: binary.to_owned(), flags: &[] }
    }

    /// Grafana Alloy, with the same configuration.
    #[must_use]
    pub fn alloy(binary: &Path) -> Self {
        Self { name: "Alloy", binary: binary.to_owned(), flags: &["--disable-reporting"] }
    }
}

/// The configuration of one job, with placeholders in capitals.
const JOB: &str = r#"
discovery.relabel "team_TEAM" {
  targets = array.concat(SOURCE.pods.targets, [])
  rule {
    source_labels = ["__meta_kubernetes_pod_label_team"]
    regex         = "team-TEAM"
    action        = "keep"
  }
  rule {
    source_labels = ["__meta_kubernetes_namespace"]
    target_label  = "namespace"
  }
  rule {
    source_labels = ["__meta_kubernetes_pod_name"]
    target_label  = "pod"
  }
  rule {
    source_labels = ["__meta_kubernetes_pod_name"]
    target_label  = "__metrics_path__"
    replacement   = "/metrics/$1"
  }
}
prometheus.scrape "team_TEAM" {
  targets         = discovery.relabel.team_TEAM.output
  forward_to      = []
  scrape_interval = "720h"
  clustering {
    enabled = CLUSTER
  }
}
"#;

fn configuration(source: DiscoverySource, load: &DiscoveryLoad, url: &str) -> String {
    let (component, body) = match source {
        DiscoverySource::Kubernetes => {
            ("discovery.kubernetes", format!("role = \"pod\"\napi_server = \"{url}\""))
        }
        DiscoverySource::Http => {
            ("discovery.http", format!("url = \"{url}/targets\"\nrefresh_interval = \"{}s\"", load.seconds))
        }
    };
    let job = JOB.replace("SOURCE", component).replace("CLUSTER", &load.cluster.to_string());
    let jobs: String = (0..TEAMS).map(|team| job.replace("TEAM", &team.to_string())).collect();
    format!("{component} \"pods\" {{\n{body}\n}}\n{jobs}")
}

/// Whether an agent is a member of a cluster.
#[derive(Clone, Copy)]
enum Membership<'a> {
    Standalone,
    /// It joins through `seed`, or starts the cluster if there is none.
    Clustered {
        seed: Option<&'a RunningAgent>,
    },
}

/// A running agent.
struct RunningAgent {
    process: Process,
    address: String,
}

impl RunningAgent {
    async fn start(
        agent: &DiscoveryAgent,
        dir: &Path,
        configuration: &str,
        membership: Membership<'_>,
    ) -> Result<Self, String> {
        let port = PortReservation::reserve().map_err(|error| error.to_string())?;
        let (address, file) = (port.address().to_string(), dir.join("config.alloy"));
        std::fs::create_dir_all(dir).map_err(|error| error.to_string())?;
        std::fs::write(&file, configuration).map_err(|error| error.to_string())?;
        let mut command = Command::new(&agent.binary);
        command.arg("run").args(agent.flags).arg(format!("--server.http.listen-addr={address}"));
        if let Membership::Clustered { seed } = membership {
            command.arg("--cluster.enabled").arg(format!("--cluster.advertise-address={address}"));
            command.arg(format!("--cluster.node-name=node-{}", port.number()));
            command.args(seed.map(|seed| format!("--cluster.join-addresses={}", seed.address)));
        }
        command.arg(format!("--storage.path={}", dir.join("data").display())).arg(file);
        let process =
            Process::spawn(agent.name, command, &dir.join("output")).map_err(|error| error.to_string())?;
        let ready = format!("http://{address}/-/ready");
        process.wait_until_ready(&ready, TIMEOUT).await.map_err(|error| error.to_string())?;
        Ok(Self { process, address })
    }

    fn stats(&self) -> Result<ProcessStats, String> {
        ProcessStats::read(self.process.pid()).map_err(|error| error.to_string())
    }

    async fn metric(&self, name: &str) -> Result<f64, String> {
        let url = format!("http://{}/metrics", self.address);
        let body = Client::new(TIMEOUT).get_ok(&url).await.map_err(|error| error.to_string())?;
        Ok(metric_sum(&String::from_utf8_lossy(&body), name).unwrap_or(0.0))
    }

    /// Waits briefly, or fails if the agent has not reached `goal` within the timeout.
    async fn wait_for(&self, goal: &str, started: Instant) -> Result<(), String> {
        if started.elapsed() > TIMEOUT {
            return Err(format!("the agent did not {goal} within {TIMEOUT:?}: {}", self.process.log_tail()));
        }
        sleep(Duration::from_millis(500)).await;
        Ok(())
    }
}

/// Measures one agent with one source.
///
/// # Errors
/// Fails if the agent does not start, or does not apply the targets and their changes in time.
pub async fn measure_discovery(
    agent: &DiscoveryAgent,
    source: DiscoverySource,
    load: &DiscoveryLoad,
) -> Result<DiscoveryMeasurement, String> {
    const OWNED: &str = "prometheus_target_scrape_pool_targets";
    const SYNCS: &str = "prometheus_target_scrape_pool_sync_total";
    if load.changes == 0 || !(1..=load.targets).contains(&load.changed) {
        return Err("--changes must be at least 1, and --changed must be from 1 to --targets".to_owned());
    }
    // The mock serves each changed document once, so only one node would get it.
    if load.nodes > 1 && matches!(source, DiscoverySource::Http) {
        return Err("--nodes above 1 requires --sources kubernetes".to_owned());
    }

    let pods = Arc::new(PodServer::new(load.targets));
    let server = Server::bind(LOOPBACK, pods.clone()).await.map_err(|error| error.to_string())?;
    pods.port.store(server.address().port(), Relaxed);
    let dir = tempfile::tempdir().map_err(|error| error.to_string())?;
    let configuration = configuration(source, load, &format!("http://{}", server.address()));

    let mut peers = Vec::new();
    for number in 1..load.nodes {
        let dir = dir.path().join(number.to_string());
        let membership = Membership::Clustered { seed: peers.first() };
        let peer = RunningAgent::start(agent, &dir, &configuration, membership).await?;
        peers.push(peer);
    }

    let membership =
        if load.cluster { Membership::Clustered { seed: peers.first() } } else { Membership::Standalone };
    let running = RunningAgent::start(agent, dir.path(), &configuration, membership).await?;

    // Consistent hashing gives a node only about its share.
    let share = if peers.is_empty() { 1.0 } else { 0.85 / load.nodes as f64 };
    let started = Instant::now();
    while running.metric(OWNED).await? < share * load.targets as f64 {
        running.wait_for("discover all targets", started).await?;
    }
    pods.is_measuring.store(true, Relaxed);
    let period = Duration::from_secs(load.seconds);
    sleep(period).await;
    let syncs_before = running.metric(SYNCS).await?;

    let startup_cpu_seconds = running.stats()?.cpu_seconds;
    sleep(period).await;
    let (before, started) = (running.stats()?, Instant::now());
    let idle_cores = (before.cpu_seconds - startup_cpu_seconds) / period.as_secs_f64();
    for change in 1..=load.changes {
        pods.replace(load.changed);
        let changed_at = Instant::now();
        while pods.delivered.load(Relaxed) < change {
            running.wait_for("fetch a change", changed_at).await?;
        }
        sleep(period).await;
    }
    let after = running.stats()?;
    let cpu_seconds = after.cpu_seconds - before.cpu_seconds - idle_cores * started.elapsed().as_secs_f64();
    if running.metric(SYNCS).await? < syncs_before + load.changes as f64 {
        return Err(format!("{} did not apply every change; increase --seconds", agent.name));
    }
    if cpu_seconds < 0.0 {
        return Err(format!("{} was not idle before the first change; increase --seconds", agent.name));
    }

    Ok(DiscoveryMeasurement {
        agent: agent.name,
        source,
        targets: load.targets,
        owned_targets: running.metric(OWNED).await? as usize,
        startup_cpu_seconds,
        idle_cores,
        cpu_ms_per_change: (1000.0 * cpu_seconds / load.changes as f64).round(),
        rss_mib: after.rss_bytes >> 20,
        peak_rss_mib: after.peak_rss_bytes >> 20,
    })
}
