//! The connection pool. It limits the number and age of idle connections, and replaces connections when the
//! TLS files change.

use std::borrow::Cow;
use std::collections::HashMap;
use std::error::Error as StdError;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::uri::{Authority, PathAndQuery};
use http::{HeaderValue, Method, Request, Response, Uri, Version};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::client::ClientOptions;
use crate::client::connect::Connector;
use crate::client::connection::{Http1, ResponseBody, SendError};
use crate::client::http2::{ConnectionUse, Http2, IdlePings, StreamSlot};
use crate::client::round_robin::RoundRobin;
use crate::client::stream::Stream;
use crate::config::ExtraClientOptions;
use crate::error::{Step, StepError};

/// How often the pool removes connections that have timed out or were closed by the server.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The connections of a client.
pub(crate) struct Pool {
    connector: Connector,
    options: ClientOptions,
    idle_connections: Arc<IdleConnections>,
    round_robin: Option<RoundRobin>,
    idle_pings: IdlePings,
}

/// The pool key: whether TLS is used, the host and port, and the preferred address of the host.
type Peer = (bool, Authority, Option<IpAddr>);

/// The connections that are available for reuse.
struct IdleConnections {
    max_idle_per_host: usize,
    idle_timeout: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The generation of the TLS files that the connections were opened with.
    generation: u64,
    /// The idle HTTP/1.1 connections of each peer, with the most recently used last.
    http1: HashMap<Peer, Vec<IdleConnection>>,
    /// The HTTP/2 connections of each peer. The first one with capacity is used, so surplus connections
    /// become idle.
    http2: HashMap<Peer, Vec<SharedConnection>>,
    /// Whether the sweeper task is running.
    is_sweeper_running: bool,
    sweeper: Option<AbortHandle>,
}

struct IdleConnection {
    stream: Stream,
    since: Instant,
}

/// An HTTP/2 connection, which serves many requests to its peer.
struct SharedConnection {
    connection: Http2,
    last_used: Instant,
}

/// The pool entry that a connection is returned to.
pub(crate) struct PoolSlot {
    peer: Peer,
    generation: u64,
    idle_connections: Weak<IdleConnections>,
    /// Whether to close the connection instead, because keep-alive is disabled or too many are open.
    is_surplus: bool,
}

/// A request failed.
pub(crate) struct Failure {
    pub(crate) error: StepError,
    /// Whether a retry is safe because a reused connection was closed and the request was read-only or
    /// unsent.
    pub(crate) is_stale: bool,
    /// Whether a retry is safe because the server did not process the request. The retry may be rejected too.
    pub(crate) is_unprocessed: bool,
}

impl From<StepError> for Failure {
    fn from(error: StepError) -> Self {
        Self { error, is_stale: false, is_unprocessed: false }
    }
}

enum Checkout {
    Http1(Stream),
    Http2(Http2, StreamSlot),
}

impl Pool {
    pub(crate) fn new(connector: Connector, options: ClientOptions) -> Self {
        let (max_idle_per_host, idle_timeout) = (options.max_idle_per_host, options.idle_timeout);
        let idle_connections = IdleConnections { max_idle_per_host, idle_timeout, state: Mutex::default() };
        Self {
            connector,
            options,
            idle_connections: Arc::new(idle_connections),
            round_robin: None,
            idle_pings: IdlePings::Send,
        }
    }

    /// Applies the load balancing and ping settings.
    pub(crate) fn with_extra_options(mut self, extra: &ExtraClientOptions) -> Self {
        self.round_robin = extra.balances_requests.then(RoundRobin::default);
        self.options.liveness = extra.pings.or(self.options.liveness);
        self.idle_pings = if extra.skips_idle_pings { IdlePings::Skip } else { IdlePings::Send };
        self
    }

