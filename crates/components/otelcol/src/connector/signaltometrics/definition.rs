//! Compiled metric definitions, and their evaluation for one item.

use std::borrow::Cow;
use std::collections::BTreeMap;

use otlp::encode::{EncodedAttributes, Number};
use otlp::{Entry, MetricKind, Resource, Value};
use ottl::{Condition, Context, RunError, Scratch, ValueExpression};

use super::arguments::{Arguments, Attribute, Metric, default_bounds};
use crate::processor;

/// What replaces a missing attribute.
enum Fallback {
    Required,
    Optional,
    Constant(Value<'static>),
}

/// An expression and its source text.
type Expression = (String, ValueExpression);

/// The source text of a failed expression, and the error.
type Failure<'a> = (&'a str, RunError);

/// The contribution of one item.
pub(super) struct Measurement {
    pub value: Number,
    /// The number of observations, for histograms.
    pub count: u64,
}

/// A compiled `spans`, `datapoints` or `logs` block.
pub(super) struct Definition {
    pub name: String,
    pub description: String,
    pub unit: String,
    pub shape: MetricKind,
    /// The index of the first definition of the same metric, under which their points are merged.
    pub metric_index: usize,
    pub conditions: Vec<(String, Condition)>,
    pub bounds: Vec<f64>,
    pub max_size: usize,
    attributes: BTreeMap<String, Fallback>,
    included_resource_attributes: BTreeMap<String, Fallback>,
    value: Expression,
    count: Option<Expression>,
}

/// Compiles the definitions for traces, metrics and logs.
pub(super) fn compile(arguments: &Arguments) -> Result<[Vec<Definition>; 3], String> {
    if arguments.spans.is_empty() && arguments.datapoints.is_empty() && arguments.logs.is_empty() {
        return Err("at least one spans, datapoints or logs block is required".to_owned());
    }
    Ok([
        compile_blocks("spans", &arguments.spans, Context::Span)?,
        compile_blocks("datapoints", &arguments.datapoints, Context::DataPoint)?,
        compile_blocks("logs", &arguments.logs, Context::Log)?,
    ])
}

fn compile_blocks(block: &str, metrics: &[Metric], context: Context) -> Result<Vec<Definition>, String> {
    let mut definitions: Vec<Definition> = Vec::new();
    for metric in metrics {
        let mut definition = Definition::new(metric, context)
            .map_err(|error| format!("{block} {:?}: {error}", metric.name))?;
        let first = definitions.iter().position(|other| other.is_same_metric(&definition));
        definition.metric_index = first.unwrap_or(definitions.len());
        definitions.push(definition);
    }
    Ok(definitions)
}

fn fallbacks(block: &str, attributes: &[Attribute]) -> Result<BTreeMap<String, Fallback>, String> {
    let mut fallbacks = BTreeMap::new();
    for Attribute { key, optional, default_value } in attributes {
        let fallback = match (default_value, *optional) {
            (syntax::Value::Null, false) => Fallback::Required,
            (syntax::Value::Null, true) => Fallback::Optional,
            (value, false) => Fallback::Constant(processor::value(value)?),
            (_, true) => return Err(format!("{block} {key:?}: set either optional or default_value")),
        };
        if key.is_empty() || fallbacks.insert(key.clone(), fallback).is_some() {
            return Err(format!("{block}: key {key:?} must be unique and not empty"));
        }
    }
    Ok(fallbacks)
}

