//! Framing for unary gRPC calls (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).
//!
//! The functions work on bytes. Callers encode and decode the Protobuf messages.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, header};

use crate::{BodyEncoding, Encoding};

/// The size of the frame header: the compression flag and the message length.
pub const HEADER_SIZE: usize = 5;

/// The status codes that affect the client's connections and credentials.
pub(crate) mod code {
    pub(crate) const UNKNOWN: u16 = 2;
    pub(crate) const DEADLINE_EXCEEDED: u16 = 4;
    pub(crate) const PERMISSION_DENIED: u16 = 7;
    pub(crate) const UNIMPLEMENTED: u16 = 12;
    pub(crate) const INTERNAL: u16 = 13;
    pub(crate) const UNAVAILABLE: u16 = 14;
    pub(crate) const UNAUTHENTICATED: u16 = 16;
}

/// The compression flag of a frame, with its value on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// The message is sent as it is.
    Uncompressed = 0,
    /// The message has the compression that the `grpc-encoding` header names.
    Compressed = 1,
}

/// Returns the frame header for a message of `length` bytes.
pub fn frame_header(payload: Payload, length: usize) -> [u8; HEADER_SIZE] {
    let mut header = [payload as u8; HEADER_SIZE];
    header[1..].copy_from_slice(&(length as u32).to_be_bytes());
    header
}

/// Returns the body for an uncompressed message.
pub fn frame(message: &[u8]) -> Bytes {
    [&frame_header(Payload::Uncompressed, message.len()), message].concat().into()
}

/// Returns the gRPC status code in these headers or trailers, if present. 0 means success.
pub fn status_code(headers: &HeaderMap) -> Option<u16> {
    headers.get("grpc-status")?.to_str().ok()?.parse().ok()
}

/// Returns whether a request is a gRPC call.
pub fn is_call(headers: &HeaderMap) -> bool {
    let content_type =
        headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    content_type.starts_with("application/grpc")
}

/// Extracts the message and its compression from the body of a request or response.
///
/// # Errors
///
/// Fails if the body is not exactly one framed message, or the encoding is unknown.
pub fn message(headers: &HeaderMap, body: &Bytes) -> Result<(Bytes, BodyEncoding), String> {
    let encoding = headers.get("grpc-encoding").and_then(|value| value.to_str().ok()).unwrap_or("identity");
    let [is_compressed, length @ ..] = *body.first_chunk::<HEADER_SIZE>().ok_or("the call has no message")?;
    let message = body.slice(HEADER_SIZE..);
    if u32::from_be_bytes(length) as usize != message.len() {
        return Err("the call must have exactly one message".to_owned());
    }
    let encoding = match (is_compressed, encoding) {
        (0, _) | (_, "identity") => BodyEncoding::Http(Encoding::Identity),
        (_, "gzip") => BodyEncoding::Http(Encoding::Gzip),
        (_, "deflate") => BodyEncoding::Http(Encoding::Deflate),
        (_, "zstd") => BodyEncoding::Http(Encoding::Zstd),
        (_, "snappy") => BodyEncoding::Snappy,
        (_, other) => return Err(format!("unknown grpc-encoding {other:?}")),
    };
    Ok((message, encoding))
}

/// Returns the message of a response to a request that offered no compression, or `None` if it is malformed.
pub fn uncompressed_message(body: &Bytes) -> Option<Bytes> {
    message(&HeaderMap::new(), body).ok().map(|(message, _)| message)
}

/// Parses the `grpc-timeout` header.
pub fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let nanos = match unit {
        "H" => 3_600_000_000_000,
        "M" => 60_000_000_000,
        "S" => 1_000_000_000,
        "m" => 1_000_000,
        "u" => 1000,
        "n" => 1,
        _ => return None,
    };
    Some(Duration::from_nanos(number.parse::<u64>().ok()?.saturating_mul(nanos)))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn frames_have_flag_and_length() {
        assert_eq!(frame(&[7]), [0, 0, 0, 0, 1, 7][..]);
        assert_eq!(frame_header(Payload::Compressed, 258), [1, 0, 0, 1, 2]);
        assert_eq!(uncompressed_message(&frame(&[7])).unwrap(), [7][..]);
    }

    #[test]
    fn call_has_exactly_one_message() {
        let headers =
            HeaderMap::from_iter([("grpc-encoding".parse().unwrap(), HeaderValue::from_static("gzip"))]);
        let read = |body: &'static [u8]| message(&headers, &Bytes::from_static(body));
        assert_eq!(read(&[0, 0, 0, 0, 1, 7]).unwrap().0, [7][..]);
        assert_eq!(read(&[1, 0, 0, 0, 1, 7]).unwrap().1, BodyEncoding::Http(Encoding::Gzip));
        assert!(read(&[]).is_err() && read(&[0, 0, 0, 0, 2, 7]).is_err());
    }

    #[test]
    fn timeout_header_is_parsed() {
        for (text, millis) in
            [("5S", Some(5000)), ("250m", Some(250)), ("1M", Some(60_000)), ("5", None), ("", None)]
        {
            let value = HeaderValue::from_str(text).unwrap();
            let headers = HeaderMap::from_iter([("grpc-timeout".parse().unwrap(), value)]);
            assert_eq!(timeout(&headers), millis.map(Duration::from_millis), "{text}");
        }
    }
}
