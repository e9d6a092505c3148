//! Shares one claim domain among the components of a node. After a rename or a move, a component uses keys
//! in another component's domain, but the cluster allows one claimant per domain and node.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::ownership::{KeySet, KeySpec, Name};
use cluster::slots::SlotNumber;
use cluster::{ClaimEvent, ClaimKey, Claims, Cluster, StartEvent};
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use key_map::KeyMap;
use parking_lot::Mutex;
use scrape::ReleasedState;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until};

use super::routes::{Recipient, Routes};

/// How long the node keeps a key that a component has dropped, in case another component adds it in the same
/// reload. A peer that takes over the key scrapes it up to this much later.
const LINGER: Duration = Duration::from_millis(200);
/// The linger time without peers, where the cluster would end the series immediately afterwards.
const LINGER_WITHOUT_PEERS: Duration = Duration::from_secs(2);

/// How long a component may be busy before it sees a handover, as with a large list of targets under a CPU
/// limit. A deleted target that moved without its series would get no staleness markers.
const BUSY_TIME: Duration = Duration::from_secs(10);

/// A message from a domain to one of its members.
pub(super) enum DomainMessage {
    /// An event of the named domain.
    Event(Name, ClaimEvent),
    /// Another member takes over the key and needs its state.
    Release(Name, u64, oneshot::Sender<ReleasedState>),
    /// The node has shut down.
    Closed,
}

/// Reports a value for each key that a member holds.
pub(super) type Reporter<T> = Arc<dyn Fn() -> Vec<(ClaimKey, T)> + Send + Sync>;

/// One replica of one component.
#[derive(Clone)]
pub(super) struct Member {
    /// Increases with each new member. The newest member gets a key that several want.
    pub(super) id: u64,
    pub(super) messages: mpsc::Sender<DomainMessage>,
    pub(super) weigher: Reporter<u64>,
    pub(super) locator: Reporter<Name>,
    /// The sources of the keys that depend on a sharing group, by key.
    pub(super) sources: KeyMap<u64>,
}

#[derive(Default)]
struct DomainState {
    /// Locked before `routes`.
    members: Mutex<BTreeMap<u64, Member>>,
    routes: Mutex<Routes>,
    changed: Notify,
}

impl DomainState {
    fn report<T>(&self, reporter: fn(&Member) -> &Reporter<T>) -> Vec<(ClaimKey, T)> {
        let reporters: Vec<Reporter<T>> =
            self.members.lock().values().map(|member| reporter(member).clone()).collect();
        reporters.iter().flat_map(|reporter| reporter()).collect()
    }
}

/// A claimed domain. Dropping it releases the claims.
pub(super) struct Domain {
    name: Name,
    shared: Arc<DomainState>,
    task: AbortHandle,
}

impl Drop for Domain {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Domain {
    pub(super) fn claim(cluster: &Cluster, name: Name) -> Self {
        let shared = Arc::new(DomainState::default());
        let claims = cluster.claims(&name);
        claims.extend_handovers(BUSY_TIME);
        let (for_weights, for_zones) = (shared.clone(), shared.clone());
        claims.set_weigher(move || for_weights.report(|member| &member.weigher));
        claims.set_locator(move || for_zones.report(|member| &member.locator));
        let router = Router {
            name: name.clone(),
            cluster: cluster.clone(),
            claims,
            shared: shared.clone(),
            transfers: FuturesUnordered::new(),
            deferred: HashMap::new(),
            linger_deadline: None,
        };
        Self { name, shared, task: tokio::spawn(router.run()).abort_handle() }
    }

    /// Replaces the keys that a member wants, with their intervals.
    pub(super) fn set_keys(&self, member: &Member, keys: KeySet) {
        let mut members = self.shared.members.lock();
        members.insert(member.id, member.clone());
        self.shared.routes.lock().set_keys(member.id, keys);
        self.shared.changed.notify_one();
    }

    pub(super) fn leave(&self, member: u64) {
        let mut members = self.shared.members.lock();
        members.remove(&member);
        self.shared.routes.lock().leave(member);
        self.shared.changed.notify_one();
    }

