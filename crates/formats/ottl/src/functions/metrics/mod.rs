//! Functions of the transform processor that modify metrics or derive new ones
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/processor/transformprocessor/README.md>).

mod aggregate;
mod buckets;
mod explicit;
mod percentile;

use otlp::encode::Number;

use otlp::{DataPoint, EncodedPoint, Entry, Metric, MetricData, MetricKind, NumberPoint, Temporality, Value};

use super::ParameterType::{AnyList, BoolLiteral, DoubleLiteral, Text, TextLiteral, TextLiteralList};
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::context::Context;
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

const METRIC: &[Context] = &[Context::Metric];
const DATA_POINT: &[Context] = &[Context::DataPoint];
const TO_SUM: &[super::Parameter] = &[
    required("string_agg_temp", TextLiteral),
    required("monotonic", BoolLiteral),
    optional("suffix", TextLiteral),
];

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    editor("convert_sum_to_gauge", &[], |_, entry, _| {
        convert(entry, MetricKind::Sum, MetricData::empty(MetricKind::Gauge));
        Ok(())
    })
    .only_in(METRIC),
    editor(
        "convert_gauge_to_sum",
        &[required("string_agg_temp", TextLiteral), required("monotonic", BoolLiteral)],
        |arguments, entry, _| {
            let sum = empty_sum(temporality(arguments), arguments.bool_literal(1).unwrap_or(false));
            convert(entry, MetricKind::Gauge, sum);
            Ok(())
        },
    )
    .only_in(METRIC)
    .with_check(check_temporality),
    editor(
        "extract_sum_metric",
        &[required("monotonic", BoolLiteral), optional("suffix", TextLiteral)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, Total::Sum),
    )
    .only_in(METRIC),
    editor(
        "extract_count_metric",
        &[required("monotonic", BoolLiteral), optional("suffix", TextLiteral)],
        |arguments, entry, scratch| extract(arguments, entry, scratch, Total::Count),
    )
    .only_in(METRIC),
    editor("convert_summary_sum_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, Total::Sum)
    })
    .only_in(DATA_POINT)
    .with_check(check_temporality),
    editor("convert_summary_count_val_to_sum", TO_SUM, |arguments, entry, scratch| {
        convert_summary(arguments, entry, scratch, Total::Count)
    })
    .only_in(DATA_POINT)
    .with_check(check_temporality),
    editor(
        "convert_summary_quantile_val_to_gauge",
        &[optional("attribute_key", TextLiteral), optional("suffix", TextLiteral)],
        convert_quantiles,
    )
    .only_in(METRIC),
    editor(
        "copy_metric",
        &[optional("name", Text), optional("description", Text), optional("unit", Text)],
        copy_metric,
    )
    .only_in(METRIC),
    editor(
        "extract_percentile_metric",
        &[required("percentile", DoubleLiteral), optional("suffix", TextLiteral)],
        percentile::extract,
    )
    .only_in(METRIC)
    .with_check(percentile::check),
    editor("scale_metric", &[required("multiplier", DoubleLiteral), optional("unit", Text)], scale_metric)
        .only_in(METRIC),
    editor(
        "aggregate_on_attributes",
        &[required("aggregation_function", TextLiteral), optional("attributes", TextLiteralList)],
        aggregate::on_attributes,
    )
    .only_in(METRIC)
    .with_check(aggregate::check),
    editor(
        "aggregate_on_attribute_value",
        &[
            required("aggregation_function", TextLiteral),
            required("attribute", TextLiteral),
            required("values", TextLiteralList),
            required("new_value", TextLiteral),
        ],
        aggregate::on_attribute_value,
    )
    .only_in(METRIC)
    .with_check(aggregate::check),
    editor(
        "merge_histogram_buckets",
        &[required("target_value", super::ParameterType::DoubleLike), optional("method", TextLiteral)],
        buckets::merge,
    )
    .only_in(DATA_POINT)
    .with_check(buckets::check),
    editor(
        "convert_exponential_histogram_to_histogram",
        &[required("distribution_fn", TextLiteral), required("explicit_bounds", AnyList)],
        explicit::convert,
    )
    .only_in(METRIC)
    .with_check(explicit::check),
];

