//! The seeded input of the cases, and its encoding as each signal.

use std::sync::Arc;

use bytes::Bytes;
use component::Receiver;
use model::flow::{Consume as _, Samples, Signal};
use model::logs::{Entry, Lines, Logs, Pairs, TENANT};
use model::profiles::{Profile, Profiles};
use model::{Batch, Labels, LayoutBuilder, Receipt};
use otlp::{Kind, Origin, Otlp, Part, Telemetry};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};

/// The time of the first items. It is in the past, so that it differs from times that components add.
pub(super) const START_SECONDS: i64 = 1_700_000_000;
/// The request header that names the tenant of OTLP items.
pub(super) const TENANT_HEADER: &str = "x-scope-orgid";

const NANOS_PER_SECOND: i64 = 1_000_000_000;
const MILLIS_PER_SECOND: i64 = 1000;

/// The texts of log lines. Each parser fails for most of them, and some continue the previous line.
const TEXTS: [&str; 8] = [
    r#"{"level":"warn","user":"user-#","time":"2023-11-14T22:13:2#Z"}"#,
    "level=error user=user-# msg=failed",
    "\tat Handler.run(Handler.java:#)",
    r#"{"level":"info","user":"#,
    "2023-11-14T22:13:20Z stdout P first half #, ",
    "2023-11-14T22:13:21Z stdout F second half #",
    r#"{"level":"debug","card":"411111111111111#"}"#,
    "token=glpat-Zx9Qw8Er7Ty6Ui5Op4A#",
];

/// The type of the data that a component accepts or forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SignalType {
    Lines,
    Samples,
    Profiles,
    Otlp(Kind),
}

impl SignalType {
    /// Whether the data carries its tenant.
    pub fn has_tenants(self) -> bool {
        matches!(self, Self::Lines | Self::Otlp(_))
    }

    pub fn is_otlp(self) -> bool {
        matches!(self, Self::Otlp(_))
    }
}

/// A pod that produces items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    number: u8,
    name: &'static str,
    tenant: &'static str,
}

/// The last source has the labels and the resource of the first, and differs only in its tenant.
pub(super) const SOURCES: [Source; 4] = [
    Source { number: 1, name: "cart", tenant: "north" },
    Source { number: 2, name: "search", tenant: "north" },
    Source { number: 3, name: "mail", tenant: "south" },
    Source { number: 4, name: "cart", tenant: "south" },
];

impl Source {
    /// Whether only the tenant distinguishes the source from an earlier one.
    pub fn is_twin(self) -> bool {
        SOURCES.iter().any(|other| other.name == self.name && other.number < self.number)
    }

    fn address(self) -> String {
        format!("{}.example:8080", self.name)
    }

    fn origin(self) -> Origin {
        Origin {
            peer: Some([192, 0, 2, 1].into()),
            headers: vec![(TENANT_HEADER.into(), self.tenant.into())],
            ..Origin::default()
        }
    }
}

/// A log line, a sample, a profile or an OTLP resource group.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub source: Source,
    /// The position among the items of the source, and the seconds since [`START_SECONDS`].
    round: i64,
    text: String,
    value: i64,
}

/// Returns rounds of one item for each source. The order of the sources varies between rounds.
pub(super) fn generate(sources: &[Source], rng: &mut StdRng) -> Vec<Item> {
    let mut first_texts: Vec<(Source, usize)> =
        sources.iter().map(|source| (*source, rng.random_range(0..TEXTS.len()))).collect();

    let mut items = Vec::new();
    for round in 0..=TEXTS.len() {
        first_texts.shuffle(rng);
        for (source, first_text) in &first_texts {
            let text = TEXTS[(first_text + round) % TEXTS.len()].replace('#', &source.number.to_string());
            items.push(Item { source: *source, round: round as i64, text, value: rng.random_range(1..100) });
        }
    }
    items
}

