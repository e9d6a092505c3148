//! `otelcol.receiver.kafka`: reads telemetry from Kafka topics, with one consumer per signal.

mod arguments;
mod decode;

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{BuildError, Component, Context, Event, Fanout, NoExports, RunError, Setup};
use kafka::{ConsumerMetrics, Handler, Health, Record, Records, Source};
use model::Receipt;
use model::flow::{Capacity, Consume as _, Downstream as _};
use otlp::{Kind, Level, NameValuePairs, Origin, Otlp, Telemetry, Value};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec};
use self_metrics::{AccountEntry, LossCause};

pub use self::arguments::Arguments;
use self::decode::Decoder;
use super::invalid_input::InvalidCounter;
use super::item_counters::{self, Outcome};
use crate::expansion;
use crate::own_metrics::Identified;

#[doc(hidden)]
pub use self::decode::fuzz;

/// The minimum interval between warnings about malformed messages.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The `otelcol.receiver.kafka` component.
pub struct Kafka {
    sources: Vec<Source>,
}

impl Component for Kafka {
    const NAME: &'static str = "otelcol.receiver.kafka";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self { sources: sources(&arguments, setup).map_err(BuildError::new)? }, NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut next = Some(self.sources);
        while let Some(sources) = next {
            let cell = context.health().clone();
            if sources.is_empty() {
                cell.healthy("no topic is read, because the output block is empty");
            }
            let report = Box::new(move |health: Health| match health {
                Health::Healthy(message) => cell.healthy(message),
                Health::Degraded(message) => cell.degraded(message),
                Health::Stalled(message) | Health::Unhealthy(message) => cell.unhealthy(message),
            });
            next = kafka::consume_until(sources, report, next_sources(&mut context)).await;
        }
        Ok(())
    }
}

/// Waits for valid new arguments. Returns `None` when the component stops.
async fn next_sources(context: &mut Context<Kafka>) -> Option<Vec<Source>> {
    loop {
        match context.next().await {
            Event::Update(arguments) => match sources(&arguments, context.setup()) {
                Ok(sources) => return Some(sources),
                Err(error) => context.health().reject_update(error),
            },
            Event::Debug(reply) => reply.send(&NoExports {}),
            Event::Stop(_) => return None,
        }
    }
}

fn sources(arguments: &Arguments, setup: &Setup) -> Result<Vec<Source>, String> {
    let outputs = Fanout::new(arguments.output.receivers(), setup).map_err(|error| error.to_string())?;
    let outputs: Arc<Fanout<Otlp>> = Arc::new(outputs);
    let extraction = &arguments.header_extraction;
    let metrics = ConsumerMetrics::new(setup.metrics()).map_err(|error| error.to_string())?;

    let mut sources = Vec::new();
    for kind in Kind::ALL.into_iter().filter(|kind| arguments.output.accepts(*kind)) {
        let (mut config, decoder) = arguments.signal(kind)?;
        config.start_marker = Some(setup.data_path().join(format!("{}.group", kind.name())));

        let forwarder = Forwarder {
            kind,
            decoder,
            extracted_headers: if extraction.extract_headers {
                extraction.headers.clone()
            } else {
                Vec::new()
            },
            outputs: Arc::clone(&outputs),
            metrics: Metrics::new(kind, setup).map_err(|error| error.to_string())?,
            last_warning: Mutex::new(None),
        };
        sources.push(Source { config, handler: Arc::new(forwarder), metrics: metrics.clone() });
    }
    Ok(sources)
}

/// Metrics, named as in the OpenTelemetry Collector (`receiver/kafkareceiver/metadata.yaml`).
struct Metrics {
    accepted: IntCounter,
    records: IntCounterVec,
    malformed: IntCounterVec,
    invalid_items: InvalidCounter,
}

impl Metrics {
    fn new(kind: Kind, setup: &Setup) -> Result<Self, prometheus::Error> {
        let (metrics, items) = (Identified::new("receiver", Kafka::NAME, setup), kind.items());
        let accepted = item_counters::register(&metrics, kind, Outcome::Accepted)?;
        // Always zero, because fetching pauses instead. Dashboards add these series to the accepted items.
        for outcome in [Outcome::Rejected, Outcome::Failed] {
            item_counters::register(&metrics, kind, outcome)?.with_label_values(&["kafka"]).reset();
        }
        let registered = Self {
            accepted: accepted.with_label_values(&["kafka"]),
            records: metrics.counters(
                "otelcol_kafka_receiver_records_total",
                "Number of received messages.",
                &["topic", "partition"],
            )?,
            malformed: metrics.counters(
                &format!("otelcol_kafka_receiver_unmarshal_failed_{items}_total"),
                "Number of messages that were skipped because they could not be decoded.",
                &["topic", "partition"],
            )?,
            invalid_items: InvalidCounter::new(setup)?,
        };
        let loss = AccountEntry::lost(self_metrics::items::MESSAGES, LossCause::Invalid);
        setup.metrics().account().track(loss, &registered.malformed);
        Ok(registered)
    }
}

