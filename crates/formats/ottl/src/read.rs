//! Reads the value at a path.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use otlp::{Attributes, DataPoint, Encoded, MetricKind, Span, SpanKind, Value};

use crate::datum::{Datum, Messages, NIL, stringify};
use crate::error::RunError;
use crate::fields::{Access, IdKind, KindFormat, MetricField, PointField};
use crate::path::{EvalContext, ResolvedPath, descend};
use crate::points::{self, Sign, data_of};

impl ResolvedPath {
    /// Returns the value, or `nil` if it is missing.
    pub(crate) fn read<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let Some(access) = self.access else { return self.read_cache(eval_context) };
        let entry = eval_context.entry;

        Ok(match access {
            Access::Attributes(get, _) => return self.attributes(get(entry), eval_context),
            Access::Text(get, _) => Datum::Plain(Value::Text(get(entry))),
            Access::Unsigned(get, _) => i64::from(get(entry)).into(),
            Access::Enum(get, _) => enum_value(get(entry)),
            Access::Nanos(get, _) => (get(entry) as i64).into(),
            Access::Time(get, _) => time(get(entry)),
            Access::Id(IdKind::Trace, get, _) => Datum::TraceId(id(&get(entry))),
            Access::Id(IdKind::Span, get, _) => Datum::SpanId(id(&get(entry))),
            Access::IdText(IdKind::Trace, get, _) => otlp::hex(&id::<16>(&get(entry))).into(),
            Access::IdText(IdKind::Span, get, _) => otlp::hex(&id::<8>(&get(entry))).into(),
            Access::Body => {
                return descend(entry.record.body().unwrap_or_default(), &self.keys, eval_context);
            }
            Access::BodyText => {
                Datum::Plain(Value::Text(stringify(&entry.record.body().unwrap_or_default())))
            }
            Access::KindText(format) => kind_name(entry.span.kind(), format).into(),
            Access::SpanFlags => i64::from(entry.span.flags()).into(),
            Access::StatusCode => enum_value(entry.span.status().code()),
            Access::StatusMessage => entry.span.status().message().into_owned().into(),
            Access::Status => messages(self.name, entry.span.encoded_status()),
            Access::Events => messages(self.name, entry.span.encoded_events()),
            Access::Links => messages(self.name, entry.span.encoded_links()),
            Access::TraceState => self.trace_state(&entry.span),
            Access::EventIndex => match eval_context.scratch.event {
                Some(index) => (index as i64).into(),
                None => return Err("the span event index is not set".into()),
            },
            Access::Metric(field) => metric_field(field, eval_context),
            Access::Point(field) => self.point_field(field, &entry.point),
            Access::Request(field) => return crate::request::read(field, &self.keys, eval_context),
        })
    }

    fn read_cache<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let cache = &eval_context.scratch.cache;
        let Some((first, rest)) = self.keys.split_first() else {
            return Ok(Datum::Plain(Value::Map(cache.clone())));
        };
        let name = first.name(eval_context)?;
        match cache.iter().find(|(key, _)| *key == name) {
            Some((_, value)) => descend(value.clone(), rest, eval_context),
            None => Ok(NIL),
        }
    }

    fn attributes<'v>(
        &'v self,
        attributes: Attributes<'_, 'v>,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Datum<'v>, RunError> {
        let Some((first, rest)) = self.keys.split_first() else {
            return Ok(Datum::Plain(Value::Map(attributes.to_vec())));
        };
        match attributes.get(&first.name(eval_context)?) {
            Some(value) if rest.is_empty() => Ok(Datum::Plain(value)),
            Some(value) => descend(value, rest, eval_context),
            None => Ok(NIL),
        }
    }

    fn trace_state<'v>(&'v self, span: &Span<'v>) -> Datum<'v> {
        let state = span.trace_state();
        let Some(crate::path::Key::Name(key)) = self.keys.first() else {
            return Datum::Plain(Value::Text(state));
        };
        let Some(members) = crate::trace_state::members(&state) else { return NIL };
        let member = members.into_iter().find(|(name, _)| *name == &**key);
        member.map_or("", |(_, value)| value).to_owned().into()
    }

    /// Returns a field of a data point, or `nil` if its type has no such field.
    fn point_field<'v>(&self, field: PointField, point: &DataPoint<'v>) -> Datum<'v> {
        use DataPoint::{Exponential, Histogram, Number, Summary};

        match (field, point) {
            (PointField::Double, Number(point)) => Datum::double(point.as_double().unwrap_or_default()),
            (PointField::Int, Number(point)) => point.as_int().unwrap_or_default().into(),
            (PointField::Exemplars, Number(point)) => messages(self.name, point.encoded_exemplars()),
            (PointField::Exemplars, Histogram(point)) => messages(self.name, point.encoded_exemplars()),
            (PointField::Exemplars, Exponential(point)) => messages(self.name, point.encoded_exemplars()),
            (PointField::Count, _) => point.count().map_or(NIL, |count| (count as i64).into()),
            (PointField::Sum, Histogram(_) | Exponential(_) | Summary(_)) => {
                Datum::double(point.sum().unwrap_or_default())
            }
            (PointField::BucketCounts, Histogram(point)) => ints(point.bucket_counts()),
            (PointField::ExplicitBounds, Histogram(point)) => {
                Datum::Plain(Value::List(point.explicit_bounds().into_iter().map(Value::Double).collect()))
            }
            (PointField::Scale, Exponential(point)) => point.scale().into(),
            (PointField::ZeroCount, Exponential(point)) => (point.zero_count() as i64).into(),
            (PointField::Buckets(Sign::Positive), Exponential(point)) => {
                messages("buckets", point.encoded_positive())
            }
            (PointField::Buckets(Sign::Negative), Exponential(point)) => {
                messages("buckets", point.encoded_negative())
            }
            (PointField::Offset(sign), Exponential(point)) => sign.buckets(point).offset().into(),
            (PointField::ScaledCounts(sign), Exponential(point)) => ints(sign.buckets(point).bucket_counts()),
            (PointField::Quantiles, Summary(point)) => messages(self.name, point.encoded_quantiles()),
            _ => NIL,
        }
    }
}

