//! A cache of reverse DNS lookups, for receivers that name their senders.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::{Resolver, Sources};

/// The maximum time for which a lookup delays a sender's data.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// How a [`ReverseCache`] names addresses and retains the names.
pub struct ReversePolicy {
    /// Converts the records of a response to a name. A failed lookup has no records.
    pub format: fn(&[String]) -> String,
    /// How long a result is cached, including a failure.
    pub ttl: Duration,
    /// What happens after `ttl`.
    pub expiry: Expiry,
    /// The maximum number of entries.
    pub capacity: usize,
    /// What happens at `capacity`.
    pub eviction: Eviction,
}

/// How an expired entry is replaced.
pub enum Expiry {
    /// The caller waits for a new lookup.
    Wait,
    /// The caller receives the expired name, and a task looks it up again.
    RefreshInBackground,
}

/// Which entries a full cache removes.
pub enum Eviction {
    /// The entry that was stored first.
    Oldest,
    /// All entries.
    All,
}

struct Entry {
    name: String,
    cached_at: Instant,
}

/// Looks up and caches the host names of addresses.
pub struct ReverseCache {
    policy: ReversePolicy,
    /// Created by the first lookup. `None` if the system's configuration is unusable.
    resolver: OnceLock<Option<Resolver>>,
    entries: Mutex<HashMap<IpAddr, Entry>>,
}

impl ReverseCache {
    /// Creates an empty cache.
    pub fn new(policy: ReversePolicy) -> Arc<Self> {
        Arc::new(Self { policy, resolver: OnceLock::new(), entries: Mutex::default() })
    }

    /// Returns the name of an address.
    pub async fn name(self: &Arc<Self>, address: IpAddr) -> String {
        match self.cached(address) {
            Some(name) => name,
            None => self.refresh(address).await,
        }
    }

    fn cached(self: &Arc<Self>, address: IpAddr) -> Option<String> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(&address)?;
        if entry.cached_at.elapsed() < self.policy.ttl {
            return Some(entry.name.clone());
        }

        match self.policy.expiry {
            Expiry::Wait => None,
            Expiry::RefreshInBackground => {
                // Renewing the entry prevents other callers from starting the same lookup.
                entry.cached_at = Instant::now();
                let cache = self.clone();
                drop(attribution::spawn(async move { cache.refresh(address).await }));
                Some(entry.name.clone())
            }
        }
    }

    async fn refresh(&self, address: IpAddr) -> String {
        let records = self.look_up(address).await.unwrap_or_default();
        let name = (self.policy.format)(&records);

        let mut entries = self.entries.lock();
        if entries.len() >= self.policy.capacity {
            match self.policy.eviction {
                Eviction::All => entries.clear(),
                Eviction::Oldest => {
                    if let Some((&oldest, _)) = entries.iter().min_by_key(|(_, entry)| entry.cached_at) {
                        entries.remove(&oldest);
                    }
                }
            }
        }
        entries.insert(address, Entry { name: name.clone(), cached_at: Instant::now() });
        name
    }

    async fn look_up(&self, address: IpAddr) -> Option<Vec<String>> {
        let create = || Resolver::system(Sources::All, Some(LOOKUP_TIMEOUT)).ok();
        let resolver = self.resolver.get_or_init(create).as_ref()?;

        let name = Name::from(address).to_ascii();
        let records = timeout(LOOKUP_TIMEOUT, resolver.records(&name, RecordType::PTR)).await.ok()?.ok()?;
        Some(records.iter().map(ToString::to_string).collect())
    }
}

#[cfg(test)]
mod tests {
    use hickory_resolver::config::{ResolverConfig, ResolverOpts};
    use tokio::time::sleep;

    use super::*;

    const TTL: Duration = Duration::from_secs(60);

    /// Returns a cache without name servers. Its resolver maps loopback addresses to `localhost.` itself.
    fn cache(expiry: Expiry, eviction: Eviction) -> Arc<ReverseCache> {
        let policy = ReversePolicy { format: <[String]>::concat, ttl: TTL, expiry, capacity: 2, eviction };
        let cache = ReverseCache::new(policy);

        let config = ResolverConfig::from_parts(None, Vec::new(), Vec::new());
        let resolver = Resolver::new(&config, ResolverOpts::default(), Sources::NameServers, None);
        cache.resolver.get_or_init(|| resolver.ok());
        cache
    }

    #[tokio::test(start_paused = true)]
    async fn expired_name_is_replaced() {
        let address = IpAddr::from([127, 0, 0, 1]);
        for (expiry, expected) in [(Expiry::Wait, "localhost."), (Expiry::RefreshInBackground, "old")] {
            let cache = cache(expiry, Eviction::All);
            cache.entries.lock().insert(address, Entry { name: "old".to_owned(), cached_at: Instant::now() });
            assert_eq!(cache.name(address).await, "old");

            sleep(TTL).await;
            assert_eq!(cache.name(address).await, expected);

            sleep(LOOKUP_TIMEOUT).await;
            assert_eq!(cache.name(address).await, "localhost.");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn full_cache_evicts_entries() {
        let addresses = [1, 2, 3].map(|host| IpAddr::from([127, 0, 0, host]));
        for (eviction, first_kept) in [(Eviction::Oldest, 1), (Eviction::All, 2)] {
            let cache = cache(Expiry::Wait, eviction);
            for address in addresses {
                cache.name(address).await;
                sleep(Duration::from_secs(1)).await;
            }

            let mut kept: Vec<_> = cache.entries.lock().keys().copied().collect();
            kept.sort();
            assert_eq!(kept, addresses[first_kept..]);
        }
    }
}
