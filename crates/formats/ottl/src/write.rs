//! Writes the value at a path.

use std::borrow::Cow;

use otlp::{Entry, FieldValue, Message, MetricKind, Value};
use proto::write::{self, zigzag};

use crate::context::EntryPart;
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::fields::{Access, MetricField, PointField, SPAN_KINDS};
use crate::path::{EvalContext, Key, ResolvedPath, message_mut, store_at};
use crate::points::{self, data_of, encode_packed};
use crate::read::kind_name;
use crate::scratch::Scratch;

impl ResolvedPath {
    /// Writes a value. Scalar fields reject `nil`.
    pub(crate) fn write<'v, 'a: 'v>(
        &'v self,
        entry: &mut Entry<'a>,
        scratch: &mut Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let Some(access) = self.access else { return self.write_cache(entry, scratch, datum) };
        match access {
            Access::Attributes(number) => return self.write_attributes(number, entry, scratch, datum),
            Access::Value(number) => return self.write_value(number, entry, scratch, datum),
            Access::Point(field) => return self.write_point(field, entry, scratch, datum),
            Access::Metric(field) => return self.write_metric(field, entry, datum),
            _ => {}
        }
        let message = message_mut(entry, self.part);
        match access {
            Access::Text(number) => set_text(message, number, datum.into_text()?),
            Access::Count(number) => {
                message.set(number, Some(FieldValue::Number((datum.into_int()? as u32).into())))
            }
            Access::Enum(number) => {
                message.set(number, Some(FieldValue::Number(encode_enum(datum.into_int()?))))
            }
            Access::Flags(number, is_checked) => {
                let flags = datum.into_int()?;
                if is_checked && u32::try_from(flags).is_err() {
                    return Err(format!("{flags} is out of range").into());
                }
                message.set(number, Some(FieldValue::Fixed32(flags as u32)));
            }
            Access::Nanos(number) => message.set(number, Some(FieldValue::Fixed64(datum.into_int()? as u64))),
            Access::Time(number) => {
                let nanos = datum.into_time()?.0.as_nanosecond();
                message.set(number, Some(FieldValue::Fixed64(nanos as u64)));
            }
            Access::Id(number, len) => set_id(message, number, &id(&datum, len)?),
            Access::IdText(number, len) => {
                let text = datum.into_text()?;
                let id = from_hex(&text).filter(|id| id.len() == len);
                let id = id.ok_or_else(|| {
                    format!(
                        "{text:.40?} must have {} hexadecimal digits",
                        2 * len,
                        text = model::Truncated(&text)
                    )
                })?;
                set_id(message, number, &id);
            }
            Access::ValueText(number) => {
                let value = Value::Text(datum.into_text()?);
                replace_value(message, number, &value);
            }
            Access::KindText(is_prefixed) => {
                let number = kind(&datum.into_text()?, is_prefixed)?;
                message.set(6, Some(FieldValue::Number(number)));
            }
            Access::StatusCode => {
                let code = encode_enum(datum.into_int()?);
                edit_nested(message, 15, |status| status.set(3, Some(FieldValue::Number(code))));
            }
            Access::StatusMessage => {
                let text = datum.into_text()?;
                edit_nested(message, 15, |status| set_text(status, 2, text));
            }
            Access::Messages(number) => write_messages(message, number, self.name, datum)?,
            Access::TraceState => self.write_trace_state(message, datum)?,
            Access::SchemaUrl => message.set_schema_url(datum.into_text()?.into_owned()),
            Access::Request(_) => return Err(format!("`otelcol.{}` is read-only", self.name).into()),
            _ => return Err("the event index is read-only".into()),
        }
        Ok(())
    }

    fn write_cache<'v, 'a: 'v>(
        &'v self,
        entry: &Entry<'a>,
        scratch: &mut Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let to_owned_pair =
            |(key, value): (Cow<'_, str>, Value<'_>)| (key.into_owned().into(), value.into_owned());
        if self.keys.is_empty() {
            scratch.cache = if datum.is_nil() {
                Vec::new()
            } else {
                datum.into_map()?.into_iter().map(to_owned_pair).collect()
            };
            return Ok(());
        }
        let value = datum.into_value()?;
        let mut root = Value::Map(scratch.cache.clone());
        store_at(&mut root, &self.keys, value, EvalContext { entry, scratch })?;
        if let Value::Map(pairs) = root {
            scratch.cache = pairs.into_iter().map(to_owned_pair).collect();
        }
        Ok(())
    }

    fn write_attributes<'v, 'a: 'v>(
        &'v self,
        number: u32,
        entry: &mut Entry<'a>,
        scratch: &Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let Some((first, rest)) = self.keys.split_first() else {
            let pairs = if datum.is_nil() { Vec::new() } else { datum.into_map()? };
            message_mut(entry, self.part).set_attributes(number, &pairs);
            return Ok(());
        };
        let eval_context = EvalContext { entry, scratch };
        let name = first.name(eval_context)?;
        let mut value = datum.into_value()?;
        if !rest.is_empty() {
            let mut root = eval_context.message(self.part).attribute(number, &name).unwrap_or_default();
            store_at(&mut root, rest, value, eval_context)?;
            value = root;
        }
        message_mut(entry, self.part).set_attribute(number, &name, &value);
        Ok(())
    }

    /// Writes a log record's body.
    fn write_value<'v, 'a: 'v>(
        &'v self,
        number: u32,
        entry: &mut Entry<'a>,
        scratch: &Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let mut value = datum.into_value()?;
        if !self.keys.is_empty() {
            let eval_context = EvalContext { entry, scratch };
            let mut root = eval_context.message(self.part).value(number).unwrap_or_default();
            if !matches!(root, Value::Map(_) | Value::List(_)) {
                return Err(format!("{} cannot be indexed", crate::datum::type_name(&root)).into());
            }
            store_at(&mut root, &self.keys, value, eval_context)?;
            value = root;
        }
        replace_value(message_mut(entry, self.part), number, &value);
        Ok(())
    }

    fn write_trace_state(&self, message: &mut Message<'_>, datum: Datum<'_>) -> Result<(), RunError> {
        let value = datum.into_text()?;
        let Some(Key::Name(key)) = self.keys.first() else {
            set_text(message, 3, value);
            return Ok(());
        };
        // As in the reference implementation, an invalid state or member is not an error.
        let updated = crate::trace_state::insert(&message.text(3), key, &value);
        if let Some(state) = updated {
            set_text(message, 3, state.into());
        }
        Ok(())
    }

    fn write_metric(
        &self,
        field: MetricField,
        entry: &mut Entry<'_>,
        datum: Datum<'_>,
    ) -> Result<(), RunError> {
        let (Some(shape), mut data) = data_of(self.part, entry) else { return Ok(()) };
        match field {
            // As upstream, the type is read-only. The `convert_…` functions change it.
            MetricField::Type => return Ok(()),
            MetricField::Temporality => {
                let temporality = encode_enum(datum.into_int()?);
                if !points::has_temporality(shape) {
                    return Ok(());
                }
                data.set(2, Some(FieldValue::Number(temporality)));
            }
            MetricField::IsMonotonic => {
                let is_monotonic = datum.into_bool()?;
                if shape != MetricKind::Sum {
                    return Ok(());
                }
                data.set(3, Some(FieldValue::Number(is_monotonic.into())));
            }
            MetricField::DataPoints if self.part == EntryPart::Metric => {
                return Err("cannot replace the data points of a metric while editing one of them".into());
            }
            MetricField::DataPoints => write_messages(&mut data, 1, points::point_type_name(shape), datum)?,
        }
        write_data(self.part, entry, shape, data);
        Ok(())
    }

    fn write_point<'v, 'a: 'v>(
        &'v self,
        field: PointField,
        entry: &mut Entry<'a>,
        scratch: &Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let Some(number) = points::number(field, entry.shape) else {
            return Err(
                format!("{} have no field `{}`", points::point_type_name(entry.shape), self.name).into()
            );
        };
        if field == PointField::Attributes {
            return self.write_attributes(number, entry, scratch, datum);
        }
        let shape = entry.shape;
        let point = &mut entry.item;
        match field {
            PointField::Double | PointField::Int => {
                let is_double = field == PointField::Double;
                let bits = if is_double { datum.into_double()?.to_bits() } else { datum.into_int()? as u64 };
                point.replace(if is_double { 6 } else { 4 }, []);
                point.replace(number, [FieldValue::Fixed64(bits)]);
            }
            PointField::Sum if shape == MetricKind::Summary => {
                point.set(number, Some(FieldValue::Fixed64(datum.into_double()?.to_bits())));
            }
            PointField::Sum => point.replace(number, [FieldValue::Fixed64(datum.into_double()?.to_bits())]),
            PointField::Flags => {
                point.set(number, Some(FieldValue::Number((datum.into_int()? as u32).into())))
            }
            PointField::Count | PointField::ZeroCount => {
                point.set(number, Some(FieldValue::Fixed64(datum.into_int()? as u64)))
            }
            PointField::Scale => point.set(number, Some(FieldValue::Number(signed(datum.into_int()?)))),
            PointField::BucketCounts => point.set(number, Some(encode_packed(&ints(datum)?))),
            PointField::ExplicitBounds => {
                let bounds = if datum.is_nil() { Vec::new() } else { datum.into_list()? };
                let bounds =
                    bounds.into_iter().map(|bound| Datum::Plain(bound).into_double().map(f64::to_bits));
                point.set(number, Some(encode_packed(&bounds.collect::<Result<Vec<_>, _>>()?)));
            }
            PointField::Offset(_) => {
                let offset = signed(datum.into_int()?);
                edit_nested(point, number, |buckets| buckets.set(1, Some(FieldValue::Number(offset))));
            }
            PointField::ScaledCounts(_) => {
                let mut packed = Vec::new();
                ints(datum)?.into_iter().for_each(|count| write::varint(count, &mut packed));
                edit_nested(point, number, |buckets| buckets.set(2, Some(FieldValue::Bytes(packed.into()))));
            }
            PointField::Buckets(_) => write_messages(point, number, "buckets", datum)?,
            _ => write_messages(point, number, self.name, datum)?,
        }
        Ok(())
    }
}

