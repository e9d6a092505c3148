//! Classifies the responses of OTLP receivers, over HTTP and gRPC.
//!
//! More failures are retried than the specification lists (<https://opentelemetry.io/docs/specs/otlp/#failures>):
//! a wrong token or address, or an internal error, does not show that the data is invalid.

use std::time::Duration;

use base64::Engine as _;
use base64::alphabet::STANDARD as ALPHABET;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use delivery::{Outcome, RejectedRows, Response};
use http::HeaderMap;
use otlp::PartialSuccess;
use percent_encoding::percent_decode_str;
use proto::wire::{Reader, Value};
use sink::HttpResponse;

use crate::rpc::CODES;

/// Binary gRPC headers may be padded or unpadded
/// (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &ALPHABET,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The upper limit for a retry delay that the server requests. A longer delay is probably a server error and
/// would make the telemetry appear lost.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);

/// Classifies an HTTP response.
pub fn http(raw_response: &HttpResponse) -> Response {
    let message = status_message(&raw_response.body);
    let mut response = raw_response.classify_text(message.as_deref().unwrap_or(&raw_response.excerpt));
    response.remark = advice(raw_response.status).map(Into::into);
    match response.outcome {
        Outcome::Accepted => success(
            partial_success_in_json(&raw_response.body)
                .unwrap_or_else(|| partial_success(&raw_response.body)),
        ),
        _ => response,
    }
}

/// A successful response, which may report rejected items or a warning.
fn success((rejected, message): (u64, String)) -> Response {
    let message = message[..message.floor_char_boundary(sink::EXCERPT_BYTES)].to_owned();
    match usize::try_from(rejected).unwrap_or(usize::MAX) {
        0 => Response::new(Outcome::Accepted, 200, message),
        rejected => Response::new(Outcome::Partial(RejectedRows::Exactly(rejected)), 200, message),
    }
}

fn advice(status: u16) -> Option<&'static str> {
    match status {
        300..=399 => {
            Some("redirects are not followed for telemetry: set the endpoint to the redirect target")
        }
        404 | 405 | 410 | 415 => Some(
            "the telemetry stays queued: check the endpoint, to which paths such as /v1/traces are appended",
        ),
        401 | 403 | 407 => Some("the telemetry stays queued: check the exporter's credentials"),
        _ => None,
    }
}

/// Returns the gRPC status code, if the response came from a gRPC server.
pub fn code(raw_response: &HttpResponse) -> Option<u16> {
    net::grpc::status_code(&raw_response.headers)
}

/// Classifies a gRPC response.
pub fn grpc(raw_response: &HttpResponse) -> Response {
    let Some(code) = code(raw_response).map(usize::from) else {
        // The response came from a proxy
        // (<https://github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md>), which cannot validate
        // the data but may limit its size.
        let mut response = http(raw_response);
        if (200..300).contains(&raw_response.status) {
            return Response::transport_error(
                "the response has no gRPC status; is this a gRPC server?".to_owned(),
            );
        } else if response.outcome != Outcome::TooLarge {
            response.outcome = Outcome::Failed;
        }
        return response;
    };
    let name = CODES.get(code).copied().unwrap_or("UNKNOWN");
    let status = match name {
        "OK" => return success(partial_success(&decompress(raw_response).unwrap_or_default())),
        "INVALID_ARGUMENT" | "FAILED_PRECONDITION" => 400,
        "UNAUTHENTICATED" => 401,
        "PERMISSION_DENIED" => 403,
        "NOT_FOUND" | "UNIMPLEMENTED" => 404,
        "ALREADY_EXISTS" => 409,
        "RESOURCE_EXHAUSTED" | "OUT_OF_RANGE" => 429,
        "CANCELLED" | "ABORTED" | "UNAVAILABLE" => 503,
        "DEADLINE_EXCEEDED" => 504,
        _ => 500,
    };
    let advice = match status {
        404 => {
            Some("the telemetry stays queued: the backend does not accept this signal; check the endpoint")
        }
        _ => advice(status),
    };

    let message = raw_response.headers.get("grpc-message").and_then(|value| value.to_str().ok());
    let message = percent_decode_str(message.unwrap_or_default()).decode_utf8_lossy();
    let colon = if message.is_empty() { "" } else { ": " };

    let mut response = Response::parse(status, &message);
    response.retry_after = retry_info(&raw_response.headers);
    response.message = format!("gRPC status {name}{colon}{message}");
    response.remark = advice.map(Into::into);
    // The status is only the closest one to the gRPC code, and the remark has its own remedy.
    response.error_kind = delivery::ErrorKind::Other;
    response
}