/// Sends items as one batch to the receiver in a component's exports. Returns their [count](Signal::count).
pub(super) fn send(
    items: &[Item],
    signal: SignalType,
    receipt: &Receipt,
    exports: &syntax::Value,
) -> Result<usize, String> {
    match signal {
        SignalType::Lines => send_lines(items, receipt, &receiver(exports)?),
        SignalType::Samples => {
            let batch = samples(items)?;
            receiver::<Samples>(exports)?.consume(Batch { receipt: receipt.clone(), ..batch });
        }
        SignalType::Profiles => {
            let receiver = receiver::<Profiles>(exports)?;
            items
                .iter()
                .for_each(|item| receiver.consume(Profile { receipt: receipt.clone(), ..item.profile() }));
        }
        SignalType::Otlp(kind) => {
            let telemetry = telemetry(items, kind)?.map(|part| Part { receipt: receipt.clone(), ..part });
            let count = telemetry.items();
            receiver::<Otlp>(exports)?.consume(telemetry);
            return Ok(count);
        }
    }
    Ok(items.len())
}

fn receiver<S: Signal>(exports: &syntax::Value) -> Result<Receiver<S>, String> {
    let mut found = None;
    crate::for_each_value(exports, &mut |value| {
        if let Some(receiver) = value.downcast::<Receiver<S>>() {
            found = Some(Receiver::clone(&receiver));
        }
    });
    found.ok_or_else(|| format!("the component exports no {}", S::RECEIVER))
}

fn send_lines(items: &[Item], receipt: &Receipt, receiver: &Receiver<Logs>) {
    let stream = |source: &Source| -> Labels {
        [(TENANT, source.tenant), ("source", source.name), ("filename", "/var/log/app.log")]
            .into_iter()
            .collect()
    };
    let streams: Vec<Labels> = SOURCES.iter().map(stream).collect();

    let ids: Vec<String> = items.iter().map(Item::id).collect();
    let pairs: Vec<[(&str, &str); 1]> = ids.iter().map(|id| [("item", id.as_str())]).collect();
    let metadata: Vec<Pairs<'_>> = pairs.iter().map(|pairs| &pairs[..]).collect();

    let entries: Vec<Entry<'_>> = (1..)
        .zip(items)
        .map(|(metadata, item)| Entry {
            time: item.nanos(),
            line: &item.text,
            stream: u32::from(item.source.number - 1),
            metadata,
        })
        .collect();

    receiver.consume(Lines { entries: &entries, streams: &streams, metadata: &metadata, receipt });
}

fn samples(items: &[Item]) -> Result<Batch, String> {
    let mut layout = LayoutBuilder::default();
    for item in items {
        let labels = item.labels(&format!("metric_{}", item.round % 3));
        layout.push(labels.iter()).map_err(|error| format!("{error:?}"))?;
    }

    let values: Vec<f64> = items.iter().map(|item| item.value as f64).collect();
    let batch = Batch::new(1, Arc::new(layout.finish()), START_SECONDS * MILLIS_PER_SECOND, values);
    Ok(Batch { timestamps: Some(items.iter().map(Item::millis).collect()), ..batch })
}

