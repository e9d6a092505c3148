//! The metrics of a queue. The caller that starts the endpoint chooses their names.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use prometheus::{IntCounter, IntGauge};

use crate::account::RowTotals;

/// The metric handles of one endpoint, shared with its partitions. Counts are rows unless stated otherwise.
///
/// A clone adds to the same metrics, and has its own share of each gauge.
#[derive(Clone)]
pub struct Counters<T> {
    /// How the rows have left the endpoint. Unlike the metrics, a new endpoint starts them at zero.
    pub totals: Arc<RowTotals>,
    /// The data that is queued in memory.
    pub pending: Vec<PendingGauge<T>>,
    /// Payloads that were not accepted because the queue was full.
    pub rejected_payloads: IntCounter,
    /// The rows of those payloads.
    pub rejected: IntCounter,
    /// Written to disk.
    pub spilled: IntCounter,
    /// Read back from disk.
    pub replayed: IntCounter,
    /// Dropped as the oldest data on a full disk.
    pub disk_full: IntCounter,
    /// Could not be read back.
    pub corrupt: IntCounter,
    /// Records that could not be read.
    pub corrupt_records: IntCounter,
    /// Failed attempts to write.
    pub disk_errors: IntCounter,
    /// Sources that were paused for too long.
    pub pauses_expired: IntCounter,
    /// Adopted from departing nodes.
    pub adopted: IntCounter,
    /// Counted as failed after a partial write, although the backend may have stored them.
    pub unconfirmed: IntCounter,
    /// Rejected, and passed to the dead-letter queue.
    pub isolated: IntCounter,
    /// Partitions that exist now, including the isolation queue.
    pub partitions: GaugeShare,
    /// Bytes in memory.
    pub queue_bytes: GaugeShare,
    /// Held back for paused sources.
    pub paused: GaugeShare,
    /// Bytes on disk.
    pub disk_bytes: GaugeShare,
    /// The limit on bytes on disk.
    pub disk_max_bytes: GaugeShare,
    /// On disk and not in memory.
    pub disk_rows: GaugeShare,
    /// Shards that send.
    pub shards: GaugeShare,
    /// Shards that the incoming and outgoing rates call for.
    pub shards_desired: GaugeShare,
    /// The age of the oldest undelivered data in seconds. The main queue sets it for its partitions too.
    pub oldest_age: GaugeShare,
    /// Seconds for which the send rate limit has delayed requests.
    pub rate_limited: IntCounter,
}

impl<T: Clone> Counters<T> {
    /// Returns handles for a partition. It adds to the counts and sizes, but not to the limits and shards.
    pub(crate) fn for_partition(&self) -> Self {
        Self {
            disk_max_bytes: GaugeShare::default(),
            shards: GaugeShare::default(),
            shards_desired: GaugeShare::default(),
            ..self.clone()
        }
    }
}

/// One queue's part of a gauge that sums several queues. Dropping it removes that part.
#[derive(Default)]
pub struct GaugeShare {
    gauge: Option<IntGauge>,
    own: AtomicI64,
}

impl GaugeShare {
    /// Sets this part.
    pub fn set(&self, value: i64) {
        let change = value.wrapping_sub(self.own.swap(value, Relaxed));
        if change != 0
            && let Some(gauge) = &self.gauge
        {
            gauge.add(change);
        }
    }

    /// Returns this part.
    pub fn get(&self) -> i64 {
        self.own.load(Relaxed)
    }
}

impl Clone for GaugeShare {
    /// Returns another part of the same gauge, which is zero.
    fn clone(&self) -> Self {
        Self { gauge: self.gauge.clone(), own: AtomicI64::new(0) }
    }
}

impl From<IntGauge> for GaugeShare {
    fn from(gauge: IntGauge) -> Self {
        Self { gauge: Some(gauge), own: AtomicI64::new(0) }
    }
}

impl Drop for GaugeShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A gauge, and the figure of [`Payload::Counts`](crate::Payload::Counts) that it reports.
pub type PendingGauge<T> = (GaugeShare, fn(T) -> usize);
