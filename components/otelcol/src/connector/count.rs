//! `otelcol.connector.count`: counts spans, events, metrics, data points and log records.

use std::collections::BTreeMap;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::{Consume as _, Signal as _};
use otlp::make::{self, Pairs, Span};
use otlp::{Entry, Kind, Level, Message, Otlp, Shape, Telemetry};
use ottl::{Context, Scratch};
use syntax::{Block, Stability};

use super::{made, now};
use crate::output::DebugMetrics;
use crate::processor::statements::{ErrorMode, Failures};
use crate::{Consumer, Exports, Output, processor};

/// Counts spans, span events, metrics, data points and log records, and emits the counts as delta sums.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A metric that counts spans. Repeat the block for more metrics. Without it, `trace.span.count` counts
    /// all spans.
    #[syntax(block)]
    pub spans: Vec<Metric>,
    /// A metric that counts span events. Repeat the block for more metrics. Without it,
    /// `trace.span.event.count` counts all span events.
    #[syntax(block)]
    pub spanevents: Vec<Metric>,
    /// A metric that counts metrics. Repeat the block for more metrics. Without it, `metric.count` counts all
    /// metrics.
    #[syntax(block)]
    pub metrics: Vec<Metric>,
    /// A metric that counts data points. Repeat the block for more metrics. Without it,
    /// `metric.datapoint.count` counts all data points.
    #[syntax(block)]
    pub datapoints: Vec<Metric>,
    /// A metric that counts log records. Repeat the block for more metrics. Without it, `log.record.count`
    /// counts all log records.
    #[syntax(block)]
    pub logs: Vec<Metric>,
    /// The components that receive the generated metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

/// The definition of one count metric.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Metric {
    /// Name of the metric. Defaults to the standard name for this block, such as `trace.span.count`.
    pub name: String,
    /// Description of the metric.
    pub description: String,
    /// OTTL conditions. An item is counted if any condition matches. If empty, all items are counted.
    pub conditions: Vec<String>,
    /// An attribute to group the count by. Each combination of values produces its own data point.
    #[syntax(block)]
    pub attributes: Vec<Attribute>,
}

/// An attribute to group the count by. Each combination of values produces its own data point.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Attribute {
    /// Attribute key, looked up on the item, then on its scope, then on its resource.
    #[syntax(required)]
    pub key: String,
    /// Value to use if the attribute is missing. If unset, items without the attribute are not counted.
    pub default_value: syntax::Value,
}

/// A count metric with its compiled conditions and attribute defaults.
struct Counting {
    metric: Metric,
    conditions: Vec<(String, ottl::Condition)>,
    defaults: Vec<Option<otlp::Value<'static>>>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.counts().map(drop)
    }

    /// Compiles the count metrics, grouped by OTTL context.
    fn counts(&self) -> Result<Vec<(Context, Vec<Counting>)>, String> {
        let of = |context: Context, block: &str, metrics: &[Metric], name: &str| {
            let usual = [Metric { name: name.to_owned(), ..Metric::default() }];
            let metrics = if metrics.is_empty() { &usual } else { metrics };
            let counting = |metric: &Metric| {
                let conditions = processor::conditions(&metric.conditions, context)
                    .map_err(|error| format!("{block}: {error}"))?;
                let default = |attribute: &Attribute| match &attribute.default_value {
                    syntax::Value::Null => Ok(None),
                    value => processor::value(value).map(Some),
                };
                let defaults = metric.attributes.iter().map(default).collect::<Result<_, String>>()?;
                let name = if metric.name.is_empty() { name.to_owned() } else { metric.name.clone() };
                Ok(Counting { metric: Metric { name, ..metric.clone() }, conditions, defaults })
            };
            Ok::<_, String>((context, metrics.iter().map(counting).collect::<Result<Vec<_>, String>>()?))
        };
        Ok(vec![
            of(Context::Span, "spans", &self.spans, "trace.span.count")?,
            of(Context::SpanEvent, "spanevents", &self.spanevents, "trace.span.event.count")?,
            of(Context::Metric, "metrics", &self.metrics, "metric.count")?,
            of(Context::DataPoint, "datapoints", &self.datapoints, "metric.datapoint.count")?,
            of(Context::Log, "logs", &self.logs, "log.record.count")?,
        ])
    }
}

