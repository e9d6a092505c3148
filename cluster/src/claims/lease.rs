//! The right to scrape a key.
//!
//! A scrape loop checks its lease before each scrape, and a handover closes the lease under the same lock.
//! The node lease additionally prevents a stalled node from scraping keys that peers may have taken over. The
//! ownership machine decides which keys get a lease.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;
use prometheus::IntCounter;

use crate::{
    clock::Clock,
    slots::{MAX_SLEWED_BACK_MS, SlotNumber},
};

/// A slot that is further ahead than this was begun before the clock jumped back. Clock skew between nodes
/// accounts for a few seconds at most.
const MAX_AHEAD_MS: u64 = MAX_SLEWED_BACK_MS / 2;

/// The deadline until which any slot may start. Shared by all leases of a node.
#[derive(Clone)]
pub(crate) struct NodeLease {
    clock: Clock,
    until_ms: Arc<AtomicU64>,
    rejected: Option<IntCounter>,
}

impl NodeLease {
    /// A deadline that the clock never reaches. It is a number, because the deadline is stored in an atomic.
    const NO_DEADLINE: u64 = u64::MAX;

    /// Creates a node lease that is expired until it is extended.
    pub(crate) fn new(clock: Clock, rejected: IntCounter) -> Self {
        Self { clock, until_ms: Arc::default(), rejected: Some(rejected) }
    }

    /// Creates a node lease that never expires.
    pub(crate) fn unbounded(clock: Clock) -> Self {
        Self { clock, until_ms: Arc::new(AtomicU64::new(Self::NO_DEADLINE)), rejected: None }
    }

    /// Sets the deadline, as a reading of the monotonic clock.
    pub(crate) fn set_deadline(&self, until_ms: u64) {
        self.until_ms.store(until_ms, Ordering::Release);
    }

    fn is_expired(&self) -> bool {
        self.clock.mono_ms() >= self.until_ms.load(Ordering::Acquire)
    }
}

/// The revocable right to scrape one key. Clones share it.
#[derive(Clone)]
pub struct Lease {
    /// One pointer, because several tables hold a clone for each key.
    shared: Arc<SharedLease>,
}

struct SharedLease {
    state: Mutex<LeaseState>,
    node: NodeLease,
}

struct LeaseState {
    open: bool,
    /// Whether the work is continuous, so that no slot counts as missed while the key is held.
    is_continuous: bool,
    /// The next slot that may begin.
    next: SlotNumber,
    last: Option<SlotNumber>,
    interval_ms: u64,
}

impl LeaseState {
    /// Forgets slots that lie in the future. They would block the key until the clock has caught up.
    fn rewind(&mut self, now_ms: u64) {
        let latest_plausible = SlotNumber(now_ms.saturating_add(MAX_AHEAD_MS) / self.interval_ms).next();

        if self.next > latest_plausible {
            // Depending on the key's phase, the current slot is this quotient or the one before it.
            self.next = SlotNumber(now_ms / self.interval_ms).previous();
            self.last = None;
        }
    }
}

impl Lease {
    pub(crate) fn new(node: NodeLease, first_slot: SlotNumber, interval_ms: u64) -> Self {
        let state = LeaseState {
            open: true,
            is_continuous: false,
            next: first_slot,
            last: None,
            interval_ms: interval_ms.max(1),
        };
        Self { shared: Arc::new(SharedLease { state: Mutex::new(state), node }) }
    }

    /// Starts a slot. Call this immediately before the scrape.
    ///
    /// Returns `false` if the key is no longer held, if this or a later slot has already started, if the slot
    /// precedes the first one, or if the node lease has expired. Costs an uncontended lock and a clock read.
    #[must_use]
    pub fn begin(&self, slot: SlotNumber) -> bool {
        self.begin_if(slot, |state| slot >= state.next)
    }

    /// Like `begin`, for a key that covers several scrapes: the last started slot may be started again while
    /// the key is held. The caller must ensure that no scrape uses a slot twice.
    #[must_use]
    pub fn begin_shared(&self, slot: SlotNumber) -> bool {
        self.begin_if(slot, |state| slot >= state.next || state.last == Some(slot))
    }

    fn begin_if(&self, slot: SlotNumber, is_allowed: impl Fn(&LeaseState) -> bool) -> bool {
        let mut state = self.shared.state.lock();
        if !is_allowed(&state) && self.shared.node.clock.has_jumped_back() {
            state.rewind(self.shared.node.clock.now().wall_ms);
        }

        // Check under the lock, so that a loop that is suspended between the checks cannot pass.
        let allowed = state.open && is_allowed(&state) && !self.shared.node.is_expired();
        if allowed {
            state.next = slot.next();
            state.last = Some(slot);
        } else if let Some(rejected) = &self.shared.node.rejected {
            rejected.inc();
        }
        allowed
    }

    /// Whether the key is still held. It may be lost right after; only [`Self::begin`] decides.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.shared.state.lock().open && !self.shared.node.is_expired()
    }

    /// Declares that the work on this key is continuous and does not call [`Self::begin`]. Otherwise, a
    /// handover reports every slot since the start of the lease as a missed scrape.
    pub fn set_continuous(&self) {
        self.shared.state.lock().is_continuous = true;
    }

    /// Closes the lease and returns the last slot that started.
    pub(crate) fn close(&self) -> Option<SlotNumber> {
        let mut state = self.shared.state.lock();
        if state.open && state.is_continuous {
            // Depending on the key's phase, this quotient is the current slot or the next one.
            state.last = Some(SlotNumber(self.shared.node.clock.now().wall_ms / state.interval_ms));
        }
        state.open = false;
        state.last
    }
}
