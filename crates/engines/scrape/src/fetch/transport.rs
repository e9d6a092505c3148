//! The transport for scrape requests. TLS, credentials and proxies are handled by `net`, not by the engine.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use net::ResponseBody;

/// The request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TransportError(Box<str>);

impl TransportError {
    /// Creates an error from a message, which must not contain secrets.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }
}

/// A future that resolves to the response head, with the body still unread.
pub type ResponseFuture<'a> =
    Pin<Box<dyn Future<Output = Result<Response<ResponseBody>, TransportError>> + Send + 'a>>;

/// Sends requests with absolute URLs, and adds `Host`, credentials and `User-Agent`. Dropping the future
/// cancels the request.
pub trait Transport: Send + Sync {
    /// Sends a request.
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_>;
}

impl Transport for net::Client {
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Box::pin(
            async move { self.send(request).await.map_err(|error| TransportError::new(&error.to_string())) },
        )
    }
}