    /// Sends a request on a pooled or new connection. `uses_tls` is true if the connection to the server or
    /// to a proxy uses TLS.
    pub(crate) async fn send(
        &self,
        mut request: Request<Full<Bytes>>,
        uses_tls: bool,
    ) -> Result<Response<ResponseBody>, Failure> {
        let uri = request.uri();
        let Some(authority) = uri.authority() else {
            return Err(StepError::new(Step::Request, "the URL has no host").into());
        };
        let address = match &self.round_robin {
            Some(round_robin) => round_robin.next_address(&self.connector.0, uri).await,
            None => None,
        };
        let peer = (uri.scheme_str() == Some("https"), authority.clone(), address);
        let generation = self.generation(uses_tls)?;
        let (checkout, connection_use) = match self.idle_connections.take(&peer) {
            Some(checkout) => (checkout, ConnectionUse::Reused),
            None => (self.open(uri, &peer, generation).await?, ConnectionUse::First),
        };
        let is_reused = connection_use == ConnectionUse::Reused;
        let is_read_only =
            matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS | Method::TRACE);
        let to_failure = |SendError { error, is_unsent, is_unprocessed }| {
            let is_stale = is_reused && (is_unsent || is_read_only && is_closed(&error));
            Failure { is_stale, is_unprocessed, error: StepError::from_chain(Step::Exchange, &error) }
        };
        match checkout {
            Checkout::Http1(stream) => {
                prepare_http1(&mut request, stream.is_proxied());
                let mut connection = Http1::new(stream, self.max_buffer()).await.map_err(connect_error)?;
                let response = connection.exchange(request).await.map_err(to_failure)?;
                let is_surplus =
                    !self.options.keep_alive || self.connector.0.open_connections.exceeds_limit();
                let slot = PoolSlot {
                    peer,
                    generation,
                    idle_connections: Arc::downgrade(&self.idle_connections),
                    is_surplus,
                };
                Ok(response.map(|body| ResponseBody::new(body, connection, slot)))
            }
            Checkout::Http2(connection, slot) => {
                prepare_http2(&mut request);
                let response = connection.exchange(request, connection_use).await.map_err(to_failure)?;
                Ok(response.map(|body| ResponseBody::from_http2(body, slot)))
            }
        }
    }

    /// Returns the current generation of the TLS files, checking for changes if `uses_tls` is true.
    /// Connections of older generations close when their requests finish.
    fn generation(&self, uses_tls: bool) -> Result<u64, StepError> {
        if uses_tls {
            let material = self.connector.0.tls.current().map_err(StepError::from_tls_config)?;
            return Ok(self.idle_connections.advance_generation(material.generation));
        }
        Ok(self.idle_connections.state.lock().generation)
    }

    /// Returns the size limit of a response head, which is at least hyper's minimum.
    fn max_buffer(&self) -> usize {
        self.options.max_buffer.max(8 << 10)
    }

    /// Opens a new connection.
    async fn open(&self, uri: &Uri, peer: &Peer, generation: u64) -> Result<Checkout, StepError> {
        let stream = self.connector.connect(uri, peer.2).await?;
        if !stream.is_http2() {
            return Ok(Checkout::Http1(stream));
        }
        let pings = self.options.liveness.unwrap_or(crate::Liveness::HTTP2);
        let new_connection =
            Http2::new(stream, self.max_buffer(), pings, self.idle_pings).await.map_err(connect_error)?;
        let is_pooled = self.options.keep_alive && !self.connector.0.open_connections.exceeds_limit();
        let (connection, slot) = if is_pooled {
            self.idle_connections.add_http2(peer, new_connection, generation)
        } else {
            new_connection.reserve_stream()
        };
        Ok(Checkout::Http2(connection, slot))
    }
}

fn connect_error(error: hyper::Error) -> StepError {
    StepError::from_chain(Step::Connect, &error)
}

impl State {
    /// Reserves a stream slot on an HTTP/2 connection to `peer`, if one has capacity.
    fn reserve_stream(&mut self, peer: &Peer) -> Option<(Http2, StreamSlot)> {
        let available =
            self.http2.get_mut(peer)?.iter_mut().find(|shared| shared.connection.has_capacity())?;
        available.last_used = Instant::now();
        Some(available.connection.clone().reserve_stream())
    }
}

impl IdleConnections {
    /// Takes an available connection to `peer`.
    fn take(&self, peer: &Peer) -> Option<Checkout> {
        loop {
            let mut idle = {
                let mut state = self.state.lock();
                if let Some((connection, slot)) = state.reserve_stream(peer) {
                    return Some(Checkout::Http2(connection, slot));
                }
                state.http1.get_mut(peer)?.pop()?
            };
            if idle.since.elapsed() < self.idle_timeout && idle.stream.is_reusable() {
                return Some(Checkout::Http1(idle.stream));
            }
        }
    }

    /// Drops the connections that use an older generation of the TLS files, and returns the current
    /// generation.
    fn advance_generation(&self, generation: u64) -> u64 {
        let mut state = self.state.lock();
        if state.generation < generation {
            (state.generation, state.http1, state.http2) = (generation, HashMap::new(), HashMap::new());
        }
        state.generation
    }

    /// Adds an HTTP/2 connection to the pool, unless another one has capacity. Returns the connection to use.
    fn add_http2(
        self: &Arc<Self>,
        peer: &Peer,
        new_connection: Http2,
        generation: u64,
    ) -> (Http2, StreamSlot) {
        let mut state = self.state.lock();
        if state.generation != generation {
            return new_connection.reserve_stream();
        }
        if let Some(reserved) = state.reserve_stream(peer) {
            return reserved;
        }
        state
            .http2
            .entry(peer.clone())
            .or_default()
            .push(SharedConnection { connection: new_connection.clone(), last_used: Instant::now() });
        self.ensure_sweeper(&mut state);
        new_connection.reserve_stream()
    }

