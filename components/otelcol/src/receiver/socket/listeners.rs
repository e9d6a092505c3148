//! TCP, TLS and Unix socket listeners, and the read buffer of a connection.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, StateCharge};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use net::BoxedStream;
use net::server::{Acceptor, AdmittedStream, TlsSource, Traffic, canonical};
use net::unix::{UnixListener, remove_stale_socket};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;

use super::Pipeline;
use crate::server::{ServerTls, tls_config};

/// The maximum number of concurrent TCP connections, as in `net::server`.
const MAX_CONNECTIONS: usize = 16_384;
/// The maximum number of concurrent Unix socket connections, which the shared descriptor budget omits.
const MAX_UNIX_CONNECTIONS: usize = 256;
/// The delay after a Unix socket fails to accept a connection.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of bytes that are read at a time from a busy connection.
const READ_BYTES: usize = 64 << 10;
/// The free buffer space of a waiting connection, and the size up to which an incomplete message does not
/// count against the shared limit.
const SMALL_BYTES: usize = 8 << 10;

/// An accepted connection, after its TLS handshake.
pub struct Connection {
    /// The decrypted stream.
    pub stream: BoxedStream,
    /// The addresses of the peer and of this host. A Unix socket has none.
    pub addresses: Option<[SocketAddr; 2]>,
}

/// Reads a connection until it closes.
type Serve = Arc<dyn Fn(Connection) -> BoxFuture<'static, ()> + Send + Sync>;

/// The running listeners of a receiver. Dropping them closes their connections.
#[derive(Default)]
pub struct Listeners {
    addresses: Vec<String>,
    tasks: Vec<JoinHandle<()>>,
    socket_files: Vec<PathBuf>,
}

/// Checks that the argument `name` is `HOST:PORT`.
pub fn check_address(name: &str, address: &str) -> Result<(), String> {
    match address.rsplit_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => Ok(()),
        _ => Err(format!("{name} {address:?} must be HOST:PORT, such as \"0.0.0.0:54526\"")),
    }
}

