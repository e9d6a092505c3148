//! Compares exporters with the reference exporters that they replace. Both must report the same names, types,
//! labels and values for the same server. Excluded metrics describe the exporter itself, or differ between
//! the versions in Debian and Alloy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use bytes::Bytes;
use process_kit::process::{Process, Signal};
use tokio::process::Command;

use crate::{Collector, TIMEOUT, debian_file, free_port, get, install_tool, wait_until};

const SELF_METRIC_PREFIXES: [&str; 3] = ["go_", "process_", "promhttp_"];
/// A substring of every password.
const SECRET: &str = "sesame";

/// Values by name and sorted labels. The type of a family is stored as `name TYPE gauge`.
pub type Series = BTreeMap<String, f64>;

fn series(page: &str) -> Series {
    let series = |line: &str| {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            return Some((format!("{name} TYPE {kind}"), 0.0));
        }
        let end = line.rfind("} ").map(|at| at + 1).or_else(|| line.find(' '));
        let (name, rest) = line.split_at(end.filter(|_| !line.starts_with('#'))?);
        let value = rest.split_whitespace().next()?; // a timestamp may follow
        let (name, labels) = name.split_once('{').unwrap_or((name, "}"));
        let labels =
            labels.trim_end_matches(['}', ',']).split("\",").map(|label| label.trim_end_matches('"'));
        // Empty labels count as absent. Later versions of postgres_exporter set `server` only on some series.
        let labels = labels.filter(|label| label.contains("=\"") && !label.starts_with("server=\"127."));
        let labels: BTreeSet<String> = labels.map(|label| label.replacen('"', "", 1)).collect();
        let labels = labels.into_iter().collect::<Vec<_>>().join(",");
        Some((format!("{name}{{{labels}}}"), value.parse().unwrap()))
    };
    page.lines().filter_map(series).collect()
}

/// Requests a page that must contain no password, and returns its series.
pub async fn scrape(url: &str) -> Series {
    let (status, page) = get(url).await;
    assert_eq!(status, 200, "{url}: {page}");
    assert!(!page.contains(SECRET), "{page}");
    series(&page)
}

/// Returns the series that our exporter lacks, or reports with a different value while the reference value
/// was stable. Other tests load the machine, so only persistent differences count. Series that match
/// `excluded` by name or label are skipped, and at least `min_count` must be compared.
async fn differences(reference_url: &str, our_url: &str, min_count: usize, excluded: &[&str]) -> String {
    let is_compared = |name: &str| {
        !SELF_METRIC_PREFIXES.iter().any(|start| name.starts_with(start))
            && !excluded.iter().chain(&["_build_info"]).any(|pattern| name.contains(pattern))
    };
    let mut differing: Option<BTreeMap<String, _>> = None;
    for _ in 0..8 {
        let (before, actual, after) =
            (scrape(reference_url).await, scrape(our_url).await, scrape(reference_url).await);
        let expected: Vec<_> = before.into_iter().filter(|(name, _)| is_compared(name)).collect();
        let values = expected.iter().filter(|(name, _)| name.ends_with('}')).count();
        assert!(values >= min_count, "{reference_url} has only {values} series: {expected:?}");
        let differs = |(name, value): &(String, f64)| match actual.get(name) {
            None => after.contains_key(name),
            Some(actual) => after.get(name) == Some(value) && (actual - value).abs() > value.abs() * 1e-12,
        };
        let differed_before =
            |(name, _): &(String, f64)| differing.as_ref().is_none_or(|all| all.contains_key(name));
        let current = expected.into_iter().filter(differs).filter(differed_before);
        let current: BTreeMap<_, _> =
            current.map(|(name, value)| (name.clone(), (value, actual.get(&name).copied()))).collect();
        if current.is_empty() {
            return String::new();
        }
        differing = Some(current);
    }
    let lines = differing.into_iter().flatten().map(|(name, values)| format!("{name} {values:?}\n"));
    format!("{reference_url} and {our_url} differ in\n{}", lines.collect::<String>())
}

