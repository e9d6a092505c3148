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

/// A cloneable connection limiter.
#[derive(Clone)]
pub struct Places {
    inner: Arc<Inner>,
}

struct Inner {
    limit: usize,
    next: AtomicU64,
    taken: Mutex<Taken>,
    open: IntGauge,
    crowded_out: IntCounter,
}

#[derive(Default)]
struct Taken {
    count: usize,
    /// The evictable connections, in eviction order.
    waiting: BTreeMap<Rank, Arc<Notify>>,
}

/// The eviction order: idle connections before busy ones, then oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    busy: bool,
    since: u64,
}

/// The slot of one connection.
pub struct Place {
    places: Places,
    close: Arc<Notify>,
    standing: Mutex<Standing>,
}

/// The activity of a connection.
#[derive(Default)]
struct Standing {
    rank: Option<Rank>,
    /// Whether it has been evicted.
    given_up: bool,
    answers: usize,
    streams: usize,
}

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A finite response.
    Answer,
    /// A stream between collectors.
    Stream,
}

impl Places {
    /// Creates a limiter for `limit` connections.
    ///
    /// # Errors
    /// The metrics are already registered.
    pub fn new(limit: usize, registry: &Registry) -> Result<Self, prometheus::Error> {
        let open =
            IntGauge::new("collector_server_connections", "Open connections to the collector's listener.")?;
        let crowded_out = IntCounter::new(
            "collector_server_connections_crowded_out_total",
            "Connections closed at the connection limit: idle ones first, then those with the oldest \
             response in progress.",
        )?;
        registry.register(Box::new(open.clone()))?;
        registry.register(Box::new(crowded_out.clone()))?;
        Ok(Self {
            inner: Arc::new(Inner {
                limit,
                next: AtomicU64::new(0),
                taken: Mutex::default(),
                open,
                crowded_out,
            }),
        })
    }

    /// Acquires a slot, evicting a connection if needed. Returns `None` if cluster streams hold all slots.
    pub fn enter(&self) -> Option<Arc<Place>> {
        let mut taken = self.inner.taken.lock();
        if taken.count >= self.inner.limit {
            self.inner.crowded_out.inc();
            // The slot is freed immediately, because the connection closes promptly.
            let (_, close) = taken.waiting.pop_first()?;
            close.notify_one();
            taken.count -= 1;
        }
        taken.count += 1;
        drop(taken);
        self.inner.open.inc();
        let place = Place { places: self.clone(), close: Arc::default(), standing: Mutex::default() };
        place.stand(|_| {});
        Some(Arc::new(place))
    }
}

impl Place {
    /// Completes when the connection is evicted.
    pub async fn lost(&self) {
        self.close.notified().await;
    }

    /// Marks the connection as busy until the guard is dropped.
    pub fn answering(self: &Arc<Self>, purpose: Purpose) -> Answering {
        self.stand(|standing| match purpose {
            Purpose::Answer => standing.answers += 1,
            Purpose::Stream => standing.streams += 1,
        });
        Answering { place: self.clone(), purpose }
    }

    /// Updates the connection's activity and eviction rank.
    fn stand(&self, change: impl FnOnce(&mut Standing)) {
        let inner = &self.places.inner;
        let mut taken = inner.taken.lock();
        let mut standing = self.standing.lock();
        change(&mut standing);
        standing.leave_line(&mut taken);
        if !standing.given_up && standing.streams == 0 {
            let rank = Rank { busy: standing.answers > 0, since: inner.next.fetch_add(1, Ordering::Relaxed) };
            standing.rank = Some(rank);
            taken.waiting.insert(rank, self.close.clone());
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let inner = &self.places.inner;
        inner.open.dec();
        let mut taken = inner.taken.lock();
        let standing = self.standing.get_mut();
        standing.leave_line(&mut taken);
        if !standing.given_up {
            taken.count -= 1;
        }
    }
}

impl Standing {
    /// Removes the connection from the eviction queue. If its entry is missing, it has been evicted.
    fn leave_line(&mut self, taken: &mut Taken) {
        if let Some(rank) = self.rank.take() {
            self.given_up |= taken.waiting.remove(&rank).is_none();
        }
    }
}

/// A guard for a request in progress.
pub struct Answering {
    place: Arc<Place>,
    purpose: Purpose,
}

impl Drop for Answering {
    fn drop(&mut self) {
        self.place.stand(|standing| match self.purpose {
            Purpose::Answer => standing.answers -= 1,
            Purpose::Stream => standing.streams -= 1,
        });
    }
}

/// A response body that keeps its connection marked as busy until it is dropped.
pub struct Held {
    body: Body,
    _answering: Answering,
}

impl Held {
    /// Attaches a guard to `body`.
    pub fn new(body: Body, answering: Answering) -> Self {
        Self { body, _answering: answering }
    }
}

impl HttpBody for Held {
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

    fn places(limit: usize) -> Places {
        Places::new(limit, &Registry::new()).unwrap()
    }

    fn lost(places: &[Arc<Place>]) -> Vec<usize> {
        (0..places.len()).filter(|index| places[*index].lost().now_or_never().is_some()).collect()
    }

    #[test]
    fn new_connection_evicts_the_longest_idle_one() {
        let all = places(3);
        let three: Vec<_> = (0..3).map(|_| all.enter().unwrap()).collect();
        drop(three[0].answering(Purpose::Answer));
        let _fourth = all.enter().unwrap();
        assert_eq!(lost(&three), [1], "the first connection was used most recently");
        assert_eq!(
            (all.inner.open.get(), all.inner.crowded_out.get()),
            (4, 1),
            "an evicted connection counts until it closes"
        );
    }

    #[test]
    fn evicts_idle_before_busy_and_never_streams() {
        let all = places(3);
        let three: Vec<_> = (0..3).map(|_| all.enter().unwrap()).collect();
        let stream = three[0].answering(Purpose::Stream);
        let _answer = three[1].answering(Purpose::Answer);
        let streams: Vec<_> = (0..2).map(|_| all.enter().unwrap().answering(Purpose::Stream)).collect();
        assert_eq!(lost(&three), [1, 2]);
        assert!(all.enter().is_none(), "three streams");
        drop(stream);
        assert!(all.enter().is_some());
        assert_eq!(lost(&three), [0], "a connection is evictable once its stream ends");
        drop(streams);
    }

    #[test]
    fn evicted_connection_frees_its_slot_once() {
        let all = places(2);
        let (first, second) = (all.enter().unwrap(), all.enter().unwrap());
        let third = all.enter().unwrap();
        drop(first.answering(Purpose::Answer));
        drop(first);
        assert_eq!(all.inner.taken.lock().count, 2);
        drop((second, third));
        assert_eq!((all.inner.taken.lock().count, all.inner.open.get()), (0, 0));
    }
}
