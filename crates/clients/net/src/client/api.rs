//! A client for JSON APIs.

use std::time::Duration;

use futures_util::future::BoxFuture;
use http::{HeaderName, Request, Uri};
use serde_json::Value;
use url::Url;

use crate::client::headers::sensitive;
use crate::{BufferedResponse, Client, FetchError, HttpUrl, redacted_path};

/// The maximum number of pages per list, far more than any service returns.
const MAX_PAGES: usize = 10_000;

/// A JSON API at a base URL.
#[derive(Clone)]
pub struct Api {
    /// The HTTP client.
    pub client: Client,
    /// The base URL.
    pub url: HttpUrl,
    /// Additional headers for every request.
    pub headers: Vec<(HeaderName, String)>,
}

/// An error from an API request.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The request failed or was rejected.
    #[error(transparent)]
    Request(#[from] FetchError),
    /// The request could not be built, or the response could not be used.
    #[error("{0}")]
    Invalid(String),
}

impl Api {
    /// Appends `path` to the base URL, percent-encoding each segment.
    #[must_use]
    pub fn url_for(&self, path: &[&str], query: &str) -> Url {
        let mut url = self.url.parsed().clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        url
    }

    /// Fetches the JSON at `path` under the base URL. Each segment is percent-encoded.
    ///
    /// # Errors
    /// Fails if the request fails or times out, or the response is not JSON.
    pub async fn get(&self, path: &[&str], query: &str, timeout: Duration) -> Result<Value, ApiError> {
        self.get_url(uri(&self.url_for(path, query))?, timeout).await.map(|(_, value)| value)
    }

    /// Fetches all pages of a list. `next` returns the URL of the next page, given the current page's URL,
    /// response and JSON. `timeout` applies to each page.
    ///
    /// # Errors
    /// Fails if any page fails, because a partial list would remove the missing items. Also fails if the next
    /// page is on another host, which must not receive the credentials.
    pub async fn pages(
        &self,
        first: Url,
        timeout: Duration,
        next: impl Fn(&Url, &BufferedResponse, &Value) -> Option<Url>,
    ) -> Result<Vec<Value>, ApiError> {
        let (mut url, mut pages) = (first, Vec::new());
        while pages.len() < MAX_PAGES {
            let (response, page) = self.get_url(uri(&url)?, timeout).await?;
            let next_url = next(&url, &response, &page);
            pages.push(page);
            match next_url {
                None => return Ok(pages),
                Some(next) if next.host() == url.host() => {
                    // Keep the scheme and port, because a service behind a proxy may not know its external
                    // ones.
                    url.set_path(next.path());
                    url.set_query(next.query());
                }
                Some(next) => {
                    let host = next.host_str().unwrap_or_default();
                    return Err(ApiError::Invalid(format!(
                        "{}: the next page is on a different host, {host}",
                        redacted_path(&url)
                    )));
                }
            }
        }
        Err(ApiError::Invalid(format!("{}: the list has more than {MAX_PAGES} pages", redacted_path(&url))))
    }

    /// Fetches an absolute URL and returns the response with its parsed JSON.
    ///
    /// # Errors
    /// Fails if the request fails or times out, or the response is not JSON.
    pub fn get_url(
        &self,
        url: Uri,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<(BufferedResponse, Value), ApiError>> {
        Box::pin(async move {
            let path = redacted_path(&url);
            let mut request = Request::new(Default::default());
            *request.uri_mut() = url;
            for (name, value) in &self.headers {
                // These are usually tokens. Marking them as sensitive removes them from redirects to other
                // hosts.
                let value = sensitive(value)
                    .ok_or_else(|| ApiError::Invalid(format!("invalid value for header {name}")))?;
                request.headers_mut().insert(name, value);
            }
            let response = self.client.fetch(request, timeout).await?;
            let value = serde_json::from_slice(&response.body);
            let value = value.map_err(|error| ApiError::Invalid(format!("{path}: invalid JSON: {error}")))?;
            Ok((response, value))
        })
    }
}

fn uri(url: &Url) -> Result<Uri, ApiError> {
    url.as_str().parse().map_err(|_| ApiError::Invalid(format!("invalid URL path {}", redacted_path(url))))
}

/// Returns the URL with a query parameter added or replaced.
#[must_use]
pub fn with_parameter(url: &Url, name: &str, value: &str) -> Url {
    let retained: Vec<(String, String)> =
        url.query_pairs().into_owned().filter(|(other, _)| other != name).collect();
    let mut url = url.clone();
    url.query_pairs_mut().clear().extend_pairs(retained).append_pair(name, value);
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_parameter_replaces_existing_value() {
        let url: Url = "http://a/b?page=1&per_page=50".parse().unwrap();
        assert_eq!(with_parameter(&url, "page", "2&").as_str(), "http://a/b?per_page=50&page=2%26");
    }
}
