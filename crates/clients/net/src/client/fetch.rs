//! Sends one API request and buffers its response. Shared by the discoveries and exporters that use HTTP.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use error_kind::{ClassifiedError, ErrorKind};
use futures_util::future::BoxFuture;
use http::header::RETRY_AFTER;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::Full;

use crate::{Client, read_body};

/// The maximum number of characters of an error response that are included in messages.
const MAX_ERROR_CHARS: usize = 300;
/// The maximum decoded response size, enough for several hundred thousand machines.
const MAX_RESPONSE_SIZE: usize = 256 << 20;

/// A successful response.
#[derive(Clone, Debug)]
pub struct BufferedResponse {
    /// The response headers, which may contain pagination links or rate limits.
    pub headers: HeaderMap,
    /// The decoded response body.
    pub body: Bytes,
}

/// An error from a request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum FetchError {
    /// The server responded with a status other than 2xx.
    #[error("{url}: {status}{}{body_excerpt}", if .body_excerpt.is_empty() { "" } else { ": " })]
    Rejected {
        /// The request URL, without userinfo and query.
        url: String,
        /// The response status.
        status: StatusCode,
        /// The beginning of the response body.
        body_excerpt: String,
        /// The delay that a `Retry-After` header requests.
        retry_after: Option<Duration>,
    },
    /// No complete response was received.
    #[error("{0}")]
    Failed(ClassifiedError),
}

impl FetchError {
    /// Returns the kind of the cause.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Rejected { status, .. } => ErrorKind::of_status(status.as_u16()),
            Self::Failed(error) => error.kind,
        }
    }
}

impl Client {
    /// Sends a request and reads the response. `timeout` covers both.
    ///
    /// # Errors
    /// Any status other than 2xx is an error. Messages contain the URL without userinfo and query.
    pub fn fetch(
        &self,
        request: Request<Full<Bytes>>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<BufferedResponse, FetchError>> {
        Box::pin(async move {
            let url = crate::error::redacted_url(request.uri());
            let exchange = async {
                let response = self.send(request).await.map_err(|error| FetchError::Failed(error.into()))?;
                let (status, headers) = (response.status(), response.headers().clone());
                let body = read_body(response, MAX_RESPONSE_SIZE).await;
                if status.is_success() {
                    return Ok(BufferedResponse {
                        headers,
                        body: body
                            .map_err(|error| FetchError::Failed(crate::classified(error).context(&url)))?,
                    });
                }
                let body_excerpt = excerpt(&body.unwrap_or_default());
                Err(FetchError::Rejected {
                    url: url.clone(),
                    status,
                    body_excerpt,
                    retry_after: retry_after(&headers),
                })
            };

            tokio::time::timeout(timeout, exchange).await.unwrap_or_else(|_| {
                let message = format!("{url}: no response within {timeout:?}");
                Err(FetchError::Failed(ErrorKind::Timeout.error(message)))
            })
        })
    }
}

/// Returns the delay that the `Retry-After` header of a response requests. The caller must limit it.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    pacing::parse_retry_after(headers.get(RETRY_AFTER)?.to_str().ok()?, SystemTime::now())
}

/// Returns the beginning of a body as a single line.
fn excerpt(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(4 * MAX_ERROR_CHARS)]);
    let mut text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((offset, _)) = text.char_indices().nth(MAX_ERROR_CHARS) {
        text.truncate(offset);
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_may_be_seconds_or_a_date() {
        let delay = |value: &str| retry_after(&HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]));

        assert_eq!(delay("600"), Some(Duration::from_secs(600)));
        assert_eq!(delay("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::ZERO));
        assert!(delay("Fri, 31 Dec 9999 23:59:59 GMT") > Some(Duration::from_secs(600)));
        assert_eq!(delay("soon"), None);
    }
}
