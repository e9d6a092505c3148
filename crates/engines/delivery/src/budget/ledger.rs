//! The accounting of one volume: what each log uses, its fair share, and which log must free space. This
//! module does no I/O and reads no clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use memory::{Charge, ChargeKind};
use platform::fs::Space;
use tokio::sync::Notify;

use crate::config::{DEFAULT_DISK_BYTES, MIN_DISK_BYTES, VOLUME_PERCENT};

/// Queues leave this fraction of a volume free, for acknowledgements and read positions.
const HEADROOM_DIVISOR: u64 = 32;
/// The upper bound of that headroom.
const MAX_HEADROOM: u64 = 16 << 20;
/// A log without unread records may buffer this fraction of its quota in memory without backpressure, so an
/// endpoint that keeps up is not blocked by the backlog of another.
const EXEMPT_DIVISOR: u64 = 32;
/// The queues on a memory-backed volume may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 4;
/// While the logs wait for each other to free space, they stay below this part of a size limit. The rest is
/// for other files that count against the limit, such as the container's log.
const SIZE_LIMIT_CEILING_PERCENT: u64 = 90;
/// Dead letters may use this part of a quota, and those of all quotas this part of the volume's budget.
const SPARE_PERCENT: u64 = 10;
/// Together with the logs, they stay below this part, so that they are gone before backpressure starts.
const SPARE_CEILING_PERCENT: u64 = 80;

/// Identifies a log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LogKey {
    quota: u64,
    log: u64,
}

/// The result of a request for space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpaceGrant {
    /// The log may write.
    Granted,
    /// The log would exceed its fair share. It must drop its oldest segment and try again.
    Evict,
    /// There is no space now, and the log must not drop data to make some.
    Full,
}

/// The bytes of a log, or of all logs of a quota.
#[derive(Clone, Copy, Default)]
pub(super) struct Usage {
    /// On disk.
    pub stored: u64,
    /// On disk or reserved.
    claimed: u64,
    /// On disk once the data in memory has been written too.
    projected: u64,
}

/// Selects the figure of [`Usage`] by which shares are compared.
type UsageMetric = fn(Usage) -> u64;
pub(super) const CLAIMED: UsageMetric = |usage| usage.claimed;
const PROJECTED: UsageMetric = |usage| usage.projected;

#[derive(Default)]
pub(super) struct LogEntry {
    stored: u64,
    reserved: u64,
    /// Bytes in the memory of the log's queue.
    pub buffered: u64,
    /// Whether the log has unread records. If not, all its pending data is part of `buffered`.
    pub behind: bool,
    /// Whether the log's sources can wait.
    pub protected: bool,
    /// The bytes of the protected records, if only some of its sources can wait.
    pub protected_bytes: u64,
    eviction_requested: bool,
    wake: Arc<Notify>,
}

impl LogEntry {
    fn usage(&self) -> Usage {
        let projected =
            if self.behind { self.stored + self.buffered } else { self.stored.max(self.buffered) };
        Usage { stored: self.stored, claimed: self.stored + self.reserved, projected }
    }
}

#[derive(Default)]
struct QuotaEntry {
    max_bytes: Option<u64>,
    /// Whether it gets data whose source cannot wait.
    is_scraped: bool,
    /// The sum over `logs`, cached because the data path reads it.
    total: Usage,
    logs: BTreeMap<u64, LogEntry>,
}

impl QuotaEntry {
    /// Returns whether its scrapes are going to take any space that is left.
    fn has_growing_backlog(&self) -> bool {
        self.is_scraped && self.logs.values().any(|log| log.behind)
    }

    fn protected_bytes(&self) -> u64 {
        self.logs.values().map(|log| log.protected_bytes).sum()
    }
}

