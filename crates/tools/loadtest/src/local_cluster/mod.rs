//! A cluster of real collector processes on loopback. Nodes can be started, stopped, killed and paused
//! individually, and queried over HTTP. This module depends only on the Alloy-compatible command line and
//! API, not on the configuration.

mod node;
mod status;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use process_kit::process::{ProcessError, Stopped};
use tempfile::TempDir;
use tokio::task::JoinSet;

pub use crate::relay::PartitionMode;
use crate::relay::{Partition, Partitions};
use crate::targets::Delay;
pub use node::{Node, State};
pub use status::{ActiveTarget, FetchError, Peer, metric_sum};

/// The environment variable that holds a node's name, for use in its configuration.
pub const NODE_VARIABLE: &str = "LOADTEST_NODE";

/// The command with which nodes join the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Launch {
    /// `run --cluster.enabled --cluster.join-addresses=…`
    Run,
    /// `join --peers …`
    Join,
    /// `join --peers …`, or `run` without peers. The node's other cluster flags are left to its arguments.
    Plain,
}

/// How the initial nodes find each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Startup {
    /// The first starts without join addresses, and the others join it. Aggregation stops while it is lost.
    FirstAlone,
    /// All start at once, and each lists the others.
    Together,
}

/// Options for a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The collector's binary.
    pub binary: PathBuf,
    /// A different binary that the initial nodes run until they are restarted.
    pub upgrade_from: Option<PathBuf>,
    /// The initial number of nodes.
    pub nodes: usize,
    /// The text of the configuration; the same for all nodes.
    pub config: String,
    /// A wrapper command and its arguments, placed before the binary.
    pub runner: Vec<String>,
    /// Whether traffic between nodes passes through relays, which can simulate partitions.
    pub relays: bool,
    /// The cluster's name.
    pub cluster_name: String,
    /// How nodes with join addresses are started; the others use `run`.
    pub launch: Launch,
    /// How the initial nodes find each other.
    pub startup: Startup,
    /// Additional arguments for every node.
    pub arguments: Vec<String>,
    /// Additional environment variables for every node. `COLLECTOR_*` variables are not inherited.
    pub environment: Vec<(String, String)>,
    /// The timeout for `/-/ready` to return 200.
    pub ready_timeout: Duration,
    /// The timeout for a node to exit after SIGTERM.
    pub stop_timeout: Duration,
    /// The directory for configuration, logs and storage. Defaults to a temporary directory that is removed
    /// with the cluster.
    pub dir: Option<PathBuf>,
}

impl ClusterOptions {
    /// Returns the default options: three nodes.
    #[must_use]
    pub fn new(binary: PathBuf, config: String) -> Self {
        Self {
            binary,
            upgrade_from: None,
            nodes: 3,
            config,
            runner: Vec::new(),
            relays: false,
            cluster_name: "loadtest".to_owned(),
            launch: Launch::Join,
            startup: Startup::FirstAlone,
            arguments: Vec::new(),
            environment: Vec::new(),
            ready_timeout: Duration::from_secs(30),
            // A graceful leave takes up to 25 s to hand over, flush and exit.
            stop_timeout: Duration::from_secs(30),
            dir: None,
        }
    }
}

/// An error from a cluster operation.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A node failed to start, become ready or stop.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A file, directory or port operation failed.
    #[error("cluster: {operation}: {source}")]
    System {
        /// The operation.
        operation: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// There is no such node.
    #[error("cluster: node {0} does not exist")]
    UnknownNode(usize),
    /// A node failed to reload its configuration.
    #[error("{name}: failed to reload the configuration: {reason}")]
    Reload {
        /// The node.
        name: String,
        /// The reload error.
        reason: String,
    },
    /// The task that starts a node panicked or was canceled.
    #[error("cluster: a node start was aborted: {0}")]
    Task(#[from] tokio::task::JoinError),
    /// A node rejected a configuration in which placeholders replace files.
    #[error(
        "the configuration does not load without {files}; a test reads an absent file as empty, so create it \
         with test values for the settings that come from it\nThe error in the rewritten copy is: {cause}"
    )]
    AbsentFiles {
        /// The files, each with the component that reads it.
        files: String,
        /// The first error that the node logged.
        cause: String,
    },
}

