//! Exports traces of the collector's own work for the `tracing` block. Spans of the `tracing` crate with the
//! target `trace` become OpenTelemetry spans. The field `error` marks a failure, `otel.kind` and `otel.name`
//! set the kind and name, and other fields become attributes.

use std::sync::Arc;
use std::time::Duration;

use model::flow::{Capacity, Consume as _, Downstream as _};
use otlp::span::Span;
use otlp::{Kind, Part, ResourceWriter, Telemetry, encode, now};
use parking_lot::Mutex;
use prometheus::{IntCounter, Registry};
use runtime::{Controller, TracingConfig};
use tokio::sync::Notify;
use tracing::field::{Field, Visit};
use tracing::span::{Id, Record};
use tracing::subscriber::Interest;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

/// The target of exported spans. Other spans only attach a component to log lines.
pub const TARGET: &str = "trace";
/// The queue's capacity, the batch size and the export interval. These are the defaults of OpenTelemetry's
/// SDKs: <https://opentelemetry.io/docs/specs/otel/trace/sdk/#batching-processor>.
const QUEUE_CAPACITY: usize = 2048;
const BATCH_SIZE: usize = 512;
const EXPORT_INTERVAL: Duration = Duration::from_secs(5);
/// `SpanKind` (opentelemetry/proto/trace/v1/trace.proto).
const INTERNAL: u64 = 1;
const SERVER: u64 = 2;
const CLIENT: u64 = 3;
/// `STATUS_CODE_ERROR`
const STATUS_ERROR: u64 = 2;

/// A cloneable queue of finished spans.
#[derive(Clone)]
pub struct Spans(Arc<Shared>);

struct Shared {
    config: Mutex<Option<TracingConfig>>,
    pending: Mutex<PendingSpans>,
    batch_ready: Notify,
    dropped: IntCounter,
}

#[derive(Default)]
struct PendingSpans {
    /// Fields `spans` of a `ScopeSpans`.
    bytes: Vec<u8>,
    count: usize,
}

impl Spans {
    /// Creates an empty queue. Spans are discarded until a configuration sets their destination.
    ///
    /// # Errors
    /// Never in practice: the metric's name is fixed.
    pub fn new() -> Result<Self, prometheus::Error> {
        let dropped = IntCounter::new(
            "collector_tracing_dropped_spans_total",
            "Spans of the collector's own traces that were dropped because the queue or a receiver was \
             full.",
        )?;
        let (config, pending) = (Mutex::default(), Mutex::default());
        Ok(Self(Arc::new(Shared { config, pending, batch_ready: Notify::new(), dropped })))
    }

    /// Registers the metric.
    ///
    /// # Errors
    /// The metric is already registered.
    pub fn register(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        registry.register(Box::new(self.0.dropped.clone()))
    }

    /// Forwards spans to the receivers of the running configuration until the controller stops.
    pub async fn run(self, controller: Controller) {
        let mut loads = controller.loads();
        loop {
            self.configure(controller.tracing());
            self.flush();
            tokio::select! {
                () = tokio::time::sleep(EXPORT_INTERVAL) => {}
                () = self.0.batch_ready.notified() => {}
                changed = loads.changed() => if changed.is_err() { return },
            }
        }
    }

    fn configure(&self, config: Option<TracingConfig>) {
        let had_destination = self.has_destination();
        *self.0.config.lock() = config;
        if self.has_destination() != had_destination {
            tracing::callsite::rebuild_interest_cache();
        }
    }

    /// Whether spans have a destination.
    fn has_destination(&self) -> bool {
        self.0.config.lock().as_ref().is_some_and(|config| !config.write_to.is_empty())
    }

