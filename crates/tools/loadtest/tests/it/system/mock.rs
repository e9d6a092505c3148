//! A mock collector: the test binary, re-executed by a script with the collector's flags. It serves the
//! endpoints that a cluster queries and can scrape real targets. Nodes claim slots by creating files, so each
//! slot is claimed exactly once.
//!
//! The mock allows testing the cluster and the demo without the collector, and injecting defects.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use loadtest::clock::now_ms;
use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

/// The variable with the mock's arguments, one per line. If it is unset, [`process`] does nothing.
const ARGUMENTS: &str = "MOCK_ARGUMENTS";
/// The variable that selects the mock's behavior. See [`process`].
pub const BEHAVIOR: &str = "MOCK_BEHAVIOR";

/// Writes a script to `dir` that runs the test `process` with the script's arguments.
pub fn binary(dir: &Path) -> PathBuf {
    let path = dir.join("collector");
    let test_binary = std::env::current_exe().unwrap();
    let script = format!(
        "#!/bin/sh\n{ARGUMENTS}=$(printf '%s\\n' \"$@\")\nexport {ARGUMENTS}\nexec '{}' --ignored \
         --exact system::mock::process --nocapture\n",
        test_binary.display()
    );
    let written = dir.join("collector.sh");
    std::fs::write(&written, script).unwrap();
    // Copy the script in another process. A file cannot be executed while it is open for writing, and a child
    // of another test could inherit the descriptor.
    let installed =
        std::process::Command::new("install").args(["-m", "755"]).args([&written, &path]).status().unwrap();
    assert!(installed.success());
    path
}

/// The entry point of the mock process.
#[test]
#[ignore = "the entry point of a child process"]
fn process() {
    let arguments = std::env::var(ARGUMENTS).unwrap();
    println!("started as {} with\n{arguments}", std::process::id());
    let behavior = std::env::var(BEHAVIOR).unwrap_or_default();
    let value = |flag: &str| {
        arguments.lines().find_map(|l| l.strip_prefix(flag)?.strip_prefix('=')).unwrap().to_owned()
    };
    let address = value("--server.http.listen-addr");
    match behavior.as_str() {
        "broken" => {
            eprintln!("Error: config.alloy:1:1: this configuration is broken");
            std::process::exit(1);
        }
        "port taken once" if !Path::new("tried").exists() => {
            std::fs::write("tried", address).unwrap();
            eprintln!("failed to listen: Address already in use (os error 98)");
            std::process::exit(1);
        }
        _ => {}
    }
    let node = Arc::new(MockNode {
        name: value("--cluster.node-name"),
        address,
        scrapes: behavior.starts_with("scrape"),
        loses_on_leave: behavior == "scrape, lose on leave",
        duplicates_on_join: behavior == "scrape, double on join" && value("--cluster.node-name") == "node-4",
        rejects_reload: behavior == "scrape, no reload",
        owned: Mutex::default(),
        sent: AtomicUsize::new(0),
        leaving: AtomicBool::new(false),
        reserves: behavior.starts_with("scrape") && value("--cluster.node-name") == RESERVING_NODE,
    });
    let config = PathBuf::from(arguments.lines().last().unwrap());
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(node.run(&config));
    std::process::exit(0);
}

struct MockNode {
    name: String,
    address: String,
    scrapes: bool,
    loses_on_leave: bool,
    duplicates_on_join: bool,
    rejects_reload: bool,
    /// The time of the last scrape of each target.
    owned: Mutex<HashMap<String, i64>>,
    sent: AtomicUsize,
    leaving: AtomicBool,
    /// Whether this node owns [`RESERVED_TARGET`].
    reserves: bool,
}

/// Slots go to arbitrary nodes, except that this node claims all slots of one target while it runs. A killed
/// node must own a target for a takeover to be observable.
const RESERVING_NODE: &str = "node-1";
const RESERVED_TARGET: &str = "target-00000";

/// The parsed configuration.
struct Config {
    claims: PathBuf,
    sd_url: String,
    write_url: String,
    interval_ms: i64,
}

