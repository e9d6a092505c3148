//! `otelcol.connector.count`: counts spans, events, metrics, data points and log records.

use std::collections::BTreeMap;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Signal as _;
use otlp::encode::{self, EncodedAttributes, TimeRange};
use otlp::{Attributes, Entry, Kind, MetricKind, Otlp, Telemetry, Temporality};
use ottl::{Context, Scratch};
use syntax::{Block, Stability};

use super::now;
use crate::output::DebugMetrics;
use crate::processor::statements::{ErrorMode, StatementFailures};
use crate::tenant::{Tenant, TenantKeys};
use crate::{Consumer, Exports, Output, processor};

/// The scope of the generated metrics, as in Alloy.
const SCOPE: &str = "github.com/open-telemetry/opentelemetry-collector-contrib/connector/countconnector";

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
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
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
struct CountMetric {
    metric: Metric,
    conditions: Vec<(String, ottl::Condition)>,
    defaults: Vec<Option<otlp::Value<'static>>>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.counts().map(drop)
    }

    /// Compiles the count metrics, grouped by OTTL context.
    fn counts(&self) -> Result<Vec<(Context, Vec<CountMetric>)>, String> {
        let compile = |context: Context, block: &str, metrics: &[Metric], name: &str| {
            let items = match block {
                "spanevents" => "span events",
                "datapoints" => "data points",
                "logs" => "log records",
                other => other,
            };
            let description = format!("The number of {items} observed.");
            let default_metric = [Metric { name: name.to_owned(), description, ..Metric::default() }];
            let metrics = if metrics.is_empty() { &default_metric } else { metrics };
            let count_metric = |metric: &Metric| {
                let conditions = processor::conditions(&metric.conditions, context)
                    .map_err(|error| format!("{block}: {error}"))?;
                let default = |attribute: &Attribute| match &attribute.default_value {
                    syntax::Value::Null => Ok(None),
                    value => processor::value(value).map(Some),
                };
                let defaults = metric.attributes.iter().map(default).collect::<Result<_, String>>()?;
                let name = if metric.name.is_empty() { name.to_owned() } else { metric.name.clone() };
                Ok(CountMetric { metric: Metric { name, ..metric.clone() }, conditions, defaults })
            };
            Ok::<_, String>((context, metrics.iter().map(count_metric).collect::<Result<Vec<_>, String>>()?))
        };
        Ok(vec![
            compile(Context::Span, "spans", &self.spans, "trace.span.count")?,
            compile(Context::SpanEvent, "spanevents", &self.spanevents, "trace.span.event.count")?,
            compile(Context::Metric, "metrics", &self.metrics, "metric.count")?,
            compile(Context::DataPoint, "datapoints", &self.datapoints, "metric.datapoint.count")?,
            compile(Context::Log, "logs", &self.logs, "log.record.count")?,
        ])
    }
}

/// The `otelcol.connector.count` component.
pub struct Count {
    counts: Vec<(Context, Vec<CountMetric>)>,
    failures: StatementFailures,
    tenant_keys: TenantKeys,
}

/// Counts, keyed by resource, metric index and attributes.
type CountTable = BTreeMap<(Vec<u8>, usize), BTreeMap<EncodedAttributes, u64>>;

impl Transform for Count {
    const NAME: &'static str = "otelcol.connector.count";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "counting";
    const EMITS: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            counts: arguments.counts().map_err(BuildError::new)?,
            failures: StatementFailures::new(setup)?,
            tenant_keys: TenantKeys::default(),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Metrics, next) {
            self.count_batch(&tenant, telemetry, next);
        }
    }
}

impl Count {
    fn count_batch(&self, tenant: &Tenant, mut telemetry: Telemetry, next: &Fanout<Otlp>) {
        let (kind, mut out, mut points) = (telemetry.kind(), Vec::new(), 0);
        for (context, counts) in self.counts.iter().filter(|(context, _)| context.applies_to(kind)) {
            let (mut table, mut scratch) = (CountTable::new(), Scratch::default());
            telemetry = telemetry.rewrite(context.level(), &mut |entry| {
                if *context == Context::SpanEvent {
                    entry.retain_events(|entry, index| {
                        scratch.next_event(index);
                        self.count(counts, entry, entry.event.attributes(), &scratch, &mut table);
                        true
                    });
                } else {
                    scratch.next();
                    self.count(counts, entry, entry.attributes(), &scratch, &mut table);
                }
                true
            });
            points += table.values().map(BTreeMap::len).sum::<usize>();
            write(counts, &table, &mut out);
        }
        tenant.forward_derived(Kind::Metrics, out, points, Otlp::take_receipt(&mut telemetry), next);
    }

    fn count(
        &self,
        counts: &[CountMetric],
        entry: &Entry<'_>,
        item_attributes: Attributes<'_, '_>,
        scratch: &Scratch,
        table: &mut CountTable,
    ) {
        for (index, count_metric) in counts.iter().enumerate() {
            let is_match = processor::any_matches(
                &count_metric.conditions,
                entry,
                scratch,
                ErrorMode::Ignore,
                &self.failures,
            );
            if is_match != Some(true) && !count_metric.conditions.is_empty() {
                continue;
            }
            let mut pairs = EncodedAttributes::default();
            let sources = [item_attributes, entry.scope.attributes(), entry.resource.attributes()];
            let mut is_complete = true;
            for (attribute, default) in count_metric.metric.attributes.iter().zip(&count_metric.defaults) {
                let found = sources.iter().find_map(|source| source.get(&attribute.key));
                match found.as_ref().or(default.as_ref()) {
                    Some(value) => pairs.push(&attribute.key, value),
                    None => is_complete = false,
                }
            }
            if is_complete {
                let resource = entry.resource.encode().into_vec();
                *table.entry((resource, index)).or_default().entry(pairs).or_default() += 1;
            }
        }
    }
}

fn write(counts: &[CountMetric], table: &CountTable, out: &mut Vec<u8>) {
    let end = now();
    for ((resource, metric_index), by_attributes) in table {
        let Metric { name, description, .. } = &counts[*metric_index].metric;
        encode::resource(resource, SCOPE, out, |out| {
            encode::metric(name, [description, ""], (MetricKind::Sum, Temporality::DELTA), out, |out| {
                by_attributes.iter().for_each(|(pairs, count)| {
                    encode::count(pairs, TimeRange { start: end, end }, *count, &[], out)
                });
            });
        });
    }
}
