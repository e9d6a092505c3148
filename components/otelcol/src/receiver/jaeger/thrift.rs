//! Decodes Jaeger spans from Thrift
//! (<https://github.com/jaegertracing/jaeger-idl/blob/main/thrift/jaeger.thrift>).

use std::borrow::Cow;

use otlp::{Telemetry, Value};
use push_source::Rejection;

use super::span::{self, Reference};
use crate::receiver::spans::{Attributes, Event, MAX_PER_SPAN, Span, SpanCollector, nanos};
use crate::receiver::thrift::{Malformed, Protocol, Reader, Type};

type Result<T> = std::result::Result<T, Malformed>;

/// Limits the number of tags, logs or references of a span. Empty elements are small on the wire but large
/// once decoded.
fn check_count(count: usize) -> Result<()> {
    if count <= MAX_PER_SPAN { Ok(()) } else { Err(Malformed) }
}

/// The maximum number of fields in all logs of one span.
const MAX_LOG_FIELDS: usize = 10 * MAX_PER_SPAN;

fn invalid_batch(Malformed: Malformed) -> Rejection {
    Rejection::Malformed("the body is not a Thrift-encoded Jaeger batch".to_owned())
}

/// Decodes a batch that was sent over HTTP.
pub(in crate::receiver) fn batch(body: &[u8]) -> std::result::Result<Telemetry, Rejection> {
    read_batch(&mut Reader::new(Protocol::Binary, body), body.len())
}

/// Decodes a datagram with an `emitBatch` call, whose first argument is a batch.
pub(in crate::receiver) fn call(
    protocol: Protocol,
    datagram: &[u8],
) -> std::result::Result<Telemetry, Rejection> {
    let mut reader = Reader::new(protocol, datagram);
    let name = reader.call().map_err(invalid_batch)?;
    if name != "emitBatch" {
        return Err(Rejection::Malformed(format!("unknown Thrift method {name:?}")));
    }
    let mut decoded = None;
    let mut arguments = |reader: &mut Reader<'_>, number, kind| match (number, kind) {
        (1, Type::Struct) => {
            decoded = Some(read_batch(reader, datagram.len()));
            Ok(())
        }
        _ => reader.skip(kind),
    };
    reader.fields(&mut arguments).map_err(invalid_batch)?;
    decoded.unwrap_or(Err(invalid_batch(Malformed)))
}

fn read_batch<'a>(reader: &mut Reader<'a>, size: usize) -> std::result::Result<Telemetry, Rejection> {
    let (mut spans, mut outcome) = (SpanCollector::new(size), Ok(()));
    let mut read_spans = |reader: &mut Reader<'_>, resource: &Attributes<'_>| {
        reader.list(&mut |reader, kind| {
            outcome = match read_span(reader, kind)? {
                Some(span) => spans.add(resource, ["", ""], &span),
                None => spans.skip_blank(),
            };
            if outcome.is_ok() { Ok(()) } else { Err(Malformed) }
        })
    };
    let mut resource: Option<Attributes<'static>> = None;
    // The position of spans that precede their process.
    let mut deferred: Option<Reader<'a>> = None;
    let mut read = reader.fields(&mut |reader, number, kind| match (number, kind) {
        (1, Type::Struct) => {
            resource = Some(process(reader)?);
            Ok(())
        }
        (2, Type::List) => match &resource {
            Some(resource) => read_spans(reader, resource),
            None => {
                deferred = Some(reader.clone());
                reader.skip(kind)
            }
        },
        _ => reader.skip(kind),
    });
    if let (Ok(()), Some(mut reader)) = (read, deferred) {
        read = read_spans(&mut reader, &resource.unwrap_or_default());
    }
    outcome?;
    read.map_err(invalid_batch)?;
    Ok(spans.finish())
}

fn process(reader: &mut Reader<'_>) -> Result<Attributes<'static>> {
    let (mut service, mut tags) = (Cow::default(), Attributes::new());
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Bytes) => service = reader.text()?,
            (2, Type::List) => tags = read_tags(reader)?,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    let owned = |(name, value): (Cow<'_, str>, Value<'_>)| (name.into_owned().into(), value.into_owned());
    Ok(span::resource(&service, tags).into_iter().map(owned).collect())
}