/// Encodes consecutive items of a tenant as one request, as an agent in front of the collector does.
fn telemetry(items: &[Item], kind: Kind) -> Result<Telemetry, String> {
    let mut telemetry = Telemetry::empty(kind);
    for request in items.chunk_by(|left, right| left.source.tenant == right.source.tenant) {
        let mut bytes = Vec::new();
        for item in request {
            bytes.extend(otlp::from_json(kind, item.request(kind).to_string().as_bytes())?);
        }

        let origin = Some(Arc::new(request[0].source.origin()));
        let validated = Telemetry::validate(kind, bytes.into()).map_err(|error| format!("{error:?}"))?;
        telemetry.append(validated.map(|part| Part { origin: origin.clone(), ..part }));
    }
    Ok(telemetry)
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

impl Item {
    fn id(&self) -> String {
        format!("{}-{}", self.source.number, self.round)
    }

    fn millis(&self) -> i64 {
        (START_SECONDS + self.round) * MILLIS_PER_SECOND
    }

    fn nanos(&self) -> i64 {
        (START_SECONDS + self.round) * NANOS_PER_SECOND
    }

    fn labels(&self, name: &str) -> Labels {
        let address = self.source.address();
        let labels =
            [("__name__", name), ("job", "pods"), ("instance", &address), ("source", self.source.name)];
        labels.into_iter().collect()
    }

    fn profile(&self) -> Profile {
        Profile {
            time: self.millis(),
            labels: self.labels("process_cpu"),
            id: self.id().into(),
            body: Bytes::from(self.text.clone()),
            ..Profile::default()
        }
    }

    /// Returns an export request with one resource group.
    fn request(&self, kind: Kind) -> Value {
        let name = self.source.name;
        let resource = [("service.name", name), ("host.id", name), ("k8s.pod.ip", &self.source.address())];
        let resource = json!({"attributes": attributes(&resource)});
        let scope = json!({"name": "library"});

        match kind {
            Kind::Traces => json!({"resourceSpans": [
                {"resource": resource, "scopeSpans": [{"scope": scope, "spans": self.spans()}]},
            ]}),
            Kind::Metrics => json!({"resourceMetrics": [
                {"resource": resource, "scopeMetrics": [{"scope": scope, "metrics": self.metrics()}]},
            ]}),
            Kind::Logs => json!({"resourceLogs": [
                {"resource": resource, "scopeLogs": [{"scope": scope, "logRecords": self.log_records()}]},
            ]}),
        }
    }

    fn item_attributes(&self) -> Value {
        attributes(&[("source", self.source.name), ("item", &self.id()), ("text", &self.text)])
    }

    /// Returns a client span and its server span. Every other trace has failed.
    fn spans(&self) -> Value {
        let (client_kind, server_kind, error_code) = (3, 2, 2);
        let span = |kind: u8, id: &str, parent: &str| {
            json!({
                "traceId": format!("{:0>32}", format!("a{:x}b{:x}c{:x}", self.source.number, self.round, self.value)),
                "spanId": id,
                "parentSpanId": parent,
                "name": format!("/users/{}", self.round % 2),
                "kind": kind,
                "startTimeUnixNano": self.nanos().to_string(),
                "endTimeUnixNano": (self.nanos() + self.value * 1_000_000).to_string(),
                "status": {"code": error_code * (self.round % 2)},
                "attributes": self.item_attributes(),
            })
        };

        let client_id = "00000000000000c1";
        json!([span(client_kind, client_id, ""), span(server_kind, "00000000000000d2", client_id)])
    }

    /// Returns a delta sum, a cumulative sum without a start time, and a gauge with the start time.
    fn metrics(&self) -> Value {
        let point = |start: i64, value: i64| {
            json!([{
                "startTimeUnixNano": start.to_string(),
                "timeUnixNano": (self.nanos() + NANOS_PER_SECOND).to_string(),
                "asInt": value.to_string(),
                "attributes": attributes(&[("source", self.source.name)]),
            }])
        };
        let sum = |temporality: u8, points: Value| json!({"aggregationTemporality": temporality, "isMonotonic": true, "dataPoints": points});

        let (delta, cumulative) = (1, 2);
        let process_start = START_SECONDS + i64::from(self.source.number);
        json!([
            {"name": "requests", "sum": sum(delta, point(self.nanos(), self.value))},
            {"name": "bytes", "sum": sum(cumulative, point(0, 100 * self.round + self.value))},
            {"name": "process_start_time_seconds", "gauge": {"dataPoints": point(0, process_start)}},
        ])
    }

    fn log_records(&self) -> Value {
        let record = |body: &str| {
            json!({
                "timeUnixNano": self.nanos().to_string(),
                "body": {"stringValue": body},
                "attributes": self.item_attributes(),
            })
        };
        json!([record(&self.text), record("{}")])
    }
}
