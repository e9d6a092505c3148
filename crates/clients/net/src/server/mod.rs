//! The HTTP server for components that receive pushed data.
//!
//! It provides Alloy-compatible arguments and metrics, TLS, connection limits and timeouts. Components handle
//! requests by implementing [`Handler`].
//!
//! Connections run on the runtime that started the server. Their number is limited and each has its own
//! timeouts, so one connection cannot stall another.

mod accept;
mod admission;
mod body;
mod config;
mod listen;
mod metrics;
mod protocols;
mod reply;
mod repoll;
mod running;
mod socket;
mod suites;
mod timeout_stream;
mod tls;
mod unread;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use http::{Request, Response};

pub use admission::{Acceptor, AdmittedStream, Traffic, admin_connection_limit};
pub use body::{BufferedBody, MemoryBudget, ReadError, RequestBody};
pub use config::{ClientAuth, HttpServerConfig, ServerConfig, ServerTlsConfig};
pub use listen::{bind_udp, canonical, listen};
pub use metrics::ServerMetrics;
pub use protocols::{GrpcServerConfig, Http2ServerConfig};
pub use reply::ReplyBody;
pub use running::{ServeError, Server};
pub use tls::TlsSource;
pub use unread::{TrackedBody, UnreadBody};

/// A fully buffered response.
pub type Reply = Response<ReplyBody>;

/// The client's address, stored as a request extension. Clients of a Unix socket have none.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub SocketAddr);

/// Handles the requests of a server.
pub trait Handler: Send + Sync + 'static {
    /// Returns the route label for a path, such as `api_v1_metrics_write` or `other`.
    fn route(&self, path: &str) -> &'static str;

    /// Handles a request. The future is dropped if the client disconnects. The server discards what the
    /// handler leaves of the body before it sends the reply.
    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply>;
}
