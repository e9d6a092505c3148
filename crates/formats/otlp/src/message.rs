//! An editable protobuf message, which is read and edited in its encoded form. Other crates use it through
//! the typed views.

use std::borrow::Cow;
use std::ops::Range;

use proto::wire::{self, Reader};
use proto::write;

use crate::pieces::{Piece, Pieces};
use crate::seek::{seek, split_field, split_payload};
use crate::value::{self, Value};

/// A field value in its wire representation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FieldValue<'a> {
    /// A varint.
    Number(u64),
    /// Eight bytes.
    Fixed64(u64),
    /// Four bytes.
    Fixed32(u32),
    /// A string, bytes or a nested message.
    Bytes(Cow<'a, [u8]>),
}

impl<'a> From<wire::Value<'a>> for FieldValue<'a> {
    fn from(value: wire::Value<'a>) -> Self {
        match value {
            wire::Value::Varint(number) => Self::Number(number),
            wire::Value::Fixed64(bits) => Self::Fixed64(bits),
            wire::Value::Fixed32(bits) => Self::Fixed32(bits),
            wire::Value::Bytes(content) => Self::Bytes(content.rest().into()),
        }
    }
}

impl FieldValue<'_> {
    fn into_owned(self) -> FieldValue<'static> {
        match self {
            Self::Number(value) => FieldValue::Number(value),
            Self::Fixed64(value) => FieldValue::Fixed64(value),
            Self::Fixed32(value) => FieldValue::Fixed32(value),
            Self::Bytes(content) => FieldValue::Bytes(content.into_owned().into()),
        }
    }

    /// Returns whether this is a default value, which proto3 omits.
    fn is_default(&self) -> bool {
        match self {
            Self::Number(value) | Self::Fixed64(value) => *value == 0,
            Self::Fixed32(value) => *value == 0,
            Self::Bytes(content) => content.is_empty(),
        }
    }

    fn write(&self, number: u32, out: &mut Vec<u8>) {
        match self {
            Self::Number(value) => write::number(number, *value, out),
            Self::Fixed64(bits) => write::fixed64(number, *bits, out),
            Self::Fixed32(bits) => write::fixed32(number, *bits, out),
            Self::Bytes(content) => write::bytes(number, content, out),
        }
    }
}

/// An editable view of an encoded message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Message<'a> {
    fields: Pieces<'a>,
    /// The schema URL of a resource or scope, which is encoded in the enclosing message.
    schema_url: Cow<'a, str>,
    is_changed: bool,
}

impl<'a> Message<'a> {
    /// Wraps an encoded message.
    #[inline]
    pub(crate) fn new(content: &'a [u8]) -> Self {
        Self::with_schema_url(content, Cow::Borrowed(""))
    }

    /// Wraps borrowed or owned bytes, such as the result of an edit.
    pub(crate) fn from_cow(content: Cow<'a, [u8]>) -> Self {
        match content {
            Cow::Borrowed(content) => Self::new(content),
            Cow::Owned(content) => Self { fields: Pieces::from_vec(content), ..Self::default() },
        }
    }

    /// Wraps an encoded resource or scope.
    #[inline]
    pub(crate) fn with_schema_url(content: &'a [u8], schema_url: Cow<'a, str>) -> Self {
        Self { fields: Pieces::new(content), schema_url, is_changed: false }
    }

    /// Wraps another encoded message, and keeps the buffers for its edits.
    #[inline]
    pub(crate) fn reset(&mut self, content: &'a [u8]) {
        self.fields.reset(content);
        self.is_changed = false;
    }

    /// Like [`Self::reset`], for a resource or scope.
    pub(crate) fn reset_with_schema_url(&mut self, content: &'a [u8], schema_url: Cow<'a, str>) {
        self.reset(content);
        self.schema_url = schema_url;
    }

    /// Omits the fields whose number `is_hidden` selects. This does not count as an edit.
    pub(crate) fn hide(&mut self, is_hidden: impl Fn(u32) -> bool) {
        self.fields.remove(|number, _| is_hidden(number));
    }

