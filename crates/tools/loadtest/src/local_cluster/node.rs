//! A cluster node: its process, files and lifecycle state.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use process_kit::port::PortReservation;
use process_kit::process::{Process, ProcessError, Signal, Stopped};
use tokio::process::Command;

use super::status::NodeClient;
use super::{ClusterError, ClusterOptions, Launch, NODE_VARIABLE, SharedState, system_error};
use crate::relay::Relay;

/// The number of ports to try. Except on Linux, another process can bind a port before the node does.
const MAX_PORT_ATTEMPTS: usize = 5;

/// The lifecycle state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Not ready yet.
    Starting,
    /// Ready.
    Running,
    /// Suspended with SIGSTOP.
    Paused,
    /// SIGTERM has been sent.
    Stopping,
    /// Exited after SIGTERM, within the given time.
    Stopped(Duration),
    /// Killed by its cluster.
    Killed,
    /// Exited unexpectedly or did not become ready.
    Failed,
}

/// One node.
#[derive(Debug)]
pub struct Node {
    shared: Arc<SharedState>,
    name: String,
    dir: PathBuf,
    inner: Mutex<Inner>,
    client: NodeClient,
    relay: Option<Relay>,
}

#[derive(Debug)]
struct Inner {
    /// Peers keep dialing a node that has exited, so its port stays reserved.
    port: PortReservation,
    state: State,
    process: Option<Arc<Process>>,
    /// The binary that replaces the cluster's binary until the node has been ready once.
    first_binary: Option<PathBuf>,
}

impl Node {
    pub(crate) fn new(shared: &Arc<SharedState>, number: usize) -> Result<Self, ClusterError> {
        let name = format!("node-{number}");
        let first_binary = shared.options.upgrade_from.clone().filter(|_| number <= shared.options.nodes);
        Self::create(shared, &name, shared.dir.join(&name), first_binary)
    }

    /// Creates a node in `dir` that belongs to no [`super::LocalCluster`]. [`Node::launch`] starts it, and
    /// dropping it kills it.
    ///
    /// # Errors
    ///
    /// Fails if its files cannot be written or no port is available.
    pub fn single(name: &str, dir: PathBuf, options: ClusterOptions) -> Result<Self, ClusterError> {
        let shared = SharedState::new(options, dir.clone());
        let node = Self::create(&shared, name, dir, None)?;
        node.write_config(&shared.options.config)?;
        Ok(node)
    }

    fn create(
        shared: &Arc<SharedState>,
        name: &str,
        dir: PathBuf,
        first_binary: Option<PathBuf>,
    ) -> Result<Self, ClusterError> {
        std::fs::create_dir_all(&dir)
            .map_err(|source| system_error(format!("failed to create {}", dir.display()), source))?;
        let reserved_port = PortReservation::reserve()
            .map_err(|source| system_error(format!("failed to reserve a port for {name}"), source))?;
        let relay = shared
            .options
            .relays
            .then(|| Relay::start(name, &shared.partitions, shared.link_delay.clone()))
            .transpose();
        let relay =
            relay.map_err(|source| system_error(format!("failed to start a relay for {name}"), source))?;
        let inner = Inner { port: reserved_port, state: State::Starting, process: None, first_binary };
        Ok(Self {
            shared: Arc::clone(shared),
            name: name.to_owned(),
            dir,
            inner: Mutex::new(inner),
            client: NodeClient::default(),
            relay,
        })
    }

    /// Its name in the cluster.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// `127.0.0.1:port` of its listener.
    #[must_use]
    pub fn address(&self) -> String {
        self.inner.lock().port.address().to_string()
    }

    /// Returns the `127.0.0.1:port` address that the node advertises to its peers.
    #[must_use]
    pub fn advertised(&self) -> String {
        self.relay.as_ref().map_or_else(|| self.address(), |relay| relay.address().to_string())
    }

