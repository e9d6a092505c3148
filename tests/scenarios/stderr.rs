//! The log on a pipe: with a reader and without one.

use std::io::Read as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process};

use crate::logs::api_source_config;
use crate::support::push_collector::PushCollector;
use crate::support::{TIMEOUT, collector, free_port, get, wait_until};

/// A collector that logs every pushed line to a pipe.
struct PipedCollector {
    child: Child,
    api: String,
    push_port: u16,
}

impl PipedCollector {
    async fn start(directory: &Path) -> Self {
        let (api, push_port) = (format!("127.0.0.1:{}", free_port()), free_port());
        let file = directory.join("config.alloy");
        std::fs::write(
            &file,
            api_source_config(push_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n",
        )
        .unwrap();
        let mut command = Command::new(collector());
        command.args(["run", &format!("--server.http.listen-addr={api}")]);
        command.arg(format!("--storage.path={}", directory.join("data").display())).arg(file);
        let piped = Self { child: command.stderr(Stdio::piped()).spawn().unwrap(), api, push_port };
        wait_until("the collector is ready", TIMEOUT, async || piped.get("/-/ready").await.0 == 200).await;
        piped
    }

    async fn get(&self, path: &str) -> (u16, String) {
        tokio::time::timeout(TIMEOUT, get(&format!("http://{}{path}", self.api))).await.unwrap()
    }

    /// Pushes 1 MB, which is more than a pipe holds.
    async fn push(&self) {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let body = Bytes::from(format!("{}\n", "a".repeat(9_999)).repeat(100));
        let url = format!("http://127.0.0.1:{}/loki/api/v1/raw", self.push_port);
        client.fetch(http::Request::post(url).body(body.into()).unwrap(), TIMEOUT).await.unwrap();
    }

    async fn stop(&mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        wait_until("the collector exits", TIMEOUT, || {
            std::future::ready(self.child.try_wait().unwrap().is_some())
        })
        .await;
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for PipedCollector {
    fn drop(&mut self) {
        let _ = self.child.kill(); // it has usually exited
        let _ = self.child.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn full_pipe_blocks_neither_reload_nor_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let mut piped = PipedCollector::start(directory.path()).await;
    wait_until("dropped lines are counted", TIMEOUT, async || {
        piped.push().await;
        let metrics = piped.get("/metrics").await.1;
        let mut counts = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("collector_logging_stderr_dropped_lines_total "));
        counts.next().unwrap() != "0"
    })
    .await;
    assert_eq!(piped.get("/-/reload").await.0, 200);
    piped.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn final_log_lines_reach_a_working_pipe() {
    let directory = tempfile::tempdir().unwrap();
    let mut piped = PipedCollector::start(directory.path()).await;
    piped.push().await;
    let mut stderr = piped.child.stderr.take().unwrap();
    let reader = std::thread::spawn(move || {
        let mut log = String::new();
        stderr.read_to_string(&mut log).map(|_| log)
    });
    piped.stop().await;
    let log = reader.join().unwrap().unwrap();
    assert!(log.contains("msg=listening") && log.contains("msg=stopped"));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_otlp_is_logged_with_its_sender_and_without_its_values() {
    let port = free_port();
    let collector = PushCollector::start(&format!(
        "otelcol.receiver.otlp \"in\" {{\nhttp {{ endpoint = \"127.0.0.1:{port}\" }}\n\
         output {{ traces = [otelcol.exporter.otlphttp.out.input] }}\n}}\notelcol.exporter.otlphttp \"out\" {{\nclient {{ endpoint = \"http://127.0.0.1:{}\" }}\n}}\n",
        free_port()
    ))
    .await;

    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let body =
        r#"{"resourceSpans": [{"resource": {"attributes": [{"key": "password", "value": "hunter2"}]}}]}"#;
    let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/traces"));
    let request = request.header("content-type", "application/json").body(Bytes::from(body).into()).unwrap();
    assert_eq!(client.send(request).await.unwrap().status(), 400);

    wait_until("the request is logged", TIMEOUT, async || collector.log_tail().contains("sender=127.0.0.1"))
        .await;
    assert!(!collector.log_tail().contains("hunter2"));
}