    /// Returns the schema URL of a resource or scope. It is empty for other messages.
    pub(crate) fn schema_url(&self) -> Cow<'a, str> {
        self.schema_url.clone()
    }

    /// Sets the schema URL of a resource or scope.
    pub(crate) fn set_schema_url(&mut self, url: String) {
        self.schema_url = Cow::Owned(url);
        self.is_changed = true;
    }

    /// Returns the original bytes, without edits.
    #[inline]
    pub(crate) fn content(&self) -> &'a [u8] {
        self.fields.original()
    }

    /// Returns whether the message has been edited.
    pub(crate) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Returns the number of bytes that [`Self::write`] appends.
    pub(crate) fn encoded_len(&self) -> usize {
        self.fields.iter().map(|piece| piece.bytes().len()).sum()
    }

    /// Encodes the message's fields.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        self.fields.iter().for_each(|piece| out.extend_from_slice(piece.bytes()));
    }

    /// Encodes the message as the field `number` of another one.
    pub(crate) fn write_field(&self, number: u32, out: &mut Vec<u8>) {
        write::header(number, self.encoded_len(), out);
        self.write(out);
    }

    /// Encodes the message's fields into a new buffer.
    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.encoded_len());
        self.write(&mut out);
        out
    }

    /// Calls `visit` in order for each field whose number `is_selected` accepts.
    pub(crate) fn for_each_field(
        &self,
        is_selected: impl Fn(u32) -> bool,
        mut visit: impl FnMut(u32, FieldValue<'a>),
    ) {
        for piece in self.fields.iter() {
            match piece {
                Piece::Original(bytes) => fields_of(bytes)
                    .filter(|(number, _)| is_selected(*number))
                    .for_each(|(number, value)| visit(number, value.into())),
                Piece::Added(bytes) => fields_of(bytes)
                    .filter(|(number, _)| is_selected(*number))
                    .for_each(|(number, value)| visit(number, FieldValue::from(value).into_owned())),
            }
        }
    }

    /// Iterates over the values of a length-delimited field without copying them.
    pub(crate) fn payloads(&self, number: u32) -> impl Iterator<Item = &[u8]> {
        self.fields.slices().flat_map(move |bytes| payloads_of(bytes, number))
    }

    /// Returns the value of a field, or the last value if the field is repeated.
    pub(crate) fn get(&self, number: u32) -> Option<FieldValue<'a>> {
        self.fields.iter().rev().find_map(|piece| match piece {
            Piece::Original(bytes) => last_value(bytes, number),
            Piece::Added(bytes) => last_value(bytes, number).map(FieldValue::into_owned),
        })
    }

    /// Returns an integer field or the bits of a double, or 0 if the field is absent.
    pub(crate) fn number(&self, number: u32) -> u64 {
        match self.get(number) {
            Some(FieldValue::Number(value) | FieldValue::Fixed64(value)) => value,
            Some(FieldValue::Fixed32(value)) => value.into(),
            _ => 0,
        }
    }

    /// Returns the bits of an eight-byte field, if present.
    pub(crate) fn fixed64(&self, number: u32) -> Option<u64> {
        if let Some(FieldValue::Fixed64(bits)) = self.get(number) { Some(bits) } else { None }
    }

    /// Returns a bytes field, which is empty if absent.
    pub(crate) fn bytes(&self, number: u32) -> Cow<'a, [u8]> {
        if let Some(FieldValue::Bytes(content)) = self.get(number) { content } else { Cow::default() }
    }

    /// Returns a string field, which is empty if absent.
    pub(crate) fn text(&self, number: u32) -> Cow<'a, str> {
        match self.bytes(number) {
            Cow::Borrowed(content) => value::text(content),
            Cow::Owned(content) => value::text(&content).into_owned().into(),
        }
    }

    /// Returns an `AnyValue` field, if present.
    pub(crate) fn value(&self, number: u32) -> Option<Value<'a>> {
        match self.get(number)? {
            FieldValue::Bytes(Cow::Borrowed(content)) => Some(Value::read(content)),
            FieldValue::Bytes(Cow::Owned(content)) => Some(Value::read(&content).into_owned()),
            _ => None,
        }
    }

    /// Sets a field. 0 and empty values remove it.
    pub(crate) fn set(&mut self, number: u32, value: FieldValue<'a>) {
        self.replace(number, (!value.is_default()).then_some(value));
    }

    /// Sets a varint field. 0 removes it.
    pub(crate) fn set_varint(&mut self, number: u32, value: u64) {
        self.set(number, FieldValue::Number(value));
    }

    /// Sets a length-delimited field. Empty content removes it.
    pub(crate) fn set_bytes(&mut self, number: u32, content: Vec<u8>) {
        self.set(number, FieldValue::Bytes(content.into()));
    }

    /// Sets or removes an optional eight-byte field.
    pub(crate) fn replace_fixed64(&mut self, number: u32, bits: Option<u64>) {
        self.replace(number, bits.map(FieldValue::Fixed64));
    }

    /// Replaces all values of a field. Default values are kept, as members of a `oneof` require.
    pub(crate) fn replace(&mut self, number: u32, values: impl IntoIterator<Item = FieldValue<'a>>) {
        self.replace_with(number, |out| values.into_iter().for_each(|value| value.write(number, out)));
    }

    /// Sets an `AnyValue` field.
    pub(crate) fn set_value(&mut self, number: u32, value: &Value<'_>) {
        self.replace_with(number, |out| write::message(number, out, |out| value.write(out)));
    }

    /// Replaces all values of a field with the encoded fields that `write` appends.
    fn replace_with(&mut self, number: u32, write: impl FnOnce(&mut Vec<u8>)) {
        self.fields.remove(|other, _| other == number);
        let at = self.offset_in_order(number);
        self.fields.splice(at..at, write);
        self.is_changed = true;
    }

    /// Returns the offset of the first field with a higher number, or the length of the message.
    fn offset_in_order(&self, number: u32) -> usize {
        let mut end = 0;
        for mut rest in self.fields.slices() {
            end += rest.len();
            while let Some((other, _, after)) = split_field(rest) {
                if other > number {
                    return end - rest.len();
                }
                rest = after;
            }
        }
        end
    }
}

