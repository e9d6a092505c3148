//! Runs the collector on an extracted archive, with one mock in place of all its servers.
//!
//! In the archive's `config.alloy`, `RECEIVER` is the mock's address and `LISTENER` is a free address. A
//! server whose address is part of the stored data has a name in `.invalid`, with the mock as its proxy.
//! `otelcol.exporter.file` writes to `exported/`.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use harness::{Collector, TIMEOUT, free_port, get, wait_until};
use tempfile::TempDir;
use testkit::server::{Server, build_response};
use tokio::time::Instant;

use super::archive;
use super::received::ReceivedData;

/// The paths at which the mock accepts telemetry.
const DATA_PATHS: [&str; 4] = ["/write", "/loki", "/v1/", "/ingest"];

/// A collector that runs on the storage directory of a released version.
pub struct RestoredCollector {
    archive_name: &'static str,
    collector: Collector,
    mock: Server,
    received: ReceivedData,
    directory: TempDir,
}

impl RestoredCollector {
    /// Extracts an archive and starts the collector in it, with additional flags.
    pub async fn start(archive_name: &'static str, flags: &[&str]) -> Self {
        Self::start_in(archive::extract(archive_name).await, archive_name, flags).await
    }

    /// Like [`Self::start`], for an archive that the caller has extracted and prepared.
    pub async fn start_in(directory: TempDir, archive_name: &'static str, flags: &[&str]) -> Self {
        let root = directory.path();
        let served = root.join("served");
        let mock = Server::start(move |request| respond(request, &served)).await;

        archive::fill_placeholder(root, "RECEIVER", &mock.address().to_string());
        archive::fill_placeholder(root, "LISTENER", &format!("127.0.0.1:{}", free_port()));

        let collector = Collector::with(&std::fs::read_to_string(root.join("config.alloy")).unwrap())
            .dir(root)
            .experimental()
            .flags(flags)
            .env("ALLOY_CLOUDFLARE_API_URL", mock.url(""))
            // The cache of `remotecfg` belongs to its URL, so the mock acts as a proxy for that one.
            .envs(["HTTP_PROXY", "http_proxy"].map(|name| (name, mock.url(""))))
            .envs(["NO_PROXY", "no_proxy"].map(|name| (name, "127.0.0.1")))
            .spawn();

        Self { archive_name, collector, mock, received: ReceivedData::default(), directory }
    }

    /// The name of the archive, without its extension.
    pub fn archive_name(&self) -> &'static str {
        self.archive_name
    }

    /// Waits until the received data is complete or [`TIMEOUT`] elapses. The caller asserts the result, so
    /// that it can name the missing items.
    pub async fn receive_until(&mut self, is_complete: impl Fn(&ReceivedData) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !is_complete(&self.received) && Instant::now() < deadline {
            assert!(self.collector.exit_status().is_none(), "{}", self.collector.log_tail());
            tokio::time::sleep(Duration::from_millis(100)).await;
            self.collect_output();
        }
    }

    /// Waits until the response for a path below `/api/v0/web/` contains `text`.
    pub async fn wait_for_response(&self, path: &str, text: &str) {
        let url = self.collector.url(&format!("/api/v0/web/{path}"));
        wait_until(&format!("{path} contains {text}"), TIMEOUT, || async {
            get(&url).await.1.contains(text)
        })
        .await;
    }

    /// Runs `collector queue replay` once the collector is ready, and asserts that it succeeds.
    pub async fn replay_dead_letters(&self) {
        self.collector.wait_until_ready().await;

        let output = Collector::run(&["queue", "replay", "--server", &self.collector.address()]).await;
        assert!(output.status.success(), "{output:?}");
    }

    /// Waits until the collector's log contains `text`.
    pub async fn wait_for_log(&self, text: &str) {
        wait_until(&format!("the log contains {text}"), TIMEOUT, || async {
            self.collector.log().contains(text)
        })
        .await;
    }

    /// Stops the collector, asserts that it found no corrupt file, and returns all that it sent.
    pub async fn stop(mut self) -> ReceivedData {
        // The shutdown flushes all queues, so duplicates have arrived after it.
        self.collector.stop_cleanly().await;
        self.collect_output();

        let log = self.collector.log();
        assert!(!log.contains("corrupt"), "{log}");

        self.received
    }

    fn collect_output(&mut self) {
        for request in self.mock.take() {
            self.received.add(&request);
        }

        self.received.read_exported_files(self.directory.path());
    }
}

/// Accepts telemetry, and serves the files below `served`. Everything else, such as a module, is unavailable.
fn respond(request: &http::Request<Bytes>, served: &Path) -> http::Response<Bytes> {
    let path = request.uri().path();
    if DATA_PATHS.iter().any(|prefix| path.starts_with(prefix)) {
        return build_response(200, "");
    }

    // A kubelet responds like this for a container that has not restarted.
    if request.uri().query().is_some_and(|query| query.contains("previous=true")) {
        return build_response(400, "");
    }

    match std::fs::read(served.join(path.trim_start_matches('/'))) {
        Ok(content) => build_response(200, content),
        Err(_) => build_response(503, ""),
    }
}