impl Config {
    fn read(path: &Path) -> Self {
        let text = std::fs::read_to_string(path).unwrap();
        let quoted = |line: &str| line.split('"').nth(1).unwrap().to_owned();
        let mut urls = text.lines().filter(|l| l.contains("\"http://")).map(quoted);
        let interval = text.lines().find(|l| l.contains("scrape_interval")).map(quoted).unwrap();
        // All nodes share this directory, which is next to their own.
        let claims = path.parent().unwrap().parent().unwrap().join("claims");
        std::fs::create_dir_all(&claims).unwrap();
        Self {
            claims,
            sd_url: urls.next().unwrap(),
            write_url: urls.next().unwrap(),
            interval_ms: interval.strip_suffix("ms").unwrap().parse().unwrap(),
        }
    }

    /// Opens the file that [`RESERVING_NODE`] locks for [`RESERVED_TARGET`]. The kernel releases the lock
    /// when the process dies.
    fn reservation(&self) -> std::fs::File {
        std::fs::File::create(self.claims.join("reserved")).unwrap()
    }

    fn is_reserved(&self) -> bool {
        self.reservation().try_lock_shared().is_err()
    }

    fn claim_path(&self, instance: &str, slot: i64) -> PathBuf {
        self.claims.join(format!("{instance}-{slot}"))
    }

    /// Claims a slot unless another process already has. The claim stays locked until it is dropped or the
    /// process exits.
    fn claim(&self, instance: &str, slot: i64) -> Option<std::fs::File> {
        let claim = self.claim_path(instance, slot);
        // Lock the file before it becomes visible.
        let temp_path = self.claims.join(format!("{instance}-{slot}-{}", std::process::id()));
        let file = std::fs::File::create(&temp_path).unwrap();
        file.lock().unwrap();
        let claimed = std::fs::hard_link(&temp_path, claim).is_ok();
        std::fs::remove_file(temp_path).unwrap();
        claimed.then_some(file)
    }

