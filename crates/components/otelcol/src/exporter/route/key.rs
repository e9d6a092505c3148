//! Routing keys for the hash ring.
//!
//! The keys are byte-for-byte identical to those of the OpenTelemetry Collector 0.158
//! (`exporter/loadbalancingexporter/*_exporter.go`, `internal/exp/metrics/identity`,
//! `pkg/pdatautil/hash.go`).

use std::borrow::Cow;

use otlp::{Attributes, Entry, Kind, Level, MetricKind, Value};
use xxhash_rust::xxh64::xxh64;

use super::attributes::attribute_key;
use crate::processor::consistent::{SamplingState, trace_randomness};

syntax::text_enum! {
    /// Determines which items are routed to the same backend.
    pub enum RoutingKey {
        /// Routes spans and logs by trace ID, and metrics by service name.
        TraceId = "traceID",
        /// Routes by service name.
        Service = "service",
        /// Routes by resource attributes.
        Resource = "resource",
        /// Routes metrics by name.
        Metric = "metric",
        /// Routes data points by series identity.
        StreamId = "streamID",
        /// Routes by the values of `routing_attributes`.
        Attributes = "attributes",
        /// Routes spans by the `rv` of their trace state, or else by trace ID. Other signals are routed as
        /// with `traceID`.
        Randomness = "randomness",
    }
}

/// A routing key and its parameters.
#[derive(Clone, Debug)]
pub struct Routing {
    /// The kind of key.
    pub key: RoutingKey,
    /// The names that [`RoutingKey::Attributes`] reads.
    pub attributes: Vec<String>,
}

impl From<RoutingKey> for Routing {
    fn from(key: RoutingKey) -> Self {
        Self { key, attributes: Vec::new() }
    }
}

impl Routing {
    /// Returns the level at which keys are computed for this signal.
    pub(super) fn level(&self, kind: Kind) -> Level {
        match (self.key, kind) {
            (RoutingKey::Attributes, _)
            | (RoutingKey::TraceId | RoutingKey::Randomness, Kind::Traces | Kind::Logs)
            | (RoutingKey::StreamId, Kind::Metrics) => Level::Item,
            (RoutingKey::Metric, Kind::Metrics) => Level::Metric,
            _ => Level::Resource,
        }
    }

    /// Returns the key of an entry at that level.
    pub(super) fn key_for<'a>(&self, entry: &Entry<'a>) -> Cow<'a, [u8]> {
        let service = || entry.resource.attributes().get("service.name").unwrap_or_default();
        let text = match (self.key, entry.kind) {
            (RoutingKey::TraceId, Kind::Traces) => return entry.span.trace_id(),
            (RoutingKey::Metric, Kind::Metrics) => match entry.metric.name() {
                Cow::Borrowed(name) => return name.as_bytes().into(),
                Cow::Owned(name) => name,
            },
            (RoutingKey::Attributes, _) => attribute_key(entry, &self.attributes),
            (RoutingKey::Randomness, Kind::Traces) => format!("{:014x}", span_randomness(entry)),
            (RoutingKey::TraceId | RoutingKey::Randomness, Kind::Logs) => match entry.record.trace_id() {
                // Logs without a trace ID are distributed randomly.
                trace if trace.iter().all(|byte| *byte == 0) => rand::random::<u64>().to_string(),
                trace => otlp::id(&trace),
            },
            (RoutingKey::Resource, _) => {
                format!("resource/{:x}", fnv(&[&digest(entry.resource.attributes())]))
            }
            (RoutingKey::StreamId, Kind::Metrics) => format!("stream/{:x}", stream_hash(entry)),
            (_, Kind::Traces) => format!("service.name={}|", service().to_text()),
            _ => service().as_text().unwrap_or_default().to_owned(),
        };
        text.into_bytes().into()
    }
}

fn span_randomness(entry: &Entry<'_>) -> u64 {
    let explicit =
        SamplingState::from_trace_state(&entry.span.trace_state()).and_then(|state| state.randomness);

    explicit.or_else(|| trace_randomness(&entry.span.trace_id())).unwrap_or(0)
}

/// Hashes the identity of a data point's series.
fn stream_hash(entry: &Entry<'_>) -> u64 {
    let temporality = i32::from(entry.data.temporality()) as u8;
    // The type as numbered by `pmetric.MetricType`, the monotonic flag and the temporality.
    let type_bytes = match entry.data.kind() {
        MetricKind::Gauge => [1, 0, 0],
        MetricKind::Sum => [2, u8::from(entry.data.is_monotonic()), temporality],
        MetricKind::Histogram => [3, 1, temporality],
        MetricKind::Exponential => [4, 1, temporality],
        MetricKind::Summary => [5, 0, 0],
    };
    fnv(&[
        &digest(entry.resource.attributes()),
        entry.scope.name().as_bytes(),
        entry.scope.version().as_bytes(),
        &digest(entry.scope.attributes()),
        entry.metric.name().as_bytes(),
        entry.metric.unit().as_bytes(),
        &type_bytes,
        &digest(entry.point.attributes()),
    ])
}

/// 64-bit FNV-1a, as in Go's `hash/fnv`.
fn fnv(parts: &[&[u8]]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    parts.iter().copied().flatten().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Hashes attributes independently of their order.
pub(in crate::exporter) fn digest(attributes: Attributes<'_, '_>) -> [u8; 16] {
    let mut bytes = Vec::new();
    write_map(attributes.to_vec(), &mut bytes);
    if bytes.is_empty() {
        return [0; 16];
    }
    let low = xxh64(&bytes, 0);
    bytes.push(0xf3);
    (u128::from(xxh64(&bytes, 0)) << 64 | u128::from(low)).to_le_bytes()
}

fn write_map(mut pairs: Vec<(Cow<'_, str>, Value<'_>)>, out: &mut Vec<u8>) {
    pairs.sort_by(|(left, _), (right, _)| left.cmp(right));
    for (name, value) in pairs {
        out.push(0xf4);
        out.extend_from_slice(name.as_bytes());
        write_value(value, out);
    }
}

fn write_value(value: Value<'_>, out: &mut Vec<u8>) {
    let mut put = |type_tag: u8, bytes: &[u8]| {
        out.push(type_tag);
        out.extend_from_slice(bytes);
    };
    match value {
        Value::Empty => put(0xf5, &[]),
        Value::Bytes(bytes) => put(0xf6, &bytes),
        Value::Text(text) => put(0xf7, text.as_bytes()),
        Value::Bool(true) => put(0xf8, &[]),
        Value::Bool(false) => put(0xf9, &[]),
        Value::Int(number) => put(0xfa, &number.to_le_bytes()),
        Value::Double(number) => put(0xfb, &number.to_le_bytes()),
        Value::Map(pairs) => {
            out.push(0xfc);
            write_map(pairs, out);
            out.push(0xfd);
        }
        Value::List(values) => {
            out.push(0xfe);
            values.into_iter().for_each(|value| write_value(value, out));
            out.push(0xff);
        }
    }
}
