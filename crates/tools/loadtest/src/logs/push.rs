//! The messages of Loki's `pkg/push/push.proto`, for mock receivers that inspect labels.

use prost::Message;

/// A decompressed request.
#[derive(Message)]
pub struct PushRequest {
    /// Its streams.
    #[prost(message, repeated, tag = "1")]
    pub streams: Vec<Stream>,
}

/// The entries that have the same labels.
#[derive(Message)]
pub struct Stream {
    /// The labels, as `{a="b", c="d"}`.
    #[prost(string, tag = "1")]
    pub labels: String,
    /// Its entries.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
}

/// A log line.
#[derive(Message)]
pub struct Entry {
    /// Its time.
    #[prost(message, required, tag = "1")]
    pub timestamp: Timestamp,
    /// Its text.
    #[prost(string, tag = "2")]
    pub line: String,
    /// Its structured metadata.
    #[prost(message, repeated, tag = "3")]
    pub metadata: Vec<Pair>,
}

/// A point in time.
#[derive(Message)]
pub struct Timestamp {
    /// Unix seconds.
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    /// The fraction of the second.
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

/// A label, or an element of structured metadata.
#[derive(Message)]
pub struct Pair {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its value.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl Stream {
    /// Returns the labels, or `None` if they are malformed. Quoted names are not supported.
    #[must_use]
    pub fn parse_labels(&self) -> Option<Vec<Pair>> {
        let mut rest = self.labels.strip_prefix('{')?.strip_suffix('}')?;
        let mut labels = Vec::new();

        while !rest.is_empty() {
            let (name, after_name) = rest.split_once('=')?;
            let (literal, after_value) = go_compat::string::split_literal(after_name)?;
            let value = String::from_utf8(syntax::string_value(literal)).ok()?;

            labels.push(Pair { name: name.to_owned(), value });
            rest = after_value.trim_start_matches([',', ' ']);
        }
        Some(labels)
    }
}
