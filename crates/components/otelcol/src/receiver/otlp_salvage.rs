//! Decodes OTLP export requests, and recovers the valid items of a malformed one.
//!
//! A request is a tree of resources, scopes and metrics, whose leaves are the items. A subtree is validated
//! by wrapping it in a request of its own, so that this module needs no rules besides those of [`otlp`].

use std::fmt;

use bytes::Bytes;
use otlp::schema::{self, Field, FieldType, Message};
use otlp::{Kind, Telemetry};
use proto::wire::{Reader, Value};
use proto::write;
use push_source::{Rejection, WorkingMemory};
use serde::de::{Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::partial::{Decoded, SkippedItems};

/// The encoding of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Protobuf,
    Json,
}

/// Decodes the valid items of a request.
///
/// # Errors
/// Fails if the request cannot be divided into its resources, or has too many invalid items.
pub(super) fn decode(kind: Kind, encoding: Encoding, mut body: Bytes) -> Result<Decoded, Rejection> {
    let mut error = match encoding.decode(kind, body.clone()) {
        Ok(telemetry) => return Ok(telemetry.into()),
        Err(error) => error,
    };

    // JSON can be divided only if its syntax is valid.
    let mut working = WorkingMemory::new(body.len());
    if encoding == Encoding::Json {
        let json = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
        body = working.repair_json(json)?.into();

        error = match encoding.decode(kind, body.clone()) {
            Ok(telemetry) => return Ok(telemetry.into()),
            Err(error) => error,
        };
    }

    let mut salvage = Salvage { kind, encoding, path: Vec::new(), skipped: SkippedItems::default(), error };

    match salvage.divide(&body, schema::request(kind))? {
        Some(valid) if salvage.skipped.count > 0 => {
            let telemetry = encoding.decode(kind, valid.message.into()).map_err(Rejection::Malformed)?;
            Ok(Decoded { telemetry, skipped: salvage.skipped })
        }
        _ => Err(Rejection::Malformed(salvage.error)),
    }
}

/// An encoded message that passes validation.
struct ValidMessage {
    message: Vec<u8>,
    items: usize,
}

/// The state of the traversal of one request.
struct Salvage {
    kind: Kind,
    encoding: Encoding,
    /// The fields from the request to the current message.
    path: Vec<&'static Field>,
    skipped: SkippedItems,
    /// The error of the whole request, which locates the first invalid value.
    error: String,
}

impl Salvage {
    /// Returns the valid part of the message at `path`, and counts the items of the rest.
    fn valid_part(&mut self, message: &[u8], schema: &Message) -> Result<Option<ValidMessage>, Rejection> {
        if let Some(items) = self.validate(message) {
            return Ok(Some(ValidMessage { message: message.to_vec(), items }));
        }

        let skipped_before = self.skipped.count;
        let valid = if schema.is_item { None } else { self.divide(message, schema)? };
        if self.skipped.count == skipped_before {
            self.skip(1)?;
        }
        Ok(valid)
    }

    /// Rebuilds an invalid message from its valid children. If its other fields are invalid, such as the
    /// attributes of a resource, the children would lose their identity and are skipped too.
    fn divide(&mut self, message: &[u8], schema: &Message) -> Result<Option<ValidMessage>, Rejection> {
        let encoding = self.encoding;
        let mut fields = Vec::new();
        let mut children = Vec::new();
        let mut items = 0;
        let mut rejection = None;

        let is_complete = encoding.for_each_member(message, schema, &mut |member| match member {
            Member::Other(encoded) => fields.extend_from_slice(encoded),
            Member::Child(_) if rejection.is_some() => {}
            Member::Child(child) => {
                self.path.push(child.field);
                match self.valid_part(child.message, child.schema) {
                    Ok(Some(valid)) => {
                        encoding.write_field(child.field, &valid.message, &mut children);
                        items += valid.items;
                    }
                    Ok(None) => {}
                    Err(error) => rejection = Some(error),
                }
                self.path.pop();
            }
        });
        rejection.map_or(Ok(()), Err)?;

        if !is_complete || self.validate(&encoding.to_message(fields.clone())).is_none() {
            self.skip(items)?;
            return Ok(None);
        }

        fields.append(&mut children);
        Ok(Some(ValidMessage { message: encoding.to_message(fields), items }))
    }

    /// Returns the number of items in the message at `path`, if it is valid.
    fn validate(&self, message: &[u8]) -> Option<usize> {
        let mut request = message.to_vec();
        for field in self.path.iter().rev() {
            let mut fields = Vec::new();
            self.encoding.write_field(field, &request, &mut fields);
            request = self.encoding.to_message(fields);
        }

        self.encoding.decode(self.kind, request.into()).ok().map(|telemetry| telemetry.items())
    }

