//! Decodes Zipkin spans from protobuf (<https://github.com/openzipkin/zipkin-api/blob/master/zipkin.proto>).

use std::net::{Ipv4Addr, Ipv6Addr};

use otlp::{Message, Raw, Telemetry, Value};
use push_source::Refusal;

use super::span::{self, Endpoint};
use crate::receiver::spans::{MAX_PER_SPAN, Span, Spans, check, too_many_fields};

/// Decodes a `ListOfSpans`.
pub(in crate::receiver) fn request(body: &[u8], parses: bool) -> Result<Telemetry, Refusal> {
    check(body)?;
    let (mut spans, mut outcome) = (Spans::new(body.len()), Ok(()));
    Message::new(body).each(&mut |number, value| {
        if let (1, Raw::Bytes(content)) = (number, value) {
            outcome = check(content).and_then(|()| add(&mut spans, &Message::new(content), parses));
        }
        outcome.is_ok()
    });
    outcome.map(|()| spans.finish())
}

fn add(spans: &mut Spans, given: &Message<'_>, parses: bool) -> Result<(), Refusal> {
    let id = |field| given.bytes(field).iter().fold(0, |id: u128, byte| id << 8 | u128::from(*byte));
    let mut span = Span {
        trace: id(1),
        id: id(3) as u64,
        parent: id(2) as u64,
        name: given.text(5),
        // Zipkin numbers its kinds from 1: CLIENT, SERVER, PRODUCER, CONSUMER.
        kind: [0, 3, 2, 4, 5].get(given.number(4) as usize).copied().unwrap_or(0),
        start: given.number(6).saturating_mul(1000),
        ..Span::default()
    };
    if span.trace == 0 || span.id == 0 {
        return Err(Refusal::Malformed(
            "the body is not a list of Zipkin spans, or a span has no ID".to_owned(),
        ));
    }
    let is_within_limit = |span: &Span<'_>| span.events.len().max(span.attributes.len()) <= MAX_PER_SPAN;
    given.each(&mut |number, value| {
        if let (10 | 11, Raw::Bytes(content)) = (number, value) {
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
        return Err(too_many_fields());
    }
    let [local, remote] = [8, 9].map(|field| endpoint(&Message::new(&given.bytes(field))));
    span::add(spans, span, given.number(7).saturating_mul(1000), [&local, &remote], parses)
}

fn endpoint(given: &Message<'_>) -> Endpoint<'static> {
    let ipv4 = <[u8; 4]>::try_from(&*given.bytes(2)).ok().map(|ip| Ipv4Addr::from(ip).to_string().into());
    let ipv6 = <[u8; 16]>::try_from(&*given.bytes(3)).ok().map(|ip| Ipv6Addr::from(ip).to_string().into());
    let service_name =
        Some(given.text(1).into_owned().into()).filter(|name: &std::borrow::Cow<'_, str>| !name.is_empty());
    Endpoint { service_name, ipv4, ipv6, port: u16::try_from(given.number(4)).ok() }
}
