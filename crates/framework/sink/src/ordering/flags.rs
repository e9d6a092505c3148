//! Keeps the peers informed which endpoints of a component are behind, so that they wait for this node if it
//! is lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, QueueId};
use delivery::MalformedRecord;
use parking_lot::Mutex;
use tokio::time::Instant;
use transfer::{Adapter, SettingsHash};

/// A flag stays up for this long after it was last raised, because each change is sent to all peers. That
/// also covers the replacement of an endpoint.
const LINGER: Duration = Duration::from_secs(2);

/// Where the samples of a backlog may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    ThisNode,
    AnyNode,
}

/// The state of a queue that is behind.
struct Flag {
    raised_at: Instant,
    origin: Origin,
}

/// The published flags of one component. Dropping this value lowers them.
pub(super) struct BacklogFlags {
    cluster: Cluster,
    raised: Mutex<BTreeMap<QueueId, Flag>>,
}

impl BacklogFlags {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, raised: Mutex::default() }
    }

    /// Publishes that a queue is behind with samples of `origin`.
    pub(super) fn raise(&self, queue: QueueId, origin: Origin) {
        // The lock is held for the update, so that a concurrent expiry cannot undo it.
        let mut raised = self.raised.lock();

        let origin = raised.get(&queue).map_or(origin, |flag| flag.origin.max(origin));
        raised.insert(queue, Flag { raised_at: Instant::now(), origin });
        self.cluster.publish_backlog(queue);
    }

    /// Returns where the samples of a queue may have come from since it last kept up.
    pub(super) fn origin(&self, queue: QueueId) -> Origin {
        self.raised.lock().get(&queue).map_or(Origin::ThisNode, |flag| flag.origin)
    }

    /// Lowers the flags that have not been raised lately.
    pub(super) fn lower_expired(&self) {
        let mut raised = self.raised.lock();
        for (queue, _) in raised.extract_if(.., |_, flag| flag.raised_at.elapsed() >= LINGER) {
            self.cluster.clear_backlog(queue);
        }
    }
}

impl Drop for BacklogFlags {
    fn drop(&mut self) {
        self.raised.get_mut().keys().for_each(|queue| self.cluster.clear_backlog(*queue));
    }
}

/// Raises the flag of a queue before it adopts samples. The other node deletes its copy when it gets the
/// reply, so the peers must know by then that this node has old samples.
pub(super) struct FlaggingAdapter<P> {
    pub inner: Arc<dyn Adapter<P>>,
    pub flags: Arc<BacklogFlags>,
    pub queue: QueueId,
}

impl<P> Adapter<P> for FlaggingAdapter<P> {
    fn settings(&self) -> Option<SettingsHash> {
        self.inner.settings()
    }

    fn prepare(&self, batches: &mut [P], recipient: Option<SettingsHash>) {
        self.inner.prepare(batches, recipient);
    }

    fn admit(&self, batches: &mut [P]) -> Result<(), MalformedRecord> {
        self.inner.admit(batches)?;
        self.flags.raise(self.queue, Origin::AnyNode);
        Ok(())
    }

    fn count_shipped(&self, samples: u64) {
        self.inner.count_shipped(samples);
    }

    fn count_malformed(&self) {
        self.inner.count_malformed();
    }
}
