//! Decodes Zipkin v1 spans from Thrift
//! (<https://github.com/openzipkin/zipkin-api/blob/master/thrift/zipkinCore.thrift>).

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use otlp::Value;
use push_source::Rejection;

use super::{Annotation, Endpoint, V1Span};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{MAX_PER_SPAN, SpanCollector};
use crate::receiver::thrift::{Protocol, ReadError, Reader, Type};
use crate::receiver::zipkin::StringTags;

/// Decodes the valid spans of a list. Binary annotations have types, so `parse_string_tags` does not apply.
pub(in crate::receiver::zipkin) fn valid_spans(
    body: &[u8],
    _string_tags: StringTags,
) -> Result<Decoded, Rejection> {
    let mut spans = SpanCollector::new(body.len());
    let mut outcome = Ok(());

    let read = Reader::new(Protocol::Binary, body).structs(usize::MAX, &mut |reader| {
        outcome = match reader.read_or_skip(read_span)?.map(V1Span::translate) {
            Ok((span, resource)) => spans.add(&resource, ["", ""], &span),
            Err(error) => spans.skip(error.into()),
        };
        if outcome.is_ok() { Ok(()) } else { Err(ReadError::Malformed) }
    });

    outcome?;
    read.map_err(|_| {
        Rejection::Malformed("the body is not a Thrift-encoded list of Zipkin spans".to_owned())
    })?;
    Ok(spans.finish())
}

fn read_span<'a>(reader: &mut Reader<'a>) -> Result<V1Span<'a>, ReadError> {
    let mut decoded = V1Span::default();
    reader.fields(&mut |reader, number, kind| {
        match (number, kind) {
            (1, Type::Int) => decoded.span.trace |= u128::from(reader.int(kind)? as u64),
            (3, Type::Bytes) => decoded.span.name = reader.text()?,
            (4, Type::Int) => decoded.span.id = reader.int(kind)? as u64,
            (5, Type::Int) => decoded.span.parent = reader.int(kind)? as u64,
            (6, Type::List) => reader.structs(MAX_PER_SPAN - decoded.annotations.len(), &mut |reader| {
                decoded.annotations.push(read_annotation(reader)?);
                Ok(())
            })?,
            (8, Type::List) => {
                let max = MAX_PER_SPAN.saturating_sub(decoded.span.attributes.len());
                reader.structs(max, &mut |reader| read_binary_annotation(reader, &mut decoded))?;
            }
            (10, Type::Int) => decoded.timestamp = Some(reader.int(kind)?),
            (11, Type::Int) => decoded.duration = reader.int(kind)?,
            (12, Type::Int) => decoded.span.trace |= u128::from(reader.int(kind)? as u64) << 64,
            _ => reader.skip(kind)?,
        }
        Ok(())
    })?;
    Ok(decoded)
}

fn read_annotation<'a>(reader: &mut Reader<'a>) -> Result<Annotation<'a>, ReadError> {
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

fn read_binary_annotation<'a>(reader: &mut Reader<'a>, span: &mut V1Span<'a>) -> Result<(), ReadError> {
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

fn read_endpoint(reader: &mut Reader<'_>) -> Result<Endpoint, ReadError> {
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
