//! Accepts connections and manages their lifecycle: handshake, requests and shutdown.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::ArcSwap;
use http::Request;
use hyper::body::{Body as _, Incoming};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;

use super::admission::{Acceptor, AdmittedStream, Usage};
use super::config::HttpServerConfig;
use super::listen::canonical;
use super::metrics::{AbortReason, ServerMetrics, method_label};
use super::protocols::Http2ServerConfig;
use super::repoll::Repolling;
use super::running::Phase;
use super::socket::NO_ADDRESS;
use super::timeout_stream::{Activity, TimeoutStream, Timeouts};
use super::tls::TlsSource;
use super::unread::{MAX_DISCARDED_BYTES, UnreadBody};
use super::{Handler, Peer, Reply, RequestBody};
use crate::error::ConfigError;
use crate::executor::Executor;

/// The number of concurrent connections if no limit is configured, far more than the clients of a large site
/// need. The descriptor limit can lower it; see [`Acceptor`].
const MAX_CONNECTIONS: usize = 16_384;
/// The maximum number of connections that are being sent a 503 at once. Further ones are closed without a
/// response.
const MAX_REJECTING: usize = 64;
/// How long a connection above the limit waits for another to end. A client that replaces a connection can
/// arrive before the server has noticed the end of the previous one.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of connections that wait for that. Further ones are rejected immediately.
const MAX_WAITING: usize = 64;
/// How long a rejected client has to finish its request and read the 503 response.
const REJECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a request head in bytes, which is also hyper's buffer limit per connection.
const MAX_HEAD: usize = 64 << 10;

/// The response to connections above the limit. Clients that push data retry after it.
const TOO_MANY_CONNECTIONS: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: text/plain; charset=utf-8\r\nretry-after: 1\r\nconnection: close\r\ncontent-length: 34\r\n\r\ntoo many connections; retry later\n";

/// The settings that can change while the server runs.
pub(super) struct Settings {
    timeouts: Timeouts,
    tls: Option<Arc<TlsSource>>,
    http2: Http2ServerConfig,
    max_age: Duration,
    /// Enforces `conn_limit`, above which new connections are rejected.
    permits: Arc<Semaphore>,
    /// The number of connections above which idle ones are closed.
    capacity: usize,
}

impl Settings {
    pub fn new(config: &HttpServerConfig) -> Result<Self, ConfigError> {
        let timeouts = Timeouts {
            read: config.server_read_timeout,
            write: config.server_write_timeout,
            idle: config.server_idle_timeout,
        };
        let tls = config.tls.as_ref().map(TlsSource::new).transpose()?.map(Arc::new);
        let (limit, capacity) = match config.conn_limit {
            0 => (Semaphore::MAX_PERMITS, MAX_CONNECTIONS),
            limit => (limit.min(Semaphore::MAX_PERMITS), usize::MAX),
        };
        let (http2, max_age) = (config.http2.clone(), config.max_connection_age);
        Ok(Self { timeouts, tls, http2, max_age, permits: Arc::new(Semaphore::new(limit)), capacity })
    }
}

/// Bounds the connections above `conn_limit`.
struct Overflow {
    waiting: Semaphore,
    rejecting: Semaphore,
}

/// The state of the accept task.
pub(super) struct AcceptLoop {
    pub handler: Arc<dyn Handler>,
    pub metrics: ServerMetrics,
    pub settings: Arc<ArcSwap<Settings>>,
    pub phases: watch::Receiver<Phase>,
    /// Signals that the listening socket has been closed.
    pub release: oneshot::Sender<()>,
}

impl AcceptLoop {
    /// Accepts connections until the server closes, then waits for them to finish.
    pub async fn run(mut self, mut socket: Acceptor) {
        let mut connections = JoinSet::new();
        let overflow = Arc::new(Overflow {
            waiting: Semaphore::new(MAX_WAITING),
            rejecting: Semaphore::new(MAX_REJECTING),
        });
        let grace_period = loop {
            let capacity = self.settings.load().capacity;
            let (stream, peer_address) = tokio::select! {
                grace_period = wait_for_close(&mut self.phases) => break grace_period,
                Some(_) = connections.join_next(), if !connections.is_empty() => continue,
                accepted = socket.accept(capacity) => accepted,
            };

            let connection = Connection {
                peer_address: canonical(peer_address),
                handler: self.handler.clone(),
                metrics: self.metrics.clone(),
                settings: self.settings.load_full(),
                phases: self.phases.clone(),
                usage: stream.usage(),
            };
            connections.spawn(attribution::inherit(connection.run(stream, overflow.clone())));
        };
        drop(socket);
        let _ = self.release.send(()); // the receiver may have been dropped
        // Connections that are still open after the timeout are aborted when the set is dropped.
        let _ = timeout(grace_period, async { while connections.join_next().await.is_some() {} }).await;
    }
}

/// Waits until the server closes and returns the grace period. A dropped server has none.
async fn wait_for_close(phases: &mut watch::Receiver<Phase>) -> Duration {
    match phases.wait_for(|phase| matches!(phase, Phase::Closing(_))).await.map(|phase| *phase) {
        Ok(Phase::Closing(grace_period)) => grace_period,
        _ => Duration::ZERO,
    }
}

/// Sends a 503 response and drains some input, because closing with unread data would reset the connection
/// and discard the response.
async fn reject_connection(mut stream: AdmittedStream) {
    let exchange = async {
        stream.write_all(TOO_MANY_CONNECTIONS).await?;
        stream.shutdown().await?;

        let mut request = (&mut stream).take(MAX_DISCARDED_BYTES);
        tokio::io::copy(&mut request, &mut tokio::io::sink()).await
    };
    let _ = timeout(REJECT_TIMEOUT, exchange).await; // best effort
}