    /// Returns the URL of a path on this node.
    #[must_use]
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address())
    }

    /// Returns the directory for configuration, logs and storage.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The node's `--storage.path`.
    pub fn storage(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Its process; `None` before the first start.
    #[must_use]
    pub fn process(&self) -> Option<Arc<Process>> {
        self.inner.lock().process.clone()
    }

    /// Returns the lifecycle state.
    #[must_use]
    pub fn state(&self) -> State {
        let inner = self.inner.lock();
        let has_exited = inner.process.as_ref().is_some_and(|p| p.exit_status().is_some());
        match inner.state {
            State::Starting | State::Running | State::Paused if has_exited => State::Failed,
            state => state,
        }
    }

    /// Whether its process runs, ready or not.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.inner.lock().process.as_ref().is_some_and(|p| p.exit_status().is_none())
    }

    /// Sends SIGKILL. Use [`Node::process`] to wait for the exit.
    pub fn kill(&self) {
        self.signal(Signal::Kill, State::Killed);
    }

    /// SIGSTOP.
    pub fn pause(&self) {
        self.signal(Signal::Pause, State::Paused);
    }

    /// SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::Resume, State::Running);
    }

    /// Suspends the node for 3.5 s of every 4 s, `count` times.
    pub async fn stall_repeatedly(&self, count: u32) {
        for _ in 0..count {
            self.pause();
            tokio::time::sleep(Duration::from_millis(3_500)).await;
            self.resume();
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// The end of its log, up to 4 KiB.
    #[must_use]
    pub fn log_tail(&self) -> String {
        self.process().map(|p| p.log_tail()).unwrap_or_default()
    }

    pub(crate) fn client(&self) -> &NodeClient {
        &self.client
    }

    fn signal(&self, signal: Signal, state: State) {
        let mut inner = self.inner.lock();
        if let Some(process) = &inner.process
            && process.exit_status().is_none()
        {
            process.signal(signal);
            inner.state = state;
        }
    }

    /// Starts it and waits until it is ready.
    pub(crate) async fn start(self: Arc<Self>, peers: Vec<String>) -> Result<(), ClusterError> {
        let mut attempts_left = MAX_PORT_ATTEMPTS;
        loop {
            let process = self.spawn(&peers)?;
            let ready =
                process.wait_until_ready(&self.url("/-/ready"), self.shared.options.ready_timeout).await;
            attempts_left -= 1;
            match ready {
                Ok(()) => {
                    let mut inner = self.inner.lock();
                    (inner.state, inner.first_binary) = (State::Running, None);
                    return Ok(());
                }
                Err(ProcessError::Exited { log, .. })
                    if attempts_left > 0 && log.contains("ddress already in use") =>
                {
                    self.reserve_new_port()?
                }
                Err(error) => {
                    self.inner.lock().state = State::Failed;
                    return Err(error.into());
                }
            }
        }
    }

    /// Starts it with the cluster's current configuration, without waiting.
    pub(crate) fn spawn(&self, peers: &[String]) -> Result<Arc<Process>, ClusterError> {
        self.write_config(&self.shared.config.lock())?;
        self.launch(peers)
    }

    /// Starts it with its configuration file as it is, without waiting.
    ///
    /// # Errors
    ///
    /// Fails if the process cannot be started.
    pub fn launch(&self, peers: &[String]) -> Result<Arc<Process>, ClusterError> {
        let mut inner = self.inner.lock();
        inner.state = State::Starting;
        if let Some(relay) = &self.relay {
            relay.set_upstream(inner.port.address());
        }
        let binary = inner.first_binary.as_ref().unwrap_or(&self.shared.options.binary);
        let command = self.command(binary, inner.port.number(), peers);
        let process = Arc::new(Process::spawn(&self.name, command, &self.dir.join("log"))?);
        inner.process = Some(Arc::clone(&process));
        Ok(process)
    }

    /// Writes a new configuration and triggers a reload.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written or the node rejects it.
    pub async fn reconfigure(&self, text: &str) -> Result<(), ClusterError> {
        self.write_config(text)?;
        self.reload()
            .await
            .map_err(|error| ClusterError::Reload { name: self.name.clone(), reason: error.to_string() })
    }

    /// Returns the path of its configuration file.
    #[must_use]
    pub fn config_file(&self) -> PathBuf {
        self.dir.join("config.alloy")
    }

    /// Replaces the node's configuration file, without a reload.
    pub fn write_config(&self, text: &str) -> Result<(), ClusterError> {
        let config = self.config_file();
        std::fs::write(&config, text)
            .map_err(|source| system_error(format!("failed to write {}", config.display()), source))
    }

    fn reserve_new_port(&self) -> Result<(), ClusterError> {
        let reserved_port = PortReservation::reserve()
            .map_err(|source| system_error(format!("failed to reserve a port for {}", self.name), source))?;
        self.inner.lock().port = reserved_port;
        Ok(())
    }

    fn command(&self, binary: &Path, port: u16, peers: &[String]) -> Command {
        let options = &self.shared.options;
        let mut command_line = options.runner.iter().map(OsString::from).chain([binary.into()]);
        let mut command = Command::new(command_line.next().unwrap_or_default());
        command.args(command_line);
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("COLLECTOR_"))
        {
            command.env_remove(name);
        }
        command.env(NODE_VARIABLE, &self.name);
        command.envs(options.environment.iter().cloned()).current_dir(&self.dir);
        let advertised = self
            .relay
            .as_ref()
            .map_or_else(|| format!("127.0.0.1:{port}"), |relay| relay.address().to_string());
        match options.launch {
            Launch::Join | Launch::Plain if !peers.is_empty() => {
                command.arg("join").arg("--peers").arg(peers.join(","))
            }
            Launch::Plain => command.arg("run"),
            _ if peers.is_empty() => command.args(["run", "--cluster.enabled=true"]),
            _ => command
                .args(["run", "--cluster.enabled=true"])
                .arg(format!("--cluster.join-addresses={}", peers.join(","))),
        };
        if options.launch != Launch::Plain {
            command
                .arg(format!("--cluster.name={}", options.cluster_name))
                .arg(format!("--cluster.node-name={}", self.name))
                .arg(format!("--cluster.advertise-address={advertised}"));
        }
        command
            .arg(format!("--server.http.listen-addr=127.0.0.1:{port}"))
            .arg(format!("--storage.path={}", self.storage().display()))
            .args(&options.arguments)
            .arg(self.config_file());
        command
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub async fn stop(&self) -> Result<Stopped, ClusterError> {
        // A suspended process cannot shut down gracefully.
        if self.state() == State::Paused {
            self.resume();
        }
        let Some(process) = self.process() else {
            return Err(ProcessError::Exited {
                name: self.name.clone(),
                status: "never started".to_owned(),
                log: String::new(),
            }
            .into());
        };
        if let Some(status) = process.exit_status() {
            return Err(ProcessError::Exited {
                name: self.name.clone(),
                status: status.to_string(),
                log: process.log_tail(),
            }
            .into());
        }
        self.inner.lock().state = State::Stopping;
        let stopped = process.stop(self.shared.options.stop_timeout).await;
        self.inner.lock().state = stopped.as_ref().map_or(State::Killed, |s| State::Stopped(s.duration));
        Ok(stopped?)
    }
}
