//! Writes the value at a path.

use std::borrow::Cow;

use otlp::encode::Number;
use otlp::schema::SPAN_KINDS;
use otlp::{DataPoint, Encoded, Entry, Level, MetricKind, Span, SpanKind, Status, Value};

use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::fields::{Access, EditAttributes, GetAttributes, IdKind, KindFormat, MetricField, PointField};
use crate::path::{EvalContext, Key, ResolvedPath, store_at};
use crate::points::{self, data_of, set_data};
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
            Access::Attributes(get, edit) => self.write_attributes(get, edit, entry, scratch, datum)?,
            Access::Text(_, set) => set(entry, datum.into_text()?.into_owned()),
            Access::Unsigned(_, set) => set(entry, datum.into_int()? as u32),
            Access::Enum(_, set) => set(entry, datum.into_int()? as i32),
            Access::Nanos(_, set) => set(entry, datum.into_int()? as u64),
            Access::Time(_, set) => set(entry, datum.into_time()?.0.as_nanosecond() as u64),
            Access::Id(kind, _, set) => set(entry, clear_if_zero(id(&datum, kind)?)),
            Access::IdText(kind, _, set) => set(entry, clear_if_zero(parse_id(&datum.into_text()?, kind)?)),
            Access::Body => self.write_body(entry, scratch, datum)?,
            Access::BodyText => entry.record.set_body(&Value::Text(datum.into_text()?)),
            Access::KindText(format) => entry.span.set_kind(parse_kind(&datum.into_text()?, format)?),
            Access::SpanFlags => {
                let flags = datum.into_int()?;
                entry.span.set_flags(u32::try_from(flags).map_err(|_| format!("{flags} is out of range"))?);
            }
            Access::StatusCode => {
                let code = datum.into_int()? as i32;
                edit_status(&mut entry.span, |status| status.set_code(code.into()));
            }
            Access::StatusMessage => {
                let text = datum.into_text()?;
                edit_status(&mut entry.span, |status| status.set_message(text));
            }
            Access::Status => entry.span.set_status(messages(datum, self.name)?.pop()),
            Access::Events => entry.span.set_events(messages(datum, self.name)?),
            Access::Links => entry.span.set_links(messages(datum, self.name)?),
            Access::TraceState => self.write_trace_state(&mut entry.span, datum.into_text()?),
            Access::Metric(field) => write_metric(field, entry, datum)?,
            Access::Point(field) => self.write_point(field, entry, datum)?,
            Access::Request(_) => return Err(format!("`otelcol.{}` is read-only", self.name).into()),
            Access::EventIndex => return Err("the event index is read-only".into()),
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
        get: GetAttributes,
        edit: EditAttributes,
        entry: &mut Entry<'a>,
        scratch: &Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let Some((first, rest)) = self.keys.split_first() else {
            let pairs = if datum.is_nil() { Vec::new() } else { datum.into_map()? };
            edit(entry).set_all(&pairs);
            return Ok(());
        };
        let eval_context = EvalContext { entry, scratch };
        let name = first.name(eval_context)?;
        let mut value = datum.into_value()?;
        if !rest.is_empty() {
            let mut root = get(entry).get(&name).unwrap_or_default();
            store_at(&mut root, rest, value, eval_context)?;
            value = root;
        }
        edit(entry).set(&name, &value);
        Ok(())
    }

    /// Writes a log record's body.
    fn write_body<'v, 'a: 'v>(
        &'v self,
        entry: &mut Entry<'a>,
        scratch: &Scratch,
        datum: Datum<'v>,
    ) -> Result<(), RunError> {
        let mut value = datum.into_value()?;
        if !self.keys.is_empty() {
            let eval_context = EvalContext { entry, scratch };
            let mut root = entry.record.body().unwrap_or_default();
            if !matches!(root, Value::Map(_) | Value::List(_)) {
                return Err(format!("{} cannot be indexed", crate::datum::type_name(&root)).into());
            }
            store_at(&mut root, &self.keys, value, eval_context)?;
            value = root;
        }
        entry.record.set_body(&value);
        Ok(())
    }

    fn write_trace_state(&self, span: &mut Span<'_>, value: Cow<'_, str>) {
        let Some(Key::Name(key)) = self.keys.first() else { return span.set_trace_state(value) };

        // As in the reference implementation, an invalid state or member is not an error.
        if let Some(state) = crate::trace_state::insert(&span.trace_state(), key, &value) {
            span.set_trace_state(state);
        }
    }

    fn write_point(
        &self,
        field: PointField,
        entry: &mut Entry<'_>,
        datum: Datum<'_>,
    ) -> Result<(), RunError> {
        use DataPoint::{Exponential, Histogram, Summary};

        match (field, &mut entry.point) {
            (PointField::Double, DataPoint::Number(point)) => {
                point.set_value(Number::Double(datum.into_double()?))
            }
            (PointField::Int, DataPoint::Number(point)) => point.set_value(Number::Int(datum.into_int()?)),
            (PointField::Exemplars, DataPoint::Number(point)) => {
                point.set_exemplars(messages(datum, self.name)?)
            }
            (PointField::Exemplars, Histogram(point)) => point.set_exemplars(messages(datum, self.name)?),
            (PointField::Exemplars, Exponential(point)) => point.set_exemplars(messages(datum, self.name)?),
            (PointField::Count, Histogram(point)) => point.set_count(datum.into_int()? as u64),
            (PointField::Count, Exponential(point)) => point.set_count(datum.into_int()? as u64),
            (PointField::Count, Summary(point)) => point.set_count(datum.into_int()? as u64),
            (PointField::Sum, Histogram(point)) => point.set_sum(Some(datum.into_double()?)),
            (PointField::Sum, Exponential(point)) => point.set_sum(Some(datum.into_double()?)),
            (PointField::Sum, Summary(point)) => point.set_sum_unless_zero(datum.into_double()?),
            (PointField::BucketCounts, Histogram(point)) => point.set_bucket_counts(ints(datum)?),
            (PointField::ExplicitBounds, Histogram(point)) => point.set_explicit_bounds(doubles(datum)?),
            (PointField::Scale, Exponential(point)) => point.set_scale(wrap_to_i32(datum.into_int()?)),
            (PointField::ZeroCount, Exponential(point)) => point.set_zero_count(datum.into_int()? as u64),
            (PointField::Buckets(sign), Exponential(point)) => {
                sign.set_buckets(point, messages(datum, "buckets")?.pop())
            }
            (PointField::Offset(sign), Exponential(point)) => {
                let offset = wrap_to_i32(datum.into_int()?);
                sign.edit_buckets(point, |buckets| buckets.set_offset(offset));
            }
            (PointField::ScaledCounts(sign), Exponential(point)) => {
                let counts = ints(datum)?;
                sign.edit_buckets(point, |buckets| buckets.set_bucket_counts(counts));
            }
            (PointField::Quantiles, Summary(point)) => point.set_quantiles(messages(datum, self.name)?),
            _ => {
                let type_name = points::point_type_name(entry.data.kind());
                return Err(format!("{type_name} have no field `{}`", self.name).into());
            }
        }
        Ok(())
    }
}

