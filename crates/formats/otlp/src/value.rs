//! Attribute and body values, which borrow from the telemetry unless they were modified.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use go_compat::json::Encoder;
use model::key_index::KeyIndex;
use proto::wire::{self, Reader};
use proto::write;

use crate::seek::{seek, split_payload};

/// The maximum number of nested lists and maps in an encoded value. Decoders accept 100 nested messages. A
/// map takes three, and the deepest attribute value, that of an exemplar, starts at the ninth.
pub const MAX_VALUE_DEPTH: usize = 30;

/// A decoded `AnyValue`.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value<'a> {
    /// No value.
    #[default]
    Empty,
    /// A string.
    Text(Cow<'a, str>),
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A floating-point number.
    Double(f64),
    /// Bytes.
    Bytes(Cow<'a, [u8]>),
    /// An array.
    List(Vec<Value<'a>>),
    /// An ordered list of key-value pairs.
    Map(Vec<(Cow<'a, str>, Value<'a>)>),
}

impl<'a> Value<'a> {
    /// Decodes a validated `AnyValue`.
    #[must_use]
    pub fn read(content: &'a [u8]) -> Self {
        if let (Some(0x0a), Some((content, []))) = (content.first(), split_payload(content)) {
            return Self::Text(text(content)); // the common case: a single string
        }
        let mut rest = Reader::new(content);
        let mut value = Self::Empty;
        while let Ok(Some((number, field))) = rest.field() {
            value = match (number, field) {
                (1, wire::Value::Bytes(content)) => Self::Text(text(content.rest())),
                (2, wire::Value::Varint(flag)) => Self::Bool(flag != 0),
                (3, wire::Value::Varint(number)) => Self::Int(number as i64),
                (4, wire::Value::Fixed64(bits)) => Self::Double(f64::from_bits(bits)),
                (5, wire::Value::Bytes(list)) => Self::List(
                    length_delimited_fields(list).map(|(_, content)| Self::read(content)).collect(),
                ),
                (6, wire::Value::Bytes(map)) => {
                    Self::Map(length_delimited_fields(map).map(|(_, content)| pair(content)).collect())
                }
                (7, wire::Value::Bytes(content)) => Self::Bytes(content.rest().into()),
                _ => value,
            };
        }
        value
    }

    /// Encodes the value as an `AnyValue`. Lists and maps beyond [`MAX_VALUE_DEPTH`] levels are encoded as
    /// JSON strings, because a receiver would otherwise reject the whole request.
    #[inline(always)]
    pub fn write(&self, out: &mut Vec<u8>) {
        match self {
            // Unlike the recursive function, this is inlined.
            Self::Text(text) => write::bytes(1, text.as_bytes(), out),
            _ => self.write_nested(MAX_VALUE_DEPTH, out),
        }
    }

    /// Encodes the value with at most `levels` nested lists and maps.
    fn write_nested(&self, levels: usize, out: &mut Vec<u8>) {
        match self {
            Self::Empty => {}
            Self::Text(text) => write::bytes(1, text.as_bytes(), out),
            Self::Bool(flag) => write::number(2, u64::from(*flag), out),
            Self::Int(number) => write::number(3, *number as u64, out),
            Self::Double(number) => write::fixed64(4, number.to_bits(), out),
            Self::Bytes(bytes) => write::bytes(7, bytes, out),
            Self::List(_) | Self::Map(_) if levels == 0 => write::bytes(1, self.to_text().as_bytes(), out),
            Self::List(values) => write::message(5, out, |out| {
                for value in values {
                    write::message(1, out, |out| value.write_nested(levels - 1, out));
                }
            }),
            Self::Map(pairs) => write::message(6, out, |out| {
                for (key, value) in pairs {
                    write::message(1, out, |out| {
                        write::bytes(1, key.as_bytes(), out);
                        write::message(2, out, |out| value.write_nested(levels - 1, out));
                    });
                }
            }),
        }
    }

    /// Converts into a value that owns its data.
    #[must_use]
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Self::Empty => Value::Empty,
            Self::Text(text) => Value::Text(text.into_owned().into()),
            Self::Bool(flag) => Value::Bool(flag),
            Self::Int(number) => Value::Int(number),
            Self::Double(number) => Value::Double(number),
            Self::Bytes(bytes) => Value::Bytes(bytes.into_owned().into()),
            Self::List(values) => Value::List(values.into_iter().map(Value::into_owned).collect()),
            Self::Map(pairs) => {
                let to_owned_pair =
                    |(key, value): (Cow<'_, str>, Self)| (key.into_owned().into(), value.into_owned());
                Value::Map(pairs.into_iter().map(to_owned_pair).collect())
            }
        }
    }

    /// Returns a copy that borrows the strings and bytes of this value.
    #[must_use]
    pub fn to_borrowed(&self) -> Value<'_> {
        match self {
            Self::Empty => Value::Empty,
            Self::Text(text) => Value::Text(Cow::Borrowed(text)),
            Self::Bool(flag) => Value::Bool(*flag),
            Self::Int(number) => Value::Int(*number),
            Self::Double(number) => Value::Double(*number),
            Self::Bytes(bytes) => Value::Bytes(Cow::Borrowed(bytes)),
            Self::List(values) => Value::List(values.iter().map(Self::to_borrowed).collect()),
            Self::Map(pairs) => Value::Map(
                pairs.iter().map(|(key, value)| (Cow::Borrowed(&**key), value.to_borrowed())).collect(),
            ),
        }
    }

    /// Compares values deeply, including their types. Unlike `==`, this ignores the order of map keys.
    #[must_use]
    pub fn is_equivalent(&self, other: &Value<'_>) -> bool {
        match (self, other) {
            (Value::List(left), Value::List(right)) => {
                left.len() == right.len()
                    && left.iter().zip(right).all(|(left, right)| left.is_equivalent(right))
            }
            (Value::Map(left), Value::Map(right)) => {
                let mut index = KeyIndex::default();
                left.len() == right.len()
                    && left.iter().all(|(key, value)| {
                        index
                            .position(right.as_slice(), key)
                            .is_some_and(|at| value.is_equivalent(&right[at].1))
                    })
            }
            _ => self == other,
        }
    }

    /// Converts to a string. Lists and maps become JSON, bytes become base64, and an empty value becomes an
    /// empty string.
    #[must_use]
    pub fn to_text(&self) -> Cow<'_, str> {
        match self {
            Self::Empty => Cow::default(),
            Self::Text(text) => Cow::Borrowed(text),
            Self::Bytes(bytes) => STANDARD.encode(bytes).into(),
            Self::Double(number) if number.is_infinite() => {
                if *number > 0.0 {
                    "Infinity".into()
                } else {
                    "-Infinity".into()
                }
            }
            _ => {
                let mut out = String::new();
                self.json(Encoder::WithoutHtmlEscapes, &mut out);
                out.into()
            }
        }
    }

    /// Appends the value as JSON in Go's format, with sorted map keys.
    pub fn write_json(&self, out: &mut String) {
        self.json(Encoder::Standard, out);
    }

    fn json(&self, encoder: Encoder, out: &mut String) {
        match self {
            Self::Empty => out.push_str("null"),
            Self::Text(text) => encoder.write_string(text, out),
            Self::Bool(flag) => out.push_str(if *flag { "true" } else { "false" }),
            Self::Int(number) => out.push_str(&number.to_string()),
            Self::Double(number) => out.push_str(&encoder.float(*number)),
            Self::Bytes(bytes) => json_text(&STANDARD.encode(bytes), out),
            Self::List(values) => {
                out.push('[');
                for (at, value) in values.iter().enumerate() {
                    out.push_str(if at > 0 { "," } else { "" });
                    value.json(encoder, out);
                }
                out.push(']');
            }
            Self::Map(pairs) => write_object(pairs, encoder, out),
        }
    }

    /// Returns the string if the value is one.
    #[inline]
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
}