/// The quotas and logs of one volume.
pub(super) struct VolumeUsage {
    /// The last measurement, adjusted for what the logs have written and deleted since. The total is zero if
    /// the file system does not report a size.
    space: Space,
    /// A limit that the file system does not enforce. Exceeding it gets a pod evicted with its backlog, so
    /// no `max_bytes` raises the budget above it.
    pub size_limit: Option<u64>,
    /// Bytes written minus bytes deleted.
    pub net_written: i64,
    quotas: BTreeMap<u64, QuotaEntry>,
    next_id: u64,
    /// The files, if the volume is backed by memory.
    charge: Charge,
}

impl VolumeUsage {
    pub fn new(space: Space) -> Self {
        let charge = memory::budget().charge(ChargeKind::Kernel, 0);
        Self { space, size_limit: None, net_written: 0, quotas: BTreeMap::new(), next_id: 0, charge }
    }

    /// Applies a measurement that started when [`VolumeUsage::net_written`] was `written`.
    pub fn set_space(&mut self, space: Space, written: i64) {
        let available = space.available.saturating_add_signed(written - self.net_written);
        self.space = Space { available, ..space };
    }

    pub fn add_quota(&mut self, max_bytes: Option<u64>) -> u64 {
        self.next_id += 1;
        self.quotas.insert(self.next_id, QuotaEntry { max_bytes, ..QuotaEntry::default() });
        self.next_id
    }

    pub fn mark_scraped(&mut self, quota: u64) {
        self.quotas.entry(quota).and_modify(|quota| quota.is_scraped = true);
    }

    pub fn remove_quota(&mut self, quota: u64) {
        self.quotas.remove(&quota);
    }

    pub fn add_log(&mut self, quota: u64, stored: u64, wake: Arc<Notify>) -> LogKey {
        self.next_id += 1;
        let key = LogKey { quota, log: self.next_id };
        self.update(key, |log| *log = LogEntry { stored, behind: stored > 0, wake, ..LogEntry::default() });
        key
    }

    /// Removes a log. Files that it leaves behind count like those of any other program.
    pub fn remove_log(&mut self, key: LogKey) {
        self.update(key, |log| *log = LogEntry::default());
        self.quotas.entry(key.quota).and_modify(|quota| drop(quota.logs.remove(&key.log)));
    }

    pub fn set_stored(&mut self, key: LogKey, bytes: u64) {
        let change = bytes as i64 - self.log(key).map_or(bytes, |log| log.stored) as i64;
        self.net_written += change;
        self.space.available = self.space.available.saturating_add_signed(-change);
        self.update(key, |log| (log.stored, log.reserved) = (bytes, 0));
    }

    fn log(&self, key: LogKey) -> Option<&LogEntry> {
        self.quotas.get(&key.quota)?.logs.get(&key.log)
    }

    /// Changes the entry of a log, and the totals with it.
    pub fn update(&mut self, key: LogKey, change: impl FnOnce(&mut LogEntry)) {
        let Some(quota) = self.quotas.get_mut(&key.quota) else { return };
        let log = quota.logs.entry(key.log).or_default();

        let old = log.usage();
        change(log);
        let new = log.usage();
        quota.total.stored = quota.total.stored - old.stored + new.stored;
        quota.total.claimed = quota.total.claimed - old.claimed + new.claimed;
        quota.total.projected = quota.total.projected - old.projected + new.projected;

        if self.space.is_in_memory {
            self.charge.resize(self.total(CLAIMED) as usize);
        }
    }

    fn total(&self, metric: UsageMetric) -> u64 {
        self.quotas.values().map(|quota| metric(quota.total)).sum()
    }

    pub fn quota_total(&self, quota: u64) -> Usage {
        self.quotas.get(&quota).map(|quota| quota.total).unwrap_or_default()
    }

    fn default_budget(&self) -> u64 {
        (self.space.total / 100 * VOLUME_PERCENT).max(MIN_DISK_BYTES)
    }

    fn headroom(&self) -> u64 {
        (self.space.total / HEADROOM_DIVISOR).min(MAX_HEADROOM)
    }

