//! An editable protobuf message. Reads use the encoded bytes in place; the first edit "opens" the message
//! into a list of fields. Other crates use it through the typed views.

use std::borrow::Cow;

use proto::wire::{self, Reader};
use proto::write;

use crate::seek::{seek, split_payload};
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
    /// The original bytes, which are authoritative until the message is opened.
    content: &'a [u8],
    fields: Vec<(u32, FieldValue<'a>)>,
    /// Appended attributes. Adding an attribute is the most common edit and does not open the message.
    added: Option<AppendedAttributes>,
    /// The schema URL of a resource or scope, which is encoded in the enclosing message.
    schema_url: Cow<'a, str>,
    is_open: bool,
    is_changed: bool,
}

/// Attributes that were added without opening the message.
#[derive(Clone, Debug)]
struct AppendedAttributes {
    number: u32,
    /// The offset in the content at which the existing attributes end.
    at: usize,
    /// The encoded fields, including their tags.
    fields: Vec<u8>,
}

impl<'a> Message<'a> {
    /// Wraps an encoded message.
    pub(crate) fn new(content: &'a [u8]) -> Self {
        Self { content, ..Self::default() }
    }

    /// Wraps borrowed or owned bytes, such as the result of an edit.
    pub(crate) fn from_cow(content: Cow<'a, [u8]>) -> Self {
        match content {
            Cow::Borrowed(content) => Self::new(content),
            Cow::Owned(content) => {
                let fields = fields_of(&content).map(|(number, value)| (number, value.into_owned()));
                Self { fields: fields.collect(), is_open: true, ..Self::default() }
            }
        }
    }

    /// Wraps an encoded message, omitting the fields for which `should_remove` returns true.
    pub(crate) fn without(content: &'a [u8], should_remove: impl Fn(u32) -> bool) -> Self {
        let mut message = Self::new(content);
        message.open().retain(|(number, _)| !should_remove(*number));
        Self { is_changed: false, ..message }
    }

    /// Wraps an encoded message, reusing the field buffer of another message.
    pub(crate) fn reusing(content: &'a [u8], mut fields: Vec<(u32, FieldValue<'a>)>) -> Self {
        fields.clear();
        Self { content, fields, ..Self::default() }
    }

    /// Wraps an encoded resource or scope.
    pub(crate) fn with_schema_url(content: &'a [u8], schema_url: Cow<'a, str>) -> Self {
        Self { content, schema_url, ..Self::default() }
    }

    /// Returns the schema URL of a resource or scope. It is empty for other messages.
    pub(crate) fn schema_url(&self) -> Cow<'a, str> {
        self.schema_url.clone()
    }

    /// Sets the schema URL of a resource or scope.
    pub(crate) fn set_schema_url(&mut self, url: String) {
        self.open();
        self.schema_url = Cow::Owned(url);
    }

    /// Returns the field buffer for reuse.
    pub(crate) fn into_field_buffer(self) -> Vec<(u32, FieldValue<'a>)> {
        self.fields
    }

    /// Returns the original bytes, without edits.
    pub(crate) fn content(&self) -> &'a [u8] {
        self.content
    }

    /// Returns whether the message has been edited.
    pub(crate) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Encodes the message's fields.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        if self.is_open {
            self.fields.iter().for_each(|(number, value)| value.write(*number, out));
        } else {
            let (before, added, after) = self.pieces();
            out.extend_from_slice(before);
            out.extend_from_slice(added);
            out.extend_from_slice(after);
        }
    }

    /// Encodes the message's fields into a new buffer.
    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    /// Returns the bytes before the added attributes, the added attributes, and the bytes after them. Valid
    /// only if the message is not open.
    fn pieces(&self) -> (&'a [u8], &[u8], &'a [u8]) {
        match &self.added {
            Some(added) => (&self.content[..added.at], &added.fields, &self.content[added.at..]),
            None => (self.content, &[], &[]),
        }
    }

    /// Calls `visit` for each field in order, until it returns false.
    pub(crate) fn for_each_field(&self, visit: &mut dyn FnMut(u32, &FieldValue<'a>) -> bool) {
        if self.is_open {
            let _all = self.fields.iter().all(|(number, value)| visit(*number, value));
            return;
        }
        let (before, added, after) = self.pieces();
        let _all = fields_of(before).all(|(number, value)| visit(number, &value))
            && fields_of(added).all(|(number, value)| visit(number, &value.into_owned()))
            && fields_of(after).all(|(number, value)| visit(number, &value));
    }

    /// Iterates over the values of a length-delimited field without copying them.
    pub(crate) fn payloads(&self, number: u32) -> impl Iterator<Item = &[u8]> {
        // A message has either a list of fields or valid pieces, so one of the two iterators is empty.
        let opened = self.fields.iter().filter_map(move |field| match field {
            (other, FieldValue::Bytes(content)) if *other == number => Some(&**content),
            _ => None,
        });
        let pieces: [&[u8]; 3] = if self.is_open { [&[]; 3] } else { self.pieces().into() };

        opened.chain(pieces.into_iter().flat_map(move |piece| payloads_of(piece, number)))
    }

    /// Returns the value of a field, or the last value if the field is repeated.
    pub(crate) fn get(&self, number: u32) -> Option<FieldValue<'a>> {
        if self.is_open {
            return self.fields.iter().rfind(|(other, _)| *other == number).map(|(_, value)| value.clone());
        }
        if let Some(added) = self.added.as_ref().filter(|added| added.number == number) {
            return fields_of(&added.fields).last().map(|(_, value)| value.into_owned());
        }
        let (mut rest, mut found) = (self.content, None);
        while let Some(field_start) = seek(rest, number) {
            let mut reader = Reader::new(field_start);
            let Ok(Some((_, value))) = reader.field() else { break };
            (rest, found) = (reader.rest(), Some(value));
        }
        found.map(FieldValue::from)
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
        let fields = self.open();
        let at = fields.iter().position(|(other, _)| *other >= number).unwrap_or(fields.len());
        fields.retain(|(other, _)| *other != number);
        fields.splice(at..at, values.into_iter().map(|value| (number, value)));
    }

    /// Sets an `AnyValue` field.
    pub(crate) fn set_value(&mut self, number: u32, value: &Value<'_>) {
        let mut content = Vec::new();
        value.write(&mut content);
        self.replace(number, [FieldValue::Bytes(content.into())]);
    }

    /// Opens the message, marks it as changed and returns its fields.
    fn open(&mut self) -> &mut Vec<(u32, FieldValue<'a>)> {
        self.is_changed = true;
        if !self.is_open {
            let mut fields = std::mem::take(&mut self.fields);
            let (before, added, after) = self.pieces();
            fields.extend(fields_of(before));
            fields.extend(fields_of(added).map(|(number, value)| (number, value.into_owned())));
            fields.extend(fields_of(after));
            (self.fields, self.added, self.is_open) = (fields, None, true);
        }
        &mut self.fields
    }
}

