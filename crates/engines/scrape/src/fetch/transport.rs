//! The transport for scrape requests. TLS, credentials and proxies are handled by `net`, not by the engine.

use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use net::{Client, ClientOptions, ConfigError, ErrorKind, HttpClientConfig, ResponseBody, Step};

/// The request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TransportError {
    step: Step,
    kind: ErrorKind,
    message: Box<str>,
}

impl TransportError {
    /// Creates an error of an open connection from a message, which must not contain secrets.
    #[must_use]
    pub fn new(message: &str) -> Self {
        Self { step: Step::Exchange, kind: ErrorKind::Other, message: message.into() }
    }

    /// Returns the step at which the request failed.
    pub(crate) const fn step(&self) -> Step {
        self.step
    }

    /// Returns the kind of the cause.
    pub(crate) const fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl From<net::Error> for TransportError {
    fn from(error: net::Error) -> Self {
        Self { step: error.step, kind: error.kind, message: error.to_string().into() }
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

    /// Returns a transport with the same settings that connects to a Unix socket, whatever the URL's host.
    ///
    /// # Errors
    /// Fails if the transport does not support Unix sockets.
    fn for_unix_socket(&self, _path: &Path) -> Result<Arc<dyn Transport>, TransportError> {
        Err(TransportError {
            step: Step::Request,
            kind: ErrorKind::Other,
            message: "this job cannot scrape Unix sockets".into(),
        })
    }
}

impl Transport for Client {
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Box::pin(async move { Ok(self.send(request).await?) })
    }
}

/// An HTTP client that keeps its settings, in order to create a client for each Unix socket. Sockets cannot
/// share a client, because it pools connections by host.
pub struct HttpTransport {
    client: Client,
    config: HttpClientConfig,
    options: ClientOptions,
}

impl HttpTransport {
    /// Creates a transport.
    ///
    /// # Errors
    /// See [`Client::new`].
    pub fn new(config: &HttpClientConfig, options: ClientOptions) -> Result<Self, ConfigError> {
        let client = Client::new(config, options.clone())?;

        Ok(Self { client, config: config.clone(), options })
    }
}

impl Transport for HttpTransport {
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Transport::send(&self.client, request)
    }

    fn for_unix_socket(&self, path: &Path) -> Result<Arc<dyn Transport>, TransportError> {
        let options = ClientOptions { socket: Some(path.to_owned()), internal: None, ..self.options.clone() };

        match Client::new(&self.config, options) {
            Ok(client) => Ok(Arc::new(client)),
            Err(error) => Err(TransportError {
                step: Step::Request,
                kind: error.kind,
                message: error.to_string().into(),
            }),
        }
    }
}
