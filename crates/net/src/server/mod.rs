//! The HTTP server of components that are pushed to: its arguments as Alloy has them, TLS, bounds on
//! connections and time, metrics under Alloy's names. What is answered is left to the component ([`Answer`]).
//!
//! Connections live on the runtime in which the server was started. None of them can delay another: how many
//! there may be is bounded, and each has its deadlines.

#[cfg(feature = "all")]
mod accept;
mod admission;
mod body;
mod config;
mod listen;
mod metrics;
mod protocols;
mod reply;
#[cfg(feature = "all")]
mod running;
mod suites;
#[cfg(feature = "all")]
mod timed;
mod tls;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use http::{Request, Response};

pub use admission::{Acceptor, Admitted, Traffic, admin_connection_limit};
pub use body::{Memory, ReadBody, ReadError, RequestBody};
pub use config::{ClientAuth, HttpServerConfig, ServerConfig, ServerTlsConfig};
pub use listen::{canonical, datagrams, listen};
pub use metrics::ServerMetrics;
pub use protocols::{GrpcServerConfig, Http2ServerConfig};
pub use reply::ReplyBody;
#[cfg(feature = "all")]
pub use running::{ServeError, Server};
pub use tls::TlsSource;

/// A whole answer.
pub type Reply = Response<ReplyBody>;

/// Who has sent a request: an extension of it.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub SocketAddr);

/// Answers the requests of a server.
pub trait Answer: Send + Sync + 'static {
    /// The name of the route that a path belongs to, for metrics: `api_v1_metrics_write`, or `other`.
    fn route(&self, path: &str) -> &'static str;

    /// The answer to a request. Dropped if the client goes away.
    fn answer(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply>;
}
