//! The writers of the matrix: how each is configured, how it receives data, and which metrics it has.

#![allow(clippy::unwrap_used)] // a test that cannot continue has failed

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use component::Receiver;
use model::flow::{Capacity, Consume as _, Downstream as _, Samples, Signal};
use model::logs::{Entry, Lines, Logs, TENANT};
use model::profiles::{Profile, Profiles};
use model::{Batch, LayoutBuilder, Receipt};
use otlp::{Kind, Origin, Otlp, Telemetry};
use syntax::Value;

use super::{INVALID_ITEMS, ITEMS_PER_PAYLOAD, tenant_of};
use crate::harness::poll_until;

/// Blocks that the blocks of all cases may refer to.
pub(super) const SHARED_BLOCKS: &str = r#"
otelcol.auth.headers "tenant" {
    header {
        key          = "X-Scope-OrgID"
        from_context = "tenant"
    }
}
"#;

/// Precedes the three-digit number of an item.
const MARKER: &str = "item_";
/// A stream without items. Those with items have the number of their tenant.
const OTHER_STREAM: usize = 3;
/// The time of the first payload, in milliseconds.
const TIME: i64 = 1_790_000_000_000;

/// A writer with one signal and transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// `prometheus.remote_write`.
    RemoteWrite,
    /// `loki.write`.
    Loki,
    /// `otelcol.exporter.otlphttp` with logs.
    OtlpHttpLogs,
    /// `otelcol.exporter.otlphttp` with metrics, which are ordered.
    OtlpHttpMetrics,
    /// `otelcol.exporter.otlp` with traces.
    OtlpGrpcTraces,
    /// `otelcol.exporter.loadbalancing` with traces and one backend.
    LoadBalancing,
    /// `pyroscope.write`.
    Pyroscope,
    /// `otelcol.exporter.awss3` with logs. It needs AWS credentials in the environment.
    S3Logs,
    /// `otelcol.exporter.kafka` with logs, and a topic for each tenant.
    KafkaLogs,
}

/// Whether a writer is flushed after it has received payloads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    Now,
    /// The writer holds the data until its own timer expires or it stops.
    Never,
}

pub(super) fn tenant_name(tenant: usize) -> String {
    format!("tenant{tenant}")
}

/// Returns the items in a decompressed request.
pub(super) fn items_in(body: &[u8]) -> Vec<usize> {
    let text = String::from_utf8_lossy(body);
    text.split(MARKER).skip(1).filter_map(|rest| rest.get(..3)?.parse().ok()).collect()
}

impl Writer {
    pub(super) const ALL: [Self; 9] = [
        Self::RemoteWrite,
        Self::Loki,
        Self::OtlpHttpLogs,
        Self::OtlpHttpMetrics,
        Self::OtlpGrpcTraces,
        Self::LoadBalancing,
        Self::Pyroscope,
        Self::S3Logs,
        Self::KafkaLogs,
    ];

