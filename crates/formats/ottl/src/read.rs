//! Reads the value at a path.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use otlp::{Message, Raw, Value};

use crate::datum::{Datum, Messages, NIL, lend, shown};
use crate::error::RunError;
use crate::fields::{Access, OfMetric, OfPoint, SPAN_KINDS};
use crate::place::{Place, View, descend};
use crate::points::{self, data_of};

impl Place {
    /// Returns the value, or `nil` if it is missing.
    pub(crate) fn read<'v>(&'v self, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let Some(access) = self.access else { return self.cached(view) };
        let message = view.message(self.part);
        Ok(match access {
            Access::Attributes(number) => return self.attributes(message, number, view),
            Access::Text(number) => text(message, number),
            Access::Count(number) | Access::Flags(number, _) => (message.number(number) as u32 as i64).into(),
            Access::Choice(number) => (message.number(number) as i32 as i64).into(),
            Access::Nanos(number) => (message.number(number) as i64).into(),
            Access::Time(number) => time(message.number(number)),
            Access::Id(number, 16) => Datum::TraceId(id(message, number)),
            Access::Id(number, _) => Datum::SpanId(id(message, number)),
            Access::IdText(number, 16) => otlp::hex(&id::<16>(message, number)).into(),
            Access::IdText(number, _) => otlp::hex(&id::<8>(message, number)).into(),
            Access::Value(number) => {
                let value = message.value(number).unwrap_or_default();
                return descend(value, &self.keys, view);
            }
            Access::ValueText(number) => {
                Datum::Plain(Value::Text(shown(&message.value(number).unwrap_or_default())))
            }
            Access::KindText(is_long) => kind_name(message.number(6), is_long).into(),
            Access::StatusCode => (Message::new(&message.bytes(15)).number(3) as i32 as i64).into(),
            Access::StatusMessage => Message::new(&message.bytes(15)).text(2).into_owned().into(),
            Access::Messages(number) => messages(self.name, message, number),
            Access::TraceState => self.trace_state(message),
            Access::EventIndex => match view.scratch.event {
                Some(index) => (index as i64).into(),
                None => return Err("the span event index is not set".into()),
            },
            Access::Metric(field) => self.metric(field, view),
            Access::Point(field) => return self.point(field, view),
        })
    }

    fn cached<'v>(&'v self, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let cache = &view.scratch.cache;
        let Some((first, rest)) = self.keys.split_first() else {
            return Ok(Datum::Plain(Value::Map(cache.clone())));
        };
        let name = first.name(view)?;
        match cache.iter().find(|(key, _)| *key == name) {
            Some((_, value)) => descend(value.clone(), rest, view),
            None => Ok(NIL),
        }
    }

    fn attributes<'v>(
        &'v self,
        message: &Message<'v>,
        number: u32,
        view: View<'_, 'v>,
    ) -> Result<Datum<'v>, RunError> {
        let Some((first, rest)) = self.keys.split_first() else {
            return Ok(Datum::Plain(Value::Map(message.attributes(number))));
        };
        match message.attribute(number, &first.name(view)?) {
            Some(value) if rest.is_empty() => Ok(Datum::Plain(value)),
            Some(value) => descend(value, rest, view),
            None => Ok(NIL),
        }
    }

    fn trace_state<'v>(&'v self, message: &Message<'v>) -> Datum<'v> {
        let state = message.text(3);
        let Some(crate::place::Key::Name(key)) = self.keys.first() else {
            return Datum::Plain(Value::Text(state));
        };
        let mut members = state.split(',').filter_map(|member| member.trim().split_once('='));
        members.find(|(name, _)| *name == key.as_ref()).map_or("", |(_, value)| value).to_owned().into()
    }

    fn metric<'v>(&self, field: OfMetric, view: View<'_, 'v>) -> Datum<'v> {
        let (shape, data) = data_of(self.part, view.entry);
        let Some(shape) = shape else { return if field == OfMetric::Type { 0.into() } else { NIL } };
        match field {
            OfMetric::Type => points::type_of(shape).into(),
            OfMetric::Temporality if points::has_temporality(shape) => (data.number(2) as i32 as i64).into(),
            OfMetric::IsMonotonic if shape == otlp::Shape::Sum => Datum::flag(data.number(3) != 0),
            OfMetric::DataPoints => messages(points::names(shape), &data, 1),
            _ => NIL,
        }
    }

    fn point<'v>(&'v self, field: OfPoint, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
        let message = &view.entry.item;
        let Some(number) = points::number(field, view.entry.shape) else { return Ok(NIL) };
        Ok(match field {
            OfPoint::Attributes => return self.attributes(message, number, view),
            OfPoint::Double | OfPoint::Sum => Datum::double(message.double(number).unwrap_or_default()),
            OfPoint::Int | OfPoint::Count | OfPoint::ZeroCount => (message.number(number) as i64).into(),
            OfPoint::Flags => (message.number(number) as u32 as i64).into(),
            OfPoint::Scale => (proto::wire::signed(message.number(number))).into(),
            OfPoint::Buckets(_) => messages("buckets", message, number),
            OfPoint::Exemplars | OfPoint::Quantiles => messages(self.name, message, number),
            OfPoint::BucketCounts => ints(points::fixed(message, number)),
            OfPoint::ExplicitBounds => {
                let bounds = points::fixed(message, number).into_iter().map(f64::from_bits);
                Datum::Plain(Value::List(bounds.map(Value::Double).collect()))
            }
            OfPoint::Offset(_) => proto::wire::signed(Message::new(&message.bytes(number)).number(1)).into(),
            OfPoint::ScaledCounts(_) => ints(points::varints(&Message::new(&message.bytes(number)), 2)),
        })
    }
}

fn ints(numbers: Vec<u64>) -> Datum<'static> {
    Datum::Plain(Value::List(numbers.into_iter().map(|number| Value::Int(number as i64)).collect()))
}

/// Returns the messages in a repeated field. `of` is their type name.
fn messages<'v>(of: &'static str, message: &Message<'v>, number: u32) -> Datum<'v> {
    let mut each = Vec::new();
    message.each(&mut |other, field| {
        if let (true, Raw::Bytes(content)) = (other == number, field) {
            each.push(content.clone());
        }
        true
    });
    Datum::Messages(Box::new(Messages { of, each }))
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
pub(crate) fn kind_name(number: u64, is_long: bool) -> String {
    let Some(name) = SPAN_KINDS.get(number as usize) else { return String::new() };
    if is_long {
        return format!("SPAN_KIND_{name}");
    }
    let mut short = name.to_ascii_lowercase();
    short[..1].make_ascii_uppercase();
    short
}

/// Borrows a constant.
pub(crate) fn constant<'v>(datum: &'v Datum<'static>) -> Datum<'v> {
    match datum {
        Datum::Plain(value) => Datum::Plain(lend(value)),
        other => other.clone(),
    }
}