/// The `otelcol.connector.count` component.
pub struct Count {
    counts: Vec<(Context, Vec<Counting>)>,
    failures: Failures,
}

/// Counts, keyed by resource, metric index and attributes.
type Counted = BTreeMap<(Vec<u8>, usize), BTreeMap<Pairs, u64>>;

impl Transform for Count {
    const NAME: &'static str = "otelcol.connector.count";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "counting";
    const MAKES: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { counts: arguments.counts().map_err(BuildError::new)?, failures: Failures::new(setup)? })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, mut telemetry: Telemetry, next: &Fanout<Otlp>) {
        let (kind, mut out, mut points) = (telemetry.kind(), Vec::new(), 0);
        for (context, counts) in self.counts.iter().filter(|(context, _)| context.is_in(kind)) {
            let (mut counted, mut scratch) = (Counted::new(), Scratch::default());
            telemetry = telemetry.rewrite(context.level(), &mut |entry| {
                if *context == Context::SpanEvent {
                    entry.each_event(|entry, number| {
                        scratch.next_event(number);
                        self.count(counts, entry, (&entry.event, 3), &scratch, &mut counted);
                        true
                    });
                } else {
                    scratch.next();
                    // Metrics have no attributes of their own.
                    let field = if context.level() == Level::Metric && kind == Kind::Metrics {
                        0
                    } else {
                        entry.attributes()
                    };
                    self.count(counts, entry, (&entry.item, field), &scratch, &mut counted);
                }
                true
            });
            points += counted.values().map(BTreeMap::len).sum::<usize>();
            write(counts, &counted, &mut out);
        }
        Otlp::settle(telemetry);
        if points > 0 {
            next.consume(made(Kind::Metrics, out, points));
        }
    }
}

impl Count {
    fn count(
        &self,
        counts: &[Counting],
        entry: &Entry<'_>,
        own: (&Message<'_>, u32),
        scratch: &Scratch,
        counted: &mut Counted,
    ) {
        for (number, counting) in counts.iter().enumerate() {
            let holds =
                processor::any(&counting.conditions, entry, scratch, ErrorMode::Ignore, &self.failures);
            if holds != Some(true) && !counting.conditions.is_empty() {
                continue;
            }
            let mut pairs = Pairs::default();
            let places = [own, (&entry.scope, 3), (&entry.resource, 1)];
            let mut is_complete = true;
            for (attribute, default) in counting.metric.attributes.iter().zip(&counting.defaults) {
                let found =
                    places.iter().find_map(|(message, field)| message.attribute(*field, &attribute.key));
                match found.as_ref().or(default.as_ref()) {
                    Some(value) => pairs.push(&attribute.key, value),
                    None => is_complete = false,
                }
            }
            if is_complete {
                let mut resource = Vec::new();
                entry.resource.write(&mut resource);
                *counted.entry((resource, number)).or_default().entry(pairs).or_default() += 1;
            }
        }
    }
}

fn write(counts: &[Counting], counted: &Counted, out: &mut Vec<u8>) {
    let end = now();
    for ((resource, number), by_attributes) in counted {
        let Metric { name, description, .. } = &counts[*number].metric;
        make::resource(resource, "countconnector", out, |out| {
            make::metric(name, [description, ""], (Shape::Sum, true), out, |out| {
                by_attributes.iter().for_each(|(pairs, count)| {
                    make::count(pairs, Span { start: end, end }, *count, &[], out)
                });
            });
        });
    }
}
