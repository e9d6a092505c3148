//! Divides the memory for fetch responses among the brokers of all consumers.
//!
//! A broker returns a whole record batch whatever a fetch requests, and the library receives from all brokers
//! at once. Only the size at which it rejects a response bounds that memory.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::limits::Limits;
use super::listing::Listing;
use crate::client::NativeConsumer;
use crate::native;

/// The number of connections on which the consumers of this process may be fetching.
static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// The largest response that a consumer accepts from each broker. It fetches larger batches one at a time.
pub(super) struct ResponseLimit {
    consumer: Arc<NativeConsumer>,
    limits: Limits,
    /// The number of brokers in the cluster.
    brokers: usize,
    /// The size of the response to a listing, to which the limit applies too.
    metadata_bytes: usize,
    /// This consumer's part of [`CONNECTIONS`].
    connections: usize,
    /// The number of rejected responses.
    rejections: usize,
    /// The value that the library has.
    applied_bytes: usize,
}

impl ResponseLimit {
    pub(super) fn new(consumer: Arc<NativeConsumer>, limits: Limits) -> Self {
        let applied_bytes = limits.max_response_bytes();
        Self { consumer, limits, brokers: 1, metadata_bytes: 0, connections: 0, rejections: 0, applied_bytes }
    }

    pub(super) fn bytes(&self) -> usize {
        self.applied_bytes
    }

    pub(super) fn observe(&mut self, listing: &Listing) {
        self.brokers = listing.brokers;
        self.metadata_bytes = listing.metadata_bytes;
    }

    /// Must precede each assignment. A revocation changes nothing, because its fetches are still in flight.
    pub(super) fn set_partitions(&mut self, partitions: usize) {
        // Leaders change, so each partition may be on another broker.
        let connections = partitions.min(self.brokers);

        CONNECTIONS.fetch_add(connections, Relaxed);
        CONNECTIONS.fetch_sub(self.connections, Relaxed);
        self.connections = connections;
        self.apply();
    }

    pub(super) fn record_rejection(&mut self) {
        self.rejections += 1;
    }

    /// Passes the current limit to the library. It changes with the assignments of other consumers too.
    pub(super) fn apply(&mut self) {
        if self.connections == 0 {
            return;
        }

        // The cluster may grow until the next listing.
        let share = self.limits.response_share(CONNECTIONS.load(Relaxed)).max(2 * self.metadata_bytes);

        // The library suppresses a repeated error for 30 seconds, unless the limit in its text has changed.
        let bytes = share.min(self.limits.max_response_bytes()) - self.rejections % 2;

        if bytes != self.applied_bytes {
            native::set_max_response_bytes(&self.consumer, bytes);
            self.applied_bytes = bytes;
        }
    }
}

impl Drop for ResponseLimit {
    fn drop(&mut self) {
        CONNECTIONS.fetch_sub(self.connections, Relaxed);
    }
}
