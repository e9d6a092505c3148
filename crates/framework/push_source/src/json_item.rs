//! Decodes the elements of a JSON list independently, so that an invalid one does not affect the others.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// An element of a list, or `None` if it is JSON but not a valid `T`.
///
/// The document must be decoded from a string or a slice, and must be valid UTF-8.
#[derive(Debug)]
pub struct JsonItem<T>(pub Option<T>);

impl<'de, T: DeserializeOwned> Deserialize<'de> for JsonItem<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = <&RawValue>::deserialize(deserializer)?.get();

        // A string that was truncated within a surrogate pair does not invalidate its item.
        let item = serde_json::from_str(json)
            .or_else(|_| serde_json::from_slice(&model::repair_json(json.as_bytes())));
        Ok(Self(item.ok()))
    }
}
