//! What a component sees of the cluster: it says which keys it has discovered and is told which of them to
//! scrape, from which slot on. Before each scrape it asks its [`Lease`] whether the slot may begin; the
//! answer and a handover are decided under one lock, so that no slot is begun by two nodes. Without
//! clustering [`Claims::standalone`] owns every key.

mod event;
mod inbox;
mod lease;

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;

pub(crate) use event::Progress;
pub use event::{ClaimEvent, HANDOVER_TIMEOUT, Handover, StartEvent, StopEvent, Stopping};
use inbox::Inbox;
pub use lease::Lease;
pub(crate) use lease::NodeLease;

use crate::{
    clock::Clock,
    ownership::{KeySpec, Name, StartReason},
    slots::SlotClock,
};

/// What a component asks of the node. `number` tells apart components that have claimed one domain.
pub(crate) enum Request {
    /// It claims a domain.
    Register { domain: Name, number: u64, port: Arc<Port> },
    /// It has set its keys.
    SetKeys { domain: Name, number: u64 },
    /// It is gone.
    Release { domain: Name, number: u64 },
    /// It has answered the handover of this number.
    Stopped { domain: Name, key: u64, handover: u64, state: Option<Bytes> },
}

/// Takes a request to the node, and says whether the node is still there.
pub(crate) type ToNode = Arc<dyn Fn(Request) -> bool + Send + Sync>;

/// Says what the keys of a domain that are held here weigh: work in a minute. Keys that were not measured yet
/// are left out.
type Weigher = Arc<dyn Fn() -> Vec<(u64, u64)> + Send + Sync>;

/// Says in which zones the keys of a domain are that are held here, as far as that is known.
type Locator = Arc<dyn Fn() -> Vec<(u64, Name)> + Send + Sync>;

/// What a domain's component and the node share.
#[derive(Default)]
pub(crate) struct Port {
    pub(crate) inbox: Inbox,
    weigher: Mutex<Option<Weigher>>,
    locator: Mutex<Option<Locator>>,
    /// The latest keys, until the node takes them.
    keys: Mutex<Option<Vec<KeySpec>>>,
}

impl Port {
    /// The keys that were set since the last call, if any were.
    pub(crate) fn take_keys(&self) -> Option<Vec<KeySpec>> {
        self.keys.lock().take()
    }

    /// What the held keys weigh, by the component's word.
    pub(crate) fn weights(&self) -> HashMap<u64, u64> {
        let weigher = self.weigher.lock().clone();
        weigher.into_iter().flat_map(|weigher| weigher()).collect()
    }

    /// Where they are, likewise.
    pub(crate) fn zones(&self) -> HashMap<u64, Name> {
        let locator = self.locator.lock().clone();
        locator.into_iter().flat_map(|locator| locator()).collect()
    }
}

/// A component's claims: the keys of one domain. Dropping it releases the domain, and its leases begin no
/// further slot from the moment that the node hears of it.
pub struct Claims {
    port: Arc<Port>,
    keys: KeySetter,
    clock: Clock,
    cluster: Arc<str>,
}

/// Sets the keys of a domain, apart from its events; clones set those of the same domain.
#[derive(Clone)]
pub struct KeySetter {
    to: Arc<Setter>,
}

enum Setter {
    Cluster { domain: Name, number: u64, port: Arc<Port>, node: ToNode },
    Standalone(Mutex<Standalone>),
}

impl KeySetter {
    /// Says which keys the component has discovered: all of them, each time. Of specs with the same key the
    /// first counts. The leases of keys that are left out begin no slot from now on. What becomes of their
    /// series is told later: [`Stopping::Handover`] if another node still knows such a key and goes on with
    /// it, else [`Stopping::Undiscovered`].
    pub fn set_keys(&self, keys: Vec<KeySpec>) {
        match &*self.to {
            Setter::Cluster { domain, number, port, node } => {
                let waiting = port.keys.lock().replace(keys).is_some();
                if !waiting {
                    node(Request::SetKeys { domain: domain.clone(), number: *number });
                }
            }
            Setter::Standalone(standalone) => standalone.lock().set_keys(&keys),
        }
    }
}

impl Drop for Claims {
    fn drop(&mut self) {
        match &*self.keys.to {
            Setter::Cluster { domain, number, node, .. } => {
                node(Request::Release { domain: domain.clone(), number: *number });
            }
            Setter::Standalone(standalone) => standalone.lock().close(),
        }
    }
}

impl Claims {
    pub(crate) fn of_cluster(
        domain: Name,
        number: u64,
        node: ToNode,
        clock: Clock,
        cluster: Arc<str>,
    ) -> Self {
        let port = Arc::new(Port::default());
        let register = Request::Register { domain: domain.clone(), number, port: port.clone() };
        if !node(register) {
            port.inbox.close();
        }
        let keys = KeySetter { to: Arc::new(Setter::Cluster { domain, number, port: port.clone(), node }) };
        Self { port, keys, clock, cluster }
    }