/// Writes back a metric's data message.
pub(crate) fn write_data<'a>(part: EntryPart, entry: &mut Entry<'a>, shape: MetricKind, data: Message<'a>) {
    if part == EntryPart::Metric {
        entry.data = data;
    } else {
        let mut content = Vec::new();
        data.write(&mut content);
        for other in [
            MetricKind::Gauge,
            MetricKind::Sum,
            MetricKind::Histogram,
            MetricKind::Exponential,
            MetricKind::Summary,
        ] {
            entry.item.replace(other as u32, []);
        }
        entry.item.replace(shape as u32, [FieldValue::Bytes(content.into())]);
    }
}

fn ints(datum: Datum<'_>) -> Result<Vec<u64>, RunError> {
    let numbers = if datum.is_nil() { Vec::new() } else { datum.into_list()? };
    numbers.into_iter().map(|number| Datum::Plain(number).into_int().map(|number| number as u64)).collect()
}

fn encode_enum(number: i64) -> u64 {
    i64::from(number as i32) as u64
}

fn signed(number: i64) -> u64 {
    zigzag((number as i32).into())
}

/// Parses a span kind in the form `SPAN_KIND_SERVER` or `Server`.
fn kind(text: &str, is_prefixed: bool) -> Result<u64, RunError> {
    let found = (0..SPAN_KINDS.len() as u64).find(|number| kind_name(*number, is_prefixed) == text);
    found.ok_or_else(|| format!("{text:.40?} is not a span kind", text = model::Truncated(&text)).into())
}

