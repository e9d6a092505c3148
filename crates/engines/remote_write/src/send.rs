//! The HTTP client trait and the remote write headers. The client handles authentication, TLS, proxies and
//! redirects.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use delivery::ClassifiedError;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::encode::{Message, Tally};
use crate::negotiation::{Compression, Encoding};

/// Sends a request to the endpoint's URL. The client adds authentication and configured headers, which must
/// not replace the headers passed here.
pub trait Post: Send + Sync + 'static {
    /// Posts `body` and waits for the response. Dropping the future must abort the request.
    ///
    /// # Errors
    /// Returns [`PostError`] if there is no response. The request is then retried.
    fn post(
        &self,
        headers: HeaderMap,
        body: Bytes,
    ) -> impl Future<Output = Result<Response, PostError>> + Send;
}

/// A type-erased [`Post`]. Shards and encoders are therefore compiled in this crate, which is optimised for
/// speed, and not in the client's crate.
pub(crate) type BoxedPost =
    Box<dyn Fn(HeaderMap, Bytes) -> BoxFuture<'static, Result<Response, PostError>> + Send + Sync>;

pub(crate) fn box_post(post: impl Post) -> BoxedPost {
    let post = Arc::new(post);
    Box::new(move |headers, body| {
        let post = post.clone();
        Box::pin(async move { post.post(headers, body).await })
    })
}

/// The relevant parts of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The raw `Retry-After` header.
    pub retry_after: Option<Box<str>>,
    /// The counts that the receiver reports as written; see [`written`].
    pub written: WrittenCounts,
    /// The start of the response body. [`EXCERPT_BYTES`] bytes are enough.
    pub body_excerpt: Box<str>,
}

/// A request got no response, because the connection failed, broke or timed out.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PostError(
    /// The error message. It is logged and displayed, so it must not contain secrets.
    pub ClassifiedError,
);

/// The counts that a remote write 2.0 receiver reports as written. An unreported kind is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WrittenCounts {
    /// Float samples.
    pub samples: Option<usize>,
    /// Native histograms.
    pub histograms: Option<usize>,
    /// Exemplars.
    pub exemplars: Option<usize>,
}

impl WrittenCounts {
    /// Returns whether any count was reported.
    #[must_use]
    pub fn is_reported(self) -> bool {
        self != Self::default()
    }

    /// Returns the written counts, using `unreported` for the unreported kinds.
    pub(crate) fn or(self, unreported: Tally) -> Tally {
        Tally {
            samples: self.samples.unwrap_or(unreported.samples),
            histograms: self.histograms.unwrap_or(unreported.histograms),
            exemplars: self.exemplars.unwrap_or(unreported.exemplars),
        }
    }
}

impl From<Tally> for WrittenCounts {
    fn from(Tally { samples, histograms, exemplars }: Tally) -> Self {
        Self { samples: Some(samples), histograms: Some(histograms), exemplars: Some(exemplars) }
    }
}

/// The bytes of a response body to keep, as in Prometheus (`storage/remote/client.go`). Mimir names the
/// series at the end of a long message.
pub const EXCERPT_BYTES: usize = 1024;

/// Version header of remote write.
pub const VERSION: HeaderName = HeaderName::from_static("x-prometheus-remote-write-version");
/// The version header of VictoriaMetrics, which enables zstd-compressed 1.0 requests.
pub const VICTORIA_METRICS_VERSION: HeaderName =
    HeaderName::from_static("x-victoriametrics-remote-write-version");
/// The header with the number of previous attempts.
pub const RETRY_ATTEMPT: HeaderName = HeaderName::from_static("retry-attempt");
/// The headers with the written samples, histograms and exemplars. They are mandatory in 2.0.
const WRITTEN_HEADERS: [&str; 3] = [
    "x-prometheus-remote-write-samples-written",
    "x-prometheus-remote-write-histograms-written",
    "x-prometheus-remote-write-exemplars-written",
];

