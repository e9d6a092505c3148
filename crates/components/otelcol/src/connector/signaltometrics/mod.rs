//! `otelcol.connector.signaltometrics`: derives metrics from spans, data points and logs with OTTL.

mod arguments;
mod definition;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Signal as _;
use otlp::encode::{self, EncodedAttributes, Histogram, Number, TimeRange};
use otlp::{Entry, Kind, Level, MetricKind, Otlp, Resource, Telemetry, Temporality, Value};
use ottl::Scratch;
use syntax::Stability;

pub use self::arguments::{
    Arguments, Attribute, ExplicitHistogram, ExponentialHistogram, Metric, NumberValue,
};
use self::definition::{Definition, Measurement};
use super::now;
use crate::processor::statements::{ErrorMode, StatementFailures, failure_units, reject};
use crate::tenant::TenantKeys;
use crate::{Consumer, Exports, processor};

/// The scope of the generated metrics, as in Alloy.
const SCOPE: &str =
    "github.com/open-telemetry/opentelemetry-collector-contrib/connector/signaltometricsconnector";

/// The resource attribute that distinguishes the series of different collectors.
const INSTANCE_KEY: &str = "signal_to_metrics.service.instance.id";

/// A random UUID (version 4) that identifies this process.
static INSTANCE_ID: LazyLock<String> = LazyLock::new(|| {
    let mut bytes = rand::random::<u128>().to_be_bytes();
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    [&bytes[..4], &bytes[4..6], &bytes[6..8], &bytes[8..10], &bytes[10..]].map(otlp::hex).join("-")
});

/// The `otelcol.connector.signaltometrics` component.
pub struct SignalToMetrics {
    /// The definitions, indexed by signal.
    definitions: [Vec<Definition>; 3],
    error_mode: ErrorMode,
    failures: StatementFailures,
    tenant_keys: TenantKeys,
}

/// The value of one data point.
enum Aggregate {
    Number(Number),
    Histogram(Histogram),
}

/// The data points of one resource, by metric index and attributes.
type ResourcePoints = BTreeMap<usize, BTreeMap<EncodedAttributes, Aggregate>>;

/// What one item adds to one data point.
struct Observation {
    /// The index of the definition.
    definition: usize,
    /// The index in [`Table::points`].
    resource: usize,
    attributes: EncodedAttributes,
    measurement: Measurement,
}

/// The metrics that one batch produces.
#[derive(Default)]
struct Table {
    /// The index in `points` of each encoded resource.
    resources: BTreeMap<Vec<u8>, usize>,
    points: Vec<ResourcePoints>,
    /// The observations of the current failure unit, which a later item can still cause to be dropped.
    observations: Vec<Observation>,
    /// For each definition, the address and length of the last input resource and its index in `points`. This
    /// avoids filtering the resource again for each item.
    last_resources: BTreeMap<usize, ((usize, usize), usize)>,
}

impl Transform for SignalToMetrics {
    const NAME: &'static str = "otelcol.connector.signaltometrics";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "deriving metrics";
    const EMITS: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            definitions: definition::compile(arguments).map_err(BuildError::new)?,
            error_mode: arguments.error_mode,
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
        let definitions = &self.definitions[telemetry.kind() as usize];
        if definitions.is_empty() {
            return Otlp::acknowledge(telemetry);
        }

        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Metrics, next) {
            let receipt = telemetry.clone_receipt();
            let mut table = Table::default();
            for unit in failure_units(telemetry, self.error_mode) {
                self.add_unit(definitions, unit, &mut table);
            }

            let points: usize = table.points.iter().flat_map(BTreeMap::values).map(BTreeMap::len).sum();
            tenant.forward_derived(Kind::Metrics, table.encode(definitions), points, receipt, next);
        }
    }
}

impl SignalToMetrics {
    /// Adds all items of a failure unit to the table, or none of them.
    fn add_unit(&self, definitions: &[Definition], unit: Telemetry, table: &mut Table) {
        // The memory of the previous unit may have been reused for another resource.
        table.last_resources.clear();

        let (mut scratch, mut has_failed) = (Scratch::default(), false);
        let unit = unit.rewrite(Level::Item, &mut |entry| {
            scratch.next();
            has_failed = has_failed || self.record(definitions, entry, &scratch, table).is_none();
            true
        });

        if has_failed {
            table.observations.clear();
            return reject(unit);
        }

        for Observation { definition, resource, attributes, measurement } in table.observations.drain(..) {
            let definition = &definitions[definition];
            let points = table.points[resource].entry(definition.metric_index).or_default();
            aggregate(definition, measurement, attributes, points);
        }
        Otlp::acknowledge(unit);
    }

