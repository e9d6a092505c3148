//! TCP, TLS and Unix socket listeners.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use component::BuildError;
use futures_util::future::BoxFuture;
use net::BoxedStream;
use net::server::{Acceptor, AdmittedStream, TlsSource, Traffic, canonical};
use net::unix::{UnixListener, remove_stale_socket};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;

use super::connection::{Connection, SMALL_BYTES};
use crate::server::{ServerTls, tls_config};

/// The maximum number of concurrent TCP connections, as in `net::server`.
const MAX_CONNECTIONS: usize = 16_384;
/// The maximum number of concurrent Unix socket connections, which the shared descriptor budget omits.
const MAX_UNIX_CONNECTIONS: usize = 256;
/// The delay after a Unix socket fails to accept a connection.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connections may take to forward what they have read, before they are aborted. Only a connection
/// that waits to acknowledge its data needs more than an instant.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads a stream until it closes. The second argument is [`Connection::addresses`].
type Serve = Arc<dyn Fn(BoxedStream, Option<[SocketAddr; 2]>) -> BoxFuture<'static, ()> + Send + Sync>;

/// The running listeners of a receiver. Dropping them closes their connections.
#[derive(Default)]
pub struct Listeners {
    addresses: Vec<String>,
    tasks: Vec<JoinHandle<()>>,
    socket_files: Vec<PathBuf>,
    /// Each connection holds a receiver.
    is_stopping: watch::Sender<bool>,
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
        let message = format!("cannot listen on {address}: {error}; use a free address of this machine");

        net::classify(error).error(message).into()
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
        let tls = tls.as_ref().map(TlsSource::new).transpose().map_err(net::classified)?.map(Arc::new);
        let bind_error = |error: io::Error| Self::bind_error(address, &error);
        let socket = net::server::listen(address).and_then(TcpListener::from_std).map_err(bind_error)?;
        let bound = socket.local_addr().map_err(bind_error)?;
        self.spawn(bound.to_string(), accept_tcp(socket, tls, self.with_stop_signal(serve)));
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
        self.spawn(path.to_owned(), accept_unix(socket, self.with_stop_signal(serve)));
        Ok(())
    }

    fn with_stop_signal(
        &self,
        serve: impl Fn(Connection) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Serve {
        let is_stopping = self.is_stopping.clone();
        Arc::new(move |stream, addresses| {
            serve(Connection { stream, addresses, is_stopping: is_stopping.subscribe() })
        })
    }

    /// Lets the connections forward what they have read, stops all listeners, and waits until their addresses
    /// are released.
    pub async fn stop(&mut self) {
        let is_stopping = std::mem::take(&mut self.is_stopping);
        is_stopping.send_replace(true);
        let _ = tokio::time::timeout(STOP_TIMEOUT, is_stopping.closed()).await; // The rest is aborted.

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
    let Some(tls) = tls else { return serve(Box::new(stream), addresses).await };
    let (config, reload_error) = tls.current();
    if let Some(error) = reload_error {
        tracing::warn!(%error, "failed to reload the TLS configuration; keeping the previous one");
    }
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await {
        Ok(Ok(stream)) => serve(Box::new(stream), addresses).await,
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
                connections.spawn(component::supervised(serve(Box::new(stream), None)));
            }
            Err(_) => tokio::time::sleep(ACCEPT_RETRY).await,
        }
    }
}