/// Why a message is skipped. It omits the decoder's error, which can quote a secret from the message.
#[derive(Clone, Copy, Debug)]
enum SkipCause {
    Encoding,
    Items,
    Expansion,
}

impl SkipCause {
    fn description(self) -> &'static str {
        match self {
            Self::Encoding => "it does not have the configured encoding; check the encoding argument",
            Self::Items => "it has invalid or oversized items; check the encoding argument and its producer",
            Self::Expansion => {
                "too many items repeat its shared attributes; let its producer send fewer at once"
            }
        }
    }
}

/// Decodes and forwards the messages of one signal.
struct Forwarder {
    kind: Kind,
    decoder: Decoder,
    extracted_headers: Vec<String>,
    outputs: Arc<Fanout<Otlp>>,
    metrics: Metrics,
    last_warning: Mutex<Option<Instant>>,
}

impl Forwarder {
    /// Returns the valid items of a message, and reports the others. Fails if none is valid.
    fn decode(&self, records: Records<'_>, record: &Record) -> Result<Telemetry, SkipCause> {
        let decoded = self.decoder.decode(self.kind, &record.value).ok_or(SkipCause::Encoding)?;

        decoded.skipped.report(&self.metrics.invalid_items);
        if decoded.skipped.count > 0 {
            if decoded.is_entirely_invalid() {
                return Err(SkipCause::Items);
            }
            self.warn(records, record.offset, SkipCause::Items);
        }

        let mut telemetry = decoded.telemetry;
        for name in &self.extracted_headers {
            let Some((_, value)) = record.headers.iter().find(|(other, _)| other == name) else { continue };
            let value = Value::Text(String::from_utf8_lossy(value.as_deref().unwrap_or_default()));
            let key = format!("kafka.header.{name}");
            telemetry = telemetry.rewrite(Level::Resource, &mut |entry| {
                entry.resource.attributes_mut().set(&key, &value);
                true
            });
        }
        expansion::check(&telemetry).map_err(|_| SkipCause::Expansion)?;
        Ok(telemetry)
    }

    fn warn(&self, records: Records<'_>, offset: i64, cause: SkipCause) {
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            *last_warning = Some(Instant::now());
            let (topic, partition) = (records.topic, records.partition);
            tracing::warn!(
                topic,
                partition,
                offset,
                cause = cause.description(),
                "skipped a malformed Kafka message or some of its items"
            );
        }
    }
}

/// Returns the request metadata of a message, for components such as `otelcol.auth.headers`.
fn origin(records: Records<'_>, record: &Record) -> Origin {
    let mut headers: NameValuePairs = vec![
        ("kafka.topic".into(), records.topic.into()),
        ("kafka.partition".into(), records.partition.to_string().into()),
        ("kafka.offset".into(), record.offset.to_string().into()),
    ];
    for (name, value) in &record.headers {
        let value = String::from_utf8_lossy(value.as_deref().unwrap_or_default());
        headers.push((name.as_str().into(), value.into()));
    }
    Origin { headers, ..Origin::default() }
}

impl Handler for Forwarder {
    fn has_capacity(&self) -> bool {
        self.outputs.capacity_in_all(self.kind) == Capacity::Available
    }

    fn handle(&self, records: Records<'_>, receipt: &Receipt) {
        let partition = records.partition.to_string();
        let labels = [records.topic, partition.as_str()];
        let mut batch = Telemetry::empty(self.kind);
        for record in records.records {
            match self.decode(records, record) {
                Ok(telemetry) if telemetry.items() == 0 => {}
                Ok(telemetry) => {
                    let origin = Arc::new(origin(records, record));
                    batch.append(telemetry.with_origin_and_receipt(Some(origin), receipt));
                }
                Err(cause) => {
                    self.metrics.malformed.with_label_values(&labels).inc();
                    self.warn(records, record.offset, cause);
                }
            }
        }
        self.metrics.records.with_label_values(&labels).inc_by(records.records.len() as u64);
        if batch.items() > 0 {
            self.metrics.accepted.inc_by(batch.items() as u64);
            self.outputs.consume(batch);
        }
    }

    fn flush(&self) {
        self.outputs.flush_all(self.kind);
    }
}