    /// Measures an item for the metrics that it matches. Returns `None` if its unit must be dropped.
    fn record(
        &self,
        definitions: &[Definition],
        entry: &Entry<'_>,
        scratch: &Scratch,
        table: &mut Table,
    ) -> Option<()> {
        for (index, definition) in definitions.iter().enumerate() {
            let Some(attributes) = definition.point_attributes(entry) else { continue };
            let conditions = &definition.conditions;
            if !conditions.is_empty()
                && !processor::any_matches(conditions, entry, scratch, self.error_mode, &self.failures)?
            {
                continue;
            }
            match definition.measure(entry, scratch) {
                Ok(Some(measurement)) => {
                    let resource = table.resource_index(index, definition, &entry.resource);
                    table.observations.push(Observation {
                        definition: index,
                        resource,
                        attributes,
                        measurement,
                    });
                }
                Err((text, error)) if self.failures.record(self.error_mode, text, &error) => return None,
                Ok(None) | Err(_) => {}
            }
        }
        Some(())
    }
}

fn aggregate(
    definition: &Definition,
    measurement: Measurement,
    attributes: EncodedAttributes,
    points: &mut BTreeMap<EncodedAttributes, Aggregate>,
) {
    let point = points.entry(attributes).or_insert_with(|| match definition.shape {
        MetricKind::Histogram => Aggregate::Histogram(Histogram::explicit(&definition.bounds)),
        MetricKind::Exponential => Aggregate::Histogram(Histogram::exponential(definition.max_size)),
        _ => Aggregate::Number(Number::Int(0)),
    });
    let Measurement { value, count } = measurement;
    match point {
        Aggregate::Histogram(histogram) => histogram.observe_many(value.to_f64(), count, &definition.bounds),
        Aggregate::Number(last) if definition.shape == MetricKind::Gauge => *last = value,
        Aggregate::Number(total) => {
            *total = match (*total, value) {
                (Number::Int(left), Number::Int(right)) => Number::Int(left.saturating_add(right)),
                (left, right) => Number::Double(left.to_f64() + right.to_f64()),
            };
        }
    }
}

impl Table {
    /// Returns the index in `points` of the resource that the definition with this index derives.
    fn resource_index(&mut self, index: usize, definition: &Definition, resource: &Resource<'_>) -> usize {
        let identity = (resource.content().as_ptr().addr(), resource.content().len());
        if let Some((last, position)) = self.last_resources.get(&index)
            && *last == identity
        {
            return *position;
        }
        let mut output = Resource::default();
        output.attributes_mut().set_all(&definition.resource_attributes(resource));
        output.attributes_mut().set(INSTANCE_KEY, &Value::from(INSTANCE_ID.as_str()));
        let encoded = output.encode().into_vec();
        let position = *self.resources.entry(encoded).or_insert(self.points.len());
        if position == self.points.len() {
            self.points.push(ResourcePoints::new());
        }
        self.last_resources.insert(index, (identity, position));
        position
    }

    fn encode(&self, definitions: &[Definition]) -> Vec<u8> {
        let (time_range, mut out) = (TimeRange { start: 0, end: now() }, Vec::new());
        for (resource, position) in self.resources.iter().filter(|(_, at)| !self.points[**at].is_empty()) {
            encode::resource(resource, SCOPE, &mut out, |out| {
                for (index, points) in &self.points[*position] {
                    write_metric(&definitions[*index], points, time_range, out);
                }
            });
        }
        out
    }
}

fn write_metric(
    definition: &Definition,
    points: &BTreeMap<EncodedAttributes, Aggregate>,
    time_range: TimeRange,
    out: &mut Vec<u8>,
) {
    let write_points = |out: &mut Vec<u8>| {
        for (attributes, point) in points {
            match point {
                Aggregate::Number(value) => encode::number(attributes, time_range, *value, out),
                Aggregate::Histogram(histogram) => {
                    histogram.write(attributes, time_range, &[], &definition.bounds, out);
                }
            }
        }
    };
    let texts = [definition.description.as_str(), definition.unit.as_str()];
    match definition.shape {
        MetricKind::Sum => {
            encode::non_monotonic_sum(&definition.name, texts, Temporality::DELTA, out, write_points)
        }
        shape => encode::metric(&definition.name, texts, (shape, Temporality::DELTA), out, write_points),
    }
}