/// One connection.
struct Connection {
    peer_address: SocketAddr,
    handler: Arc<dyn Handler>,
    metrics: ServerMetrics,
    settings: Arc<Settings>,
    phases: watch::Receiver<Phase>,
    usage: Arc<Usage>,
}

impl Connection {
    /// Serves the connection, or rejects it if the server stays at its limit.
    async fn run(self, stream: AdmittedStream, overflow: Arc<Overflow>) {
        let Some(_permit) = self.acquire_permit(&overflow).await else {
            self.metrics.aborted(AbortReason::Limit);
            if self.settings.tls.is_none()
                && let Ok(_rejecting) = overflow.rejecting.try_acquire()
            {
                reject_connection(stream).await;
            }
            return;
        };

        let usage = self.usage.clone();
        let metrics = self.metrics.clone();
        self.serve(stream).await;
        if usage.is_evicted() {
            metrics.aborted(AbortReason::Limit);
        }
    }

    async fn acquire_permit(&self, overflow: &Overflow) -> Option<OwnedSemaphorePermit> {
        let permits = &self.settings.permits;
        if let Ok(permit) = permits.clone().try_acquire_owned() {
            return Some(permit);
        }

        let _waiting = overflow.waiting.try_acquire().ok()?;
        timeout(PERMIT_TIMEOUT, permits.clone().acquire_owned()).await.ok()?.ok()
    }

    async fn serve(mut self, stream: AdmittedStream) {
        let _connection_gauge = self.metrics.track_connection();
        let Some(tls) = self.settings.tls.clone() else { return self.serve_requests(stream).await };
        let (config, reload_error) = tls.current();
        if let Some(error) = reload_error {
            tracing::warn!(%error, "failed to reload TLS files; keeping the previous configuration");
        }
        let handshake = timeout(self.settings.timeouts.read, TlsAcceptor::from(config).accept(stream));
        let outcome = tokio::select! {
            outcome = handshake => outcome,
            _ = wait_for_close(&mut self.phases) => return,
        };
        match outcome {
            Ok(Ok(stream)) => self.serve_requests(stream).await,
            Ok(Err(_)) if self.usage.is_evicted() => {}
            Ok(Err(error)) => {
                self.metrics.aborted(AbortReason::Tls);
                tracing::debug!(from = %self.peer_address, %error, "TLS handshake failed");
            }
            Err(_) => self.metrics.aborted(AbortReason::Timeout),
        }
    }

    async fn serve_requests<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(self, stream: S) {
        let Self { peer_address, handler, metrics, settings, mut phases, usage } = self;
        let initial_phase = *phases.borrow_and_update();
        let activity = Arc::new(Activity::default());
        let io = TokioIo::new(TimeoutStream::new(stream, settings.timeouts, activity.clone()));
        let read_timeout = settings.timeouts.read;
        let service_metrics = metrics.clone();
        let service_activity = activity.clone();
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            if peer_address != NO_ADDRESS {
                request.extensions_mut().insert(Peer(peer_address));
            }
            let request_guards = (service_activity.begin(), usage.begin_request());
            let handler = handler.clone();
            let metrics = service_metrics.clone();
            async move {
                let reply = respond(handler, &metrics, request, read_timeout).await;
                drop(request_guards);
                Ok::<_, Infallible>(reply)
            }
        });
        let builder = builder(&settings.http2);
        let connection = builder.serve_connection(io, service);
        tokio::pin!(connection);
        let finished = tokio::select! {
            outcome = Repolling::new(connection.as_mut()) => Some(outcome),
            _ = phases.wait_for(|phase| *phase != initial_phase) => None,
            () = tokio::time::sleep(settings.max_age), if !settings.max_age.is_zero() => None,
        };
        let outcome = match finished {
            Some(outcome) => outcome,
            None => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if activity.is_request_overdue() || outcome.as_ref().is_err_and(|error| is_timeout(&**error)) {
            metrics.aborted(AbortReason::Timeout);
        }
        if let Err(error) = outcome {
            tracing::debug!(%peer_address, %error, "connection ended");
        }
    }
}

fn builder(http2: &Http2ServerConfig) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(Executor);
    // `TimeoutStream` enforces the connection's timeouts instead.
    builder.http1().header_read_timeout(None).max_buf_size(MAX_HEAD);
    builder.http2().max_header_list_size(MAX_HEAD as u32);
    http2.apply(builder.http2());
    builder
}

/// Handles one request and records its metrics.
async fn respond(
    handler: Arc<dyn Handler>,
    metrics: &ServerMetrics,
    request: Request<Incoming>,
    read_timeout: Duration,
) -> Reply {
    let method = method_label(request.method());
    let route = handler.route(request.uri().path());
    let _inflight_gauge = metrics.inflight(method, route);
    let started = Instant::now();
    let bytes_read = Arc::new(AtomicU64::new(0));

    let deadline = started + read_timeout;
    let (request, unread) = UnreadBody::track(request);
    let reply =
        handler.handle(request.map(|body| RequestBody::new(body, deadline, bytes_read.clone()))).await;
    unread.discard(deadline).await;

    let bytes_sent = reply.body().size_hint().exact().unwrap_or(0);
    metrics.record_request(
        method,
        route,
        reply.status(),
        started.elapsed(),
        (bytes_read.load(Relaxed), bytes_sent),
    );
    reply
}

fn is_timeout(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if error
            .downcast_ref::<std::io::Error>()
            .is_some_and(|error| error.kind() == std::io::ErrorKind::TimedOut)
        {
            return true;
        }
        cause = error.source();
    }
    false
}
