//! Nested messages in encoded form, which can be stored only in a field of their type.

use std::borrow::Cow;
use std::marker::PhantomData;

use crate::message::{FieldValue, Message};

/// An encoded message whose view is `M`.
#[derive(Clone, Debug)]
pub struct Encoded<'a, M> {
    bytes: Cow<'a, [u8]>,
    view: PhantomData<M>,
}

impl<'a, M> Encoded<'a, M> {
    /// Wraps the result of [`Self::into_bytes`] for the same type of message.
    #[must_use]
    pub fn from_bytes(bytes: Cow<'a, [u8]>) -> Self {
        Self { bytes, view: PhantomData }
    }

    /// Returns the encoded fields.
    #[must_use]
    pub fn into_bytes(self) -> Cow<'a, [u8]> {
        self.bytes
    }

    /// Returns the encoded fields as a vector.
    #[must_use]
    pub fn into_vec(self) -> Vec<u8> {
        self.bytes.into_owned()
    }

    /// Copies the message if it is borrowed.
    #[must_use]
    pub fn into_owned(self) -> Encoded<'static, M> {
        Encoded::from_bytes(self.into_vec().into())
    }

    /// Returns `None` for a message without fields, so that a setter omits it.
    #[must_use]
    pub fn non_empty(self) -> Option<Self> {
        if self.bytes.is_empty() { None } else { Some(self) }
    }
}

impl<'a> Message<'a> {
    /// Returns the nested messages in a field.
    pub(crate) fn messages<M>(&self, number: u32) -> Vec<Encoded<'a, M>> {
        let mut messages = Vec::new();
        self.for_each_field(
            |other| other == number,
            |_, field| {
                if let FieldValue::Bytes(content) = field {
                    messages.push(Encoded::from_bytes(content));
                }
            },
        );
        messages
    }

    /// Replaces the nested messages in a field.
    pub(crate) fn replace_messages<M>(
        &mut self,
        number: u32,
        messages: impl IntoIterator<Item = Encoded<'a, M>>,
    ) {
        self.replace(number, messages.into_iter().map(|message| FieldValue::Bytes(message.bytes)));
    }
}