fn id(datum: &Datum<'_>, len: usize) -> Result<Vec<u8>, RunError> {
    match datum {
        Datum::TraceId(id) if len == 16 => Ok(id.to_vec()),
        Datum::SpanId(id) if len == 8 => Ok(id.to_vec()),
        _ => datum.type_mismatch(if len == 16 { "a trace ID" } else { "a span ID" }),
    }
}

/// Sets an ID. An all-zero ID clears the field.
fn set_id(message: &mut Message<'_>, number: u32, id: &[u8]) {
    let is_valid = id.iter().any(|byte| *byte != 0);
    message.set(number, is_valid.then(|| FieldValue::Bytes(id.to_vec().into())));
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}

pub(crate) fn set_text(message: &mut Message<'_>, number: u32, text: Cow<'_, str>) {
    message.set(number, Some(FieldValue::Bytes(text.into_owned().into_bytes().into())));
}

pub(crate) fn replace_value(message: &mut Message<'_>, number: u32, value: &Value<'_>) {
    let mut content = Vec::new();
    value.write(&mut content);
    message.replace(number, [FieldValue::Bytes(content.into())]);
}

/// Edits a nested message.
fn edit_nested(message: &mut Message<'_>, number: u32, edit: impl FnOnce(&mut Message<'_>)) {
    let before = message.bytes(number).into_owned();
    let mut inner = Message::new(&before);
    edit(&mut inner);
    let mut content = Vec::new();
    inner.write(&mut content);
    message.set(number, Some(FieldValue::Bytes(content.into())));
}

/// Replaces a repeated field with messages of the same type.
fn write_messages(
    message: &mut Message<'_>,
    number: u32,
    type_name: &'static str,
    datum: Datum<'_>,
) -> Result<(), RunError> {
    let encoded = match datum {
        Datum::Messages(messages) if messages.type_name == type_name => messages.encoded,
        other if other.is_nil() => Vec::new(),
        other => return other.type_mismatch(type_name),
    };
    message
        .replace(number, encoded.into_iter().map(|content| FieldValue::Bytes(content.into_owned().into())));
    Ok(())
}

impl ResolvedPath {
    /// Edits the map at the path. `edit` returns whether it changed the map.
    pub(crate) fn edit_map<'v, 'a: 'v>(
        &'v self,
        entry: &mut Entry<'a>,
        scratch: &mut Scratch,
        edit: impl FnOnce(&mut Pairs<'v>) -> Result<bool, RunError>,
    ) -> Result<(), RunError> {
        let mut pairs = self.read(EvalContext { entry, scratch })?.into_map()?;
        if edit(&mut pairs)? {
            self.write(entry, scratch, Datum::Plain(Value::Map(pairs)))?;
        }
        Ok(())
    }
}
