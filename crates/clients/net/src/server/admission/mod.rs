//! Admission of inbound connections within the process's file descriptor limit and memory budget.
//!
//! A quarter of the limit is reserved for queues, files and outgoing connections. Another quarter, at most
//! 4,096, is for the collector's own HTTP server, so that senders cannot lock out health checks or cluster
//! peers. The listeners of all components share the rest.
//!
//! When that budget is exhausted, a new connection evicts an idle one of any listener. If none is idle, the
//! listener stops accepting, and further connections wait in the kernel's backlog.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use memory::{Charge, Pressure, Restriction};
use parking_lot::Mutex;
use platform::process::{is_open_files_error, open_files_limit};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::socket::{Accepted, Socket, Stream};
use crate::socket_memory::charge_socket;

/// Minimum number of reserved descriptors.
const MIN_RESERVE: usize = 48;
/// Maximum connections of the collector's own HTTP server. A cluster of 150 nodes needs 300.
const MAX_ADMIN_CONNECTIONS: usize = 4096;
/// That server may have one connection per this much of the memory limit.
const LIMIT_PER_ADMIN_CONNECTION: usize = 256 << 10;
/// The memory budget always admits this many connections of a listener.
const GUARANTEED_CONNECTIONS: usize = 64;
/// The buffers that a connection allocates when it is first used.
const CONNECTION_BYTES: usize = 32 << 10;
/// Components may have one connection per this much of the memory limit.
const LIMIT_PER_CONNECTION: usize = 2 * CONNECTION_BYTES;
/// How long a new connection is protected from eviction before it sends its first byte.
const FIRST_BYTE_GRACE: Duration = Duration::from_millis(250);
/// Delay before the next attempt if no connection was closed.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum time between two warnings of one listener.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The budget of all component listeners. The limit is read for each connection, as `prlimit` can change it.
static SHARED_BUDGET: LazyLock<Arc<Budget>> =
    LazyLock::new(|| Budget::new(|| component_share(descriptor_limit())));

fn descriptor_limit() -> usize {
    open_files_limit().and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

fn admin_share(descriptors: usize) -> usize {
    (descriptors / 4).clamp(1, MAX_ADMIN_CONNECTIONS)
}

fn component_share(descriptors: usize) -> usize {
    let reserve = (descriptors / 4).max(MIN_RESERVE);
    descriptors.saturating_sub(reserve + admin_share(descriptors)).max(1)
}

/// The maximum number of connections to the collector's own HTTP server.
#[must_use]
pub fn admin_connection_limit() -> usize {
    admin_share(descriptor_limit()).min(memory::budget().share(LIMIT_PER_ADMIN_CONNECTION))
}

/// Returns whether the memory budget admits a connection in addition to the `open` ones of all components.
fn has_memory_for_connection(open: usize) -> bool {
    let budget = memory::budget();
    let has_memory = open < budget.share(LIMIT_PER_CONNECTION)
        && budget.used() < budget.percent(Pressure::Backpressure.threshold());

    if has_memory {
        budget.anticipate(CONNECTION_BYTES)
    } else {
        budget.restrict(Restriction::Paused)
    }
    has_memory
}

/// The kind of protocol on a listener, which determines when a connection counts as idle.
#[derive(Clone, Copy, Debug)]
pub enum Traffic {
    /// Requests with responses. A client notices a closed connection and retries.
    Requests,
    /// Messages without acknowledgements. A client can lose the first message after an eviction.
    Stream,
}

impl Traffic {
    const fn idle_after(self) -> Duration {
        match self {
            Self::Requests => Duration::from_secs(1),
            Self::Stream => Duration::from_secs(10),
        }
    }
}

/// The connections that share a capacity.
struct Budget {
    capacity: fn() -> usize,
    open: Mutex<HashMap<u64, Arc<Usage>>>,
    next_id: AtomicU64,
    released: Notify,
}

impl Budget {
    fn new(capacity: fn() -> usize) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            open: Mutex::default(),
            next_id: AtomicU64::new(0),
            released: Notify::new(),
        })
    }

    /// Evicts one idle connection, if there is any: of `listener` if given, otherwise of any listener.
    /// Connections that never sent anything go first, then the one that has been idle longest.
    fn evict(&self, listener: Option<&Arc<AtomicUsize>>) {
        let now = Instant::now();
        let open = self.open.lock();
        let candidates = open
            .values()
            .filter(|usage| listener.is_none_or(|listener| Arc::ptr_eq(listener, &usage.listener)))
            .filter_map(|usage| Some((usage.eviction_rank(now)?, usage)));
        let victim = candidates.min_by_key(|(rank, _)| *rank).map(|(_, usage)| usage.clone());
        drop(open);
        if let Some(usage) = victim {
            usage.evict();
        }
    }
}

