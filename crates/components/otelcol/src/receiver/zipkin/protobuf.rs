//! Decodes Zipkin spans from protobuf (<https://github.com/openzipkin/zipkin-api/blob/master/zipkin.proto>).

use std::net::{Ipv4Addr, Ipv6Addr};

use otlp::Value;
use push_source::Rejection;

use super::StringTags;
use super::span::{self, Endpoint};
use crate::receiver::partial::Decoded;
use crate::receiver::protobuf::Message;
use crate::receiver::spans::{MAX_PER_SPAN, Span, SpanCollector, SpanError, check};

/// Decodes the valid spans of a `ListOfSpans`.
pub(in crate::receiver) fn valid_spans(body: &[u8], string_tags: StringTags) -> Result<Decoded, Rejection> {
    check(body)?;

    let mut spans = SpanCollector::new(body.len());
    for message in Message(body).repeated(1) {
        add(&mut spans, message, string_tags).or_else(|error| spans.skip(error))?;
    }
    Ok(spans.finish())
}

fn add(spans: &mut SpanCollector, message: Message<'_>, string_tags: StringTags) -> Result<(), SpanError> {
    check(message.0).map_err(|rejection| rejection.to_string())?;

    let mut span = Span {
        trace: message.id(1),
        id: message.id(3) as u64,
        parent: message.id(2) as u64,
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
    for (number, value) in message.fields() {
        let Ok(content) = value.bytes() else { continue };
        let inner = Message(content.rest());
        if number == 10 {
            let text = inner.text(2).into_owned();
            span.events.push(span::event(inner.number(1).saturating_mul(1000), text.into()));
        } else if number == 11 {
            let value = Value::Text(inner.text(2).into_owned().into());
            span.attributes.push((inner.text(1).into_owned().into(), value));
        }

        if span.events.len().max(span.attributes.len()) > MAX_PER_SPAN {
            return Err(SpanError::TooManyFields);
        }
    }

    let [local, remote] = [8, 9].map(|field| endpoint(message.message(field)));
    span::add(spans, span, message.number(7).saturating_mul(1000), [&local, &remote], string_tags)
        .map_err(SpanError::Limit)
}

fn endpoint(message: Message<'_>) -> Endpoint<'static> {
    let ipv4 = <[u8; 4]>::try_from(message.bytes(2)).ok().map(|ip| Ipv4Addr::from(ip).to_string().into());
    let ipv6 = <[u8; 16]>::try_from(message.bytes(3)).ok().map(|ip| Ipv6Addr::from(ip).to_string().into());
    let service_name =
        Some(message.text(1).into_owned().into()).filter(|name: &std::borrow::Cow<'_, str>| !name.is_empty());
    Endpoint { service_name, ipv4, ipv6, port: u16::try_from(message.number(4)).ok() }
}
