//! Decodes Jaeger spans from protobuf
//! (<https://github.com/jaegertracing/jaeger-idl/blob/main/proto/api_v2/model.proto>).

use otlp::{FieldValue, Message, Value};
use push_source::Rejection;

use super::span::{self, Reference};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{Attributes, MAX_PER_SPAN, Span, SpanCollector, SpanError, check, take_text};

/// Decodes the valid spans of a `PostSpansRequest`.
pub(in crate::receiver) fn valid_spans(body: &[u8]) -> Result<Decoded, Rejection> {
    check(body)?;
    let mut spans = SpanCollector::new(body.len());
    let request = Message::new(body);
    for batch in repeated_messages(&request, 1) {
        check(&batch)?;
        let batch = Message::new(&batch);
        // Decode the shared process once. Decoding it for each span takes quadratic time.
        let process = batch.bytes(2);
        let process = Message::new(&process);
        let batch_service = process.text(1);
        let batch_resource = span::resource(&batch_service, tags(&process, 2));
        for content in repeated_messages(&batch, 1) {
            if let Err(error) = check_span(&content) {
                spans.skip(error)?;
                continue;
            }

            let message = Message::new(&content);
            let mut span = read(&message);
            if span::is_blank(&span) {
                spans.skip_blank()?;
                continue;
            }
            let span_process = message.bytes(10);
            let process = Message::new(&span_process);
            let service = process.text(1);
            let span_resource = span::resource(&service, tags(&process, 2));
            let resource = if span_process.is_empty() { &batch_resource } else { &span_resource };
            span::extract_special_tags(&mut span);
            // Alloy translates these tags for gRPC but not for Thrift.
            span.state = take_text(&mut span.attributes, "w3c.tracestate");
            let scope = take_text(&mut span.attributes, "otel.scope.name");
            let version = if scope.is_empty() {
                String::new()
            } else {
                take_text(&mut span.attributes, "otel.scope.version")
            };
            spans.add(resource, [scope.as_str(), version.as_str()], &span)?;
        }
    }
    Ok(spans.finish())
}

/// Checks that a span is well-formed and does not have too many references, tags or logs.
fn check_span(span: &[u8]) -> Result<(), SpanError> {
    check(span).map_err(|rejection| rejection.to_string())?;

    let mut counts = [0; 3];
    Message::new(span).for_each_field(&mut |number, _| {
        if let Some(at) = [4, 8, 9].iter().position(|field| *field == number) {
            counts[at] += 1;
        }
        true
    });

    let is_oversized = counts.into_iter().any(|count: usize| count > MAX_PER_SPAN);
    if is_oversized { Err(SpanError::TooManyFields) } else { Ok(()) }
}

/// Returns the messages in a repeated field.
fn repeated_messages(message: &Message<'_>, field: u32) -> Vec<Vec<u8>> {
    let mut messages = Vec::new();
    message.for_each_field(&mut |number, value| {
        if let (true, FieldValue::Bytes(content)) = (number == field, value) {
            messages.push(content.to_vec());
        }
        true
    });
    messages
}

fn read(message: &Message<'_>) -> Span<'static> {
    let start = time(message, 6);
    let mut span = Span {
        trace: id(&message.bytes(1)),
        id: id(&message.bytes(2)) as u64,
        name: message.text(3).into_owned().into(),
        start,
        end: start.saturating_add(time(message, 7)),
        attributes: tags(message, 8),
        ..Span::default()
    };
    span.events = repeated_messages(message, 9)
        .iter()
        .map(|log| span::event(time(&Message::new(log), 1), tags(&Message::new(log), 2)))
        .collect();
    let reference = |reference: &Vec<u8>| -> Reference {
        let reference = Message::new(reference);
        (reference.number(3) == 0, id(&reference.bytes(1)), id(&reference.bytes(2)) as u64)
    };
    span::apply_references(
        &mut span,
        &repeated_messages(message, 4).iter().map(reference).collect::<Vec<_>>(),
    );
    span
}

/// Decodes a big-endian ID.
fn id(bytes: &[u8]) -> u128 {
    bytes.iter().fold(0, |id, byte| id << 8 | u128::from(*byte))
}

/// Decodes a `Timestamp` or `Duration` field to nanoseconds.
fn time(message: &Message<'_>, field: u32) -> u64 {
    let bytes = message.bytes(field);
    let time = Message::new(&bytes);
    time.number(1).saturating_mul(1_000_000_000).saturating_add(time.number(2))
}

fn tags(message: &Message<'_>, field: u32) -> Attributes<'static> {
    let tag = |content: &Vec<u8>| {
        let tag = Message::new(content);
        let value = match tag.number(2) {
            1 => Value::Bool(tag.number(4) != 0),
            2 => Value::Int(tag.number(5) as i64),
            3 => Value::Double(tag.double(6).unwrap_or(0.0)),
            4 => Value::Bytes(tag.bytes(7).into_owned().into()),
            _ => Value::Text(tag.text(3).into_owned().into()),
        };
        (tag.text(1).into_owned().into(), value)
    };
    repeated_messages(message, field).iter().map(tag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tags have one name, so the resource is small and the expansion limit does not apply.
    #[test]
    fn shared_process_is_decoded_once() {
        let mut batch = Vec::new();
        // A process with empty tags, and spans that have only a name.
        proto::write::bytes(2, &[0x12, 0].repeat(100_000), &mut batch);
        batch.extend([0x0a, 3, 0x1a, 1, b'n'].repeat(10_000));
        let mut body = Vec::new();
        proto::write::bytes(1, &batch, &mut body);
        assert_eq!(valid_spans(&body).unwrap().telemetry.items(), 10_000);
    }

    #[test]
    fn oversized_or_malformed_span_costs_only_itself() {
        let named: &[u8] = b"\x1a\x01n";
        let too_many_tags = b"\x42\0".repeat(MAX_PER_SPAN + 1);
        let truncated: &[u8] = b"\x1a\x7f";

        let mut body = Vec::new();
        proto::write::message(1, &mut body, |out| {
            for span in [named, &too_many_tags, truncated, named] {
                proto::write::bytes(1, span, out);
            }
        });

        let Decoded { telemetry, skipped } = valid_spans(&body).unwrap();
        assert_eq!((telemetry.items(), skipped.count, skipped.oversized), (2, 2, 1));
    }
}
