//! `otelcol.processor.probabilistic_sampler`: samples a percentage of spans and log records, with one
//! decision per trace.

use component::{BuildError, DropRecorder, Fanout, Setup, Transform};
use model::flow::Consume as _;
use otlp::{Entry, Kind, Level, LogRecord, Otlp, Span, Telemetry, Value};
use prometheus::IntCounter;
use syntax::Block;

use super::consistent::{self, NEVER, SamplingState};
use crate::dropped::publish_entry;
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

syntax::text_enum! {
    /// The sampling mode.
    pub enum Mode {
        /// Keeps the percentage of the incoming items.
        Proportional = "proportional",
        /// Keeps the percentage of the original items, taking earlier sampling into account.
        Equalizing = "equalizing",
        /// Decides by a seeded hash of the trace ID.
        HashSeed = "hash_seed",
        /// An alias of `hash_seed`.
        Empty = "",
    }
}

syntax::text_enum! {
    /// The input of the hash for log records.
    pub enum AttributeSource {
        /// The trace ID.
        TraceId = "traceID",
        /// The attribute named by `from_attribute`.
        Record = "record",
        /// Like `record`, but `from_attribute` is optional.
        Empty = "",
    }
}

/// Keeps a percentage of spans and log records. The decision is based on the trace ID, so a trace is kept or
/// dropped as a whole. Metrics pass through unchanged.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Sampling mode. `proportional` keeps the percentage of incoming items. `equalizing` keeps the
    /// percentage of the original items, taking earlier sampling into account. `hash_seed` decides by a
    /// seeded hash of the trace ID. The default is `hash_seed`.
    pub mode: Option<Mode>,
    /// Percentage of items to keep, from 0 to 100.
    pub sampling_percentage: f64,
    /// Seed of the hash. Use different seeds for consecutive sampling tiers, so that their decisions are
    /// independent.
    pub hash_seed: u32,
    /// Number of significant hexadecimal digits in the sampling threshold, from 1 to 14.
    #[syntax(default = 4_u32)]
    pub sampling_precision: u32,
    /// Drop items for which no decision is possible, for example because they have no trace ID. If `false`,
    /// such items are kept.
    #[syntax(default = true)]
    pub fail_closed: bool,
    /// Input of the hash for log records: `traceID`, or `record` to use the attribute in `from_attribute`.
    #[syntax(default = AttributeSource::TraceId)]
    pub attribute_source: AttributeSource,
    /// Log record attribute to hash. Required if `attribute_source` is `record`.
    pub from_attribute: String,
    /// Log record attribute that holds a sampling percentage for that record. A value above 0 and up to 100
    /// replaces `sampling_percentage`.
    pub sampling_priority: String,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    /// Returns the sampling probability. Alloy stores the percentage in single precision.
    fn fraction(&self) -> f64 {
        (f64::from(self.sampling_percentage as f32) / 100.0).min(1.0)
    }

    fn validate(&self) -> Result<(), String> {
        if self.sampling_percentage.is_nan() || self.sampling_percentage < 0.0 {
            return Err("sampling_percentage must not be negative".to_owned());
        }
        if !(1..=14).contains(&self.sampling_precision) {
            return Err("sampling_precision must be between 1 and 14".to_owned());
        }
        if self.attribute_source == AttributeSource::Record && self.from_attribute.is_empty() {
            return Err("attribute_source \"record\" requires from_attribute".to_owned());
        }
        Ok(())
    }
}

/// The `otelcol.processor.probabilistic_sampler` component.
pub struct Sampler {
    arguments: Arguments,
    mode: Mode,
    /// The threshold that corresponds to `sampling_percentage`.
    base_threshold: u64,
    /// Counters of dropped and kept items, for traces and for logs.
    counts: [[IntCounter; 2]; 2],
    dropped: DropRecorder<Otlp>,
    /// The reason for an item that is dropped because of `sampling_percentage`.
    percentage_reason: String,
}