/// The maximum size of a decompressed response, as the specification recommends.
const MAX_DECOMPRESSED: usize = 4 << 20;

/// Returns the decompressed message of a response. Go servers compress it like the request, even if the
/// client did not advertise that encoding (`processUnaryRPC` in grpc-go).
fn decompress(raw_response: &HttpResponse) -> Option<Vec<u8>> {
    let (message, encoding) = net::grpc::message(&raw_response.headers, &raw_response.body).ok()?;
    let decompressed = encoding.decompress(&message, MAX_DECOMPRESSED).ok()?;
    Some(decompressed.into_owned())
}

/// Returns the rejected item count and error message of the `Export…PartialSuccess` in an
/// `Export…ServiceResponse`.
fn partial_success(body: &[u8]) -> (u64, String) {
    let PartialSuccess { rejected_items, error_message } = PartialSuccess::from_response(body);
    (rejected_items, error_message)
}

/// Like `partial_success`, for a JSON response.
fn partial_success_in_json(body: &[u8]) -> Option<(u64, String)> {
    let json: serde_json::Value = serde_json::from_slice(body).ok()?;
    let partial = &json["partialSuccess"];
    let count = ["rejectedSpans", "rejectedDataPoints", "rejectedLogRecords"]
        .iter()
        .find_map(|name| partial.get(name));
    let rejected = count.and_then(|count| count.as_u64().or_else(|| count.as_str()?.parse().ok()));
    Some((rejected.unwrap_or(0), partial["errorMessage"].as_str().unwrap_or_default().to_owned()))
}

/// Returns the message of a `google.rpc.Status`, or `None` if the body is not one.
fn status_message(body: &[u8]) -> Option<String> {
    let mut rest = Reader::new(body);
    let mut message = None;
    while let Some((number, value)) = rest.field().ok()? {
        match (number, value) {
            (1, Value::Varint(_)) | (3, Value::Bytes(_)) => {}
            (2, Value::Bytes(text)) => message = Some(std::str::from_utf8(text.rest()).ok()?.to_owned()),
            _ => return None,
        }
    }
    message
}

/// Returns the retry delay from the `google.rpc.RetryInfo` in the status details.
fn retry_info(headers: &HeaderMap) -> Option<Duration> {
    let status = BASE64.decode(headers.get("grpc-status-details-bin")?.as_bytes()).ok()?;
    messages(&status, 3).find_map(|detail| {
        let name = messages(detail, 1).next()?;
        if !name.ends_with(b"google.rpc.RetryInfo") {
            return None;
        }
        let mut delay = Duration::ZERO;
        for info in messages(detail, 2).flat_map(|info| messages(info, 1)) {
            let mut rest = Reader::new(info);
            while let Ok(Some((number, Value::Varint(value)))) = rest.field() {
                // Negative values have the highest bit set and are ignored.
                delay += match (number, i64::try_from(value)) {
                    (1, Ok(_)) => Duration::from_secs(value.min(MAX_RETRY_DELAY.as_secs())),
                    (2, Ok(_)) => Duration::from_nanos(value),
                    _ => Duration::ZERO,
                };
            }
        }
        Some(delay.min(MAX_RETRY_DELAY))
    })
}

