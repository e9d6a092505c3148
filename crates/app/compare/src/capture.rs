//! Receives one agent's telemetry and keeps it as records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::decode::{Observation, Protocol};
use crate::record::{Counts, Fields, Ignore, Record};
use crate::time::{NOW, Period};
use crate::transport::{self, Trailers, text_response};

/// The memory for one agent's distinct records, which is enough for about 700,000 series.
const MAX_BYTES: usize = 1 << 30;

/// Series whose value is a status. A failure in one agent may change nothing else about its output.
const STATUS_SERIES: [&str; 2] = ["up", "probe_success"];

/// The scope of scraped metrics in OTLP. Its version is that of the agent, so it always differs.
const AGENT_SCOPE: &str = "otelcol/prometheusreceiver";

/// How closely samples and data points are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// Values other than the status of a scrape or probe are ignored, because two agents read a live source
    /// at different times.
    Identity,
    /// For a fixed input: the latest value of each series, and every value that has its own timestamp.
    Values,
}

/// The records of one agent. Clones share them.
#[derive(Clone, Debug)]
pub struct Capture(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    precision: Precision,
    ignore: Vec<Ignore>,
    period: Period,
    store: Mutex<Store>,
}

#[derive(Debug, Default)]
struct Store {
    records: BTreeMap<Record, Seen>,
    bytes: usize,
    error: Option<String>,
    /// The named writers that have not sent a request yet.
    idle_writers: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
struct Seen {
    count: u64,
    latest: Fields,
}

impl Capture {
    /// Creates an empty capture.
    #[must_use]
    pub fn new(precision: Precision, ignore: Vec<Ignore>) -> Self {
        Self(Arc::new(Shared { precision, ignore, period: Period::starting_now(), store: Mutex::default() }))
    }

    /// Receives requests until the future is dropped. A `writer` name becomes a field of each record, so that
    /// data that is routed to another backend counts as a difference.
    pub async fn receive(self, listener: TcpListener, writer: String) {
        if !writer.is_empty() {
            self.0.store.lock().idle_writers.insert(writer.clone());
        }
        transport::serve(listener, move |request| std::future::ready(self.handle(request, &writer))).await;
    }

    /// Returns the records so far. Series, streams and metadata count once, however often they arrived.
    #[must_use]
    pub fn snapshot(&self) -> Counts {
        let store = self.0.store.lock();
        self.count(store.records.iter().map(|(record, seen)| (record.clone(), seen.clone())))
    }

    /// Like [`Capture::snapshot`], but moves the records out instead of copying them.
    pub(crate) fn take(&self) -> Counts {
        let records = std::mem::take(&mut self.0.store.lock().records);
        self.count(records.into_iter())
    }

    fn count(&self, records: impl Iterator<Item = (Record, Seen)>) -> Counts {
        let mut counts = Counts::new();
        for (mut record, seen) in records {
            record.fields.extend(seen.latest);
            if let Some(record) = Ignore::apply(&self.0.ignore, record) {
                *counts.entry(record).or_default() += seen.count;
            }
        }
        counts
    }

    /// Returns the first reason why the capture is incomplete.
    #[must_use]
    pub fn error(&self) -> Option<String> {
        self.0.store.lock().error.clone()
    }

    /// Returns the named writers that have not sent a request.
    pub(crate) fn idle_writers(&self) -> BTreeSet<String> {
        self.0.store.lock().idle_writers.clone()
    }

    fn handle(&self, request: Request<Bytes>, writer: &str) -> Response<Bytes> {
        self.0.store.lock().idle_writers.remove(writer);
        let (head, body) = request.into_parts();
        let Some(protocol) = Protocol::of(&head) else {
            let paths =
                "use /api/v1/write, /loki/api/v1/push, /v1/traces, /v1/metrics, /v1/logs or OTLP gRPC\n";
            return text_response(StatusCode::NOT_FOUND, paths);
        };
        let observations = match protocol.decode(&head, &body, self.0.period) {
            Ok(observations) => observations,
            Err(error) => {
                let message = format!("invalid request to {}: {error:#}", head.uri.path());
                self.0.store.lock().error.get_or_insert_with(|| message.clone());
                return text_response(StatusCode::BAD_REQUEST, message);
            }
        };
        let response = success(protocol, &head.headers, &observations);
        let tenant =
            head.headers.get("x-scope-orgid").and_then(|value| value.to_str().ok()).unwrap_or_default();
        for observation in observations {
            self.insert(observation, writer, tenant);
        }
        response
    }

