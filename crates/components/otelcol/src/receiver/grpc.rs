//! Responses to unary gRPC calls: a message followed by the status in trailers, or an error status
//! (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::{HeaderMap, HeaderValue, Response, header};
use net::server::{Reply, ReplyBody};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use proto::write;

/// A gRPC status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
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
    pub const fn from_http_status(status: http::StatusCode) -> Self {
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
const RETRY_DELAY_SECS: u64 = 1;

/// Builds a gRPC response: an empty message on success, or the error status.
pub(crate) fn reply(code: Code, message: &str) -> Reply {
    build_reply(code, message, &[])
}

/// Builds the response to a successful call from its encoded message.
pub(crate) fn success(response: &[u8]) -> Reply {
    build_reply(Code::Ok, "", response)
}

fn build_reply(code: Code, message: &str, response: &[u8]) -> Reply {
    let mut status = HeaderMap::new();
    status.insert("grpc-status", HeaderValue::from(code as u16));
    if !message.is_empty() {
        let encoded = HeaderValue::try_from(utf8_percent_encode(message, MESSAGE_ESCAPES).to_string());
        status.extend(encoded.map(|text| (GRPC_MESSAGE, text)));
    }
    if code == Code::Unavailable {
        status.extend(
            HeaderValue::from_str(&retry_details(message)).map(|details| (GRPC_STATUS_DETAILS, details)),
        );
    }
    let mut reply = if code == Code::Ok {
        Response::new(ReplyBody::from(net::grpc::frame(response)).with_trailers(status))
    } else {
        let mut reply = Response::new(ReplyBody::default());
        reply.headers_mut().extend(status);
        reply
    };
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    reply
}

const GRPC_MESSAGE: http::HeaderName = http::HeaderName::from_static("grpc-message");
const GRPC_STATUS_DETAILS: http::HeaderName = http::HeaderName::from_static("grpc-status-details-bin");

/// The ASCII characters that are escaped in `grpc-message`.
const MESSAGE_ESCAPES: &AsciiSet = &CONTROLS.add(b'%');

/// Encodes a `google.rpc.Status` with a `RetryInfo` for the `grpc-status-details-bin` header.
fn retry_details(message: &str) -> String {
    let mut status = Vec::new();
    write::number(1, Code::Unavailable as u64, &mut status);
    write::bytes(2, message.as_bytes(), &mut status);
    write::message(3, &mut status, |out| {
        write::bytes(1, b"type.googleapis.com/google.rpc.RetryInfo", out);
        write::message(2, out, |out| write::message(1, out, |out| write::number(1, RETRY_DELAY_SECS, out)));
    });
    STANDARD_NO_PAD.encode(status)
}
