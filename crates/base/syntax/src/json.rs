//! Bodies and values in the shape of Alloy's HTTP API.

use std::io;

use serde::ser::{Serialize, SerializeMap as _, SerializeSeq as _, Serializer};
use serde_json::Value as Json;

use crate::block::Statement;
use crate::convert::ToValue as _;
use crate::value::{Number, Value};

/// A body: an array of `{name, type: "attr", value}` and `{name, type: "block", label?, body}`.
#[must_use]
pub fn statements(body: &[Statement]) -> Json {
    serde_json::to_value(BodyJson(body)).unwrap_or_default()
}

/// Writes the JSON of [`statements`] without building it in memory, which would take many times its size.
///
/// # Errors
/// Fails if `writer` fails.
pub fn write_statements(writer: &mut impl io::Write, body: &[Statement]) -> io::Result<()> {
    serde_json::to_writer(writer, &BodyJson(body)).map_err(io::Error::from)
}

/// Converts plain JSON to a value.
#[must_use]
pub fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => value.to_value(),
        Json::Number(number) => {
            number.as_i64().map_or_else(|| number.as_f64().to_value(), |it| it.to_value())
        }
        Json::String(text) => text.to_value(),
        Json::Array(items) => Value::array(items.iter().map(from_json).collect()),
        Json::Object(fields) => {
            Value::object(fields.iter().map(|(name, value)| (name.as_str(), from_json(value))).collect())
        }
    }
}

/// Converts a value to `{type, value}`. Secrets become redacted strings. Capsules also become strings, unless
/// they can be read as objects, as targets can.
#[must_use]
pub fn value(input: &Value) -> Json {
    serde_json::to_value(ValueJson(input)).unwrap_or_default()
}

struct BodyJson<'a>(&'a [Statement]);

impl Serialize for BodyJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(StatementJson))
    }
}

struct StatementJson<'a>(&'a Statement);

impl Serialize for StatementJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match self.0 {
            Statement::Attribute { name, value } => {
                map.serialize_entry("name", name)?;
                map.serialize_entry("type", "attr")?;
                map.serialize_entry("value", &ValueJson(value))?;
            }
            Statement::Block { name, label, body } => {
                map.serialize_entry("body", &BodyJson(body))?;
                if let Some(label) = label {
                    map.serialize_entry("label", label)?;
                }
                map.serialize_entry("name", name)?;
                map.serialize_entry("type", "block")?;
            }
        }
        map.end()
    }
}

struct ValueJson<'a>(&'a Value);

impl Serialize for ValueJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let kind = match self.0 {
            Value::Capsule(capsule) => match capsule.to_object() {
                Some(object) => return ValueJson(&Value::object(object)).serialize(serializer),
                None => self.0.kind(),
            },
            Value::OptionalSecret(optional) if optional.as_plain().is_some() => "string",
            other => other.kind(),
        };
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("type", kind)?;
        map.serialize_entry("value", &ContentJson(self.0))?;
        map.end()
    }
}

/// The field `value` of a [`ValueJson`].
struct ContentJson<'a>(&'a Value);

impl Serialize for ContentJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => serializer.serialize_unit(),
            Value::Number(Number::Int(number)) => number.serialize(serializer),
            Value::Number(Number::Uint(number)) => number.serialize(serializer),
            Value::Number(Number::Float(number)) => number.serialize(serializer),
            Value::String(text) => serializer.serialize_str(text),
            Value::Bytes(bytes) => serializer.serialize_str(&String::from_utf8_lossy(bytes)),
            Value::Bool(flag) => serializer.serialize_bool(*flag),
            Value::Array(items) => {
                let mut sequence = serializer.serialize_seq(Some(items.len()))?;
                items.stream(0).try_for_each(|item| sequence.serialize_element(&ValueJson(&item)))?;
                sequence.end()
            }
            Value::Object(object) => {
                serializer.collect_seq(object.iter().map(|(key, field)| FieldJson(key, field)))
            }
            Value::Function(_) => serializer.serialize_str("function"),
            Value::Capsule(capsule) => serializer.serialize_str(&capsule.display()),
            Value::Secret(secret) => serializer.collect_str(secret),
            Value::OptionalSecret(optional) => match optional.as_plain() {
                Some(text) => serializer.serialize_str(text),
                None => serializer.collect_str(optional),
            },
        }
    }
}

struct FieldJson<'a>(&'a str, &'a Value);

impl Serialize for FieldJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("key", self.0)?;
        map.serialize_entry("value", &ValueJson(self.1))?;
        map.end()
    }
}
