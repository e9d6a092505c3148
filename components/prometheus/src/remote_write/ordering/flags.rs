//! Keeps the peers informed which endpoints of a component are behind, so that they wait for this node if it
//! is lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, QueueId};
use parking_lot::Mutex;
use remote_write::{Adapter, MalformedRecord, QueuedBatch};
use tokio::time::Instant;

/// A flag stays up for this long after it was last raised, because each change is sent to all peers. That
/// also covers the replacement of an endpoint.
const LINGER: Duration = Duration::from_secs(2);

/// The published flags of one component. Dropping this value lowers them.
pub(super) struct BacklogFlags {
    cluster: Cluster,
    raised_at: Mutex<BTreeMap<QueueId, Instant>>,
}

impl BacklogFlags {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, raised_at: Mutex::default() }
    }

    /// Publishes that a queue is behind.
    pub(super) fn raise(&self, queue: QueueId) {
        // The lock is held for the update, so that a concurrent expiry cannot undo it.
        let mut raised_at = self.raised_at.lock();
        raised_at.insert(queue, Instant::now());
        self.cluster.publish_backlog(queue);
    }

    /// Lowers the flags that have not been raised lately.
    pub(super) fn lower_expired(&self) {
        let mut raised_at = self.raised_at.lock();
        for (queue, _) in raised_at.extract_if(.., |_, at| at.elapsed() >= LINGER) {
            self.cluster.clear_backlog(queue);
        }
    }
}

impl Drop for BacklogFlags {
    fn drop(&mut self) {
        self.raised_at.get_mut().keys().for_each(|queue| self.cluster.clear_backlog(*queue));
    }
}

/// Raises the flag of a queue before it adopts samples. The other node deletes its copy when it gets the
/// reply, so the peers must know by then that this node has old samples.
pub(super) struct FlaggingAdapter {
    pub inner: Arc<dyn Adapter<QueuedBatch>>,
    pub flags: Arc<BacklogFlags>,
    pub queue: QueueId,
}

impl Adapter<QueuedBatch> for FlaggingAdapter {
    fn prepare(&self, batches: &mut [QueuedBatch]) {
        self.inner.prepare(batches);
    }

    fn admit(&self, batches: &mut [QueuedBatch]) -> Result<(), MalformedRecord> {
        self.inner.admit(batches)?;
        self.flags.raise(self.queue);
        Ok(())
    }

    fn count_shipped(&self, samples: u64) {
        self.inner.count_shipped(samples);
    }

    fn count_malformed(&self) {
        self.inner.count_malformed();
    }
}
