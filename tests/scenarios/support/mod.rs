//! Shared test support: Debian's programs, free ports and a real Prometheus as the receiver.

pub mod browser;
pub mod certificates;
pub mod deadlines;
pub mod misbehaving_server;
pub mod node;
pub mod pipeline;
pub mod promql;
pub mod push_collector;
pub mod scenario;
pub mod stalls;
pub mod tls_proxy;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use loadtest::local_cluster::Node;
use process_kit::process::Process;
use serde_json::Value;
use tokio::process::Command;

/// The collector that is tested.
pub fn collector() -> PathBuf {
    env!("CARGO_BIN_EXE_collector").into()
}

/// Returns whether a test can create a network of its own. If not, it reports the missing prerequisite.
pub async fn has_network_namespaces() -> bool {
    let reason = "private networks need user namespaces and ip; run `apt-get install iproute2`";
    can_unshare(&["--net", "--mount", "ip", "link", "set", "lo", "up"], reason).await
}

/// Like [`has_network_namespaces`], for a test that mounts a file system.
pub async fn has_mount_namespaces() -> bool {
    let reason = "private mounts need user namespaces; run `sysctl kernel.unprivileged_userns_clone=1`";
    can_unshare(&["--mount", "true"], reason).await
}

async fn can_unshare(arguments: &[&str], reason: &str) -> bool {
    let output = Command::new("unshare").arg("--map-root-user").args(arguments).output().await;
    let is_available = output.is_ok_and(|output| output.status.success());

    if !is_available {
        testkit::outcome::missing_prerequisite(reason);
    }
    is_available
}

/// One of Debian's programs.
pub fn debian_program(process: &str) -> PathBuf {
    debian_file(&format!("usr/bin/{process}"))
}

/// Returns the path of a file from a Debian package. If it is missing, the test fails with installation
/// instructions instead of being skipped.
pub fn debian_file(path: &str) -> PathBuf {
    let root = std::env::var_os("COLLECTOR_TEST_DEBIAN_ROOT").map(PathBuf::from);
    let root = root.unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("target/debian"));
    let path = root.join(path);
    assert!(
        path.exists(),
        "{} is missing; run the tests with `cargo xtask test`, or install it with `cargo xtask debian`",
        path.display()
    );
    path
}

/// Returns a free port that no other test gets while this process runs. It is below the kernel's ephemeral
/// range (32768 and up), so it stays free until it is bound, and across restarts.
pub fn free_port() -> u16 {
    // Above 24224, on which the example of Fluent Forward listens.
    const PORTS: Range<u16> = 25_000..32_000;

    // Starting at a different port in each process avoids those that a finished test has just used.
    let offset = std::process::id() as usize * 50 % PORTS.len();
    for port in PORTS.cycle().skip(offset).take(PORTS.len()) {
        let Some(claim) = claim_port(port) else { continue };

        // The probe does not listen: a child that another thread is starting would keep the port in use.
        let probe = tokio::net::TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();

        if probe.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok() {
            std::mem::forget(claim);
            return port;
        }
    }
    panic!("all ports in {PORTS:?} are in use");
}

/// Claims a port among the processes of the tests. The kernel releases an abstract socket's name when the
/// process ends.
#[cfg(target_os = "linux")]
fn claim_port(port: u16) -> Option<std::os::unix::net::UnixListener> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixListener};

    let name = SocketAddr::from_abstract_name(format!("collector-test-port-{port}")).unwrap();
    UnixListener::bind_addr(&name).ok()
}

/// Claims a port with a file lock, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn claim_port(port: u16) -> Option<std::fs::File> {
    let file =
        std::fs::File::create(std::env::temp_dir().join(format!("collector-test-port-{port}"))).ok()?;
    file.try_lock().is_ok().then_some(file)
}

/// A timeout that is generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a GET request, retrying until there is a response.
pub async fn get(url: &str) -> (u16, String) {
    get_as(url, "*/*").await
}