/// Iterates over the length-delimited values of a field.
fn messages(content: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    let mut rest = Reader::new(content);
    std::iter::from_fn(move || {
        while let Ok(Some((other, value))) = rest.field() {
            if let (true, Value::Bytes(content)) = (other == number, value) {
                return Some(content.rest());
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;
    use net::{BodyEncoding, Encoding};
    use proto::write;

    fn mock_response(code: u16, headers: &[(&'static str, &str)], body: &[u8]) -> HttpResponse {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_bytes(value.as_bytes()).unwrap()));
        let excerpt = String::from_utf8_lossy(body).into();
        HttpResponse { status: code, headers: headers.collect(), body: body.to_vec().into(), excerpt }
    }

    #[test]
    fn disallowed_structured_metadata_is_not_a_partial_write() {
        let text = b"stream '{app=\"a\"}' includes structured metadata, but this feature is disallowed.";
        assert_eq!(http(&mock_response(400, &[], text)).outcome, Outcome::Failed);
    }

    #[test]
    fn only_invalid_data_statuses_are_permanent_over_http() {
        for status in [400, 422] {
            assert_eq!(http(&mock_response(status, &[], b"")).outcome, Outcome::Rejected, "{status}");
        }
        for status in [401, 404, 429, 500, 502, 503, 504] {
            assert_eq!(http(&mock_response(status, &[], b"")).outcome, Outcome::Failed, "{status}");
        }
        let throttled = http(&mock_response(503, &[("retry-after", "7")], b"busy"));
        assert_eq!(
            (throttled.retry_after, &*throttled.message),
            (Some(Duration::from_secs(7)), "status 503: busy")
        );
        assert_eq!(http(&mock_response(413, &[], b"")).outcome, Outcome::TooLarge);
    }

    #[test]
    fn grpc_codes_are_classified_like_their_http_statuses() {
        let mut status = Vec::new();
        write::message(3, &mut status, |out| {
            write::bytes(1, b"type.googleapis.com/google.rpc.RetryInfo", out);
            write::message(2, out, |out| write::message(1, out, |out| write::number(1, 3, out)));
        });
        let details = BASE64.encode(status);
        let exhausted =
            mock_response(200, &[("grpc-status", "8"), ("grpc-status-details-bin", &details)], b"");
        let response = grpc(&exhausted);
        assert_eq!((response.outcome, response.retry_after), (Outcome::Failed, Some(Duration::from_secs(3))));
        for (code, message, outcome) in [
            ("8", "", Outcome::Failed),
            ("8", "grpc: received message larger than max (9 vs. 4)", Outcome::TooLarge),
            ("8", "gRPC message exceeds maximum size 4: 9", Outcome::TooLarge),
            ("11", "Error, decoded message length too large: found 9 bytes", Outcome::TooLarge),
            ("13", "", Outcome::Failed),
            ("3", "", Outcome::Rejected),
        ] {
            let raw_response = mock_response(200, &[("grpc-status", code), ("grpc-message", message)], b"");
            assert_eq!(grpc(&raw_response).outcome, outcome, "{code} {message}");
        }
        let invalid = mock_response(200, &[("grpc-status", "3"), ("grpc-message", "caf%C3%A9")], b"");
        assert_eq!(grpc(&invalid).message, "gRPC status INVALID_ARGUMENT: café");
        for status in [200, 400, 503] {
            assert_eq!(
                grpc(&mock_response(status, &[], b"")).outcome,
                Outcome::Failed,
                "a response from a proxy must be retried"
            );
        }
    }

    #[test]
    fn protobuf_success_that_resembles_markup_is_no_web_page() {
        let content_type = [("content-type", "application/x-protobuf")];
        let body = PartialSuccess { rejected_items: 1, error_message: "x".repeat(56) }.to_response();
        assert!(body.starts_with(b"\n<"));

        for headers in [&content_type[..], &[]] {
            let outcome = http(&mock_response(200, headers, &body)).outcome;
            assert_eq!(outcome, Outcome::Partial(RejectedRows::Exactly(1)));
        }

        // A message with an unknown field can begin like a tag.
        assert_eq!(http(&mock_response(200, &content_type, b"\n<p")).outcome, Outcome::Accepted);
    }

    #[test]
    fn partial_success_reports_rejected_items() {
        let body = PartialSuccess { rejected_items: 2, error_message: "too old".to_owned() }.to_response();
        let expected = Response::new(Outcome::Partial(RejectedRows::Exactly(2)), 200, "too old".to_owned());
        let json = br#"{"partialSuccess": {"rejectedSpans": "2", "errorMessage": "too old"}}"#;
        for body in [&body[..], json] {
            assert_eq!(http(&mock_response(200, &[], body)), expected);
        }
        for (name, encoding) in [
            ("identity", BodyEncoding::Http(Encoding::Identity)),
            ("gzip", BodyEncoding::Http(Encoding::Gzip)),
            ("zstd", BodyEncoding::Http(Encoding::Zstd)),
            ("snappy", BodyEncoding::Snappy),
        ] {
            let mut compressed = Vec::new();
            encoding.compress(&body, None, &mut compressed).unwrap();
            let mut frame = vec![u8::from(name != "identity")];
            frame.extend(u32::try_from(compressed.len()).unwrap().to_be_bytes());
            frame.extend(compressed);
            let raw_response = mock_response(200, &[("grpc-status", "0"), ("grpc-encoding", name)], &frame);
            assert_eq!(grpc(&raw_response), expected, "{name}");
        }
    }
}
