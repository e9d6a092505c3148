//! The claims of one replica, in all domains that its targets use.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use cluster::ownership::{KeySet, MAX_STATE_BYTES, Name};
use cluster::{ClaimEvent, StopCause, domain_of_rank};
use key_map::{KeyMap, PackedMap};
use scrape::Engine;
use tokio::sync::{mpsc, watch};

use super::super::ownership::{self, TargetShare};
use super::ReplicaKeys;
use super::domain::{Domain, DomainMessage, Member};
use super::table::ClaimException;

/// Messages that can wait for a replica. When the channel is full, events wait in the cluster's inbox.
/// Each refill waits for two tasks to be scheduled, so all keys of a node must take only a few.
const CHANNEL_CAPACITY: usize = 4096;

/// The claims of one replica. Dropping it releases the keys.
pub(in crate::scrape) struct ReplicaClaims {
    keys: Arc<ReplicaKeys>,
    engine: Arc<Engine>,
    share: Arc<TargetShare>,
    member: Member,
    messages: mpsc::Receiver<DomainMessage>,
    changes: watch::Receiver<()>,
    published: PublishedKeys,
    /// The published keys by the name of their domain.
    wanted: HashMap<Name, KeySet>,
    /// Every domain that the replica has used, by its name without the rank.
    domains: HashMap<Name, Arc<Domain>>,
    /// The domain that started each key that the engine holds.
    key_domains: PackedMap<u64, Name>,
    /// Each release to another component holds a clone until its running scrape has finished.
    releases: Arc<()>,
}

/// The keys of an engine, and where they are claimed.
#[derive(Default)]
struct PublishedKeys {
    intervals_ms: KeyMap<u64>,
    exceptions: KeyMap<ClaimException>,
}

impl PublishedKeys {
    /// Returns the domain in which a key is claimed, if it is.
    fn domain_of<'a>(&'a self, key: u64, own_domain: &'a Name) -> Option<&'a Name> {
        self.intervals_ms.get(key)?;

        match self.exceptions.get(key) {
            None => Some(own_domain),
            Some(ClaimException::Inherited(domain)) => Some(domain),
            Some(ClaimException::Pending) => None,
        }
    }

    fn changed_since(&self, earlier: &Self) -> HashSet<u64> {
        let intervals = self.intervals_ms.changes_since(&earlier.intervals_ms);
        let exceptions = self.exceptions.changes_since(&earlier.exceptions);

        intervals.iter().map(|change| change.key).chain(exceptions.iter().map(|change| change.key)).collect()
    }
}

impl Drop for ReplicaClaims {
    fn drop(&mut self) {
        self.domains.values().for_each(|domain| domain.leave(self.member.id));
    }
}

impl ReplicaClaims {
    pub(in crate::scrape) fn new(
        keys: Arc<ReplicaKeys>,
        engine: Arc<Engine>,
        share: Arc<TargetShare>,
    ) -> Self {
        let (sender, messages) = mpsc::channel(CHANNEL_CAPACITY);
        let zone_source = engine.clone();
        let member = Member {
            id: keys.pool.directory.next_member(),
            messages: sender,
            weigher: Arc::new(ownership::weigher(engine.clone())),
            locator: Arc::new(move || zone_source.zones()),
            sources: KeyMap::default(),
        };
        let changes = keys.pool.changes.clone();
        let (domains, key_domains, releases) = Default::default();
        Self {
            keys,
            engine,
            share,
            member,
            messages,
            changes,
            published: PublishedKeys::default(),
            wanted: HashMap::new(),
            domains,
            key_domains,
            releases,
        }
    }

