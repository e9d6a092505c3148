//! The connection pool. It limits the number and age of idle connections, and replaces connections when the
//! TLS files change or their [`Lifetime`] ends.

use std::collections::HashMap;
use std::error::Error as StdError;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use http::uri::Authority;
use http::{Method, Request, Response, Uri};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use crate::client::ClientOptions;
use crate::client::connect::Connector;
use crate::client::connection::{Http1, ResponseBody, SendError};
use crate::client::http2::{ConnectionUse, Http2, IdlePings, StreamSlot};
use crate::client::lifetime::{Lifetime, Outcome};
use crate::client::request_target::{prepare_http1, prepare_http2};
use crate::client::round_robin::RoundRobin;
use crate::client::stream::Stream;
use crate::config::ExtraClientOptions;
use crate::error::{Step, StepError};

/// How often the pool removes connections that have timed out or were closed by the server.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
/// How long the replacement of a working connection may delay a request. It is well below the shortest
/// default timeout of a writer, which is 5 s.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(2);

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
    lifetime: Arc<Lifetime>,
    since: Instant,
}

/// An HTTP/2 connection, which serves many requests to its peer.
struct SharedConnection {
    connection: Http2,
    lifetime: Arc<Lifetime>,
    last_used: Instant,
}

/// The pool entry that a connection is returned to.
pub(crate) struct PoolSlot {
    peer: Peer,
    generation: u64,
    lifetime: Arc<Lifetime>,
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

/// A connection that is reserved for one request.
struct Checkout {
    connection: Connection,
    lifetime: Arc<Lifetime>,
}

enum Connection {
    Http1(Stream),
    Http2(Http2, StreamSlot),
}

impl Checkout {
    fn http2(connection: Http2, lifetime: Arc<Lifetime>) -> Self {
        let (connection, slot) = connection.reserve_stream();

        Self { connection: Connection::Http2(connection, slot), lifetime }
    }
}

/// Records the outcome of a request when it is dropped, which includes a caller that stops waiting.
struct Attempt<'a> {
    idle_connections: &'a IdleConnections,
    peer: &'a Peer,
    lifetime: &'a Lifetime,
    /// The outcome if no response arrives.
    outcome: Outcome,
}

impl Attempt<'_> {
    fn finish<B>(mut self, response: &Response<B>) {
        self.outcome = Outcome::of(response);
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if self.lifetime.record(self.outcome) {
            self.idle_connections.retire_peer(self.peer);
        }
    }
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
        let (Checkout { connection, lifetime }, connection_use) =
            self.check_out(uri, &peer, generation).await?;

        let is_reused = connection_use == ConnectionUse::Reused;
        let is_read_only =
            matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS | Method::TRACE);
        let to_failure = |SendError { error, is_unsent, is_unprocessed }| {
            let is_stale = is_reused && (is_unsent || is_read_only && is_closed(&error));
            Failure { is_stale, is_unprocessed, error: StepError::from_chain(Step::Exchange, &error) }
        };
        let attempt = |outcome| Attempt {
            idle_connections: &self.idle_connections,
            peer: &peer,
            lifetime: &lifetime,
            outcome,
        };

        match connection {
            Connection::Http1(stream) => {
                prepare_http1(&mut request, stream.is_proxied());
                let mut connection = Http1::new(stream, self.max_buffer()).await.map_err(connect_error)?;

                let attempt = attempt(Outcome::ConnectionLost);
                let response = connection.exchange(request).await.map_err(to_failure)?;
                attempt.finish(&response);

                let is_surplus =
                    !self.options.keep_alive || self.connector.0.open_connections.exceeds_limit();
                let slot = PoolSlot {
                    peer,
                    generation,
                    lifetime,
                    idle_connections: Arc::downgrade(&self.idle_connections),
                    is_surplus,
                };
                Ok(response.map(|body| ResponseBody::new(body, connection, slot)))
            }
            Connection::Http2(connection, slot) => {
                prepare_http2(&mut request);

                let attempt = attempt(Outcome::Failed);
                let response = connection.exchange(request, connection_use).await.map_err(to_failure)?;
                attempt.finish(&response);

                Ok(response.map(|body| ResponseBody::from_http2(body, slot)))
            }
        }
    }

    /// Drops all pooled connections.
    pub(crate) fn retire_all(&self) {
        let mut state = self.idle_connections.state.lock();

        state.http1.clear();
        state.http2.clear();
    }

    /// Reserves a pooled connection, or opens one if none is available or its replacement is due.
    async fn check_out(
        &self,
        uri: &Uri,
        peer: &Peer,
        generation: u64,
    ) -> Result<(Checkout, ConnectionUse), StepError> {
        let stream = match self.idle_connections.take(peer) {
            None => self.connector.connect(uri, peer.2).await?,
            Some(pooled) if !pooled.lifetime.claim_replacement() => {
                return Ok((pooled, ConnectionUse::Reused));
            }
            Some(pooled) => {
                // The old connection keeps working during an outage of DNS or of a load balancer.
                let Ok(Ok(stream)) = timeout(REPLACEMENT_TIMEOUT, self.connector.connect(uri, peer.2)).await
                else {
                    return Ok((pooled, ConnectionUse::Reused));
                };

                // An HTTP/2 connection stays in the pool while it is in use. It, or a surplus one, would be
                // preferred to the new connection.
                if matches!(pooled.connection, Connection::Http2(..)) {
                    self.idle_connections.state.lock().http2.remove(peer);
                }
                stream
            }
        };

        Ok((self.establish(stream, peer, generation).await?, ConnectionUse::First))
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

    /// Prepares a new stream for its first request.
    async fn establish(&self, stream: Stream, peer: &Peer, generation: u64) -> Result<Checkout, StepError> {
        let lifetime = Arc::new(Lifetime::new(self.options.max_connection_age));
        if !stream.is_http2() {
            return Ok(Checkout { connection: Connection::Http1(stream), lifetime });
        }

        let pings = self.options.liveness.unwrap_or(crate::Liveness::HTTP2);
        let new_connection =
            Http2::new(stream, self.max_buffer(), pings, self.idle_pings, self.options.read_pace)
                .await
                .map_err(connect_error)?;
        let is_pooled = self.options.keep_alive && !self.connector.0.open_connections.exceeds_limit();
        Ok(if is_pooled {
            self.idle_connections.add_http2(peer, new_connection, lifetime, generation)
        } else {
            Checkout::http2(new_connection, lifetime)
        })
    }
}