    /// Whether the node still holds or is handing over a key whose last user is `member`.
    pub(super) async fn holds_any(&self, cluster: &Cluster, member: u64) -> bool {
        let keys = cluster.status().local_keys(&self.name).await;
        let routes = self.shared.routes.lock();
        keys.into_iter().any(|key| routes.last_user(key) == Some(member))
    }
}

/// The events that wait for the transfer of their key.
#[derive(Default)]
struct DeferredEvents {
    events: Vec<ClaimEvent>,
    /// A transfer lasts at most as long as one scrape.
    longest_wait: Duration,
}

impl DeferredEvents {
    fn push(&mut self, event: ClaimEvent) {
        // The cluster would otherwise move the key without its state, and the node could exit mid-scrape.
        if let ClaimEvent::Stop(stop) = &event
            && let Some(handover) = &stop.handover
        {
            handover.extend(self.longest_wait);
        }

        self.events.push(event);
    }
}

/// The task that publishes the members' keys and delivers the cluster's events.
struct Router {
    name: Name,
    cluster: Cluster,
    claims: Claims,
    shared: Arc<DomainState>,
    /// Starts that wait for the state of another member, with their recipient.
    transfers: FuturesUnordered<BoxFuture<'static, (u64, StartEvent)>>,
    /// Later events of the keys in `transfers`.
    deferred: HashMap<u64, DeferredEvents>,
    linger_deadline: Option<Instant>,
}

impl Router {
    async fn run(mut self) {
        let shared = self.shared.clone();
        loop {
            let linger_deadline = self.linger_deadline;
            tokio::select! {
                () = shared.changed.notified() => self.reconcile().await,
                () = sleep_until(linger_deadline.unwrap_or_else(Instant::now)), if linger_deadline.is_some() => {
                    self.reconcile().await;
                }
                Some((member, start)) = self.transfers.next() => {
                    let key = start.key;
                    self.deliver(member, ClaimEvent::Start(start)).await;
                    for event in self.deferred.remove(&key).unwrap_or_default().events {
                        self.route(event).await;
                    }
                }
                event = self.claims.next_event() => match event {
                    Some(event) => self.route(event).await,
                    None => break,
                },
            }
        }
        let members: Vec<u64> = shared.members.lock().keys().copied().collect();
        for member in members {
            self.send(member, DomainMessage::Closed).await;
        }
    }

    /// Publishes the keys, and moves held keys to the members that want them now.
    async fn reconcile(&mut self) {
        for start in self.publish() {
            self.route(ClaimEvent::Start(start)).await;
        }
    }

    /// Returns a start for each held key that has moved to another member.
    fn publish(&mut self) -> Vec<StartEvent> {
        let now = Instant::now();
        let linger = if self.cluster.peers().len() > 1 { LINGER } else { LINGER_WITHOUT_PEERS };
        let is_in_transfer = |key: u64| self.deferred.contains_key(&key);
        let reconciled = self.shared.routes.lock().reconcile(now, linger, is_in_transfer);
        self.linger_deadline = reconciled.linger_deadline;

        let sources: Vec<KeyMap<u64>> =
            self.shared.members.lock().values().map(|member| member.sources.clone()).collect();
        self.claims.allow_different_keys(sources.iter().any(|sources| !sources.is_empty()));
        self.claims.set_sources(move |key| sources.iter().find_map(|sources| sources.get(key.0).copied()));
        self.claims.set_key_set(reconciled.keys);
        reconciled.moved
    }

    async fn route(&mut self, event: ClaimEvent) {
        let key = match &event {
            ClaimEvent::Start(start) => start.key,
            ClaimEvent::Stop(stop) => stop.key,
        };
        if let Some(deferred) = self.deferred.get_mut(&key) {
            return deferred.push(event);
        }
        if let ClaimEvent::Start(start) = event {
            return self.start(start).await;
        }
        let member = self.shared.routes.lock().stop(key, Instant::now());
        if let Some(member) = member {
            self.deliver(member, event).await;
        }
    }

    async fn start(&mut self, mut start: StartEvent) {
        let recipient = self.shared.routes.lock().start(&start);
        let Some(Recipient { member, interval_ms, is_wanted, previous }) = recipient else { return };
        if !is_wanted {
            // Starts the linger time of a key that is still published.
            self.shared.changed.notify_one();
        }
        let Some((previous, previous_interval_ms)) = previous else {
            return self.deliver(member, ClaimEvent::Start(start)).await;
        };
        let (reply, released) = oneshot::channel();
        self.send(previous, DomainMessage::Release(self.name.clone(), start.key, reply)).await;
        let slots = self.claims.slots(KeySpec { key: start.key, interval_ms });
        let next_slot = slots.next_after(self.claims.clock().now().wall_ms);

        let longest_wait = Duration::from_millis(previous_interval_ms);
        self.deferred.insert(start.key, DeferredEvents { events: Vec::new(), longest_wait });
        self.transfers.push(Box::pin(async move {
            let ReleasedState { last_slot, state, .. } = released.await.unwrap_or_default();
            // Slot numbers are comparable only within one interval.
            let last_slot = last_slot.filter(|_| previous_interval_ms == interval_ms);
            start.first_slot = start.first_slot.max(last_slot.map_or(next_slot, SlotNumber::next));
            start.state = state.or(start.state.take());
            (member, start)
        }));
    }

    fn deliver(&self, member: u64, event: ClaimEvent) -> impl Future<Output = ()> + use<> {
        self.send(member, DomainMessage::Event(self.name.clone(), event))
    }

    /// Waits for capacity. A message for a member that has left is dropped, which closes its reply channel.
    fn send(&self, member: u64, message: DomainMessage) -> impl Future<Output = ()> + use<> {
        let messages = self.shared.members.lock().get(&member).map(|recipient| recipient.messages.clone());
        async move {
            if let Some(messages) = messages {
                // The capacity bounds the work. Tokio's budget would end it after 128 events.
                drop(unconstrained(messages.send(message)).await);
            }
        }
    }
}
