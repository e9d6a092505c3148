//! Serves HTTP/1.1 and HTTP/2 (with prior knowledge) on one port. The number of connections is bounded, and
//! none can delay another.

pub(crate) mod connection_limit;
mod filter;
pub mod gate;
mod page_data;
pub(crate) mod request_tracing;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse as _;
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use net::MutualTls;
use net::server::{TrackedBody, UnreadBody, canonical};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use tower::ServiceExt as _;

use crate::access::{AccessControl, ClientSocket, Connection, Policy};
use crate::api::errors;
use crate::listener::connection_limit::{ConnectionLimiter, ConnectionPermit, GuardedBody, RequestKind};
use crate::membership::Clustering;

/// The timeout for the TLS handshake, and separately for the request headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the rest of a request body may delay the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS connection. No HTTP request starts with it.
const TLS_HANDSHAKE: u8 = 0x16;
/// The time and bytes spent draining a connection after a failed handshake. Closing with unread data would
/// discard the alert before the client reads it.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
const LINGER_BYTES: u64 = 64 << 10;
/// Streams in one HTTP/2 connection: a peer needs two.
const MAX_STREAMS: u32 = 64;
/// The delay after a failed accept, usually caused by a lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum interval between log messages about failed accepts.
const ACCEPT_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Binds the address synchronously, before anything else starts.
///
/// # Errors
/// The address is in use or not local. The message names the flag.
pub fn bind(address: &str) -> Result<std::net::TcpListener> {
    net::server::listen(address).with_context(|| {
        format!("failed to listen on {address}; set another HOST:PORT with --server.http.listen-addr")
    })
}

/// Serves connections until it is stopped.
pub struct Listener {
    router: Router,
    cluster: Option<cluster::Cluster>,
    tls: Option<Arc<MutualTls>>,
    limiter: ConnectionLimiter,
    policy: Arc<Policy>,
}

impl Listener {
    /// A listener for these routes and, if clustering is on, the cluster's streams.
    pub fn new(
        router: Router,
        clustering: Option<Clustering>,
        limiter: ConnectionLimiter,
        access: AccessControl,
        controller: runtime::Controller,
    ) -> Arc<Self> {
        let (cluster, tls) =
            clustering.map_or((None, None), |clustering| (Some(clustering.cluster), clustering.tls));
        let policy = Arc::new(Policy { access, controller, cluster: cluster.clone() });
        Arc::new(Self { router, cluster, tls, limiter, policy })
    }

