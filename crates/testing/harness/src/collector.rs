//! Starts and controls the collector processes of the tests.
//!
//! ```text
//! let first = Collector::with(config).experimental().node("first", None).start().await;
//! let second = Collector::with(config).experimental().node("second", Some(&first)).start().await;
//! first.reload(other).await;
//! second.crash_and_restart().await;
//! ```

use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::{ExitStatus, Output};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use loadtest::local_cluster::{ClusterOptions, Launch, Node};
use process_kit::process::{Process, Signal};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::{TIMEOUT, collector_binary, counter, get, output_of};

/// The description of a collector. A later flag or variable overrides an earlier one.
#[must_use]
pub struct Launcher {
    options: ClusterOptions,
    name: String,
    peers: Vec<String>,
    dir: Option<PathBuf>,
}

impl Launcher {
    /// Adds a command-line argument.
    pub fn flag(self, flag: impl Display) -> Self {
        self.flags([flag])
    }

    /// Adds command-line arguments.
    pub fn flags(mut self, flags: impl IntoIterator<Item: Display>) -> Self {
        self.options.arguments.extend(strings(flags));
        self
    }

    /// Allows experimental components.
    pub fn experimental(self) -> Self {
        self.flag("--stability.level=experimental")
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: impl Display, value: impl Display) -> Self {
        self.options.environment.push((name.to_string(), value.to_string()));
        self
    }

    /// Sets environment variables.
    pub fn envs(self, variables: impl IntoIterator<Item = (impl Display, impl Display)>) -> Self {
        variables.into_iter().fold(self, |launcher, (name, value)| launcher.env(name, value))
    }

    /// Makes it a node of the cluster of `peer`, or the first node of a new one.
    pub fn node(self, name: &str, peer: Option<&Collector>) -> Self {
        match peer {
            Some(peer) => self.join(name, [peer.address()]),
            None => self.named(name).flag("--cluster.enabled"),
        }
    }

    /// Makes it a node that joins the peers at these addresses.
    pub fn join(self, name: &str, peers: impl IntoIterator<Item = String>) -> Self {
        Self { peers: Vec::from_iter(peers), ..self.named(name) }
    }

    fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }.flag(format!("--cluster.node-name={name}"))
    }

    /// Replaces its temporary working directory, which holds `config.alloy`, `log` and the storage in `data`.
    pub fn dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { dir: Some(dir.into()), ..self }
    }

    /// Runs another build of the collector.
    pub fn binary(mut self, binary: impl Into<PathBuf>) -> Self {
        self.options.binary = binary.into();
        self
    }

    /// Adds a wrapper command, which must `exec` the arguments that follow it.
    pub fn runner(mut self, words: impl IntoIterator<Item: Display>) -> Self {
        self.options.runner.extend(strings(words));
        self
    }

    /// Creates its files and reserves its port, without starting it.
    pub fn prepare(self) -> Collector {
        let (dir, temporary) = loadtest::local_cluster::directory(self.dir.as_deref()).unwrap();
        let environment = self.options.environment.clone();
        let node = Node::single(&self.name, dir, self.options).unwrap();

        Collector { node, peers: self.peers, environment, _temporary: temporary }
    }

    /// Starts it without waiting.
    pub fn spawn(self) -> Collector {
        let collector = self.prepare();
        collector.launch();
        collector
    }

    /// Starts it, and waits until it is ready.
    pub async fn start(self) -> Collector {
        let collector = self.spawn();
        collector.wait_until_ready().await;
        collector
    }
}

fn strings(items: impl IntoIterator<Item: Display>) -> impl Iterator<Item = String> {
    items.into_iter().map(|item| item.to_string())
}

/// A collector, which is killed on drop. It keeps its port, storage and log across restarts.
///
/// Its own methods fail the test on an error, and allow for a busy machine. [`Node`] has the others.
#[must_use]
pub struct Collector {
    node: Node,
    peers: Vec<String>,
    environment: Vec<(String, String)>,
    /// Removed after the process is killed.
    _temporary: Option<TempDir>,
}

impl Deref for Collector {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Collector {
    /// Describes a collector with this configuration and default flags.
    pub fn with(config: &str) -> Launcher {
        let options = ClusterOptions {
            launch: Launch::Plain,
            stop_timeout: TIMEOUT,
            ..ClusterOptions::new(collector_binary(), config.to_owned())
        };
        Launcher { options, name: "collector".to_owned(), peers: Vec::new(), dir: None }
    }