impl Sampler {
    /// Returns the randomness value of a span or log record.
    fn randomness(&self, entry: &Entry<'_>, sampling_state: SamplingState) -> Option<u64> {
        let Arguments { hash_seed, attribute_source, from_attribute, .. } = &self.arguments;
        let kind = entry.kind;
        let id = entry.trace_id();
        let by_hash = self.mode == Mode::HashSeed;
        let by_trace = kind == Kind::Traces || *attribute_source == AttributeSource::TraceId || !by_hash;
        let from_trace_id = match by_hash {
            // As upstream, an ID that is empty or all zeros counts as missing.
            true => id.iter().any(|byte| *byte != 0).then(|| consistent::hashed_randomness(&id, *hash_seed)),
            false => sampling_state.randomness.or_else(|| consistent::trace_randomness(&id)),
        };
        if let Some(randomness) = from_trace_id.filter(|_| by_trace) {
            return Some(randomness);
        }
        if kind != Kind::Logs {
            return None;
        }
        let hash =
            |bytes: &[u8]| (!bytes.is_empty()).then(|| consistent::hashed_randomness(bytes, *hash_seed));
        let value = entry.record.attributes().get(from_attribute)?;
        match &value {
            Value::Bytes(bytes) => hash(bytes),
            value => hash(value.to_text().as_bytes()),
        }
    }

    /// Returns the threshold that an item's randomness must reach.
    fn threshold(&self, sampling_state: SamplingState) -> u64 {
        let (mode, threshold) = (self.mode, self.base_threshold);
        match (mode, sampling_state.threshold) {
            (Mode::Proportional, Some(previous)) if threshold < NEVER => {
                let fraction = consistent::probability(previous) * self.arguments.fraction();
                consistent::threshold(fraction, self.arguments.sampling_precision)
            }
            _ => threshold,
        }
    }

    /// Updates the sampling state of an item that is kept, or returns the reason for dropping it.
    fn sample(&self, entry: &mut Entry<'_>) -> Result<(), &str> {
        let kind = entry.kind;
        let priority = if kind == Kind::Traces { priority(&entry.span) } else { None };
        if priority == Some(false) {
            return Err("its attribute sampling.priority = 0");
        }
        let parsed = sampling_state(entry);
        let mut state = parsed.unwrap_or_default();
        let by_hash = self.mode == Mode::HashSeed && self.base_threshold < NEVER;
        let randomness = if self.base_threshold == NEVER {
            // At 0%, only a priority keeps an item, and every priority does.
            Some(NEVER - 1)
        } else {
            self.randomness(entry, state).filter(|_| by_hash || parsed.is_some())
        };
        let mut is_valid = parsed.is_some() && randomness.is_some();
        let was_sampled = by_hash && state != SamplingState::default();
        if was_sampled {
            // Alloy treats this as an error. With `fail_closed`, that would drop all data in a second tier.
            is_valid &= self.arguments.fail_closed;
        } else if state.threshold.zip(randomness).is_some_and(|(previous, randomness)| previous > randomness)
        {
            // The earlier sampler should have dropped the item, so its threshold is wrong.
            (is_valid, state.threshold) = (false, None);
        }
        let overriding =
            if kind == Kind::Logs { self.priority_threshold(&entry.record) } else { priority.map(|_| 0) };
        let threshold = match overriding {
            Some(threshold) => threshold,
            None if is_valid => self.threshold(state),
            None if self.arguments.fail_closed => NEVER,
            None => 0,
        };
        if threshold > randomness.unwrap_or(NEVER - 1) {
            return Err(match overriding {
                Some(_) => "the percentage in its sampling_priority attribute",
                None if is_valid => self.percentage_reason.as_str(),
                None => "fail_closed, because it has no ID to sample by or an invalid sampling state",
            });
        }

        if parsed.is_some() && !was_sampled {
            if by_hash {
                state.randomness = randomness.or((kind == Kind::Traces).then_some(NEVER - 1));
            }
            // The recorded threshold never decreases.
            state.threshold = Some(state.threshold.unwrap_or(0).max(threshold));
            write_sampling_state(entry, state);
        }
        Ok(())
    }

    /// Returns the threshold from a log record's `sampling_priority` attribute, if that is a valid
    /// percentage.
    fn priority_threshold(&self, record: &LogRecord<'_>) -> Option<u64> {
        let name = &self.arguments.sampling_priority;
        let percentage = match record.attributes().get(name).filter(|_| !name.is_empty())? {
            Value::Int(number) => number as f64,
            Value::Double(number) => number,
            _ => return None,
        };
        (percentage > 0.0 && percentage <= 100.0)
            .then(|| consistent::threshold(percentage / 100.0, self.arguments.sampling_precision))
    }
}