/// A listener that accepts connections within the shared descriptor budget.
pub struct Acceptor {
    socket: Socket,
    traffic: Traffic,
    budget: Arc<Budget>,
    /// The number of open connections of this listener.
    open: Arc<AtomicUsize>,
    /// A connection that is waiting for capacity. It is stored here so that `accept` is cancel safe.
    pending: Option<Accepted>,
    last_warning: Option<Instant>,
}

impl Acceptor {
    /// Wraps a bound socket.
    #[must_use]
    pub fn new(socket: TcpListener, traffic: Traffic) -> Self {
        Self::from_socket(Socket::Tcp(socket), traffic)
    }

    pub(super) fn from_socket(socket: Socket, traffic: Traffic) -> Self {
        Self {
            socket,
            traffic,
            budget: SHARED_BUDGET.clone(),
            open: Arc::default(),
            pending: None,
            last_warning: None,
        }
    }

    /// Waits for the next connection and for the capacity to serve it. `max_connections` limits this listener
    /// alone. Errors are logged and retried. This method is cancel safe.
    pub async fn accept(&mut self, max_connections: usize) -> (AdmittedStream, SocketAddr) {
        let budget = self.budget.clone();
        loop {
            if self.pending.is_none() {
                match self.socket.accept().await {
                    Ok(accepted) => self.pending = Some(accepted),
                    Err(error) => {
                        let released = budget.released.notified();
                        self.handle_error(&error);
                        let _ = timeout(RETRY_INTERVAL, released).await; // retry in either case
                        continue;
                    }
                }
            }
            // Created before the attempt, so that a release in between is not missed.
            let released = budget.released.notified();
            if let Some(admitted) = self.try_admit(max_connections) {
                return admitted;
            }
            let _ = timeout(RETRY_INTERVAL, released).await; // retry in either case
        }
    }

    fn handle_error(&mut self, error: &io::Error) {
        if self.should_warn() {
            tracing::warn!(address = self.address(), %error, "failed to accept a connection");
        }
        // Files and outgoing connections can use more than their reserve.
        if is_open_files_error(error) {
            self.budget.evict(None);
        }
    }

    /// Admits the pending connection if there is capacity. Otherwise starts an eviction.
    fn try_admit(&mut self, max_connections: usize) -> Option<(AdmittedStream, SocketAddr)> {
        let capacity = (self.budget.capacity)();
        let own = self.open.load(Relaxed);
        let is_listener_full = own >= max_connections;
        let mut open = self.budget.open.lock();
        let total = open.len();

        if is_listener_full
            || total >= capacity
            || own >= GUARANTEED_CONNECTIONS && !has_memory_for_connection(total)
        {
            drop(open);
            let listener = if is_listener_full { Some(&self.open) } else { None };
            self.budget.evict(listener);
            if self.should_warn() {
                tracing::warn!(
                    address = self.address(),
                    limit = if is_listener_full { max_connections } else { total },
                    "connection limit reached; closing idle connections and delaying new ones; check the \
                     memory limit and the limit of open files (ulimit -n, LimitNOFILE)"
                );
            }
            return None;
        }
        let (stream, peer_address, local_address) = self.pending.take()?;
        let usage = Arc::new(Usage::new(self.open.clone(), self.traffic));
        let id = self.budget.next_id.fetch_add(1, Relaxed);
        open.insert(id, usage.clone());
        self.open.fetch_add(1, Relaxed);
        Some((
            AdmittedStream {
                stream,
                permit: Permit { budget: self.budget.clone(), id, usage, _socket: charge_socket() },
                local_address,
            },
            peer_address,
        ))
    }

    fn should_warn(&mut self) -> bool {
        let is_due = self.last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.last_warning = Some(Instant::now());
        }
        is_due
    }

    fn address(&self) -> String {
        self.socket.local_addr().map(|address| address.to_string()).unwrap_or_default()
    }
}

/// The activity of one connection.
pub(super) struct Usage {
    /// The connection count of its listener, which also identifies the listener.
    listener: Arc<AtomicUsize>,
    traffic: Traffic,
    state: Mutex<State>,
}

struct State {
    last_active: Instant,
    has_sent: bool,
    requests: usize,
    /// Set while the server waits for data. A connection that is not read because of backpressure is not
    /// idle.
    reader: Option<Waker>,
    is_evicted: bool,
}