/// Access to attributes, which are the `KeyValue`s in the field `number`.
impl<'a> Message<'a> {
    /// Returns the value of an attribute.
    pub(crate) fn attribute(&self, number: u32, key: &str) -> Option<Value<'a>> {
        self.fields.iter().find_map(|piece| match piece {
            Piece::Original(bytes) => attribute_in(bytes, number, key),
            Piece::Added(bytes) => attribute_in(bytes, number, key).map(Value::into_owned),
        })
    }

    /// Returns all attributes.
    pub(crate) fn attributes(&self, number: u32) -> Vec<(Cow<'a, str>, Value<'a>)> {
        let mut pairs = Vec::new();
        for piece in self.fields.iter() {
            match piece {
                Piece::Original(bytes) => pairs.extend(payloads_of(bytes, number).map(value::pair)),
                Piece::Added(bytes) => {
                    for (key, value) in payloads_of(bytes, number).map(value::pair) {
                        pairs.push((key.into_owned().into(), value.into_owned()));
                    }
                }
            }
        }
        pairs
    }

    /// Replaces an attribute, or appends it if it is new.
    pub(crate) fn set_attribute(&mut self, number: u32, key: &str, value: &Value<'_>) {
        let range = self.attribute_range(number, key);
        self.fields
            .splice(range, |out| write::message(number, out, |out| value::write_pair(key, value, out)));
        self.is_changed = true;
    }

    /// Returns the bytes that an attribute occupies, or the empty range at which it is appended.
    fn attribute_range(&self, number: u32, key: &str) -> Range<usize> {
        let (mut end, mut after_last) = (0, None);
        for mut rest in self.fields.slices() {
            end += rest.len();
            while let Some(field) = seek(rest, number)
                && let Some((pair, after)) = split_payload(field)
            {
                if value::has_key(pair, key) {
                    return end - field.len()..end - after.len();
                }
                after_last = Some(end - after.len());
                rest = after;
            }
        }
        let at = after_last.unwrap_or_else(|| self.offset_in_order(number));
        at..at
    }

    /// Replaces all attributes.
    pub(crate) fn set_attributes(&mut self, number: u32, pairs: &[(Cow<'_, str>, Value<'_>)]) {
        self.replace_with(number, |out| {
            for (key, value) in pairs {
                write::message(number, out, |out| value::write_pair(key, value, out));
            }
        });
    }

    /// Retains the attributes for which `keep` returns true.
    pub(crate) fn retain_attributes(&mut self, number: u32, mut keep: impl FnMut(&str) -> bool) {
        self.is_changed |=
            self.fields.remove(|other, pair| other == number && !keep(&value::text(value::key(pair))));
    }

    /// Removes an attribute and returns whether it was present.
    pub(crate) fn remove_attribute(&mut self, number: u32, key: &str) -> bool {
        let is_present = self.fields.remove(|other, pair| other == number && value::has_key(pair, key));
        self.is_changed |= is_present;
        is_present
    }
}

fn fields_of(content: &[u8]) -> impl Iterator<Item = (u32, wire::Value<'_>)> {
    let mut rest = Reader::new(content);
    std::iter::from_fn(move || rest.field().ok()?)
}