    /// Claims the engine's keys, given with their intervals in milliseconds.
    pub(in crate::scrape) fn set_keys(&mut self, keys: KeyMap<u64>) {
        self.member.sources = self.engine.known_targets().keys().sources().clone();

        let exceptions = self.keys.assignment.lock().exceptions.clone();
        let previous =
            std::mem::replace(&mut self.published, PublishedKeys { intervals_ms: keys, exceptions });
        let pool = &self.keys.pool;

        // The component's own domain is claimed even without keys.
        let mut changed_domains: HashSet<&Name> = HashSet::new();
        changed_domains.extend(self.domains.is_empty().then_some(&pool.name));

        for key in self.published.changed_since(&previous) {
            let interval_ms = self.published.intervals_ms.get(key).copied();

            for (version, interval_ms) in [(&previous, None), (&self.published, interval_ms)] {
                if let Some(name) = version.domain_of(key, &pool.name) {
                    self.wanted.entry(name.clone()).or_default().set(key, interval_ms);
                    changed_domains.insert(name);
                }
            }
        }

        // The set is then equal to the engine's, and can share its memory.
        if self.published.exceptions.is_empty() {
            self.wanted.insert(pool.name.clone(), self.published.intervals_ms.clone().into());
        }

        for name in changed_domains {
            let claim = |name: &Name| pool.directory.domain(domain_of_rank(name, self.keys.rank).into());
            let keys = self.wanted.get(name).cloned().unwrap_or_default();
            self.domains.entry(name.clone()).or_insert_with_key(claim).set_keys(&self.member, keys);
        }
    }

    /// The next event for the replica; `None` once the node has shut down. Cancel-safe.
    pub(in crate::scrape) async fn next_event(&mut self) -> Option<ClaimEvent> {
        loop {
            tokio::select! {
                Ok(()) = self.changes.changed() => self.refresh(),
                message = self.messages.recv() => match message? {
                    DomainMessage::Event(domain, ClaimEvent::Start(start)) => {
                        self.key_domains.insert(start.key, domain);
                        return Some(ClaimEvent::Start(start));
                    }
                    DomainMessage::Event(domain, ClaimEvent::Stop(mut stop)) => {
                        if self.stop_applies(&domain, stop.key) {
                            // The target was not deleted, and its owner in the other domain continues it.
                            if stop.reason == StopCause::Undiscovered && self.has_moved(&domain, stop.key) {
                                stop.reason = StopCause::Fenced;
                            }
                            return Some(ClaimEvent::Stop(stop));
                        }
                    }
                    DomainMessage::Release(domain, key, reply) => {
                        if self.stop_applies(&domain, key) {
                            self.share.remove_lease(key);
                            let released = self.engine.release(key, MAX_STATE_BYTES);
                            let release_guard = self.releases.clone();
                            component::spawn(async move {
                                drop(reply.send(released.await));
                                drop(release_guard);
                            });
                        }
                    }
                    DomainMessage::Closed => return None,
                },
            }
        }
    }

    /// Whether a stop applies. It does not if another domain has started the same key since.
    fn stop_applies(&mut self, domain: &Name, key: u64) -> bool {
        let applies = self.key_domains.get(&key).is_none_or(|source| source == domain);
        if applies {
            self.key_domains.remove(&key);
        }
        applies
    }

    /// Whether the replica now claims a key in another domain than this one.
    fn has_moved(&self, domain: &Name, key: u64) -> bool {
        let current = self.published.domain_of(key, &self.keys.pool.name);

        current.is_some_and(|current| domain_of_rank(current, self.keys.rank) != **domain)
    }

    /// Applies claims that were resolved after the targets were set.
    fn refresh(&mut self) {
        let has_same_keys = self.keys.refresh();
        let keys = if has_same_keys {
            self.published.intervals_ms.clone()
        } else {
            self.engine.rebuild_targets().keys
        };
        self.set_keys(keys);
    }

    /// Whether another component of this node waits for a running scrape of this replica.
    pub(in crate::scrape) fn is_releasing(&self) -> bool {
        Arc::strong_count(&self.releases) > 1
    }

    /// Whether the node still holds or is handing over a key of this replica.
    pub(in crate::scrape) fn holds_any(&self) -> impl Future<Output = bool> + use<> {
        let (cluster, member) = (self.keys.pool.directory.0.cluster.clone(), self.member.id);
        let domains: Vec<Arc<Domain>> = self.domains.values().cloned().collect();
        async move {
            for domain in domains {
                if domain.holds_any(&cluster, member).await {
                    return true;
                }
            }
            false
        }
    }
}