/// Access to attributes, which are the `KeyValue`s in the field `number`.
impl<'a> Message<'a> {
    /// Returns the value of an attribute.
    pub(crate) fn attribute(&self, number: u32, key: &str) -> Option<Value<'a>> {
        if !self.is_open {
            let added = || pair(self.pieces().1, number, key).ok().map(|pair| value_of(pair).into_owned());
            return pair(self.content, number, key).ok().map(value_of).or_else(added);
        }
        let mut found = None;
        self.for_each_field(&mut |other, field| {
            let is_match = other == number && has_key(field, key);
            if is_match {
                found = Some(value::raw_pair(field).1);
            }
            !is_match
        });
        found
    }

    /// Returns all attributes.
    pub(crate) fn attributes(&self, number: u32) -> Vec<(Cow<'a, str>, Value<'a>)> {
        let mut pairs = Vec::new();
        self.for_each_field(&mut |other, field| {
            if other == number {
                pairs.push(value::raw_pair(field));
            }
            true
        });
        pairs
    }

    /// Replaces an attribute, or appends it if it is new.
    pub(crate) fn set_attribute(&mut self, number: u32, key: &str, value: &Value<'_>) {
        if let Some(added) = self.append_buffer(number, key) {
            return write::message(number, added, |out| value::write_pair(key, value, out));
        }
        let mut content = Vec::with_capacity(key.len() + 32);
        value::write_pair(key, value, &mut content);
        let fields = self.open();
        let matches_key = |(other, field): &(u32, FieldValue<'a>)| *other == number && has_key(field, key);
        match fields.iter().position(matches_key) {
            Some(at) => fields[at].1 = FieldValue::Bytes(content.into()),
            None => {
                let at = fields.iter().rposition(|(other, _)| *other <= number).map_or(0, |last| last + 1);
                fields.insert(at, (number, FieldValue::Bytes(content.into())));
            }
        }
    }

    /// Returns the buffer to which an attribute can be appended without opening the message. This requires a
    /// new key and at least one existing attribute.
    fn append_buffer(&mut self, number: u32, key: &str) -> Option<&mut Vec<u8>> {
        if self.is_open {
            return None;
        }
        let at = pair(self.content, number, key).err().filter(|end| *end > 0)?;
        let added = self.added.get_or_insert_with(|| AppendedAttributes {
            number,
            at,
            fields: Vec::with_capacity(64),
        });
        self.is_changed = true;
        let is_new_key = added.number == number && pair(&added.fields, number, key).is_err();
        if is_new_key { Some(&mut added.fields) } else { None }
    }

    /// Replaces all attributes.
    pub(crate) fn set_attributes(&mut self, number: u32, pairs: &[(Cow<'_, str>, Value<'_>)]) {
        let write = |(key, value): &(Cow<'_, str>, Value<'_>)| {
            let mut content = Vec::new();
            value::write_pair(key, value, &mut content);
            FieldValue::Bytes(content.into())
        };
        self.replace(number, pairs.iter().map(write));
    }

    /// Retains the attributes for which `keep` returns true. The message is opened only if one is removed.
    pub(crate) fn retain_attributes(&mut self, number: u32, mut keep: impl FnMut(&str) -> bool) {
        let mut should_remove = false;
        self.for_each_field(&mut |other, field| {
            should_remove |= other == number && !keep(&key_of(field));
            !should_remove
        });
        if should_remove {
            self.open().retain(|(other, field)| *other != number || keep(&key_of(field)));
        }
    }

    /// Removes an attribute and returns whether it was present.
    pub(crate) fn remove_attribute(&mut self, number: u32, key: &str) -> bool {
        let is_match = |(other, field): &(u32, FieldValue<'a>)| *other == number && has_key(field, key);
        let is_present = if self.is_open {
            self.fields.iter().any(is_match)
        } else {
            [self.content, self.pieces().1].iter().any(|fields| pair(fields, number, key).is_ok())
        };
        if is_present {
            self.open().retain(|field| !is_match(field));
        }
        is_present
    }
}

fn fields_of(content: &[u8]) -> impl Iterator<Item = (u32, FieldValue<'_>)> {
    let mut rest = Reader::new(content);
    std::iter::from_fn(move || rest.field().ok()?.map(|(number, value)| (number, value.into())))
}

fn payloads_of(mut rest: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (payload, after) = seek(rest, number).and_then(split_payload)?;
        rest = after;
        Some(payload)
    })
}

