//! Receives one agent's telemetry and keeps it as records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::decode::{INVALID_BYTES_FIELD, Observation, Protocol};
use crate::record::{Counts, Fields, Ignore, Record};
use crate::samples::{History, VALUE_FIELD, Value};
use crate::time::{NOW, Period, UnixNanos};
use crate::transport::{self, Trailers, text_response};

/// The memory for one agent's distinct records, which is enough for about 700,000 series.
const MAX_BYTES: usize = 1 << 30;
/// The memory for one agent's samples, which is enough for about 3 million changing or 10 million unchanged
/// ones. Later samples are not compared.
const MAX_SAMPLE_BYTES: usize = 512 << 20;

/// The prefixes of the request headers that a protocol or an agent sets, and that of the tenant.
const STANDARD_HEADERS: [&str; 14] = [
    "accept",
    "connect-",
    "connection",
    "content-",
    "grpc-",
    "host",
    "retry-attempt",
    "traceparent",
    "transfer-encoding",
    "user-agent",
    "x-agent-id",
    "x-alloy-id",
    "x-prometheus-remote-write-",
    "x-scope-orgid",
];
/// The number of header names to list, which is far more than a configuration sets.
const MAX_HEADERS: usize = 1000;

/// Series whose value is a status. A failure in one agent may change nothing else about its output.
const STATUS_SERIES: [&str; 2] = ["up", "probe_success"];

/// The scope of scraped metrics in OTLP. Its version is that of the agent, so it always differs.
const AGENT_SCOPE: &str = "otelcol/prometheusreceiver";

/// The ID that `otelcol.connector.signaltometrics` generates at each start.
const RANDOM_ID_FIELD: &str = "resource.attributes[signal_to_metrics.service.instance.id]";

/// How closely samples and data points are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// For a live input: a record identifies a series, and its samples are kept beside it. Only the status of
    /// a scrape or probe is part of the record.
    Live,
    /// For a fixed input: the latest value of each series, and every value that has its own timestamp.
    Values,
}

/// The part of a comparison in which data arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Series and streams need a counterpart, but log lines, spans and pushed samples do not.
    #[default]
    WarmUp,
    /// Everything needs a counterpart.
    Observation,
    /// Data only serves as a counterpart.
    Settle,
}

/// How much an agent has sent.
pub struct Progress {
    pub requests: u64,
    /// The number of distinct records.
    pub records: usize,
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
    received: Received,
    phase: Phase,
    requests: u64,
    record_bytes: usize,
    sample_bytes: usize,
    error: Option<String>,
}

/// Everything that one agent sent.
#[derive(Debug, Default)]
pub struct Received {
    pub records: BTreeMap<Record, Seen>,
    /// The timestamps of `up`, including ignored series.
    pub scrape_times: HashSet<UnixNanos>,
    /// The named writers that have not sent a request.
    pub idle_writers: BTreeSet<String>,
    /// The number of samples and records that the rules excluded.
    pub ignored: u64,
    pub profile_requests: u64,
    /// The names of the configured request headers, each with its writer. Their values may be secret.
    pub headers: BTreeSet<String>,
}

/// The arrivals of one record.
#[derive(Debug, Default)]
pub struct Seen {
    /// How often it arrived. Series, streams and metadata count once.
    pub count: u64,
    /// How many of those arrivals need a counterpart.
    pub required: u64,
    /// The samples, for [`Precision::Live`].
    pub history: History,
    /// The latest values, for [`Precision::Values`].
    latest: Fields,
    /// Whether each arrival counts.
    is_event: bool,
}

/// What an observation adds to its record.
enum Arrival {
    /// One more occurrence.
    Event,
    /// The latest values, which are empty for a record that only needs to exist.
    Latest(Fields),
    /// A sample with these fields.
    Sample(UnixNanos, Fields),
}

impl Received {
    /// Returns how often a record arrived.
    pub fn count(&self, record: &Record) -> u64 {
        self.records.get(record).map_or(0, |seen| seen.count)
    }

    /// Counts the arrivals of `variant` as those of `record`.
    pub fn merge(&mut self, variant: &Record, record: &Record) {
        let Some(merged) = self.records.remove(variant) else { return };
        let seen = self.records.entry(record.clone()).or_default();
        let combine = if merged.is_event { u64::saturating_add } else { u64::max };

        seen.count = combine(seen.count, merged.count);
        seen.required = combine(seen.required, merged.required);
    }