/// Asserts that there are no differences that persist.
pub async fn assert_same(reference_url: &str, our_url: &str, min_count: usize, excluded: &[&str]) {
    let diff = differences(reference_url, our_url, min_count, excluded).await;
    assert!(diff.is_empty(), "{diff}");
}

/// Asserts that there are no differences in either direction.
pub async fn assert_equal(reference_url: &str, our_url: &str, min_count: usize, excluded: &[&str]) {
    let diff = differences(reference_url, our_url, min_count, excluded).await
        + &differences(our_url, reference_url, 0, excluded).await;
    assert!(diff.is_empty(), "{diff}");
}

/// The directory and processes of a test.
pub struct TestEnv {
    /// The servers and reference exporters, in the order of their start.
    pub processes: Vec<Process>,
    collector: Option<Collector>,
    dir: tempfile::TempDir,
}

impl Default for TestEnv {
    fn default() -> Self {
        Self::new()
    }
}

impl TestEnv {
    /// Creates an empty environment.
    pub fn new() -> Self {
        Self { processes: Vec::new(), collector: None, dir: tempfile::tempdir().unwrap() }
    }

    /// Returns the path of a file in its directory.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Writes a file and returns its path.
    pub fn write(&self, name: &str, text: &str) -> String {
        let path = PathBuf::from(self.path(name));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
        self.path(name)
    }

