//! Unary gRPC calls on top of the shared HTTP/2 server: a framed message, followed by the status in trailers
//! (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, header};
use net::server::{Reply, ReplyBody};
use net::{BodyEncoding, Encoding};
use proto::write;

/// A gRPC status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Code {
    Ok = 0,
    InvalidArgument = 3,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

impl Code {
    /// Maps the HTTP status of a failure to a code, so that clients retry either both or neither.
    pub const fn of_status(status: http::StatusCode) -> Self {
        match status.as_u16() {
            401 => Self::Unauthenticated,
            403 => Self::PermissionDenied,
            404 => Self::Unimplemented,
            413 => Self::ResourceExhausted,
            429 | 502..=504 => Self::Unavailable,
            400..=499 => Self::InvalidArgument,
            _ => Self::Internal,
        }
    }
}

/// The retry delay suggested to clients, in seconds.
const COME_AGAIN: u64 = 1;

/// Returns whether a request is a gRPC call.
pub(super) fn is_call(headers: &HeaderMap) -> bool {
    let media = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    media.starts_with("application/grpc")
}

/// Extracts the message and its compression from the body of a gRPC request or response.
///
/// # Errors
///
/// Fails if the body is not exactly one framed message, or the encoding is unknown.
pub(crate) fn message(headers: &HeaderMap, body: &Bytes) -> Result<(Bytes, BodyEncoding), String> {
    let encoding = headers.get("grpc-encoding").and_then(|value| value.to_str().ok()).unwrap_or("identity");
    let [is_packed, len @ ..] = *body.first_chunk::<5>().ok_or("the call has no message")?;
    let message = body.slice(5..);
    if u32::from_be_bytes(len) as usize != message.len() {
        return Err("the call has not exactly one message".to_owned());
    }
    let encoding = match (is_packed, encoding) {
        (0, _) | (_, "identity") => BodyEncoding::Http(Encoding::Identity),
        (_, "gzip") => BodyEncoding::Http(Encoding::Gzip),
        (_, "deflate") => BodyEncoding::Http(Encoding::Deflate),
        (_, "zstd") => BodyEncoding::Http(Encoding::Zstd),
        (_, "snappy") => BodyEncoding::Snappy,
        (_, other) => return Err(format!("grpc-encoding {other:?} is not known")),
    };
    Ok((message, encoding))
}

/// Parses the `grpc-timeout` header.
pub(super) fn timeout(headers: &HeaderMap) -> Option<std::time::Duration> {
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
    Some(std::time::Duration::from_nanos(number.parse::<u64>().ok()?.saturating_mul(nanos)))
}

/// Builds a gRPC response: an empty message on success, or the error status.
pub(super) fn reply(code: Code, message: &str) -> Reply {
    let mut status = HeaderMap::new();
    status.insert("grpc-status", HeaderValue::from(code as u16));
    if !message.is_empty() {
        status.extend(HeaderValue::from_str(&escaped(message)).map(|text| (GRPC_MESSAGE, text)));
    }
    if code == Code::Unavailable {
        status.extend(HeaderValue::from_str(&come_again(message)).map(|details| (DETAILS, details)));
    }
    let mut reply = if code == Code::Ok {
        Response::new(ReplyBody::from(Bytes::from_static(&[0; 5])).with_trailers(status))
    } else {
        let mut reply = Response::new(ReplyBody::default());
        reply.headers_mut().extend(status);
        reply
    };
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    reply
}

const GRPC_MESSAGE: http::HeaderName = http::HeaderName::from_static("grpc-message");
const DETAILS: http::HeaderName = http::HeaderName::from_static("grpc-status-details-bin");

fn escaped(message: &str) -> String {
    let escape = |byte: u8| match byte {
        b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    message.bytes().map(escape).collect()
}

/// Encodes a `google.rpc.Status` with a `RetryInfo` for the `grpc-status-details-bin` header.
fn come_again(message: &str) -> String {
    let mut status = Vec::new();
    write::number(1, Code::Unavailable as u64, &mut status);
    write::bytes(2, message.as_bytes(), &mut status);
    write::message(3, &mut status, |out| {
        write::bytes(1, b"type.googleapis.com/google.rpc.RetryInfo", out);
        write::message(2, out, |out| write::message(1, out, |out| write::number(1, COME_AGAIN, out)));
    });
    STANDARD_NO_PAD.encode(status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_call_has_exactly_one_message() {
        let headers =
            HeaderMap::from_iter([("grpc-encoding".parse().unwrap(), HeaderValue::from_static("gzip"))]);
        let read = |body: &'static [u8]| message(&headers, &Bytes::from_static(body));
        assert_eq!(read(&[0, 0, 0, 0, 1, 7]).unwrap().0, [7][..]);
        assert_eq!(read(&[1, 0, 0, 0, 1, 7]).unwrap().1, BodyEncoding::Http(Encoding::Gzip));
        assert!(read(&[]).is_err() && read(&[0, 0, 0, 0, 2, 7]).is_err());
    }

    #[test]
    fn clients_say_how_long_they_wait() {
        for (text, millis) in
            [("5S", Some(5000)), ("250m", Some(250)), ("1M", Some(60_000)), ("5", None), ("", None)]
        {
            let value = HeaderValue::from_str(text).unwrap();
            let headers = HeaderMap::from_iter([("grpc-timeout".parse().unwrap(), value)]);
            assert_eq!(timeout(&headers), millis.map(Duration::from_millis), "{text}");
        }
    }
}