    /// Returns the bytes that the logs could have on disk if only free space limited them.
    fn physical_capacity(&self) -> u64 {
        let by_limit = self.part_of_size_limit(SIZE_LIMIT_CEILING_PERCENT);
        if self.space.total == 0 {
            return by_limit;
        }
        (self.total(|usage| usage.stored) + self.space.available.saturating_sub(self.headroom()))
            .min(by_limit)
    }

    fn part_of_size_limit(&self, percent: u64) -> u64 {
        self.size_limit.map_or(u64::MAX, |limit| (limit / 100 * percent).max(MIN_DISK_BYTES))
    }

    /// Returns the budget of the volume. Explicit `max_bytes` settings can raise it above the default.
    fn capacity(&self) -> u64 {
        let by_memory =
            if self.space.is_in_memory { memory::budget().share(MEMORY_DIVISOR) as u64 } else { u64::MAX };
        let ceiling = by_memory.min(self.part_of_size_limit(VOLUME_PERCENT));
        if self.space.total == 0 {
            return ceiling;
        }
        let explicit = self.quotas.values().filter_map(|quota| quota.max_bytes).fold(0, u64::saturating_add);
        self.default_budget().max(explicit).min(self.physical_capacity()).min(ceiling)
    }

    /// Returns whether another program has filled the volume. Dropping data would then hand the space to
    /// that program, one segment after another, until the whole backlog is gone.
    fn is_filled_by_others(&self) -> bool {
        self.space.available < self.headroom() / 2
    }

    pub fn quota_max(&self, quota: u64) -> u64 {
        let explicit = self.quotas.get(&quota).and_then(|quota| quota.max_bytes);
        explicit.unwrap_or_else(|| self.default_budget().min(DEFAULT_DISK_BYTES))
    }

    /// Returns the size that a quota can reach without taking from the fair share of another.
    pub fn quota_share(&self, quota: u64, metric: UsageMetric) -> u64 {
        let others = self.quotas.iter().filter(|(id, _)| **id != quota).map(|(_, other)| metric(other.total));
        fair_share(self.capacity(), others).min(self.quota_max(quota))
    }

    /// The same for a log within its quota.
    pub fn log_share(&self, key: LogKey, metric: UsageMetric) -> u64 {
        let logs = self.quotas.get(&key.quota).into_iter().flat_map(|quota| &quota.logs);
        let others = logs.filter(|(id, _)| **id != key.log).map(|(_, other)| metric(other.usage()));
        fair_share(self.quota_share(key.quota, metric), others)
    }

    pub fn guaranteed_bytes(&self, key: LogKey) -> u64 {
        let logs = self.quotas.get(&key.quota).map_or(1, |quota| quota.logs.len().max(1));
        let volume_share = self.capacity() / self.quotas.len().max(1) as u64;
        volume_share.min(self.quota_max(key.quota)) / logs as u64
    }

    /// Returns the space for the dead letters of a quota.
    pub fn spare_bytes(&self, quota: u64) -> u64 {
        let spare = |capacity: u64, used: u64| {
            let percent = capacity / 100;
            (percent * SPARE_CEILING_PERCENT).saturating_sub(used).min(percent * SPARE_PERCENT)
        };

        let of_volume = spare(self.capacity(), self.total(CLAIMED)) / self.quotas.len().max(1) as u64;
        spare(self.quota_max(quota), self.quota_total(quota).claimed).min(of_volume)
    }

    /// Returns whether both levels have `bytes` of unused space.
    pub fn fits(&self, key: LogKey, bytes: u64) -> bool {
        self.quota_total(key.quota).claimed + bytes <= self.quota_max(key.quota)
            && self.total(CLAIMED) + bytes <= self.capacity()
    }

