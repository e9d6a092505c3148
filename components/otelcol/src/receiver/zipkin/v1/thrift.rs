//! Decodes Zipkin v1 spans from Thrift
//! (<https://github.com/openzipkin/zipkin-api/blob/master/thrift/zipkinCore.thrift>).

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use otlp::{Telemetry, Value};
use push_source::Rejection;

use super::{Annotation, Endpoint, V1Span};
use crate::receiver::spans::{MAX_PER_SPAN, SpanCollector};
use crate::receiver::thrift::{Malformed, Protocol, Reader, Type};

/// Decodes a list of spans. Binary annotations have types, so `parse_string_tags` does not apply.
pub(in crate::receiver::zipkin) fn request(body: &[u8], _parse_tags: bool) -> Result<Telemetry, Rejection> {
    let (mut spans, mut outcome) = (SpanCollector::new(body.len()), Ok(()));
    let read = Reader::new(Protocol::Binary, body).list(&mut |reader, kind| {
        if kind != Type::Struct {
            return Err(Malformed);
        }
        let (span, resource) = read_span(reader)?.translate();
        outcome = spans.add(&resource, ["", ""], &span);
        if outcome.is_ok() { Ok(()) } else { Err(Malformed) }
    });
    outcome?;
    read.map_err(|Malformed| {
        Rejection::Malformed("the body is not a Thrift-encoded list of Zipkin spans".to_owned())
    })?;
    Ok(spans.finish())
}

fn read_span<'a>(reader: &mut Reader<'a>) -> Result<V1Span<'a>, Malformed> {
    let check_count = |count: usize| if count <= MAX_PER_SPAN { Ok(()) } else { Err(Malformed) };
    let mut decoded = V1Span::default();
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Int) => decoded.span.trace |= u128::from(reader.int(kind)? as u64),
            (3, Type::Bytes) => decoded.span.name = reader.text()?,
            (4, Type::Int) => decoded.span.id = reader.int(kind)? as u64,
            (5, Type::Int) => decoded.span.parent = reader.int(kind)? as u64,
            (6, Type::List) => reader.list(&mut |reader, _| {
                decoded.annotations.push(read_annotation(reader)?);
                check_count(decoded.annotations.len())
            })?,
            (8, Type::List) => reader.list(&mut |reader, _| {
                read_binary_annotation(reader, &mut decoded)?;
                check_count(decoded.span.attributes.len())
            })?,
            (10, Type::Int) => decoded.timestamp = Some(reader.int(kind)?),
            (11, Type::Int) => decoded.duration = reader.int(kind)?,
            (12, Type::Int) => decoded.span.trace |= u128::from(reader.int(kind)? as u64) << 64,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok(decoded)
}

fn read_annotation<'a>(reader: &mut Reader<'a>) -> Result<Annotation<'a>, Malformed> {
    let mut annotation = Annotation::default();
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Int) => annotation.timestamp = reader.int(kind)?,
            (2, Type::Bytes) => annotation.value = reader.text()?,
            (3, Type::Struct) => annotation.endpoint = read_endpoint(reader)?,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok(annotation)
}

fn read_binary_annotation<'a>(reader: &mut Reader<'a>, span: &mut V1Span<'a>) -> Result<(), Malformed> {
    let (mut key, mut value_type, mut endpoint) = (Cow::default(), 0_i64, Endpoint::default());
    let mut bytes: &'a [u8] = &[];
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Bytes) => key = reader.text()?,
            (2, Type::Bytes) => bytes = reader.bytes()?,
            (3, Type::Short(_)) => value_type = reader.int(kind)?,
            (4, Type::Struct) => endpoint = read_endpoint(reader)?,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    span.add_tag(key, &String::from_utf8_lossy(bytes), typed_value(value_type, bytes), endpoint);
    Ok(())
}

/// Decodes the value of a binary annotation. An invalid value becomes the same placeholder as in Alloy.
fn typed_value(value_type: i64, bytes: &[u8]) -> Value<'_> {
    let bits = |len: usize| {
        bytes.get(..len).map(|bytes| bytes.iter().fold(0_u64, |bits, byte| bits << 8 | u64::from(*byte)))
    };
    let value = match value_type {
        0 => Some(Value::Bool(matches!(bytes, [1]))),
        1 => Some(Value::Text(STANDARD.encode(bytes).into())),
        2 => bits(2).map(|bits| Value::Int(bits as i64)),
        3 => bits(4).map(|bits| Value::Int(bits as i64)),
        4 => bits(8).map(|bits| Value::Int(bits as i64)),
        5 => bits(8).map(|bits| Value::Double(f64::from_bits(bits))),
        6 => Some(Value::Text(String::from_utf8_lossy(bytes))),
        _ => Some(Value::Text(format!("<unknown zipkin v1 binary annotation type ({value_type})>").into())),
    };
    value.unwrap_or(Value::Text(Cow::Borrowed("<not enough bytes representing the number>")))
}

fn read_endpoint(reader: &mut Reader<'_>) -> Result<Endpoint, Malformed> {
    let mut endpoint = Endpoint::default();
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Short(_)) => {
                let ip = reader.int(kind)? as u32;
                if ip != 0 {
                    endpoint.ipv4 = Ipv4Addr::from(ip).to_string();
                }
            }
            (2, Type::Short(_)) => endpoint.port = reader.int(kind)?,
            (3, Type::Bytes) => endpoint.service_name = reader.text()?.into_owned(),
            (4, Type::Bytes) => {
                if let Ok(ip) = <[u8; 16]>::try_from(reader.bytes()?) {
                    endpoint.ipv6 = Ipv6Addr::from(ip).to_canonical().to_string();
                }
            }
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok(endpoint)
}
