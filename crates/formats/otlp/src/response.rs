//! The response to an export request (<https://opentelemetry.io/docs/specs/otlp/#partial-success>).

use proto::wire::{Reader, Value};
use proto::write;

use crate::value::length_delimited_fields;

/// The only field of a response.
const PARTIAL_SUCCESS: u32 = 1;
/// The fields of `partial_success`, which are the same for all signals.
const REJECTED_ITEMS: u32 = 1;
const ERROR_MESSAGE: u32 = 2;

/// The items of an accepted request that the server rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartialSuccess {
    /// The number of rejected spans, data points or log records.
    pub rejected_items: u64,
    /// The reason, or a warning if no items were rejected.
    pub error_message: String,
}

impl PartialSuccess {
    /// Reads an encoded response up to its first malformed field.
    #[must_use]
    pub fn from_response(response: &[u8]) -> Self {
        let mut result = Self::default();
        let fields = length_delimited_fields(Reader::new(response));

        for (_, content) in fields.filter(|(number, _)| *number == PARTIAL_SUCCESS) {
            let mut rest = Reader::new(content);
            while let Ok(Some(field)) = rest.field() {
                match field {
                    (REJECTED_ITEMS, Value::Varint(count)) => result.rejected_items = count,
                    (ERROR_MESSAGE, Value::Bytes(text)) => {
                        result.error_message = String::from_utf8_lossy(text.rest()).into_owned();
                    }
                    _ => {}
                }
            }
        }
        result
    }

    /// Encodes a response. The default value, which reports full success, is encoded as an empty message.
    #[must_use]
    pub fn to_response(&self) -> Vec<u8> {
        let mut response = Vec::new();
        write::message(PARTIAL_SUCCESS, &mut response, |out| {
            if *self != Self::default() {
                write::number(REJECTED_ITEMS, self.rejected_items, out);
                write::bytes(ERROR_MESSAGE, self.error_message.as_bytes(), out);
            }
        });
        response
    }
}
