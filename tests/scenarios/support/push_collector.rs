//! A single collector process that tests push data to, stop and restart.

use std::path::Path;

use bytes::Bytes;
use process_kit::process::{Process, Signal};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use tokio::process::Command;

use super::{TIMEOUT, collector, free_port};

/// A collector whose working directory is temporary and contains its storage directory, `data`.
pub struct PushCollector {
    process: Process,
    /// The address of its API.
    pub address: String,
    root: tempfile::TempDir,
}

impl PushCollector {
    /// Starts a collector and waits until it is ready.
    pub async fn start(config: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("config.alloy"), config).unwrap();
        let (process, address) = spawn(root.path()).await;
        Self { process, address, root }
    }

    /// The working directory.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    /// The end of its log.
    pub fn log_tail(&self) -> String {
        self.process.log_tail()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(&self) {
        self.process.signal(Signal::Kill);
        self.process.exited().await;
    }

    /// Sends SIGTERM and waits for a successful exit.
    pub async fn terminate(&self) {
        assert!(self.process.stop(TIMEOUT).await.unwrap().status.success(), "{}", self.process.log_tail());
    }

    /// Starts the stopped collector again on the same storage directory.
    pub async fn restart(&mut self) {
        (self.process, self.address) = spawn(self.root.path()).await;
    }

    /// Posts `body` to a listener of the collector and asserts a successful response.
    pub async fn push(&self, port: u16, path: &str, headers: &[(&str, &str)], body: Vec<u8>) {
        let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default());
        let mut request = http::Request::post(format!("http://127.0.0.1:{port}{path}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = client.unwrap().send(request.body(Bytes::from(body).into()).unwrap()).await.unwrap();
        assert!(response.status().is_success(), "{path}: {}\n{}", response.status(), self.process.log_tail());
    }
}

async fn spawn(root: &Path) -> (Process, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(collector());
    command.args(["run", "--stability.level=experimental", "--storage.path=data", "config.alloy"]);
    command.arg(format!("--server.http.listen-addr={address}")).current_dir(root);
    let process = Process::spawn("collector", command, &root.join("log")).unwrap();
    process.wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    (process, address)
}

/// `count` series of the metric `name`, each with one sample.
pub fn series(name: &str, count: usize) -> Vec<TimeSeries> {
    let label = |name: &str, value: String| Label { name: name.into(), value };
    let make_series = |number: usize| TimeSeries {
        labels: vec![label("__name__", name.into()), label("number", number.to_string())],
        samples: vec![Sample { value: 1.0, timestamp: loadtest::clock::now_ms() }],
        ..TimeSeries::default()
    };
    (0..count).map(make_series).collect()
}

/// The body of a remote write 1.0 request.
pub fn write_request(timeseries: Vec<TimeSeries>) -> Vec<u8> {
    let request = WriteRequest { timeseries, metadata: Vec::new() };
    snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap()
}

/// Whether `bytes` contains `text`.
pub fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}