/// Parses the written counts. Missing and non-numeric headers yield `None`.
#[must_use]
pub fn written(headers: &HeaderMap) -> WrittenCounts {
    let [samples, histograms, exemplars] =
        WRITTEN_HEADERS.map(|name| headers.get(name)?.to_str().ok()?.trim().parse().ok());
    WrittenCounts { samples, histograms, exemplars }
}

/// Returns the request headers for `encoding`. A user agent that is not a valid header value is omitted.
pub(crate) fn headers(user_agent: &str, encoding: Encoding) -> HeaderMap {
    let (content_type, version) = match (encoding.message, encoding.compression) {
        (Message::V1, Compression::Snappy) => ("application/x-protobuf", (VERSION, "0.1.0")),
        // This matches vmagent. Some receivers reject zstd combined with Prometheus' version header.
        (Message::V1, Compression::Zstd) => ("application/x-protobuf", (VICTORIA_METRICS_VERSION, "1")),
        (Message::V2, _) => {
            ("application/x-protobuf;proto=io.prometheus.write.v2.Request", (VERSION, "2.0.0"))
        }
    };
    let content_encoding = match encoding.compression {
        Compression::Snappy => "snappy",
        Compression::Zstd => "zstd",
    };

    let mut headers = HeaderMap::with_capacity(6);
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(content_encoding));
    headers.insert(version.0, HeaderValue::from_static(version.1));
    if let Ok(user_agent) = HeaderValue::from_bytes(user_agent.as_bytes()) {
        headers.insert(header::USER_AGENT, user_agent);
    }
    headers
}

/// The first [`EXCERPT_BYTES`] bytes of `text`, cut at a character.
pub(crate) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(EXCERPT_BYTES)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_pairs(message: Message, compression: Compression) -> Vec<(String, String)> {
        let headers = headers("collector/1.2", Encoding { message, compression });
        let mut header_pairs: Vec<_> = headers
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
            .collect();
        header_pairs.sort();
        header_pairs
    }

    fn expected(encoding: &str, content_type: &str, version: (&str, &str)) -> Vec<(String, String)> {
        let all = [
            ("content-encoding", encoding),
            ("content-type", content_type),
            ("user-agent", "collector/1.2"),
            version,
        ];
        all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn headers_follow_the_specification() {
        let prometheus = |version| ("x-prometheus-remote-write-version", version);
        let v2 = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
        assert_eq!(
            header_pairs(Message::V1, Compression::Snappy),
            expected("snappy", "application/x-protobuf", prometheus("0.1.0"))
        );
        assert_eq!(
            header_pairs(Message::V2, Compression::Snappy),
            expected("snappy", v2, prometheus("2.0.0"))
        );
        assert_eq!(header_pairs(Message::V2, Compression::Zstd), expected("zstd", v2, prometheus("2.0.0")));
        let victoria_metrics = ("x-victoriametrics-remote-write-version", "1");
        assert_eq!(
            header_pairs(Message::V1, Compression::Zstd),
            expected("zstd", "application/x-protobuf", victoria_metrics)
        );
    }

    #[test]
    fn missing_or_non_numeric_written_header_is_unreported() {
        let written = |pairs: &[(&'static str, &'static str)]| {
            written(
                &pairs
                    .iter()
                    .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
                    .collect(),
            )
        };
        assert!(!written(&[("content-length", "0")]).is_reported());
        assert_eq!(
            written(&[(WRITTEN_HEADERS[0], "7")]),
            WrittenCounts { samples: Some(7), ..WrittenCounts::default() }
        );
        assert_eq!(
            written(&[(WRITTEN_HEADERS[1], "0"), (WRITTEN_HEADERS[2], " 2 ")]),
            WrittenCounts { samples: None, histograms: Some(0), exemplars: Some(2) }
        );
        assert!(!written(&[(WRITTEN_HEADERS[0], "many")]).is_reported());
    }

    #[test]
    fn excerpt_ends_at_char_boundary() {
        assert_eq!(excerpt("short"), "short");
        let text = format!("{}é", "x".repeat(EXCERPT_BYTES - 1));
        assert_eq!(excerpt(&text), &text[..EXCERPT_BYTES - 1]);
    }
}
