//! Tests of the arguments, and of what the queue keeps while a server is slow or leaves connections open.

use std::ops::Range;

use component::Services;
use otlp::Telemetry;
use serde_json::{Value, json};
use sink::RunningDelivery as _;
use tempfile::TempDir;
use testkit::TEST_TIMEOUT;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;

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
async fn start() -> (StartedEndpoint<Syslog>, TcpListener, TempDir) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let source = format!(
        "endpoint = \"127.0.0.1\"\nport = {port}\ntls {{ insecure = true }}
        sending_queue {{ num_consumers = 1 }}\nretry_on_failure {{ initial_interval = \"10ms\" }}"
    );
    let server = Syslog::endpoints(&arguments(&source).unwrap()).remove(0);

    let dir = tempfile::tempdir().unwrap();
    let setup = Setup::detached("otelcol.exporter.syslog.x", dir.path(), Services::default());
    let started = Syslog { transfers: None }.start("logs", &server, dir.path(), &setup).unwrap();
    (started, listener, dir)
}

async fn accept(listener: &TcpListener) -> TcpStream {
    timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap().0
}

/// Reads a connection to its end and closes it. Returns the numbers of its messages.
async fn confirm(listener: &TcpListener) -> Vec<u64> {
    let mut text = String::new();
    accept(listener).await.read_to_string(&mut text).await.unwrap();
    numbers(&text)
}

async fn read_message(stream: &mut BufReader<TcpStream>) -> u64 {
    let mut line = String::new();
    timeout(TEST_TIMEOUT, stream.read_line(&mut line)).await.unwrap().unwrap();
    numbers(&line)[0]
}

#[tokio::test]
async fn stop_keeps_only_the_records_that_have_not_arrived() {
    const RECORDS: u64 = 2000;

    let (started, listener, _dir) = start().await;
    started.consumer.consume(log_records(0..RECORDS));

    // The server freezes after the first batch.
    let received = confirm(&listener).await.len() as u64;
    let _unread = accept(&listener).await;
    let drained = started.delivery.shutdown(Duration::ZERO).await;

    assert!(received > 0);
    assert_eq!(drained.on_disk + drained.lost, RECORDS - received);
}

#[tokio::test]
async fn records_for_a_server_that_never_closes_are_sent_at_once_and_stay_queued() {
    let (started, listener, _dir) = start().await;

    started.consumer.consume(log_records(0..1));
    let mut first = BufReader::new(accept(&listener).await);
    assert_eq!(read_message(&mut first).await, 0);

    started.consumer.consume(log_records(1..2));
    let mut shared = BufReader::new(accept(&listener).await);
    assert_eq!(read_message(&mut shared).await, 1);

    started.consumer.consume(log_records(2..3));
    assert_eq!(read_message(&mut shared).await, 2);

    let drained = started.delivery.shutdown(Duration::ZERO).await;
    assert_eq!(drained.on_disk + drained.lost, 3);
}

#[tokio::test]
async fn records_are_sent_again_if_a_server_that_is_frozen_from_the_start_is_killed() {
    let (started, listener, _dir) = start().await;

    let mut unread = Vec::new();
    for number in 0..2 {
        started.consumer.consume(log_records(number..number + 1));

        let stream = accept(&listener).await;
        stream.peek(&mut [0]).await.unwrap();
        unread.push(stream);
    }
    drop(unread);

    let mut received = Vec::new();
    while received.len() < 2 {
        received.extend(confirm(&listener).await);
    }
    received.sort_unstable();
    assert_eq!(received, [0, 1]);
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
