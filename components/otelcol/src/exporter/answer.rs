//! What receivers answer, over HTTP and gRPC, and what has to be done then
//! (<https://opentelemetry.io/docs/specs/otlp/#failures>).

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::alphabet::STANDARD as ALPHABET;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use delivery::retry_after;
use endpoints::Answer;
use http::{HeaderMap, header};
use proto::wire::{Reader, Value};

use crate::receiver;

/// gRPC's headers may have padding or not (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &ALPHABET,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Longer pauses are a mistake of the receiver: its telemetry would seem to be lost.
const LONGEST: Duration = Duration::from_secs(300);

/// What became of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver has it, but for so many items, of which it says why.
    Delivered(u64, String),
    /// To be sent in smaller requests.
    TooLarge(String),
    /// Never again.
    Refused(String),
    /// Later, after the pause that was asked for.
    Later(Option<Duration>, String),
}

/// Over HTTP.
pub fn http(answer: &Answer) -> Outcome {
    let text = || {
        let message = status_message(&answer.body).unwrap_or_else(|| answer.excerpt.trim().to_owned());
        let colon = if message.is_empty() { "" } else { ": " };
        format!("status {}{colon}{message}{}", answer.status, advice(answer.status))
    };
    match answer.status {
        200..=299 => {
            let (rejected, message) =
                partial_success_in_json(&answer.body).unwrap_or_else(|| partial_success(&answer.body));
            Outcome::Delivered(rejected, message)
        }
        413 => Outcome::TooLarge(text()),
        // Beyond what the protocol asks for: where credentials or address are wrong and not the data, it
        // waits until they are mended.
        300..=399 | 401..=408 | 410 | 415 | 429 | 502..=504 => {
            let asked = answer.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
            Outcome::Later(asked.and_then(|asked| retry_after(asked, SystemTime::now())), text())
        }
        _ => Outcome::Refused(text()),
    }
}

fn advice(status: u16) -> &'static str {
    match status {
        300..=399 => {
            " (a redirect that can't be followed with telemetry: set the endpoint to where it leads)"
        }
        404 | 405 | 410 | 415 => {
            " (the telemetry is kept: check the endpoint, to which /v1/traces and the like are added)"
        }
        401 | 403 | 407 => " (the telemetry is kept: check the exporter's credentials)",
        _ => "",
    }
}

/// The names of gRPC's codes (<https://grpc.io/docs/guides/status-codes/>).
#[rustfmt::skip]
const CODES: [&str; 17] = [
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED",
];
/// How gRPC's servers say that a request is too large, with the code of those that are overloaded (grpc-go,
/// `rpc_util.go`).
const TOO_LARGE: &str = "larger than ";

/// The code that a call has ended with, if a server of gRPC has answered.
pub fn code(answer: &Answer) -> Option<u16> {
    answer.headers.get("grpc-status")?.to_str().ok()?.parse().ok()
}

/// Over gRPC.
pub fn grpc(answer: &Answer) -> Outcome {
    let header = |name: &str| answer.headers.get(name).and_then(|value| value.to_str().ok());
    let Some(code) = code(answer).map(usize::from) else {
        // Something on the way has answered
        // (<https://github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md>).
        return match http(answer) {
            Outcome::Delivered(..) => Outcome::Later(
                None,
                "the answer ended without gRPC's status; is this a gRPC server?".to_owned(),
            ),
            outcome => outcome,
        };
    };
    let message = unescaped(header("grpc-message").unwrap_or_default());
    let name = CODES.get(code).copied().unwrap_or("UNKNOWN");
    let colon = if message.is_empty() { "" } else { ": " };
    let text = |advice: &str| format!("gRPC status {name}{colon}{message}{advice}");
    match name {
        "OK" => {
            let (rejected, message) = partial_success(&unpacked(answer).unwrap_or_default());
            Outcome::Delivered(rejected, message)
        }
        "RESOURCE_EXHAUSTED" if message.contains(TOO_LARGE) => Outcome::TooLarge(text("")),
        "RESOURCE_EXHAUSTED" => match retry_info(&answer.headers) {
            Some(delay) => Outcome::Later(Some(delay), text("")),
            None => Outcome::Refused(text("")),
        },
        "UNAUTHENTICATED" | "PERMISSION_DENIED" => Outcome::Later(None, text(advice(401))),
        "CANCELLED" | "DEADLINE_EXCEEDED" | "ABORTED" | "OUT_OF_RANGE" | "UNAVAILABLE" | "DATA_LOSS" => {
            Outcome::Later(retry_info(&answer.headers), text(""))
        }
        "UNIMPLEMENTED" => Outcome::Later(
            None,
            text(
                " (the telemetry is kept: the receiver does not take this kind; check the endpoint, or leave it out)",
            ),
        ),
        _ => Outcome::Refused(text("")),
    }
}

/// The largest answer, as the specification recommends it.
const MAX_UNPACKED: usize = 4 << 20;

/// The message of an answer. Servers in Go pack it as the request was packed, though nobody has asked them to
/// (grpc-go, `processUnaryRPC`).
fn unpacked(answer: &Answer) -> Option<Vec<u8>> {
    let (message, encoding) = receiver::grpc::message(&answer.headers, &answer.body).ok()?;
    let plain = encoding.unpack(&message, MAX_UNPACKED).ok()?;
    Some(plain.into_owned())
}

