//! Starts, reconfigures and stops a server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::accept::{AcceptLoop, Settings};
use super::socket::Socket;
use super::{Acceptor, Handler, HttpServerConfig, ServerMetrics, Traffic, listen};
use crate::error::ConfigError;

/// An error from starting or reconfiguring a server.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// An argument is unusable.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The address cannot be bound.
    #[error(
        "cannot listen on {address}: {source}; stop the process that uses this address, or configure a \
         free local address"
    )]
    Listen {
        /// The configured address.
        address: String,
        /// The operating system's error.
        source: std::io::Error,
    },
}

/// A running server. Dropping it without [`Server::shutdown`] aborts its connections.
pub struct Server {
    config: HttpServerConfig,
    address: SocketAddr,
    settings: Arc<ArcSwap<Settings>>,
    metrics: ServerMetrics,
    phase: watch::Sender<Phase>,
    accept_loop: JoinHandle<()>,
    /// Completes when the address has been released.
    released: Option<oneshot::Receiver<()>>,
}

/// The server state that connections watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The server is open. The number increases with each settings change, and older connections close when
    /// they become idle.
    Open(u64),
    /// The server is closing, and requests in progress have this long to finish.
    Closing(Duration),
}

impl Server {
    /// Starts listening. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Returns a [`ServeError`] if the address is in use or not local, or the TLS material is unusable.
    pub fn start(
        config: &HttpServerConfig,
        metrics: ServerMetrics,
        handler: Arc<dyn Handler>,
    ) -> Result<Self, ServeError> {
        let settings = Settings::new(config)?;
        let listen_error = |source| ServeError::Listen { address: config.address(), source };
        let socket = match config.unix_path() {
            Some(path) => Socket::bind_unix(path),
            None => listen(&config.address()).and_then(TcpListener::from_std).map(Socket::Tcp),
        };
        let socket = socket.map_err(listen_error)?;
        let address = socket.local_addr().map_err(listen_error)?;
        let settings = Arc::new(ArcSwap::from_pointee(settings));
        let (phase, phases) = watch::channel(Phase::Open(0));
        metrics.limit(config.conn_limit);
        let (release, released) = oneshot::channel();
        let accept_loop =
            AcceptLoop { handler, metrics: metrics.clone(), settings: settings.clone(), phases, release };
        let accept_loop =
            attribution::spawn(accept_loop.run(Acceptor::from_socket(socket, Traffic::Requests)));
        let released = Some(released);
        Ok(Self { config: config.clone(), address, settings, metrics, phase, accept_loop, released })
    }

    /// Returns the bound address, which is `0.0.0.0:0` for a Unix socket.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether [`Server::reconfigure`] can apply `config`, which requires that the server is listening on the
    /// same address.
    #[must_use]
    pub fn listens_on(&self, config: &HttpServerConfig) -> bool {
        self.released.is_some() && self.config.address() == config.address()
    }

    /// Applies new arguments on the same address. Open connections close after their current requests, so no
    /// client stays connected that the new arguments would reject.
    ///
    /// # Errors
    /// Returns a [`ServeError`] if the TLS material is unusable. The old arguments then stay in effect.
    pub fn reconfigure(&mut self, config: &HttpServerConfig) -> Result<(), ServeError> {
        if self.config == *config {
            return Ok(());
        }
        self.settings.store(Arc::new(Settings::new(config)?));
        self.metrics.limit(config.conn_limit);
        self.config = config.clone();
        self.phase.send_modify(|phase| {
            if let Phase::Open(generation) = phase {
                *generation += 1;
            }
        });
        Ok(())
    }

    /// Stops accepting connections and returns once the address is released. Requests in progress have
    /// `grace_period` to finish, and [`Server::shutdown`] waits for them.
    pub async fn close(&mut self, grace_period: Duration) {
        self.phase.send_replace(Phase::Closing(grace_period));
        if let Some(released) = self.released.take() {
            let _ = released.await; // a dropped sender also means that the socket is closed
        }
    }

    /// Stops accepting connections, waits for requests in progress, and aborts those that exceed
    /// `grace_period`.
    pub async fn shutdown(mut self, grace_period: Duration) {
        self.phase.send_replace(Phase::Closing(grace_period));
        let _ = (&mut self.accept_loop).await; // a panic in the task has already been reported
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accept_loop.abort();
    }
}