fn check_temporality(arguments: &Arguments) -> Result<(), String> {
    if temporality(arguments) != Temporality::UNSPECIFIED {
        Ok(())
    } else {
        Err("the temporality must be \"delta\" or \"cumulative\"".to_owned())
    }
}

fn temporality(arguments: &Arguments) -> Temporality {
    match arguments.text_literal(0) {
        Some("delta") => Temporality::DELTA,
        Some("cumulative") => Temporality::CUMULATIVE,
        _ => Temporality::UNSPECIFIED,
    }
}

/// Returns the data of the entry's metric if it has this type.
fn data_of_kind<'a>(entry: &Entry<'a>, kind: MetricKind) -> Option<MetricData<'a>> {
    entry.metric.data().filter(|data| data.kind() == kind)
}

fn empty_sum(temporality: Temporality, is_monotonic: bool) -> MetricData<'static> {
    let mut sum = MetricData::empty(MetricKind::Sum);
    sum.set_temporality(temporality);
    sum.set_monotonic(is_monotonic);
    sum
}

/// Moves the data points of a metric of the type `from` into the data `to`, which replaces the original.
fn convert<'a>(entry: &mut Entry<'a>, from: MetricKind, mut to: MetricData<'a>) {
    let Some(data) = data_of_kind(entry, from) else { return };

    to.set_points(data.encoded_points());
    entry.metric.set_data(&to);
}

/// A new metric to add next to the one being edited.
struct DerivedMetric<'m> {
    suffix: &'m str,
    unit: Option<&'m str>,
    /// The data without its points.
    data: MetricData<'static>,
    points: Vec<EncodedPoint<'static>>,
}

impl DerivedMetric<'_> {
    /// Adds the metric, deriving its name from the metric `source`.
    fn add(mut self, source: &Metric<'_>, entry: &Entry<'_>, scratch: &mut Scratch) {
        let count = self.points.len();
        self.data.set_points(self.points);

        let mut metric = Metric::default();
        metric.set_name(format!("{}{}", source.name(), self.suffix));
        metric.set_description(source.description());
        metric.set_unit(self.unit.map_or_else(|| source.unit(), Into::into));
        metric.set_data(&self.data);
        scratch.add_metric(entry, &metric, count);
    }
}

/// Creates a number data point with the attributes and timestamps of `source`.
fn number_point(source: &DataPoint<'_>, value: Number) -> DataPoint<'static> {
    let mut point = NumberPoint::default();
    point.set_start_time(source.start_time());
    point.set_time(source.time());
    point.set_value(value);
    point.attributes_mut().set_all(&source.attributes().to_vec());
    DataPoint::Number(point)
}

/// A total over the observations of a histogram or a summary.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Total {
    Sum,
    Count,
}

impl Total {
    /// Returns a number data point with this total of `point`, or `None` if `point` does not have it.
    fn extract(self, point: &DataPoint<'_>) -> Option<EncodedPoint<'static>> {
        let value = match self {
            Self::Sum => Number::Double(point.sum()?),
            Self::Count => Number::Int(point.count()? as i64),
        };
        Some(number_point(point, value).encode())
    }

    fn default_suffix(self) -> &'static str {
        match self {
            Self::Sum => "_sum",
            Self::Count => "_count",
        }
    }
}

fn extract(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    total: Total,
) -> Result<(), RunError> {
    const NO_TOTALS: &str = "only histograms and summaries have sums and counts";

    let data = entry.metric.data().ok_or(NO_TOTALS)?;
    let temporality = match data.kind() {
        MetricKind::Gauge | MetricKind::Sum => return Err(NO_TOTALS.into()),
        MetricKind::Histogram | MetricKind::Exponential => data.temporality(),
        MetricKind::Summary => Temporality::CUMULATIVE,
    };
    if temporality == Temporality::UNSPECIFIED {
        return Err(NO_TOTALS.into());
    }

    let points: Vec<_> = data.points().filter_map(|point| total.extract(&point)).collect();
    if !points.is_empty() {
        let new = DerivedMetric {
            suffix: arguments.text_literal(1).unwrap_or(total.default_suffix()),
            unit: (total == Total::Count).then_some("1"),
            data: empty_sum(temporality, arguments.bool_literal(0).unwrap_or(false)),
            points,
        };
        new.add(&entry.metric, entry, scratch);
    }
    Ok(())
}