fn write_metric(field: MetricField, entry: &mut Entry<'_>, datum: Datum<'_>) -> Result<(), RunError> {
    let Some(mut data) = data_of(entry) else { return Ok(()) };
    let shape = data.kind();

    match field {
        // As upstream, the type is read-only. The `convert_…` functions change it.
        MetricField::Type => return Ok(()),
        MetricField::Temporality => {
            let temporality = datum.into_int()? as i32;
            if !shape.has_temporality() {
                return Ok(());
            }
            data.set_temporality(temporality.into());
        }
        MetricField::IsMonotonic => {
            let is_monotonic = datum.into_bool()?;
            if shape != MetricKind::Sum {
                return Ok(());
            }
            data.set_monotonic(is_monotonic);
        }
        MetricField::DataPoints if entry.level == Level::Item => {
            return Err("cannot replace the data points of a metric while editing one of them".into());
        }
        MetricField::DataPoints => data.set_points(messages(datum, points::point_type_name(shape))?),
    }

    set_data(entry, data);
    Ok(())
}

fn ints(datum: Datum<'_>) -> Result<Vec<u64>, RunError> {
    let numbers = if datum.is_nil() { Vec::new() } else { datum.into_list()? };
    numbers.into_iter().map(|number| Datum::Plain(number).into_int().map(|number| number as u64)).collect()
}

fn doubles(datum: Datum<'_>) -> Result<Vec<f64>, RunError> {
    let numbers = if datum.is_nil() { Vec::new() } else { datum.into_list()? };
    numbers.into_iter().map(|number| Datum::Plain(number).into_double()).collect()
}

fn wrap_to_i32(number: i64) -> i64 {
    (number as i32).into()
}

fn parse_kind(text: &str, format: KindFormat) -> Result<SpanKind, RunError> {
    let mut kinds = (0..SPAN_KINDS.len() as i32).map(SpanKind::from);
    let found = kinds.find(|kind| kind_name(*kind, format) == text);
    found.ok_or_else(|| format!("{text:.40?} is not a span kind", text = model::Truncated(&text)).into())
}

fn id(datum: &Datum<'_>, kind: IdKind) -> Result<Vec<u8>, RunError> {
    match (kind, datum) {
        (IdKind::Trace, Datum::TraceId(id)) => Ok(id.to_vec()),
        (IdKind::Span, Datum::SpanId(id)) => Ok(id.to_vec()),
        (IdKind::Trace, _) => datum.type_mismatch("a trace ID"),
        (IdKind::Span, _) => datum.type_mismatch("a span ID"),
    }
}

fn parse_id(text: &str, kind: IdKind) -> Result<Vec<u8>, RunError> {
    from_hex(text).filter(|id| id.len() == kind.size()).ok_or_else(|| {
        let digits = 2 * kind.size();
        format!("{text:.40?} must have {digits} hexadecimal digits", text = model::Truncated(&text)).into()
    })
}

/// An ID of zeros is invalid, so assigning it clears the field.
fn clear_if_zero(id: Vec<u8>) -> Vec<u8> {
    if id.iter().all(|byte| *byte == 0) { Vec::new() } else { id }
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}

/// Edits the status of a span, and removes it if no field remains.
fn edit_status(span: &mut Span<'_>, edit: impl FnOnce(&mut Status<'_>)) {
    let mut status = span.status();
    edit(&mut status);

    let edited = status.encode();
    span.set_status(edited.non_empty());
}

/// Copies messages that were read from a path with this type name. `nil` has no messages.
fn messages<M>(datum: Datum<'_>, type_name: &'static str) -> Result<Vec<Encoded<'static, M>>, RunError> {
    let encoded = match datum {
        Datum::Messages(messages) if messages.type_name == type_name => messages.encoded,
        other if other.is_nil() => Vec::new(),
        other => return other.type_mismatch(type_name),
    };
    Ok(encoded.into_iter().map(|content| Encoded::from_bytes(content).into_owned()).collect())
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
