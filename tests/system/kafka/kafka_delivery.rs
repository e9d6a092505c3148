//! At-least-once delivery through three real Kafka brokers, from `otelcol.exporter.kafka` to
//! `otelcol.receiver.kafka` and `loki.source.kafka`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use harness::{Collector, TIMEOUT, free_port, metrics, send, wait_until};
use http::StatusCode;
use loadtest::local_cluster::metric_sum;
use parking_lot::Mutex;
use serde_json::json;
use testkit::kafka::Cluster;

const RECORDS_PER_REQUEST: usize = 10;

const PRODUCER: &str = r#"
otelcol.receiver.otlp "in" {
    http { endpoint = "127.0.0.1:INPUT" }
    output { logs = [otelcol.exporter.kafka.out.input] }
}
otelcol.exporter.kafka "out" {
    brokers = ["BROKER"]
    protocol_version = "2.4.0"
    logs { encoding = "otlp_json" }
    record_partitioner { round_robin = true }
    producer {
        required_acks = -1
        compression = "zstd"
    }
    retry_on_failure {
        initial_interval = "200ms"
        max_interval = "1s"
    }
}
"#;

const CONSUMER: &str = r#"
otelcol.receiver.kafka "in" {
    brokers = ["BROKER"]
    protocol_version = "2.4.0"
    initial_offset = "earliest"
    session_timeout = "6s"
    heartbeat_interval = "500ms"
    logs { encoding = "otlp_json" }
    autocommit { enable = false }
    output { logs = [otelcol.exporter.otlphttp.out0.input] }
}
loki.source.kafka "in" {
    brokers = ["BROKER"]
    topics = ["^otlp_l"]
    assignor = "sticky"
    labels = {job = "kafka"}
    forward_to = [otelcol.receiver.loki.in.receiver]
}
otelcol.receiver.loki "in" {
    output { logs = [otelcol.exporter.otlphttp.out1.input] }
}
"#;

const ROUTER: &str = r#"
otelcol.receiver.otlp "in" {
    http { endpoint = "127.0.0.1:INPUT" }
    output { logs = [otelcol.exporter.kafka.out.input] }
}
otelcol.exporter.kafka "out" {
    brokers = ["BROKER"]
    protocol_version = "2.4.0"
    topic_from_attribute = "topic"
    logs { encoding = "raw" }
    producer { allow_auto_topic_creation = false }
    retry_on_failure {
        initial_interval = "200ms"
        max_interval = "1s"
    }
}
"#;

/// The record numbers that arrived through each of the two pipelines.
#[derive(Default)]
struct Sink {
    received: [Mutex<BTreeSet<usize>>; 2],
    is_down: AtomicBool,
    rejected: AtomicUsize,
}

