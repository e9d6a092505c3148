//! Requests between components of the same collector. They use the internal address of its HTTP server, and
//! bypass the network if possible.

use std::collections::HashSet;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::request::Parts;
use http::{Response, Uri};
use parking_lot::Mutex;
use tokio::net::TcpStream;

/// The name under which components reach the collector's own HTTP server (`--server.http.memory-addr`),
/// regardless of its listen address. The application provides it as a service, and components pass it in
/// their [`crate::ClientOptions`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalAddress {
    /// The `host:port` used in targets and URLs.
    pub name: String,
    /// The address that connections are opened to.
    pub dial: SocketAddr,
    /// The open internal connections.
    pub own: OwnConnections,
    /// The handler that responds without a connection.
    pub answers: OwnAnswers,
}

impl InternalAddress {
    pub(crate) fn is(&self, host: &str, port: u16) -> bool {
        self.name.strip_suffix(&port.to_string()).and_then(|name| name.strip_suffix(':')) == Some(host)
    }

    pub(crate) fn is_at(&self, uri: &Uri) -> bool {
        uri.host().zip(uri.port_u16()).is_some_and(|(host, port)| self.is(host, port))
    }

    /// Handles a request without a body in process, if it is addressed to a local component.
    pub(crate) fn answer(&self, request: &Parts) -> Option<Answer> {
        let is_here = request.uri.scheme_str() == Some("http") && self.is_at(&request.uri);
        if is_here { (self.answers.0)(request) } else { None }
    }
}

/// The connections that the collector's own components have opened to its HTTP server, which exempts them
/// from authentication. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct OwnConnections(Arc<Mutex<HashSet<SocketAddr>>>);

impl OwnConnections {
    /// Registers a connection. Must be called before any data is sent, so that the server recognizes it at
    /// the first byte.
    pub(crate) fn opened(&self, stream: &TcpStream) {
        self.0.lock().extend(stream.local_addr());
    }

    /// Whether the connection from this address is internal.
    #[must_use]
    pub fn has(&self, from: SocketAddr) -> bool {
        self.0.lock().contains(&from)
    }

    /// Unregisters a closed connection.
    pub fn closed(&self, from: SocketAddr) {
        self.0.lock().remove(&from);
    }
}

/// All instances compare as equal.
impl PartialEq for OwnConnections {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for OwnConnections {}

type Answer = BoxFuture<'static, Response<Bytes>>;

/// Handles requests in process, as the HTTP server would. Requests that it declines are sent to the server.
/// Clones share the handler.
#[derive(Clone)]
pub struct OwnAnswers(Arc<Answering>);

type Answering = dyn Fn(&Parts) -> Option<Answer> + Send + Sync;

impl OwnAnswers {
    /// Wraps a handler function.
    pub fn new(answer: impl Fn(&Parts) -> Option<Answer> + Send + Sync + 'static) -> Self {
        Self(Arc::new(answer))
    }
}

impl Default for OwnAnswers {
    /// Creates a handler that declines every request.
    fn default() -> Self {
        Self::new(|_| None)
    }
}

impl fmt::Debug for OwnAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InternalHandler")
    }
}

/// All instances compare as equal.
impl PartialEq for OwnAnswers {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for OwnAnswers {}
