//! `otelcol_processor_incoming_items_total`, `otelcol_processor_outgoing_items_total` and
//! `otelcol_processor_internal_duration_seconds`, for the processors that have them in Alloy.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use component::{BuildError, Fanout, Footprint, Observer, Parts, Permission, Setup, Stability, Transform};
use otlp::{Kind, Otlp, Telemetry};
use prometheus::{HistogramVec, IntCounterVec};

use crate::Consumer;
use crate::own_metrics::{DEFAULT_BUCKETS, Identified};

/// A processor whose input and output are counted.
pub(crate) struct Counted<T> {
    processor: T,
    incoming: IntCounterVec,
    outgoing: IntCounterVec,
    durations: HistogramVec,
    count_outgoing: Observer<Kind>,
}

#[deny(clippy::missing_trait_methods)]
impl<T: Transform<Signal = Otlp>> Transform for Counted<T> {
    const NAME: &'static str = T::NAME;
    const STABILITY: Stability = T::STABILITY;
    const ACTIVITY: &'static str = T::ACTIVITY;
    const EMITS: Option<Kind> = T::EMITS;
    const IS_DESTINATION: bool = T::IS_DESTINATION;
    type Signal = Otlp;
    type Arguments = T::Arguments;
    type Exports = T::Exports;

    fn permissions(arguments: Option<&T::Arguments>) -> Vec<Permission> {
        T::permissions(arguments)
    }

    fn declare_footprint(arguments: &T::Arguments, footprint: &mut Footprint) {
        T::declare_footprint(arguments, footprint);
    }

    fn new(arguments: &T::Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = Identified::new("processor", T::NAME, setup);
        let counters = |direction: &str, help: &str| {
            let name = format!("otelcol_processor_{direction}_items_total");
            metrics.counters(&name, help, &["otel_signal"]).map_err(BuildError::new)
        };
        let incoming = counters("incoming", "Number of items passed to the processor.")?;
        let outgoing = counters("outgoing", "Number of items emitted from the processor.")?;
        let durations = metrics
            .histograms(
                "otelcol_processor_internal_duration_seconds",
                "Time that the processor takes for a batch, excluding downstream components.",
                &["otel_signal"],
                DEFAULT_BUCKETS,
            )
            .map_err(BuildError::new)?;
        let forwarded = outgoing.clone();
        let count_outgoing: Observer<Kind> =
            Arc::new(move |kind: Kind, items: u64| forwarded.with_label_values(&[kind.name()]).inc_by(items));
        Ok(Self { processor: T::new(arguments, setup)?, incoming, outgoing, durations, count_outgoing })
    }

    fn inherit(&mut self, previous: &Self) {
        self.processor.inherit(&previous.processor);
    }

    fn outputs(arguments: &T::Arguments) -> Vec<Consumer> {
        T::outputs(arguments)
    }

    fn exports(&self, input: Consumer) -> T::Exports {
        self.processor.exports(input)
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let labels = [telemetry.kind().name()];
        self.incoming.with_label_values(&labels).inc_by(telemetry.items() as u64);
        // The series must exist even if the processor drops everything.
        self.outgoing.with_label_values(&labels).inc_by(0);
        // Forwarding is synchronous, so the processor's own time ends at its first output.
        let first_output: Arc<OnceLock<Instant>> = Arc::default();
        let (output_time, count_outgoing) = (first_output.clone(), self.count_outgoing.clone());
        let next = next.observed(Arc::new(move |kind: Kind, items: u64| {
            output_time.get_or_init(Instant::now);
            count_outgoing(kind, items);
        }));
        let started = Instant::now();
        self.processor.apply(telemetry, &next);
        let elapsed = first_output.get_or_init(Instant::now).duration_since(started);
        self.durations.with_label_values(&labels).observe(elapsed.as_secs_f64());
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        // Tracing would bypass `apply`.
        Parts { output_observer: Some(&self.count_outgoing), stages: None, ..self.processor.parts() }
    }
}