    /// Returns the request timeout for a case whose receiver is unreachable.
    pub(super) const fn outage_timeout(self) -> &'static str {
        match self {
            // librdkafka reconnects by itself, and reports the failure only at the timeout.
            Self::KafkaLogs => "5s",
            _ => "10m",
        }
    }

    /// Returns the writer whose requests and responses this one uses.
    pub(super) const fn protocol(self) -> Self {
        match self {
            Self::LoadBalancing => Self::OtlpGrpcTraces,
            other => other,
        }
    }

    pub(super) const fn component(self) -> &'static str {
        match self {
            Self::RemoteWrite => "prometheus.remote_write",
            Self::Loki => "loki.write",
            Self::OtlpHttpLogs | Self::OtlpHttpMetrics => "otelcol.exporter.otlphttp",
            Self::OtlpGrpcTraces => "otelcol.exporter.otlp",
            Self::LoadBalancing => "otelcol.exporter.loadbalancing",
            Self::Pyroscope => "pyroscope.write",
            Self::S3Logs => "otelcol.exporter.awss3",
            Self::KafkaLogs => "otelcol.exporter.kafka",
        }
    }

    /// Returns the metrics of lost, unconfirmed and pending items.
    pub(super) const fn metrics(self) -> [&'static str; 3] {
        let lost = match self {
            Self::RemoteWrite => {
                return [
                    "prometheus_remote_storage_samples_failed_total",
                    "collector_remote_write_unconfirmed_samples_total",
                    "prometheus_remote_storage_samples_pending",
                ];
            }
            Self::Loki => "loki_write_dropped_entries_total",
            Self::OtlpHttpLogs | Self::S3Logs | Self::KafkaLogs => {
                "otelcol_exporter_send_failed_log_records_total"
            }
            Self::OtlpHttpMetrics => "otelcol_exporter_send_failed_metric_points_total",
            Self::OtlpGrpcTraces | Self::LoadBalancing => "otelcol_exporter_send_failed_spans_total",
            Self::Pyroscope => "pyroscope_write_dropped_profiles_total",
        };
        [lost, "collector_queue_unconfirmed_total", "collector_queue_pending"]
    }

    /// Returns a block with a short backoff, which waits for a flush so that payloads are merged.
    pub(super) fn block(self, label: &str, address: SocketAddr, timeout: &str) -> String {
        let endpoint = |extra_settings: &str| {
            format!(
                "endpoint {{\nurl = \"http://{address}\"\nremote_timeout = \"{timeout}\"\n{extra_settings}\n}}"
            )
        };
        let backoff = "min_backoff_period = \"10ms\"\nmax_backoff_period = \"40ms\"";
        let otlp = |timeout: &str, client: &str| {
            format!(
                "{timeout}\nclient {{\n{client}\ncompression = \"none\"\nauth = otelcol.auth.headers.tenant.handler\n}}
                retry_on_failure {{\ninitial_interval = \"10ms\"\nmax_interval = \"40ms\"\n}}
                sending_queue {{\nbatch {{ flush_timeout = \"500ms\" }}\n}}"
            )
        };
        let body = match self {
            Self::RemoteWrite => endpoint(
                "queue_config {\nmin_backoff = \"10ms\"\nmax_backoff = \"40ms\"\nmax_shards = 2\n}\nmetadata_config { send = false }",
            ),
            Self::Loki | Self::Pyroscope => endpoint(backoff),
            Self::S3Logs => format!(
                "timeout = \"{timeout}\"\ns3_uploader {{\nendpoint = \"http://{address}\"
                s3_bucket = \"b\"\ns3_prefix = \"p\"\nretry_max_backoff = \"100ms\"\n}}
                resource_attrs_to_s3 {{ s3_prefix = \"tenant\" }}
                sending_queue {{\nbatch {{ flush_timeout = \"500ms\" }}\n}}"
            ),
            Self::KafkaLogs => format!(
                "brokers = [\"{address}\"]\nprotocol_version = \"2.4.0\"\ntimeout = \"{timeout}\"
                topic_from_attribute = \"tenant\"
                retry_on_failure {{\ninitial_interval = \"10ms\"\nmax_interval = \"40ms\"\n}}
                sending_queue {{\nbatch {{ flush_timeout = \"500ms\" }}\n}}"
            ),
            Self::OtlpHttpLogs | Self::OtlpHttpMetrics => {
                otlp("", &format!("endpoint = \"http://{address}\"\ntimeout = \"{timeout}\""))
            }
            Self::OtlpGrpcTraces => otlp(
                &format!("timeout = \"{timeout}\""),
                &format!("endpoint = \"{address}\"\ntls {{ insecure = true }}"),
            ),
            Self::LoadBalancing => format!(
                "resolver {{\nstatic {{ hostnames = [\"{address}\"] }}\n}}
                protocol {{\notlp {{\ntimeout = \"{timeout}\"
                client {{\ncompression = \"none\"\nauth = otelcol.auth.headers.tenant.handler
                tls {{ insecure = true }}\n}}\n}}\n}}
                retry_on_failure {{\ninitial_interval = \"10ms\"\nmax_interval = \"40ms\"\n}}
                sending_queue {{\nbatch {{ flush_timeout = \"500ms\" }}\n}}"
            ),
        };
        format!("{} \"{label}\" {{\n{body}\n}}\n", self.component())
    }

    /// Returns whether the writer's block separates the tenants.
    pub(super) const fn has_tenants(self) -> bool {
        !matches!(self, Self::RemoteWrite | Self::Pyroscope)
    }

    /// Sends a row of another stream, which is no item of the matrix, for each tenant with an invalid item.
    pub(super) fn send_valid_rows(self, exports: &Value) -> Result<(), String> {
        let payloads = INVALID_ITEMS.into_iter().map(|item| Payload {
            stream: OTHER_STREAM,
            markers: vec!["valid".to_owned()],
            ..Payload::new(item / ITEMS_PER_PAYLOAD)
        });
        self.send_payloads(exports, payloads, Flush::Now)
    }

    /// Sends payloads to the receiver among `exports`, and flushes it.
    pub(super) fn send(self, exports: &Value, payloads: Range<usize>) -> Result<(), String> {
        self.send_payloads(exports, payloads.map(Payload::new), Flush::Now)
    }

    /// Like [`Writer::send`], for payloads of any size, and with an optional flush.
    pub(super) fn send_payloads(
        self,
        exports: &Value,
        payloads: impl Iterator<Item = Payload>,
        flush: Flush,
    ) -> Result<(), String> {
        match self {
            Self::LoadBalancing => {
                wait_for_backends(exports)?;
                self.protocol().send_payloads(exports, payloads, flush)
            }
            Self::RemoteWrite => send_to_receiver::<Samples>(exports, (), flush, |receiver| {
                payloads.for_each(|item| receiver.consume(item.samples()))
            }),
            Self::Loki => send_to_receiver::<Logs>(exports, (), flush, |receiver| {
                payloads.for_each(|item| item.send_lines(receiver))
            }),
            Self::Pyroscope => send_to_receiver::<Profiles>(exports, (), flush, |receiver| {
                payloads.flat_map(Payload::profiles).for_each(|item| receiver.consume(item))
            }),
            Self::OtlpHttpLogs
            | Self::OtlpHttpMetrics
            | Self::OtlpGrpcTraces
            | Self::S3Logs
            | Self::KafkaLogs => {
                let kind = match self {
                    Self::OtlpHttpLogs | Self::S3Logs | Self::KafkaLogs => Kind::Logs,
                    Self::OtlpHttpMetrics => Kind::Metrics,
                    _ => Kind::Traces,
                };
                send_to_receiver::<Otlp>(exports, kind, flush, |receiver| {
                    payloads.for_each(|item| receiver.consume(item.telemetry(kind)))
                })
            }
        }
    }
}

/// Waits like a source, because the load balancer has no capacity until it has resolved its backends.
fn wait_for_backends(exports: &Value) -> Result<(), String> {
    let mut is_ready = false;
    send_to_receiver::<Otlp>(exports, Kind::Traces, Flush::Now, |receiver| {
        let has_capacity = || (receiver.capacity(Kind::Traces) == Capacity::Available).then_some(());
        is_ready = poll_until(testkit::TEST_TIMEOUT, has_capacity).is_some();
    })?;

    if is_ready { Ok(()) } else { Err("the exporter has no capacity".to_owned()) }
}

/// Calls `send` with the receiver among `exports`.
pub(super) fn send_to_receiver<S: Signal>(
    exports: &Value,
    kind: S::Kind,
    flush: Flush,
    send: impl FnOnce(&Receiver<S>),
) -> Result<(), String> {
    let mut exported_receiver = None;
    crate::for_each_value(exports, &mut |value| {
        exported_receiver = exported_receiver.take().or_else(|| value.downcast::<Receiver<S>>())
    });
    let receiver = exported_receiver.ok_or("the component exports no receiver")?;

    send(&receiver);
    if flush == Flush::Now {
        receiver.flush_all(kind);
    }
    Ok(())
}

/// The items of one original request.
pub(super) struct Payload {
    tenant: usize,
    stream: usize,
    time: i64,
    markers: Vec<String>,
}

impl Payload {
    pub fn new(number: usize) -> Self {
        let items = (number * ITEMS_PER_PAYLOAD..).take(ITEMS_PER_PAYLOAD);
        let markers = items.map(|item| format!("{MARKER}{item:03}")).collect();
        Self { tenant: tenant_of(number), stream: tenant_of(number), time: TIME + number as i64, markers }
    }

    /// Extends each item to `bytes` with hexadecimal digits, which Snappy cannot compress.
    pub fn padded(mut self, bytes: usize) -> Self {
        for marker in &mut self.markers {
            let mut hasher = DefaultHasher::new();
            marker.hash(&mut hasher);
            marker.push('_');
            while marker.len() < bytes {
                hasher.write_u8(0);
                marker.push_str(&format!("{:016x}", hasher.finish()));
            }
        }
        self
    }

    fn samples(self) -> Batch {
        let mut layout = LayoutBuilder::default();
        self.markers.iter().for_each(|name| layout.push([("__name__", name.as_str())].into_iter()).unwrap());
        Batch::new(self.stream as u64, Arc::new(layout.finish()), self.time, vec![1.0; self.markers.len()])
    }

    fn send_lines(self, receiver: &Receiver<Logs>) {
        let time = self.time * 1_000_000;
        let entries: Vec<_> =
            self.markers.iter().map(|line| Entry { time, line, stream: 0, metadata: 0 }).collect();
        let streams = [[("app", &*self.stream.to_string()), (TENANT, &*tenant_name(self.tenant))]
            .into_iter()
            .collect()];
        receiver.consume(Lines {
            entries: &entries,
            streams: &streams,
            metadata: &[],
            receipt: &Receipt::default(),
        });
    }

    fn profiles(self) -> impl Iterator<Item = Profile> {
        let service = tenant_name(self.stream);
        self.markers.into_iter().map(move |marker| Profile {
            time: self.time,
            labels: [("__name__", "cpu"), ("service_name", &*service)].into_iter().collect(),
            body: marker.into(),
            ..Profile::default()
        })
    }

    pub fn telemetry(self, kind: Kind) -> Telemetry {
        let (plural, list, item) = match kind {
            Kind::Logs => {
                ("Logs", "logRecords", r#"{"attributes":[{"key":"message","value":{"stringValue":"%"}}]}"#)
            }
            Kind::Metrics => ("Metrics", "metrics", r#"{"name":"%","gauge":{"dataPoints":[{"asInt":"1"}]}}"#),
            Kind::Traces => ("Spans", "spans", r#"{"name":"%"}"#),
        };
        let items = self.markers.iter().map(|marker| item.replace('%', marker)).collect::<Vec<_>>().join(",");
        let tenant = tenant_name(self.tenant);
        let attributes = [("tenant", &tenant), ("stream", &self.stream.to_string())]
            .map(|(key, value)| format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#));
        let resource = format!(r#"{{"attributes":[{}]}}"#, attributes.join(","));
        let json = format!(
            r#"{{"resource{plural}":[{{"resource":{resource},"scope{plural}":[{{"{list}":[{items}]}}]}}]}}"#
        );
        let origin = Origin { headers: vec![("tenant".into(), tenant.into())], ..Origin::default() };
        let bytes = otlp::from_json(kind, json.as_bytes()).unwrap();
        Telemetry::validate(kind, bytes.into())
            .unwrap()
            .with_origin_and_receipt(Some(Arc::new(origin)), &Receipt::default())
    }
}