    fn skip(&mut self, items: usize) -> Result<(), Rejection> {
        (0..items).try_for_each(|_| self.skipped.add(|| self.error.clone()))
    }
}

/// A part of a message.
enum Member<'a> {
    Child(Child<'a>),
    /// Any other field, with its name or number.
    Other(&'a [u8]),
}

/// One value of a field that is an item or can contain items.
struct Child<'a> {
    field: &'static Field,
    schema: &'static Message,
    message: &'a [u8],
}

/// Returns the schema of a field if its values are items or can contain items.
fn child_schema(field: &Field) -> Option<&'static Message> {
    let FieldType::Message(schema) = field.field_type else { return None };

    // Attribute values contain no items, and their schema is recursive.
    if std::ptr::eq(schema, &schema::VALUE) {
        return None;
    }
    (schema.is_item || schema.fields.iter().any(|field| child_schema(field).is_some())).then_some(schema)
}

impl Encoding {
    fn decode(self, kind: Kind, request: Bytes) -> Result<Telemetry, String> {
        let request = match self {
            Self::Protobuf => request,
            Self::Json => otlp::from_json(kind, &request)?.into(),
        };
        Telemetry::validate(kind, request).map_err(|error| error.to_string())
    }

    /// Writes one value of a message field. In both encodings, the values of repeated fields accumulate.
    fn write_field(self, field: &Field, message: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::Protobuf => write::bytes(field.number, message, out),
            Self::Json if field.repeated => write_json_field(field, &[b"[", message, b"]"], out),
            Self::Json => write_json_field(field, &[message], out),
        }
    }

    /// Turns concatenated fields into a message.
    fn to_message(self, fields: Vec<u8>) -> Vec<u8> {
        match self {
            Self::Protobuf => fields,
            Self::Json => [b"{", fields.strip_suffix(b",").unwrap_or(&fields), b"}"].concat(),
        }
    }

    /// Visits the parts of a message. Returns false if it cannot be read to its end.
    fn for_each_member(self, message: &[u8], schema: &Message, visit: &mut dyn FnMut(Member<'_>)) -> bool {
        match self {
            Self::Protobuf => for_each_protobuf_member(message, schema, visit),
            Self::Json => for_each_json_member(message, schema, visit),
        }
    }
}

