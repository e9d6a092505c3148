//! The limit, the measured usage, and what may grow at that usage.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize};

use parking_lot::Mutex;

use crate::claims::BudgetClaims;
use crate::restrictions::Restrictions;
use crate::{ChargeKind, Exhausted, Pressure};

/// The limit until [`Budget::set_limit`] is called. It is fixed so that tests do not depend on the machine.
const INITIAL_LIMIT: usize = 8_usize.saturating_mul(1 << 30);

/// Caches stop growing at this usage, in percent of the limit.
const MAX_CACHING_PERCENT: u8 = 60;
/// The most that long-lived memory may use, in percent of the limit. Backpressure does not free it, so this
/// is below the usage at which backpressure ends.
pub(crate) const MAX_STATE_PERCENT: u8 = 75;
/// The usage includes socket buffers up to this percentage of the limit. Only reading frees them, so together
/// with long-lived state they must stay below the usage at which all sources pause.
const MAX_SOCKET_BUFFER_PERCENT: u8 = 15;

static PROCESS: Budget = Budget::new(INITIAL_LIMIT);

/// Returns the budget of the process.
pub fn budget() -> &'static Budget {
    &PROCESS
}

/// A memory limit and the usage that counts against it.
#[derive(Debug)]
pub struct Budget {
    limit: AtomicUsize,
    used: AtomicUsize,
    pub(crate) reserved: AtomicUsize,
    /// The part of `reserved` that `used` is assumed to include.
    pub(crate) measured_reserved: AtomicUsize,
    pub(crate) charges: [AtomicUsize; ChargeKind::COUNT],
    pressure: AtomicU8,
    pub(crate) rejections: AtomicU64,
    pub(crate) claims: Mutex<BudgetClaims>,
    pub(crate) restrictions: Mutex<Restrictions>,
}

impl Budget {
    /// Creates a budget of `limit` bytes with no usage.
    pub const fn new(limit: usize) -> Self {
        Self {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            reserved: AtomicUsize::new(0),
            measured_reserved: AtomicUsize::new(0),
            charges: [const { AtomicUsize::new(0) }; ChargeKind::COUNT],
            pressure: AtomicU8::new(Pressure::Normal as u8),
            rejections: AtomicU64::new(0),
            claims: Mutex::new(BudgetClaims::new()),
            restrictions: Mutex::new(Restrictions::new()),
        }
    }