fn connect_error(error: hyper::Error) -> StepError {
    StepError::from_chain(Step::Connect, &error)
}

impl State {
    /// Reserves a stream slot on an HTTP/2 connection to `peer`, if one has capacity.
    fn reserve_stream(&mut self, peer: &Peer) -> Option<Checkout> {
        let available =
            self.http2.get_mut(peer)?.iter_mut().find(|shared| shared.connection.has_capacity())?;
        available.last_used = Instant::now();
        Some(Checkout::http2(available.connection.clone(), available.lifetime.clone()))
    }
}

impl IdleConnections {
    /// Takes an available connection to `peer`.
    fn take(&self, peer: &Peer) -> Option<Checkout> {
        loop {
            let mut idle = {
                let mut state = self.state.lock();
                if let Some(checkout) = state.reserve_stream(peer) {
                    return Some(checkout);
                }
                state.http1.get_mut(peer)?.pop()?
            };
            if idle.since.elapsed() < self.idle_timeout && idle.stream.is_reusable() {
                return Some(Checkout {
                    connection: Connection::Http1(idle.stream),
                    lifetime: idle.lifetime,
                });
            }
        }
    }

    /// Drops the pooled connections to `peer` after one of them has failed. They probably lead to the same
    /// server, and retries would otherwise have to fail on each of them in turn.
    fn retire_peer(&self, peer: &Peer) {
        let mut state = self.state.lock();

        if let Some(connections) = state.http1.get_mut(peer) {
            connections.retain(|idle| !idle.lifetime.has_min_age());
        }
        if let Some(connections) = state.http2.get_mut(peer) {
            connections.retain(|shared| !shared.lifetime.has_min_age());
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
        lifetime: Arc<Lifetime>,
        generation: u64,
    ) -> Checkout {
        let mut state = self.state.lock();
        if state.generation != generation {
            return Checkout::http2(new_connection, lifetime);
        }
        if let Some(reserved) = state.reserve_stream(peer) {
            return reserved;
        }

        let checkout = Checkout::http2(new_connection.clone(), lifetime.clone());
        let shared = SharedConnection { connection: new_connection, lifetime, last_used: Instant::now() };
        state.http2.entry(peer.clone()).or_default().push(shared);
        self.ensure_sweeper(&mut state);
        checkout
    }

    fn release(self: &Arc<Self>, peer: Peer, generation: u64, stream: Stream, lifetime: Arc<Lifetime>) {
        let mut state = self.state.lock();
        if state.generation != generation || self.max_idle_per_host == 0 {
            return;
        }
        let idle = state.http1.entry(peer).or_default();
        if idle.len() < self.max_idle_per_host {
            idle.push(IdleConnection { stream, lifetime, since: Instant::now() });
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
            && !self.lifetime.is_retired()
            && let Some(idle_connections) = self.idle_connections.upgrade()
        {
            idle_connections.release(self.peer, self.generation, stream, self.lifetime);
        }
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
