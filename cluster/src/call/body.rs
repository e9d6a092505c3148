//! The encodings of requests and responses.

use std::marker::PhantomData;

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

use super::Malformed;

/// The encoding of a request or response. Callers and handlers see only the [`Self::Value`].
pub trait Body: 'static {
    /// The type that is encoded.
    type Value: Send + 'static;

    /// Encodes a value.
    ///
    /// # Errors
    /// If the encoding cannot represent the value.
    fn encode(value: &Self::Value) -> Result<Bytes, Malformed>;

    /// Decodes a body from a peer. The value may keep slices of it.
    ///
    /// # Errors
    /// If the body is invalid.
    fn decode(body: Bytes) -> Result<Self::Value, Malformed>;
}

/// An empty body. Any content is ignored, so that a later release can add some.
impl Body for () {
    type Value = Self;

    fn encode((): &Self) -> Result<Bytes, Malformed> {
        Ok(Bytes::new())
    }

    fn decode(_: Bytes) -> Result<Self, Malformed> {
        Ok(())
    }
}

/// A body that an engine encodes and decodes itself. It is not copied.
impl Body for Bytes {
    type Value = Self;

    fn encode(value: &Self) -> Result<Bytes, Malformed> {
        Ok(value.clone())
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        Ok(body)
    }
}

/// A `T` in JSON.
pub struct Json<T>(PhantomData<T>);

impl<T: Serialize + DeserializeOwned + Send + 'static> Body for Json<T> {
    type Value = T;

    fn encode(value: &T) -> Result<Bytes, Malformed> {
        serde_json::to_vec(value).map(Bytes::from).map_err(Malformed::new)
    }

    fn decode(body: Bytes) -> Result<T, Malformed> {
        serde_json::from_slice(&body).map_err(Malformed::new)
    }
}