    /// Waits until the slot's owner, if any, has delivered it or died, so that samples stay in order.
    async fn wait_for_delivery(&self, instance: &str, slot: i64) {
        let Ok(claim) = std::fs::File::open(self.claim_path(instance, slot)) else { return };
        while claim.try_lock_shared().is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

type Http = Client<HttpConnector, Full<Bytes>>;

async fn get(http: &Http, url: &str) -> Bytes {
    let response = http.get(url.parse().unwrap()).await.unwrap();
    response.into_body().collect().await.unwrap().to_bytes()
}

impl MockNode {
    async fn run(self: Arc<Self>, config: &Path) {
        let mut sigterm = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap();
        // Print one line, as the collector does. A backtrace would push the cause out of the log tail, which
        // the cluster reads to detect a port conflict.
        let listener = TcpListener::bind(&self.address).await.unwrap_or_else(|error| {
            eprintln!("failed to listen on {}: {error}", self.address);
            std::process::exit(1);
        });
        tokio::spawn(Arc::clone(&self).serve(listener));
        if !self.scrapes {
            sigterm.recv().await;
            return;
        }
        let config = Arc::new(Config::read(config));
        let _reservation = self.reserves.then(|| {
            let file = config.reservation();
            file.lock().unwrap(); // checking the reservation holds the lock briefly
            file
        });
        let http: Http = Client::builder(TokioExecutor::new()).build_http();
        let groups: Vec<serde_json::Value> =
            serde_json::from_slice(&get(&http, &config.sd_url).await).unwrap();
        let mut loops = tokio::task::JoinSet::new();
        for group in groups {
            let label = |name: &str| group["labels"][name].as_str().unwrap().to_owned();
            let url =
                format!("http://{}{}", group["targets"][0].as_str().unwrap(), label("__metrics_path__"));
            loops.spawn(Arc::clone(&self).scrape_loop(
                Arc::clone(&config),
                http.clone(),
                label("instance"),
                url,
            ));
        }
        sigterm.recv().await;
        self.leaving.store(true, Ordering::Relaxed);
        while loops.join_next().await.is_some() {}
    }

    async fn scrape_loop(self: Arc<Self>, config: Arc<Config>, http: Http, instance: String, url: String) {
        let mut slot = now_ms() / config.interval_ms + 1;
        let mut scrapes_twice = self.duplicates_on_join;
        loop {
            let at = slot * config.interval_ms;
            // A duplicate scrape requires a claim, so claim the slot early.
            let mut early = if scrapes_twice { config.claim(&instance, slot) } else { None };
            while now_ms() < at {
                tokio::time::sleep(Duration::from_millis((at - now_ms()).max(1) as u64)).await;
            }
            if self.leaving.load(Ordering::Relaxed) {
                if self.loses_on_leave {
                    let next = slot.max(now_ms() / config.interval_ms) + 1;
                    (next..).find(|slot| config.claim(&instance, *slot).is_some());
                }
                return;
            }
            let is_reserved_by_other = instance == RESERVED_TARGET && !self.reserves;
            while is_reserved_by_other && !config.claim_path(&instance, slot).exists() && config.is_reserved()
            {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            if let Some(_claim) = early.take().or_else(|| config.claim(&instance, slot)) {
                config.wait_for_delivery(&instance, slot - 1).await;
                self.scrape(&config, &http, &instance, &url, at).await;
                if std::mem::take(&mut scrapes_twice) {
                    self.scrape(&config, &http, &instance, &url, at + config.interval_ms / 4).await;
                }
            }
            slot += 1;
        }
    }

    async fn scrape(&self, config: &Config, http: &Http, instance: &str, url: &str, timestamp: i64) {
        self.owned.lock().insert(instance.to_owned(), now_ms());
        let text = get(http, url).await;
        let text = std::str::from_utf8(&text).unwrap();
        let lines = text.lines().filter(|l| !l.starts_with('#')).map(|l| l.split_once(' ').unwrap());
        let label = |name: &str, value: &str| Label { name: name.into(), value: value.into() };
        let series = |(metric, value): (&str, &str)| TimeSeries {
            labels: vec![label("__name__", metric), label("instance", instance), label("job", "probe")],
            samples: vec![Sample { value: value.parse().unwrap(), timestamp }],
            ..TimeSeries::default()
        };
        let timeseries: Vec<TimeSeries> = std::iter::once(("up", "1")).chain(lines).map(series).collect();
        self.sent.fetch_add(timeseries.len(), Ordering::Relaxed);
        let body = snap::raw::Encoder::new()
            .compress_vec(&WriteRequest { timeseries, metadata: vec![] }.encode_to_vec())
            .unwrap();
        let request = http::Request::post(&config.write_url)
            .header("content-encoding", "snappy")
            .header("content-type", "application/x-protobuf")
            .body(Full::from(body))
            .unwrap();
        let response = http.request(request).await.unwrap();
        assert_eq!(response.status(), 204, "{:?}", response.into_body().collect().await.unwrap().to_bytes());
    }

    async fn serve(self: Arc<Self>, listener: TcpListener) {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0; 4096];
            let len = stream.read(&mut request).await.unwrap_or(0);
            let path =
                String::from_utf8_lossy(&request[..len]).split(' ').nth(1).unwrap_or_default().to_owned();
            let body = self.response_body(&path);
            let status =
                if path == "/-/reload" && self.rejects_reload { "400 Bad Request" } else { "200 OK" };
            let response = format!(
                "HTTP/1.1 {status}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
                body.len()
            );
            let _ = stream.write_all(response.as_bytes()).await;
        }
    }

    fn response_body(&self, path: &str) -> String {
        let (name, address) = (&self.name, &self.address);
        match path {
            "/-/ready" => "ready".to_owned(),
            "/api/v0/web/peers" => {
                format!(r#"[{{"name":"{name}","addr":"{address}","isSelf":true,"state":"participant"}}]"#)
            }
            "/metrics" => {
                format!("prometheus_remote_storage_samples_total {}\n", self.sent.load(Ordering::Relaxed))
            }
            p if p.starts_with("/api/v1/targets") => {
                let owned = self.owned.lock();
                let reserved = |instance: &str| self.reserves && instance == RESERVED_TARGET;
                let recent = owned
                    .iter()
                    .filter(|(i, at)| **at > now_ms() - 1000 || reserved(i))
                    .map(|(i, _)| i.as_str());
                let instances = if self.scrapes { recent.collect() } else { vec![path] };
                let targets: Vec<_> = instances
                    .iter()
                    .map(|i| serde_json::json!({ "labels": { "instance": i }, "health": "up" }))
                    .collect();
                serde_json::json!({ "status": "success", "data": { "activeTargets": targets } }).to_string()
            }
            _ => String::new(),
        }
    }
}