/// Returns a field of the metric's data, or `nil` if its type has no such field.
fn metric_field<'v>(field: MetricField, eval_context: EvalContext<'_, 'v>) -> Datum<'v> {
    let Some(data) = data_of(eval_context.entry) else {
        return if field == MetricField::Type { 0.into() } else { NIL };
    };

    let shape = data.kind();
    match field {
        MetricField::Type => points::type_of(shape).into(),
        MetricField::Temporality if shape.has_temporality() => enum_value(data.temporality()),
        MetricField::IsMonotonic if shape == MetricKind::Sum => Datum::from_bool(data.is_monotonic()),
        MetricField::DataPoints => messages(points::point_type_name(shape), data.encoded_points()),
        _ => NIL,
    }
}

fn enum_value(value: impl Into<i32>) -> Datum<'static> {
    i64::from(value.into()).into()
}

fn ints(numbers: Vec<u64>) -> Datum<'static> {
    Datum::Plain(Value::List(numbers.into_iter().map(|number| Value::Int(number as i64)).collect()))
}

/// Wraps nested messages. `type_name` decides to which paths they can be assigned.
fn messages<'v, M>(type_name: &'static str, messages: impl IntoIterator<Item = Encoded<'v, M>>) -> Datum<'v> {
    let encoded = messages.into_iter().map(Encoded::into_bytes).collect();
    Datum::Messages(Box::new(Messages { type_name, encoded }))
}

/// Converts an OTLP timestamp. As in the reference implementation, times after 2262 wrap to before 1970.
fn time(nanos: u64) -> Datum<'static> {
    let time = Timestamp::from_nanosecond((nanos as i64).into()).unwrap_or_default();
    Datum::Time(time, TimeZone::UTC)
}

/// Returns an ID, or zeros if it is missing.
fn id<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().unwrap_or([0; N])
}

/// Formats a span kind as `Server` or `SPAN_KIND_SERVER`.
pub(crate) fn kind_name(kind: SpanKind, format: KindFormat) -> String {
    let Some(name) = kind.name() else { return String::new() };
    if format == KindFormat::Prefixed {
        return format!("SPAN_KIND_{name}");
    }
    let mut short = name.to_ascii_lowercase();
    short[..1].make_ascii_uppercase();
    short
}

/// Borrows a constant.
pub(crate) fn constant<'v>(datum: &'v Datum<'static>) -> Datum<'v> {
    match datum {
        Datum::Plain(value) => Datum::Plain(value.to_borrowed()),
        other => other.clone(),
    }
}
