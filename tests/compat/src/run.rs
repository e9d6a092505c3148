//! Runs one case with one agent, and collects the output.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use compare::{Capture, Counts, Ignore, Precision, Record};
use process_kit::process::{Process, ProcessError};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::task::JoinSet;

use crate::address::{AGENT_PORT, IN_PORT, SERVER_PORT, SINK_PORT, claim_address};
use crate::case::{Case, Format, Template};
use crate::input::Sender;
use crate::mock::Mock;
use crate::server::Server;
use crate::variation::Variation;

const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the expected output must remain unchanged, to detect surplus records.
const CONFIRMATION: Duration = Duration::from_millis(200);
/// Ends a case whose output never stops changing.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(60);

/// The time zone of the reference when it is recorded.
pub const RECORDING_ZONE: &str = "UTC";

/// The program that runs a case.
#[derive(Clone, Copy, Debug)]
pub enum Agent<'a> {
    Alloy(&'a Path),
    Otelcol(&'a Path),
    Prometheus(&'a Path),
    Collector(&'a Path),
}

impl<'a> Agent<'a> {
    /// Returns the executable.
    pub const fn program(self) -> &'a Path {
        let (Self::Alloy(program)
        | Self::Otelcol(program)
        | Self::Prometheus(program)
        | Self::Collector(program)) = self;
        program
    }
}

/// One run of a case.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    /// The directory of the suite.
    pub root: &'a Path,
    pub template: &'a Template,
    pub variation: Option<&'a Variation>,
    pub agent: Agent<'a>,
    /// The run ends as soon as the output equals this.
    pub expected: Option<&'a Counts>,
    /// Multiplies the time to wait for more output.
    pub timeout_factor: u32,
    /// The agent's time zone, unless the case sets `TZ`.
    pub time_zone: &'a str,
}

/// The result of a run.
pub struct Output {
    pub records: Counts,
    /// The end of the agent's log.
    pub log: String,
}

impl Output {
    /// Whether the agent rejected the configuration or crashed.
    pub fn has_exited(&self) -> bool {
        self.records.keys().any(|record| record.kind == "process")
    }

    fn exited(reason: &str, process: &Process) -> Self {
        Self { records: [(Record::new("process", reason), 1)].into(), log: process.log_tail() }
    }
}

impl Run<'_> {
    /// Fails with [`crate::server::Unavailable`] if the case needs a server that cannot be installed.
    pub async fn output(self) -> Result<Output> {
        // Servers that run as another user need access too.
        let temporary =
            tempfile::Builder::new().permissions(std::fs::Permissions::from_mode(0o755)).tempdir()?;
        let directory = temporary.path();
        let (host, sink) = claim_address().await?;
        let address = |port| SocketAddr::from((host, port));
        let variables = [
            ("DIR", directory.display().to_string()),
            ("HOST", host.to_string()),
            ("IN", address(IN_PORT).to_string()),
            ("SERVER", address(SERVER_PORT).to_string()),
            ("SINK", address(SINK_PORT).to_string()),
            ("AGENT", address(AGENT_PORT).to_string()),
        ];
        let expand = |text: &str| {
            variables
                .iter()
                .fold(text.to_owned(), |text, (name, value)| text.replace(&format!("${{{name}}}"), value))
        };
        let case = self.template.case(&variables, self.variation)?;
        let case_directory = self.template.directory.as_path();
        for (name, data) in &case.files {
            let path = directory.join(name);
            std::fs::create_dir_all(path.parent().unwrap_or(directory))?;
            std::fs::write(path, data.bytes(case_directory, &expand)?)?;
        }
        let _server = match &case.server {
            Some(script) => Some(Server::start(self.root, script, directory, &variables).await?),
            None => None,
        };
        let ignore = case.ignore_rules()?;
        let capture = Capture::new(Precision::Values, ignore.clone());
        let mock = Mock::new(&case.serve, |data| data.bytes(case_directory, &expand))?;
        let mut tasks = JoinSet::new();
        tasks.spawn(capture.clone().receive(sink, String::new()));
        tasks.spawn(mock.clone().serve(TcpListener::bind(address(SERVER_PORT)).await?));

        let process = self.spawn(&case, directory, address(AGENT_PORT))?;
        if !matches!(self.agent, Agent::Otelcol(_)) {
            match process
                .wait_until_ready(&format!("http://{}/-/ready", address(AGENT_PORT)), START_TIMEOUT)
                .await
            {
                Err(ProcessError::Exited { .. }) => {
                    return Ok(Output::exited("did not start", &process));
                }
                result => result?,
            }
        }
        // Alloy's remote write discards samples from before its start.
        let now = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(2);
        let default_address = address(IN_PORT);
        let mut sender =
            Sender { default_address, case_directory, directory, expand: &expand, now, lines_sent: 0 };
        let mut responses = Vec::new();
        for (step, number) in case.send.iter().zip(1..) {
            if process.exit_status().is_none() {
                responses.extend(sender.send(step, number).await?);
            }
        }
        let generalize = Generalizer::new(&variables[..2]);
        let snapshot = || {
            let others = responses.iter().cloned().chain(mock.requests.lock().clone());
            let others = others.filter_map(|record| Some((Ignore::apply(&ignore, record)?, 1)));
            generalize.counts(capture.snapshot().into_iter().chain(others))
        };
        let records = self.settle(&case, &process, snapshot).await;
        if process.exit_status().is_some() {
            // Alloy can report that it is ready before it exits because of its configuration.
            let has_panicked =
                process.log_tail().contains("goroutine ") || process.log_tail().contains("panicked");
            return Ok(Output::exited(if has_panicked { "crashed" } else { "did not start" }, &process));
        }
        if let Some(error) = capture.error() {
            bail!("{error}");
        }
        Ok(Output { records, log: process.log_tail() })
    }

    fn spawn(&self, case: &Case, directory: &Path, address: SocketAddr) -> Result<Process> {
        let mut command = Command::new(self.agent.program());
        // Proxy variables and credentials of the developer's machine must not affect a case.
        command
            .env_clear()
            .env("HOME", directory)
            .env("TZ", self.time_zone)
            .envs(&case.env)
            .current_dir(directory);
        if let (Agent::Otelcol(_), Some(config)) = (self.agent, &case.otelcol) {
            std::fs::write(directory.join("otelcol.yaml"), config)?;
            command.arg("--config=otelcol.yaml");
        } else if case.format == Format::Prometheus {
            self.add_prometheus_arguments(&mut command, case, directory, address)?;
        } else {
            std::fs::write(directory.join("config.alloy"), &case.config)?;
            command.args([
                "run",
                "--disable-reporting",
                "--stability.level=experimental",
                "--storage.path=storage",
            ]);
            command.arg(format!("--server.http.listen-addr={address}")).arg(directory.join("config.alloy"));
        }
        Ok(Process::spawn("agent", command, &directory.join("agent.out"))?)
    }

    /// Writes a `prometheus.yml`, and adds the arguments with which the agent runs it.
    fn add_prometheus_arguments(
        &self,
        command: &mut Command,
        case: &Case,
        directory: &Path,
        address: SocketAddr,
    ) -> Result<()> {
        // The working directory differs from the file's, against which relative paths must be resolved.
        let path = directory.join("prometheus.yml");
        let working_directory = directory.join("work");
        std::fs::write(&path, &case.config)?;
        std::fs::create_dir(&working_directory)?;
        command.current_dir(working_directory);

        if matches!(self.agent, Agent::Prometheus(_)) {
            command.args(["--agent", &format!("--web.listen-address={address}"), "--config.file"]);
        } else {
            command.args(["run", "--config.format=prometheus", "--storage.path=storage"]);
            command.arg("--stability.level=experimental");
            command.arg(format!("--server.http.listen-addr={address}"));
        }

        command.arg(path);
        Ok(())
    }

    /// Waits until the output is as expected or has stopped changing.
    async fn settle(&self, case: &Case, process: &Process, snapshot: impl Fn() -> Counts) -> Counts {
        let quiet = Duration::from_secs_f64(case.quiet.unwrap_or(2.0)) * self.timeout_factor;
        // Alloy and Prometheus apply scrape targets and discovery results on 5 s ticks.
        let ticking = ["prometheus.scrape", "discovery.", "scrape_config"];
        let ticks = ticking.iter().filter(|name| case.config.contains(**name)).count();
        let first_data = quiet + Duration::from_secs(2 + 6 * ticks as u64);
        let started = Instant::now();
        let (mut records, mut changed) = (snapshot(), started);
        while process.exit_status().is_none() && started.elapsed() < OUTPUT_TIMEOUT {
            let has_data = records.keys().any(|record| record.kind != "response" && record.kind != "request");
            let wait = match self.expected {
                Some(expected) if *expected == records => CONFIRMATION * if has_data { 1 } else { 3 },
                _ if has_data => quiet,
                _ => first_data,
            };
            if changed.elapsed() >= wait {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL * (2 + records.len() as u32 / 200)).await;
            let latest = snapshot();
            if latest != records {
                (records, changed) = (latest, Instant::now());
            }
        }
        records
    }
}

