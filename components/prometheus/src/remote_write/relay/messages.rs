//! A relayed request and its response. The request is its headers as a JSON list of pairs, a line feed and
//! its body. The response is a JSON object.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use remote_write::{Response, WrittenCounts};
use serde::{Deserialize, Serialize};

/// The maximum number of headers in a request. An endpoint sets six.
const MAX_HEADERS: usize = 16;

#[derive(Deserialize, Serialize)]
struct RelayedResponse {
    status: u16,
    retry_after: Option<Box<str>>,
    /// The samples, histograms and exemplars that the receiver reports as written.
    written: [Option<usize>; 3],
    body_excerpt: Box<str>,
}

pub(super) fn encode_request(headers: &HeaderMap, body: &[u8]) -> Bytes {
    let pairs =
        headers.iter().map(|(name, value)| (name.as_str(), String::from_utf8_lossy(value.as_bytes())));
    let head = serde_json::json!(Vec::from_iter(pairs)).to_string();

    [head.as_bytes(), b"\n", body].concat().into()
}

pub(super) fn decode_request(message: &Bytes) -> Option<(HeaderMap, Bytes)> {
    let head_end = message.iter().position(|byte| *byte == b'\n')?;
    let pairs: Vec<(String, String)> = serde_json::from_slice(&message[..head_end]).ok()?;
    if pairs.len() > MAX_HEADERS {
        return None;
    }

    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.insert(HeaderName::try_from(name).ok()?, HeaderValue::try_from(value).ok()?);
    }
    Some((headers, message.slice(head_end + 1..)))
}

pub(super) fn encode_response(response: Response) -> Bytes {
    let Response { status, retry_after, written, body_excerpt } = response;
    let written = [written.samples, written.histograms, written.exemplars];

    serde_json::json!(RelayedResponse { status, retry_after, written, body_excerpt }).to_string().into()
}

pub(super) fn decode_response(message: &[u8]) -> Option<Response> {
    let RelayedResponse { status, retry_after, written, body_excerpt } =
        serde_json::from_slice(message).ok()?;
    let [samples, histograms, exemplars] = written;

    Some(Response {
        status,
        retry_after,
        written: WrittenCounts { samples, histograms, exemplars },
        body_excerpt,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_format_is_stable() {
        let message = Bytes::from_static(b"[[\"x-scope-orgid\",\"a\"]]\n\xff\n");
        let (headers, body) = decode_request(&message).unwrap();

        assert_eq!(headers["x-scope-orgid"], "a");
        assert_eq!(encode_request(&headers, &body), message);
    }

    #[test]
    fn malformed_requests_are_rejected() {
        for message in ["", "[]", "{}\n", "[[\"a b\",\"c\"]]\n", "[[\"a\",\"b\\nc\"]]\n"] {
            assert!(decode_request(&message.into()).is_none(), "{message}");
        }
    }

    #[test]
    fn response_keeps_every_field() {
        let message = r#"{"status":429,"retry_after":"7","written":[1,2,null],"body_excerpt":"slow down"}"#;
        let response = decode_response(message.as_bytes()).unwrap();

        assert_eq!(
            response.written,
            WrittenCounts { samples: Some(1), histograms: Some(2), exemplars: None }
        );
        assert_eq!(decode_response(&encode_response(response.clone())), Some(response));
    }
}
