//! OTLP/JSON (<https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding>), transcoded directly to and
//! from binary protobuf.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use proto::wire::{Reader, Value, signed};
use proto::write;
use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::Kind;
use crate::schema::{Field, FieldType, Message, request};
use crate::value::text;

/// Decodes base64 with optional padding, and with any value in the unused bits of the last character.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// A value within more objects and lists than this is kept as its JSON text, because the parser stops at 128.
const MAX_DEPTH: u8 = 120;

/// Transcodes an export request from JSON to protobuf.
///
/// # Errors
/// Returns the position and cause if the input is not a valid export request.
pub fn from_json(kind: Kind, json: &[u8]) -> Result<Vec<u8>, String> {
    let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
    // One string that was truncated within a character must not cause the whole request to be rejected.
    read(kind, json).or_else(|error| match model::repair_json(json) {
        repaired if repaired == json => Err(error),
        repaired => read(kind, &repaired),
    })
}

fn read(kind: Kind, json: &[u8]) -> Result<Vec<u8>, String> {
    let mut out = Vec::with_capacity(json.len() / 2);
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    let read = MessageSeed { message: request(kind), depth: 1, out: &mut out }.deserialize(&mut deserializer);
    read.and_then(|()| deserializer.end()).map_err(|error| error.to_string())?;
    Ok(out)
}

/// Transcodes the fields of a message.
struct MessageSeed<'o> {
    message: &'static Message,
    depth: u8,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for MessageSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for MessageSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<Key<'_>>()? {
            match self.message.fields.iter().find(|field| matches_field_name(field.name, &key.0)) {
                Some(field) if field.repeated => {
                    map.next_value_seed(RepeatedSeed { field, depth: self.depth + 1, out: self.out })?
                }
                Some(field) => map.next_value_seed(ValueSeed { field, depth: self.depth, out: self.out })?,
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }
}

#[derive(serde::Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// Matches a JSON key against a field name. The specification forbids the snake_case names of the `.proto`
/// files, but the Go collector accepts them, so this does too.
fn matches_field_name(name: &str, key: &str) -> bool {
    let mut key = key.chars();
    let prefix_matches = name.chars().all(|letter| match key.next() {
        Some('_') => key.next().is_some_and(|next| next.to_ascii_uppercase() == letter),
        next => next == Some(letter),
    });
    prefix_matches && key.next().is_none()
}

/// Transcodes a repeated field.
struct RepeatedSeed<'o> {
    field: &'static Field,
    depth: u8,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for RepeatedSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RepeatedSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list for {:?}", self.field.name)
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list
            .next_element_seed(ValueSeed { field: self.field, depth: self.depth, out: self.out })?
            .is_some()
        {}
        Ok(())
    }
}

/// Transcodes a single value.
struct ValueSeed<'o> {
    field: &'static Field,
    depth: u8,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let Self { field, depth, out } = self;
        if let FieldType::Message(message) = field.field_type {
            return write::message(field.number, out, |out| {
                match message.field(1).filter(|first| depth > MAX_DEPTH && first.name == "stringValue") {
                    Some(string) => <&RawValue>::deserialize(deserializer)
                        .map(|text| write::bytes(string.number, text.get().as_bytes(), out)),
                    None => MessageSeed { message, depth: depth + 1, out }.deserialize(deserializer),
                }
            });
        }
        let scalar = match field.field_type {
            // The float parsing of `serde_json` can be off in the last digit.
            FieldType::Double => match Option::<&RawValue>::deserialize(deserializer)? {
                Some(text) => Scalar::Text(text.get().trim_matches('"').to_owned()),
                None => Scalar::Null,
            },
            _ => deserializer.deserialize_any(ScalarVisitor)?,
        };
        write_scalar(field, &scalar, out)
            .ok_or_else(|| Error::custom(format_args!("invalid value {scalar} for field {:?}", field.name)))
    }
}

