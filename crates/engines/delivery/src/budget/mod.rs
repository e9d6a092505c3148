//! The disk budget: how much space the queues of this process may use, and which queue drops data when the
//! space is exhausted.
//!
//! There are two levels. All endpoints on a volume share the volume's budget, and all logs of an endpoint
//! share the endpoint's [`Quota`]. Both levels are max-min fair: a member may use any capacity that the
//! others leave unused, and only a member above its fair share loses data. `ledger` has the arithmetic; this
//! module adds locking and measures the volume.

mod ledger;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::fs::Space;
use tokio::sync::Notify;

pub(crate) use ledger::SpaceGrant;
use ledger::{CLAIMED, LogKey, VolumeUsage};

/// Free space is measured at most this often while writes succeed.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// The volumes that have a quota, by device number.
static VOLUMES: Mutex<BTreeMap<u64, Weak<Volume>>> = Mutex::new(BTreeMap::new());

/// The limits of [`limit_volume`], by device number.
static SIZE_LIMITS: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

/// Makes the queues treat the volume that contains `directory` as having at most `bytes`. This is for a limit
/// that the file system does not report, such as that of a pod's ephemeral storage. Call it before the first
/// queue is opened.
///
/// # Errors
/// The directory does not exist or is not accessible.
pub fn limit_volume(directory: &Path, bytes: u64) -> io::Result<()> {
    let device = platform::fs::stat(directory)?.dev();

    SIZE_LIMITS.lock().insert(device, bytes);
    Ok(())
}

/// Measures the volume that contains a directory.
type MeasureFn = Box<dyn Fn(&Path) -> io::Result<Space> + Send + Sync>;

/// The budget of one file system.
struct Volume {
    /// The data path takes this lock, so it is never held during a system call.
    ledger: Mutex<VolumeUsage>,
    measure: MeasureFn,
    measured_at: Mutex<Instant>,
}

impl Volume {
    fn new(space: Space, measure: MeasureFn) -> Arc<Self> {
        let ledger = Mutex::new(VolumeUsage::new(space));
        Arc::new(Self { ledger, measure, measured_at: Mutex::new(Instant::now()) })
    }

    /// Returns the volume that contains `directory`.
    fn containing(directory: &Path) -> io::Result<Arc<Self>> {
        let device = platform::fs::stat(directory)?.dev();
        let space = platform::fs::space(directory)?;

        let mut volumes = VOLUMES.lock();
        volumes.retain(|_, volume| volume.strong_count() > 0);
        if let Some(volume) = volumes.get(&device).and_then(Weak::upgrade) {
            return Ok(volume);
        }
        let volume = Self::new(space, Box::new(|directory| platform::fs::space(directory)));
        volume.ledger.lock().size_limit = SIZE_LIMITS.lock().get(&device).copied();
        volumes.insert(device, Arc::downgrade(&volume));
        Ok(volume)
    }

    fn is_stale(&self) -> bool {
        self.measured_at.lock().elapsed() >= MEASURE_INTERVAL
    }

    /// Measures the free space again. On an error, the previous estimate remains in effect.
    fn refresh(&self, directory: &Path) {
        *self.measured_at.lock() = Instant::now();
        let written = self.ledger.lock().net_written;
        if let Ok(space) = (self.measure)(directory) {
            self.ledger.lock().set_space(space, written);
        }
    }
}

/// The disk space of one endpoint, which any number of logs can share.
pub(crate) struct Quota {
    volume: Arc<Volume>,
    id: u64,
}

impl Quota {
    /// Creates a quota on the volume that contains `directory`, and creates the directory if it is missing.
    /// Without `max_bytes`, the quota is [`DEFAULT_DISK_BYTES`](crate::DEFAULT_DISK_BYTES), or
    /// [`VOLUME_PERCENT`](crate::VOLUME_PERCENT) of the volume if that is less.
    ///
    /// # Errors
    /// The directory cannot be created, or its volume cannot be measured.
    pub fn new(directory: &Path, max_bytes: Option<u64>) -> io::Result<Arc<Self>> {
        crate::files::create_private_directory(directory)?;
        Ok(Self::on_volume(Volume::containing(directory)?, max_bytes))
    }

    fn on_volume(volume: Arc<Volume>, max_bytes: Option<u64>) -> Arc<Self> {
        let id = volume.ledger.lock().add_quota(max_bytes);
        Arc::new(Self { volume, id })
    }

    /// Returns the bytes that the open logs of this quota have on disk.
    pub fn used(&self) -> u64 {
        self.ledger().quota_total(self.id).stored
    }

