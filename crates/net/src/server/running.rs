//! A server that runs: its start, changes of its arguments, and its end.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::accept::{Accepting, Settings};
use super::{Acceptor, Answer, HttpServerConfig, ServerMetrics, Traffic, listen};
use crate::error::ConfigError;

/// Why a server could not be started or changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// An argument can't work.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The address can't be listened on.
    #[error(
        "can't listen on {address}: {source}; end what listens there, or configure an address of this machine that is free"
    )]
    Listen {
        /// As it was configured.
        address: String,
        /// What the system says.
        source: std::io::Error,
    },
}

/// A running server. Dropping it without [`Server::shutdown`] breaks off its connections.
pub struct Server {
    config: HttpServerConfig,
    address: SocketAddr,
    settings: Arc<ArcSwap<Settings>>,
    metrics: ServerMetrics,
    phase: watch::Sender<Phase>,
    accepting: JoinHandle<()>,
    /// Told when the address is free.
    released: Option<oneshot::Receiver<()>>,
}

/// What connections are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Go on; the number rises with every change of the settings, and connections that were opened before it
    /// end when they are idle.
    Open(u64),
    /// Finish what was begun within this time.
    Closing(Duration),
}

impl Server {
    /// Listens from now on. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`ServeError`] if the address is taken or not ours, or the TLS material is of no use.
    pub fn start(
        config: &HttpServerConfig,
        metrics: ServerMetrics,
        answer: Arc<dyn Answer>,
    ) -> Result<Self, ServeError> {
        let settings = Settings::new(config)?;
        let refused = |source| ServeError::Listen { address: config.address(), source };
        let socket = listen(&config.address()).and_then(TcpListener::from_std).map_err(refused)?;
        let address = socket.local_addr().map_err(refused)?;
        let settings = Arc::new(ArcSwap::from_pointee(settings));
        let (phase, phases) = watch::channel(Phase::Open(0));
        metrics.limit(config.conn_limit);
        let (release, released) = oneshot::channel();
        let accepting =
            Accepting { answer, metrics: metrics.clone(), settings: settings.clone(), phases, release };
        let accepting = tokio::spawn(accepting.run(Acceptor::new(socket, Traffic::Requests)));
        let released = Some(released);
        Ok(Self { config: config.clone(), address, settings, metrics, phase, accepting, released })
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether `config` can be had by [`Server::change`]: it listens, and on the same address.
    #[must_use]
    pub fn listens_as(&self, config: &HttpServerConfig) -> bool {
        self.released.is_some() && self.config.address() == config.address()
    }

    /// Goes on with other arguments on the same address. Connections that are open end when their running
    /// requests are answered, so that nobody stays in whom the new arguments would not let in.
    ///
    /// # Errors
    /// [`ServeError`] if the TLS material is of no use; the old arguments stay then.
    pub fn change(&mut self, config: &HttpServerConfig) -> Result<(), ServeError> {
        if self.config == *config {
            return Ok(());
        }
        self.settings.store(Arc::new(Settings::new(config)?));
        self.metrics.limit(config.conn_limit);
        self.config = config.clone();
        self.phase.send_modify(|phase| {
            if let Phase::Open(number) = phase {
                *number += 1;
            }
        });
        Ok(())
    }

    /// Accepts nothing more, and returns when others can listen there. What runs has the time `within`, for
    /// which [`Server::shutdown`] waits.
    pub async fn close(&mut self, within: Duration) {
        self.phase.send_replace(Phase::Closing(within));
        if let Some(released) = self.released.take() {
            let _ = released.await; // an error says that nobody listens any more either
        }
    }

    /// Accepts nothing more, finishes running requests, and breaks off what still runs at the deadline.
    pub async fn shutdown(mut self, within: Duration) {
        self.phase.send_replace(Phase::Closing(within));
        let _ = (&mut self.accepting).await; // a panic there was reported already
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}
