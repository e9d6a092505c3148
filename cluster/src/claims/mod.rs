//! A component's interface to the cluster.
//!
//! The component reports the keys that it has discovered, and receives events that specify which of them to
//! scrape and from which slot. Before each scrape it checks its [`Lease`]. That check and a handover use the
//! same lock, so no slot is started by two nodes. Without clustering, [`Claims::standalone`] owns every key.

mod event;
mod inbox;
mod kind;
mod lease;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;

pub(crate) use event::HandoverProgress;
pub use event::{ClaimEvent, HANDOVER_TIMEOUT, Handover, StartEvent, StopCause, StopEvent};
use inbox::Inbox;
pub use kind::KeyKind;
pub use lease::Lease;
pub(crate) use lease::NodeLease;

use crate::{
    ClaimKey,
    clock::Clock,
    ownership::{KeySet, KeySpec, Name, StartReason},
    slots::SlotClock,
};

/// Distinguishes components that claimed the same domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClaimId(pub(crate) u64);

/// Distinguishes the handovers of a key, so that a late response cannot complete a later one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct HandoverId(u64);

impl HandoverId {
    /// Moves to an ID that has not been used, and returns it.
    pub(crate) fn advance(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

/// A request from a component to the node.
pub(crate) enum Request {
    /// The component claims a domain.
    Register { domain: Name, claim_id: ClaimId, channel: Arc<DomainChannel> },
    /// The component has set its keys.
    SetKeys { domain: Name, claim_id: ClaimId },
    /// The component has stopped.
    Release { domain: Name, claim_id: ClaimId },
    /// The component has completed a handover.
    Stopped { domain: Name, key: u64, handover: HandoverId, state: Option<Bytes> },
}

/// Sends a request to the node. Returns whether the node is still running.
pub(crate) type NodeSender = Arc<dyn Fn(Request) -> bool + Send + Sync>;

/// Returns the weight (work per minute) of each held key of a domain, omitting unmeasured keys.
type Weigher = Arc<dyn Fn() -> Vec<(ClaimKey, u64)> + Send + Sync>;

/// Returns the zone of each held key of a domain, where known.
type Locator = Arc<dyn Fn() -> Vec<(ClaimKey, Name)> + Send + Sync>;

/// Returns the source of a key's data, if that is not the key itself.
type SourceLookup = Arc<dyn Fn(ClaimKey) -> Option<u64> + Send + Sync>;

/// The state shared between a domain's component and the node.
#[derive(Default)]
pub(crate) struct DomainChannel {
    pub(crate) inbox: Inbox,
    kind: Mutex<KeyKind>,
    /// See [`Claims::extend_handovers`].
    pub(crate) handover_extension: Mutex<Duration>,
    weigher: Mutex<Option<Weigher>>,
    locator: Mutex<Option<Locator>>,
    sources: Mutex<Option<SourceLookup>>,
    /// See [`Claims::allow_different_keys`].
    pub(crate) keys_may_differ: AtomicBool,
    /// The latest keys, until the node takes them.
    keys: Mutex<Option<KeySet>>,
}

impl DomainChannel {
    /// Returns what the domain's keys represent.
    pub(crate) fn kind(&self) -> KeyKind {
        *self.kind.lock()
    }

    /// The keys that were set since the last call, if any were.
    pub(crate) fn take_keys(&self) -> Option<KeySet> {
        self.keys.lock().take()
    }

    /// Returns the source under which the component queues the data of a key.
    pub(crate) fn source_of(&self, key: ClaimKey) -> u64 {
        self.sources.lock().as_ref().and_then(|lookup| lookup(key)).unwrap_or(key.0)
    }

    /// Returns the weights that the component reports for its held keys.
    pub(crate) fn weights(&self) -> HashMap<ClaimKey, u64> {
        let weigher = self.weigher.lock().clone();
        weigher.into_iter().flat_map(|weigher| weigher()).collect()
    }

    /// Returns the zones that the component reports for its held keys.
    pub(crate) fn zones(&self) -> HashMap<ClaimKey, Name> {
        let locator = self.locator.lock().clone();
        locator.into_iter().flat_map(|locator| locator()).collect()
    }
}

/// A component's claims on the keys of one domain. Dropping this releases the domain: its leases permit no
/// further slot once the node has processed the release.
pub struct Claims {
    channel: Arc<DomainChannel>,
    sink: KeySink,
    clock: Clock,
    cluster: Arc<str>,
}

enum KeySink {
    Cluster { domain: Name, claim_id: ClaimId, channel: Arc<DomainChannel>, node: NodeSender },
    Standalone(Mutex<Standalone>),
}

impl Drop for Claims {
    fn drop(&mut self) {
        match &self.sink {
            KeySink::Cluster { domain, claim_id, node, .. } => {
                node(Request::Release { domain: domain.clone(), claim_id: *claim_id });
            }
            KeySink::Standalone(standalone) => standalone.lock().close(),
        }
    }
}

impl Claims {
    pub(crate) fn clustered(
        domain: Name,
        claim_id: ClaimId,
        node: NodeSender,
        clock: Clock,
        cluster: Arc<str>,
    ) -> Self {
        let channel = Arc::new(DomainChannel::default());
        let register = Request::Register { domain: domain.clone(), claim_id, channel: channel.clone() };
        if !node(register) {
            channel.inbox.close();
        }
        let sink = KeySink::Cluster { domain, claim_id, channel: channel.clone(), node };
        Self { channel, sink, clock, cluster }
    }

    /// Creates claims without a cluster: every key is held from its next slot on. The cluster name is part of
    /// each key's phase, so enabling clustering does not shift any scrape.
    #[must_use]
    pub fn standalone(cluster_name: &str) -> Self {
        Self::standalone_with(cluster_name, Clock::system())
    }

    /// Like `standalone`, with the given clock.
    #[must_use]
    pub fn standalone_with(cluster_name: &str, clock: Clock) -> Self {
        let channel = Arc::new(DomainChannel::default());
        let cluster: Arc<str> = Arc::from(cluster_name);
        let standalone = Standalone {
            channel: channel.clone(),
            node_lease: NodeLease::unbounded(clock.clone()),
            clock: clock.clone(),
            cluster: cluster.clone(),
            held: HashMap::new(),
        };
        let sink = KeySink::Standalone(Mutex::new(standalone));
        Self { channel, sink, clock, cluster }
    }

    /// Declares what the keys represent, if they are not scrape targets. Call this before
    /// [`Self::set_keys`].
    pub fn set_kind(&self, kind: KeyKind) {
        *self.channel.kind.lock() = kind;
    }

    /// Declares whether nodes with the same configuration can rightly have different keys, which is then not
    /// reported as a mismatch. It applies from the next [`Self::set_keys`].
    pub fn allow_different_keys(&self, is_allowed: bool) {
        self.channel.keys_may_differ.store(is_allowed, Ordering::Relaxed);
    }

    /// Sets the lookup for the keys whose data is queued under another source, so that a backlog can follow
    /// its key. It runs in the node's task, and must not block.
    pub fn set_sources(&self, lookup: impl Fn(ClaimKey) -> Option<u64> + Send + Sync + 'static) {
        *self.channel.sources.lock() = Some(Arc::new(lookup));
    }

    /// Extends [`HANDOVER_TIMEOUT`] for every handover, until the component calls [`Handover::extend`].
    pub fn extend_handovers(&self, duration: Duration) {
        *self.channel.handover_extension.lock() = duration;
    }

    /// Replaces the full set of keys that the component has discovered. If a key occurs more than once, the
    /// first spec is used.
    ///
    /// The leases of omitted keys permit no further slot. A stop event follows later: [`StopCause::Handover`]
    /// if another node still discovers the key and continues it, otherwise [`StopCause::Undiscovered`].
    pub fn set_keys(&self, keys: Vec<KeySpec>) {
        self.set_key_set(KeySet::new(keys));
    }

    /// Like [`Self::set_keys`]. If the set derives from the previous one, a cluster visits only the
    /// differences.
    pub fn set_key_set(&self, keys: KeySet) {
        match &self.sink {
            KeySink::Cluster { domain, claim_id, channel, node } => {
                let was_pending = channel.keys.lock().replace(keys).is_some();
                if !was_pending {
                    node(Request::SetKeys { domain: domain.clone(), claim_id: *claim_id });
                }
            }
            KeySink::Standalone(standalone) => standalone.lock().set_keys(&keys),
        }
    }

    /// Enables balancing by cost. `weigher` returns the work per minute of each held key, in a unit that is
    /// the same in all domains and on all nodes (samples, for scrapes), and omits unmeasured keys. It is
    /// called every few seconds on a blocking thread. Without a weigher, keys have no weight and only the
    /// ring places them.
    pub fn set_weigher(&self, weigher: impl Fn() -> Vec<(ClaimKey, u64)> + Send + Sync + 'static) {
        *self.channel.weigher.lock() = Some(Arc::new(weigher));
    }

    /// Enables moving weighed keys to nodes in their own zone, as long as loads stay balanced. `locator`
    /// returns the zone of each held key. It is called like the weigher, but only if nodes have zones.
    pub fn set_locator(&self, locator: impl Fn() -> Vec<(ClaimKey, Name)> + Send + Sync + 'static) {
        *self.channel.locator.lock() = Some(Arc::new(locator));
    }

    /// Returns the next event, or `None` once the node has shut down or another component has claimed the
    /// domain. Cancel-safe.
    pub async fn next_event(&mut self) -> Option<ClaimEvent> {
        self.channel.inbox.next().await
    }

    /// The clock that slots follow.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The slots of a key.
    #[must_use]
    pub fn slots(&self, spec: KeySpec) -> SlotClock {
        SlotClock::new(&self.cluster, ClaimKey(spec.key), spec.interval_ms)
    }
}

/// The owner of every key when clustering is disabled.
struct Standalone {
    channel: Arc<DomainChannel>,
    node_lease: NodeLease,
    clock: Clock,
    cluster: Arc<str>,
    held: HashMap<u64, HeldKey>,
}

/// A key that is scraped without clustering.
struct HeldKey {
    interval_ms: u64,
    lease: Lease,
}

impl Standalone {
    fn set_keys(&mut self, keys: &KeySet) {
        let removed: Vec<_> =
            self.held.keys().filter(|key| keys.interval_ms(**key).is_none()).copied().collect();
        for key in removed {
            if let Some(held) = self.held.remove(&key) {
                held.lease.close();
            }
            self.channel.inbox.stop(StopEvent { key, reason: StopCause::Undiscovered, handover: None });
        }

        for spec in keys.specs() {
            self.start_key(ClaimKey(spec.key), spec.interval_ms.max(1));
        }
    }

    fn start_key(&mut self, ClaimKey(key): ClaimKey, interval_ms: u64) {
        let reason = match self.held.get(&key) {
            Some(held) if held.interval_ms == interval_ms => return,
            Some(held) => {
                held.lease.close();
                StartReason::Rescheduled
            }
            None => StartReason::Free { left: None },
        };

        let first_slot =
            SlotClock::new(&self.cluster, ClaimKey(key), interval_ms).next_after(self.clock.now().wall_ms);
        let lease = Lease::new(self.node_lease.clone(), first_slot, interval_ms);
        self.held.insert(key, HeldKey { interval_ms, lease: lease.clone() });
        self.channel.inbox.start(StartEvent { key, first_slot, lease, reason, state: None, gap: None });
    }

    fn close(&mut self) {
        for held in self.held.values() {
            held.lease.close();
        }
        self.channel.inbox.close();
    }
}

#[cfg(test)]
mod tests;