/// Replaces what differs between runs and machines with variables.
struct Generalizer {
    variables: Vec<(String, String)>,
    hostname: String,
    /// Layouts without a year yield the current year or, around New Year, an adjacent one.
    years: [String; 3],
}

impl Generalizer {
    fn new(variables: &[(&str, String)]) -> Self {
        let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let year = jiff::ZonedDateTime::now().year();
        Self {
            variables: variables
                .iter()
                .map(|(name, value)| (value.clone(), format!("${{{name}}}")))
                .collect(),
            hostname: hostname.trim().to_owned(),
            years: [year - 1, year, year + 1].map(|year| format!("{year}-")),
        }
    }

    fn counts(&self, records: impl Iterator<Item = (Record, u64)>) -> Counts {
        let mut counts = Counts::new();
        for (mut record, count) in records {
            self.text(&mut record.name);
            for (field, value) in &mut record.fields {
                self.text(value);
                if field.contains("instance") && *value == self.hostname {
                    *value = "${HOSTNAME}".to_owned();
                } else if field == "timestamp" && self.years.iter().any(|year| value.starts_with(year)) {
                    value.replace_range(..4, "${YEAR}");
                }
            }
            *counts.entry(record).or_default() += count;
        }
        counts
    }

    fn text(&self, text: &mut String) {
        for (value, variable) in &self.variables {
            if text.contains(value) {
                *text = text.replace(value, variable);
            }
        }
    }
}