    /// Sets the limit. Shedding follows at once, but components keep the bounds that they have derived.
    pub fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Relaxed);
    }

    /// Returns the limit in bytes.
    pub fn limit(&self) -> usize {
        self.limit.load(Relaxed)
    }

    /// Returns the limit divided by `divisor`.
    pub fn share(&self, divisor: usize) -> usize {
        self.limit() / divisor.max(1)
    }

    /// Returns a percentage of the limit.
    pub fn percent(&self, percent: u8) -> usize {
        (self.limit() as u128 * u128::from(percent) / 100) as usize
    }

    /// Returns the last measured usage in bytes.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// Returns the socket buffers that [`Self::used`] omits. They must not pause reading, but they leave no
    /// memory for further scrapes or large buffers.
    pub fn excess_socket_buffers(&self) -> usize {
        self.charged(ChargeKind::SocketBuffers).saturating_sub(self.percent(MAX_SOCKET_BUFFER_PERCENT))
    }

    /// Returns the total size of all reservations.
    pub fn reserved(&self) -> usize {
        self.reserved.load(Relaxed)
    }

    /// Returns the number of rejected reservations.
    pub fn rejections(&self) -> u64 {
        self.rejections.load(Relaxed)
    }

    /// Returns the current pressure level.
    pub fn pressure(&self) -> Pressure {
        let index = usize::from(self.pressure.load(Relaxed));
        Pressure::ALL.get(index).copied().unwrap_or(Pressure::ShedScrapes)
    }

    /// Records a measurement of the process's own memory and updates the pressure level.
    pub fn observe(&self, measured: usize) {
        let socket_buffers =
            self.charged(ChargeKind::SocketBuffers).min(self.percent(MAX_SOCKET_BUFFER_PERCENT));
        let used = measured.saturating_add(self.charged(ChargeKind::Kernel)).saturating_add(socket_buffers);
        let growth = used.saturating_sub(self.used.swap(used, Relaxed));

        // Reserved memory is allocated later, so only growth shows that the measurement includes it.
        self.update_measured_reserved(|included| included.saturating_add(growth).min(self.reserved()));
        self.pressure.store(self.pressure().next(used, self.limit()) as u8, Relaxed);
    }

    pub(crate) fn update_measured_reserved(&self, update: impl Fn(usize) -> usize) {
        // The closure never declines the update.
        let _ = self.measured_reserved.try_update(Relaxed, Relaxed, |included| Some(update(included)));
    }

    /// Adds memory that has just been allocated to the usage, until the next measurement includes it.
    pub fn anticipate(&self, bytes: usize) {
        self.used.fetch_add(bytes, Relaxed);
    }

    /// Returns whether new long-lived state, such as a series or a cache entry, may be created.
    pub fn admits_state(&self) -> bool {
        self.pressure() < Pressure::RejectState
    }

    /// Like [`Self::admits_state`], for state that is large enough to cause backpressure.
    pub fn admits_large_state(&self) -> bool {
        self.admits_state() && self.used_without_caches() < self.percent(MAX_STATE_PERCENT)
    }

    /// Returns what a cache may do. Caches yield first, because that costs only CPU time.
    pub fn cache_policy(&self) -> CachePolicy {
        match self.projected_usage() {
            used if used < self.percent(MAX_CACHING_PERCENT) => CachePolicy::Grow,
            used if used < self.percent(Pressure::Spill.threshold()) => CachePolicy::Keep,
            used if used < self.percent(Pressure::Backpressure.threshold()) => CachePolicy::Shrink,
            _ => CachePolicy::Clear,
        }
    }

    /// Returns the usage once the running scrapes have finished, which may copy their new series.
    pub fn projected_usage(&self) -> usize {
        let new_series = self.charged(ChargeKind::NewSeries);
        self.used().max(new_series).saturating_add(new_series)
    }

    /// Returns by how much a list of targets, objects or files may grow. Caches and series yield to it, but
    /// the latter only in the course of a scrape interval.
    pub fn capacity_for_growth(&self) -> usize {
        let lasting = self.unclaimed().saturating_sub(self.reserved());
        let eventually = self.percent(MAX_STATE_PERCENT).saturating_sub(lasting);

        eventually
            .min(self.percent(Pressure::ShedScrapes.threshold()).saturating_sub(self.used_without_caches()))
    }

    /// Checks that such a list may grow from `old` to `new` bytes. A small list always may.
    ///
    /// # Errors
    /// Fails if the growth exceeds [`Self::capacity_for_growth`].
    pub fn admit_growth(&self, old: usize, new: usize) -> Result<(), Exhausted> {
        let growth = new.saturating_sub(old);
        let fits = growth == 0 || new <= self.small_reservation() || growth <= self.capacity_for_growth();

        if fits { Ok(()) } else { Err(self.reject(growth)) }
    }

    /// Returns the usage that evicting the caches would not free.
    pub fn used_without_caches(&self) -> usize {
        self.used().saturating_sub(self.charged(ChargeKind::Cache))
    }

    /// Returns the usage that is neither a cache nor the series of a target.
    pub(crate) fn unclaimed(&self) -> usize {
        let series = self.claims.lock().held() + self.charged(ChargeKind::NewSeries);
        self.used_without_caches().saturating_sub(series)
    }
}

/// What a cache may do at the current usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CachePolicy {
    /// It may add entries.
    Grow,
    /// It may use the entries that it has.
    Keep,
    /// It should evict entries gradually.
    Shrink,
    /// It should evict all entries.
    Clear,
}
