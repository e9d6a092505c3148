//! Runs the collectors as local processes around a simulated fleet.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use loadtest::fleet::kubernetes::node_name;
use loadtest::local_cluster::{self, ClusterError, ClusterOptions, LocalCluster, Node};
use otlp::Kind;
use process_kit::port::PortReservation;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::config::{Destination, Role};
use super::faults::FaultPlan;
use super::fleet::{FleetOptions, RunningFleet};
use super::manifest::Manifest;

/// How much longer than planned a step may take. Only a failing run waits this long.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The description of an installation.
#[derive(Clone, Debug)]
pub struct InstallationOptions {
    /// The collector's binary.
    pub binary: PathBuf,
    /// The backends. The fleet emits only the signals that one of them stores.
    pub destinations: Vec<Destination>,
    /// The pods.
    pub fleet: FleetOptions,
    /// The planted faults, which must be planned for the same fleet.
    pub faults: FaultPlan,
    /// The size of the metrics collector's cluster.
    pub metrics_nodes: usize,
    /// A wrapper command and its arguments, placed before the binary.
    pub runner: Vec<String>,
    /// Additional arguments for every collector.
    pub arguments: Vec<String>,
    /// Additional environment variables for every collector.
    pub environment: Vec<(String, String)>,
    /// An empty directory for configurations, logs and storage. Defaults to a temporary one.
    pub dir: Option<PathBuf>,
}

impl InstallationOptions {
    /// Returns the short form: five collectors and 20 pods.
    #[must_use]
    pub fn new(binary: PathBuf, destinations: Vec<Destination>) -> Self {
        Self {
            binary,
            destinations,
            fleet: FleetOptions::default(),
            faults: FaultPlan::default(),
            metrics_nodes: 2,
            runner: Vec::new(),
            arguments: Vec::new(),
            environment: Vec::new(),
            dir: None,
        }
    }

    /// `variables` are those with which the role's configuration finds the simulated fleet.
    fn cluster(&self, role: Role, dir: &Path, variables: &[(&str, String)]) -> ClusterOptions {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        let config = self.faults.edit(role, role.configuration(&self.destinations));

        ClusterOptions {
            nodes: if role == Role::Metrics { self.metrics_nodes } else { 1 },
            cluster_name: role.name().to_owned(),
            runner: self.runner.clone(),
            arguments: self.arguments.clone(),
            environment: variables.chain(self.environment.iter().cloned()).collect(),
            ready_timeout: TIMEOUT,
            stop_timeout: TIMEOUT,
            dir: Some(dir.to_owned()),
            ..ClusterOptions::new(self.binary.clone(), config)
        }
    }
}

