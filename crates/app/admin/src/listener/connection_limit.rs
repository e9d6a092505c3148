//! Limits the number of connections. At the limit, a new connection evicts the one that has been idle
//! longest, or else the one with the oldest response in progress. Cluster streams are never evicted.
//! Thousands of silent connections therefore cannot lock out a peer or a health check.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge, Registry};
use tokio::sync::Notify;

/// The number of evictable connections that fit at any memory usage.
const GUARANTEED_CONNECTIONS: usize = 64;
/// The memory that a connection can take before the next measurement, for the head of its request.
const CONNECTION_BYTES: usize = 400 << 10;

/// Returns whether the memory budget admits another evictable connection.
fn has_memory_beside(evictable: usize) -> bool {
    if evictable < GUARANTEED_CONNECTIONS {
        return true;
    }

    let fits = memory::budget().cache_policy() == memory::CachePolicy::Grow;
    if fits {
        memory::budget().anticipate(CONNECTION_BYTES);
    }
    fits
}

/// A cloneable connection limiter.
#[derive(Clone)]
pub struct ConnectionLimiter {
    inner: Arc<Inner>,
}

struct Inner {
    limit: usize,
    next_sequence: AtomicU64,
    occupancy: Mutex<Occupancy>,
    open: IntGauge,
    evictions: IntCounter,
}

#[derive(Default)]
struct Occupancy {
    count: usize,
    /// The evictable connections, in eviction order.
    evictable: BTreeMap<EvictionRank, Arc<Notify>>,
}

/// The eviction order: idle connections before busy ones, then oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct EvictionRank {
    busy: bool,
    sequence: u64,
}

/// The slot of one connection.
pub struct ConnectionPermit {
    limiter: ConnectionLimiter,
    close: Arc<Notify>,
    activity: Mutex<Activity>,
}

/// The activity of a connection.
#[derive(Default)]
struct Activity {
    rank: Option<EvictionRank>,
    /// Whether it has been evicted.
    evicted: bool,
    responses: usize,
    streams: usize,
}

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    /// A finite response.
    Response,
    /// A stream between collectors.
    Stream,
}

impl ConnectionLimiter {
    /// Creates a limiter for `limit` connections.
    ///
    /// # Errors
    /// The metrics are already registered.
    pub fn new(limit: usize, registry: &Registry) -> Result<Self, prometheus::Error> {
        let open =
            IntGauge::new("collector_server_connections", "Open connections to the collector's listener.")?;
        let evictions = IntCounter::new(
            "collector_server_connections_crowded_out_total",
            "Connections closed at the connection limit: idle ones first, then those with the oldest \
             response in progress.",
        )?;
        registry.register(Box::new(open.clone()))?;
        registry.register(Box::new(evictions.clone()))?;
        Ok(Self {
            inner: Arc::new(Inner {
                limit,
                next_sequence: AtomicU64::new(0),
                occupancy: Mutex::default(),
                open,
                evictions,
            }),
        })
    }

    /// Acquires a slot, evicting a connection if needed. Returns `None` if cluster streams hold all slots.
    pub fn acquire(&self) -> Option<Arc<ConnectionPermit>> {
        let mut occupancy = self.inner.occupancy.lock();
        if occupancy.count >= self.inner.limit || !has_memory_beside(occupancy.evictable.len()) {
            self.inner.evictions.inc();
            // The slot is freed immediately, because the connection closes promptly.
            let (_, close) = occupancy.evictable.pop_first()?;
            close.notify_one();
            occupancy.count -= 1;
        }
        occupancy.count += 1;
        drop(occupancy);
        self.inner.open.inc();
        let permit =
            ConnectionPermit { limiter: self.clone(), close: Arc::default(), activity: Mutex::default() };
        permit.update_activity(|_| {});
        Some(Arc::new(permit))
    }
}

impl ConnectionPermit {
    /// Completes when the connection is evicted.
    pub async fn evicted(&self) {
        self.close.notified().await;
    }

    /// Marks the connection as busy until the guard is dropped.
    pub fn begin_request(self: &Arc<Self>, kind: RequestKind) -> RequestGuard {
        self.update_activity(|activity| match kind {
            RequestKind::Response => activity.responses += 1,
            RequestKind::Stream => activity.streams += 1,
        });
        RequestGuard { permit: self.clone(), kind }
    }

