//! Reads the value at a path.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use otlp::{FieldValue, Message, Value};

use crate::datum::{Datum, Messages, NIL, borrow_value, stringify};
use crate::error::RunError;
use crate::fields::{Access, MetricField, PointField, SPAN_KINDS};
use crate::path::{EvalContext, ResolvedPath, descend};
use crate::points::{self, data_of};

impl ResolvedPath {
    /// Returns the value, or `nil` if it is missing.
    pub(crate) fn read<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let Some(access) = self.access else { return self.read_cache(eval_context) };
        let message = eval_context.message(self.part);
        Ok(match access {
            Access::Attributes(number) => return self.attributes(message, number, eval_context),
            Access::Text(number) => text(message, number),
            Access::Count(number) | Access::Flags(number, _) => (message.number(number) as u32 as i64).into(),
            Access::Enum(number) => (message.number(number) as i32 as i64).into(),
            Access::Nanos(number) => (message.number(number) as i64).into(),
            Access::Time(number) => time(message.number(number)),
            Access::Id(number, 16) => Datum::TraceId(id(message, number)),
            Access::Id(number, _) => Datum::SpanId(id(message, number)),
            Access::IdText(number, 16) => otlp::hex(&id::<16>(message, number)).into(),
            Access::IdText(number, _) => otlp::hex(&id::<8>(message, number)).into(),
            Access::Value(number) => {
                let value = message.value(number).unwrap_or_default();
                return descend(value, &self.keys, eval_context);
            }
            Access::ValueText(number) => {
                Datum::Plain(Value::Text(stringify(&message.value(number).unwrap_or_default())))
            }
            Access::KindText(is_prefixed) => kind_name(message.number(6), is_prefixed).into(),
            Access::StatusCode => (Message::new(&message.bytes(15)).number(3) as i32 as i64).into(),
            Access::StatusMessage => Message::new(&message.bytes(15)).text(2).into_owned().into(),
            Access::Messages(number) => messages(self.name, message, number),
            Access::TraceState => self.trace_state(message),
            Access::EventIndex => match eval_context.scratch.event {
                Some(index) => (index as i64).into(),
                None => return Err("the span event index is not set".into()),
            },
            Access::Metric(field) => self.metric(field, eval_context),
            Access::Point(field) => return self.point(field, eval_context),
            Access::SchemaUrl => Datum::Plain(Value::Text(message.schema_url())),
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
        message: &Message<'v>,
        number: u32,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Datum<'v>, RunError> {
        let Some((first, rest)) = self.keys.split_first() else {
            return Ok(Datum::Plain(Value::Map(message.attributes(number))));
        };
        match message.attribute(number, &first.name(eval_context)?) {
            Some(value) if rest.is_empty() => Ok(Datum::Plain(value)),
            Some(value) => descend(value, rest, eval_context),
            None => Ok(NIL),
        }
    }

    fn trace_state<'v>(&'v self, message: &Message<'v>) -> Datum<'v> {
        let state = message.text(3);
        let Some(crate::path::Key::Name(key)) = self.keys.first() else {
            return Datum::Plain(Value::Text(state));
        };
        let Some(members) = crate::trace_state::members(&state) else { return NIL };
        let member = members.into_iter().find(|(name, _)| *name == &**key);
        member.map_or("", |(_, value)| value).to_owned().into()
    }

    fn metric<'v>(&self, field: MetricField, eval_context: EvalContext<'_, 'v>) -> Datum<'v> {
        let (shape, data) = data_of(self.part, eval_context.entry);
        let Some(shape) = shape else { return if field == MetricField::Type { 0.into() } else { NIL } };
        match field {
            MetricField::Type => points::type_of(shape).into(),
            MetricField::Temporality if points::has_temporality(shape) => {
                (data.number(2) as i32 as i64).into()
            }
            MetricField::IsMonotonic if shape == otlp::MetricKind::Sum => {
                Datum::from_bool(data.number(3) != 0)
            }
            MetricField::DataPoints => messages(points::point_type_name(shape), &data, 1),
            _ => NIL,
        }
    }

    fn point<'v>(
        &'v self,
        field: PointField,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Datum<'v>, RunError> {
        let message = &eval_context.entry.item;
        let Some(number) = points::number(field, eval_context.entry.shape) else { return Ok(NIL) };
        Ok(match field {
            PointField::Attributes => return self.attributes(message, number, eval_context),
            PointField::Double | PointField::Sum => Datum::double(message.double(number).unwrap_or_default()),
            PointField::Int | PointField::Count | PointField::ZeroCount => {
                (message.number(number) as i64).into()
            }
            PointField::Flags => (message.number(number) as u32 as i64).into(),
            PointField::Scale => (proto::wire::signed(message.number(number))).into(),
            PointField::Buckets(_) => messages("buckets", message, number),
            PointField::Exemplars | PointField::Quantiles => messages(self.name, message, number),
            PointField::BucketCounts => ints(points::fixed64s(message, number)),
            PointField::ExplicitBounds => {
                let bounds = points::fixed64s(message, number).into_iter().map(f64::from_bits);
                Datum::Plain(Value::List(bounds.map(Value::Double).collect()))
            }
            PointField::Offset(_) => {
                proto::wire::signed(Message::new(&message.bytes(number)).number(1)).into()
            }
            PointField::ScaledCounts(_) => ints(points::varints(&Message::new(&message.bytes(number)), 2)),
        })
    }
}

fn ints(numbers: Vec<u64>) -> Datum<'static> {
    Datum::Plain(Value::List(numbers.into_iter().map(|number| Value::Int(number as i64)).collect()))
}

/// Returns the messages in a repeated field. `type_name` is their type name.
fn messages<'v>(type_name: &'static str, message: &Message<'v>, number: u32) -> Datum<'v> {
    let mut encoded = Vec::new();
    message.for_each_field(&mut |other, field| {
        if let (true, FieldValue::Bytes(content)) = (other == number, field) {
            encoded.push(content.clone());
        }
        true
    });
    Datum::Messages(Box::new(Messages { type_name, encoded }))
}

fn text<'v>(message: &Message<'v>, number: u32) -> Datum<'v> {
    Datum::Plain(Value::Text(message.text(number)))
}

/// Converts an OTLP timestamp. As in the reference implementation, times after 2262 wrap to before 1970.
fn time(nanos: u64) -> Datum<'static> {
    let time = Timestamp::from_nanosecond((nanos as i64).into()).unwrap_or_default();
    Datum::Time(time, TimeZone::UTC)
}

/// Returns an ID, or zeros if it is missing.
fn id<const N: usize>(message: &Message<'_>, number: u32) -> [u8; N] {
    message.bytes(number).as_ref().try_into().unwrap_or([0; N])
}

/// Formats a span kind as `Server` or `SPAN_KIND_SERVER`.
pub(crate) fn kind_name(number: u64, is_prefixed: bool) -> String {
    let Some(name) = SPAN_KINDS.get(number as usize) else { return String::new() };
    if is_prefixed {
        return format!("SPAN_KIND_{name}");
    }
    let mut short = name.to_ascii_lowercase();
    short[..1].make_ascii_uppercase();
    short
}

/// Borrows a constant.
pub(crate) fn constant<'v>(datum: &'v Datum<'static>) -> Datum<'v> {
    match datum {
        Datum::Plain(value) => Datum::Plain(borrow_value(value)),
        other => other.clone(),
    }
}