    /// Discards everything but the records and their counts.
    pub fn into_counts(self) -> Counts {
        self.records.into_iter().map(|(record, seen)| (record, seen.count)).collect()
    }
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
            self.0.store.lock().received.idle_writers.insert(writer.clone());
        }
        transport::serve(listener, move |request| std::future::ready(self.handle(request, &writer))).await;
    }

    /// Returns the records so far. Series, streams and metadata count once, however often they arrived.
    #[must_use]
    pub fn snapshot(&self) -> Counts {
        let mut counts = Counts::new();
        for (record, seen) in &self.0.store.lock().received.records {
            let mut record = record.clone();
            record.fields.extend(seen.latest.clone());

            if let Some(record) = Ignore::apply(&self.0.ignore, record) {
                *counts.entry(record).or_default() += seen.count;
            }
        }
        counts
    }

    /// Removes and returns everything that has arrived.
    pub(crate) fn take(&self) -> Received {
        std::mem::take(&mut self.0.store.lock().received)
    }

    /// Assigns the data that arrives from now on to `phase`.
    pub(crate) fn enter(&self, phase: Phase) {
        self.0.store.lock().phase = phase;
    }

    /// Starts the observation, and counts the data so far as part of it.
    pub(crate) fn require_all(&self) {
        let mut store = self.0.store.lock();
        store.phase = Phase::Observation;

        for seen in store.received.records.values_mut() {
            seen.required = seen.count;
            seen.history.require_all();
        }
    }

    /// Returns how much has arrived.
    pub(crate) fn progress(&self) -> Progress {
        let store = self.0.store.lock();
        Progress { requests: store.requests, records: store.received.records.len() }
    }

    /// Returns the first reason why the capture is incomplete.
    #[must_use]
    pub fn error(&self) -> Option<String> {
        self.0.store.lock().error.clone()
    }

    fn handle(&self, request: Request<Bytes>, writer: &str) -> Response<Bytes> {
        let (head, body) = request.into_parts();
        self.0.store.lock().count_request(writer, Protocol::of(&head));
        self.0.store.lock().add_headers(writer, &head.headers);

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

    /// Adds an observation that `writer` sent for `tenant`.
    pub(crate) fn insert(&self, observation: Observation, writer: &str, tenant: &str) {
        if let Observation::State { identity, time: Some(time), .. } = &observation
            && identity.name == "up"
        {
            self.0.store.lock().add_scrape_time(*time);
        }

        let split = match self.0.precision {
            Precision::Live => split_live(observation),
            Precision::Values => Some(split_fixed(observation)),
        };
        let Some((record, mut arrival)) = split else { return };

        let record = record.with("writer", writer).with("tenant", tenant);
        let Some(record) = Ignore::apply(&self.0.ignore, record) else {
            self.0.store.lock().received.ignored += 1;
            return;
        };

        if let Arrival::Sample(_, fields) = &mut arrival {
            fields.retain(|field, _| !Ignore::excludes_field(&self.0.ignore, &record, field));
        }
        self.0.store.lock().add(record, arrival);
    }
}

impl Store {
    fn count_request(&mut self, writer: &str, protocol: Option<Protocol>) {
        self.requests += 1;
        self.received.idle_writers.remove(writer);
        self.received.profile_requests += u64::from(protocol == Some(Protocol::Profiles));
    }

    fn add_headers(&mut self, writer: &str, headers: &HeaderMap) {
        let is_standard =
            |name: &str| name == "te" || STANDARD_HEADERS.iter().any(|prefix| name.starts_with(prefix));
        let names = headers.keys().filter(|name| !is_standard(name.as_str()));
        let listed = names
            .map(|name| if writer.is_empty() { name.to_string() } else { format!("{name} of {writer}") });

        let capacity = MAX_HEADERS.saturating_sub(self.received.headers.len());
        self.received.headers.extend(listed.take(capacity));
    }

    fn add_scrape_time(&mut self, time: UnixNanos) {
        if self.sample_bytes < MAX_SAMPLE_BYTES && self.received.scrape_times.insert(time) {
            self.sample_bytes += 2 * size_of::<UnixNanos>();
        }
    }