    /// Accepts connections until `stop` becomes true. Must run on the control runtime.
    ///
    /// # Errors
    /// The socket cannot be registered with the runtime.
    pub async fn serve(
        self: Arc<Self>,
        socket: std::net::TcpListener,
        mut stop: watch::Receiver<bool>,
    ) -> Result<()> {
        let socket = TcpListener::from_std(socket)?;
        let mut last_logged: Option<Instant> = None;
        loop {
            let accepted = tokio::select! {
                accepted = socket.accept() => accepted,
                () = wait_for_stop(&mut stop) => return Ok(()),
            };
            match accepted {
                Ok((stream, from)) => {
                    let from = canonical(from);
                    match self.limiter.acquire() {
                        Some(permit) => {
                            tokio::spawn(self.clone().serve_until_evicted(
                                stream,
                                from,
                                permit,
                                stop.clone(),
                            ));
                            // Lets an evicted connection close before the next descriptor is taken.
                            tokio::task::yield_now().await;
                        }
                        // The connection is closed, and another may reuse its address.
                        None => self.policy.access.internal_connections.unregister(from),
                    }
                }
                Err(error) => {
                    if last_logged.is_none_or(|last_logged| last_logged.elapsed() >= ACCEPT_LOG_INTERVAL) {
                        last_logged = Some(Instant::now());
                        tracing::warn!(%error, "failed to accept a connection");
                    }
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    /// Serves a connection until it ends or is evicted.
    async fn serve_until_evicted(
        self: Arc<Self>,
        stream: TcpStream,
        from: SocketAddr,
        permit: Arc<ConnectionPermit>,
        stop: watch::Receiver<bool>,
    ) {
        let internal_connections = self.policy.access.internal_connections.clone();
        tokio::select! {
            () = self.serve_connection(stream, from, &permit, stop) => {}
            () = permit.evicted() => tracing::debug!(%from, "connection evicted at the connection limit"),
        }
        internal_connections.unregister(from);
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: TcpStream,
        from: SocketAddr,
        permit: &Arc<ConnectionPermit>,
        mut stop: watch::Receiver<bool>,
    ) {
        let _ = stream.set_nodelay(true); // a failure only adds latency
        let socket = ClientSocket::identify(&stream, from);
        let negotiation = tokio::time::timeout(HEADER_TIMEOUT, self.negotiate(stream, from));
        let negotiated = tokio::select! {
            negotiated = negotiation => negotiated,
            () = wait_for_stop(&mut stop) => return,
        };
        match negotiated {
            Ok(Negotiated::Plain(stream)) => {
                let connection =
                    Connection { socket, channel: cluster::Channel::Plain, meets_tls_policy: false };
                self.serve_requests(stream, connection, permit, stop).await;
            }
            Ok(Negotiated::Tls(stream, uses_cluster_tls)) => {
                // With the cluster's TLS configuration, a client certificate was verified against its CA.
                let is_verified = uses_cluster_tls && stream.get_ref().1.peer_certificates().is_some();
                let channel =
                    if is_verified { cluster::Channel::Verified } else { cluster::Channel::Encrypted };
                let connection =
                    Connection { socket, channel, meets_tls_policy: is_verified || !uses_cluster_tls };
                self.serve_requests(*stream, connection, permit, stop).await;
            }
            // A silent client must not hold a connection slot.
            Ok(Negotiated::Closed) | Err(_) => {}
        }
    }

    /// Detects the protocol from the first byte, and performs the handshake if it is TLS.
    async fn negotiate(&self, stream: TcpStream, from: SocketAddr) -> Negotiated {
        let mut byte = [0];
        if !matches!(stream.peek(&mut byte).await, Ok(1)) {
            return Negotiated::Closed;
        }
        if byte[0] != TLS_HANDSHAKE {
            return Negotiated::Plain(stream);
        }
        let Some((hello, config, uses_cluster_tls)) = self.read_client_hello(stream, from).await else {
            return Negotiated::Closed;
        };
        match hello.into_stream(config).into_fallible().await {
            Ok(stream) => Negotiated::Tls(Box::new(stream), uses_cluster_tls),
            Err((error, stream)) => {
                // Other failures usually come from tools that do not trust the cluster's CA. A peer logs its
                // own errors.
                let cause = error.get_ref().and_then(|error| error.downcast_ref());
                if let Some(rustls::Error::InvalidCertificate(problem)) = cause {
                    self.reject_tls(from, &format!("its certificate was rejected: {problem}"));
                }
                tracing::debug!(%from, %error, "TLS handshake failed");
                linger(stream).await;
                Negotiated::Closed
            }
        }
    }

    /// Reads the ClientHello and selects the TLS configuration: the cluster's for peers, which offer only
    /// HTTP/2, and that of the `http` block for other clients.
    async fn read_client_hello(
        &self,
        stream: TcpStream,
        from: SocketAddr,
    ) -> Option<(StartHandshake<TcpStream>, Arc<rustls::ServerConfig>, bool)> {
        let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await;
        let hello = hello.inspect_err(|error| tracing::debug!(%from, %error, "TLS handshake failed")).ok()?;
        let is_peer = hello.client_hello().alpn().is_some_and(|names| names.eq([b"h2"]));
        let block_config = self.policy.access.gate.tls().filter(|_| !is_peer || self.tls.is_none());
        let uses_cluster_tls = block_config.is_none();
        let config = block_config.or_else(|| Some(self.tls.as_ref()?.server()));
        if config.is_none() {
            self.reject_tls(from, "it uses TLS, but this node does not have --cluster.enable-tls");
        }
        Some((hello, config?, uses_cluster_tls))
    }

    fn reject_tls(&self, from: SocketAddr, cause: &str) {
        if let Some(cluster) = &self.cluster {
            cluster.reject_tls(from, cause);
        }
    }

    /// Serves requests until the connection ends.
    async fn serve_requests<S>(
        self: Arc<Self>,
        stream: S,
        connection: Connection,
        permit: &Arc<ConnectionPermit>,
        mut stop: watch::Receiver<bool>,
    ) where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let from = connection.socket.address;
        let permit = permit.clone();
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            let this = self.clone();
            let permit = permit.clone();
            request.extensions_mut().insert(from);
            request.extensions_mut().insert(connection.channel);
            async move { Ok::<_, std::convert::Infallible>(this.handle(request, connection, &permit).await) }
        });
        let builder = builder();
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        tokio::pin!(connection);
        let ended = tokio::select! {
            outcome = connection.as_mut() => Some(outcome),
            () = wait_for_stop(&mut stop) => None,
        };
        let outcome = match ended {
            Some(outcome) => outcome,
            None => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = outcome {
            tracing::debug!(%from, %error, "connection ended");
        }
    }

    async fn handle(
        &self,
        request: Request<Incoming>,
        connection: Connection,
        permit: &Arc<ConnectionPermit>,
    ) -> Response<Body> {
        if let Some(cluster) =
            self.cluster.as_ref().filter(|_| cluster::is_cluster_path(request.uri().path()))
        {
            let response = cluster.serve(request);
            let request_kind =
                if response.status().is_success() { RequestKind::Stream } else { RequestKind::Response };
            let guard = permit.begin_request(request_kind);
            return response.map(|body| Body::new(GuardedBody::new(Body::new(body), guard)));
        }

        let (request, unread) = UnreadBody::track(request);
        let response = self.route(request, connection, permit).await;
        unread.discard(tokio::time::Instant::now() + DISCARD_TIMEOUT).await;
        response
    }

    /// Handles a request that is not a stream of the cluster.
    async fn route(
        &self,
        mut request: Request<TrackedBody>,
        connection: Connection,
        permit: &Arc<ConnectionPermit>,
    ) -> Response<Body> {
        let evidence = self.policy.inspect(&request, connection);
        match self.policy.admit(&evidence) {
            Ok(caller) => request.extensions_mut().insert(caller),
            Err(denial) if request.uri().path().contains("/api/v1/") => {
                return errors::as_json(denial.into_response()).await;
            }
            Err(denial) => return denial.into_response(),
        };

        let guard = permit.begin_request(RequestKind::Response);
        let Ok(response) = self.router.clone().oneshot(request.map(Body::new)).await;
        response.map(|body| Body::new(GuardedBody::new(self.policy.while_admitted(evidence, body), guard)))
    }
}

/// A connection after its first bytes.
enum Negotiated {
    Plain(TcpStream),
    /// A TLS stream, and whether it uses the cluster's TLS configuration.
    Tls(Box<TlsStream<TcpStream>>, bool),
    /// The connection was closed or rejected.
    Closed,
}

fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .keep_alive_interval(Duration::from_secs(5));
    builder
}

/// Lets a client read why its handshake failed.
async fn linger(mut stream: TcpStream) {
    let _ = stream.shutdown().await; // may be closed already
    let drain = async { tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink()).await };
    let _ = tokio::time::timeout(LINGER_TIMEOUT, drain).await; // best effort
}

/// Waits for the stop signal. A dropped sender counts as one.
async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}