impl Definition {
    fn new(metric: &Metric, context: Context) -> Result<Self, String> {
        if metric.name.is_empty() {
            return Err("name must not be empty".to_owned());
        }
        let (mut bounds, mut max_size) = (Vec::new(), 0);
        let blocks = (&metric.sum, &metric.gauge, &metric.histogram, &metric.exponential_histogram);
        let (shape, value, count) = match blocks {
            (Some(sum), None, None, None) => (MetricKind::Sum, &sum.value, ""),
            (None, Some(gauge), None, None) => (MetricKind::Gauge, &gauge.value, ""),
            (None, None, Some(histogram), None) => {
                bounds =
                    if histogram.buckets.is_empty() { default_bounds() } else { histogram.buckets.clone() };
                bounds.sort_by(f64::total_cmp);
                bounds.dedup();
                (MetricKind::Histogram, &histogram.value, histogram.count.as_str())
            }
            (None, None, None, Some(histogram)) => {
                max_size = match histogram.max_size {
                    0 => 160,
                    size @ 2..=16_384 => size,
                    _ => return Err("max_size must be between 2 and 16384".to_owned()),
                };
                (MetricKind::Exponential, &histogram.value, histogram.count.as_str())
            }
            _ => {
                return Err(
                    "exactly one sum, gauge, histogram or exponential_histogram is required".to_owned()
                );
            }
        };
        let parse = |name: &str, text: &str| match ValueExpression::parse(text, context) {
            Ok(expression) => Ok((text.to_owned(), expression)),
            Err(error) => Err(format!("{name}: {error}")),
        };
        Ok(Self {
            name: metric.name.clone(),
            description: metric.description.clone(),
            unit: metric.unit.clone(),
            shape,
            metric_index: 0,
            conditions: processor::conditions(&metric.conditions, context)?,
            bounds,
            max_size,
            attributes: fallbacks("attributes", &metric.attributes)?,
            included_resource_attributes: fallbacks(
                "include_resource_attributes",
                &metric.include_resource_attributes,
            )?,
            value: parse("value", value)?,
            count: if count.is_empty() { None } else { Some(parse("count", count)?) },
        })
    }

    fn is_same_metric(&self, other: &Self) -> bool {
        (&self.name, &self.description, &self.unit, self.shape, &self.bounds)
            == (&other.name, &other.description, &other.unit, other.shape, &other.bounds)
    }

    /// Returns the attributes of the item's data point, or `None` if the item lacks a required attribute.
    pub fn point_attributes(&self, entry: &Entry<'_>) -> Option<EncodedAttributes> {
        let mut pairs = EncodedAttributes::default();
        for (key, fallback) in &self.attributes {
            match (entry.attributes().get(key), fallback) {
                (Some(value), _) => pairs.push(key, &value),
                (None, Fallback::Constant(value)) => pairs.push(key, value),
                (None, Fallback::Optional) => {}
                (None, Fallback::Required) => return None,
            }
        }
        Some(pairs)
    }

    /// Returns the resource attributes to keep, sorted by key so that equal resources have equal encodings.
    pub fn resource_attributes<'a>(&self, resource: &Resource<'a>) -> Vec<(Cow<'a, str>, Value<'a>)> {
        let included = &self.included_resource_attributes;
        let mut pairs = resource.attributes().to_vec();
        pairs.retain(|(key, _)| included.is_empty() || included.contains_key(&**key));
        for (key, fallback) in included {
            if let (None, Fallback::Constant(value)) = (resource.attributes().get(key), fallback) {
                pairs.push((Cow::Owned(key.clone()), value.clone()));
            }
        }
        pairs.sort_by(|left, right| left.0.cmp(&right.0));
        pairs
    }

    /// Evaluates the expressions. Returns `None` if the item contributes nothing.
    pub fn measure(&self, entry: &Entry<'_>, scratch: &Scratch) -> Result<Option<Measurement>, Failure<'_>> {
        let (text, expression) = &self.value;
        let value = match (expression.evaluate_number(entry, scratch), self.shape) {
            (Ok(Some(value)), _) => value,
            (Ok(None), MetricKind::Gauge) => return Ok(None),
            // As in Alloy, a gauge skips items for which a pattern, such as a Grok pattern, has no match.
            (Err(RunError::MissingKey(_)), MetricKind::Gauge) => return Ok(None),
            (Ok(None), _) => return Err((text.as_str(), "expected a number, found nil".into())),
            (Err(error), _) => return Err((text.as_str(), error)),
        };
        if self.shape == MetricKind::Exponential && !value.to_f64().is_finite() {
            return Err((text.as_str(), "an exponential histogram requires finite values".into()));
        }
        let Some((text, expression)) = &self.count else { return Ok(Some(Measurement { value, count: 1 })) };
        let count = match expression.evaluate_number(entry, scratch) {
            Ok(Some(count)) if count.to_f64() >= 0.0 => count.to_f64() as u64,
            Ok(_) => return Err((text.as_str(), "expected a count of at least 0".into())),
            Err(error) => return Err((text.as_str(), error)),
        };
        Ok((count > 0).then_some(Measurement { value, count }))
    }
}