    fn add(&mut self, record: Record, arrival: Arrival) {
        let seen = match self.received.records.entry(record) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) if self.record_bytes < MAX_BYTES => {
                self.record_bytes += entry.key().size();
                entry.insert(Seen::default())
            }
            Entry::Vacant(_) => {
                let message = "the data exceeds 1 GiB; use a shorter --duration, --ignore or fewer \
                               targets, or skip existing log lines with tail_from_end = true";
                self.error.get_or_insert_with(|| message.to_owned());
                return;
            }
        };

        match arrival {
            Arrival::Event => {
                seen.is_event = true;
                seen.count += 1;
                seen.required += u64::from(self.phase == Phase::Observation);
                return;
            }
            Arrival::Latest(values) => seen.latest = values,
            Arrival::Sample(..) if self.sample_bytes >= MAX_SAMPLE_BYTES => seen.history.truncate(),
            Arrival::Sample(time, fields) => {
                if let Some(value) = Value::from_fields(&fields) {
                    self.sample_bytes += seen.history.push(time, value, self.phase);
                }
            }
        }

        seen.count = 1;
        if self.phase != Phase::Settle {
            seen.required = 1;
        }
    }
}

/// Separates the record of a live input from its values. Returns `None` for the stale marker of a status.
fn split_live(observation: Observation) -> Option<(Record, Arrival)> {
    let (mut identity, mut values, time) = match observation {
        Observation::Event(record) => return Some((record, Arrival::Event)),
        Observation::State { identity, values, time } => (identity, values, time),
    };
    values.remove("timestamp");

    // Each status is a separate record, so a target that flaps for both agents is equal.
    if identity.kind == "series" && STATUS_SERIES.contains(&identity.name.as_str()) {
        let status = values.remove(VALUE_FIELD).filter(|value| value != "stale")?;
        identity = identity.with(VALUE_FIELD, status);
    }

    if identity.fields.get("scope.name").is_some_and(|name| name == AGENT_SCOPE) {
        identity.fields.remove("scope.version");
    }
    if let Some(id) = identity.fields.get_mut(RANDOM_ID_FIELD) {
        "(random)".clone_into(id);
    }

    let arrival = match time {
        Some(time) => Arrival::Sample(time, values),
        None => Arrival::Latest(Fields::new()),
    };
    Some((identity, arrival))
}

/// Separates the record of a fixed input from its values. A value with its own timestamp is a record.
fn split_fixed(observation: Observation) -> (Record, Arrival) {
    match observation {
        Observation::Event(mut record) => {
            // The recordings of the differential suite have the text with replacement characters.
            record.fields.remove(INVALID_BYTES_FIELD);
            (record, Arrival::Event)
        }
        Observation::State { mut identity, mut values, .. } => {
            if values.get("timestamp").is_some_and(|time| time != NOW) {
                identity.fields.append(&mut values);
            }
            values.remove("timestamp");
            (identity, Arrival::Latest(values))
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
        let capture = Capture::new(Precision::Live, Vec::new());
        for sample in samples {
            let values = Fields::from([("value".to_owned(), (*sample).to_owned())]);
            capture.insert(
                Observation::State { identity: Record::new("series", name), values, time: None },
                "",
                "",
            );
        }
        capture.snapshot()
    }

    #[test]
    fn the_version_of_the_agent_is_no_difference() {
        for (scope, expected) in [(AGENT_SCOPE, 1), ("library", 2)] {
            let capture = Capture::new(Precision::Live, Vec::new());
            for version in ["1", "2"] {
                let identity =
                    Record::new("data point", "a").with("scope.name", scope).with("scope.version", version);
                capture.insert(Observation::State { identity, values: Fields::new(), time: None }, "", "");
            }
            assert_eq!(capture.snapshot().len(), expected, "{scope}");
        }
    }

    #[test]
    fn only_status_values_are_part_of_a_live_record() {
        assert_eq!(captured("requests_total", &["0"]), captured("requests_total", &["1"]));
        for name in STATUS_SERIES {
            assert_ne!(captured(name, &["0"]), captured(name, &["1"]));
            assert_eq!(captured(name, &["0", "1", "stale"]), captured(name, &["1", "1", "0"]));
        }
    }

    #[test]
    fn configured_headers_are_listed_without_their_values() {
        let capture = Capture::new(Precision::Live, Vec::new());
        let request = Request::post("/loki/api/v1/push")
            .header("content-type", "application/json")
            .header("x-scope-orgid", "tenant")
            .header("x-team", "secret");
        capture.handle(request.body(Bytes::from(r#"{"streams":[]}"#)).unwrap(), "loki.write.w");

        assert_eq!(Vec::from_iter(&capture.0.store.lock().received.headers), ["x-team of loki.write.w"]);
    }
}
