//! A relay that adds TLS, and optionally the slow link, to a mock server.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use testkit::link::{LATENCY, SlowLink};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;

use crate::sources::certificate;

const CHUNK_BYTES: usize = 64 << 10;

/// A relay that stops when it is dropped.
pub(super) struct TlsRelay {
    pub address: SocketAddr,
    route: Arc<Route>,
    task: JoinHandle<()>,
}

/// What the connections of a relay share.
struct Route {
    acceptor: TlsAcceptor,
    server: SocketAddr,
    slow_link: OnceLock<SlowLink>,
}

impl TlsRelay {
    pub fn start(runtime: &Handle, server: SocketAddr) -> io::Result<Self> {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let address = listener.local_addr()?;

        let route =
            Arc::new(Route { acceptor: certificate::acceptor()?, server, slow_link: OnceLock::new() });
        let task = runtime.spawn(route.clone().accept(listener));
        Ok(Self { address, route, task })
    }

    /// Delays all further data by the slow link, also on open connections.
    pub fn slow_down(&self) {
        self.route.slow_link.get_or_init(SlowLink::default);
    }
}

impl Drop for TlsRelay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Route {
    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            connections.spawn(self.clone().relay(client));
        }
    }

    /// Relays a connection until either side closes it.
    async fn relay(self: Arc<Self>, client: TcpStream) -> io::Result<()> {
        let (requests, to_client) = tokio::io::split(self.acceptor.accept(client).await?);
        let (responses, to_server) = TcpStream::connect(self.server).await?.into_split();

        // Requests get the whole latency, because a response has many chunks, which would each add to it.
        tokio::select! {
            result = self.copy(requests, to_server, LATENCY) => result,
            result = self.copy(responses, to_client, Duration::ZERO) => result,
        }
    }

    async fn copy(
        &self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        latency: Duration,
    ) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK_BYTES];

        while let length @ 1.. = from.read(&mut chunk).await? {
            if let Some(link) = self.slow_link.get() {
                tokio::time::sleep(latency).await;
                link.transmit(length).await;
            }

            to.write_all(&chunk[..length]).await?;
            to.flush().await?;
        }
        Ok(())
    }
}
