//! Every source that acknowledges, and a request with a marker for each.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use harness::telemetry::{series, write_request};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// The number of listeners. `$0` and so on stand for their ports in [`CONFIG`].
pub const PORTS: usize = 12;

/// The `timeout` of the batch processor exceeds the time for which a request waits.
pub const CONFIG: &str = r#"
prometheus.receive_http "in" {
  http { listen_port = $0 }
  forward_to = [prometheus.remote_write.out.receiver]
}
loki.source.api "in" {
  http { listen_port = $1 }
  forward_to = [loki.process.all.receiver]
}
loki.source.heroku "in" {
  http { listen_port = $2 }
  labels     = {job = "heroku"}
  forward_to = [loki.write.out.receiver]
}
loki.source.awsfirehose "in" {
  http { listen_port = $3 }
  forward_to = [loki.process.all.receiver]
}
loki.source.gcplog "in" {
  push {
    http { listen_port = $4 }
    labels = {job = "gcp"}
  }
  forward_to = [otelcol.receiver.loki.bridge.receiver]
}
faro.receiver "in" {
  server {
    listen_port = $5
    rate_limiting { enabled = false }
  }
  output { logs = [loki.process.all.receiver] }
}
pyroscope.receive_http "in" {
  http { listen_port = $6 }
  forward_to = [pyroscope.write.out.receiver]
}
otelcol.receiver.otlp "in" {
  http { endpoint = "127.0.0.1:$7" }
  output {
    metrics = [otelcol.processor.batch.bridged.input]
    logs    = [otelcol.processor.batch.bridged.input]
    traces  = [otelcol.processor.batch.all.input]
  }
}
otelcol.receiver.zipkin "in" {
  endpoint = "127.0.0.1:$8"
  output { traces = [otelcol.processor.batch.all.input] }
}
otelcol.receiver.jaeger "in" {
  protocols {
    thrift_http { endpoint = "127.0.0.1:$9" }
  }
  output { traces = [otelcol.exporter.otlphttp.out.input] }
}
otelcol.receiver.influxdb "in" {
  endpoint = "127.0.0.1:$10"
  output { metrics = [otelcol.processor.batch.all.input] }
}
otelcol.receiver.fluentforward "in" {
  endpoint = "127.0.0.1:$11"
  output { logs = [otelcol.processor.batch.all.input] }
}

loki.process "all" {
  stage.cri { }
  stage.static_labels { values = {job = "shop"} }
  forward_to = [loki.write.out.receiver]
}
otelcol.receiver.loki "bridge" {
  output { logs = [otelcol.processor.batch.all.input] }
}
otelcol.processor.batch "all" {
  timeout = "5s"
  output {
    metrics = [otelcol.exporter.otlphttp.out.input]
    logs    = [otelcol.exporter.otlphttp.out.input]
    traces  = [otelcol.exporter.otlphttp.out.input]
  }
}
otelcol.processor.batch "bridged" {
  timeout = "5s"
  output {
    metrics = [otelcol.exporter.prometheus.bridge.input]
    logs    = [otelcol.exporter.loki.bridge.input]
  }
}
otelcol.exporter.prometheus "bridge" {
  forward_to = [prometheus.remote_write.out.receiver]
}
otelcol.exporter.loki "bridge" {
  forward_to = [loki.write.out.receiver]
}

prometheus.remote_write "out" {
  endpoint { url = "$BACKEND/snappy" }
}
loki.write "out" {
  endpoint {
    url                = "$BACKEND/snappy"
    max_backoff_period = "2s"
  }
}
pyroscope.write "out" {
  endpoint {
    url                = "$BACKEND"
    max_backoff_period = "2s"
  }
}
otelcol.exporter.otlphttp "out" {
  client {
    endpoint    = "$BACKEND"
    compression = "none"
  }
  retry_on_failure {
    initial_interval = "1s"
    max_interval     = "2s"
  }
}
"#;

pub struct Source {
    pub name: &'static str,
    /// The index of its port.
    port: usize,
    /// Empty for the Forward protocol.
    path: &'static str,
    content_type: &'static str,
    body: fn(&str) -> Vec<u8>,
}

const JSON: &str = "application/json";

const fn source(
    name: &'static str,
    port: usize,
    path: &'static str,
    content_type: &'static str,
    body: fn(&str) -> Vec<u8>,
) -> Source {
    Source { name, port, path, content_type, body }
}

