//! Finds the fleet's items in the requests of each protocol.

use bytes::Bytes;
use loadtest::logs::push::PushRequest;
use loadtest::receiver::WriteRejection;
use loadtest::receiver::wire::{self, RequestCounts};
use model::stale::STALE_NAN_BITS;
use otlp::{Attributes, DataPoint, Kind, ScopeGroup, Telemetry, Value};
use prost::Message as _;

use super::arrivals::{Arrivals, StoredPod};
use super::item::{Claim, INDEX_KEY, ORIGIN_KEY, Position, ROUND_KEY, Source};

/// A protocol in which a destination receives data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Prometheus remote write 1.0.
    RemoteWrite,
    /// Loki's push API, in protobuf.
    LokiPush,
    /// One signal of OTLP, in protobuf.
    Otlp(Kind),
}

impl Protocol {
    /// All protocols.
    pub const ALL: [Self; 5] = [
        Self::RemoteWrite,
        Self::LokiPush,
        Self::Otlp(Kind::Metrics),
        Self::Otlp(Kind::Logs),
        Self::Otlp(Kind::Traces),
    ];

    /// Returns the usual path of its requests.
    #[must_use]
    pub const fn path(self) -> &'static str {
        match self {
            Self::RemoteWrite => "/api/v1/write",
            Self::LokiPush => "/loki/api/v1/push",
            Self::Otlp(Kind::Metrics) => "/v1/metrics",
            Self::Otlp(Kind::Logs) => "/v1/logs",
            Self::Otlp(Kind::Traces) => "/v1/traces",
        }
    }

    /// Records the items of a decompressed request.
    pub(super) fn decode(
        self,
        request: &[u8],
        arrivals: &mut Arrivals,
    ) -> Result<RequestCounts, WriteRejection> {
        match self {
            Self::RemoteWrite => remote_write(request, arrivals),
            Self::LokiPush => loki_push(request, arrivals),
            Self::Otlp(signal) => otlp_export(signal, request, arrivals),
        }
    }
}

/// Reads the labels that Prometheus and Loki destinations get.
fn labeled_pod<'a>(label: impl Fn(&str) -> &'a str) -> StoredPod<'a> {
    StoredPod { namespace: label("namespace"), service: label("service_name"), pod: label("pod") }
}

fn remote_write(request: &[u8], arrivals: &mut Arrivals) -> Result<RequestCounts, WriteRejection> {
    let counts = wire::count(request)?;

    for series in wire::series(request) {
        let series = series?;
        let labels = series.labels().collect::<Result<Vec<_>, _>>()?;
        let label =
            |wanted: &str| labels.iter().find(|(name, _)| *name == wanted).map_or("", |label| label.1);

        for sample in series.samples() {
            let bits = sample?.bits;
            let value = f64::from_bits(bits);
            let claim = Claim::of_sample(label("__name__"), label(ORIGIN_KEY), label(INDEX_KEY), value);

            if let Some(claim) = claim.filter(|_| bits != STALE_NAN_BITS) {
                arrivals.record(claim, labeled_pod(label));
            }
        }
    }
    Ok(counts)
}

fn loki_push(request: &[u8], arrivals: &mut Arrivals) -> Result<RequestCounts, WriteRejection> {
    let request = PushRequest::decode(request).map_err(|_| WriteRejection::Lines("invalid protobuf"))?;
    let mut counts = RequestCounts::default();

    for stream in &request.streams {
        let labels = stream.parse_labels().ok_or(WriteRejection::Lines("invalid stream labels"))?;
        counts.series += 1;
        counts.samples += stream.entries.len() as u64;

        for entry in &stream.entries {
            let Some(claim) = Claim::of_line(&entry.line) else { continue };
            let pairs = labels.iter().chain(&entry.metadata);
            let label = |name: &str| {
                pairs.clone().find(|pair| pair.name == name).map_or("", |pair| pair.value.as_str())
            };
            arrivals.record(claim, labeled_pod(label));
        }
    }
    Ok(counts)
}

fn otlp_export(
    signal: Kind,
    request: &[u8],
    arrivals: &mut Arrivals,
) -> Result<RequestCounts, WriteRejection> {
    let telemetry = Telemetry::validate(signal, Bytes::copy_from_slice(request))
        .map_err(|error| WriteRejection::Otlp(error.0))?;

    for group in telemetry.resources() {
        // Backends identify a pod by the resource alone, so the attributes of an item do not count.
        let resource = group.resource();
        let [namespace, service, pod] =
            texts(resource.attributes(), ["k8s.namespace.name", "service.name", "k8s.pod.name"]);
        let stored = StoredPod { namespace: &namespace, service: &service, pod: &pod };

        for scope in group.scopes() {
            match signal {
                Kind::Metrics => data_points(&scope, stored, arrivals),
                Kind::Logs => log_records(&scope, stored, arrivals),
                Kind::Traces => spans(&scope, stored, arrivals),
            }
        }
    }
    Ok(RequestCounts { samples: telemetry.items() as u64, ..RequestCounts::default() })
}

fn data_points(scope: &ScopeGroup<'_>, stored: StoredPod<'_>, arrivals: &mut Arrivals) {
    for metric in scope.metrics() {
        let points = metric.points().unwrap_or_default();

        for point in points.iter().filter(|point| !point.has_no_recorded_value()) {
            let DataPoint::Number(point) = point else { continue };
            let [origin, index] = texts(point.attributes(), [ORIGIN_KEY, INDEX_KEY]);
            let value = point.value().map_or(f64::NAN, |number| number.to_f64());

            if let Some(claim) = Claim::of_sample(&metric.name(), &origin, &index, value) {
                arrivals.record(claim, stored);
            }
        }
    }
}

fn log_records(scope: &ScopeGroup<'_>, stored: StoredPod<'_>, arrivals: &mut Arrivals) {
    for record in scope.log_records() {
        if let Some(claim) = record.body().as_ref().and_then(Value::as_text).and_then(Claim::of_line) {
            arrivals.record(claim, stored);
        }
    }
}

fn spans(scope: &ScopeGroup<'_>, stored: StoredPod<'_>, arrivals: &mut Arrivals) {
    for span in scope.spans() {
        let [origin, index, round] = texts(span.attributes(), [ORIGIN_KEY, INDEX_KEY, ROUND_KEY]);
        let position =
            round.parse().ok().zip(index.parse().ok()).map(|(round, index)| Position { round, index });

        if !origin.is_empty() {
            arrivals.record(Claim { origin: &origin, source: Source::OtlpTraces, position }, stored);
        }
    }
}

/// Returns the values of attributes, which are empty if absent.
fn texts<const N: usize>(attributes: Attributes<'_, '_>, keys: [&str; N]) -> [String; N] {
    keys.map(|key| attributes.get(key).map(|value| value.to_text().into_owned()).unwrap_or_default())
}