/// Appends attributes as a JSON object with sorted keys. For duplicate keys, the last value wins.
pub fn json_object(pairs: &[(Cow<'_, str>, Value<'_>)], out: &mut String) {
    write_object(pairs, Encoder::Standard, out);
}

fn write_object(pairs: &[(Cow<'_, str>, Value<'_>)], encoder: Encoder, out: &mut String) {
    let sorted: BTreeMap<&str, &Value<'_>> = pairs.iter().map(|(key, value)| (&**key, value)).collect();
    out.push('{');
    for (at, (key, value)) in sorted.into_iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        encoder.write_string(key, out);
        out.push(':');
        value.json(encoder, out);
    }
    out.push('}');
}

/// Appends a JSON string. Like Go, this escapes `<`, `>` and `&` so that the output is safe in HTML.
pub fn json_text(text: &str, out: &mut String) {
    Encoder::Standard.write_string(text, out);
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl From<i64> for Value<'_> {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

/// Decodes a validated string.
pub(crate) fn text(content: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(content).map_or_else(|_| String::from_utf8_lossy(content), Cow::Borrowed)
}

/// Iterates over the length-delimited fields of a message, with their field numbers.
pub(crate) fn length_delimited_fields(mut rest: Reader<'_>) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while let Ok(Some((number, value))) = rest.field() {
            if let wire::Value::Bytes(content) = value {
                return Some((number, content.rest()));
            }
        }
        None
    })
}

