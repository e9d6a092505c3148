//! Polls a URL. Shared by `remote.http` and `import.http`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use error_kind::{ClassifiedError, ErrorKind};
use futures_util::future::BoxFuture;
use http::{HeaderName, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::Full;
use syntax::Block;

use crate::{Client, ClientOptions, HttpClientConfig, HttpUrl, read_body};

/// The maximum decoded response size. It stops endless responses, and is far above the largest target lists.
const MAX_RESPONSE_SIZE: usize = 1 << 30;

/// The request to send and the polling interval.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "UrlPollerConfig::check")]
pub struct UrlPollerConfig {
    /// URL to poll.
    #[syntax(required)]
    pub url: HttpUrl,
    /// HTTP method of the request, such as `GET` or `POST`.
    #[syntax(default = "GET")]
    pub method: String,
    /// Headers to add to the request, as a map from name to value.
    pub headers: BTreeMap<String, String>,
    /// Body to send with the request.
    pub body: String,
    /// How often to poll the URL.
    #[syntax(default = Duration::from_secs(60))]
    pub poll_frequency: Duration,
    /// Timeout for each poll. Must be greater than 0 and less than `poll_frequency`.
    #[syntax(default = Duration::from_secs(10))]
    pub poll_timeout: Duration,
    /// HTTP client settings for requests to the server.
    #[syntax(block)]
    pub client: HttpClientConfig,
}

impl UrlPollerConfig {
    fn check(&self) -> Result<(), String> {
        if self.poll_timeout.is_zero() {
            return Err("poll_timeout must be greater than 0".to_owned());
        }
        if self.poll_timeout >= self.poll_frequency {
            return Err("poll_timeout must be less than poll_frequency".to_owned());
        }
        Method::from_bytes(self.method.as_bytes())
            .map_err(|_| format!("invalid HTTP method {:?}", self.method))?;
        self.headers().map(drop)
    }

    fn headers(&self) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
        let header = |(name, value): (&String, &String)| {
            let parsed = name.parse().ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
            // Omit the value from the message, because it may be a secret.
            parsed.ok_or_else(|| format!("header {name:?} has an invalid name or value"))
        };
        self.headers.iter().map(header).collect()
    }
}

/// A URL that is polled with conditional requests.
pub struct UrlPoller {
    config: UrlPollerConfig,
    client: Client,
    /// The `ETag` of the last response.
    etag: Option<HeaderValue>,
}

impl UrlPoller {
    /// Creates the poller without sending a request.
    ///
    /// # Errors
    /// Fails if the client arguments are unusable.
    pub fn new(config: UrlPollerConfig) -> Result<Self, ClassifiedError> {
        let client = Client::new(&config.client, ClientOptions::default()).map_err(crate::classified)?;
        Ok(Self { config, client, etag: None })
    }

    /// Returns the request and polling settings.
    #[must_use]
    pub const fn config(&self) -> &UrlPollerConfig {
        &self.config
    }

    /// Fetches the content, or returns `None` if the server responds with 304 Not Modified.
    ///
    /// # Errors
    /// The message contains the redacted URL and the cause.
    pub fn fetch(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, ClassifiedError>> {
        Box::pin(async move {
            let timeout = self.config.poll_timeout;
            let fetched = tokio::time::timeout(timeout, self.send_request()).await;
            fetched.unwrap_or_else(|_| {
                let message = format!("{}: no response within {timeout:?}", self.config.url);
                Err(ErrorKind::Timeout.error(message))
            })
        })
    }

    async fn send_request(&mut self) -> Result<Option<Bytes>, ClassifiedError> {
        let UrlPollerConfig { url, method, body, .. } = &self.config;
        let with_url = |error: &dyn std::fmt::Display| format!("{url}: {error}");
        let mut request =
            Request::builder().method(method.as_str()).uri(url.to_uri().map_err(|error| with_url(&error))?);
        for (name, value) in self.config.headers()? {
            request = request.header(name, value);
        }
        if let Some(etag) = &self.etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        let request = request.body(Full::from(body.clone())).map_err(|error| with_url(&error))?;
        let response = self.client.send(request).await?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_MODIFIED if self.etag.is_some() => return Ok(None),
            status => {
                let message = with_url(&format_args!("unexpected status code {status}"));
                return Err(ErrorKind::of_status(status.as_u16()).error(message));
            }
        }
        let etag = response.headers().get(header::ETAG).cloned();
        let content = read_body(response, MAX_RESPONSE_SIZE)
            .await
            .map_err(|error| crate::classified(error).context(url))?;
        self.etag = etag;
        Ok(Some(content))
    }
}
