//! Tracks the component that a thread is working for, and each component's resource usage.
//!
//! Every thread has a current [`CostOwner`]. Changing it is a store to a thread-local variable. The `profiler`
//! crate samples CPU time and allocations, and charges each sample to the current account. Code that runs for
//! a component starts tasks with [`spawn`], [`spawn_blocking`] or [`inherit`], so that they keep its account.

mod task;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU16, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

pub use task::{Attributed, inherit, spawn, spawn_blocking};

/// The maximum number of accounts. Accounts are never reused, because memory can outlive its component.
const MAX_ACCOUNTS: usize = 16_384;

static ACCOUNTS: Mutex<BTreeMap<Arc<str>, CostOwner>> = Mutex::new(BTreeMap::new());
static NAMES: [OnceLock<Arc<str>>; MAX_ACCOUNTS] = [const { OnceLock::new() }; MAX_ACCOUNTS];
static COUNTERS: [Counters; MAX_ACCOUNTS] = [const { Counters::new() }; MAX_ACCOUNTS];

thread_local! {
    // Atomic, because a signal handler reads it. Without a destructor, access never allocates or fails.
    static CURRENT: AtomicU16 = const { AtomicU16::new(0) };
}

struct Counters {
    cpu_nanos: AtomicU64,
    live_bytes: AtomicU64,
    allocated_bytes: AtomicU64,
}

impl Counters {
    const fn new() -> Self {
        Self {
            cpu_nanos: AtomicU64::new(0),
            live_bytes: AtomicU64::new(0),
            allocated_bytes: AtomicU64::new(0),
        }
    }
}

/// The estimated resource usage of an account since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// User and system CPU time.
    pub cpu: Duration,
    /// Heap memory that has been allocated and not yet freed.
    pub live_bytes: u64,
    /// All heap memory that has been allocated.
    pub allocated_bytes: u64,
}

/// The resource account of a component.
///
/// [`CostOwner::current`] and the `record_*` methods neither lock nor allocate, so they are safe to call in a
/// signal handler and in the allocator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CostOwner(u16);

impl CostOwner {
    /// The account for work that belongs to no component.
    pub const UNATTRIBUTED: Self = Self(0);

    /// Returns the account of a component, creating it if necessary. Returns [`CostOwner::UNATTRIBUTED`] if the
    /// maximum number of accounts has been reached.
    pub fn named(id: &str) -> Self {
        let mut accounts = ACCOUNTS.lock();
        if let Some(account) = accounts.get(id) {
            return *account;
        }
        let index = accounts.len() + 1;
        let Some(name) = NAMES.get(index) else { return Self::UNATTRIBUTED };
        let account = Self(index as u16);
        accounts.insert(Arc::clone(name.get_or_init(|| Arc::from(id))), account);
        account
    }

    /// Returns the account of a component, if it has one.
    pub fn find(id: &str) -> Option<Self> {
        ACCOUNTS.lock().get(id).copied()
    }

    /// Returns the account of the component that has the most live memory.
    pub fn largest() -> Option<Self> {
        ACCOUNTS.lock().values().copied().max_by_key(|account| account.usage().live_bytes)
    }

    /// Returns the account that the calling thread is working for.
    #[inline]
    pub fn current() -> Self {
        Self(CURRENT.with(|current| current.load(Relaxed)))
    }

    /// Returns the component's ID, or `None` for [`CostOwner::UNATTRIBUTED`].
    pub fn name(self) -> Option<&'static str> {
        NAMES[usize::from(self.0)].get().map(|name| &**name)
    }

    /// Runs `work` with this account as the current one.
    #[inline]
    pub fn scope<T>(self, work: impl FnOnce() -> T) -> T {
        let _previous = Restore(Self::current());
        self.make_current();
        work()
    }

    /// Wraps a future so that every poll runs with this account as the current one.
    pub fn attach<F: Future>(self, future: F) -> Attributed<F> {
        Attributed::new(self, future)
    }

    /// Returns the usage that has been recorded.
    pub fn usage(self) -> Usage {
        let counters = self.counters();
        Usage {
            cpu: Duration::from_nanos(counters.cpu_nanos.load(Relaxed)),
            live_bytes: counters.live_bytes.load(Relaxed),
            allocated_bytes: counters.allocated_bytes.load(Relaxed),
        }
    }

    /// Records CPU time.
    pub fn record_cpu(self, nanos: u64) {
        self.counters().cpu_nanos.fetch_add(nanos, Relaxed);
    }

    /// Records allocated memory.
    pub fn record_allocation(self, bytes: u64) {
        self.counters().live_bytes.fetch_add(bytes, Relaxed);
        self.counters().allocated_bytes.fetch_add(bytes, Relaxed);
    }

    /// Records that memory passed to [`CostOwner::record_allocation`] has been freed.
    pub fn record_free(self, bytes: u64) {
        self.counters().live_bytes.fetch_sub(bytes, Relaxed);
    }

    #[inline]
    fn make_current(self) {
        CURRENT.with(|current| current.store(self.0, Relaxed));
    }

    fn counters(self) -> &'static Counters {
        &COUNTERS[usize::from(self.0)]
    }
}

/// Restores an account on drop, including during a panic.
struct Restore(CostOwner);

impl Drop for Restore {
    #[inline]
    fn drop(&mut self) {
        self.0.make_current();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes_nest_and_end_on_panic() {
        let (outer, inner) = (CostOwner::named("outer"), CostOwner::named("inner"));
        outer.scope(|| {
            assert_eq!(inner.scope(CostOwner::current), inner);
            assert!(std::panic::catch_unwind(|| inner.scope::<()>(|| panic!("expected"))).is_err());
            assert_eq!(CostOwner::current(), outer);
        });
        assert_eq!(CostOwner::current(), CostOwner::UNATTRIBUTED);
    }

    #[test]
    fn account_is_identified_by_component_id() {
        assert_eq!(CostOwner::find("a"), None);
        let account = CostOwner::named("a");
        assert_eq!((CostOwner::named("a"), CostOwner::find("a")), (account, Some(account)));
        assert_eq!((account.name(), CostOwner::UNATTRIBUTED.name()), (Some("a"), None));
        account.record_allocation(10);
        account.record_free(4);
        account.record_cpu(7);
        assert_eq!(
            account.usage(),
            Usage { cpu: Duration::from_nanos(7), live_bytes: 6, allocated_bytes: 10 }
        );
    }
}
