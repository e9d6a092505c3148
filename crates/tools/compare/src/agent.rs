//! The programs that a session runs: their command lines, and when they are ready.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use process_kit::process::Process;
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::health;
use crate::pipelines::Forwarding;
use crate::ports::Listener;
use crate::redirect::Transport;

const START_TIMEOUT: Duration = Duration::from_secs(120);
const LISTENER_POLL_INTERVAL: Duration = Duration::from_millis(50);
const STABILITY_FLAG: &str = "--stability.level=experimental";
/// In a pod of a running cluster, these variables would make a new process join that cluster.
const REMOVED_VARIABLE_PREFIXES: [&str; 2] = ["COLLECTOR_CLUSTER_", "COLLECTOR_CONFIG_"];

/// The program that the collector is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reference {
    /// Grafana Alloy.
    Alloy,
    /// Prometheus 2 or 3.
    Prometheus,
    /// Any distribution of the OpenTelemetry Collector.
    OpenTelemetry,
}

impl Reference {
    /// Returns the program's name in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Alloy => "Alloy",
            Self::Prometheus => "Prometheus",
            Self::OpenTelemetry => "otelcol",
        }
    }

    /// Returns the flag that makes the collector read this program's configuration.
    const fn format_flag(self) -> &'static str {
        match self {
            Self::Alloy => "--config.format=alloy",
            Self::Prometheus => "--config.format=prometheus",
            Self::OpenTelemetry => "--config.format=otelcol",
        }
    }

    /// Returns the extension of its configuration files.
    pub(crate) const fn extension(self) -> &'static str {
        match self {
            Self::Alloy => "alloy",
            Self::Prometheus | Self::OpenTelemetry => "yaml",
        }
    }
}

/// One side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Reference,
    Collector,
}

impl Side {
    /// Both sides, in the order of every pair in this crate.
    pub const BOTH: [Self; 2] = [Self::Reference, Self::Collector];

    /// Returns the name of this side's program.
    pub const fn name(self, reference: Reference) -> &'static str {
        match self {
            Self::Reference => reference.name(),
            Self::Collector => "collector",
        }
    }
}

/// The programs that a session starts, and their configuration.
#[derive(Debug)]
pub struct Programs {
    /// The kind of the other program.
    pub reference: Reference,
    /// The other program's executable.
    pub executable: PathBuf,
    /// The collector's executable.
    pub collector: PathBuf,
    /// A configuration file of the other program, or a directory of Alloy's files.
    pub config: PathBuf,
}

/// The files and ports of an agent that has not started yet.
pub struct Launch {
    pub side: Side,
    /// The rewritten configuration.
    pub config: PathBuf,
    pub storage: PathBuf,
    /// The address of the agent's own HTTP server.
    pub address: SocketAddr,
    pub listeners: Vec<Listener>,
}

impl Programs {
    /// Checks that the collector can convert the rewritten YAML file `config`, and returns its warnings.
    pub(crate) async fn check_conversion(&self, config: &Path) -> Result<String> {
        let mut command = self.command(&self.collector);
        command.args(["validate", STABILITY_FLAG, self.reference.format_flag()]).arg(config);
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await.context("failed to start the collector")?;

        // The rewritten file has the line numbers of the original, which is the one that the user knows.
        let original = self.config.display().to_string();
        let findings = String::from_utf8_lossy(&output.stderr).replace(&*config.to_string_lossy(), &original);
        if !output.status.success() {
            bail!("the collector cannot load {original}:\n{}", findings.trim_end());
        }
        Ok(findings.trim_end().to_owned())
    }

    fn run_command(&self, launch: &Launch) -> Command {
        let Launch { side, config, storage, address, .. } = launch;
        let mut command = self.command(match side {
            Side::Reference => &self.executable,
            Side::Collector => &self.collector,
        });

        match (side, self.reference) {
            // Server mode has the same flags in Prometheus 2 and 3, and sends the same data as agent mode.
            (Side::Reference, Reference::Prometheus) => {
                command.arg(format!("--web.listen-address={address}"));
                command.arg("--storage.tsdb.path").arg(storage).arg("--config.file").arg(config);
            }
            (Side::Reference, Reference::OpenTelemetry) => {
                command.arg("--config").arg(config);
            }
            (Side::Reference, Reference::Alloy) | (Side::Collector, _) => {
                command.args(["run", "--disable-reporting", STABILITY_FLAG, self.reference.format_flag()]);
                command.arg(format!("--server.http.listen-addr={address}"));
                command.arg("--storage.path").arg(storage).arg(config);
            }
        }
        command
    }