    /// Decides on a write. A log within its fair share does not wait for the others to free space unless the
    /// volume is physically full, so the budget can be exceeded until they have done so.
    pub fn reserve(&mut self, key: LogKey, bytes: u64) -> SpaceGrant {
        self.update(key, |log| log.reserved = 0);
        if self.fits(key, bytes) {
            self.update(key, |log| log.reserved = bytes);
            return SpaceGrant::Granted;
        }

        let limit = self.log_share(key, CLAIMED);
        if bytes > limit || self.is_filled_by_others() {
            return SpaceGrant::Full;
        }
        if self.log(key).map_or(0, |log| log.stored) + bytes > limit || self.must_yield(key, bytes) {
            return SpaceGrant::Evict;
        }

        // The reservation outlasts `Full`, so that the other logs free the space for the next attempt.
        self.update(key, |log| log.reserved = bytes);
        self.request_eviction(key.quota);
        if self.total(CLAIMED) <= self.physical_capacity() { SpaceGrant::Granted } else { SpaceGrant::Full }
    }

    /// Returns whether a backlog of scrapes must drop its own data for a write, because the space would
    /// otherwise come from acknowledged data.
    fn must_yield(&self, key: LogKey, bytes: u64) -> bool {
        let is_scraped = self.quotas.get(&key.quota).is_some_and(|quota| quota.is_scraped);
        let can_yield =
            |log: &LogEntry| log.behind && log.stored.saturating_sub(log.protected_bytes) >= bytes;
        let is_volume_full = self.total(CLAIMED) + bytes > self.capacity();

        is_scraped
            && is_volume_full
            && self.log(key).is_some_and(can_yield)
            && self.largest_quota(CLAIMED).is_some_and(|id| id != key.quota && self.is_protected(id))
    }

    /// Returns the log that must free space for a write to `quota`. When a level is over its budget, its
    /// largest member is always above the fair share.
    fn victim(&self, quota: u64) -> Option<LogKey> {
        if self.quota_total(quota).claimed > self.quota_max(quota) {
            self.largest_log(quota, CLAIMED)
        } else if self.total(CLAIMED) > self.capacity() && !self.is_filled_by_others() {
            self.largest_log(self.largest_quota(CLAIMED)?, CLAIMED)
        } else {
            None
        }
    }

    fn largest_quota(&self, metric: UsageMetric) -> Option<u64> {
        self.quotas.iter().max_by_key(|(_, quota)| metric(quota.total)).map(|(id, _)| *id)
    }

    fn largest_log(&self, quota: u64, metric: UsageMetric) -> Option<LogKey> {
        let largest = self.quotas.get(&quota)?.logs.iter().max_by_key(|(_, log)| metric(log.usage()));
        largest.map(|(log, _)| LogKey { quota, log: *log })
    }

    fn request_eviction(&mut self, quota: u64) {
        if let Some(victim) = self.victim(quota) {
            self.update(victim, |log| {
                log.eviction_requested = true;
                log.wake.notify_one();
            });
        }
    }

    /// Returns whether a log must drop a segment. Only a write starts an eviction: a backlog that exceeds a
    /// lowered budget is kept until the space is needed.
    pub fn must_evict(&mut self, key: LogKey) -> bool {
        let Some(log) = self.log(key).filter(|log| log.eviction_requested) else { return false };
        let is_victim = self.victim(key.quota) == Some(key);
        if is_victim && log.stored > 0 {
            return true;
        }

        self.update(key, |log| log.eviction_requested = false);
        if !is_victim {
            self.request_eviction(key.quota); // another log may be the largest now
        }
        false
    }

    /// Returns whether more data for this log would soon cost data of a log whose sources can wait.
    pub fn needs_backpressure(&self, key: LogKey) -> bool {
        let Some(log) = self.log(key) else { return false };
        let max_bytes = self.quota_max(key.quota);
        if self.keeps_up(key) {
            return false;
        }
        if is_nearly_full(log.usage().projected, self.share_beside_scrapes(key.quota)) {
            return true;
        }

        let quota_is_nearly_full = is_nearly_full(self.quota_total(key.quota).projected, max_bytes);
        let volume_is_nearly_full = is_nearly_full(self.total(PROJECTED), self.capacity());
        if !quota_is_nearly_full && !volume_is_nearly_full {
            return false;
        }

        is_nearly_full(log.usage().projected, self.log_share(key, PROJECTED))
            || quota_is_nearly_full && self.is_protected(key.quota)
            || volume_is_nearly_full && self.largest_quota(PROJECTED).is_some_and(|id| self.is_protected(id))
    }

