//! Decodes Jaeger spans from Thrift
//! (<https://github.com/jaegertracing/jaeger-idl/blob/main/thrift/jaeger.thrift>).

use std::borrow::Cow;

use otlp::{Telemetry, Value};
use push_source::Rejection;

use super::span::{self, Reference};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{Attributes, Event, MAX_PER_SPAN, Span, SpanCollector, nanos};
use crate::receiver::thrift::ReadError::{self, Malformed, TooManyElements};
use crate::receiver::thrift::{Protocol, Reader, Result, Type};

/// The maximum number of fields in all logs of one span.
const MAX_LOG_FIELDS: usize = 10 * MAX_PER_SPAN;

fn invalid_batch(error: ReadError) -> Rejection {
    Rejection::Malformed(match error {
        Malformed => "the body is not a Thrift-encoded Jaeger batch".to_owned(),
        TooManyElements => format!("the process of the batch has more than {MAX_PER_SPAN} tags"),
    })
}

/// Decodes a batch that was sent over HTTP.
pub(in crate::receiver) fn batch(body: &[u8]) -> std::result::Result<Decoded, Rejection> {
    read_batch(&mut Reader::new(Protocol::Binary, body), body.len())
}

/// Decodes a datagram with an `emitBatch` call, whose first argument is a batch.
pub(in crate::receiver) fn call(
    protocol: Protocol,
    datagram: &[u8],
) -> std::result::Result<Decoded, Rejection> {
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

fn read_batch<'a>(reader: &mut Reader<'a>, size: usize) -> std::result::Result<Decoded, Rejection> {
    let (mut spans, mut outcome) = (SpanCollector::new(size), Ok(()));
    let mut read_spans = |reader: &mut Reader<'_>, resource: &Attributes<'_>| {
        reader.structs(usize::MAX, &mut |reader| {
            outcome = match reader.read_or_skip(read_span)? {
                Ok(Some(span)) => spans.add(resource, ["", ""], &span),
                Ok(None) => spans.skip_blank(),
                Err(error) => spans.skip(error.into()),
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
fn read_span<'a>(reader: &mut Reader<'a>) -> Result<Option<Span<'a>>> {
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
            (6, Type::List) => reader.structs(MAX_PER_SPAN - references.len(), &mut |reader| {
                references.push(read_reference(reader)?);
                Ok(())
            })?,
            (7, Type::Int | Type::Short(_)) => {
                span.is_sampled = reader.int(kind)? as u64 & span::SAMPLED_FLAG != 0;
            }
            (8, Type::Int) => start = reader.int(kind)?,
            (9, Type::Int) => duration = reader.int(kind)?,
            (10, Type::List) => span.attributes = read_tags(reader)?,
            (11, Type::List) => reader.structs(MAX_PER_SPAN - span.events.len(), &mut |reader| {
                let event = read_log(reader)?;
                log_fields += event.attributes.len();
                span.events.push(event);
                if log_fields > MAX_LOG_FIELDS { Err(TooManyElements) } else { Ok(()) }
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
    reader.structs(MAX_PER_SPAN, &mut |reader| {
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
        super::protobuf::valid_spans(data),
    ];
    results.into_iter().flatten().map(|decoded| decoded.telemetry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a field that is a list (15) of structs (12).
    fn struct_list(number: u8, structs: &[&[u8]]) -> Vec<u8> {
        [&[15, 0, number, 12][..], &(structs.len() as u32).to_be_bytes(), &structs.concat()].concat()
    }

    #[test]
    fn oversized_or_malformed_span_costs_only_itself() {
        const END: &[u8] = &[0];
        let named: &[u8] = b"\x0b\0\x05\0\0\0\x01n\0";
        // Field 99 is a map from one byte to another, which is unknown but valid.
        let with_map = [&b"\x0d\0\x63\x03\x03\0\0\0\x01kv"[..], named].concat();

        let too_many = |field| [&struct_list(field, &[END; MAX_PER_SPAN + 1])[..], named].concat();
        let tags_are_bytes = [&b"\x0f\0\x0a\x03\0\0\0\x01x"[..], named].concat();
        let invalid_spans = [(too_many(6), 1), (too_many(10), 1), (too_many(11), 1), (tags_are_bytes, 0)];

        for (span, oversized) in invalid_spans {
            let body = [&struct_list(2, &[named, &span, &with_map])[..], END].concat();
            let Decoded { telemetry, skipped } = batch(&body).unwrap();
            assert_eq!((telemetry.items(), skipped.count, skipped.oversized), (2, 1, oversized));
        }
    }

    #[test]
    fn only_the_sampled_flag_is_kept() {
        // A name, and field 7 as a 32-bit integer (8). The flag 2 means debug.
        let spans =
            [0, 1, 2, 3].map(|flags| [&b"\x0b\0\x05\0\0\0\x01n\x08\0\x07\0\0\0"[..], &[flags, 0]].concat());
        let body = [struct_list(2, &spans.each_ref().map(Vec::as_slice)), vec![0]].concat();

        let telemetry = batch(&body).unwrap().telemetry;
        let flags: Vec<u32> = telemetry.spans().map(|span| span.flags()).collect();
        assert_eq!(flags, [0, 1, 0, 1]);
    }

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