fn payloads_of(mut rest: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (payload, after) = seek(rest, number).and_then(split_payload)?;
        rest = after;
        Some(payload)
    })
}

fn last_value(mut rest: &[u8], number: u32) -> Option<FieldValue<'_>> {
    let mut found = None;
    while let Some(field_start) = seek(rest, number) {
        let mut reader = Reader::new(field_start);
        let Ok(Some((_, value))) = reader.field() else { break };
        (rest, found) = (reader.rest(), Some(value));
    }
    found.map(FieldValue::from)
}

fn attribute_in<'a>(mut fields: &'a [u8], number: u32, key: &str) -> Option<Value<'a>> {
    while let Some((pair, after)) = seek(fields, number).and_then(split_payload) {
        if value::has_key(pair, key) {
            return Some(
                seek(pair, 2).and_then(split_payload).map_or(Value::Empty, |(value, _)| Value::read(value)),
            );
        }
        fields = after;
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(attributes: &[(&str, Value<'_>)]) -> Vec<u8> {
        let mut out = Vec::new();
        write::bytes(5, b"name", &mut out);
        for (key, value) in attributes {
            write::message(9, &mut out, |out| value::write_pair(key, value, out));
        }
        write::number(10, 3, &mut out);
        out
    }

    #[test]
    fn unedited_message_is_written_unchanged() {
        let content = message(&[("a", 1.into())]);
        let mut message = Message::new(&content);
        assert_eq!((message.text(5).as_ref(), message.number(10)), ("name", 3));
        assert_eq!(message.attribute(9, "a"), Some(Value::Int(1)));
        assert!(!message.remove_attribute(9, "b") && !message.is_changed());
        assert_eq!(message.to_vec(), content);
    }

    #[test]
    fn attributes_are_replaced_added_and_removed_in_place() {
        let content = message(&[("a", 1.into()), ("b", "x".into())]);
        let mut edited = Message::new(&content);
        edited.set_attribute(9, "a", &Value::Bool(true));
        edited.set_attribute(9, "c", &Value::Double(0.5));
        assert!(edited.remove_attribute(9, "b"));
        let expected = [("a", Value::Bool(true)), ("c", Value::Double(0.5))];
        assert_eq!(edited.to_vec(), message(&expected));
    }

    proptest! {
        #[test]
        fn edits_match_those_of_a_list(
            edits in proptest::collection::vec((0_u8..4, "[a-f]", 0_usize..3000), 0..30),
            existing in 0_usize..5,
            is_owned: bool,
        ) {
            let initial = [("a", 1.into()), ("b", "x".into()), ("c", 2.into()), ("a", 3.into())];
            let mut list: Vec<(&str, Value<'_>)> = initial[..existing].to_vec();
            let content = message(&list);
            let mut edited = Message::from_cow(if is_owned { content.clone().into() } else { content[..].into() });

            for (operation, key, len) in &edits {
                let (key, value) = (key.as_str(), Value::from("v".repeat(*len)));
                let at = list.iter().position(|(other, _)| *other == key);
                match operation {
                    0 => {
                        prop_assert_eq!(edited.remove_attribute(9, key), at.is_some());
                        list.retain(|(other, _)| *other != key);
                    }
                    1 => {
                        edited.retain_attributes(9, |other| other <= key);
                        list.retain(|(other, _)| *other <= key);
                    }
                    _ => {
                        edited.set_attribute(9, key, &value);
                        match at {
                            Some(at) => list[at].1 = value,
                            None => list.push((key, value)),
                        }
                    }
                }

                let expected = message(&list);
                let unedited = Message::new(&expected);
                prop_assert_eq!(edited.attribute(9, key), unedited.attribute(9, key));
                prop_assert_eq!(edited.attributes(9), unedited.attributes(9));
                prop_assert_eq!((edited.get(9), edited.get(10)), (unedited.get(9), unedited.get(10)));
                prop_assert_eq!(edited.encoded_len(), expected.len());
                prop_assert_eq!(&edited.to_vec(), &expected);
            }
        }
    }

    #[test]
    fn fields_are_written_in_numeric_order_without_defaults() {
        let mut edited = Message::default();
        edited.set(10, FieldValue::Number(3));
        edited.set(5, FieldValue::Bytes(b"name"[..].into()));
        edited.set(7, FieldValue::Fixed64(0));
        assert_eq!(edited.to_vec(), message(&[]));
    }
}
