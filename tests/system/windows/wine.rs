//! The Windows executable under Wine, with targets, receivers and peers on Linux. `cargo xtask windows`
//! builds the executable, prepares the Wine prefix and runs these tests.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness::telemetry::{api_source_config, contains};
use harness::{Collector, TIMEOUT, counter, free_port, get, wait_until};
use loadtest::alloy::Pipeline;
use loadtest::clock::now_ms;
use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver};
use loadtest::targets::{TargetOptions, Targets};
use loadtest::verifier::{Verifier, VerifierOptions, Window};
use process_kit::process::Process;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use testkit::server::{Server, build_response};
use tokio::process::Command;

/// Enough targets that each of two nodes owns some.
const TARGETS: usize = 24;
const INTERVAL: Duration = Duration::from_secs(1);
const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };

fn executable() -> PathBuf {
    let path = std::env::var_os("COLLECTOR_TEST_WINDOWS_BINARY");
    path.expect("COLLECTOR_TEST_WINDOWS_BINARY is not set; run `cargo xtask windows`").into()
}

/// Converts an absolute path. Wine maps the root directory to drive Z.
fn windows_path(path: &Path) -> String {
    format!("Z:{}", path.display()).replace('/', "\\")
}

fn wine() -> Command {
    assert!(std::env::var_os("WINEPREFIX").is_some(), "WINEPREFIX is not set; run `cargo xtask windows`");
    Command::new("wine")
}

/// Runs a Windows program to completion, and returns its exit code and output.
async fn run_program(arguments: &[&str]) -> (Option<i32>, String) {
    // Wine's background processes would inherit a pipe and keep it open.
    let dir = tempfile::tempdir().unwrap();
    let mut command = wine();
    command.args(arguments);
    let process = Process::spawn(arguments[0], command, &dir.path().join("log")).unwrap();
    let status = tokio::time::timeout(TIMEOUT, process.exited()).await.expect("the program exits");
    (status.code(), read_log(process.log()))
}

fn read_log(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The directory and the address of a Windows collector, which outlive its restarts.
struct Installation {
    dir: TempDir,
    address: String,
}

impl Installation {
    fn new(config: &str) -> Self {
        // Windows paths often contain spaces.
        let dir = tempfile::Builder::new().prefix("collector test ").tempdir().unwrap();
        let installation = Self { dir, address: format!("127.0.0.1:{}", free_port()) };
        installation.configure(config);
        installation
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn configure(&self, config: &str) {
        fs::write(self.path("config.alloy"), config).unwrap();
    }

    fn listen_flag(&self) -> String {
        format!("--server.http.listen-addr={}", self.address)
    }

    /// Starts a console process and waits until it is ready.
    async fn start(&self, flags: &[&str]) -> Process {
        let mut command = wine();
        command.arg(executable()).arg("run").arg(self.listen_flag()).args(flags);
        command.arg(format!("--storage.path={}", windows_path(&self.path("data"))));
        command.arg(windows_path(&self.path("config.alloy")));
        let process = Process::spawn("collector.exe", command, &self.path("console.log")).unwrap();
        process.wait_until_ready(&format!("http://{}/-/ready", self.address), TIMEOUT).await.unwrap();
        process
    }

    /// Registers a service, and starts it without waiting for readiness.
    async fn start_service(&self, name: &str) {
        let command = format!(
            "\"{}\" service --directory \"{}\" run {} config.alloy",
            windows_path(&executable()),
            windows_path(self.dir.path()),
            self.listen_flag()
        );
        sc(&["create", name, "binPath=", &command]).await;
        // The exit code is not checked, because a failing service can stop before `sc` returns.
        run_program(&["sc", "start", name]).await;
    }

    fn service_log(&self) -> String {
        read_log(&self.path("collector.log"))
    }
}

/// Prints the logs of a failed test before its directory is deleted.
impl Drop for Installation {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}{}", read_log(&self.path("console.log")), self.service_log());
        }
    }
}

/// Sends SIGINT, which Wine delivers as Ctrl-C, and asserts a graceful exit.
async fn press_ctrl_c(process: Process) {
    kill_process(Pid::from_raw(process.pid().try_into().unwrap()).unwrap(), Signal::INT).unwrap();
    let status = tokio::time::timeout(TIMEOUT, process.exited()).await.expect("the collector exits");
    let log = process.log_tail();
    assert!(status.success() && log.contains("msg=stopped"), "{status}: {log}");
}

