//! Fetches target lists with the protocol of Prometheus HTTP service discovery.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind, Target};
use http::{HeaderMap, Request, StatusCode, header};
use http_body_util::Full;
use net::{BodyError, Client, ClientOptions, HttpClientConfig, HttpUrl};
use parking_lot::Mutex;

use crate::stream::{Document, JsonParser, MAX_DOCUMENT_BYTES};

/// A client for an HTTP service discovery endpoint.
pub struct HttpList {
    url: HttpUrl,
    /// The refresh interval, which is also the request timeout.
    interval: Duration,
    client: Client,
    /// The last valid response.
    previous: Mutex<Arc<Document>>,
}

impl HttpList {
    /// Creates a client without sending a request.
    ///
    /// # Errors
    /// Returns an error if the client configuration is invalid.
    pub fn new(url: HttpUrl, interval: Duration, client: &HttpClientConfig) -> Result<Self, ClassifiedError> {
        let client = Client::new(client, ClientOptions::default()).map_err(net::classified)?;
        Ok(Self { url, interval, client, previous: Mutex::default() })
    }

    /// Fetches the targets.
    ///
    /// # Errors
    /// Returns an error that names the URL and the cause.
    pub async fn fetch(&self) -> Result<Vec<Target>, ClassifiedError> {
        let limit = self.interval;
        let fetched = tokio::time::timeout(limit, self.request_targets()).await;
        fetched.unwrap_or_else(|_| {
            let message = format!("{}: the request timed out after {limit:?}", self.url);
            Err(ErrorKind::Timeout.error(message))
        })
    }

    async fn request_targets(&self) -> Result<Vec<Target>, ClassifiedError> {
        let url = self.url.to_string();
        let with_url = |error: &dyn std::fmt::Display| format!("{url}: {error}");
        let request = Request::get(self.url.to_uri().map_err(|error| with_url(&error))?)
            .header(header::ACCEPT, "application/json")
            .header(header::ACCEPT_ENCODING, "gzip")
            .header("x-prometheus-refresh-interval-seconds", self.interval.as_secs_f64().to_string())
            .body(Full::<Bytes>::default())
            .map_err(|error| with_url(&error))?;
        let response = self.client.send(request).await?;
        if response.status() != StatusCode::OK {
            let message = with_url(&format_args!("server returned HTTP status {}", response.status()));
            return Err(ErrorKind::of_status(response.status().as_u16()).error(message));
        }
        check_content_type(response.headers()).map_err(|error| with_url(&error))?;
        // Relabeling rules read this label, so only its password is hidden. Pages redact the rest.
        let meta_url = format!("{:#}", self.url);
        let previous = Arc::clone(&self.previous.lock());
        let mut parser = JsonParser::new(("__meta_url", meta_url.as_str()), previous, memory::budget())?;
        net::stream_body(response, MAX_DOCUMENT_BYTES, |data| {
            parser.write(data).map_err(BodyError::Rejected)
        })
        .await
        .map_err(|error| net::classified(error).context(&url))?;
        let document = parser.finish().map_err(|error| with_url(&error))?;
        let targets = document.targets().to_vec();
        *self.previous.lock() = Arc::new(document);
        Ok(targets)
    }
}

/// Checks that the content type is `application/json`, with the charset UTF-8 or none.
fn check_content_type(headers: &HeaderMap) -> Result<(), String> {
    let content_type =
        headers.get(header::CONTENT_TYPE).map_or("", |value| value.to_str().unwrap_or("?")).trim();
    let (kind, charset) = content_type
        .split_once(';')
        .map_or((content_type, None), |(kind, rest)| (kind, Some(rest.trim_start())));
    let is_utf8 = charset.is_none_or(|text| {
        text.eq_ignore_ascii_case("charset=utf-8") || text.eq_ignore_ascii_case("charset=\"utf-8\"")
    });
    if kind.eq_ignore_ascii_case("application/json") && is_utf8 {
        Ok(())
    } else {
        Err(format!("unsupported content type {content_type:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(content_type: &str) -> bool {
        check_content_type(&HeaderMap::from_iter([(header::CONTENT_TYPE, content_type.parse().unwrap())]))
            .is_ok()
    }

    #[test]
    fn accepted_content_types_match_prometheus() {
        for accepted in [
            "application/json",
            " Application/JSON ",
            "application/json; charset=utf-8",
            "application/json;charset=\"UTF-8\"",
        ] {
            assert!(is_accepted(accepted), "{accepted}");
        }
        for rejected in [
            "",
            "text/json",
            "application/json; charset=latin1",
            "application/json;",
            "application/json; q=1",
            "application/jsonx",
        ] {
            assert!(!is_accepted(rejected), "{rejected}");
        }
    }
}