/// Converts only the current data point. The reference implementation adds a metric with all points for each
/// point.
fn convert_summary(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    total: Total,
) -> Result<(), RunError> {
    if entry.data.kind() != MetricKind::Summary {
        return Ok(());
    }

    let new = DerivedMetric {
        suffix: arguments.text_literal(2).unwrap_or(total.default_suffix()),
        unit: None,
        data: empty_sum(temporality(arguments), arguments.bool_literal(1).unwrap_or(false)),
        points: total.extract(&entry.point).into_iter().collect(),
    };
    new.add(&entry.metric, entry, scratch);
    Ok(())
}

fn convert_quantiles(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let Some(data) = data_of_kind(entry, MetricKind::Summary) else { return Ok(()) };
    let key = arguments.text_literal(0).unwrap_or("quantile");

    let mut points = Vec::new();
    for source in data.points() {
        let DataPoint::Summary(summary) = &source else { continue };
        for quantile in summary.quantiles() {
            let mut point = number_point(&source, Number::Double(quantile.value().unwrap_or_default()));
            point.attributes_mut().set(key, &Value::Double(quantile.quantile()));
            points.push(point.encode());
        }
    }

    let suffix = arguments.text_literal(1).unwrap_or(".quantiles");
    let new = DerivedMetric { suffix, unit: None, data: MetricData::empty(MetricKind::Gauge), points };
    new.add(&entry.metric, entry, scratch);
    Ok(())
}

fn copy_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let eval_context = EvalContext { entry, scratch };
    let mut copy = entry.metric.clone();
    if arguments.is_given(0) {
        copy.set_name(arguments.text(0, eval_context)?);
    }
    if arguments.is_given(1) {
        copy.set_description(arguments.text(1, eval_context)?);
    }
    if arguments.is_given(2) {
        copy.set_unit(arguments.text(2, eval_context)?);
    }

    let count = copy.data().map_or(0, |data| data.points().count());
    scratch.add_metric(entry, &copy, count);
    Ok(())
}

fn scale_metric(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let factor = arguments.double_literal(0).unwrap_or(1.0);
    let unit =
        if arguments.is_given(1) { Some(arguments.text(1, EvalContext { entry, scratch })?) } else { None };
    let data = entry.metric.data().filter(|data| data.kind() != MetricKind::Exponential);
    let mut data = data.ok_or("exponential histograms cannot be scaled")?;

    let scaled = data.points().map(|point| scale(point, factor)).collect();
    data.set_points(scaled);
    entry.metric.set_data(&data);

    if let Some(unit) = unit {
        entry.metric.set_unit(unit);
    }
    Ok(())
}

fn scale(mut point: DataPoint<'_>, factor: f64) -> EncodedPoint<'static> {
    let multiply = |value: f64| value * factor;

    match &mut point {
        DataPoint::Number(point) => {
            if let Some(value) = point.value() {
                point.set_value(scale_number(value, factor));
            }
        }
        DataPoint::Histogram(point) => {
            point.set_sum(point.sum().map(multiply));
            point.set_min(point.min().map(multiply));
            point.set_max(point.max().map(multiply));
            point.set_explicit_bounds(point.explicit_bounds().into_iter().map(multiply));

            let exemplars = point.exemplars().map(|mut exemplar| {
                if let Some(value) = exemplar.value() {
                    exemplar.set_value(scale_number(value, factor));
                }
                exemplar.encode()
            });
            let exemplars = exemplars.collect();
            point.set_exemplars(exemplars);
        }
        DataPoint::Summary(point) => {
            point.set_sum(point.sum().map(multiply));

            let quantiles = point.quantiles().map(|mut quantile| {
                quantile.set_value(quantile.value().map(multiply));
                quantile.encode()
            });
            let quantiles = quantiles.collect();
            point.set_quantiles(quantiles);
        }
        DataPoint::Exponential(_) => {}
    }
    point.encode()
}

fn scale_number(value: Number, factor: f64) -> Number {
    match value {
        Number::Double(value) => Number::Double(value * factor),
        Number::Int(value) => Number::Int(crate::number::truncate(value as f64 * factor)),
    }
}
