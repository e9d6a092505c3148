//! Validation of incoming OTLP. All received data passes through it, so that downstream code can rely on
//! well-formed messages. Otherwise one bad client would make the next receiver reject a batch with the data
//! of others.

use proto::wire::{Malformed, Reader, Value};
use proto::write;

use crate::schema::{Field, FieldType, KEY_VALUE, Message};

/// The maximum nesting depth of messages, which matches typed decoders (prost's `RECURSION_LIMIT`).
pub(crate) const MAX_DEPTH: u32 = 100;

/// The field number of the scopes in a resource.
const SCOPES: u32 = 2;

/// Whether a field holds scopes under the number that OTLP 0.15 to 0.18 gave to instrumentation libraries.
/// Only resources have this depth.
fn is_legacy_scope(number: u32, value: &Value<'_>, depth: u32) -> bool {
    number == 1000 && depth == MAX_DEPTH - 1 && matches!(value, Value::Bytes(_))
}

/// The reason why validation failed.
pub(crate) enum ValidationError {
    /// A string is not valid UTF-8, or a resource has legacy scopes. [`repair`] fixes both.
    Repairable,
    /// The message cannot be decoded.
    Malformed(Malformed),
}

impl From<Malformed> for ValidationError {
    fn from(error: Malformed) -> Self {
        Self::Malformed(error)
    }
}

/// Validates a message recursively and returns the number of items in it.
pub(crate) fn check(bytes: &[u8], message: &'static Message) -> Result<u32, ValidationError> {
    let mut items = 0;
    check_message(Reader::new(bytes), message, MAX_DEPTH, &mut items)?;
    Ok(items)
}

fn check_message(
    mut rest: Reader<'_>,
    message: &'static Message,
    depth: u32,
    items: &mut u32,
) -> Result<(), ValidationError> {
    if depth == 0 {
        return Err(Malformed("messages are nested too deeply").into());
    }
    *items += u32::from(message.is_item);
    while let Some((number, value)) = rest.field()? {
        let Some(field) = message.field(number) else {
            if is_legacy_scope(number, &value, depth) {
                return Err(ValidationError::Repairable);
            }
            continue;
        };
        match (field.field_type, value) {
            (FieldType::Message(inner), Value::Bytes(content))
                if std::ptr::eq(inner, &KEY_VALUE) && is_plain_pair(content.rest()) => {}
            (FieldType::Message(inner), Value::Bytes(content)) => {
                check_message(content, inner, depth - 1, items)?
            }
            (FieldType::Text, Value::Bytes(text)) => {
                // Most strings are short and ASCII, which is faster to check.
                if !text.rest().is_ascii() {
                    std::str::from_utf8(text.rest()).map_err(|_| ValidationError::Repairable)?;
                }
            }
            (field_type, value) => check_scalar(field, field_type, value)?,
        }
    }
    Ok(())
}

/// The fast path for a typical attribute with a short key and a short string value. Its tags and lengths are
/// all below 128, so a single ASCII check validates the whole message.
fn is_plain_pair(pair: &[u8]) -> bool {
    let [0x0a, key, rest @ ..] = pair else { return false };
    let Some([0x12, value, 0x0a, length, text @ ..]) = rest.get(usize::from(*key)..) else { return false };
    usize::from(*length) == text.len() && usize::from(*value) == text.len() + 2 && pair.is_ascii()
}

/// Checks that a scalar value matches the field's type.
fn check_scalar(field: &Field, field_type: FieldType, value: Value<'_>) -> Result<(), Malformed> {
    match (field_type, value) {
        (FieldType::Bytes, Value::Bytes(_))
        | (
            FieldType::Bool | FieldType::Int32 | FieldType::Int64 | FieldType::SInt32 | FieldType::Enum(..),
            Value::Varint(_),
        )
        | (FieldType::Fixed32, Value::Fixed32(_))
        | (FieldType::Fixed64 | FieldType::SignedFixed64 | FieldType::Double, Value::Fixed64(_)) => Ok(()),
        (FieldType::Id(len), Value::Bytes(id)) if id.is_empty() || id.rest().len() == len => Ok(()),
        (FieldType::Id(_), Value::Bytes(_)) => Err(Malformed("invalid trace ID or span ID length")),
        (_, Value::Bytes(packed)) if field.repeated => check_packed(field_type, packed),
        _ => Err(Malformed("a field has the wrong wire type")),
    }
}

/// Validates a packed repeated field.
fn check_packed(field_type: FieldType, mut packed: Reader<'_>) -> Result<(), Malformed> {
    match field_type {
        FieldType::Fixed64 | FieldType::Double if packed.rest().len().is_multiple_of(8) => Ok(()),
        FieldType::Int64 => {
            while !packed.is_empty() {
                packed.varint()?;
            }
            Ok(())
        }
        _ => Err(Malformed("truncated packed repeated field")),
    }
}

/// Copies a message, replacing invalid UTF-8 with U+FFFD. Clients in several languages truncate strings in
/// the middle of a character. Legacy scopes are renumbered, or removed if the resource also has current ones.
pub(crate) fn repair(mut rest: Reader<'_>, message: &'static Message, depth: u32, out: &mut Vec<u8>) {
    let has_scopes = depth == MAX_DEPTH - 1 && has_field(rest.rest(), SCOPES);
    while let (field_start, Ok(Some((mut number, value)))) = (rest.rest(), rest.field()) {
        if is_legacy_scope(number, &value, depth) {
            if has_scopes {
                continue;
            }
            number = SCOPES;
        }
        let field_type = message.field(number).map(|field| field.field_type);
        match (field_type, value) {
            (Some(FieldType::Text), Value::Bytes(text)) => {
                write::bytes(number, String::from_utf8_lossy(text.rest()).as_bytes(), out);
            }
            (Some(FieldType::Message(inner)), Value::Bytes(content)) if depth > 0 => {
                write::message(number, out, |out| repair(content, inner, depth - 1, out));
            }
            _ => out.extend_from_slice(&field_start[..field_start.len() - rest.rest().len()]),
        }
    }
}

fn has_field(content: &[u8], wanted: u32) -> bool {
    let mut rest = Reader::new(content);
    while let Ok(Some((number, _))) = rest.field() {
        if number == wanted {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn fast_path_accepts_only_valid_attributes(
            key in "[a-z]{0,140}",
            text in "[a-zü]{0,140}",
            corruption in proptest::option::of((0_usize..20, any::<u8>())),
        ) {
            let mut pair = Vec::new();
            crate::value::write_pair(&key, &text.as_str().into(), &mut pair);
            if let Some((at, byte)) = corruption.filter(|(at, _)| *at < pair.len()) {
                pair[at] = byte;
            }
            prop_assert!(!is_plain_pair(&pair) || check(&pair, &KEY_VALUE).is_ok());
        }
    }
}