pub const SOURCES: [Source; 15] = [
    source("remote write", 0, "/api/v1/metrics/write", "application/x-protobuf", |marker| {
        let mut series = series("pushed", 1);
        series[0].labels[1].value = marker.to_owned();
        write_request(series)
    }),
    source("Loki", 1, "/loki/api/v1/push", JSON, |marker| {
        let line = format!("2026-01-02T03:04:05Z stdout F {marker}");
        encode(&json!({"streams": [{"stream": {"app": "shop"}, "values": [["1", line]]}]}))
    }),
    source("Heroku", 2, "/heroku/api/v1/drain", "application/logplex-1", |marker| {
        let message = format!("<40>1 2026-01-02T03:04:05Z host app web.1 - {marker}");
        format!("{} {message}", message.len()).into_bytes()
    }),
    source("Firehose", 3, "/awsfirehose/api/v1/push", JSON, |marker| {
        encode(&json!({"records": [{"data": STANDARD.encode(marker)}]}))
    }),
    source("Pub/Sub", 4, "/gcp/api/v1/push", JSON, |marker| {
        let data = STANDARD.encode(encode(&json!({"textPayload": marker})));
        encode(&json!({"subscription": "logs", "message": {"messageId": "1", "data": data}}))
    }),
    source("Faro", 5, "/collect", JSON, |marker| encode(&json!({"logs": [{"message": marker}]}))),
    source("Pyroscope", 6, "/ingest?name=shop", "text/plain", |marker| marker.as_bytes().to_vec()),
    source("OTLP logs", 7, "/v1/logs", JSON, |marker| {
        encode(
            &json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"stringValue": marker}}]}]}]}),
        )
    }),
    source("OTLP spans", 7, "/v1/traces", JSON, |marker| {
        let span = json!({"traceId": "1".repeat(32), "spanId": "2".repeat(16), "name": marker});
        encode(&json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}))
    }),
    source("OTLP cumulative sums", 7, "/v1/metrics", JSON, |marker| otlp_sum(marker, 2)),
    source("OTLP deltas", 7, "/v1/metrics", JSON, |marker| otlp_sum(marker, 1)),
    source("Zipkin", 8, "/api/v2/spans", JSON, |marker| {
        encode(&json!([{"traceId": "1", "id": "2", "name": marker}]))
    }),
    source("Jaeger", 9, "/api/traces", "application/x-thrift", jaeger_batch),
    source("InfluxDB", 10, "/api/v2/write", "text/plain", |marker| {
        format!("cpu,marker={marker} value=1\n").into_bytes()
    }),
    source("Fluent Forward", 11, "", "", |marker| {
        let text = [&[0xda], &(marker.len() as u16).to_be_bytes()[..], marker.as_bytes()].concat();
        [b"\x94\xa1t\x01\x81\xa3log", &text[..], b"\x81\xa5chunk\xa1c"].concat()
    }),
];

fn encode(json: &serde_json::Value) -> Vec<u8> {
    json.to_string().into_bytes()
}

/// A resource without an instance, which a cluster forwards to the owner of its job.
fn otlp_sum(marker: &str, temporality: u8) -> Vec<u8> {
    let attributes = |key: &str, value: &str| json!([{"key": key, "value": {"stringValue": value}}]);
    let now = (loadtest::clock::now_ms() * 1_000_000).to_string();

    let point = json!({"attributes": attributes("marker", marker), "timeUnixNano": now, "asInt": "1"});
    let metric =
        json!({"name": "calls", "sum": {"aggregationTemporality": temporality, "dataPoints": [point]}});
    let resource = json!({"attributes": attributes("service.name", &format!("shop-{temporality}"))});
    encode(&json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [metric]}]}]}))
}

/// A batch with one span in the Thrift binary protocol.
fn jaeger_batch(marker: &str) -> Vec<u8> {
    let text = |field: u8, text: &str| {
        [&[11, 0, field], &(text.len() as u32).to_be_bytes()[..], text.as_bytes()].concat()
    };
    let id = |field: u8| [10, 0, field, 0, 0, 0, 0, 0, 0, 0, 1];

    let process = [&[12, 0, 1], &text(1, "shop")[..], &[0]].concat();
    [&process[..], &[15, 0, 2, 12, 0, 0, 0, 1], &id(1), &id(3), &text(5, marker), &[0, 0]].concat()
}

/// What a sender learns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    Acknowledged,
    /// Status 503, or a closed connection without the acknowledgment of a chunk.
    Rejected,
    /// The node is not running.
    None,
}

impl Source {
    pub async fn push(&self, client: &net::Client, ports: &[u16; PORTS], marker: &str) -> Reply {
        let (port, body) = (ports[self.port], (self.body)(marker));

        if self.path.is_empty() {
            let Ok(mut stream) = tokio::net::TcpStream::connect(("127.0.0.1", port)).await else {
                return Reply::None;
            };
            let exchange = async { stream.write_all(&body).await.and(stream.read_u8().await) };
            // The receiver stops reading while its queues are full.
            let response = tokio::time::timeout(std::time::Duration::from_secs(5), exchange).await;
            return if matches!(response, Ok(Ok(_))) { Reply::Acknowledged } else { Reply::Rejected };
        }

        let request = http::Request::post(format!("http://127.0.0.1:{port}{}", self.path))
            .header("content-type", self.content_type);
        match client
            .send(request.body(Bytes::from(body).into()).unwrap())
            .await
            .map(|response| response.status())
        {
            Ok(status) if status.is_success() => Reply::Acknowledged,
            Ok(status) => {
                assert_eq!(status, 503, "{} must get a status that it retries", self.name);
                Reply::Rejected
            }
            Err(_) => Reply::None,
        }
    }
}