    /// Returns a command whose process the kernel kills if this one dies without stopping it.
    ///
    /// Linux ties that to the spawning thread, so the caller must spawn it on a thread that lasts.
    fn command(&self, program: &Path) -> Command {
        let mut command = if cfg!(target_os = "linux") {
            let mut command = Command::new(&self.collector);
            command.args(["tools", "with-parent", &std::process::id().to_string()]).arg(program);
            command
        } else {
            Command::new(program)
        };

        for (name, _) in std::env::vars_os() {
            if REMOVED_VARIABLE_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command
    }
}

/// What an agent's own HTTP server provides.
#[derive(Clone, Copy, Debug)]
enum Server {
    /// Readiness, a UI and the health of components.
    Components(SocketAddr),
    /// Readiness and a UI.
    Prometheus(SocketAddr),
    /// Not every distribution of the OpenTelemetry Collector has a server.
    None,
}

/// A running agent. Dropping it kills the process.
#[derive(Debug)]
pub struct Agent {
    pub process: Process,
    server: Server,
    tcp_listeners: Vec<SocketAddr>,
}

impl Agent {
    /// Starts one of the programs.
    pub fn spawn(programs: &Programs, launch: &Launch) -> Result<Self> {
        let name = launch.side.name(programs.reference);
        let process =
            Process::spawn(name, programs.run_command(launch), &launch.storage.with_extension("log"))?;

        let server = match (launch.side, programs.reference) {
            (Side::Reference, Reference::Prometheus) => Server::Prometheus(launch.address),
            (Side::Reference, Reference::OpenTelemetry) => Server::None,
            (Side::Reference, Reference::Alloy) | (Side::Collector, _) => Server::Components(launch.address),
        };
        let tcp_listeners = launch.listeners.iter().filter(|listener| listener.transport != Transport::Udp);

        Ok(Self { process, server, tcp_listeners: tcp_listeners.map(|listener| listener.address).collect() })
    }

    /// Returns the address of the agent's UI.
    pub const fn ui_address(&self) -> Option<SocketAddr> {
        match self.server {
            Server::Components(address) | Server::Prometheus(address) => Some(address),
            Server::None => None,
        }
    }

    /// Waits until the agent accepts data.
    pub async fn wait_until_ready(&self) -> Result<()> {
        if let Some(address) = self.ui_address() {
            return Ok(self
                .process
                .wait_until_ready(&format!("http://{address}/-/ready"), START_TIMEOUT)
                .await?);
        }

        // The OpenTelemetry Collector starts its receivers last.
        let name = self.process.name();
        tokio::select! {
            () = self.wait_for_listeners() => Ok(()),
            status = self.process.exited() => {
                bail!("{name}: exited before it was ready ({status}); log tail:\n{}", self.process.log_tail())
            }
            () = tokio::time::sleep(START_TIMEOUT) => {
                bail!("{name}: not listening within {START_TIMEOUT:?}; log tail:\n{}", self.process.log_tail())
            }
        }
    }

    async fn wait_for_listeners(&self) {
        for address in &self.tcp_listeners {
            while TcpStream::connect(address).await.is_err() {
                tokio::time::sleep(LISTENER_POLL_INTERVAL).await;
            }
        }
    }

    /// Returns where the components of the collector have forwarded data.
    pub async fn forwarding(&self) -> Result<Forwarding> {
        let address = self.ui_address().context("the agent has no API")?;
        self.process
            .get_json(&format!("http://{address}/api/v1/forwarding"))
            .await
            .map_err(anyhow::Error::msg)
    }

    /// Returns a warning for each unhealthy component, if the agent reports them.
    pub async fn health_warnings(&self) -> Vec<String> {
        match self.server {
            Server::Components(address) => health::warnings(&self.process, address).await,
            Server::Prometheus(_) | Server::None => Vec::new(),
        }
    }
}
