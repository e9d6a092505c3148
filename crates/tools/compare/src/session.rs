//! A comparison of two live agents: their receivers, and optionally their processes.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use futures_util::future::{join_all, select_all};
use tempfile::TempDir;
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::JoinSet;

use crate::agent::{Agent, Launch, Programs, Reference, Side};
use crate::capture::{Capture, Phase, Precision, Received};
use crate::coverage::{Coverage, Gap};
use crate::diff::Report;
use crate::evaluate::Evaluation;
use crate::mirror::{self, PushedTimes};
use crate::own_metrics::{Proxy, Served};
use crate::ports::{ANY_LOCAL_PORT, Ports, Reservations, serve_own_metrics};
use crate::record::Ignore;
use crate::redirect::{self, Transport};
use crate::samples::{KnownTimes, VALUE_FIELD};

const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const CAPTURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A running comparison. Dropping it kills the agents that it started and deletes their storage.
#[derive(Debug)]
pub struct Session {
    reference: Reference,
    ignore: Vec<Ignore>,
    /// In the order of [`Side::BOTH`].
    captures: [Capture; 2],
    pushed_times: PushedTimes,
    proxy: Proxy,
    tasks: JoinSet<()>,
    /// Empty if the user runs the agents.
    agents: Vec<Agent>,
    reservations: Reservations,
    /// Declared after the agents, so that it is deleted after they are killed.
    directory: Option<TempDir>,
    /// The parts of the configuration that do not run.
    disabled: Vec<String>,
    /// The components that have a `stage.metrics`.
    with_stage_metrics: Vec<String>,
    notes: Vec<String>,
}

impl Session {
    fn new(reference: Reference, ignore: &[Ignore]) -> Self {
        Self {
            reference,
            ignore: ignore.to_vec(),
            captures: Side::BOTH.map(|_| Capture::new(Precision::Live, ignore.to_vec())),
            pushed_times: PushedTimes::default(),
            tasks: JoinSet::new(),
            agents: Vec::new(),
            reservations: Reservations::default(),
            directory: None,
            disabled: Vec::new(),
            with_stage_metrics: Vec::new(),
            proxy: Proxy::default(),
            notes: Vec::new(),
        }
    }

    /// Receives from an Alloy and a collector that the user runs.
    ///
    /// # Errors
    /// Fails if an address cannot be bound.
    pub async fn listen(addresses: [SocketAddr; 2], ignore: &[Ignore]) -> Result<Self> {
        let mut session = Self::new(Reference::Alloy, ignore);

        for (side, address) in Side::BOTH.into_iter().zip(addresses) {
            let listener = TcpListener::bind(address)
                .await
                .with_context(|| format!("failed to listen on {address}; choose another address"))?;

            let name = side.name(session.reference);
            session.notes.push(format!("Receiving from {name} on {}", listener.local_addr()?));
            session.tasks.spawn(session.capture(side).clone().receive(listener, String::new()));
        }

        Ok(session)
    }

    /// Starts both programs with temporary storage and redirected writers, and waits until they are ready.
    /// On Linux, the programs are killed when the thread that polls this future ends.
    ///
    /// # Errors
    /// Fails if a writer cannot be redirected, in which case nothing is started, or if a program fails.
    pub async fn start(programs: &Programs, ignore: &[Ignore]) -> Result<Self> {
        let mut session = Self::new(programs.reference, ignore);
        let root = session.directory.insert(private_directory()?).path().to_owned();

        let reference = session.prepare(Side::Reference, programs, &root)?;
        let collector = session.prepare(Side::Collector, programs, &root)?;
        session.notes = session.disabled.iter().map(|part| format!("Disabled {part}")).collect();

        if programs.reference != Reference::Alloy {
            let warnings = programs.check_conversion(&collector.config).await?;
            session.notes.extend(warnings.lines().map(str::to_owned));
        }

        for (first, second) in reference.listeners.iter().zip(&collector.listeners) {
            let address = session.mirror(first.transport, [first.address, second.address]).await?;
            session.notes.push(format!("Send test data for {} to {address}", first.name));
        }

        for launch in [&reference, &collector] {
            session.agents.push(Agent::spawn(programs, launch)?);
        }

        for agent in &session.agents {
            agent.wait_until_ready().await?;
            if let Some(address) = agent.ui_address() {
                session.notes.push(format!("The UI of {} is at http://{address}", agent.process.name()));
            }
        }

        Ok(session)
    }