/// A JSON value other than an array or an object.
#[derive(Debug)]
enum Scalar {
    Null,
    Bool(bool),
    Int(i128),
    Double(f64),
    Text(String),
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(flag) => flag.fmt(f),
            Self::Int(number) => number.fmt(f),
            Self::Double(number) => number.fmt(f),
            Self::Text(text) => write!(f, "{text:.50?}", text = model::Truncated(&text)),
        }
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Scalar;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a number")
    }

    fn visit_unit<E>(self) -> Result<Scalar, E> {
        Ok(Scalar::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Scalar, E> {
        Ok(Scalar::Bool(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Scalar, E> {
        Ok(Scalar::Int(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Scalar, E> {
        Ok(Scalar::Int(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Scalar, E> {
        Ok(Scalar::Double(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Scalar, E> {
        Ok(Scalar::Text(text.to_owned()))
    }
}

/// Writes a field. Returns `None` if the value does not match the field's type.
fn write_scalar(field: &Field, scalar: &Scalar, out: &mut Vec<u8>) -> Option<()> {
    if matches!(scalar, Scalar::Null) {
        // The Go collector reads a null `stringValue` as an empty string, not as a missing value.
        if matches!(field.field_type, FieldType::Text) {
            write::bytes(field.number, b"", out);
        }
        return Some(());
    }
    let (number, field_type) = (field.number, field.field_type);
    if field.name == "intValue"
        && let Some(value) = beyond_int64(scalar)
    {
        const DOUBLE_VALUE: u32 = 4;
        write::fixed64(DOUBLE_VALUE, value.to_bits(), out);
        return Some(());
    }
    match field_type {
        FieldType::Text => write::bytes(number, as_text(scalar)?.as_bytes(), out),
        FieldType::Bytes => {
            let text = as_text(scalar)?;
            let bytes = LENIENT_BASE64.decode(text).ok()?;
            write::bytes(number, &bytes, out);
        }
        FieldType::Id(len) => {
            let id = HEXLOWER_PERMISSIVE.decode(as_text(scalar)?.as_bytes()).ok()?;
            if id.is_empty() {
                return Some(());
            }
            if id.len() != len {
                return None;
            }
            write::bytes(number, id.as_slice(), out);
        }
        FieldType::Bool => write::number(number, as_bool(scalar)?.into(), out),
        FieldType::Int32 => write::number(number, u64::from(u32::try_from(as_int(scalar)?).ok()?), out),
        FieldType::Int64 if field.name == "intValue" => {
            write::number(number, i64::try_from(as_int(scalar)?).ok()? as u64, out);
        }
        FieldType::Int64 => write::number(number, as_bits(as_int(scalar)?)?, out),
        FieldType::SInt32 => {
            write::number(number, write::zigzag(i32::try_from(as_int(scalar)?).ok()?.into()), out)
        }
        FieldType::Enum(prefix, names) => write::number(number, enum_number(scalar, prefix, names)?, out),
        FieldType::Fixed32 => write::fixed32(number, u32::try_from(as_int(scalar)?).ok()?, out),
        FieldType::Fixed64 => write::fixed64(number, u64::try_from(as_int(scalar)?).ok()?, out),
        FieldType::SignedFixed64 => write::fixed64(number, i64::try_from(as_int(scalar)?).ok()? as u64, out),
        FieldType::Double => {
            write::fixed64(number, go_compat::float::parse(as_text(scalar)?)?.to_bits(), out)
        }
        FieldType::Message(_) => return None,
    }
    Some(())
}

/// Returns a number that is too large for `intValue`, which JavaScript SDKs use for every integral float.
fn beyond_int64(scalar: &Scalar) -> Option<f64> {
    match scalar {
        Scalar::Int(number) if i64::try_from(*number).is_err() => Some(*number as f64),
        Scalar::Double(number) if number.abs() >= i64::MAX as f64 => Some(*number),
        _ => None,
    }
}

fn as_text(scalar: &Scalar) -> Option<&str> {
    if let Scalar::Text(text) = scalar { Some(text) } else { None }
}

fn as_bool(scalar: &Scalar) -> Option<bool> {
    if let Scalar::Bool(flag) = scalar { Some(*flag) } else { None }
}

/// Converts an integer, a numeric string or an integral float.
fn as_int(scalar: &Scalar) -> Option<i128> {
    match scalar {
        Scalar::Int(number) => Some(*number),
        Scalar::Double(number) if number.fract() == 0.0 && number.abs() < 1e19 => Some(*number as i128),
        Scalar::Text(text) => text.parse().ok(),
        _ => None,
    }
}

/// Returns the bits of a signed or unsigned 64-bit integer.
fn as_bits(number: i128) -> Option<u64> {
    u64::try_from(number).or_else(|_| i64::try_from(number).map(|number| number as u64)).ok()
}

fn enum_number(scalar: &Scalar, prefix: &str, names: &[&str]) -> Option<u64> {
    let suffix = as_text(scalar).and_then(|text| text.strip_prefix(prefix));
    match suffix {
        Some(name) => names.iter().position(|other| *other == name).map(|at| at as u64),
        None => i32::try_from(as_int(scalar)?).ok().map(|number| i64::from(number) as u64),
    }
}

/// Transcodes an export request from protobuf to JSON.
#[must_use]
pub fn to_json(kind: Kind, request_bytes: &[u8]) -> String {
    let mut out = String::with_capacity(request_bytes.len() * 3);
    write_object(request(kind), request_bytes, &mut out);
    out
}

fn write_object(message: &'static Message, content: &[u8], out: &mut String) {
    out.push('{');
    let mut is_first = true;
    for field in message.fields {
        let mut values = field_values(content, field).peekable();
        if values.peek().is_none() {
            continue;
        }
        if !std::mem::take(&mut is_first) {
            out.push(',');
        }
        out.push_str(&format!("{:?}:", field.name));
        if field.repeated {
            out.push('[');
            for (at, value) in values.enumerate() {
                if at > 0 {
                    out.push(',');
                }
                write_value(field.field_type, value, out);
            }
            out.push(']');
        } else if let FieldType::Message(inner) = field.field_type {
            // Protobuf merges the occurrences of a singular message field.
            let mut merged: Cow<'_, [u8]> = Cow::default();
            for value in values {
                match value {
                    Value::Bytes(part) if merged.is_empty() => merged = Cow::Borrowed(part.rest()),
                    Value::Bytes(part) => merged.to_mut().extend_from_slice(part.rest()),
                    _ => {}
                }
            }
            write_object(inner, &merged, out);
        } else if let Some(value) = values.last() {
            write_value(field.field_type, value, out);
        }
    }
    out.push('}');
}

/// Iterates over the values of a field, unpacking packed values.
fn field_values<'a>(content: &'a [u8], field: &'static Field) -> impl Iterator<Item = Value<'a>> {
    let mut rest = Reader::new(content);
    let mut packed = Reader::new(&[]);
    std::iter::from_fn(move || {
        loop {
            if !packed.is_empty() {
                return match field.field_type {
                    FieldType::Int64 => packed.varint().ok().map(Value::Varint),
                    _ => packed.double().ok().map(|number| Value::Fixed64(number.to_bits())),
                };
            }
            match (rest.field().ok()??, field.field_type) {
                ((number, _), _) if number != field.number => {}
                ((_, Value::Bytes(numbers)), FieldType::Fixed64 | FieldType::Double | FieldType::Int64) => {
                    packed = numbers
                }
                ((_, value), _) => return Some(value),
            }
        }
    })
}

fn write_value(field_type: FieldType, value: Value<'_>, out: &mut String) {
    let encoded = match (field_type, value) {
        (FieldType::Message(message), Value::Bytes(content)) => {
            return write_object(message, content.rest(), out);
        }
        (FieldType::Text, Value::Bytes(content)) => serde_json::Value::from(text(content.rest())).to_string(),
        (FieldType::Bytes, Value::Bytes(content)) => format!("\"{}\"", STANDARD.encode(content.rest())),
        (FieldType::Id(_), Value::Bytes(content)) => format!("\"{}\"", hex(content.rest())),
        (FieldType::Bool, Value::Varint(flag)) => (flag != 0).to_string(),
        (FieldType::SInt32, Value::Varint(number)) => signed(number).to_string(),
        (FieldType::Int64, Value::Varint(number)) => format!("\"{}\"", number as i64),
        (_, Value::Varint(number)) => number.to_string(),
        (_, Value::Fixed32(number)) => number.to_string(),
        (FieldType::Double, Value::Fixed64(bits)) => format_double(f64::from_bits(bits)),
        (FieldType::SignedFixed64, Value::Fixed64(bits)) => format!("\"{}\"", bits as i64),
        (_, Value::Fixed64(bits)) => format!("\"{bits}\""),
        _ => "null".to_owned(),
    };
    out.push_str(&encoded);
}

/// Formats a double as a JSON number, or as protobuf's string for NaN and infinities.
fn format_double(number: f64) -> String {
    match number {
        number if number.is_nan() => "\"NaN\"".to_owned(),
        f64::INFINITY => "\"Infinity\"".to_owned(),
        f64::NEG_INFINITY => "\"-Infinity\"".to_owned(),
        number => serde_json::Value::from(number).to_string(),
    }
}

/// Formats a trace or span ID in hexadecimal. An all-zero ID is invalid and yields an empty string
/// (<https://www.w3.org/TR/trace-context/#trace-id>).
#[must_use]
pub fn id(bytes: &[u8]) -> String {
    if bytes.iter().all(|byte| *byte == 0) { String::new() } else { hex(bytes) }
}

/// Formats bytes in lowercase hexadecimal.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}