/// Returns the decision that a span's `sampling.priority` attribute forces, if any
/// (<https://github.com/opentracing/specification/blob/main/semantic_conventions.md>).
fn priority(span: &Span<'_>) -> Option<bool> {
    let number = match span.attributes().get("sampling.priority")? {
        Value::Int(number) => number as f64,
        Value::Double(number) => number,
        Value::Text(text) => go_compat::float::parse(&text)?,
        _ => return None,
    };
    if number >= 0.0 { Some(number > 0.0) } else { None }
}

/// Returns the state that earlier samplers recorded, or `None` if it is invalid.
fn sampling_state(entry: &Entry<'_>) -> Option<SamplingState> {
    if entry.kind == Kind::Traces {
        return SamplingState::from_trace_state(&entry.span.trace_state());
    }
    let text = |name| entry.record.attributes().get(name);
    let (randomness, threshold) = (text("sampling.randomness"), text("sampling.threshold"));
    let text = |value: &'_ Option<Value<'_>>| {
        value.as_ref().and_then(Value::as_text).filter(|text| !text.is_empty()).map(str::to_owned)
    };
    SamplingState::read(text(&randomness).as_deref(), text(&threshold).as_deref())
}

/// Records the sampling state in the item, so that downstream consumers know its sampling probability.
fn write_sampling_state(entry: &mut Entry<'_>, sampling_state: SamplingState) {
    if entry.kind == Kind::Traces {
        let state = entry.span.trace_state();
        let updated = sampling_state.into_trace_state(&state);
        if updated != state {
            entry.span.set_trace_state(updated);
        }
        return;
    }

    let mut attributes = entry.record.attributes_mut();
    if let Some(randomness) = sampling_state.randomness {
        attributes.set("sampling.randomness", &format!("{randomness:014x}").into());
    }
    if let Some(threshold) = sampling_state.threshold {
        attributes.set("sampling.threshold", &consistent::encode_threshold(threshold).into());
    }
}

impl Transform for Sampler {
    const NAME: &'static str = "otelcol.processor.probabilistic_sampler";
    const ACTIVITY: &'static str = "sampling";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let fraction = arguments.fraction();
        // Use single precision, as upstream does: the spans of one trace may pass through both
        // implementations.
        let buckets = (arguments.sampling_percentage.min(100.0) as f32 * 163.84) as u64;
        // Alloy's documentation names `proportional` as the default, but its code uses `hash_seed`.
        let mode = arguments.mode.filter(|mode| *mode != Mode::Empty).unwrap_or(Mode::HashSeed);
        let threshold = match mode {
            _ if fraction == 0.0 => NEVER,
            Mode::HashSeed => (0x4000 - buckets) << 42,
            _ => consistent::threshold(fraction, arguments.sampling_precision),
        };
        // The names match the OpenTelemetry Collector's
        // (`processor/probabilisticsamplerprocessor/metadata.yaml`).
        let count = |kind: &str| {
            let name = format!("otelcol_processor_probabilistic_sampler_count_{kind}_sampled_total");
            let help = format!("Total number of {kind} evaluated, by sampling decision.");
            let counters = setup.metrics().counters(&name, &help, &["sampled"]).map_err(BuildError::new)?;
            Ok::<_, BuildError>(["false", "true"].map(|sampled| counters.with_label_values(&[sampled])))
        };
        Ok(Self {
            arguments: arguments.clone(),
            mode,
            base_threshold: threshold,
            counts: [count("traces")?, count("logs")?],
            dropped: DropRecorder::new(setup),
            percentage_reason: format!("sampling_percentage = {}", arguments.sampling_percentage),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let kind = telemetry.kind();
        if kind == Kind::Metrics {
            return next.consume(telemetry);
        }
        let before = telemetry.items();
        let kept = telemetry.rewrite(Level::Item, &mut |entry| {
            let Err(reason) = self.sample(entry) else { return true };
            publish_entry(&self.dropped, entry, reason);
            false
        });

        self.dropped.count(kind, before - kept.items());
        let [dropped, sampled] = &self.counts[usize::from(kind == Kind::Logs)];
        dropped.inc_by((before - kept.items()) as u64);
        sampled.inc_by(kept.items() as u64);
        if !kept.is_empty() {
            next.consume(kept);
        }
    }
}