async fn receive(State(sink): State<Arc<Sink>>, Path(pipeline): Path<usize>, body: String) -> StatusCode {
    if sink.is_down.load(Ordering::Relaxed) {
        sink.rejected.fetch_add(1, Ordering::Relaxed);
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    let numbers = body.split("record-").skip(1).map(|rest| rest[..6].parse::<usize>().unwrap());
    sink.received[pipeline].lock().extend(numbers);
    StatusCode::OK
}

async fn has_consumed(consumer: &Collector) -> bool {
    metric_sum(&metrics(consumer).await, "otelcol_kafka_receiver_records_total").is_some_and(|sum| sum > 0.0)
}

/// The cases share one cluster, so they are one test. The client's own tests cover further faults.
#[tokio::test]
async fn kafka_delivers_through_bad_messages_and_failures() {
    let Some(cluster) = Cluster::start() else { return };

    bad_messages_cost_only_themselves(&cluster).await;
    nothing_is_lost_through_rebalance_sigkill_and_broker_restart(&cluster).await;
}

async fn bad_messages_cost_only_themselves(cluster: &Cluster) {
    cluster.run("create limited 1,2,3 max.message.bytes=100000");
    cluster.run("create good 1,2,3");

    let input = free_port();
    let config = ROUTER.replace("BROKER", cluster.address()).replace("INPUT", &input.to_string());
    let router = Collector::with(&config).start().await;
    let until_counted = async |outcome: &str, expected: f64| {
        let name = format!("otelcol_exporter_{outcome}_log_records_total");
        let is_reached = async || metric_sum(&metrics(&router).await, &name) == Some(expected);
        wait_until(&format!("{name} is {expected}"), TIMEOUT, is_reached).await;
    };

    // The broker rejects the batch of the oversized line, and stores the other batches of the request.
    let mut lines = vec!["tea".repeat(100); 3000];
    lines[1500] = "x".repeat(200_000);
    send_lines(input, lines.iter().map(|line| ("limited", line.as_str()))).await;
    until_counted("sent", 2999.0).await;
    until_counted("send_failed", 1.0).await;
    assert_eq!(cluster.run("count limited"), "2999");

    // The records of missing topics wait in their own queues until the topics exist.
    for number in 0..20 {
        let missing = format!("missing-{}", number % 5);
        send_lines(input, [("good", "tea"), (missing.as_str(), "tea"), ("good", "tea")].into_iter()).await;
    }
    until_counted("sent", 2999.0 + 40.0).await;
    cluster.run("create missing-0 2");
    until_counted("sent", 2999.0 + 44.0).await;
    assert_eq!([cluster.run("count good"), cluster.run("count missing-0")], ["40", "4"]);
}

/// Sends one request with pairs of a topic and a line.
async fn send_lines(port: u16, lines: impl Iterator<Item = (&str, &str)>) {
    let resources = lines.map(|(topic, line)| {
        json!({
            "resource": { "attributes": [{ "key": "topic", "value": { "stringValue": topic } }] },
            "scopeLogs": [{ "logRecords": [{ "body": { "stringValue": line } }] }],
        })
    });

    let body = json!({ "resourceLogs": resources.collect::<Vec<_>>() });
    send("POST", &format!("http://127.0.0.1:{port}/v1/logs"), &[("content-type", "application/json")], body)
        .await;
}

async fn nothing_is_lost_through_rebalance_sigkill_and_broker_restart(cluster: &Cluster) {
    cluster.run("create otlp_logs 1,2,3,2");
    let broker = cluster.address();

    let input = free_port();

    let sink = Arc::new(Sink::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sink_address = listener.local_addr().unwrap();
    let router = Router::new().route("/{pipeline}/v1/logs", post(receive)).with_state(Arc::clone(&sink));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let mut consumer = CONSUMER.replace("BROKER", broker);
    for pipeline in 0..2 {
        consumer.push_str(&format!(
            "otelcol.exporter.otlphttp \"out{pipeline}\" {{\nencoding = \"json\"\n\
             client {{\nendpoint = \"http://{sink_address}/{pipeline}\"\ncompression = \"none\"\n}}\n\
             retry_on_failure {{\ninitial_interval = \"200ms\"\nmax_interval = \"500ms\"\n}}\n}}\n"
        ));
    }
    let producer = PRODUCER.replace("BROKER", broker).replace("INPUT", &input.to_string());
    let _producer = Collector::with(&producer).start().await;
    let first = Collector::with(&consumer).start().await;
    let second = Collector::with(&consumer).prepare();

    // Records are produced continuously, so that every fault interrupts traffic.
    let (produced, is_finished) = (AtomicUsize::new(0), AtomicBool::new(false));
    let load = produce(input, &produced, &is_finished);
    let faults = async {
        let counts = || sink.received.each_ref().map(|received| received.lock().len());
        wait_until("both pipelines deliver", TIMEOUT, async || counts().iter().all(|count| *count > 0)).await;

        second.restart().await;
        wait_until("the second consumer owns a partition", TIMEOUT, async || has_consumed(&second).await)
            .await;

        // The outage leaves undelivered records in the memory of the killed consumer.
        sink.is_down.store(true, Ordering::Relaxed);
        wait_until("exports fail", TIMEOUT, async || sink.rejected.load(Ordering::Relaxed) >= 12).await;
        first.kill().await;
        sink.is_down.store(false, Ordering::Relaxed);
        first.restart().await;

        cluster.run("signal 2 TERM");
        let before_restart = produced.load(Ordering::Relaxed);
        wait_until("records are produced during the outage", TIMEOUT, async || {
            produced.load(Ordering::Relaxed) > before_restart + 5 * RECORDS_PER_REQUEST
        })
        .await;
        cluster.run("restart 2");
        is_finished.store(true, Ordering::Relaxed);
    };
    tokio::join!(load, faults);
    let total = produced.load(Ordering::Relaxed);
    for (received, name) in sink.received.iter().zip(["otelcol.receiver.kafka", "loki.source.kafka"]) {
        let description = format!("all {total} records arrive through {name}");
        wait_until(&description, TIMEOUT, async || received.lock().len() == total).await;
    }
}

/// Sends numbered log records to the producer until `is_finished` is set.
async fn produce(port: u16, produced: &AtomicUsize, is_finished: &AtomicBool) {
    let url = format!("http://127.0.0.1:{port}/v1/logs");
    while !is_finished.load(Ordering::Relaxed) {
        let first = produced.fetch_add(RECORDS_PER_REQUEST, Ordering::Relaxed);
        let records: Vec<_> = (first..first + RECORDS_PER_REQUEST)
            .map(|number| json!({ "body": { "stringValue": format!("record-{number:06}") } }))
            .collect();
        let body = json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": records }] }] });
        send("POST", &url, &[("content-type", "application/json")], body).await;
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}
