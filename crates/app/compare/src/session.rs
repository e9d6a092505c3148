//! A comparison of two live agents: their receivers, and optionally their processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener as StdListener, UdpSocket as StdSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures_util::future::{join_all, select_all};
use loadtest::process::Process;
use tempfile::TempDir;
use tokio::net::{TcpListener, UdpSocket};
use tokio::process::Command;
use tokio::task::JoinSet;

use crate::capture::{Capture, Precision};
use crate::diff::Report;
use crate::record::{Counts, Ignore};
use crate::redirect::{Addresses, Redirect, Transport};
use crate::{health, mirror};

/// The agents, in the order of every pair in this module.
const AGENTS: [&str; 2] = ["Alloy", "collector"];
const START_TIMEOUT: Duration = Duration::from_secs(120);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const CAPTURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const ANY_LOCAL_PORT: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// The programs that a session starts, and their configuration.
#[derive(Debug)]
pub struct Programs {
    /// Alloy's executable.
    pub alloy: PathBuf,
    /// The collector's executable.
    pub collector: PathBuf,
    /// A configuration file or directory.
    pub config: PathBuf,
}

/// A running comparison. Dropping it kills the agents that it started and deletes their storage.
#[derive(Debug)]
pub struct Session {
    captures: [Capture; 2],
    tasks: JoinSet<()>,
    processes: Vec<Process>,
    /// The HTTP address of each process.
    addresses: Vec<SocketAddr>,
    /// Declared after the processes, so that it is deleted after they are killed.
    directory: Option<TempDir>,
    /// What the user needs to know: addresses to send to, and disabled components.
    pub notes: Vec<String>,
}

impl Session {
    fn new(ignore: &[Ignore]) -> Self {
        let captures = AGENTS.map(|_| Capture::new(Precision::Identity, ignore.to_vec()));
        Self {
            captures,
            tasks: JoinSet::new(),
            processes: Vec::new(),
            addresses: Vec::new(),
            directory: None,
            notes: Vec::new(),
        }
    }

    /// Receives from an Alloy and a collector that the user runs.
    ///
    /// # Errors
    /// Fails if an address cannot be bound.
    pub async fn listen(addresses: [SocketAddr; 2], ignore: &[Ignore]) -> Result<Self> {
        let mut session = Self::new(ignore);
        for (index, address) in addresses.into_iter().enumerate() {
            let listener = TcpListener::bind(address)
                .await
                .with_context(|| format!("failed to listen on {address}; choose another address"))?;
            session.notes.push(format!("Receiving from {} on {}", AGENTS[index], listener.local_addr()?));
            session.tasks.spawn(session.captures[index].clone().receive(listener, String::new()));
        }
        Ok(session)
    }

    /// Starts both programs with temporary storage and redirected writers, and waits until they are ready.
    ///
    /// # Errors
    /// Fails if a writer cannot be redirected, in which case nothing is started, or if a program fails.
    pub async fn start(programs: &Programs, ignore: &[Ignore]) -> Result<Self> {
        let mut session = Self::new(ignore);
        let mut builder = tempfile::Builder::new();
        // The rewritten configurations can contain secrets. On Windows, each user has a private temporary
        // directory.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let directory = builder
            .prefix("collector-compare-")
            .tempdir()
            .context("failed to create a temporary directory; set TMPDIR to a writable directory")?;
        let root = session.directory.insert(directory).path().to_owned();
        let (mut listeners, mut reservations) = (Vec::new(), Reservations::default());
        for (index, agent) in AGENTS.iter().enumerate() {
            let capture = session.captures[index].clone();
            let mut ports = Ports {
                capture,
                tasks: &mut session.tasks,
                reservations: &mut reservations,
                listeners: Vec::new(),
            };
            let mut redirect = Redirect { addresses: &mut ports, removed: Vec::new() };
            std::fs::write(root.join(format!("{agent}.alloy")), redirect.path(&programs.config, "", 0)?)?;
            session.notes = redirect.removed.iter().map(|id| format!("Disabled {id}")).collect();
            listeners.push(ports.listeners);
        }
        for ((name, transport, first), (.., second)) in listeners[0].iter().zip(&listeners[1]) {
            let address = session.mirror(*transport, [*first, *second]).await?;
            session.notes.push(format!("Send test data for {name} to {address}"));
        }
        let addresses = [reservations.tcp()?, reservations.tcp()?];
        drop(reservations);
        for ((agent, program), address) in
            AGENTS.iter().zip([&programs.alloy, &programs.collector]).zip(addresses)
        {
            let command = run_command(program, &root.join(agent), address);
            session.processes.push(Process::spawn(agent, command, &root.join(format!("{agent}.log")))?);
        }
        for (process, address) in session.processes.iter().zip(addresses) {
            process.wait_until_ready(&format!("http://{address}/-/ready"), START_TIMEOUT).await?;
            session.notes.push(format!("The UI of {} is at http://{address}", process.name()));
        }
        session.addresses = addresses.to_vec();
        Ok(session)
    }

