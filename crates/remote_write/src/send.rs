//! How requests leave: the trait that an HTTP client implements, and the headers of remote write.
//! Authentication, TLS, proxies and redirects are the client's part.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::encode::{Message, Tally};
use crate::negotiation::{Compression, Encoding};

/// Sends one request to the endpoint's URL. The client adds what is its own (authentication, configured
/// headers); configured headers must not replace the ones given here.
pub trait Post: Send + Sync + 'static {
    /// Sends `body` by POST and waits for the answer. Dropping the future must abort the request.
    ///
    /// # Errors
    /// [`PostError`] if no answer came: the request is sent again.
    fn post(
        &self,
        headers: HeaderMap,
        body: Bytes,
    ) -> impl Future<Output = Result<Response, PostError>> + Send;
}

/// A [`Post`] whose type is not known, so that shards and encoders are compiled here, for speed, and not in
/// the crate of the client.
pub(crate) type Posting =
    Box<dyn Fn(HeaderMap, Bytes) -> BoxFuture<'static, Result<Response, PostError>> + Send + Sync>;

pub(crate) fn posting(post: impl Post) -> Posting {
    let post = Arc::new(post);
    Box::new(move |headers, body| {
        let post = post.clone();
        Box::pin(async move { post.post(headers, body).await })
    })
}

/// The part of an answer that matters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The header `Retry-After` as it came.
    pub retry_after: Option<Box<str>>,
    /// What the receiver says that it wrote ([`written`]).
    pub written: Written,
    /// The beginning of the answer's text; [`EXCERPT`] bytes are enough.
    pub body_excerpt: Box<str>,
}

/// No answer came: the connection failed, broke or timed out.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PostError(
    /// What happened, without secrets: it is logged and shown.
    pub Box<str>,
);

/// What a receiver of remote write 2.0 says that it wrote; none of what it does not speak of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Float samples.
    pub samples: Option<usize>,
    /// Native histograms.
    pub histograms: Option<usize>,
    /// Exemplars.
    pub exemplars: Option<usize>,
}

impl Written {
    /// Whether it says anything.
    #[must_use]
    pub fn is_said(self) -> bool {
        self != Self::default()
    }

    /// What was written, if of kinds that are not spoken of it was this.
    pub(crate) fn or(self, unsaid: Tally) -> Tally {
        Tally {
            samples: self.samples.unwrap_or(unsaid.samples),
            histograms: self.histograms.unwrap_or(unsaid.histograms),
            exemplars: self.exemplars.unwrap_or(unsaid.exemplars),
        }
    }
}

impl From<Tally> for Written {
    fn from(Tally { samples, histograms, exemplars }: Tally) -> Self {
        Self { samples: Some(samples), histograms: Some(histograms), exemplars: Some(exemplars) }
    }
}

/// Bytes of an answer's text that are kept, as in Prometheus (`storage/remote/client.go`): Mimir names the
/// series at the end of a long text.
pub const EXCERPT: usize = 1024;

/// Version header of remote write.
pub const VERSION: HeaderName = HeaderName::from_static("x-prometheus-remote-write-version");
/// Version header of VictoriaMetrics, whose receivers take zstd-compressed requests of 1.0 under it.
pub const VICTORIA_METRICS_VERSION: HeaderName =
    HeaderName::from_static("x-victoriametrics-remote-write-version");
/// Tells the receiver how often the request was sent before.
pub const RETRY_ATTEMPT: HeaderName = HeaderName::from_static("retry-attempt");
/// What a receiver wrote of samples, histograms and exemplars; those of 2.0 must say.
const WRITTEN: [&str; 3] = [
    "x-prometheus-remote-write-samples-written",
    "x-prometheus-remote-write-histograms-written",
    "x-prometheus-remote-write-exemplars-written",
];

/// What the receiver says that it wrote. A header that is missing or no number says nothing.
#[must_use]
pub fn written(headers: &HeaderMap) -> Written {
    let header = |name: &str| headers.get(name)?.to_str().ok()?.trim().parse().ok();
    let [samples, histograms, exemplars] = WRITTEN.map(header);
    Written { samples, histograms, exemplars }
}

/// The headers of every request in `dialect`. A user agent that no header can hold is left out.
pub(crate) fn headers(user_agent: &str, dialect: Encoding) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(6);
    let (content_type, version) = match (dialect.message, dialect.compression) {
        (Message::V1, Compression::Snappy) => ("application/x-protobuf", (VERSION, "0.1.0")),
        // As vmagent sends it: some receivers refuse zstd together with Prometheus' header.
        (Message::V1, Compression::Zstd) => ("application/x-protobuf", (VICTORIA_METRICS_VERSION, "1")),
        (Message::V2, _) => {
            ("application/x-protobuf;proto=io.prometheus.write.v2.Request", (VERSION, "2.0.0"))
        }
    };
    let encoding = match dialect.compression {
        Compression::Snappy => "snappy",
        Compression::Zstd => "zstd",
    };
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
    headers.insert(version.0, HeaderValue::from_static(version.1));
    if let Ok(user_agent) = HeaderValue::from_str(user_agent) {
        headers.insert(header::USER_AGENT, user_agent);
    }
    headers
}

/// The first [`EXCERPT`] bytes of `text`, cut at a character.
pub(crate) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(EXCERPT)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(message: Message, compression: Compression) -> Vec<(String, String)> {
        let headers = headers("collector/1.2", Encoding { message, compression });
        let mut texts: Vec<_> = headers
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
            .collect();
        texts.sort();
        texts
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
    fn headers_are_those_of_the_specification() {
        let prometheus = |version| ("x-prometheus-remote-write-version", version);
        let v2 = "application/x-protobuf;proto=io.prometheus.write.v2.Request";
        assert_eq!(
            texts(Message::V1, Compression::Snappy),
            expected("snappy", "application/x-protobuf", prometheus("0.1.0"))
        );
        assert_eq!(texts(Message::V2, Compression::Snappy), expected("snappy", v2, prometheus("2.0.0")));
        assert_eq!(texts(Message::V2, Compression::Zstd), expected("zstd", v2, prometheus("2.0.0")));
        let victoria_metrics = ("x-victoriametrics-remote-write-version", "1");
        assert_eq!(
            texts(Message::V1, Compression::Zstd),
            expected("zstd", "application/x-protobuf", victoria_metrics)
        );
    }

    #[test]
    fn a_header_that_is_missing_or_no_number_says_nothing() {
        let written = |pairs: &[(&'static str, &'static str)]| {
            written(
                &pairs
                    .iter()
                    .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
                    .collect(),
            )
        };
        assert!(!written(&[("content-length", "0")]).is_said());
        assert_eq!(written(&[(WRITTEN[0], "7")]), Written { samples: Some(7), ..Written::default() });
        assert_eq!(
            written(&[(WRITTEN[1], "0"), (WRITTEN[2], " 2 ")]),
            Written { samples: None, histograms: Some(0), exemplars: Some(2) }
        );
        assert!(!written(&[(WRITTEN[0], "many")]).is_said());
    }

    #[test]
    fn an_excerpt_never_cuts_a_character() {
        assert_eq!(excerpt("short"), "short");
        let text = format!("{}é", "x".repeat(EXCERPT - 1));
        assert_eq!(excerpt(&text), &text[..EXCERPT - 1]);
    }
}
