//! Sends one API request and buffers its response. Shared by the discoveries and exporters that use HTTP.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::Full;

use crate::{Client, read_body};

/// The maximum number of characters of an error response that are included in messages.
const MAX_SHOWN: usize = 300;
/// The maximum decoded response size, enough for several hundred thousand machines.
const MAX_ANSWER: usize = 256 << 20;

/// A successful response.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The response headers, which may contain pagination links or rate limits.
    pub headers: HeaderMap,
    /// The decoded response body.
    pub body: Bytes,
}

/// An error from a request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum NoAnswer {
    /// The server responded with a status other than 2xx.
    #[error("{url}: {status}{}{said}", if .said.is_empty() { "" } else { ": " })]
    Refused {
        /// The request URL, without userinfo and query.
        url: String,
        /// The response status.
        status: StatusCode,
        /// The beginning of the response body.
        said: String,
    },
    /// No complete response was received.
    #[error("{0}")]
    Failed(String),
}

impl Client {
    /// Sends a request and reads the response. The timeout `limit` covers both.
    ///
    /// # Errors
    /// Any status other than 2xx is an error. Messages contain the URL without userinfo and query.
    pub async fn ask(&self, request: Request<Full<Bytes>>, limit: Duration) -> Result<Answer, NoAnswer> {
        let url = crate::error::shown(request.uri());
        let failed = |error: &dyn Display| NoAnswer::Failed(format!("{url}: {error}"));
        let asked = async {
            let response = self.send(request).await.map_err(|error| NoAnswer::Failed(error.to_string()))?;
            let (status, headers) = (response.status(), response.headers().clone());
            let body = read_body(response, MAX_ANSWER).await;
            if status.is_success() {
                return Ok(Answer { headers, body: body.map_err(|error| failed(&error))? });
            }
            let said = beginning(&body.unwrap_or_default());
            Err(NoAnswer::Refused { url: url.clone(), status, said })
        };
        let late = || Err(failed(&format_args!("no response within {limit:?}")));
        tokio::time::timeout(limit, asked).await.unwrap_or_else(|_| late())
    }
}

/// Returns the beginning of a body as a single line.
fn beginning(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(4 * MAX_SHOWN)]);
    let mut text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((at, _)) = text.char_indices().nth(MAX_SHOWN) {
        text.truncate(at);
        text.push('…');
    }
    text
}