/// Finds the `KeyValue` with this key. If there is none, the error is the end offset of the last attribute,
/// or 0 without attributes.
fn pair<'a>(content: &'a [u8], number: u32, key: &str) -> Result<&'a [u8], usize> {
    let mut rest = content;
    while let Some((key_value, after)) = seek(rest, number).and_then(split_payload) {
        if value::has_key(key_value, key) {
            return Ok(key_value);
        }
        rest = after;
    }
    Err(content.len() - rest.len())
}

fn value_of(pair: &[u8]) -> Value<'_> {
    seek(pair, 2).and_then(split_payload).map_or(Value::Empty, |(value, _)| Value::read(value))
}

fn has_key(field: &FieldValue<'_>, key: &str) -> bool {
    matches!(field, FieldValue::Bytes(content) if value::has_key(content, key))
}

fn key_of<'f>(field: &'f FieldValue<'_>) -> Cow<'f, str> {
    if let FieldValue::Bytes(content) = field { value::text(value::key(content)) } else { Cow::default() }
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
        fn edits_give_same_result_for_open_and_closed_messages(
            edits in proptest::collection::vec((any::<bool>(), "[a-d]", any::<i64>()), 0..6),
            existing in 0_usize..3,
        ) {
            let content = message(&[("a", 1.into()), ("b", "x".into())][..existing]);
            let (mut closed, mut open) = (Message::new(&content), Message::without(&content, |_| false));
            for (is_set, key, value) in edits {
                if is_set {
                    closed.set_attribute(9, &key, &Value::Int(value));
                    open.set_attribute(9, &key, &Value::Int(value));
                } else {
                    prop_assert_eq!(closed.remove_attribute(9, &key), open.remove_attribute(9, &key));
                }
                prop_assert_eq!(closed.attribute(9, &key), open.attribute(9, &key));
                prop_assert_eq!(closed.attributes(9), open.attributes(9));
                prop_assert_eq!((closed.get(9), closed.get(10)), (open.get(9), open.get(10)));
                prop_assert_eq!(closed.to_vec(), open.to_vec());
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
