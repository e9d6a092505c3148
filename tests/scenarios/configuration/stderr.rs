//! The log on a pipe: with a reader and without one.

use bytes::Bytes;
use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::process::Command;

/// Starts a collector that logs each line that is pushed to `port`. Also returns the pipe with its log.
async fn start_with_pipe(port: u16) -> (Collector, pipe::Receiver) {
    let config = api_source_config(port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let collector = Collector::with(&config).runner(["sh", "-c", r#"exec "$@" 2>pipe"#, "sh"]).prepare();

    let path = collector.dir().join("pipe");
    assert!(Command::new("mkfifo").arg(&path).status().await.unwrap().success());
    let pipe = pipe::OpenOptions::new().open_receiver(path).unwrap();

    collector.restart().await;
    (collector, pipe)
}

/// Pushes 1 MB, which is more than a pipe holds.
async fn push(collector: &Collector, port: u16) {
    let body = format!("{}\n", "a".repeat(9_999)).repeat(100);
    collector.push(port, "/loki/api/v1/raw", &[], body.into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_pipe_blocks_neither_reload_nor_shutdown() {
    let port = free_port();
    let (collector, _pipe) = start_with_pipe(port).await;
    wait_until("dropped lines are counted", TIMEOUT, async || {
        push(&collector, port).await;
        let metrics = collector.get("/metrics").await.1;
        let mut counts = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("collector_logging_stderr_dropped_lines_total "));
        counts.next().unwrap() != "0"
    })
    .await;
    assert_eq!(collector.get("/-/reload").await.0, 200);
    collector.stop_cleanly().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn final_log_lines_reach_a_working_pipe() {
    let port = free_port();
    let (collector, mut pipe) = start_with_pipe(port).await;
    push(&collector, port).await;

    let mut log = String::new();
    let (read, ()) = tokio::join!(pipe.read_to_string(&mut log), collector.stop_cleanly());
    read.unwrap();
    assert!(log.contains("msg=listening") && log.contains("msg=stopped"));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_otlp_is_logged_with_its_sender_and_without_its_values() {
    let port = free_port();
    let collector = Collector::with(&format!(
        "otelcol.receiver.otlp \"in\" {{\nhttp {{ endpoint = \"127.0.0.1:{port}\" }}\n\
         output {{ traces = [otelcol.exporter.otlphttp.out.input] }}\n}}\notelcol.exporter.otlphttp \"out\" {{\nclient {{ endpoint = \"http://127.0.0.1:{}\" }}\n}}\n",
        free_port()
    )).experimental().start().await;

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