/// Why an installation could not run. What the destinations received is in a [`super::Report`].
#[derive(Debug, thiserror::Error)]
pub enum InstallationError {
    /// A size is 0.
    #[error("the installation is empty; set metrics_nodes and every size of the fleet above 0")]
    Empty,
    /// A port or a file of the fleet could not be created.
    #[error("failed to start the fleet: {0}")]
    Fleet(#[from] io::Error),
    /// A collector failed to start or to stop.
    #[error(transparent)]
    Collector(#[from] ClusterError),
    /// A pod was not scraped, or its exports were not accepted.
    #[error("timed out waiting for the fleet: {0}")]
    Stalled(String),
}

/// A running fleet with its collectors. Dropping it kills them.
pub struct Installation {
    /// The metrics collector, the receiver, and the log collector of each node.
    clusters: Vec<LocalCluster>,
    fleet: RunningFleet,
    interval: Duration,
    _receiver_port: PortReservation,
    /// Removed last, after the collectors.
    _temporary: Option<TempDir>,
}

impl Installation {
    /// Starts the fleet and the collectors, and waits until those are ready.
    ///
    /// # Errors
    /// Fails if a collector does not become ready. The error includes the end of its log.
    pub async fn start(options: InstallationOptions) -> Result<Self, InstallationError> {
        if options.fleet.is_empty() || options.metrics_nodes == 0 {
            return Err(InstallationError::Empty);
        }

        let (dir, temporary) = local_cluster::directory(options.dir.as_deref())?;
        let receiver_port = PortReservation::reserve()?;
        let receiver_address = receiver_port.address().to_string();

        let is_stored = |signal: &Kind| options.destinations.iter().any(|to| to.export(*signal).is_some());
        let signals: Vec<_> = Kind::ALL.into_iter().filter(is_stored).collect();
        let receiver_url = format!("http://{receiver_address}");
        let faults = options.faults.clone();
        let fleet =
            RunningFleet::start(options.fleet, faults, &signals, &dir.join("fleet"), &receiver_url).await?;

        let clusters = plan_clusters(&options, &dir, &fleet, receiver_address);
        Ok(Self {
            clusters: try_join_all(clusters.into_iter().map(LocalCluster::start)).await?,
            fleet,
            interval: options.fleet.interval,
            _receiver_port: receiver_port,
            _temporary: temporary,
        })
    }

    /// Returns every collector process.
    #[must_use]
    pub fn collectors(&self) -> Vec<Arc<Node>> {
        self.clusters.iter().flat_map(LocalCluster::nodes).collect()
    }

    /// Returns the processes of one collector. Those of the log collector are in the order of their nodes.
    #[must_use]
    pub fn collectors_of(&self, role: Role) -> Vec<Arc<Node>> {
        self.clusters().filter(|(own, _)| *own == role).flat_map(|(_, cluster)| cluster.nodes()).collect()
    }

    /// Returns the processes of each collector.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = (Role, &LocalCluster)> {
        [Role::Metrics, Role::Receiver].into_iter().chain(std::iter::repeat(Role::Logs)).zip(&self.clusters)
    }

    pub(crate) fn metrics_cluster(&self) -> &LocalCluster {
        &self.clusters[0]
    }

    pub(crate) fn fleet(&self) -> &RunningFleet {
        &self.fleet
    }

    /// Waits until each source of each pod has emitted `rounds` more, and returns all items so far.
    ///
    /// # Errors
    /// Fails if a source makes too little progress.
    pub async fn emit(&self, rounds: u32) -> Result<Manifest, InstallationError> {
        let earlier = self.fleet.manifest();
        let deadline = Instant::now() + self.interval * rounds + TIMEOUT;

        loop {
            let manifest = self.fleet.manifest();
            match manifest.lagging_source(&earlier, rounds.into()) {
                None => return Ok(manifest),
                Some(source) if Instant::now() >= deadline => return Err(InstallationError::Stalled(source)),
                Some(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Restarts the collectors gracefully, one at a time. Each keeps its storage.
    ///
    /// # Errors
    /// Fails if a collector does not stop or become ready.
    pub async fn roll_out(&self) -> Result<(), InstallationError> {
        for cluster in &self.clusters {
            for index in 0..cluster.nodes().len() {
                cluster.stop(index).await?;
                cluster.restart(index).await?;
            }
        }
        Ok(())
    }

    /// Stops the collectors gracefully, so that they deliver what they still hold.
    ///
    /// # Errors
    /// Fails if a collector has exited on its own or had to be killed.
    pub async fn stop(&self) -> Result<(), InstallationError> {
        let collectors = self.collectors();
        for stopped in join_all(collectors.iter().map(|node| node.stop())).await {
            stopped?;
        }
        Ok(())
    }
}

fn plan_clusters(
    options: &InstallationOptions,
    dir: &Path,
    fleet: &RunningFleet,
    receiver_address: String,
) -> Vec<ClusterOptions> {
    let kubeconfig = ("KUBECONFIG", fleet.kubeconfig().display().to_string());
    let plan = |role: Role, name: &str, [first, second]: [(&str, String); 2]| {
        options.cluster(role, &dir.join(name), &[kubeconfig.clone(), first, second])
    };

    let interval = ("REFERENCE_INTERVAL", format!("{}ms", options.fleet.interval.as_millis()));
    let auth_type = ("REFERENCE_AUTH_TYPE", "kubeConfig".to_owned());
    let mut clusters = vec![
        plan(Role::Metrics, "metrics", [interval, ("REFERENCE_SCRAPE_PROXY", fleet.url())]),
        plan(Role::Receiver, "receiver", [auth_type, ("REFERENCE_OTLP_ADDRESS", receiver_address)]),
    ];

    // The simulated API server ignores the node selector, but each directory has only its node's files.
    for number in 0..options.fleet.nodes {
        let node = node_name(number);
        let files = ("REFERENCE_LOG_DIRECTORY", fleet.log_directory(&node).display().to_string());
        clusters.push(plan(Role::Logs, &format!("logs-{number}"), [files, ("HOSTNAME", node)]));
    }
    clusters
}
