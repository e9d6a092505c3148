//! Decodes Jaeger spans from protobuf
//! (<https://github.com/jaegertracing/jaeger-idl/blob/main/proto/api_v2/model.proto>).

use otlp::Value;
use push_source::Rejection;

use super::span::{self, Reference};
use crate::receiver::partial::Decoded;
use crate::receiver::protobuf::Message;
use crate::receiver::spans::{Attributes, MAX_PER_SPAN, Span, SpanCollector, SpanError, check, take_text};

/// The number of the field `flags` of a `Span`.
const FLAGS_FIELD: u32 = 5;

/// Decodes the valid spans of a `PostSpansRequest`.
pub(in crate::receiver) fn valid_spans(body: &[u8]) -> Result<Decoded, Rejection> {
    check(body)?;
    let mut spans = SpanCollector::new(body.len());
    for batch in Message(body).repeated(1) {
        check(batch.0)?;
        // Decode the shared process once. Decoding it for each span takes quadratic time.
        let process = batch.message(2);
        let batch_service = process.text(1);
        let batch_resource = span::resource(&batch_service, tags(process, 2));
        for message in batch.repeated(1) {
            if let Err(error) = check_span(message) {
                spans.skip(error)?;
                continue;
            }

            let mut span = read(message);
            if span::is_blank(&span) {
                spans.skip_blank()?;
                continue;
            }
            let process = message.message(10);
            let service = process.text(1);
            let span_resource = span::resource(&service, tags(process, 2));
            let resource = if process.0.is_empty() { &batch_resource } else { &span_resource };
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
fn check_span(span: Message<'_>) -> Result<(), SpanError> {
    check(span.0).map_err(|rejection| rejection.to_string())?;

    let mut counts = [0; 3];
    for (number, _) in span.fields() {
        if let Some(at) = [4, 8, 9].iter().position(|field| *field == number) {
            counts[at] += 1;
        }
    }

    let is_oversized = counts.into_iter().any(|count: usize| count > MAX_PER_SPAN);
    if is_oversized { Err(SpanError::TooManyFields) } else { Ok(()) }
}

fn read(message: Message<'_>) -> Span<'static> {
    let start = time(message, 6);
    let mut span = Span {
        trace: message.id(1),
        id: message.id(2) as u64,
        name: message.text(3).into_owned().into(),
        is_sampled: message.number(FLAGS_FIELD) & span::SAMPLED_FLAG != 0,
        start,
        end: start.saturating_add(time(message, 7)),
        attributes: tags(message, 8),
        ..Span::default()
    };
    span.events = message.repeated(9).map(|log| span::event(time(log, 1), tags(log, 2))).collect();

    let references: Vec<Reference> = message
        .repeated(4)
        .map(|reference| (reference.number(3) == 0, reference.id(1), reference.id(2) as u64))
        .collect();
    span::apply_references(&mut span, &references);
    span
}

/// Decodes a `Timestamp` or `Duration` field to nanoseconds.
fn time(message: Message<'_>, field: u32) -> u64 {
    let time = message.message(field);
    time.number(1).saturating_mul(1_000_000_000).saturating_add(time.number(2))
}

fn tags(message: Message<'_>, field: u32) -> Attributes<'static> {
    let tag = |tag: Message<'_>| {
        let value = match tag.number(2) {
            1 => Value::Bool(tag.number(4) != 0),
            2 => Value::Int(tag.number(5) as i64),
            3 => Value::Double(tag.double(6)),
            4 => Value::Bytes(tag.bytes(7).to_vec().into()),
            _ => Value::Text(tag.text(3).into_owned().into()),
        };
        (tag.text(1).into_owned().into(), value)
    };
    message.repeated(field).map(tag).collect()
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
    fn only_the_sampled_flag_is_kept() {
        let mut body = Vec::new();
        proto::write::message(1, &mut body, |out| {
            // A name and the flags. The flag 2 means debug.
            for flags in [0, 1, 2, 3] {
                proto::write::bytes(1, &[0x1a, 1, b'n', 0x28, flags], out);
            }
        });

        let telemetry = valid_spans(&body).unwrap().telemetry;
        let flags: Vec<u32> = telemetry.spans().map(|span| span.flags()).collect();
        assert_eq!(flags, [0, 1, 0, 1]);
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
