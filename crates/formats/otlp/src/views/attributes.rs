//! The attributes of any message.

use std::borrow::Cow;

use crate::message::Message;
use crate::value::Value;

/// The attributes of a message. Values are decoded only when they are requested.
#[derive(Clone, Copy, Debug)]
pub struct Attributes<'m, 'a> {
    message: &'m Message<'a>,
    number: u32,
}

impl<'m, 'a> Attributes<'m, 'a> {
    #[inline]
    pub(crate) fn new(message: &'m Message<'a>, number: u32) -> Self {
        Self { message, number }
    }

    /// Returns the value of an attribute.
    #[inline]
    #[must_use]
    pub fn get(self, key: &str) -> Option<Value<'a>> {
        self.message.attribute(self.number, key)
    }

    /// Decodes all attributes.
    #[must_use]
    pub fn to_vec(self) -> Vec<(Cow<'a, str>, Value<'a>)> {
        self.message.attributes(self.number)
    }

    /// Returns whether an encoded `KeyValue` message has more than `limit` bytes.
    #[must_use]
    pub fn has_pair_larger_than(self, limit: usize) -> bool {
        self.message.encoded_len() > limit && self.encoded().any(|pair| pair.len() > limit)
    }

    /// Iterates over the encoded `KeyValue` messages, for hashes and sizes.
    pub fn encoded(self) -> impl Iterator<Item = &'m [u8]> {
        self.message.payloads(self.number)
    }
}

/// The attributes of a message, for editing.
#[derive(Debug)]
pub struct AttributesMut<'m, 'a> {
    message: &'m mut Message<'a>,
    number: u32,
}

impl<'m, 'a> AttributesMut<'m, 'a> {
    #[inline]
    pub(crate) fn new(message: &'m mut Message<'a>, number: u32) -> Self {
        Self { message, number }
    }

    /// Returns the value of an attribute.
    #[inline]
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Value<'a>> {
        self.message.attribute(self.number, key)
    }

    /// Decodes all attributes.
    #[must_use]
    pub fn to_vec(&self) -> Vec<(Cow<'a, str>, Value<'a>)> {
        self.message.attributes(self.number)
    }

    /// Replaces an attribute, or appends it if it is new.
    #[inline]
    pub fn set(&mut self, key: &str, value: &Value<'_>) {
        self.message.set_attribute(self.number, key, value);
    }

    /// Replaces all attributes.
    pub fn set_all(&mut self, pairs: &[(Cow<'_, str>, Value<'_>)]) {
        self.message.set_attributes(self.number, pairs);
    }

    /// Removes an attribute and returns whether it was present.
    #[inline]
    pub fn remove(&mut self, key: &str) -> bool {
        self.message.remove_attribute(self.number, key)
    }

    /// Retains the attributes for whose key `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&str) -> bool) {
        self.message.retain_attributes(self.number, keep);
    }
}
