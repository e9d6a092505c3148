//! Gives each series that a component generates one writer, also while its owner changes
//! (docs/development/design/opentelemetry.md).

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::routes::{Routes, RoutingKey};

/// After a change of the ring, the former owner of a series has sent its last samples within this time.
/// `prometheus.remote_write` batches for 5 s.
pub(crate) const SEND_DELAY: Duration = Duration::from_secs(7);
/// The longest wait of a series for its first sample on a node, even if the ring keeps changing.
pub(crate) const MAX_START_DELAY: Duration = Duration::from_secs(30);

/// The forwarding of a component.
pub(super) trait Router: Send + Sync {
    /// Returns the ring, or `None` if all state must stay on this node.
    fn routes(&self) -> Option<Arc<Routes>>;

    /// Returns whether the nodes of the ring would write the same series.
    fn has_alike_nodes(&self) -> bool;

    /// Causes a call of [`Routed::take_foreign`](super::Routed::take_foreign) within about a second.
    fn request_move(&self);
}

/// A component's view of its ring. Clones share it, so that it can outlast a reload.
#[derive(Clone, Default)]
pub(crate) struct Ownership(Arc<Mutex<Option<Tracker>>>);

struct Tracker {
    router: Weak<dyn Router>,
    owners: Owners,
}

/// The owners of all keys at one time. By default, this node works alone.
#[derive(Clone, Default)]
pub(crate) struct Owners {
    current: Option<Arc<Routes>>,
    /// The latest ring that included this node.
    last_joined: Option<Arc<Routes>>,
    /// When the current ring was first seen. It is `None` if no ring has had another node.
    changed_at: Option<Instant>,
}

impl Ownership {
    /// Follows the ring of `router`. Without one, this node owns everything.
    pub(super) fn follow(&self, router: Option<Weak<dyn Router>>) {
        let mut tracker = self.0.lock();
        let owners = tracker.take().map(|tracker| tracker.owners).unwrap_or_default();

        *tracker = router.map(|router| Tracker { router, owners });
    }

    /// Returns the current owners. The component must call this at each tick.
    pub fn owners(&self) -> Owners {
        let mut tracker = self.0.lock();
        let Some(Tracker { router, owners }) = &mut *tracker else { return Owners::default() };
        let Some(routes) = router.upgrade().and_then(|router| router.routes()) else {
            return Owners::default();
        };

        if !owners.current.as_ref().is_some_and(|current| Arc::ptr_eq(current, &routes)) {
            owners.change(routes);
        }
        owners.clone()
    }

    /// Returns whether the nodes of the ring would write the same series.
    pub fn has_alike_nodes(&self) -> bool {
        self.router().is_some_and(|router| router.has_alike_nodes())
    }

    fn router(&self) -> Option<Arc<dyn Router>> {
        self.0.lock().as_ref().and_then(|tracker| tracker.router.upgrade())
    }

    /// Sends the state of other owners to them within about a second.
    pub fn request_move(&self) {
        if let Some(router) = self.router() {
            router.request_move();
        }
    }
}

impl Owners {
    fn change(&mut self, routes: Arc<Routes>) {
        if self.is_shared() || routes.has_peers() {
            self.changed_at = Some(Instant::now());
        }
        if routes.includes_self() {
            self.last_joined = Some(routes.clone());
        }
        self.current = Some(routes);
    }

    /// Returns whether the ring has ever had another node.
    pub fn is_shared(&self) -> bool {
        self.changed_at.is_some()
    }

    /// Returns a value that differs for each ring.
    pub fn version(&self) -> Option<Instant> {
        self.changed_at
    }

    /// Returns whether another node owns a key.
    pub fn is_foreign(&self, key: RoutingKey) -> bool {
        self.current.as_ref().is_some_and(|routes| routes.foreign_owner(key).is_some())
    }

    /// Returns whether this node owned a key when it last was in the ring. If all nodes stop together, each
    /// has an empty ring, and this still selects one of them.
    pub fn was_own(&self, key: RoutingKey) -> bool {
        self.last_joined.as_ref().is_none_or(|routes| routes.foreign_owner(key).is_none())
    }

    /// Returns whether this node may write a series whose history it lacks, and that has waited `since` then.
    pub fn may_start(&self, key: RoutingKey, since: Instant) -> bool {
        let is_settled = self.changed_at.is_none_or(|at| at.elapsed() >= SEND_DELAY);

        !self.is_foreign(key) && self.was_own(key) && (is_settled || since.elapsed() >= MAX_START_DELAY)
    }
}