    /// Returns the bytes that this quota can use now: [`Quota::max_bytes`], or less if other quotas or other
    /// files take up the volume.
    pub fn limit(&self) -> u64 {
        self.ledger().quota_share(self.id, CLAIMED)
    }

    /// Returns the configured or default size.
    pub fn max_bytes(&self) -> u64 {
        self.ledger().quota_max(self.id)
    }

    /// Returns the space for the endpoint's dead letters. They have no account, so they never count against
    /// a log, and must shrink as this value does. `directory` is on the volume. May block.
    pub fn spare_bytes(&self, directory: &Path) -> u64 {
        if self.volume.is_stale() {
            self.volume.refresh(directory);
        }
        self.ledger().spare_bytes(self.id)
    }

    /// Notes that the quota gets data whose source cannot wait.
    pub fn mark_scraped(&self) {
        self.ledger().mark_scraped(self.id);
    }

    /// Adds a log in `directory` that already has `stored` bytes on disk.
    pub fn open_account(self: &Arc<Self>, directory: &Path, stored: u64) -> Arc<DiskShare> {
        let eviction_requested = Arc::new(Notify::new());
        let key = self.ledger().add_log(self.id, stored, eviction_requested.clone());
        self.volume.refresh(directory);
        Arc::new(DiskShare { quota: self.clone(), key, directory: directory.to_owned(), eviction_requested })
    }

    fn ledger(&self) -> MutexGuard<'_, VolumeUsage> {
        self.volume.ledger.lock()
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        self.ledger().remove_quota(self.id);
    }
}

/// One log's part of a [`Quota`].
pub(crate) struct DiskShare {
    pub quota: Arc<Quota>,
    /// Notified when [`DiskShare::must_evict`] may have become true.
    pub eviction_requested: Arc<Notify>,
    key: LogKey,
    directory: PathBuf,
}

impl DiskShare {
    /// Reserves space for a write. The reservation lasts until [`DiskShare::set_stored`]. May block.
    pub fn reserve(&self, bytes: u64) -> SpaceGrant {
        let volume = &self.quota.volume;
        // Data is never dropped because of an outdated measurement.
        if volume.is_stale() || !self.quota.ledger().fits(self.key, bytes) {
            volume.refresh(&self.directory);
        }
        self.quota.ledger().reserve(self.key, bytes)
    }

    /// Records the size of the log's files and of the protected records in them, and ends its reservation.
    pub fn set_stored(&self, bytes: u64, protected_bytes: u64) {
        let mut ledger = self.quota.ledger();
        ledger.set_stored(self.key, bytes);
        ledger.update(self.key, |log| log.protected_bytes = protected_bytes);
    }

    /// Records the bytes that the log's queue has in memory, and whether the log has unread records.
    pub fn set_backlog(&self, buffered: u64, behind: bool) {
        self.quota.ledger().update(self.key, |log| (log.buffered, log.behind) = (buffered, behind));
    }

    /// Marks the log as one whose sources can wait. Other such logs apply backpressure instead of taking its
    /// space.
    pub fn protect(&self) {
        self.quota.ledger().update(self.key, |log| log.protected = true);
    }

    /// Returns whether sources should wait, given that the log's queue has `buffered` bytes in memory.
    pub fn needs_backpressure(&self, buffered: u64) -> bool {
        let mut ledger = self.quota.ledger();
        ledger.update(self.key, |log| log.buffered = buffered);
        ledger.needs_backpressure(self.key)
    }

    /// Like [`DiskShare::needs_backpressure`], for a log that protects only some records. `unwritten` of its
    /// `buffered` bytes are about to join those.
    pub fn rejects_protected(&self, buffered: u64, unwritten: u64) -> bool {
        let mut ledger = self.quota.ledger();
        ledger.update(self.key, |log| log.buffered = buffered);
        ledger.rejects_protected(self.key, unwritten)
    }

    /// Returns whether the protected records have exceeded their share, because their senders have other
    /// queues that work.
    pub fn has_excess_protected(&self) -> bool {
        self.quota.ledger().has_excess_protected(self.key)
    }

    /// Returns whether the log must drop its oldest segment because another log needs the space.
    pub fn must_evict(&self) -> bool {
        self.quota.ledger().must_evict(self.key)
    }

    /// Returns the size that the log can reach now without losing data.
    pub fn limit(&self) -> u64 {
        self.quota.ledger().log_share(self.key, CLAIMED)
    }

    /// Returns the size that the log could keep if every log needed as much space as possible.
    pub fn guaranteed_bytes(&self) -> u64 {
        self.quota.ledger().guaranteed_bytes(self.key)
    }
}

impl Drop for DiskShare {
    fn drop(&mut self) {
        self.quota.ledger().remove_log(self.key);
    }
}