    fn release(self: &Arc<Self>, peer: Peer, generation: u64, stream: Stream) {
        let mut state = self.state.lock();
        if state.generation != generation || self.max_idle_per_host == 0 {
            return;
        }
        let idle = state.http1.entry(peer).or_default();
        if idle.len() < self.max_idle_per_host {
            idle.push(IdleConnection { stream, since: Instant::now() });
            self.ensure_sweeper(&mut state);
        }
    }

    /// Starts the sweeper task if it is not running.
    fn ensure_sweeper(self: &Arc<Self>, state: &mut State) {
        // A body can be read to its end outside a runtime. A later call then starts the task.
        if state.is_sweeper_running || tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        state.is_sweeper_running = true;
        let idle_connections = Arc::downgrade(self);
        let interval = SWEEP_INTERVAL.min(self.idle_timeout);
        // Disable cooperative scheduling, because no socket appears ready once the task's budget is
        // exhausted.
        let sweeper_task = tokio::spawn(tokio::task::unconstrained(async move {
            loop {
                tokio::time::sleep(interval).await;
                if !idle_connections.upgrade().is_some_and(|idle_connections| idle_connections.sweep()) {
                    return;
                }
            }
        }));
        state.sweeper = Some(sweeper_task.abort_handle());
    }

    /// Removes connections that have timed out or were closed by the server. Returns whether any remain.
    fn sweep(&self) -> bool {
        let mut state = self.state.lock();
        let is_fresh = |since: Instant| since.elapsed() < self.idle_timeout;
        for idle in state.http1.values_mut() {
            idle.retain_mut(|idle| is_fresh(idle.since) && idle.stream.is_reusable());
        }
        state.http1.retain(|_, idle| !idle.is_empty());
        for shared in state.http2.values_mut() {
            shared.retain(|shared| is_fresh(shared.last_used) && !shared.connection.is_closed());
        }
        state.http2.retain(|_, shared| !shared.is_empty());
        state.is_sweeper_running = !(state.http1.is_empty() && state.http2.is_empty());
        state.is_sweeper_running
    }
}

impl Drop for IdleConnections {
    fn drop(&mut self) {
        if let Some(sweeper) = &self.state.get_mut().sweeper {
            sweeper.abort();
        }
    }
}

impl PoolSlot {
    /// Returns an idle connection to the pool, if the pool has capacity.
    pub(crate) fn release(self, stream: Stream) {
        if !self.is_surplus
            && let Some(idle_connections) = self.idle_connections.upgrade()
        {
            idle_connections.release(self.peer, self.generation, stream);
        }
    }
}

/// Prepares a request for HTTP/1.1: sets `Host`, and reduces the URL to its path unless a proxy needs all of
/// it (RFC 9112, 3.2).
pub(crate) fn prepare_http1(request: &mut Request<Full<Bytes>>, is_proxied: bool) {
    let uri = request.uri().clone();
    if !request.headers().contains_key(HOST)
        && let Some(host) = host(&uri)
    {
        request.headers_mut().insert(HOST, host);
    }
    if !is_proxied {
        let path = uri.path_and_query().filter(|path| !path.path().is_empty()).cloned();
        *request.uri_mut() = Uri::from(path.unwrap_or_else(|| PathAndQuery::from_static("/")));
    }
}

/// Prepares a request for HTTP/2, in which `:authority` replaces `Host` (RFC 9113, 8.3.1).
pub(crate) fn prepare_http2(request: &mut Request<Full<Bytes>>) {
    *request.version_mut() = Version::HTTP_2;
    let host_header = request.headers().get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let Some(authority) = host_header else { return };
    let mut parts = request.uri().clone().into_parts();
    parts.authority = Some(authority);
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
        request.headers_mut().remove(HOST);
    }
}

/// Returns the `Host` value for a URL, omitting the default port.
pub(crate) fn host(uri: &Uri) -> Option<HeaderValue> {
    let host = without_zone(uri.host()?);
    let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    match uri.port_u16().filter(|port| *port != default_port) {
        Some(port) => HeaderValue::try_from(format!("{host}:{port}")).ok(),
        None => HeaderValue::from_str(&host).ok(),
    }
}

/// Strips the zone from an IPv6 address, because it is only meaningful locally (RFC 6874, 4).
fn without_zone(host: &str) -> Cow<'_, str> {
    match host.split_once('%') {
        Some((address, _)) => format!("{address}]").into(),
        None => host.into(),
    }
}

/// Whether the connection closed before the response. This happens when a server closes an idle connection
/// while a request is in transit.
fn is_closed(error: &hyper::Error) -> bool {
    let mut next: Option<&(dyn StdError + 'static)> = Some(error);
    while let Some(cause) = next {
        let is_truncated = cause
            .downcast_ref::<hyper::Error>()
            .is_some_and(|error| error.is_incomplete_message() || error.is_closed());
        let is_broken = cause.downcast_ref::<io::Error>().is_some_and(|error| {
            use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
            matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
        });
        if is_truncated || is_broken {
            return true;
        }
        next = cause.source();
    }
    false
}
