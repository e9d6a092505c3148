//! What the main queue of an endpoint knows about its partitions. `partitions` runs them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::RwLock;

use crate::endpoint::Endpoint;
use crate::partitions::Key;
use crate::payload::Payload;
use crate::status::Status;

/// See the module. It is empty in a partition.
pub(crate) struct Family<P: Payload> {
    members: RwLock<BTreeMap<Key, Arc<Endpoint<P>>>>,
    /// Whether the receiver seems to accept the data of tenants without a partition.
    is_serving: AtomicBool,
}

impl<P: Payload> Default for Family<P> {
    fn default() -> Self {
        Self { members: RwLock::default(), is_serving: AtomicBool::new(false) }
    }
}

impl<P: Payload> Family<P> {
    pub fn insert(&self, key: Key, partition: Arc<Endpoint<P>>) {
        self.members.write().insert(key, partition);
    }

    pub fn remove(&self, key: Key) {
        self.members.write().remove(&key);
    }

    pub fn is_empty(&self) -> bool {
        self.members.read().is_empty()
    }

    pub fn contains(&self, key: Key) -> bool {
        self.members.read().contains_key(&key)
    }

    pub fn set_serving(&self, is_serving: bool) {
        self.is_serving.store(is_serving, Relaxed);
    }

    /// Returns whether a full partition requires sources to wait. Sources cannot wait for one tenant only, so
    /// while others are being served, a full partition drops its oldest data instead, unless `always`.
    pub fn needs_backpressure(&self, always: bool) -> bool {
        let is_full =
            |partition: &Arc<Endpoint<P>>| partition.with(|queue| partition.must_wait_for_disk(queue));
        (always || !self.is_serving.load(Relaxed)) && self.members.read().values().any(is_full)
    }

    /// Returns the bytes that the partitions have in memory.
    pub fn memory_bytes(&self) -> usize {
        self.members.read().values().map(|partition| partition.with(|queue| queue.usage().bytes)).sum()
    }

    /// Adds the partitions to the status of the main queue.
    pub fn add_to(&self, status: &mut Status) {
        for partition in self.members.read().values() {
            let own = partition.own_status();
            status.pending_samples += own.pending_samples;
            status.queue_bytes += own.queue_bytes;
            status.disk_samples += own.disk_samples;
            status.disk_bytes += own.disk_bytes;
            status.retrying = status.retrying.take().or(own.retrying);
            status.disk = status.disk.take().or(own.disk);
            status.dropping = status.dropping.take().or(own.dropping);
            status.crashed = status.crashed.take().or(own.crashed);
        }
    }
}