    fn insert(&self, observation: Observation, writer: &str, tenant: &str) {
        let (record, latest) = match (observation, self.0.precision) {
            (Observation::Event(record), _) => (record, None),
            (Observation::State { identity, mut values }, Precision::Identity)
                if identity.kind == "series" && STATUS_SERIES.contains(&identity.name.as_str()) =>
            {
                // Each status is a separate record, so a target that flaps for both agents is equal.
                let Some(value) = values.remove("value").filter(|value| value != "stale") else { return };
                (identity.with("value", value), Some(Fields::new()))
            }
            (Observation::State { mut identity, .. }, Precision::Identity) => {
                if identity.fields.get("scope.name").is_some_and(|name| name == AGENT_SCOPE) {
                    identity.fields.remove("scope.version");
                }
                (identity, Some(Fields::new()))
            }
            (Observation::State { mut identity, mut values }, Precision::Values) => {
                if values.get("timestamp").is_some_and(|time| time != NOW) {
                    identity.fields.append(&mut values);
                }
                values.remove("timestamp");
                (identity, Some(values))
            }
        };
        let record = record.with("writer", writer).with("tenant", tenant);
        let Some(record) = Ignore::apply(&self.0.ignore, record) else { return };
        let store = &mut *self.0.store.lock();
        let seen = match store.records.entry(record) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) if store.bytes < MAX_BYTES => {
                store.bytes += entry.key().size();
                entry.insert(Seen::default())
            }
            Entry::Vacant(_) => {
                let message = "the data exceeds 1 GiB; use a shorter --duration, --ignore or fewer \
                               targets, or skip existing log lines with tail_from_end = true";
                store.error.get_or_insert_with(|| message.to_owned());
                return;
            }
        };
        match latest {
            Some(latest) => *seen = Seen { count: 1, latest },
            None => seen.count += 1,
        }
    }
}

fn success(protocol: Protocol, request: &HeaderMap, observations: &[Observation]) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    if let Some(media_type) = request.get("content-type") {
        response.headers_mut().insert("content-type", media_type.clone());
        if media_type.as_bytes().starts_with(b"application/json") {
            *response.body_mut() = Bytes::from_static(b"{}");
        }
    }
    match protocol {
        Protocol::OtlpGrpc(_) => {
            *response.body_mut() = net::grpc::frame(&[]);
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from(0));
            response.extensions_mut().insert(Trailers(trailers));
        }
        // A remote write 2.0 sender treats a response without these counts as a failure.
        Protocol::RemoteWrite => {
            for (header, kind, is_histogram) in [
                ("x-prometheus-remote-write-samples-written", "series", false),
                ("x-prometheus-remote-write-histograms-written", "series", true),
                ("x-prometheus-remote-write-exemplars-written", "exemplar", false),
            ] {
                let written = observations.iter().filter(|observation| {
                    matches!(observation, Observation::State { identity, .. }
                        if identity.kind == kind && identity.fields.contains_key("type") == is_histogram)
                });
                response.headers_mut().insert(header, written.count().into());
            }
        }
        Protocol::Loki | Protocol::OtlpHttp(_) | Protocol::Profiles => {}
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn captured(name: &str, samples: &[&str]) -> Counts {
        let capture = Capture::new(Precision::Identity, Vec::new());
        for sample in samples {
            let values = Fields::from([("value".to_owned(), (*sample).to_owned())]);
            capture.insert(Observation::State { identity: Record::new("series", name), values }, "", "");
        }
        capture.snapshot()
    }

    #[test]
    fn the_version_of_the_agent_is_no_difference() {
        for (scope, expected) in [(AGENT_SCOPE, 1), ("library", 2)] {
            let capture = Capture::new(Precision::Identity, Vec::new());
            for version in ["1", "2"] {
                let identity =
                    Record::new("data point", "a").with("scope.name", scope).with("scope.version", version);
                capture.insert(Observation::State { identity, values: Fields::new() }, "", "");
            }
            assert_eq!(capture.snapshot().len(), expected, "{scope}");
        }
    }

    #[test]
    fn only_status_values_are_compared() {
        assert_eq!(captured("requests_total", &["0"]), captured("requests_total", &["1"]));
        for name in STATUS_SERIES {
            assert_ne!(captured(name, &["0"]), captured(name, &["1"]));
            assert_eq!(captured(name, &["0", "1", "stale"]), captured(name, &["1", "1", "0"]));
        }
    }
}