    async fn mirror(&mut self, transport: Transport, agents: [SocketAddr; 2]) -> Result<SocketAddr> {
        if transport == Transport::Udp {
            let socket = UdpSocket::bind(ANY_LOCAL_PORT).await?;
            let address = socket.local_addr()?;
            self.tasks.spawn(mirror::udp(socket, agents));
            return Ok(address);
        }
        let listener = TcpListener::bind(ANY_LOCAL_PORT).await?;
        let address = listener.local_addr()?;
        match transport {
            Transport::Http => self.tasks.spawn(mirror::http(listener, agents)),
            _ => self.tasks.spawn(mirror::tcp(listener, agents)),
        };
        Ok(address)
    }

    /// Returns what Alloy and the collector have sent so far.
    #[must_use]
    pub fn snapshot(&self) -> [Counts; 2] {
        self.captures.each_ref().map(Capture::snapshot)
    }

    /// Waits until the data is incomplete or a started agent exits, and returns the reason.
    pub async fn failure(&self) -> anyhow::Error {
        let incomplete = async {
            loop {
                if let Err(error) = self.check_captures() {
                    break error;
                }
                tokio::time::sleep(CAPTURE_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            error = incomplete => error,
            error = self.exited() => error,
        }
    }

    fn check_captures(&self) -> Result<()> {
        for (agent, capture) in AGENTS.iter().zip(&self.captures) {
            if let Some(error) = capture.error() {
                bail!("the data of {agent} is incomplete: {error}");
            }
        }
        Ok(())
    }

    async fn exited(&self) -> anyhow::Error {
        if self.processes.is_empty() {
            return std::future::pending().await;
        }
        let (status, index, _) =
            select_all(self.processes.iter().map(|process| Box::pin(process.exited()))).await;
        anyhow::anyhow!(
            "{} exited ({status}); log tail:\n{}",
            AGENTS[index],
            self.processes[index].log_tail()
        )
    }

    /// Returns the problems that can hide differences. The agents must still be running.
    async fn warnings(&self) -> Vec<String> {
        let [alloy, collector] = self.captures.each_ref().map(Capture::idle_writers);
        let mut warnings: Vec<String> = alloy
            .intersection(&collector)
            .map(|writer| format!("{writer} sent no data in either agent, so its pipeline was not compared"))
            .collect();
        for (process, address) in self.processes.iter().zip(&self.addresses) {
            warnings.extend(health::warnings(process, *address).await);
        }
        warnings
    }

    /// Stops the agents and reports on the records that arrived between two snapshots.
    ///
    /// # Errors
    /// Fails if the data is incomplete or there is none, because that proves nothing.
    pub async fn finish(
        self,
        start: &[Counts; 2],
        mut end: [Counts; 2],
        max_examples: usize,
    ) -> Result<Report> {
        let all = self.captures.each_ref().map(Capture::take);
        let warnings = self.warnings().await;
        // An agent that is slow to stop is killed, which does not affect the result.
        join_all(self.processes.iter().map(|process| process.stop(STOP_TIMEOUT))).await;
        self.check_captures()?;
        if all.iter().all(Counts::is_empty) {
            let causes: String = warnings.iter().flat_map(|warning| ["\n  ", warning.as_str()]).collect();
            bail!(
                "neither agent sent any data; increase --duration beyond the scrape interval, or send test \
                 data{causes}"
            );
        }
        for (required, warm_up) in end.iter_mut().zip(start) {
            // Series and streams count once, so the warm-up can hide only repeated items such as log lines.
            required.retain(|record, count| {
                if crate::decode::EVENT_KINDS.contains(&record.kind.as_str()) {
                    *count = count.saturating_sub(warm_up.get(record).copied().unwrap_or_default());
                }
                *count > 0
            });
        }
        Ok(Report { warnings, ..Report::with_late_arrivals(end.each_ref(), all.each_ref(), max_examples) })
    }
}

/// Returns the command that runs the configuration `<base>.alloy` with the storage directory `<base>`.
fn run_command(program: &Path, base: &Path, address: SocketAddr) -> Command {
    let mut command = Command::new(program);
    command.args(["run", "--disable-reporting", "--stability.level=experimental"]);
    command.arg(format!("--server.http.listen-addr={address}"));
    command.arg("--storage.path").arg(base).arg(base.with_extension("alloy"));
    // In a pod of a running cluster, these variables would make the new process join that cluster.
    for (name, _) in std::env::vars_os() {
        if ["COLLECTOR_CLUSTER_", "COLLECTOR_CONFIG_"].iter().any(|it| name.to_string_lossy().starts_with(it))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Ports that stay bound until the agents start, so that no port is assigned twice.
#[derive(Default)]
struct Reservations(Vec<StdListener>, Vec<StdSocket>);

impl Reservations {
    fn tcp(&mut self) -> Result<SocketAddr> {
        Ok(self.0.push_mut(StdListener::bind(ANY_LOCAL_PORT)?).local_addr()?)
    }

    fn udp(&mut self) -> Result<SocketAddr> {
        Ok(self.1.push_mut(StdSocket::bind(ANY_LOCAL_PORT)?).local_addr()?)
    }
}

/// Assigns the ports of one agent.
struct Ports<'a> {
    capture: Capture,
    tasks: &'a mut JoinSet<()>,
    reservations: &'a mut Reservations,
    listeners: Vec<(String, Transport, SocketAddr)>,
}

impl Addresses for Ports<'_> {
    fn writer(&mut self, name: &str) -> Result<SocketAddr> {
        let listener = StdListener::bind(ANY_LOCAL_PORT)?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        self.tasks.spawn(self.capture.clone().receive(TcpListener::from_std(listener)?, name.to_owned()));
        Ok(address)
    }

    fn listener(&mut self, name: &str, transport: Transport) -> Result<SocketAddr> {
        let address =
            if transport == Transport::Udp { self.reservations.udp()? } else { self.reservations.tcp()? };
        self.listeners.push((name.to_owned(), transport, address));
        Ok(address)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn incomplete_data_fails_the_session_before_it_ends() {
        let session = Session::listen([ANY_LOCAL_PORT.into(); 2], &[]).await.unwrap();
        let address = session.notes[0].strip_prefix("Receiving from Alloy on ").unwrap();
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let request = "POST /api/v1/write HTTP/1.1\r\nHost: test\r\nContent-Length: 7\r\n\r\ninvalid";
        stream.write_all(request.as_bytes()).await.unwrap();
        let error = session.failure().await.to_string();
        assert!(error.starts_with("the data of Alloy is incomplete: invalid request"), "{error}");
    }
}
