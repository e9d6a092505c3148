//! At-least-once delivery through a real Kafka broker, from `otelcol.exporter.kafka` to
//! `otelcol.receiver.kafka` and `loki.source.kafka`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use http::StatusCode;
use loadtest::local_cluster::metric_sum;
use loadtest::process::Signal;
use parking_lot::Mutex;
use serde_json::json;
use tokio::process::Command;

use super::data_stores::JAVA;
use super::{TestEnv, send};
use crate::support::{TIMEOUT, collector, free_port, get, wait_until};

const RECORDS_PER_REQUEST: usize = 10;
/// The exit status with which a server script reports a missing program.
const UNAVAILABLE: i32 = 77;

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

/// Starts a collector and returns its metrics URL. Collectors with the same `storage` share their queues.
async fn start_collector(env: &mut TestEnv, name: &str, storage: &str, config: &str) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(collector());
    command.arg("run").arg(format!("--server.http.listen-addr={address}"));
    command.arg(format!("--storage.path={}", env.path(storage)));
    command.arg(env.write(&format!("{name}.alloy"), config));
    env.start(name, command).wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    format!("http://{address}/metrics")
}

async fn has_consumed(metrics_url: &str) -> bool {
    metric_sum(&get(metrics_url).await.1, "otelcol_kafka_receiver_records_total").is_some_and(|sum| sum > 0.0)
}

#[tokio::test]
async fn kafka_loses_nothing_through_rebalance_sigkill_and_broker_restart() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/servers/kafka");
    let installed = Command::new("bash").args([script, "--install"]).output().await.unwrap();
    if installed.status.code() == Some(UNAVAILABLE) {
        let stderr = String::from_utf8_lossy(&installed.stderr);
        return testkit::outcome::missing_prerequisite(stderr.lines().last().unwrap_or_default());
    }
    assert!(installed.status.success(), "{installed:?}");
    let installed = String::from_utf8(installed.stdout).unwrap();
    let java = format!("{JAVA} -cp {}/jars/*", installed.lines().last().unwrap());

    let (mut env, port, controller, input) = (TestEnv::new(), free_port(), free_port(), free_port());
    let broker = format!("127.0.0.1:{port}");
    let settings = format!(
        "process.roles=broker,controller node.id=1 controller.quorum.voters=1@127.0.0.1:{controller} \
         listeners=PLAINTEXT://{broker},CONTROLLER://127.0.0.1:{controller} num.partitions=4 \
         controller.listener.names=CONTROLLER log.dirs=topics log.cleaner.enable=false \
         offsets.topic.replication.factor=1 offsets.topic.num.partitions=1 group.initial.rebalance.delay.ms=0"
    );
    let file = env.write("kafka.properties", &settings.replace(' ', "\n"));
    let format = format!("{java} kafka.tools.StorageTool format -t c2hvcC1vZi10ZWEtMDAwMQ -c {file}");
    let formatted = env.external_command(&format).output().await.unwrap();
    assert!(formatted.status.success(), "{formatted:?}");
    let run_broker = format!("{java} kafka.Kafka {file}");
    env.start("broker", env.external_command(&run_broker));

    let sink = Arc::new(Sink::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sink_address = listener.local_addr().unwrap();
    let router = Router::new().route("/{pipeline}/v1/logs", post(receive)).with_state(Arc::clone(&sink));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let mut consumer = CONSUMER.replace("BROKER", &broker);
    for pipeline in 0..2 {
        consumer.push_str(&format!(
            "otelcol.exporter.otlphttp \"out{pipeline}\" {{\nencoding = \"json\"\n\
             client {{\nendpoint = \"http://{sink_address}/{pipeline}\"\ncompression = \"none\"\n}}\n\
             retry_on_failure {{\ninitial_interval = \"200ms\"\nmax_interval = \"500ms\"\n}}\n}}\n"
        ));
    }
    let producer = PRODUCER.replace("BROKER", &broker).replace("INPUT", &input.to_string());
    start_collector(&mut env, "producer", "producer", &producer).await;
    start_collector(&mut env, "first", "first", &consumer).await;

    // Records are produced continuously, so that every fault interrupts traffic.
    let (produced, is_finished) = (AtomicUsize::new(0), AtomicBool::new(false));
    let load = produce(input, &produced, &is_finished);
    let faults = async {
        let counts = || sink.received.each_ref().map(|received| received.lock().len());
        wait_until("both pipelines deliver", TIMEOUT, async || counts().iter().all(|count| *count > 0)).await;

        let second = start_collector(&mut env, "second", "second", &consumer).await;
        wait_until("the second consumer owns a partition", TIMEOUT, async || has_consumed(&second).await)
            .await;

        // The outage leaves undelivered records in the memory of the killed consumer.
        sink.is_down.store(true, Ordering::Relaxed);
        wait_until("exports fail", TIMEOUT, async || sink.rejected.load(Ordering::Relaxed) >= 12).await;
        env.process("first").signal(Signal::Kill);
        env.process("first").exited().await;
        sink.is_down.store(false, Ordering::Relaxed);
        start_collector(&mut env, "restarted", "first", &consumer).await;

        env.process("broker").stop(TIMEOUT).await.unwrap();
        env.start("restarted-broker", env.external_command(&run_broker));
        let before_restart = produced.load(Ordering::Relaxed);
        wait_until("records are produced during the outage", TIMEOUT, async || {
            produced.load(Ordering::Relaxed) > before_restart + 5 * RECORDS_PER_REQUEST
        })
        .await;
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