impl State {
    /// Records activity, which also cancels an eviction that has not taken effect yet.
    fn touch(&mut self) {
        self.last_active = Instant::now();
        self.is_evicted = false;
    }
}

impl Usage {
    fn new(listener: Arc<AtomicUsize>, traffic: Traffic) -> Self {
        let state = State {
            last_active: Instant::now(),
            has_sent: false,
            requests: 0,
            reader: None,
            is_evicted: false,
        };
        Self { listener, traffic, state: Mutex::new(state) }
    }

    /// Protects the connection from eviction until the result is dropped.
    pub fn begin_request(self: &Arc<Self>) -> RequestGuard {
        let mut state = self.state.lock();
        state.requests += 1;
        state.touch();
        RequestGuard(self.clone())
    }

    /// Checks data that has been read. Many connections can fill their buffers between two measurements, and
    /// only closing them frees those. A client retries its request then, whereas a stream would lose data.
    fn admit_read(&self, bytes: usize) -> io::Result<()> {
        if bytes == 0
            || matches!(self.traffic, Traffic::Stream)
            || self.listener.load(Relaxed) <= GUARANTEED_CONNECTIONS
        {
            return Ok(());
        }

        // The connection's buffer doubles for a head. A body passes through it, and is reserved separately.
        let budget = memory::budget();
        let is_head = self.state.lock().requests == 0;
        budget.anticipate(if is_head { 2 * bytes } else { bytes });

        if budget.used() < budget.percent(Pressure::ShedScrapes.threshold()) {
            return Ok(());
        }

        budget.restrict(Restriction::Rejecting);
        Err(io::ErrorKind::OutOfMemory.into())
    }

    /// Whether the connection was closed to admit another one.
    pub fn is_evicted(&self) -> bool {
        self.state.lock().is_evicted
    }

    /// The lowest rank is evicted first. `None` if the connection is not idle.
    fn eviction_rank(&self, now: Instant) -> Option<(bool, Instant)> {
        let state = self.state.lock();
        let grace = if state.has_sent { self.traffic.idle_after() } else { FIRST_BYTE_GRACE };
        let idle_since = state.last_active + grace;
        let is_idle = state.reader.is_some() && state.requests == 0 && idle_since <= now;
        is_idle.then_some((state.has_sent, idle_since))
    }

    fn evict(&self) {
        let mut state = self.state.lock();
        // The connection may have become active since it was chosen.
        if state.requests == 0
            && let Some(reader) = state.reader.take()
        {
            state.is_evicted = true;
            drop(state);
            reader.wake();
        }
    }
}

/// A request in progress.
pub(super) struct RequestGuard(Arc<Usage>);

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.requests -= 1;
        state.touch();
    }
}

/// One unit of the budget.
struct Permit {
    budget: Arc<Budget>,
    id: u64,
    usage: Arc<Usage>,
    _socket: Charge,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.budget.open.lock().remove(&self.id);
        self.usage.listener.fetch_sub(1, Relaxed);
        self.budget.released.notify_waiters();
    }
}

/// An admitted connection. After an eviction, reads return end of file, as if the client had closed it.
pub struct AdmittedStream {
    // Declared before `permit`, so that the descriptor is closed before the budget is released.
    stream: Box<dyn Stream>,
    permit: Permit,
    local_address: Option<SocketAddr>,
}

impl AdmittedStream {
    /// Returns the address that the peer connected to. A Unix socket has none.
    #[must_use]
    pub fn local_address(&self) -> Option<SocketAddr> {
        self.local_address
    }

    pub(super) fn usage(&self) -> Arc<Usage> {
        self.permit.usage.clone()
    }

    fn record_write(&self, outcome: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let mut state = self.permit.usage.state.lock();
        // A final GOAWAY frame or TLS alert does not cancel an eviction.
        if !state.is_evicted {
            state.touch();
        }
        outcome
    }
}

impl AsyncRead for AdmittedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled = buf.filled().len();
        let outcome = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.permit.usage.admit_read(buf.filled().len() - filled).inspect_err(|_| buf.set_filled(filled))?;

        let mut state = self.permit.usage.state.lock();
        match outcome {
            Poll::Ready(_) => {
                state.touch();
                state.has_sent = true;
                state.reader = None;
            }
            Poll::Pending if state.is_evicted => return Poll::Ready(Ok(())),
            Poll::Pending => state.reader = Some(cx.waker().clone()),
        }
        outcome
    }
}

impl AsyncWrite for AdmittedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.record_write(outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.record_write(outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
