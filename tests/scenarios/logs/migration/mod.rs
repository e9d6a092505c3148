//! The migration guide's commands continue each log where Alloy has stopped.
//!
//! The archive has the working directory of Alloy 1.19.0-rc.3 after it ran `config.alloy` with the storage
//! directory `alloy/data`, and got `remote.alloy` from the configuration server. It has read all of `logs/`.

use std::fs::{self, File};
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use harness::{Collector, TIMEOUT, repository_path, wait_until};
use parking_lot::Mutex;
use tempfile::TempDir;
use testkit::ConfigServer;
use testkit::server::{Server, build_response};
use tokio::process::Command;

const LOGS: [&str; 11] = [
    "declare",
    "filelog-beginning",
    "filelog-end",
    "filelog-target-a",
    "filelog-target-b",
    "import",
    "remotecfg",
    "string",
    "target-a",
    "target-b",
    "top",
];
const WARNING: &str = "log positions of Alloy were not taken over";

/// A host on which Alloy has just stopped.
struct Host {
    root: TempDir,
    backend: Server,
    config_server: ConfigServer,
    received: Arc<Mutex<String>>,
}

impl Host {
    async fn new() -> Self {
        let received = Arc::new(Mutex::new(String::new()));
        let bodies = received.clone();
        let backend = Server::start(move |request| {
            let body = net::BodyEncoding::Snappy.decompress(request.body(), 1 << 20).unwrap_or_default();
            bodies.lock().push_str(&String::from_utf8_lossy(&body));
            build_response(204, "")
        })
        .await;
        let remote = include_str!("remote.alloy").replace("http://BACKEND", &backend.url(""));
        let config_server = ConfigServer::start(&remote).await;
        let host = Self { root: tempfile::tempdir().unwrap(), backend, config_server, received };

        // Alloy saves its positions last.
        let archive = repository_path("tests/scenarios/logs/migration/alloy-1.19.tar.gz");
        host.shell(&format!("tar -xzf {archive:?} && find alloy elsewhere -type f -exec touch {{}} +")).await;
        // The clock of file systems advances in steps of a few milliseconds.
        tokio::time::sleep(Duration::from_millis(50)).await;
        host
    }

    async fn shell(&self, script: &str) {
        let status = Command::new("sh").args(["-c", script]).current_dir(self.root.path()).status();
        assert!(status.await.unwrap().success(), "{script}");
    }

    /// Runs the guide's command that copies the positions.
    async fn copy_positions(&self) {
        let guide = fs::read_to_string(repository_path("docs/migrate/alloy.md")).unwrap().replace("\\\n", "");
        let command =
            guide.lines().find(|line| line.starts_with("sudo ") && line.contains("/var/lib/alloy/data"));
        let command = command.unwrap().trim_start_matches("sudo ").replace("collector:", "$(id -u)");

        fs::create_dir_all(self.root.path().join("collector/data")).unwrap();
        self.shell(&command.replace("/var/lib", self.root.path().to_str().unwrap())).await;
    }

    /// Appends a line to a log, and returns it.
    fn append(&self, log: &str, word: &str) -> String {
        let path = self.root.path().join(format!("logs/{log}.log"));
        let line = format!("[{log} {word}]");
        writeln!(File::options().append(true).create(true).open(path).unwrap(), "{line}").unwrap();
        line
    }

    /// Runs the collector until the `expected` lines have arrived, and returns its log.
    async fn run(&self, config: &str, storage: &str, expected: &[String]) -> String {
        let root = self.root.path();
        let config = config.replace("http://CONFIG_SERVER", &self.config_server.server().url(""));
        let config = config.replace("http://BACKEND", &self.backend.url(""));
        let collector =
            Collector::with(&config).dir(root).experimental().flags(["--storage.path", storage]).spawn();

        let has_arrived = || async { expected.iter().all(|line| self.received.lock().contains(line)) };
        wait_until("the new lines", TIMEOUT, has_arrived).await;
        collector.stop_cleanly().await;

        let log = collector.log();
        fs::remove_file(collector.process().log()).unwrap();
        log
    }

    /// Returns the lines that have arrived, in alphabetical order.
    fn lines(&self) -> Vec<String> {
        let received = self.received.lock();
        let bracketed = received.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
        let is_line = |text: &&str| {
            text.contains(' ') && text.chars().all(|it| it.is_ascii_alphanumeric() || " -".contains(it))
        };
        let mut lines = Vec::from_iter(bracketed.filter(is_line).map(|text| format!("[{text}]")));
        lines.sort();
        lines
    }
}

#[tokio::test]
async fn each_line_arrives_once() {
    for storage in ["collector/data", "alloy/data"] {
        let host = Host::new().await;
        // One log is rotated, and outgrows the offset of its predecessor.
        fs::remove_file(host.root.path().join("logs/string.log")).unwrap();
        let mut expected =
            Vec::from_iter(["rotated", "meanwhile", "already"].map(|word| host.append("string", word)));
        expected.push(host.append("filelog-end-2", "created"));
        expected.extend(LOGS.map(|log| host.append(log, "gap")));
        host.copy_positions().await;

        for word in ["new", "again"] {
            expected.extend(LOGS.map(|log| host.append(log, word)));
            let log = host.run(include_str!("config.alloy"), storage, &expected).await;
            assert!(!log.contains(WARNING), "{log}");
        }
        expected.sort();
        assert_eq!(host.lines(), expected, "{storage}");
    }
}

#[tokio::test]
async fn positions_that_no_component_takes_over_are_reported_once() {
    let host = Host::new().await;
    host.copy_positions().await;
    let config = include_str!("config.alloy")
        .replace("job = \"top\"", "job = \"changed\"")
        .replace("host \"default\"", "host \"renamed\"")
        .replace("filelog \"beginning\"", "filelog \"renamed\"");

    let log = host.run(&config, "collector/data", &LOGS.map(|log| host.append(log, "new"))).await;
    let warnings = log.lines().filter(|line| line.contains(WARNING));
    let owner =
        |line: &str| line.split("alloy_component=").nth(1).unwrap().split(' ').next().unwrap().to_owned();
    let expected =
        ["host.default/loki.source.file.f", "loki.source.file.top", "otelcol.receiver.filelog.beginning"];
    assert_eq!(Vec::from_iter(warnings.map(owner)), expected, "{log}");

    let log = host.run(&config, "collector/data", &LOGS.map(|log| host.append(log, "again"))).await;
    assert!(!log.contains(WARNING), "{log}");
}