    /// Like [`VolumeUsage::needs_backpressure`], for a log that protects only some records.
    pub fn rejects_protected(&self, key: LogKey, unwritten: u64) -> bool {
        let protected = self.quotas.get(&key.quota).map_or(0, QuotaEntry::protected_bytes) + unwritten;
        let displaces_protected = || {
            is_nearly_full(self.total(PROJECTED), self.capacity())
                && self.largest_quota(PROJECTED).is_some_and(|id| id != key.quota && self.is_protected(id))
        };

        protected > 0
            && !self.keeps_up(key)
            && (is_nearly_full(protected, self.protected_share(key.quota)) || displaces_protected())
    }

    /// Returns whether the protected records of a log's quota are far beyond what backpressure allows. The share
    /// of the volume does not count, because it shrinks through no fault of their senders.
    pub fn has_excess_protected(&self, key: LogKey) -> bool {
        self.quotas.get(&key.quota).is_some_and(|quota| {
            let size = self.quota_max(key.quota).min(self.capacity());
            quota.protected_bytes() > protected_part(quota, size).midpoint(size)
        })
    }

    /// Returns the space for the protected records of a quota.
    fn protected_share(&self, quota: u64) -> u64 {
        let size = self.quota_share(quota, PROJECTED).min(self.share_beside_scrapes(quota));
        self.quotas.get(&quota).map_or(size, |quota| protected_part(quota, size))
    }

    /// Returns the share of the volume that remains for a quota once the backlogs of scrapes have grown.
    fn share_beside_scrapes(&self, quota: u64) -> u64 {
        let others = self.quotas.iter().filter(|(id, other)| **id != quota && other.has_growing_backlog());
        let demands = Vec::from_iter(others.map(|(id, _)| self.quota_max(*id)));

        if demands.is_empty() { u64::MAX } else { fair_share(self.capacity(), demands) }
    }

    fn keeps_up(&self, key: LogKey) -> bool {
        let budget = self.default_budget().min(self.part_of_size_limit(VOLUME_PERCENT));
        let exempt_bytes = self.quota_max(key.quota).min(budget) / EXEMPT_DIVISOR;
        self.log(key).is_none_or(|log| !log.behind && log.buffered <= exempt_bytes)
    }

    /// Returns whether the largest log of `quota`, which would lose data first, mostly has data whose sources
    /// can wait.
    fn is_protected(&self, quota: u64) -> bool {
        let largest = self.largest_log(quota, PROJECTED).and_then(|key| self.log(key));
        largest.is_some_and(|log| log.protected || log.protected_bytes > log.stored / 2)
    }
}

/// Returns how much of `size` protected records may take. Even without scrapes, the segment that is being read
/// must fit beside them, because nothing can be dropped from it.
fn protected_part(quota: &QuotaEntry, size: u64) -> u64 {
    if quota.is_scraped { size / 2 } else { size - size / crate::spool::MIN_SEGMENTS }
}

/// Backpressure starts at 90 %. The rest is for data that sources have already sent.
fn is_nearly_full(bytes: u64, capacity: u64) -> bool {
    bytes > capacity / 10 * 9
}

/// Returns the max-min fair share of `capacity` for a member with unlimited demand, given the demands of the
/// `others`.
fn fair_share(mut capacity: u64, others: impl IntoIterator<Item = u64>) -> u64 {
    // Most members have no data, which then saves the allocation.
    let mut others = Vec::from_iter(others.into_iter().filter(|demand| *demand > 0));
    others.sort_unstable();
    let mut members = others.len() as u64 + 1;
    for demand in others {
        if demand > capacity / members {
            break;
        }
        capacity -= demand;
        members -= 1;
    }
    capacity / members
}
