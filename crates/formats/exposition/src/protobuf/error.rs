//! Protobuf parse errors, with the number and family of the message.

use crate::nhcb::ConvertError;

/// The maximum number of characters of a family name in an error.
const MAX_FAMILY_CHARS: usize = 64;

/// An invalid message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("message {message}{}: {reason}", family_suffix(family))]
pub struct ProtobufError {
    /// The 1-based number of the message in the body.
    pub message: u64,
    /// The start of the family name, or empty if it is unknown.
    pub family: Box<str>,
    /// The cause of the error.
    pub reason: ProtobufReason,
}

impl ProtobufError {
    pub(super) fn new(message: u64, family: &[u8], reason: ProtobufReason) -> Self {
        Self {
            message,
            family: String::from_utf8_lossy(family).chars().take(MAX_FAMILY_CHARS).collect(),
            reason,
        }
    }
}

fn family_suffix(family: &str) -> String {
    if family.is_empty() { String::new() } else { format!(" (family {family:?})") }
}

/// A wire-format error. The type is small because every read can return it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A message or its length prefix extends past the end of the body or the enclosing message.
    #[error("unexpected end of input")]
    Truncated,
    /// A varint is longer than ten bytes.
    #[error("varint is longer than 10 bytes")]
    Varint,
    /// A field number or wire type is invalid.
    #[error("invalid tag")]
    Tag,
    /// A field has the wrong wire type.
    #[error("field {field} has the wrong wire type")]
    WireType {
        /// The field's number in its message.
        field: u32,
    },
}

/// The reason why a message is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProtobufReason {
    /// The bytes are not a valid protobuf message.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The length prefix is longer than five bytes.
    #[error("invalid length prefix")]
    Length,
    /// The message exceeds the parser's size limit.
    #[error("message of {length} bytes exceeds the limit of {max}")]
    TooLong {
        /// The size of the message in bytes.
        length: u64,
        /// The limit in bytes.
        max: usize,
    },
    /// The metric name is empty or not valid UTF-8.
    #[error("invalid metric name")]
    MetricName,
    /// The help text is not valid UTF-8.
    #[error("help text is not valid UTF-8")]
    HelpUtf8,
    /// The metric type is unknown.
    #[error("unknown metric type {0}")]
    MetricType(i32),
    /// A label name is empty or not valid UTF-8.
    #[error("invalid label name")]
    LabelName,
    /// A label value is not valid UTF-8.
    #[error("label value is not valid UTF-8")]
    ValueUtf8,
    /// A native histogram's bucket count does not match its spans.
    #[error("{side} side: spans require {needed} buckets, have {buckets}")]
    Buckets {
        /// `positive` or `negative`.
        side: &'static str,
        /// The number of buckets that the spans cover.
        needed: u64,
        /// The actual number of buckets.
        buckets: usize,
    },
    /// A native histogram has more buckets or spans than any valid one can use.
    #[error("native histogram has more than {max} buckets or spans")]
    TooManyBuckets {
        /// The limit.
        max: usize,
    },
    /// A classic histogram cannot be converted.
    #[error("cannot convert a classic histogram to a native histogram: {0}")]
    Convert(#[from] ConvertError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_includes_message_number_family_and_reason() {
        let error = ProtobufError::new(3, b"http_requests", Malformed::WireType { field: 2 }.into());
        assert_eq!(
            error.to_string(),
            "message 3 (family \"http_requests\"): field 2 has the wrong wire type"
        );
        assert_eq!(
            ProtobufError::new(1, b"", Malformed::Truncated.into()).to_string(),
            "message 1: unexpected end of input"
        );
        assert!(ProtobufError::new(1, &[b'x'; 1000], Malformed::Tag.into()).family.len() == 64);
    }
}
