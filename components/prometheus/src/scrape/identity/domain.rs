//! Shares one claim domain among the components of a node. After a rename or a move, a component uses keys
//! in another component's domain, but the cluster allows one claimant per domain and node.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::ownership::{KeySpec, Name, Phase, StartReason};
use cluster::{ClaimEvent, Claims, Cluster, Lease, StartEvent};
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use scrape::ReleasedState;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

/// How long the node keeps a key that a component has dropped, in case another component adds it in the same
/// reload. A peer that takes over the key scrapes it up to this much later.
const LINGER: Duration = Duration::from_millis(200);
/// The linger time without peers, where the cluster would end the series immediately afterwards.
const LINGER_WITHOUT_PEERS: Duration = Duration::from_secs(2);
/// How long the last user of a stopped key is remembered: a declined handover returns the key.
const STOPPED_KEY_RETENTION: Duration = Duration::from_secs(60);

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
pub(super) type Reporter<T> = Arc<dyn Fn() -> Vec<(u64, T)> + Send + Sync>;

/// One replica of one component.
#[derive(Clone)]
pub(super) struct Member {
    /// Increases with each new member. The newest member gets a key that several want.
    pub(super) id: u64,
    pub(super) messages: mpsc::Sender<DomainMessage>,
    pub(super) weigher: Reporter<u64>,
    pub(super) locator: Reporter<Name>,
}

/// The member that received the last start of a key.
struct KeyHolder {
    member: u64,
    /// `None` after the key was stopped.
    lease: Option<Lease>,
    interval_ms: u64,
    first_slot: u64,
    /// Since when the key is stopped, or no member wants it.
    idle_since: Option<Instant>,
}

#[derive(Default)]
struct Routes {
    /// Members with the interval of each key that they want.
    members: BTreeMap<u64, (Member, HashMap<u64, u64>)>,
    holders: HashMap<u64, KeyHolder>,
}

impl Routes {
    /// The member that wants a key, and its interval.
    fn route(&self, key: u64) -> Option<(u64, u64)> {
        self.members.iter().rev().find_map(|(id, (_, keys))| Some((*id, *keys.get(&key)?)))
    }
}

#[derive(Default)]
struct DomainState {
    routes: Mutex<Routes>,
    changed: Notify,
}