    /// Forwards the queued spans.
    pub fn flush(&self) {
        let PendingSpans { bytes, count } = std::mem::take(&mut *self.0.pending.lock());
        let config = self.0.config.lock().clone();
        let Some(config) = config.filter(|_| count > 0) else { return };
        let part = Part { bytes: resource(&bytes).into(), items: count, ..Part::default() };
        let telemetry = Telemetry::from_part(Kind::Traces, part);
        for receiver in &config.write_to {
            if receiver.capacity(Kind::Traces) == Capacity::Available {
                receiver.consume(telemetry.clone());
            } else {
                self.0.dropped.inc_by(count as u64);
            }
        }
    }

    /// Makes the sampling decision for a new trace.
    fn is_sampled(&self) -> bool {
        let config = self.0.config.lock();
        config.as_ref().is_some_and(|config| {
            !config.write_to.is_empty() && rand::random::<f64>() < config.sampling_fraction
        })
    }

    fn add(&self, span: &Span<'_>) {
        let mut pending = self.0.pending.lock();
        if pending.count == QUEUE_CAPACITY {
            self.0.dropped.inc();
            return;
        }
        span.write(&mut pending.bytes);
        pending.count += 1;
        if pending.count == BATCH_SIZE {
            self.0.batch_ready.notify_one();
        }
    }
}

/// Encodes a `ResourceSpans` field of a request. The service name is Alloy's, which dashboards query.
fn resource(spans: &[u8]) -> Vec<u8> {
    let service = [("service.name", "alloy"), ("service.version", env!("CARGO_PKG_VERSION"))];
    let mut attributes = Vec::new();
    for (key, value) in service {
        ResourceWriter::new(&mut attributes).attribute(key, &value.into());
    }

    let mut out = Vec::with_capacity(spans.len() + 128);
    encode::resource(&attributes, "collector", &mut out, |out| out.extend_from_slice(spans));
    out
}

/// An unfinished span, stored in the extensions of its `tracing` span.
struct OpenSpan(Span<'static>);

impl Visit for OpenSpan {
    fn record_str(&mut self, field: &Field, value: &str) {
        let Self(span) = self;
        match field.name() {
            "error" => (span.status, span.message) = (STATUS_ERROR, value.to_owned()),
            "otel.name" => span.name = value.to_owned().into(),
            "otel.kind" => span.kind = if value == "server" { SERVER } else { CLIENT },
            name => span.attributes.push((name.into(), value.to_owned().into())),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.0.attributes.push((field.name().into(), value.into()));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.record_i64(field, i64::try_from(value).unwrap_or(i64::MAX));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Spans {
    /// Disables traced callsites while spans have no destination, so that per-request spans cost nothing.
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_traced(metadata) && !self.has_destination() { Interest::never() } else { Interest::always() }
    }

    fn on_new_span(&self, attributes: &tracing::span::Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some(span) = context.span(id).filter(|_| is_traced(attributes.metadata())) else { return };
        let parent_span = span.scope().skip(1).find(|parent_span| is_traced(parent_span.metadata()));
        let ids = match &parent_span {
            Some(parent_span) => parent_span
                .extensions()
                .get::<OpenSpan>()
                .map(|OpenSpan(parent_span)| (parent_span.trace, parent_span.id)),
            None => self.is_sampled().then(|| (rand::random(), 0)),
        };
        let Some((trace, parent)) = ids else { return };
        let (name, id) = (span.name().into(), rand::random());
        let mut open =
            OpenSpan(Span { trace, id, parent, name, kind: INTERNAL, start: now(), ..Span::default() });
        attributes.record(&mut open);
        span.extensions_mut().insert(open);
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        if let Some(open) = span.extensions_mut().get_mut::<OpenSpan>() {
            values.record(open);
        }
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let Some(span) = context.span(&id) else { return };
        let open = span.extensions_mut().remove::<OpenSpan>();
        if let Some(OpenSpan(finished)) = open {
            self.add(&Span { end: now(), ..finished });
        }
    }
}

fn is_traced(metadata: &Metadata<'_>) -> bool {
    metadata.target() == TARGET
}