/// Runs `sc` successfully and returns its output with single spaces.
async fn sc(arguments: &[&str]) -> String {
    let (code, output) = run_program(&[&["sc"], arguments].concat()).await;
    assert_eq!(code, Some(0), "sc {arguments:?}: {output}");
    output.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Waits until a service has stopped, deletes it, and returns its final status.
async fn delete_when_stopped(name: &str) -> String {
    wait_until("the service stops", TIMEOUT, || async { sc(&["query", name]).await.contains("STOPPED") })
        .await;
    let status = sc(&["query", name]).await;
    sc(&["delete", name]).await;
    status
}

/// Synthetic targets, and a receiver that verifies their samples.
struct Metrics {
    targets: Targets,
    receiver: Receiver,
    verifier: Arc<Verifier>,
}

impl Metrics {
    async fn start() -> Self {
        let options = TargetOptions {
            targets: TARGETS,
            series: 20,
            tick: INTERVAL,
            groups: 4,
            ..TargetOptions::default()
        };
        let verifier = Verifier::new(VerifierOptions { strict: false, ..VerifierOptions::new(INTERVAL) });
        let receiver = Receiver::start(verifier.clone()).await.unwrap();
        Self { targets: Targets::start(options).await.unwrap(), receiver, verifier }
    }

    fn config(&self, clustering: bool) -> String {
        let pipeline = Pipeline::new(self.targets.sd_url(), self.receiver.url(), INTERVAL);
        Pipeline { clustering, batch_deadline: Some(Duration::from_millis(200)), ..pipeline }.to_string()
    }

    /// Waits until samples of every target that are newer than now have arrived.
    async fn wait_for_samples(&self) {
        let since = now_ms();
        wait_until("new samples of all targets arrive", TIMEOUT, || async {
            self.verifier.live().values().filter(|live| live.newest_ms > since).count() == TARGETS
        })
        .await;
    }

    /// Starts an outage of the receiver, and waits until each target was scraped four times during it.
    async fn scrape_during_outage(&self) {
        self.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        let before: Vec<_> = self
            .verifier
            .live()
            .into_keys()
            .map(|instance| (self.served(&instance).unwrap(), instance))
            .collect();
        assert_eq!(before.len(), TARGETS);
        wait_until("the targets are scraped during the outage", TIMEOUT, || async {
            before.iter().all(|(served, instance)| self.served(instance).unwrap() >= served + 4)
        })
        .await;
    }

    fn served(&self, instance: &str) -> Option<u64> {
        Some(self.targets.served(self.targets.by_instance(instance)?))
    }

    /// Asserts that the served samples arrived in order. Each exit may abort one scrape of each target.
    fn assert_complete(&self, exits: u64) {
        let window = Window { from_ms: now_ms() - 600_000, to_ms: now_ms() };
        let report = self.verifier.report(window, |instance| self.served(instance));
        assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
        assert!(report.lost <= exits * TARGETS as u64 && report.partial == 0, "{report:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn samples_survive_an_outage_and_a_restart() {
    let metrics = Metrics::start().await;
    let installation = Installation::new(&metrics.config(false));
    let process = installation.start(&[]).await;
    metrics.wait_for_samples().await;
    for name in ["process_cpu_seconds_total", "process_resident_memory_bytes", "collector_memory_used_bytes"]
    {
        assert!(counter(&installation.address, &format!("{name}|")).await > 0.0, "{name}");
    }
    metrics.scrape_during_outage().await;
    press_ctrl_c(process).await;
    let process = installation.start(&[]).await;
    metrics.receiver.faults().heal();
    metrics.wait_for_samples().await;
    press_ctrl_c(process).await;
    metrics.assert_complete(2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn glob_tails_files_through_rotation_and_restart() {
    let (installation, port) = (Installation::new(""), free_port());
    let sink = api_source_config(port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let receiver = Collector::with(&sink).experimental().spawn();
    let logs = installation.path("logs");
    fs::create_dir_all(logs.join("nested")).unwrap();
    let glob = format!("{}\\**\\*.log", windows_path(&logs));
    installation.configure(&format!(
        "loki.source.file \"logs\" {{\ntargets = [{{__path__ = {glob:?}}}]\nforward_to = [loki.write.out.receiver]\n\
         file_match {{\nenabled = true\nsync_period = \"200ms\"\n}}\n}}\n\
         loki.write \"out\" {{\nendpoint {{\nurl = \"http://127.0.0.1:{port}/loki/api/v1/push\"\n}}\n}}\n"
    ));
    let append = |name: &str, number: usize| {
        let mut file = fs::File::options().create(true).append(true).open(logs.join(name)).unwrap();
        file.write_all(format!("line {number}.\r\n").as_bytes()).unwrap();
    };
    let received = || -> Vec<usize> {
        let log = receiver.log();
        let lines = log.split("entry=\"line ").skip(1);
        let mut numbers: Vec<_> = lines.filter_map(|rest| rest.split('.').next()?.parse().ok()).collect();
        numbers.sort_unstable();
        numbers
    };
    let expect_lines = async |count: usize| {
        wait_until("the lines arrive", TIMEOUT, || async { received().len() >= count }).await;
        assert_eq!(received(), (0..count).collect::<Vec<_>>(), "each line arrives once");
    };

    append("app.log", 0);
    let process = installation.start(&[]).await;
    expect_lines(1).await;
    append("app.log", 1);
    // A rename by a Windows program is subject to the sharing mode of the collector's open handle.
    let (_, output) =
        run_program(&["cmd", "/c", "ren", &windows_path(&logs.join("app.log")), "app.old"]).await;
    assert!(logs.join("app.old").exists(), "{output}");
    append("app.log", 2);
    append("nested/new.log", 3);
    expect_lines(4).await;
    press_ctrl_c(process).await;
    append("app.log", 4);
    let process = installation.start(&[]).await;
    expect_lines(5).await;
    press_ctrl_c(process).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn otlp_traces_are_received_and_exported() {
    let (backend, port) = (Server::start(|_| build_response(200, "")).await, free_port());
    let installation = Installation::new(&format!(
        "otelcol.receiver.otlp \"in\" {{\nhttp {{\nendpoint = \"127.0.0.1:{port}\"\n}}\n\
         output {{\ntraces = [otelcol.exporter.otlphttp.out.input]\n}}\n}}\n\
         otelcol.exporter.otlphttp \"out\" {{\nclient {{\nendpoint = \"http://{}\"\ncompression = \"none\"\n}}\n}}\n",
        backend.address()
    ));
    let process = installation.start(&[]).await;
    let body = r#"{"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "span-through-windows",
        "traceId": "0123456789abcdef0123456789abcdef", "spanId": "0123456789abcdef"}]}]}]}"#;
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    wait_until("the span is accepted", TIMEOUT, || async {
        let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/traces"));
        let request = request.header("content-type", "application/json").body(Bytes::from(body).into());
        client.send(request.unwrap()).await.is_ok_and(|response| response.status() == 200)
    })
    .await;
    wait_until("the span is exported", TIMEOUT, || async {
        backend.take().iter().any(|request| contains(request.body(), "span-through-windows"))
    })
    .await;
    press_ctrl_c(process).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn windows_and_linux_nodes_share_targets() {
    let metrics = Metrics::start().await;
    let installation = Installation::new(&metrics.config(true));
    let linux = Collector::with(&metrics.config(true)).node("linux", None).start().await;
    let linux_address = linux.address();
    let join = format!("--cluster.join-addresses={linux_address}");
    let windows = installation.start(&["--cluster.enabled", "--cluster.node-name=windows", &join]).await;
    let owned = async |address: &str| counter(address, "prometheus_scrape_targets_gauge").await as usize;
    wait_until("the nodes share the targets", TIMEOUT, || async {
        let (first, second) = (owned(&linux_address).await, owned(&installation.address).await);
        first > 0 && second > 0 && first + second == TARGETS
    })
    .await;
    metrics.wait_for_samples().await;
    press_ctrl_c(windows).await;
    wait_until("the Linux node owns all targets", TIMEOUT, || async {
        owned(&linux_address).await == TARGETS
    })
    .await;
    metrics.wait_for_samples().await;
    linux.stop_cleanly().await;
    metrics.assert_complete(2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn service_stop_keeps_unsent_samples() {
    let metrics = Metrics::start().await;
    let installation = Installation::new(&metrics.config(false));
    let name = format!("collector-{}", rand::random::<u32>());
    installation.start_service(&name).await;
    let ready = format!("http://{}/-/ready", installation.address);
    wait_until("the service is ready", TIMEOUT, || async { get(&ready).await.0 == 200 }).await;
    let status = sc(&["query", &name]).await;
    assert!(status.contains("RUNNING"), "{status}");
    metrics.wait_for_samples().await;
    metrics.scrape_during_outage().await;
    sc(&["stop", &name]).await;
    let status = delete_when_stopped(&name).await;
    assert!(status.contains("WIN32_EXIT_CODE : 0 "), "{status}");
    assert!(installation.service_log().contains("msg=stopped"));

    // The service used the default storage path in its directory.
    fs::rename(installation.path("data-alloy"), installation.path("data")).unwrap();
    metrics.receiver.faults().heal();
    let process = installation.start(&[]).await;
    metrics.wait_for_samples().await;
    press_ctrl_c(process).await;
    metrics.assert_complete(2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn failed_service_reports_an_exit_code_and_logs_the_cause() {
    let installation = Installation::new("no.such_component \"a\" { }\n");
    let name = format!("collector-{}", rand::random::<u32>());
    installation.start_service(&name).await;
    let status = delete_when_stopped(&name).await;
    // 1066 is `ERROR_SERVICE_SPECIFIC_ERROR`.
    assert!(
        status.contains("WIN32_EXIT_CODE : 1066 ") && status.contains("SERVICE_EXIT_CODE : 1 "),
        "{status}"
    );
    assert!(installation.service_log().contains("no.such_component"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wine: cargo xtask windows"]
async fn validate_warns_about_a_linux_only_component() {
    let installation = Installation::new("prometheus.exporter.self \"a\" { }\n");
    let (program, config) = (windows_path(&executable()), windows_path(&installation.path("config.alloy")));
    let (code, output) = run_program(&[&program, "validate", &config]).await;
    assert_eq!(code, Some(0), "{output}");
    installation.configure("prometheus.exporter.unix \"a\" { }\n");
    let (code, output) = run_program(&[&program, "validate", &config]).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("prometheus.exporter.unix") && output.contains("not available on"), "{output}");
}