    /// Writes one agent's configuration, and starts the receivers of its writers.
    fn prepare(&mut self, side: Side, programs: &Programs, root: &Path) -> Result<Launch> {
        let storage = root.join(side.name(self.reference));
        let config = storage.with_extension(self.reference.extension());
        let address = self.reservations.tcp()?;

        let capture = self.capture(side).clone();
        let own_metrics = serve_own_metrics(&self.proxy, address, &mut self.tasks)?;
        let reservations = &mut self.reservations;
        let mut ports =
            Ports { capture, tasks: &mut self.tasks, reservations, listeners: Vec::new(), own_metrics };
        let rewritten = redirect::rewrite(programs, side, &storage, &mut ports)?;
        std::fs::write(&config, rewritten.text)?;
        self.disabled = rewritten.disabled;
        self.with_stage_metrics = rewritten.with_stage_metrics;

        Ok(Launch { side, config, storage, address, listeners: ports.listeners })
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
            Transport::Http => self.tasks.spawn(mirror::http(listener, agents, self.pushed_times.clone())),
            _ => self.tasks.spawn(mirror::tcp(listener, agents)),
        };
        Ok(address)
    }

    const fn capture(&self, side: Side) -> &Capture {
        match side {
            Side::Reference => &self.captures[0],
            Side::Collector => &self.captures[1],
        }
    }

    /// Returns what the user needs to know: addresses to send to, and disabled components.
    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Assigns the data that arrives from now on to `phase`.
    pub(crate) fn enter(&self, phase: Phase) {
        for capture in &self.captures {
            capture.enter(phase);
        }
    }

    /// Starts the observation, and counts the data so far as part of it.
    pub(crate) fn require_earlier_data(&self) {
        for capture in &self.captures {
            capture.require_all();
        }
    }

    /// Describes how much each agent has sent.
    pub(crate) fn progress(&self) -> String {
        let sides = Side::BOTH.map(|side| {
            let progress = self.capture(side).progress();
            let name = side.name(self.reference);
            format!("{name} {} records in {} requests", progress.records, progress.requests)
        });
        sides.join(", ")
    }

    /// Waits until the data is incomplete or a started agent exits, and returns the reason.
    pub(crate) async fn failure(&self) -> anyhow::Error {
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
        for side in Side::BOTH {
            if let Some(error) = self.capture(side).error() {
                bail!("the data of {} is incomplete: {error}", side.name(self.reference));
            }
        }
        Ok(())
    }

    async fn exited(&self) -> anyhow::Error {
        if self.agents.is_empty() {
            return std::future::pending().await;
        }

        let exits = self.agents.iter().map(|agent| Box::pin(agent.process.exited()));
        let (status, index, _) = select_all(exits).await;

        let process = &self.agents[index].process;
        anyhow!("{} exited ({status}); log tail:\n{}", process.name(), process.log_tail())
    }

    /// Returns the problems that can hide differences. The agents must still be running.
    async fn warnings(&self, [reference, collector]: &[Received; 2]) -> Vec<String> {
        let idle_writers = reference.idle_writers.intersection(&collector.idle_writers);
        let mut warnings: Vec<String> = idle_writers
            .map(|writer| format!("{writer} sent no data in either agent, so its pipeline was not compared"))
            .collect();

        let failed_targets = reference.records.keys().filter(|record| {
            let is_down = record.fields.get(VALUE_FIELD).is_some_and(|value| value == "0");
            record.name == "up" && is_down && collector.records.contains_key(record)
        });
        if let count @ 1.. = failed_targets.count() {
            warnings
                .push(format!("{count} targets were down in both agents, so their series may be missing"));
        }

        for agent in &self.agents {
            warnings.extend(agent.health_warnings().await);
        }
        warnings
    }

    /// Lists the parts of the configuration whose results were not received. The agents must still be running.
    async fn coverage(&self, served: &Served, max_examples: usize) -> Result<Coverage> {
        let mut coverage = Coverage::new(max_examples);
        for part in &self.disabled {
            coverage.add(Gap::Disabled, 1, Some(part));
        }
        if served.is_scraped {
            coverage.add(Gap::Disabled, 1, Some("own metrics other than those of loki.process"));
        }

        let is_served = |id: &&String| id.rsplit('/').next().is_some_and(|id| served.components.contains(id));
        for id in self.with_stage_metrics.iter().filter(|id| !is_served(id)) {
            coverage.add(Gap::Components, 1, Some(&format!("stage.metrics of {id}")));
        }
        if let [_, collector] = &self.agents[..] {
            let forwarding =
                collector.forwarding().await.context("failed to find the components that were compared")?;
            for id in forwarding.unobserved(served) {
                coverage.add(Gap::Components, 1, Some(id));
            }
        }
        Ok(coverage)
    }

    /// Stops the agents and compares what they sent.
    ///
    /// # Errors
    /// Fails if the data is incomplete or there is none, because that proves nothing.
    pub(crate) async fn finish(self, max_examples: usize) -> Result<Report> {
        let received = self.captures.each_ref().map(Capture::take);
        let warnings = self.warnings(&received).await;
        let served = &self.proxy.served();
        let coverage = self.coverage(served, max_examples).await?;

        // An agent that is slow to stop is killed, which does not affect the result.
        join_all(self.agents.iter().map(|agent| agent.process.stop(STOP_TIMEOUT))).await;
        self.check_captures()?;

        if received.iter().all(|agent| agent.records.is_empty()) {
            let causes: String = warnings.iter().flat_map(|warning| ["\n  ", warning.as_str()]).collect();
            bail!(
                "neither agent sent any data; increase --duration beyond the scrape interval, or send test \
                 data{causes}"
            );
        }

        let times = KnownTimes { pushed: self.pushed_times.take(), ..KnownTimes::default() };
        let report =
            Evaluation { ignore: &self.ignore, times, served, coverage, max_examples }.report(received);

        Ok(Report { reference: self.reference.name(), warnings, ..report })
    }
}

/// Creates the directory for the rewritten configurations, which can contain secrets.
fn private_directory() -> Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    // On Windows, each user has a private temporary directory.
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));

    builder
        .prefix("collector-compare-")
        .tempdir()
        .context("failed to create a temporary directory; set TMPDIR to a writable directory")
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