    /// Builds the command for a Debian program. `line` is its path and arguments, separated by spaces.
    pub fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        self.with_libraries(Command::new(debian_file(words.next().unwrap())), words)
    }

    /// Builds the command for any other program.
    pub fn external_command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(self.dir.path());
        command
    }

    /// Builds the command for a Debian program that refuses to run as root. It runs as `nobody`, with our
    /// read access.
    pub fn unprivileged_command(&self, line: &str) -> Command {
        if !rustix::process::geteuid().is_root() {
            return self.command(line);
        }
        let mut words = line.split_whitespace();
        let mut command = Command::new("unshare");
        command.args(["--map-user=65534", "--map-group=65534"]).arg(debian_file(words.next().unwrap()));
        self.with_libraries(command, words)
    }

    /// Adds arguments to a command, and lets it load the unpacked Debian libraries.
    pub fn with_libraries<'a>(
        &self,
        mut command: Command,
        arguments: impl Iterator<Item = &'a str>,
    ) -> Command {
        let lib_dir = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
        let dirs = [format!("usr/{lib_dir}"), format!("usr/{lib_dir}/systemd"), lib_dir];
        let dirs = std::env::join_paths(dirs.map(|dir| debian_file("").join(dir))).unwrap();
        command.args(arguments).env("LD_LIBRARY_PATH", dirs).current_dir(self.dir.path());
        command
    }

    /// Starts a process, which runs until the end of the test.
    pub fn start(&mut self, name: &str, command: Command) -> &Process {
        let log = self.path(&format!("logs/{name}-{}", self.processes.len()));
        std::fs::create_dir_all(self.path("logs")).unwrap();
        self.processes.push(Process::spawn(name, command, log.as_ref()).unwrap());
        self.processes.last().unwrap()
    }

    /// Returns the first process with this name.
    pub fn process(&self, name: &str) -> &Process {
        self.processes.iter().find(|process| process.name() == name).unwrap()
    }

    /// Starts Debian's exporter of this kind and returns its metrics URL. `PORT` is a placeholder for its
    /// port.
    pub async fn start_reference(
        &mut self,
        kind: &str,
        arguments: &str,
        variable: Option<(&str, &str)>,
    ) -> String {
        let port = free_port();
        let listen = if arguments.contains("PORT") { "" } else { "--web.listen-address=127.0.0.1:PORT" };
        let arguments = format!("{listen} {arguments}").replace("PORT", &port.to_string());
        let mut command = self.command(&format!("usr/bin/prometheus-{kind}-exporter {arguments}"));
        command.envs(variable);
        let url = format!("http://127.0.0.1:{port}/metrics");
        self.start(kind, command).wait_until_ready(&url, TIMEOUT).await.unwrap();
        url
    }

    /// Starts an exporter that [`install_tool`] installs. The arguments must contain `PORT`.
    pub async fn start_installed_reference(
        &mut self,
        name: &str,
        arguments: &str,
        variables: &[(&str, &str)],
    ) -> String {
        let port = free_port();
        let arguments = arguments.replace("PORT", &port.to_string());
        let mut command =
            self.external_command(&format!("{}/bin/{name} {arguments}", install_tool(name).await));
        command.envs(variables.iter().copied());
        let url = format!("http://127.0.0.1:{port}/metrics");
        self.start(name, command).wait_until_ready(&url, TIMEOUT).await.unwrap();
        url
    }

    /// Starts the collector with these environment variables, and waits until it is ready.
    pub async fn start_collector(&mut self, config: &str, variables: impl IntoIterator<Item = (&str, &str)>) {
        self.collector = Some(Collector::with(config).envs(variables).start().await);
    }

    /// Returns the collector, which must have been started.
    pub fn collector(&self) -> &Collector {
        self.collector.as_ref().unwrap()
    }

    /// Returns the metrics URL of one of our exporters, such as `redis.a`.
    pub fn exporter_url(&self, exporter: &str) -> String {
        self.collector().url(&format!("/api/v0/component/prometheus.exporter.{exporter}/metrics"))
    }

    /// Waits until an exporter reports that its server is up.
    pub async fn wait_until_up(&self, server: &str, exporter: &str, up: &str) {
        wait_until(&format!("{server} is up"), TIMEOUT, async || {
            let process = self.process(server);
            assert!(process.exit_status().is_none(), "{server} has exited: {}", process.log_tail());
            series(&get(&self.exporter_url(exporter)).await.1).get(up) == Some(&1.0)
        })
        .await;
    }

    /// Scrapes an exporter with a timeout of two seconds.
    pub async fn scrape_with_short_timeout(&self, exporter: &str) -> Series {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let request = http::Request::get(self.exporter_url(exporter))
            .header("X-Prometheus-Scrape-Timeout-Seconds", "2");
        let response = client.send(request.body(Bytes::new().into()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 200);
        series(&String::from_utf8_lossy(&net::read_body(response, 64 << 20).await.unwrap()))
    }

    /// Returns the health of an exporter from the web API.
    pub async fn health(&self, exporter: &str) -> String {
        let (_, details) =
            get(&self.collector().url(&format!("/api/v0/web/components/prometheus.exporter.{exporter}")))
                .await;
        assert!(!details.contains(SECRET), "{details}");
        serde_json::from_str::<serde_json::Value>(&details).unwrap()["health"]["message"].to_string()
    }

    /// Suspends, resumes and stops the server, and asserts that the exporter responds with the correct state
    /// each time.
    pub async fn assert_tracks_server_state(&self, server: &str, exporter: &str, up: &str) {
        let process = self.process(server);
        process.signal(Signal::Pause);
        wait_until("a suspended server is reported as down", TIMEOUT, async || {
            self.scrape_with_short_timeout(exporter).await[up] == 0.0
        })
        .await;
        process.signal(Signal::Resume);
        self.wait_until_up(server, exporter, up).await;
        process.stop(TIMEOUT).await.unwrap();
        assert_eq!(scrape(&self.exporter_url(exporter)).await[up], 0.0);
        let health = self.health(exporter).await;
        assert!(health.to_lowercase().contains("refused"), "{health}");
        let log = self.collector().log();
        assert!(!log.contains(SECRET), "{log}");
    }
}

/// Returns the flags that enable these collectors of node_exporter.
pub fn collector_flags(collectors: &[&str]) -> String {
    collectors.iter().map(|name| format!(" --collector.{name}")).collect()
}
