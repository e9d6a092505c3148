//! The connection layer below streams: HTTP/2, or memory in tests.

use std::net::SocketAddr;

use async_trait::async_trait;

use super::{failure::ConnectError, frame::Pipe};

/// The number of chunks buffered between a frame writer and the connection.
pub(crate) const PIPE_CHUNKS: usize = 4;

/// Opens byte streams to peers.
#[async_trait]
pub(crate) trait Connector: Send + Sync + 'static {
    /// Connects to the cluster endpoint at `addr`.
    ///
    /// # Errors
    /// The most specific cause that can be determined.
    async fn connect(&self, addr: SocketAddr) -> Result<Pipe, ConnectError>;

    /// Returns whether the host accepts a connection to `addr`, which needs no action of the listening process.
    async fn is_listening(&self, addr: SocketAddr) -> bool;
}
