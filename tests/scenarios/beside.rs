//! Compares exporters with the reference exporters that they replace. Both must report the same names, types,
//! labels and values for the same server. Excluded metrics describe the exporter itself, or differ between
//! the versions in Debian and Alloy.
//!
//! Tests that need programs missing from Debian are ignored by default, because `beside/parts/bring` takes
//! minutes.

mod containers;
mod databases;
mod machine;
mod profiles;
mod servers;
mod services;
mod stores;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use loadtest::process::{Process, Signal};
use tokio::process::Command;

use crate::support::{PATIENCE, collector, debian_file, free_port, get, until};

const ITSELF: [&str; 3] = ["go_", "process_", "promhttp_"];
/// A substring of every password.
const SECRET: &str = "sesame";

/// Values by name and sorted labels. The type of a family is stored as `name TYPE gauge`.
type Series = BTreeMap<String, f64>;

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

async fn scrape(url: &str) -> Series {
    let (status, page) = get(url).await;
    assert_eq!(status, 200, "{url}: {page}");
    assert!(!page.contains(SECRET), "{page}");
    series(&page)
}

/// Returns the series that our exporter lacks, or reports with a different value while the reference value
/// was stable. Other tests load the machine, so only persistent differences count. Series that match `except`
/// by name or label are skipped, and at least `least` must be compared.
async fn differences(theirs: &str, ours: &str, least: usize, except: &[&str]) -> String {
    let counts = |name: &str| {
        !ITSELF.iter().any(|start| name.starts_with(start))
            && !except.iter().chain(&["_build_info"]).any(|part| name.contains(part))
    };
    let mut differing: Option<BTreeMap<String, _>> = None;
    for _ in 0..8 {
        let (before, own, after) = (scrape(theirs).await, scrape(ours).await, scrape(theirs).await);
        let expected: Vec<_> = before.into_iter().filter(|(name, _)| counts(name)).collect();
        let values = expected.iter().filter(|(name, _)| name.ends_with('}')).count();
        assert!(values >= least, "{theirs} has only {values} series: {expected:?}");
        let differs = |(name, value): &(String, f64)| match own.get(name) {
            None => after.contains_key(name),
            Some(own) => after.get(name) == Some(value) && (own - value).abs() > value.abs() * 1e-12,
        };
        let always = |(name, _): &(String, f64)| differing.as_ref().is_none_or(|all| all.contains_key(name));
        let now = expected.into_iter().filter(differs).filter(always);
        let now: BTreeMap<_, _> =
            now.map(|(name, value)| (name.clone(), (value, own.get(&name).copied()))).collect();
        if now.is_empty() {
            return String::new();
        }
        differing = Some(now);
    }
    let lines = differing.into_iter().flatten().map(|(name, values)| format!("{name} {values:?}\n"));
    format!("{theirs} and {ours} differ in\n{}", lines.collect::<String>())
}

/// Asserts that there are no [`differences`].
async fn assert_same(theirs: &str, ours: &str, least: usize, except: &[&str]) {
    let found = differences(theirs, ours, least, except).await;
    assert!(found.is_empty(), "{found}");
}

/// Asserts that there are no differences in either direction.
async fn assert_equal(theirs: &str, ours: &str, least: usize, except: &[&str]) {
    let found = differences(theirs, ours, least, except).await + &differences(ours, theirs, 0, except).await;
    assert!(found.is_empty(), "{found}");
}

/// Returns the directory of a server or exporter that Debian lacks, installing it on first use.
async fn part(name: &str) -> String {
    let bring = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios/beside/parts/bring");
    let parts = concat!(env!("CARGO_TARGET_TMPDIR"), "/parts");
    let done = Command::new(bring).args([parts, name]).output().await.unwrap();
    let said = [done.stdout, done.stderr].concat();
    assert!(done.status.success(), "failed to install {name}: {}", String::from_utf8_lossy(&said));
    format!("{parts}/{name}")
}

/// Sends a request that must succeed, and returns the response body.
async fn send(method: &str, url: &str, headers: &[(&str, &str)], body: impl ToString) -> String {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::builder().method(method).uri(url);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let answer = client.send(request.body(Bytes::from(body.to_string()).into()).unwrap()).await.unwrap();
    let status = answer.status();
    let text = String::from_utf8_lossy(&net::read_body(answer, 1 << 20).await.unwrap()).into_owned();
    assert!(status.is_success(), "{method} {url}: {status} {text}");
    text
}

/// The directory and processes of a test.
struct Bench {
    processes: Vec<Process>,
    folder: tempfile::TempDir,
    /// The collector's port.
    port: u16,
}

impl Bench {
    fn new() -> Self {
        Self { processes: Vec::new(), folder: tempfile::tempdir().unwrap(), port: free_port() }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Writes a file and returns its path.
    fn write(&self, name: &str, text: &str) -> String {
        let path = PathBuf::from(self.path(name));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
        self.path(name)
    }

    /// Builds the command for a Debian program. `line` is its path and arguments, separated by spaces.
    fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        self.with_libraries(Command::new(debian_file(words.next().unwrap())), words)
    }

    /// Builds the command for any other program.
    fn program(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(self.folder.path());
        command
    }