/// Percent-encoded, as gRPC writes messages.
fn unescaped(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [byte, more @ ..] = rest {
        let code = (*byte == b'%').then(|| more.get(..2)).flatten();
        let code = code.and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        out.push(code.unwrap_or(*byte));
        rest = if code.is_some() { &more[2..] } else { more };
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// How many items were rejected, and why: `Export…PartialSuccess` in an `Export…ServiceResponse`.
fn partial_success(body: &[u8]) -> (u64, String) {
    let (mut rejected, mut message) = (0, String::new());
    for inner in messages(body, 1) {
        let mut rest = Reader::new(inner);
        while let Ok(Some((number, value))) = rest.field() {
            match (number, value) {
                (1, Value::Varint(count)) => rejected = count,
                (2, Value::Bytes(text)) => message = String::from_utf8_lossy(text.rest()).into_owned(),
                _ => {}
            }
        }
    }
    (rejected, message)
}

/// The same of a receiver that answers in JSON.
fn partial_success_in_json(body: &[u8]) -> Option<(u64, String)> {
    let answer: serde_json::Value = serde_json::from_slice(body).ok()?;
    let told = &answer["partialSuccess"];
    let count =
        ["rejectedSpans", "rejectedDataPoints", "rejectedLogRecords"].iter().find_map(|name| told.get(name));
    let rejected = count.and_then(|count| count.as_u64().or_else(|| count.as_str()?.parse().ok()));
    Some((rejected.unwrap_or(0), told["errorMessage"].as_str().unwrap_or_default().to_owned()))
}

/// The text of a `google.rpc.Status`, if that is what the body is.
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

/// The pause that `google.rpc.RetryInfo` in the details of a status asks for.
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
                // What is negative has its highest bit.
                delay += match (number, i64::try_from(value)) {
                    (1, Ok(_)) => Duration::from_secs(value.min(LONGEST.as_secs())),
                    (2, Ok(_)) => Duration::from_nanos(value),
                    _ => Duration::ZERO,
                };
            }
        }
        Some(delay.min(LONGEST))
    })
}

/// The messages and texts of a field.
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

    fn answered(code: u16, headers: &[(&'static str, &str)], body: &[u8]) -> Answer {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_str(value).unwrap()));
        let excerpt = String::from_utf8_lossy(body).into();
        Answer { status: code, headers: headers.collect(), body: body.to_vec().into(), excerpt }
    }

    #[test]
    fn http_says_what_comes_again() {
        for (status, again) in [
            (400, false),
            (404, true),
            (422, false),
            (500, false),
            (429, true),
            (502, true),
            (503, true),
            (504, true),
            (401, true),
        ] {
            let outcome = http(&answered(status, &[], b""));
            assert_eq!(matches!(outcome, Outcome::Later(..)), again, "{status} {outcome:?}");
        }
        let later = http(&answered(503, &[("retry-after", "7")], b"busy"));
        assert_eq!(later, Outcome::Later(Some(Duration::from_secs(7)), "status 503: busy".to_owned()));
        assert!(matches!(http(&answered(413, &[], b"")), Outcome::TooLarge(_)));
    }

    #[test]
    fn grpc_says_it_in_its_own_words() {
        let mut status = Vec::new();
        write::message(3, &mut status, |out| {
            write::bytes(1, b"type.googleapis.com/google.rpc.RetryInfo", out);
            write::message(2, out, |out| write::message(1, out, |out| write::number(1, 3, out)));
        });
        let details = BASE64.encode(status);
        let exhausted = answered(200, &[("grpc-status", "8"), ("grpc-status-details-bin", &details)], b"");
        let text = "gRPC status RESOURCE_EXHAUSTED".to_owned();
        assert_eq!(grpc(&exhausted), Outcome::Later(Some(Duration::from_secs(3)), text.clone()));
        assert_eq!(grpc(&answered(200, &[("grpc-status", "8")], b"")), Outcome::Refused(text));
        let large = [("grpc-status", "8"), ("grpc-message", "received message larger than max (9 vs. 4)")];
        assert!(matches!(grpc(&answered(200, &large, b"")), Outcome::TooLarge(_)));
        let invalid = answered(200, &[("grpc-status", "3"), ("grpc-message", "caf%C3%A9")], b"");
        assert_eq!(grpc(&invalid), Outcome::Refused("gRPC status INVALID_ARGUMENT: café".to_owned()));
        assert!(matches!(grpc(&answered(503, &[], b"")), Outcome::Later(..)), "a proxy has answered");
    }

    #[test]
    fn what_was_not_taken_is_told() {
        let mut body = Vec::new();
        write::message(1, &mut body, |out| {
            write::number(1, 2, out);
            write::bytes(2, b"too old", out);
        });
        let json = br#"{"partialSuccess": {"rejectedSpans": "2", "errorMessage": "too old"}}"#;
        for body in [&body[..], json] {
            assert_eq!(http(&answered(200, &[], body)), Outcome::Delivered(2, "too old".to_owned()));
        }
        for (name, encoding) in [
            ("identity", BodyEncoding::Http(Encoding::Identity)),
            ("gzip", BodyEncoding::Http(Encoding::Gzip)),
            ("zstd", BodyEncoding::Http(Encoding::Zstd)),
            ("snappy", BodyEncoding::Snappy),
        ] {
            let mut packed = Vec::new();
            encoding.pack(&body, None, &mut packed).unwrap();
            let mut frame = vec![u8::from(name != "identity")];
            frame.extend(u32::try_from(packed.len()).unwrap().to_be_bytes());
            frame.extend(packed);
            let answer = answered(200, &[("grpc-status", "0"), ("grpc-encoding", name)], &frame);
            assert_eq!(grpc(&answer), Outcome::Delivered(2, "too old".to_owned()), "{name}");
        }
    }
}
