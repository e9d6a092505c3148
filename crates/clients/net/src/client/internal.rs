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
    pub connections: InternalConnections,
    /// The handler that responds without a connection.
    pub handler: InternalHandler,
}

impl InternalAddress {
    pub(crate) fn matches(&self, host: &str, port: u16) -> bool {
        self.name.strip_suffix(&port.to_string()).and_then(|name| name.strip_suffix(':')) == Some(host)
    }

    pub(crate) fn matches_uri(&self, uri: &Uri) -> bool {
        uri.host().zip(uri.port_u16()).is_some_and(|(host, port)| self.matches(host, port))
    }

    /// Handles a request without a body in process, if it is addressed to a local component.
    pub(crate) fn handle(&self, request: &Parts) -> Option<ResponseFuture> {
        let is_internal = request.uri.scheme_str() == Some("http") && self.matches_uri(&request.uri);
        if is_internal { (self.handler.0)(request) } else { None }
    }
}

/// The connections that the collector's own components have opened to its HTTP server, which exempts them
/// from authentication. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct InternalConnections(Arc<Mutex<HashSet<SocketAddr>>>);

impl InternalConnections {
    /// Registers a connection. Must be called before any data is sent, so that the server recognizes it at
    /// the first byte.
    pub(crate) fn register(&self, stream: &TcpStream) {
        self.0.lock().extend(stream.local_addr());
    }

    /// Whether the connection from this address is internal.
    #[must_use]
    pub fn contains(&self, peer_address: SocketAddr) -> bool {
        self.0.lock().contains(&peer_address)
    }

    /// Unregisters a closed connection.
    pub fn unregister(&self, peer_address: SocketAddr) {
        self.0.lock().remove(&peer_address);
    }
}

/// All instances compare as equal.
impl PartialEq for InternalConnections {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for InternalConnections {}

type ResponseFuture = BoxFuture<'static, Response<Bytes>>;

/// Handles requests in process, as the HTTP server would. Requests that it declines are sent to the server.
/// Clones share the handler.
#[derive(Clone)]
pub struct InternalHandler(Arc<HandlerFn>);

type HandlerFn = dyn Fn(&Parts) -> Option<ResponseFuture> + Send + Sync;

impl InternalHandler {
    /// Wraps a handler function.
    pub fn new(handler: impl Fn(&Parts) -> Option<ResponseFuture> + Send + Sync + 'static) -> Self {
        Self(Arc::new(handler))
    }
}

impl Default for InternalHandler {
    /// Creates a handler that declines every request.
    fn default() -> Self {
        Self::new(|_| None)
    }
}

impl fmt::Debug for InternalHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InternalHandler")
    }
}

/// All instances compare as equal.
impl PartialEq for InternalHandler {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for InternalHandler {}