    /// Builds the command for a Debian program that refuses to run as root. It runs as `nobody`, with our
    /// read access.
    fn command_of_nobody(&self, line: &str) -> Command {
        if !rustix::process::geteuid().is_root() {
            return self.command(line);
        }
        let mut words = line.split_whitespace();
        let mut command = Command::new("unshare");
        command.args(["--map-user=65534", "--map-group=65534"]).arg(debian_file(words.next().unwrap()));
        self.with_libraries(command, words)
    }

    fn with_libraries<'a>(&self, mut command: Command, arguments: impl Iterator<Item = &'a str>) -> Command {
        let own = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
        let folders = [format!("usr/{own}"), format!("usr/{own}/systemd"), own];
        let folders = std::env::join_paths(folders.map(|folder| debian_file("").join(folder))).unwrap();
        command.args(arguments).env("LD_LIBRARY_PATH", folders).current_dir(self.folder.path());
        command
    }

    fn start(&mut self, name: &str, command: Command) -> &Process {
        let log = self.path(&format!("logs/{name}-{}", self.processes.len()));
        std::fs::create_dir_all(self.path("logs")).unwrap();
        self.processes.push(Process::spawn(name, command, log.as_ref()).unwrap());
        self.processes.last().unwrap()
    }

    fn process(&self, name: &str) -> &Process {
        self.processes.iter().find(|process| process.name() == name).unwrap()
    }

    /// Starts Debian's exporter of this kind and returns its metrics URL. `PORT` is a placeholder for its
    /// port.
    async fn reference(&mut self, kind: &str, arguments: &str, variable: Option<(&str, &str)>) -> String {
        let port = free_port();
        let listen = if arguments.contains("PORT") { "" } else { "--web.listen-address=127.0.0.1:PORT" };
        let arguments = format!("{listen} {arguments}").replace("PORT", &port.to_string());
        let mut command = self.command(&format!("usr/bin/prometheus-{kind}-exporter {arguments}"));
        command.envs(variable);
        let url = format!("http://127.0.0.1:{port}/metrics");
        self.start(kind, command).ready(&url, PATIENCE).await.unwrap();
        url
    }

    /// Starts an exporter that is a [`part`]. The arguments must contain `PORT`.
    async fn brought(&mut self, name: &str, arguments: &str, variables: &[(&str, &str)]) -> String {
        let port = free_port();
        let arguments = arguments.replace("PORT", &port.to_string());
        let mut command = self.program(&format!("{}/bin/{name} {arguments}", part(name).await));
        command.envs(variables.iter().copied());
        let url = format!("http://127.0.0.1:{port}/metrics");
        self.start(name, command).ready(&url, PATIENCE).await.unwrap();
        url
    }

    async fn collector(&mut self, config: &str, variables: impl IntoIterator<Item = (&str, &str)>) {
        let mut command = Command::new(collector());
        command.arg("run").arg(format!("--server.http.listen-addr=127.0.0.1:{}", self.port)).envs(variables);
        command
            .arg(format!("--storage.path={}", self.path("data")))
            .arg(self.write("config/all.alloy", config));
        let ready = self.url("/-/ready");
        self.start("collector", command).ready(&ready, PATIENCE).await.unwrap();
    }

    fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    /// Returns the metrics URL of one of our exporters, such as `redis.a`.
    fn ours(&self, exporter: &str) -> String {
        self.url(&format!("/api/v0/component/prometheus.exporter.{exporter}/metrics"))
    }

    /// Waits until an exporter reports that its server is up.
    async fn until_up(&self, server: &str, exporter: &str, up: &str) {
        until(&format!("{server} is up"), PATIENCE, async || {
            let process = self.process(server);
            assert!(process.exit_status().is_none(), "{server} has exited: {}", process.log_tail());
            series(&get(&self.ours(exporter)).await.1).get(up) == Some(&1.0)
        })
        .await;
    }

    /// Scrapes an exporter with a timeout of two seconds.
    async fn hasty_scrape(&self, exporter: &str) -> Series {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let request =
            http::Request::get(self.ours(exporter)).header("X-Prometheus-Scrape-Timeout-Seconds", "2");
        let answer = client.send(request.body(Bytes::new().into()).unwrap()).await.unwrap();
        assert_eq!(answer.status(), 200);
        series(&String::from_utf8_lossy(&net::read_body(answer, 64 << 20).await.unwrap()))
    }

    /// Returns the health of an exporter from the web API.
    async fn health(&self, exporter: &str) -> String {
        let (_, about) =
            get(&self.url(&format!("/api/v0/web/components/prometheus.exporter.{exporter}"))).await;
        assert!(!about.contains(SECRET), "{about}");
        serde_json::from_str::<serde_json::Value>(&about).unwrap()["health"]["message"].to_string()
    }

    /// Suspends, resumes and stops the server, and asserts that the exporter responds with the correct state
    /// each time.
    async fn assert_follows(&self, server: &str, exporter: &str, up: &str) {
        let process = self.process(server);
        process.signal(Signal::Pause);
        until("a suspended server is reported as down", PATIENCE, async || {
            self.hasty_scrape(exporter).await[up] == 0.0
        })
        .await;
        process.signal(Signal::Resume);
        self.until_up(server, exporter, up).await;
        process.stop(PATIENCE).await.unwrap();
        assert_eq!(scrape(&self.ours(exporter)).await[up], 0.0);
        let health = self.health(exporter).await;
        assert!(health.to_lowercase().contains("refused"), "{health}");
        let log = std::fs::read_to_string(self.process("collector").log()).unwrap();
        assert!(!log.contains(SECRET), "{log}");
    }
}
