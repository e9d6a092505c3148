//! The metrics of a queue. The caller that starts the endpoint chooses their names.

use std::ops::{AddAssign, SubAssign};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use parking_lot::Mutex;
use prometheus::{IntCounter, IntGauge};

/// The metric handles of one endpoint, shared with its partitions. Counts are rows unless stated otherwise.
pub struct Counters<T> {
    /// The data that is queued in memory.
    pub pending: Pending<T>,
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
    /// In partially rejected requests, and not accounted for by the response.
    pub unconfirmed: IntCounter,
    /// Moved to the isolation queue.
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
}

impl<T: Copy + Default + AddAssign + SubAssign> Counters<T> {
    /// Returns handles for a partition. It adds to the counts and sizes, but not to the limits and shards.
    pub(crate) fn for_partition(&self) -> Self {
        Self {
            pending: Pending { total: self.pending.total.clone(), own: Mutex::default() },
            rejected_payloads: self.rejected_payloads.clone(),
            rejected: self.rejected.clone(),
            spilled: self.spilled.clone(),
            replayed: self.replayed.clone(),
            disk_full: self.disk_full.clone(),
            corrupt: self.corrupt.clone(),
            corrupt_records: self.corrupt_records.clone(),
            disk_errors: self.disk_errors.clone(),
            pauses_expired: self.pauses_expired.clone(),
            adopted: self.adopted.clone(),
            unconfirmed: self.unconfirmed.clone(),
            isolated: self.isolated.clone(),
            partitions: self.partitions.new_share(),
            queue_bytes: self.queue_bytes.new_share(),
            paused: self.paused.new_share(),
            disk_bytes: self.disk_bytes.new_share(),
            disk_max_bytes: GaugeShare::default(),
            disk_rows: self.disk_rows.new_share(),
            shards: GaugeShare::default(),
            shards_desired: GaugeShare::default(),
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

    pub(crate) fn new_share(&self) -> Self {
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

/// One queue's part of what an endpoint has in memory.
pub struct Pending<T> {
    total: Arc<Mutex<Total<T>>>,
    own: Mutex<T>,
}

struct Total<T> {
    sum: T,
    report: Box<dyn Fn(T) + Send>,
}

impl<T: Copy + Default + AddAssign + SubAssign> Pending<T> {
    /// `report` receives the sum over all queues after each change.
    pub fn new(report: impl Fn(T) + Send + 'static) -> Self {
        let total = Total { sum: T::default(), report: Box::new(report) };
        Self { total: Arc::new(Mutex::new(total)), own: Mutex::default() }
    }

    pub(crate) fn set(&self, value: T) {
        let mut total = self.total.lock();
        total.sum -= std::mem::replace(&mut *self.own.lock(), value);
        total.sum += value;
        (total.report)(total.sum);
    }
}