/// Decodes a span, whose fields may be in any order. Returns `None` if the span is blank.
fn read_span<'a>(reader: &mut Reader<'a>, kind: Type) -> Result<Option<Span<'a>>> {
    if kind != Type::Struct {
        return Err(Malformed);
    }
    let (mut span, mut references) = (Span::default(), Vec::new());
    let (mut start, mut duration) = (0_i64, 0_i64);
    let mut log_fields = 0;
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Int) => span.trace |= u128::from(reader.int(kind)? as u64),
            (2, Type::Int) => span.trace |= u128::from(reader.int(kind)? as u64) << 64,
            (3, Type::Int) => span.id = reader.int(kind)? as u64,
            (4, Type::Int) => span.parent = reader.int(kind)? as u64,
            (5, Type::Bytes) => span.name = reader.text()?,
            (6, Type::List) => reader.list(&mut |reader, _| {
                references.push(read_reference(reader)?);
                check_count(references.len())
            })?,
            (8, Type::Int) => start = reader.int(kind)?,
            (9, Type::Int) => duration = reader.int(kind)?,
            (10, Type::List) => span.attributes = read_tags(reader)?,
            (11, Type::List) => reader.list(&mut |reader, _| {
                let event = read_log(reader)?;
                log_fields += event.attributes.len();
                span.events.push(event);
                if log_fields > MAX_LOG_FIELDS { Err(Malformed) } else { check_count(span.events.len()) }
            })?,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    (span.start, span.end) = (nanos(start), nanos(start.saturating_add(duration)));
    span::apply_references(&mut span, &references);
    span::extract_special_tags(&mut span);
    Ok(if span::is_blank(&span) { None } else { Some(span) })
}

fn read_reference(reader: &mut Reader<'_>) -> Result<Reference> {
    let (mut is_child, mut trace, mut id) = (true, 0, 0);
    reader.fields(&mut |reader, number, kind| {
        match number {
            1 => is_child = reader.int(kind)? == 0,
            2 => trace |= u128::from(reader.int(kind)? as u64),
            3 => trace |= u128::from(reader.int(kind)? as u64) << 64,
            4 => id = reader.int(kind)? as u64,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok((is_child, trace, id))
}

fn read_log<'a>(reader: &mut Reader<'a>) -> Result<Event<'a>> {
    let (mut time, mut fields) = (0, Attributes::new());
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Int) => time = nanos(reader.int(kind)?),
            (2, Type::List) => fields = read_tags(reader)?,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok(span::event(time, fields))
}

fn read_tags<'a>(reader: &mut Reader<'a>) -> Result<Attributes<'a>> {
    let mut tags = Attributes::new();
    reader.list(&mut |reader, _| {
        let (mut name, mut text) = (Cow::default(), Cow::default());
        let (mut tag_type, mut double, mut flag, mut long) = (0_i64, 0.0_f64, false, 0_i64);
        let mut bytes: &'a [u8] = &[];
        reader.fields(&mut |reader, number, kind| {
            match (number, kind) {
                (1, Type::Bytes) => name = reader.text()?,
                (2, Type::Int | Type::Short(_)) => tag_type = reader.int(kind)?,
                (3, Type::Bytes) => text = reader.text()?,
                (4, Type::Double) => double = reader.double()?,
                (5, Type::Bool(_)) => flag = reader.int(kind)? != 0,
                (6, Type::Int) => long = reader.int(kind)?,
                (7, Type::Bytes) => bytes = reader.bytes()?,
                _ => reader.skip(kind)?,
            }
            Ok(())
        })?;
        // Some clients write every value field, so the type selects one.
        let value = match tag_type {
            1 => Value::Double(double),
            2 => Value::Bool(flag),
            3 => Value::Int(long),
            4 => Value::Bytes(bytes.into()),
            _ => Value::Text(text),
        };
        check_count(tags.len())?;
        tags.push((name, value));
        Ok(())
    })?;
    Ok(tags)
}

/// Fuzzing entry point for all Jaeger formats. Returns the results of the decoders that succeed.
#[must_use]
pub fn fuzz(data: &[u8]) -> Vec<Telemetry> {
    let results = [
        batch(data),
        call(Protocol::Binary, data),
        call(Protocol::Compact, data),
        super::protobuf::request(data),
    ];
    results.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::batch;

    #[test]
    fn batch_with_too_many_blank_spans_is_rejected() {
        let blank_spans = |count: u32| {
            // Field 2 is a list (15) of structs (12). Each zero ends a span, and the last ends the batch.
            let mut body = vec![15, 0, 2, 12];
            body.extend(count.to_be_bytes());
            body.resize(body.len() + count as usize + 1, 0);
            body
        };
        assert!(batch(&blank_spans(10)).is_ok());
        assert!(batch(&blank_spans(100_001)).is_err());
    }
}
