//! Tests of the arguments, and of what the queue keeps when a server is slow or resets the connection.

use std::ops::Range;

use component::Services;
use otlp::Telemetry;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::TEST_TIMEOUT;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;

/// More records than the buffers of a new connection hold.
const BACKLOG: u64 = 3000;

fn arguments(source: &str) -> Option<Arguments> {
    syntax::decode_str(source, &syntax::Scope::new()).ok()
}

/// Returns log records whose messages are their numbers, padded to 1 kB.
fn log_records(numbers: Range<u64>) -> Telemetry {
    let records: Vec<Value> = numbers
        .map(|number| format!("{number:01000}"))
        .map(|message| json!({"attributes": [{"key": "message", "value": {"stringValue": message}}]}))
        .collect();
    let logs = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]});

    let request = otlp::from_json(Kind::Logs, logs.to_string().as_bytes()).unwrap();
    Telemetry::validate(Kind::Logs, request.into()).unwrap()
}

/// Returns the numbers of the messages in `text`.
fn numbers(text: &str) -> Vec<u64> {
    text.lines().map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap()).collect()
}

/// Starts an exporter, and returns it with the listener of its server.
async fn start() -> (EndpointSpec<Otlp, QueuedTelemetry>, TcpListener, TempDir) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();

    // The buffer would otherwise grow until it holds a whole backlog.
    socket2::SockRef::from(&listener).set_recv_buffer_size(96 << 10).unwrap();

    let source = format!(
        "endpoint = \"127.0.0.1\"\nport = {port}\ntls {{ insecure = true }}
        sending_queue {{ num_consumers = 1 }}\nretry_on_failure {{ initial_interval = \"10ms\" }}"
    );
    let server = Syslog::endpoints(&arguments(&source).unwrap()).remove(0);

    let dir = tempfile::tempdir().unwrap();
    let setup = Setup::detached("otelcol.exporter.syslog.x", dir.path(), Services::default());
    let started = Syslog.start("logs", &server, dir.path(), &setup).unwrap();
    (started, listener, dir)
}

async fn accept(listener: &TcpListener) -> TcpStream {
    timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap().0
}

async fn read_message(stream: &mut BufReader<TcpStream>) -> u64 {
    let mut line = String::new();
    timeout(TEST_TIMEOUT, stream.read_line(&mut line)).await.unwrap().unwrap();
    numbers(&line)[0]
}

#[tokio::test]
async fn stop_keeps_the_records_that_are_not_written() {
    let (started, listener, _dir) = start().await;
    started.consumer.consume(log_records(0..BACKLOG));

    // The server freezes after a few batches.
    let mut stream = BufReader::new(accept(&listener).await);
    while read_message(&mut stream).await < 499 {}
    let drained = started.queue.delivery.shutdown(Duration::ZERO).await;

    // These share the connection, and would keep it open.
    drop((started.connection_check, started.queue.probe, started.queue.monitor));

    let mut buffered = String::new();
    timeout(TEST_TIMEOUT, stream.read_to_string(&mut buffered)).await.unwrap().unwrap();
    let received = 500 + buffered.matches('\n').count() as u64;
    assert!(received < BACKLOG || !cfg!(target_os = "linux"));

    let repeated = (received + drained.on_disk + drained.lost).checked_sub(BACKLOG).unwrap();
    assert!(repeated <= request::MAX_BATCH_BYTES as u64 / 1000, "{repeated}");
}

#[tokio::test]
async fn backlog_continues_with_a_whole_message_after_a_reset() {
    let (started, listener, _dir) = start().await;
    started.consumer.consume(log_records(0..BACKLOG));

    // Closing a socket with unread data resets it.
    accept(&listener).await.peek(&mut [0]).await.unwrap();

    let mut stream = BufReader::new(accept(&listener).await);
    let first = read_message(&mut stream).await;
    assert!(first < 500 || !cfg!(target_os = "linux"), "{first} messages are lost");

    for expected in first + 1..BACKLOG {
        assert_eq!(read_message(&mut stream).await, expected);
    }
}

#[test]
fn endpoint_is_a_host_without_a_port() {
    for (endpoint, expected) in [
        ("logs", Some("logs:514")),
        ("::1", Some("[::1]:514")),
        ("logs:514", None),
        ("tcp://logs", None),
        ("", None),
    ] {
        let address = arguments(&format!("endpoint = {endpoint:?}")).map(|arguments| arguments.address());
        assert_eq!(address.as_deref(), expected, "{endpoint}");
    }
}

#[test]
fn url_names_the_network() {
    let target = arguments("endpoint = \"logs\"\nnetwork = \"udp\"").unwrap().target().unwrap();
    assert_eq!(target.url.as_written(), "udp://logs:514");
}

#[test]
fn tls_uses_octet_counting_only_if_it_is_enabled() {
    for (settings, expected) in [
        ("port = 6514", Framing::Newline),
        ("port = 6514\nenable_octet_counting = true", Framing::OctetCounting),
    ] {
        let arguments = arguments(&format!("endpoint = \"logs\"\n{settings}")).unwrap();
        assert_eq!(arguments.framing(), expected, "{settings}");
    }
}
