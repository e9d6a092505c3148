//! Decompresses a request of any protocol, counts its items, and removes some of them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Read as _;

use bytes::Bytes;
use loadtest::logs::push::PushRequest;
use loadtest::receiver::{MAX_REQUEST_BYTES, WriteRejection, decompress, wire};
use otlp::{Attributes, Entry, Kind, Level, MetricKind, Telemetry, Temporality};
use prost::Message as _;
use proto::prometheus::WriteRequest;

use crate::reference::Protocol;

const NANOS_PER_MILLISECOND: u64 = 1_000_000;

/// What a backend validates of a sample, data point, log record or span.
#[derive(Debug, Default)]
pub(super) struct Item {
    /// The metric name, or empty.
    pub name: String,
    /// The attributes of the OTLP resource.
    pub resource: Vec<(String, String)>,
    /// The labels, or the item's own attributes.
    pub labels: Vec<(String, String)>,
    pub time_ns: u64,
    /// The start time, if the item is a cumulative counter or histogram of OTLP.
    pub cumulative_since_ns: Option<u64>,
}

/// A hash of the name, the resource and the labels of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SeriesId(u64);

impl Item {
    pub fn series(&self) -> SeriesId {
        let mut hasher = DefaultHasher::new();
        (&self.name, &self.resource, &self.labels).hash(&mut hasher);
        SeriesId(hasher.finish())
    }

    fn of_entry(entry: &Entry<'_>) -> Self {
        let pairs = |attributes: Attributes<'_, '_>| {
            let pairs = attributes.to_vec().into_iter();
            pairs.map(|(key, value)| (key.into_owned(), value.to_text().into_owned())).collect()
        };
        let mut item = Self {
            resource: pairs(entry.resource.attributes()),
            labels: pairs(entry.attributes()),
            ..Self::default()
        };

        if entry.kind == Kind::Metrics {
            let only_grows = entry.data.kind() != MetricKind::Sum || entry.data.is_monotonic();
            let is_cumulative = only_grows && entry.data.temporality() == Temporality::CUMULATIVE;

            item.name = entry.metric.name().into_owned();
            item.time_ns = entry.point.time();
            item.cumulative_since_ns = is_cumulative.then(|| entry.point.start_time());
        }
        item
    }
}

/// Decompresses a body. Only the encodings that every backend of a protocol supports are accepted.
pub(super) fn decode(protocol: Protocol, encoding: &str, body: &[u8]) -> Result<Vec<u8>, String> {
    let mut decoded = Vec::new();

    match (protocol, encoding) {
        (Protocol::Otlp(_), "") => decoded.extend_from_slice(body),
        (Protocol::Otlp(_), "gzip") => {
            let mut reader = flate2::read::GzDecoder::new(body).take(MAX_REQUEST_BYTES as u64);
            reader.read_to_end(&mut decoded).map_err(|error| format!("corrupt gzip stream: {error}"))?;
        }
        (Protocol::RemoteWrite, "snappy") | (Protocol::LokiPush, "snappy" | "") => {
            let len = decompress(body, &mut decoded)?;
            decoded.truncate(len);
        }
        _ => return Err(format!("unsupported content encoding {encoding:?}")),
    }
    Ok(decoded)
}

/// Returns the number of items in a decompressed request.
pub(super) fn count(protocol: Protocol, request: &[u8]) -> Result<u64, WriteRejection> {
    match protocol {
        Protocol::RemoteWrite => Ok(wire::count(request).map(|counts| counts.samples + counts.histograms)?),
        Protocol::LokiPush => {
            let request =
                PushRequest::decode(request).map_err(|_| WriteRejection::Lines("invalid protobuf"))?;
            Ok(request.streams.iter().map(|stream| stream.entries.len() as u64).sum())
        }
        Protocol::Otlp(kind) => Ok(telemetry(kind, request)?.items() as u64),
    }
}

/// Returns a request with the items that `keep` accepts. Loki's entries and native histograms are all kept.
pub(super) fn retain(
    protocol: Protocol,
    request: &[u8],
    mut keep: impl FnMut(&Item) -> bool,
) -> Result<Vec<u8>, WriteRejection> {
    match protocol {
        Protocol::RemoteWrite => retain_samples(request, keep),
        Protocol::LokiPush => Ok(request.to_vec()),
        Protocol::Otlp(kind) => {
            let kept =
                telemetry(kind, request)?.rewrite(Level::Item, &mut |entry| keep(&Item::of_entry(entry)));
            Ok(kept.parts().iter().flat_map(|part| part.bytes.iter().copied()).collect())
        }
    }
}

fn retain_samples(request: &[u8], mut keep: impl FnMut(&Item) -> bool) -> Result<Vec<u8>, WriteRejection> {
    let mut request =
        WriteRequest::decode(request).map_err(|error| WriteRejection::Samples(error.to_string()))?;

    for series in &mut request.timeseries {
        let name = series.labels.iter().find(|label| label.name == "__name__");
        let mut item = Item {
            name: name.map(|label| label.value.clone()).unwrap_or_default(),
            labels: series.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect(),
            ..Item::default()
        };

        series.samples.retain(|sample| {
            item.time_ns = sample.timestamp.unsigned_abs().saturating_mul(NANOS_PER_MILLISECOND);
            keep(&item)
        });
    }

    request.timeseries.retain(|series| !series.samples.is_empty() || !series.histograms.is_empty());
    Ok(request.encode_to_vec())
}

fn telemetry(kind: Kind, request: &[u8]) -> Result<Telemetry, WriteRejection> {
    Telemetry::validate(kind, Bytes::copy_from_slice(request)).map_err(|error| WriteRejection::Otlp(error.0))
}
