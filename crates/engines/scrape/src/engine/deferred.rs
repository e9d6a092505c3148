//! Results of scrapes that got no response, held until it is known that this node's own network worked.
//!
//! A node that is cut off cannot reach its targets or its receiver. If it queued `up=0` and staleness markers
//! meanwhile, it would deliver them after the partition, behind the samples that other nodes have written.

use std::collections::VecDeque;

use hashbrown::HashMap;
use model::Batch;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::engine::Shared;
use crate::engine::ids::ClaimKey;
use crate::engine::task::forward_batches;
use crate::target::slots::NetworkState;

/// The maximum number of failures held per key. Beyond that, the oldest one is forwarded.
const MAX_FAILURES: usize = 256;

/// A scrape that got no response.
pub(super) struct DeferredFailure {
    pub(super) start: Instant,
    pub(super) end: Instant,
    /// Its staleness markers and its report.
    pub(super) batches: Vec<Batch>,
}

/// The held failures by key, oldest first. They are forwarded under the lock, so that a later scrape cannot
/// overtake them.
#[derive(Default)]
pub(super) struct DeferredFailures(Mutex<HashMap<ClaimKey, VecDeque<DeferredFailure>>>);

impl DeferredFailures {
    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Adds a failure, or forwards it at once if the network is known to work.
    pub(super) fn push(&self, shared: &Shared, key: ClaimKey, failure: DeferredFailure) {
        let mut keys = self.0.lock();
        let failures = keys.entry(key).or_default();
        failures.push_back(failure);
        resolve(shared, failures, Resolve::Known);
        if failures.is_empty() {
            keys.remove(&key);
        }
    }

    /// Forwards or drops every failure whose cause is known by now.
    pub(super) fn resolve_pending(&self, shared: &Shared) {
        self.0.lock().retain(|_, failures| {
            resolve(shared, failures, Resolve::Known);
            !failures.is_empty()
        });
    }

    /// Forwards or drops all failures of a key, because newer samples are about to follow.
    pub(super) fn flush(&self, shared: &Shared, key: ClaimKey) {
        let mut keys = self.0.lock();
        if let Some(mut failures) = keys.remove(&key) {
            resolve(shared, &mut failures, Resolve::All);
        }
    }

    /// Forwards or drops the failures of all keys.
    pub(super) fn flush_all(&self, shared: &Shared) {
        self.0.lock().drain().for_each(|(_, mut failures)| resolve(shared, &mut failures, Resolve::All));
    }

    /// Drops the failures of a key that another node may already have written newer samples for.
    pub(super) fn discard(&self, shared: &Shared, key: ClaimKey) {
        let count = self.0.lock().remove(&key).map_or(0, |failures| failures.len());
        shared.deps.metrics.failures_discarded.inc_by(count as u64);
    }
}

/// Which of the held failures to resolve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Resolve {
    /// Those whose cause is known, and those beyond [`MAX_FAILURES`].
    Known,
    /// All of them, because none can be held any longer.
    All,
}

/// Forwards or drops failures from the front.
fn resolve(shared: &Shared, failures: &mut VecDeque<DeferredFailure>, scope: Resolve) {
    let is_final = scope == Resolve::All;

    while let Some(failure) = failures.pop_front() {
        let may_wait = !is_final && failures.len() < MAX_FAILURES;
        match shared.deps.slots.network_state(failure.start, failure.end) {
            NetworkState::Unconfirmed | NetworkState::Isolated if may_wait => {
                return failures.push_front(failure);
            }
            NetworkState::Isolated if is_final => shared.deps.metrics.failures_discarded.inc(),
            NetworkState::Restored => shared.deps.metrics.failures_discarded.inc(),
            NetworkState::Working | NetworkState::Unconfirmed | NetworkState::Isolated => {
                forward_batches(shared, failure.batches);
            }
        }
    }
}
