//! Reads the protobuf messages of Jaeger and Zipkin by field number. OTLP has typed views in [`otlp`].

use std::borrow::Cow;

use proto::wire::{Reader, Value};

/// An encoded message. A missing field has its default value, and so has every field after a malformed one.
#[derive(Clone, Copy)]
pub(super) struct Message<'a>(pub &'a [u8]);

impl<'a> Message<'a> {
    /// Iterates over all fields with their numbers.
    pub fn fields(self) -> impl Iterator<Item = (u32, Value<'a>)> {
        let mut rest = Reader::new(self.0);
        std::iter::from_fn(move || rest.field().ok()?)
    }

    /// Iterates over the messages in a repeated field.
    pub fn repeated(self, number: u32) -> impl Iterator<Item = Self> {
        self.fields().filter_map(move |field| match field {
            (other, Value::Bytes(content)) if other == number => Some(Self(content.rest())),
            _ => None,
        })
    }

    /// Returns the value of a singular field. If the field is repeated, the last value wins.
    fn get(self, number: u32) -> Option<Value<'a>> {
        self.fields().filter(|(other, _)| *other == number).last().map(|(_, value)| value)
    }

    /// Returns an integer field of any width.
    pub fn number(self, number: u32) -> u64 {
        match self.get(number) {
            Some(Value::Varint(value) | Value::Fixed64(value)) => value,
            Some(Value::Fixed32(value)) => value.into(),
            _ => 0,
        }
    }

    pub fn double(self, number: u32) -> f64 {
        if let Some(Value::Fixed64(bits)) = self.get(number) { f64::from_bits(bits) } else { 0.0 }
    }

    pub fn bytes(self, number: u32) -> &'a [u8] {
        if let Some(Value::Bytes(content)) = self.get(number) { content.rest() } else { &[] }
    }

    /// Returns a string field, with invalid UTF-8 replaced.
    pub fn text(self, number: u32) -> Cow<'a, str> {
        let bytes = self.bytes(number);
        // Validating first is faster for valid text.
        std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
    }

    /// Returns a big-endian ID.
    pub fn id(self, number: u32) -> u128 {
        self.bytes(number).iter().fold(0, |id, byte| id << 8 | u128::from(*byte))
    }

    /// Returns a nested message.
    pub fn message(self, number: u32) -> Self {
        Self(self.bytes(number))
    }
}