/// Like `get`, with an `Accept` header.
pub async fn get_as(url: &str, accept: &str) -> (u16, String) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let attempt = async || {
        let request = http::Request::get(url).header("accept", accept).body(Bytes::new().into()).unwrap();
        let response = client.send(request).await.ok()?;
        let status = response.status().as_u16();
        let body = net::read_body(response, 64 << 20).await.ok()?;
        Some((status, String::from_utf8_lossy(&body).into_owned()))
    };
    let with_retries = async {
        loop {
            if let Some(response) = attempt().await {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, with_retries).await.unwrap_or_else(|_| panic!("no response from {url}"))
}

/// Returns a node's metrics as text, retrying until it responds.
pub async fn metrics(node: &Node) -> String {
    let (status, text) = get(&node.url("/metrics")).await;
    assert_eq!(status, 200, "{text}");
    text
}

/// Sleeps for `seconds`.
pub async fn sleep_secs(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Waits until `condition` holds; fails with `description` after `timeout`.
pub async fn wait_until<F: Future<Output = bool>>(
    description: &str,
    timeout: Duration,
    mut condition: impl FnMut() -> F,
) {
    let deadline = tokio::time::Instant::now() + timeout;
    while !condition().await {
        assert!(
            tokio::time::Instant::now() < deadline,
            "timed out after {timeout:?} waiting until {description}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Debian's node_exporter on a free port.
pub async fn node_exporter(dir: &Path) -> (Process, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(debian_program("prometheus-node-exporter"));
    command.arg(format!("--web.listen-address={address}"));
    let log = dir.join(format!("node-exporter-{address}.log"));
    let process = Process::spawn("node_exporter", command, &log).unwrap();
    process.wait_until_ready(&format!("http://{address}/metrics"), Duration::from_secs(20)).await.unwrap();
    (process, address)
}

/// Returns the binary that the variable `PROMETHEUS` names, or else Debian's.
pub fn prometheus_program() -> PathBuf {
    std::env::var_os("PROMETHEUS").map_or_else(|| debian_program("prometheus"), PathBuf::from)
}

/// Returns the time between two values of [`Prometheus::evaluate_range`].
pub fn range_step_ms(period_ms: &Range<i64>) -> i64 {
    (period_ms.end - period_ms.start) / 50 + 1
}

/// A real Prometheus as a receiver of remote write.
pub struct Prometheus {
    process: Process,
    address: String,
}

impl Prometheus {
    pub async fn start(dir: &Path) -> Self {
        Self::start_at(dir, format!("127.0.0.1:{}", free_port()), "global: {}\n").await
    }

    /// Starts Debian's VictoriaMetrics, which has the same API.
    pub async fn start_victoria_metrics(dir: &Path, address: String) -> Self {
        let mut command = Command::new(debian_program("victoria-metrics"));
        command.arg(format!("-httpListenAddr={address}")).arg("-search.disableCache");
        command.arg(format!("-storageDataPath={}", dir.join("victoria-metrics").display()));

        let process = Process::spawn("victoria-metrics", command, &dir.join("victoria-metrics.log")).unwrap();
        process.wait_until_ready(&format!("http://{address}/health"), TIMEOUT).await.unwrap();
        Self { process, address }
    }

    /// Starts Prometheus with the content of its configuration file.
    pub async fn start_at(dir: &Path, address: String, config_text: &str) -> Self {
        let config = dir.join("prometheus.yml");
        std::fs::write(&config, config_text).unwrap();

        let mut command = Command::new(prometheus_program());
        command.arg("--web.enable-remote-write-receiver").arg(format!("--web.listen-address={address}"));
        command.arg(format!("--config.file={}", config.display()));
        command.arg(format!("--storage.tsdb.path={}", dir.join("tsdb").display()));
        let process = Process::spawn("prometheus", command, &dir.join("prometheus.log")).unwrap();
        process
            .wait_until_ready(&format!("http://{address}/-/ready"), Duration::from_secs(30))
            .await
            .unwrap();
        Self { process, address }
    }

    /// Returns the remote write URL.
    pub fn write_url(&self) -> String {
        format!("http://{}/api/v1/write", self.address)
    }

    /// The raw samples of the last ten minutes, (milliseconds, value), by the label `instance`.
    pub async fn raw_samples(&self, selector: &str) -> BTreeMap<String, Vec<(i64, String)>> {
        let query: String =
            url::form_urlencoded::byte_serialize(format!("{selector}[10m]").as_bytes()).collect();
        let (status, body) = get(&format!("http://{}/api/v1/query?query={query}", self.address)).await;
        assert_eq!(status, 200, "{body}");
        let body: Value = serde_json::from_str(&body).unwrap();
        let mut by_instance = BTreeMap::new();
        for series in body["data"]["result"].as_array().unwrap() {
            let instance = series["metric"]["instance"].as_str().unwrap_or_default().to_owned();
            let samples = series["values"].as_array().unwrap().iter();
            let samples = samples.map(|pair| {
                ((pair[0].as_f64().unwrap() * 1000.0).round() as i64, pair[1].as_str().unwrap().to_owned())
            });
            let before = by_instance.insert(instance.clone(), samples.collect());
            assert!(before.is_none(), "two series of {selector} for {instance}: labels differ between nodes");
        }
        by_instance
    }

    /// Evaluates an expression with at most one result at a time in milliseconds.
    pub async fn evaluate(&self, expression: &str, at_ms: i64) -> Option<f64> {
        let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
        let time = at_ms as f64 / 1000.0;
        let (status, body) =
            get(&format!("http://{}/api/v1/query?query={query}&time={time}", self.address)).await;
        assert_eq!(status, 200, "{body}");
        let body: Value = serde_json::from_str(&body).unwrap();
        let results = body["data"]["result"].as_array().unwrap();
        assert!(results.len() <= 1, "{expression}: {body}");
        results.first().map(|result| result["value"][1].as_str().unwrap().parse().unwrap())
    }

    /// Evaluates an expression at 50 times in a period. Returns the values by label set.
    pub async fn evaluate_range(
        &self,
        expression: &str,
        period_ms: &Range<i64>,
    ) -> BTreeMap<String, Vec<f64>> {
        let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
        let [start, end] = [period_ms.start, period_ms.end].map(|time| time as f64 / 1000.0);
        let step = range_step_ms(period_ms);

        let url = format!(
            "http://{}/api/v1/query_range?query={query}&start={start}&end={end}&step={step}ms",
            self.address
        );
        let (status, body) = get(&url).await;
        assert_eq!(status, 200, "{expression}: {body}");

        let body: Value = serde_json::from_str(&body).unwrap();
        let values = |series: &Value| {
            series["values"]
                .as_array()
                .unwrap()
                .iter()
                .map(|pair| pair[1].as_str().unwrap().parse().unwrap())
                .collect()
        };
        body["data"]["result"]
            .as_array()
            .unwrap()
            .iter()
            .map(|series| (series["metric"].to_string(), values(series)))
            .collect()
    }

    /// Returns whether this is Prometheus 3 or later, whose ranges exclude their start. A binary from
    /// `go install` reports no version.
    pub async fn is_version_3(&self) -> bool {
        self.evaluate("count_over_time(vector(1)[2s:1s])", 10_000).await == Some(2.0)
    }

    /// One of Prometheus' own counters.
    pub async fn counter(&self, name: &str) -> f64 {
        let (_, text) = get(&format!("http://{}/metrics", self.address)).await;
        loadtest::local_cluster::metric_sum(&text, name).unwrap_or_default()
    }

    pub fn log_tail(&self) -> String {
        self.process.log_tail()
    }
}