impl DomainState {
    fn report<T>(&self, reporter: fn(&Member) -> &Reporter<T>) -> Vec<(u64, T)> {
        let reporters: Vec<Reporter<T>> =
            self.routes.lock().members.values().map(|(member, _)| reporter(member).clone()).collect();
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
    pub(super) fn set_keys(&self, member: &Member, keys: HashMap<u64, u64>) {
        self.shared.routes.lock().members.insert(member.id, (member.clone(), keys));
        self.shared.changed.notify_one();
    }

    pub(super) fn leave(&self, member: u64) {
        self.shared.routes.lock().members.remove(&member);
        self.shared.changed.notify_one();
    }

    /// Whether the node still holds or is handing over a key whose last user is `member`.
    pub(super) async fn holds_any(&self, cluster: &Cluster, member: u64) -> bool {
        let owners = cluster.owners().await;
        let routes = self.shared.routes.lock();
        owners.iter().any(|owner| {
            owner.domain == self.name
                && !matches!(owner.phase, Phase::Idle | Phase::Wanting)
                && routes.holders.get(&owner.key).is_some_and(|holder| holder.member == member)
        })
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
    /// Later events of the keys in `transfers`. A transfer lasts at most as long as one scrape.
    deferred: HashMap<u64, Vec<ClaimEvent>>,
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
                    for event in self.deferred.remove(&key).unwrap_or_default() {
                        self.route(event).await;
                    }
                }
                event = self.claims.next_event() => match event {
                    Some(event) => self.route(event).await,
                    None => break,
                },
            }
        }
        let members: Vec<u64> = shared.routes.lock().members.keys().copied().collect();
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
        let mut routes = self.shared.routes.lock();
        let Routes { members, holders } = &mut *routes;
        let mut wanted: HashMap<u64, (u64, u64)> = HashMap::new();
        for (id, (_, keys)) in members.iter() {
            wanted.extend(keys.iter().map(|(key, interval_ms)| (*key, (*id, *interval_ms))));
        }
        let mut specs: Vec<KeySpec> = wanted
            .iter()
            .map(|(key, (_, interval_ms))| KeySpec { key: *key, interval_ms: *interval_ms })
            .collect();
        holders.retain(|_, holder| {
            holder.lease.is_some()
                || holder.idle_since.is_some_and(|since| now < since + STOPPED_KEY_RETENTION)
        });
        let mut moved = Vec::new();
        self.linger_deadline = None;
        for (key, holder) in holders {
            let Some(lease) = &holder.lease else { continue };
            let Some((member, interval_ms)) = wanted.get(key).copied() else {
                let deadline = *holder.idle_since.get_or_insert(now) + linger;
                if now < deadline && lease.is_held() {
                    specs.push(KeySpec { key: *key, interval_ms: holder.interval_ms });
                    self.linger_deadline =
                        Some(self.linger_deadline.map_or(deadline, |other| other.min(deadline)));
                }
                continue;
            };
            holder.idle_since = None;
            // For a new interval or a closed lease, the cluster sends a start or a stop itself.
            let needs_local_start = interval_ms == holder.interval_ms && lease.is_held();
            if member != holder.member && needs_local_start && !self.deferred.contains_key(key) {
                moved.push(StartEvent {
                    key: *key,
                    first_slot: holder.first_slot,
                    lease: lease.clone(),
                    reason: StartReason::Rescheduled,
                    state: None,
                    gap: None,
                });
            }
        }
        drop(routes);
        self.claims.set_keys(specs);
        moved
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
        let member = {
            let mut routes = self.shared.routes.lock();
            let Some(holder) = routes.holders.get_mut(&key) else { return };
            holder.lease = None;
            holder.idle_since = Some(Instant::now());
            holder.member
        };
        self.deliver(member, event).await;
    }

    async fn start(&mut self, mut start: StartEvent) {
        let (member, interval_ms, previous) = {
            let mut routes = self.shared.routes.lock();
            let last_user = routes.holders.get(&start.key).map(|holder| (holder.member, holder.interval_ms));
            let route = routes.route(start.key);
            // A key can arrive just after its member has dropped it. Its series still need an owner.
            let newest = routes.members.keys().next_back().map(|member| (*member, 1));
            let Some((member, interval_ms)) = route.or(last_user).or(newest) else { return };
            let holder = KeyHolder {
                member,
                lease: Some(start.lease.clone()),
                interval_ms,
                first_slot: start.first_slot,
                idle_since: None,
            };
            let previous = routes.holders.insert(start.key, holder);
            if route.is_none() {
                // Starts the linger time of a key that is still published.
                self.shared.changed.notify_one();
            }
            (member, interval_ms, previous.filter(|old| old.lease.is_some() && old.member != member))
        };
        let Some(previous) = previous else { return self.deliver(member, ClaimEvent::Start(start)).await };
        let (reply, released) = oneshot::channel();
        self.send(previous.member, DomainMessage::Release(self.name.clone(), start.key, reply)).await;
        let slots = self.claims.slots(KeySpec { key: start.key, interval_ms });
        let next_slot = slots.next_after(self.claims.clock().now().wall_ms);
        self.deferred.insert(start.key, Vec::new());
        self.transfers.push(Box::pin(async move {
            let ReleasedState { last_slot, state, .. } = released.await.unwrap_or_default();
            // Slot numbers are comparable only within one interval.
            let last_slot = last_slot.filter(|_| previous.interval_ms == interval_ms);
            start.first_slot = start.first_slot.max(last_slot.map_or(next_slot, |last| last + 1));
            start.state = state.or(start.state.take());
            (member, start)
        }));
    }

    fn deliver(&self, member: u64, event: ClaimEvent) -> impl Future<Output = ()> + use<> {
        self.send(member, DomainMessage::Event(self.name.clone(), event))
    }

    /// Waits for capacity. A message for a member that has left is dropped, which closes its reply channel.
    fn send(&self, member: u64, message: DomainMessage) -> impl Future<Output = ()> + use<> {
        let messages =
            self.shared.routes.lock().members.get(&member).map(|(recipient, _)| recipient.messages.clone());
        async move {
            if let Some(messages) = messages {
                drop(messages.send(message).await);
            }
        }
    }
}