    /// Runs a command that exits on its own, such as `validate`.
    pub async fn run(arguments: &[&str]) -> Output {
        output_of(Self::command().args(arguments)).await
    }

    /// Like [`Self::run`], for a caller that sets the directory, the variables or the streams.
    pub fn command() -> Command {
        let mut command = Command::new(collector_binary());
        command.kill_on_drop(true);
        command
    }

    /// Starts its next process without waiting.
    pub fn launch(&self) {
        assert!(!self.is_alive(), "{} is already running", self.name());
        self.node.launch(&self.peers).unwrap();
    }

    /// Starts its next process, and waits until it is ready.
    pub async fn restart(&self) {
        self.launch();
        self.wait_until_ready().await;
    }

    /// Kills and restarts it.
    pub async fn crash_and_restart(&self) {
        self.kill().await;
        self.restart().await;
    }

    /// Waits until `/-/ready` responds with 200.
    pub async fn wait_until_ready(&self) {
        let ready = self.process().wait_until_ready(&self.url("/-/ready"), TIMEOUT).await;
        ready.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Sends SIGTERM, and waits for the exit.
    pub async fn stop(&self) {
        self.node.stop().await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Like [`Self::stop`], and asserts that the exit code is 0.
    pub async fn stop_cleanly(&self) {
        self.stop_within(TIMEOUT).await;
    }

    /// Like [`Self::stop_cleanly`], with a limit on the time of the shutdown.
    pub async fn stop_within(&self, limit: Duration) {
        let stopped = self.process().stop(limit).await.unwrap_or_else(|error| panic!("{error}"));
        assert!(stopped.status.success(), "{}", self.log_tail());
    }

    /// Sends SIGKILL, and waits for the exit.
    pub async fn kill(&self) {
        self.node.kill();
        self.exited().await;
    }

    /// Sends a signal without waiting.
    pub fn signal(&self, signal: Signal) {
        self.process().signal(signal);
    }

    /// Waits for the exit.
    pub async fn exited(&self) -> ExitStatus {
        let status = tokio::time::timeout(TIMEOUT, self.process().exited()).await;
        status.unwrap_or_else(|_| panic!("{} is still running: {}", self.name(), self.log_tail()))
    }

    /// Returns `None` while it runs.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        self.process().exit_status()
    }

    /// Returns its latest process.
    pub fn process(&self) -> Arc<Process> {
        self.node.process().expect("the collector has been started")
    }

    /// Returns the ID of its latest process.
    pub fn pid(&self) -> u32 {
        self.process().pid()
    }

    /// Returns the port of its HTTP server.
    pub fn port(&self) -> u16 {
        self.address().parse::<SocketAddr>().unwrap().port()
    }

    /// Returns the value that its launcher gave to an environment variable.
    pub fn variable(&self, name: &str) -> &str {
        &self.environment.iter().rfind(|(key, _)| key == name).expect(name).1
    }

    /// Returns the output of all its processes.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.process().log()).unwrap()
    }

    /// Replaces its configuration file atomically, because it watches that file.
    pub fn write_config(&self, config: &str) {
        let next = self.config_file().with_extension("next");
        std::fs::write(&next, config).unwrap();
        std::fs::rename(next, self.config_file()).unwrap();
    }

    /// Replaces its configuration, and asserts that it accepts the new one.
    pub async fn reload(&self, config: &str) {
        self.write_config(config);
        let (status, text) = self.get("/-/reload").await;
        assert_eq!(status, 200, "{text}\n{config}");
    }

    /// Requests a path, retrying until there is a response.
    pub async fn get(&self, path: &str) -> (u16, String) {
        get(&self.url(path)).await
    }

    /// Returns the response of `/-/ready`, or status 0 if it is not listening yet.
    pub async fn ready(&self) -> (u16, String) {
        if TcpStream::connect(self.address()).await.is_err() {
            return (0, String::new());
        }
        self.get("/-/ready").await
    }

    /// Adds up its own series. See [`counter`].
    pub async fn metric(&self, series: &str) -> f64 {
        counter(&self.address(), series).await
    }

    /// Posts `body` to the listener of one of its components, and asserts a successful response.
    pub async fn push(&self, port: u16, path: &str, headers: &[(&str, &str)], body: Vec<u8>) {
        let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default());
        let mut request = http::Request::post(format!("http://127.0.0.1:{port}{path}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = client.unwrap().send(request.body(Bytes::from(body).into()).unwrap()).await.unwrap();
        assert!(response.status().is_success(), "{path}: {}\n{}", response.status(), self.log_tail());
    }
}