impl ClusterError {
    /// Names the absent files of a configuration, if that is what a node failed to load.
    pub(crate) fn with_absent_files(self, files: &[String]) -> Self {
        let Self::Process(ProcessError::Exited { log, .. }) = &self else { return self };

        // The node is another process, so its log is the only account of the cause.
        match log.lines().find_map(|line| line.split_once("msg=\"configuration error\" error=")) {
            Some((_, cause)) if !files.is_empty() => {
                Self::AbsentFiles { files: files.join(", "), cause: cause.to_owned() }
            }
            _ => self,
        }
    }
}

/// A running cluster; dropping it kills all its processes.
#[derive(Debug)]
pub struct LocalCluster {
    shared: Arc<SharedState>,
    nodes: Mutex<Vec<Arc<Node>>>,
    started: AtomicUsize,
    /// Removed last, after the nodes.
    _temporary: Option<TempDir>,
}

/// State shared by all nodes.
#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) options: ClusterOptions,
    pub(crate) dir: PathBuf,
    /// The configuration for nodes that start from now on.
    pub(crate) config: Mutex<String>,
    pub(crate) partitions: Partitions,
    pub(crate) link_delay: Arc<Delay>,
}

impl SharedState {
    fn new(options: ClusterOptions, dir: PathBuf) -> Arc<Self> {
        let config = Mutex::new(options.config.clone());
        Arc::new(Self { options, dir, config, partitions: Partitions::default(), link_delay: Arc::default() })
    }
}

impl LocalCluster {
    /// Starts the initial nodes, and waits until all are ready.
    ///
    /// # Errors
    ///
    /// Fails if a node does not become ready. The error includes the end of its log.
    pub async fn start(options: ClusterOptions) -> Result<Self, ClusterError> {
        let requested = options.nodes;
        let (dir, temporary) = directory(options.dir.as_deref())?;
        let shared = SharedState::new(options, dir);
        let cluster =
            Self { shared, nodes: Mutex::default(), started: AtomicUsize::new(0), _temporary: temporary };

        if cluster.shared.options.startup == Startup::Together {
            let nodes: Vec<_> = (0..requested).map(|_| cluster.add()).collect::<Result<_, _>>()?;
            start_together(&nodes).await?;
            return Ok(cluster);
        }

        if requested > 0 {
            cluster.join().await?;
        }
        cluster.join_several(requested.saturating_sub(1)).await?;
        Ok(cluster)
    }

    /// Starts a node with all live nodes as its peers, and waits until it is ready.
    ///
    /// # Errors
    ///
    /// Fails if the node does not become ready.
    pub async fn join(&self) -> Result<Arc<Node>, ClusterError> {
        let peers = self.addresses();
        let node = self.add()?;
        Arc::clone(&node).start(peers).await?;
        Ok(node)
    }

    /// Starts several nodes concurrently with all live nodes as their peers, and waits until all are ready.
    ///
    /// # Errors
    ///
    /// Fails if a node does not become ready.
    pub async fn join_several(&self, count: usize) -> Result<Vec<Arc<Node>>, ClusterError> {
        let peers = self.addresses();
        let mut starts = JoinSet::new();
        let mut joined = Vec::new();
        for _ in 0..count {
            let node = self.add()?;
            starts.spawn(Arc::clone(&node).start(peers.clone()));
            joined.push(node);
        }
        while let Some(started) = starts.join_next().await {
            started??;
        }
        Ok(joined)
    }

    /// Restarts an exited node with the same name, port and storage.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist or does not become ready.
    pub async fn restart(&self, index: usize) -> Result<(), ClusterError> {
        let node = self.node(index)?;
        let peers = self.addresses().into_iter().filter(|a| *a != node.advertised()).collect();
        node.start(peers).await
    }

    /// Sends SIGTERM to a node and waits for it to exit.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist, has already exited or had to be killed.
    pub async fn stop(&self, index: usize) -> Result<Stopped, ClusterError> {
        self.node(index)?.stop().await
    }

