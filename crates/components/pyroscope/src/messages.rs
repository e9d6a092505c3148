//! The messages of Pyroscope's push API (`api/push/v1/push.proto` and `api/types/v1/types.proto` in
//! Pyroscope). Decoded profiles share the buffer that they were read from.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, de};

/// The request of `/push.v1.PusherService/Push`.
#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub struct PushRequest {
    #[prost(message, repeated, tag = "1")]
    pub series: Vec<Series>,
}

/// Profiles with the same labels.
#[derive(Clone, PartialEq, Message, Deserialize)]
#[serde(default)]
pub struct Series {
    #[prost(message, repeated, tag = "1")]
    pub labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub samples: Vec<Sample>,
}

/// A label.
#[derive(Clone, PartialEq, Eq, Message, Deserialize)]
#[serde(default)]
pub struct Label {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

/// A profile.
#[derive(Clone, PartialEq, Eq, Message, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// The profile in pprof format, usually gzip-compressed.
    #[prost(bytes = "bytes", tag = "1")]
    #[serde(alias = "rawProfile", deserialize_with = "from_base64")]
    pub raw_profile: Bytes,
    #[prost(string, tag = "2")]
    #[serde(alias = "ID")]
    pub id: String,
}

/// Deserializes a bytes field from base64 (<https://protobuf.dev/programming-guides/json/>).
fn from_base64<'de, D: Deserializer<'de>>(text: D) -> Result<Bytes, D::Error> {
    let text = String::deserialize(text)?;
    STANDARD.decode(text).map(Bytes::from).map_err(de::Error::custom)
}