    /// Updates the connection's activity and eviction rank.
    fn update_activity(&self, change: impl FnOnce(&mut Activity)) {
        let inner = &self.limiter.inner;
        let mut occupancy = inner.occupancy.lock();
        let mut activity = self.activity.lock();
        change(&mut activity);
        activity.dequeue(&mut occupancy);
        if !activity.evicted && activity.streams == 0 {
            let rank = EvictionRank {
                busy: activity.responses > 0,
                sequence: inner.next_sequence.fetch_add(1, Ordering::Relaxed),
            };
            activity.rank = Some(rank);
            occupancy.evictable.insert(rank, self.close.clone());
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let inner = &self.limiter.inner;
        inner.open.dec();
        let mut occupancy = inner.occupancy.lock();
        let activity = self.activity.get_mut();
        activity.dequeue(&mut occupancy);
        if !activity.evicted {
            occupancy.count -= 1;
        }
    }
}

impl Activity {
    /// Removes the connection from the eviction queue. If its entry is missing, it has been evicted.
    fn dequeue(&mut self, occupancy: &mut Occupancy) {
        if let Some(rank) = self.rank.take() {
            self.evicted |= occupancy.evictable.remove(&rank).is_none();
        }
    }
}

/// A guard for a request in progress.
pub struct RequestGuard {
    permit: Arc<ConnectionPermit>,
    kind: RequestKind,
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.permit.update_activity(|activity| match self.kind {
            RequestKind::Response => activity.responses -= 1,
            RequestKind::Stream => activity.streams -= 1,
        });
    }
}

/// A response body that keeps its connection marked as busy until it is dropped.
pub struct GuardedBody {
    body: Body,
    _guard: RequestGuard,
}

impl GuardedBody {
    /// Attaches a guard to `body`.
    pub fn new(body: Body, guard: RequestGuard) -> Self {
        Self { body, _guard: guard }
    }
}

impl HttpBody for GuardedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn limiter(limit: usize) -> ConnectionLimiter {
        ConnectionLimiter::new(limit, &Registry::new()).unwrap()
    }

    fn evicted(permits: &[Arc<ConnectionPermit>]) -> Vec<usize> {
        (0..permits.len()).filter(|index| permits[*index].evicted().now_or_never().is_some()).collect()
    }

    #[test]
    fn new_connection_evicts_the_longest_idle_one() {
        let connections = limiter(3);
        let permits: Vec<_> = (0..3).map(|_| connections.acquire().unwrap()).collect();
        drop(permits[0].begin_request(RequestKind::Response));
        let _fourth = connections.acquire().unwrap();
        assert_eq!(evicted(&permits), [1], "the first connection was used most recently");
        assert_eq!(
            (connections.inner.open.get(), connections.inner.evictions.get()),
            (4, 1),
            "an evicted connection counts until it closes"
        );
    }

    #[test]
    fn evicts_idle_before_busy_and_never_streams() {
        let connections = limiter(3);
        let permits: Vec<_> = (0..3).map(|_| connections.acquire().unwrap()).collect();
        let stream = permits[0].begin_request(RequestKind::Stream);
        let _response = permits[1].begin_request(RequestKind::Response);
        let streams: Vec<_> =
            (0..2).map(|_| connections.acquire().unwrap().begin_request(RequestKind::Stream)).collect();
        assert_eq!(evicted(&permits), [1, 2]);
        assert!(connections.acquire().is_none(), "all three slots are held by streams");
        drop(stream);
        assert!(connections.acquire().is_some());
        assert_eq!(evicted(&permits), [0], "a connection is evictable once its stream ends");
        drop(streams);
    }

    #[test]
    fn evicted_connection_frees_its_slot_once() {
        let connections = limiter(2);
        let (first, second) = (connections.acquire().unwrap(), connections.acquire().unwrap());
        let third = connections.acquire().unwrap();
        drop(first.begin_request(RequestKind::Response));
        drop(first);
        assert_eq!(connections.inner.occupancy.lock().count, 2);
        drop((second, third));
        assert_eq!((connections.inner.occupancy.lock().count, connections.inner.open.get()), (0, 0));
    }
}