impl Listeners {
    /// Returns the error for an address that cannot be bound.
    pub fn bind_error(address: &str, error: &io::Error) -> BuildError {
        BuildError::new(format!("cannot listen on {address}: {error}; use a free address of this machine"))
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Runs the task that serves `address`.
    pub fn spawn(&mut self, address: String, task: impl Future<Output = ()> + Send + 'static) {
        self.addresses.push(address);
        self.tasks.push(component::spawn(task));
    }

    /// Listens on a TCP address, and returns the bound address.
    pub fn tcp(
        &mut self,
        address: &str,
        tls: Option<&ServerTls>,
        serve: impl Fn(Connection) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Result<SocketAddr, BuildError> {
        let tls = tls.map(tls_config).transpose().map_err(BuildError::new)?;
        let tls = tls.as_ref().map(TlsSource::new).transpose().map_err(BuildError::new)?.map(Arc::new);
        let bind_error = |error: io::Error| Self::bind_error(address, &error);
        let socket = net::server::listen(address).and_then(TcpListener::from_std).map_err(bind_error)?;
        let bound = socket.local_addr().map_err(bind_error)?;
        self.spawn(bound.to_string(), accept_tcp(socket, tls, Arc::new(serve)));
        Ok(bound)
    }

    /// Listens on a Unix socket. A socket file that no process listens on is replaced.
    pub fn unix(
        &mut self,
        path: &str,
        serve: impl Fn(Connection) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Result<(), BuildError> {
        let _ = remove_stale_socket(Path::new(path)); // Binding reports a failure.
        let socket = UnixListener::bind(path).map_err(|error| Self::bind_error(path, &error))?;
        self.socket_files.push(path.into());
        self.spawn(path.to_owned(), accept_unix(socket, Arc::new(serve)));
        Ok(())
    }

    /// Stops all listeners, and waits until their addresses are released.
    pub async fn stop(&mut self) {
        for task in std::mem::take(&mut self.tasks) {
            task.abort();
            let _ = task.await; // The task was aborted.
        }
        for path in self.socket_files.drain(..) {
            let _ = std::fs::remove_file(path); // The next listener replaces a leftover file.
        }
        self.addresses.clear();
    }
}

impl Drop for Listeners {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

async fn accept_tcp(socket: TcpListener, tls: Option<Arc<TlsSource>>, serve: Serve) {
    let mut connections = JoinSet::new();
    let mut acceptor = Acceptor::new(socket, Traffic::Stream);
    let max_connections = (memory::budget().share(4) / (2 * SMALL_BYTES)).clamp(1, MAX_CONNECTIONS);
    loop {
        let (stream, peer) = acceptor.accept(max_connections).await;
        while connections.try_join_next().is_some() {}
        connections.spawn(component::supervised(serve_tcp(stream, peer, tls.clone(), serve.clone())));
    }
}

async fn serve_tcp(stream: AdmittedStream, peer: SocketAddr, tls: Option<Arc<TlsSource>>, serve: Serve) {
    let addresses = stream.local_address().map(|local| [canonical(peer), canonical(local)]);
    let Some(tls) = tls else { return serve(Connection { stream: Box::new(stream), addresses }).await };
    let (config, reload_error) = tls.current();
    if let Some(error) = reload_error {
        tracing::warn!(%error, "failed to reload the TLS configuration; keeping the previous one");
    }
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await {
        Ok(Ok(stream)) => serve(Connection { stream: Box::new(stream), addresses }).await,
        Ok(Err(error)) => tracing::debug!(%peer, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(%peer, "TLS handshake timed out"),
    }
}

async fn accept_unix(socket: UnixListener, serve: Serve) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= MAX_UNIX_CONNECTIONS {
            connections.join_next().await;
        }
        match socket.accept().await {
            Ok((stream, _)) => {
                let connection = Connection { stream: Box::new(stream), addresses: None };
                connections.spawn(component::supervised(serve(connection)));
            }
            Err(_) => tokio::time::sleep(ACCEPT_RETRY).await,
        }
    }
}

/// The received bytes of a connection that are not processed yet.
pub struct ReadBuffer {
    /// The bytes.
    pub bytes: Vec<u8>,
    charge: StateCharge,
}

impl ReadBuffer {
    /// Creates an empty buffer.
    pub fn new(pipeline: &Pipeline) -> Self {
        Self { bytes: Vec::new(), charge: pipeline.incomplete_messages.charge(0) }
    }

    /// Waits for more bytes. Returns `false` if the connection is closed.
    pub async fn fill(&mut self, stream: &mut BoxedStream) -> bool {
        self.bytes.reserve(SMALL_BYTES);
        if !matches!(stream.read_buf(&mut self.bytes).await, Ok(1..)) {
            return false;
        }
        // Allocate a large buffer only when more data is likely to be ready.
        if self.bytes.len() == self.bytes.capacity() {
            self.bytes.reserve(READ_BYTES);
            return !matches!(stream.read_buf(&mut self.bytes).now_or_never(), Some(Ok(0) | Err(_)));
        }
        true
    }

    /// Removes the first `length` bytes. Returns `false` if the rest, together with `held` bytes that the
    /// caller buffers, exceeds the limit that all connections share.
    pub fn consume(&mut self, length: usize, held: usize, pipeline: &Pipeline) -> bool {
        if length > 0 {
            self.bytes = self.bytes[length..].to_vec(); // This also frees the unused capacity.
        }
        self.charge.resize(0);
        if self.bytes.len() + held <= SMALL_BYTES {
            return true;
        }
        let size = self.bytes.capacity() + held;
        let fits = pipeline.incomplete_messages.fits(size);
        if fits {
            self.charge.resize(size);
        }
        fits
    }
}