fn for_each_protobuf_member(message: &[u8], schema: &Message, visit: &mut dyn FnMut(Member<'_>)) -> bool {
    let mut reader = Reader::new(message);

    while !reader.is_empty() {
        let start = reader.position();
        let Ok(Some((number, value))) = reader.field() else { return false };

        if let Value::Bytes(content) = value
            && let Some(field) = schema.field(number)
            && let Some(schema) = child_schema(field)
        {
            visit(Member::Child(Child { field, schema, message: content.rest() }));
        } else {
            visit(Member::Other(&message[start..reader.position()]));
        }
    }
    true
}

fn for_each_json_member(message: &[u8], schema: &Message, visit: &mut dyn FnMut(Member<'_>)) -> bool {
    if !message.trim_ascii_start().starts_with(b"{") {
        return false;
    }

    for_each_json_value(message, &mut |key, value| {
        let name = camel_case(key);
        let Some(field) = schema.fields.iter().find(|field| field.name == name) else { return };

        match child_schema(field) {
            Some(schema) if !field.repeated => visit(Member::Child(Child { field, schema, message: value })),
            Some(schema) if value.starts_with(b"[") => {
                // The list is known to be valid JSON.
                for_each_json_value(value, &mut |_, message| {
                    visit(Member::Child(Child { field, schema, message }));
                });
            }
            _ => {
                let mut encoded = Vec::new();
                write_json_field(field, &[value], &mut encoded);
                visit(Member::Other(&encoded));
            }
        }
    })
}

/// Converts the name of a field in the `.proto` files, which requests may also use, to its JSON name.
fn camel_case(key: &str) -> String {
    let mut words = key.split('_');
    let mut name = words.next().unwrap_or_default().to_owned();

    for word in words {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(letters);
    }
    name
}

fn write_json_field(field: &Field, value_parts: &[&[u8]], out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(field.name.as_bytes());
    out.extend_from_slice(b"\":");

    value_parts.iter().for_each(|part| out.extend_from_slice(part));
    out.push(b',');
}

/// Receives a key, which is empty in a list, and the text of its value.
type JsonVisit<'f> = &'f mut dyn FnMut(&str, &[u8]);

/// Visits the values of an object or a list without decoding them. Returns false if the JSON is invalid.
fn for_each_json_value(json: &[u8], visit: JsonVisit<'_>) -> bool {
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    deserializer.deserialize_any(ValuesVisitor(visit)).and_then(|()| deserializer.end()).is_ok()
}

struct ValuesVisitor<'f>(JsonVisit<'f>);

impl<'de> Visitor<'de> for ValuesVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            (self.0)(&key, value.get().as_bytes());
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(value) = list.next_element::<&RawValue>()? {
            (self.0)("", value.get().as_bytes());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the valid part of a request as JSON, and the number of skipped items.
    fn salvage(kind: Kind, encoding: Encoding, body: impl Into<Bytes>) -> (serde_json::Value, u64) {
        let Decoded { telemetry, skipped } = decode(kind, encoding, body.into()).unwrap();
        let json = otlp::to_json(kind, &telemetry.parts()[0].bytes);
        (serde_json::from_str(&json).unwrap(), skipped.count)
    }

    fn resource_spans(spans: serde_json::Value) -> serde_json::Value {
        let resource = json!({"attributes": [{"key": "host", "value": {"stringValue": "web"}}]});
        json!({"resource": resource, "scopeSpans": [{"scope": {"name": "lib"}, "spans": spans}]})
    }

    #[test]
    fn invalid_json_span_costs_only_itself() {
        let expected = json!({"resourceSpans": [resource_spans(json!([{"name": "a"}, {"name": "b"}]))]});

        for span in [json!({"traceId": "01"}), json!({"name": 5}), json!({"attributes": {}}), json!(7)] {
            let spans = json!([{"name": "a"}, span, {"name": "b"}]);
            let request = json!({"resourceSpans": [resource_spans(spans)]}).to_string();

            for request in [request.replace("Spans", "_spans"), request] {
                assert_eq!(salvage(Kind::Traces, Encoding::Json, request), (expected.clone(), 1), "{span}");
            }
        }
    }

    #[test]
    fn invalid_resource_costs_only_its_items() {
        let valid = resource_spans(json!([{"name": "a"}]));
        let mut invalid = resource_spans(json!([{"name": "b"}, {"name": "c"}]));
        invalid["resource"] = json!("web");

        let request = json!({"resourceSpans": [invalid, 7, valid]}).to_string();
        assert_eq!(salvage(Kind::Traces, Encoding::Json, request), (json!({"resourceSpans": [valid]}), 3));
    }

    #[test]
    fn invalid_data_point_keeps_its_metric() {
        let request = |points: serde_json::Value| {
            let metric = json!({"name": "m", "sum": {"dataPoints": points, "isMonotonic": true}});
            json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})
        };

        let body = request(json!([{"asInt": "x"}, {"asInt": "1"}])).to_string();
        assert_eq!(salvage(Kind::Metrics, Encoding::Json, body), (request(json!([{"asInt": "1"}])), 1));
    }

    #[test]
    fn invalid_protobuf_span_costs_only_itself() {
        // The invalid spans have a short trace ID, a name that is a number, and a truncated name.
        let spans: [&[u8]; 5] = [b"\x2a\x01a", b"\x0a\x01\x01", b"\x28\x01", b"\x2a\x7f", b"\x2a\x01b"];
        let mut request = Vec::new();
        otlp::RequestWriter::new(&mut request).resource_group(|group| {
            group.scope_group(|group| {
                group.scope(|scope| scope.name("lib"));
                spans.iter().for_each(|span| group.encoded_item(span));
            });
        });

        let scope = json!({"scope": {"name": "lib"}, "spans": [{"name": "a"}, {"name": "b"}]});
        let expected = json!({"resourceSpans": [{"scopeSpans": [scope]}]});
        assert_eq!(salvage(Kind::Traces, Encoding::Protobuf, request), (expected, 3));
    }

    #[test]
    fn request_that_cannot_be_divided_is_rejected() {
        let valid = json!({"resourceSpans": [resource_spans(json!([{"name": "a"}]))]}).to_string();

        for body in [format!("{valid} x"), valid[..valid.len() - 1].to_owned(), "[]".to_owned()] {
            assert!(decode(Kind::Traces, Encoding::Json, body.into()).is_err());
        }
        assert!(decode(Kind::Traces, Encoding::Protobuf, Bytes::from_static(b"\x0a\x7f")).is_err());
    }
}