/// Reads a `KeyValue`.
pub(crate) fn pair(content: &[u8]) -> (Cow<'_, str>, Value<'_>) {
    let (mut key, mut value) = (Cow::default(), Value::Empty);
    for (number, content) in length_delimited_fields(Reader::new(content)) {
        match number {
            1 => key = text(content),
            2 => value = Value::read(content),
            _ => {}
        }
    }
    (key, value)
}

/// The key of a `KeyValue`.
pub(crate) fn key(content: &[u8]) -> &[u8] {
    seek(content, 1).and_then(split_payload).map_or(&[], |(key, _)| key)
}

/// Whether a `KeyValue` has this key.
#[inline]
pub(crate) fn has_key(pair: &[u8], expected_key: &str) -> bool {
    match pair {
        // The key is usually short and the first field.
        [0x0a, len @ ..0x80, rest @ ..] => {
            usize::from(*len) == expected_key.len() && rest.starts_with(expected_key.as_bytes())
        }
        _ => key(pair) == expected_key.as_bytes(),
    }
}

/// Writes a `KeyValue`.
#[inline(always)]
pub(crate) fn write_pair(key: &str, value: &Value<'_>, out: &mut Vec<u8>) {
    write::bytes(1, key.as_bytes(), out);
    write::message(2, out, |out| value.write(out));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_like_go() {
        let map =
            vec![("b".into(), Value::Int(-1)), ("a".into(), Value::List(vec![Value::Empty, "x".into()]))];
        for (value, text) in [
            (Value::Double(1.0), "1"),
            (Value::Double(1.5e-7), "1.5e-7"),
            (Value::Double(1e21), "1e+21"),
            (Value::Double(123_456_789.0), "123456789"),
            (Value::Bytes(vec![1, 2].into()), "AQI="),
            (Value::Text("a\"b".into()), "a\"b"),
            (Value::Map(map), "{\"a\":[null,\"x\"],\"b\":-1}"),
            (Value::List(vec!["<a>\n".into()]), "[\"<a>\\n\"]"),
        ] {
            assert_eq!(value.to_text(), text);
        }
    }

    fn nested(levels: usize, innermost: Value<'static>) -> Value<'static> {
        (0..levels).fold(innermost, |inner, _| Value::Map(vec![("k".into(), inner)]))
    }

    #[test]
    fn levels_beyond_the_limit_are_encoded_as_json() {
        for (innermost, expected) in [
            (Value::Int(1), Value::Int(1)),
            (nested(2, Value::Int(1)), Value::from(r#"{"k":{"k":1}}"#)),
            (Value::List(vec![Value::Bool(true)]), Value::from("[true]")),
        ] {
            let mut encoded = Vec::new();
            nested(MAX_VALUE_DEPTH, innermost).write(&mut encoded);
            assert_eq!(Value::read(&encoded), nested(MAX_VALUE_DEPTH, expected));
        }
    }

    #[test]
    fn deeply_nested_exemplar_attribute_is_valid() {
        let mut request = Vec::new();
        write_pair("k", &nested(128, Value::Int(1)), &mut request);
        // From the inside: attribute, exemplar, data point, gauge, metric, scope and resource.
        for number in [7, 5, 1, 5, 2, 2, 1] {
            let content = std::mem::take(&mut request);
            write::bytes(number, &content, &mut request);
        }
        let telemetry = crate::Telemetry::validate(crate::Kind::Metrics, request.into()).unwrap();
        assert_eq!(telemetry.items(), 1);
    }
}