    /// Claims without a cluster: every key is held here from its next slot on. The cluster name is part of
    /// each key's phase, so that turning clustering on moves no scrape.
    #[must_use]
    pub fn standalone(cluster_name: &str) -> Self {
        Self::standalone_with(cluster_name, Clock::system())
    }

    /// The same with a given clock.
    #[must_use]
    pub fn standalone_with(cluster_name: &str, clock: Clock) -> Self {
        let port = Arc::new(Port::default());
        let cluster: Arc<str> = Arc::from(cluster_name);
        let standalone = Standalone {
            port: port.clone(),
            node_lease: NodeLease::open(clock.clone()),
            clock: clock.clone(),
            cluster: cluster.clone(),
            held: HashMap::new(),
        };
        let keys = KeySetter { to: Arc::new(Setter::Standalone(Mutex::new(standalone))) };
        Self { port, keys, clock, cluster }
    }

    /// See [`KeySetter::set_keys`].
    pub fn set_keys(&self, keys: Vec<KeySpec>) {
        self.keys.set_keys(keys);
    }

    /// Lets the cluster balance the keys by what they cost: `weigher` says what each key that is held here
    /// takes, as work in a minute, in units that are the same in all domains and on all nodes (samples, for
    /// scrapes). It leaves out what it has not measured yet. It is called every few seconds on a thread for
    /// blocking work. Without it keys count as equal to nothing, and the ring alone places them.
    pub fn weigh_with(&self, weigher: impl Fn() -> Vec<(u64, u64)> + Send + Sync + 'static) {
        *self.port.weigher.lock() = Some(Arc::new(weigher));
    }

    /// Lets weighed keys go to nodes of their own zone, as far as loads stay even: `locator` says where those
    /// are that are held here. It is called like the weigher, and only if nodes have zones.
    pub fn locate_with(&self, locator: impl Fn() -> Vec<(u64, Name)> + Send + Sync + 'static) {
        *self.port.locator.lock() = Some(Arc::new(locator));
    }

    /// A handle that sets keys while another task waits for events.
    #[must_use]
    pub fn setter(&self) -> KeySetter {
        self.keys.clone()
    }

    /// The next thing to do; `None` once the node has shut down or another component has claimed the same
    /// domain. Cancel-safe.
    pub async fn next_event(&mut self) -> Option<ClaimEvent> {
        self.port.inbox.next().await
    }

    /// The clock that slots follow.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The slots of a key.
    #[must_use]
    pub fn slots(&self, spec: KeySpec) -> SlotClock {
        SlotClock::new(&self.cluster, spec.key, spec.interval_ms)
    }
}

/// Owns every key.
struct Standalone {
    port: Arc<Port>,
    node_lease: NodeLease,
    clock: Clock,
    cluster: Arc<str>,
    held: HashMap<u64, (u64, Lease)>,
}

impl Standalone {
    fn set_keys(&mut self, keys: &[KeySpec]) {
        let mut wanted = HashMap::with_capacity(keys.len());
        for spec in keys {
            wanted.entry(spec.key).or_insert(spec.interval_ms.max(1));
        }
        let gone: Vec<_> = self.held.keys().filter(|key| !wanted.contains_key(key)).copied().collect();
        for key in gone {
            if let Some((_, lease)) = self.held.remove(&key) {
                lease.close();
            }
            self.port.inbox.stop(StopEvent { key, reason: Stopping::Undiscovered, handover: None });
        }
        for spec in keys {
            if let Some(interval_ms) = wanted.remove(&spec.key) {
                self.want(spec.key, interval_ms);
            }
        }
    }

    fn want(&mut self, key: u64, interval_ms: u64) {
        let reason = match self.held.get(&key) {
            Some((held_ms, _)) if *held_ms == interval_ms => return,
            Some((_, lease)) => {
                lease.close();
                StartReason::Rescheduled
            }
            None => StartReason::Free { left: None },
        };
        let first_slot = SlotClock::new(&self.cluster, key, interval_ms).next_after(self.clock.now().wall_ms);
        let lease = Lease::new(self.node_lease.clone(), first_slot, interval_ms);
        self.held.insert(key, (interval_ms, lease.clone()));
        self.port.inbox.start(StartEvent { key, first_slot, lease, reason, state: None, gap: None });
    }

    fn close(&mut self) {
        for (_, lease) in self.held.values() {
            lease.close();
        }
        self.port.inbox.close();
    }
}

#[cfg(test)]
mod tests;