    /// Stops all running nodes concurrently. Returns the name and result of each.
    pub async fn stop_all(&self) -> Vec<(String, Result<Stopped, ClusterError>)> {
        let mut stops = JoinSet::new();
        for node in self.nodes().into_iter().filter(|n| n.is_alive()) {
            stops.spawn(async move { (node.name().to_owned(), node.stop().await) });
        }
        let mut stopped = stops.join_all().await;
        stopped.sort_by(|a, b| a.0.cmp(&b.0));
        stopped
    }

    /// Returns a node by its zero-based index in start order.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist.
    pub fn node(&self, index: usize) -> Result<Arc<Node>, ClusterError> {
        self.nodes.lock().get(index).cloned().ok_or(ClusterError::UnknownNode(index))
    }

    /// Returns all nodes, including those that have exited.
    #[must_use]
    pub fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.lock().clone()
    }

    /// Returns the directory for configuration, logs and storage.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Sets the configuration for nodes that start from now on. Use [`Node::reconfigure`] for running nodes.
    pub fn set_config(&self, text: &str) {
        text.clone_into(&mut self.shared.config.lock());
    }

    /// Partitions nodes from all others, if the cluster has relays. Returns an ID for [`Self::heal`].
    #[must_use]
    pub fn partition(&self, nodes: &[Arc<Node>], mode: PartitionMode) -> u64 {
        let pid = |node: &Arc<Node>| node.process().map_or(0, |p| p.pid());
        self.shared.partitions.partition(Partition {
            nodes: nodes.iter().map(|n| (n.name().to_owned(), pid(n))).collect(),
            mode,
        })
    }

    /// Delays the traffic between nodes in each direction, if the cluster has relays.
    pub fn set_link_delay(&self, delay: Duration) {
        self.shared.link_delay.set(delay);
    }

    /// Heals one partition.
    pub fn heal(&self, partition_id: u64) {
        self.shared.partitions.heal(partition_id);
    }

    /// Heals all partitions.
    pub fn heal_all(&self) {
        self.shared.partitions.heal_all();
    }

    /// Returns the advertised addresses of the running nodes.
    fn addresses(&self) -> Vec<String> {
        let nodes = self.nodes.lock();
        let running = nodes.iter().filter(|node| node.is_alive() && node.state() != State::Paused);
        running.map(|node| node.advertised()).collect()
    }

    /// Adds a node without starting it.
    pub fn add(&self) -> Result<Arc<Node>, ClusterError> {
        let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
        let node = Arc::new(Node::new(&self.shared, number)?);
        self.nodes.lock().push(Arc::clone(&node));
        Ok(node)
    }
}

impl Drop for LocalCluster {
    /// Kills the nodes explicitly, because other references to them may exist.
    fn drop(&mut self) {
        self.nodes.lock().iter().for_each(|node| node.kill());
    }
}

/// Starts nodes concurrently, each with the others as its peers, and waits until all are ready.
pub async fn start_together(nodes: &[Arc<Node>]) -> Result<(), ClusterError> {
    let mut starts = JoinSet::new();
    for node in nodes {
        let peers = nodes.iter().filter(|peer| peer.name() != node.name()).map(|peer| peer.advertised());
        starts.spawn(Arc::clone(node).start(peers.collect()));
    }

    while let Some(started) = starts.join_next().await {
        started??;
    }
    Ok(())
}

/// Returns the requested directory, or a temporary one with its guard.
pub fn directory(requested: Option<&Path>) -> Result<(PathBuf, Option<TempDir>), ClusterError> {
    if let Some(dir) = requested {
        std::fs::create_dir_all(dir)
            .map_err(|source| system_error(format!("failed to create {}", dir.display()), source))?;
        // The path must be absolute, because each node has its own working directory.
        let dir = std::path::absolute(dir)
            .map_err(|source| system_error(format!("failed to resolve {}", dir.display()), source))?;
        return Ok((dir, None));
    }
    let temporary = tempfile::Builder::new().prefix("cluster-").tempdir();
    let temporary = temporary
        .map_err(|source| system_error("failed to create a temporary directory".to_owned(), source))?;
    Ok((temporary.path().to_owned(), Some(temporary)))
}

pub(crate) fn system_error(operation: String, source: std::io::Error) -> ClusterError {
    ClusterError::System { operation, source }
}
