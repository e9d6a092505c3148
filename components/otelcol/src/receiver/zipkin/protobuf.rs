//! Decodes Zipkin spans from protobuf (<https://github.com/openzipkin/zipkin-api/blob/master/zipkin.proto>).

use std::net::{Ipv4Addr, Ipv6Addr};

use otlp::{FieldValue, Message, Value};
use push_source::Rejection;

use super::span::{self, Endpoint};
use crate::receiver::partial::Decoded;
use crate::receiver::spans::{MAX_PER_SPAN, Span, SpanCollector, SpanError, check};

/// Decodes the valid spans of a `ListOfSpans`.
pub(in crate::receiver) fn valid_spans(body: &[u8], parse_tags: bool) -> Result<Decoded, Rejection> {
    check(body)?;

    let mut spans = SpanCollector::new(body.len());
    let mut outcome = Ok(());
    Message::new(body).for_each_field(&mut |number, value| {
        if let (1, FieldValue::Bytes(content)) = (number, value) {
            outcome = add(&mut spans, content, parse_tags).or_else(|error| spans.skip(error));
        }
        outcome.is_ok()
    });
    outcome.map(|()| spans.finish())
}

fn add(spans: &mut SpanCollector, content: &[u8], parse_tags: bool) -> Result<(), SpanError> {
    check(content).map_err(|rejection| rejection.to_string())?;

    let message = Message::new(content);
    let id = |field| message.bytes(field).iter().fold(0, |id: u128, byte| id << 8 | u128::from(*byte));
    let mut span = Span {
        trace: id(1),
        id: id(3) as u64,
        parent: id(2) as u64,
        name: message.text(5),
        // Zipkin numbers its kinds from 1: CLIENT, SERVER, PRODUCER, CONSUMER.
        kind: [0, 3, 2, 4, 5].get(message.number(4) as usize).copied().unwrap_or(0),
        start: message.number(6).saturating_mul(1000),
        ..Span::default()
    };
    if span.trace == 0 || span.id == 0 {
        return Err(SpanError::Invalid(
            "the body is not a list of Zipkin spans, or a span has no ID".to_owned(),
        ));
    }
    let is_within_limit = |span: &Span<'_>| span.events.len().max(span.attributes.len()) <= MAX_PER_SPAN;
    message.for_each_field(&mut |number, value| {
        if let (10 | 11, FieldValue::Bytes(content)) = (number, value) {
            let inner = Message::new(content);
            if number == 10 {
                let text = inner.text(2).into_owned();
                span.events.push(span::event(inner.number(1).saturating_mul(1000), text.into()));
            } else {
                let value = Value::Text(inner.text(2).into_owned().into());
                span.attributes.push((inner.text(1).into_owned().into(), value));
            }
        }
        is_within_limit(&span)
    });
    if !is_within_limit(&span) {
        return Err(SpanError::TooManyFields);
    }
    let [local, remote] = [8, 9].map(|field| endpoint(&Message::new(&message.bytes(field))));
    span::add(spans, span, message.number(7).saturating_mul(1000), [&local, &remote], parse_tags)
        .map_err(SpanError::Limit)
}

fn endpoint(message: &Message<'_>) -> Endpoint<'static> {
    let ipv4 = <[u8; 4]>::try_from(&*message.bytes(2)).ok().map(|ip| Ipv4Addr::from(ip).to_string().into());
    let ipv6 = <[u8; 16]>::try_from(&*message.bytes(3)).ok().map(|ip| Ipv6Addr::from(ip).to_string().into());
    let service_name =
        Some(message.text(1).into_owned().into()).filter(|name: &std::borrow::Cow<'_, str>| !name.is_empty());
    Endpoint { service_name, ipv4, ipv6, port: u16::try_from(message.number(4)).ok() }
}
