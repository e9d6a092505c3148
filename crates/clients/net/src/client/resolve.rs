//! Resolves host names and caches the results briefly, so that many connections to one host share a lookup.
//!
//! The system resolver (`getaddrinfo`) is used because it honours the machine's hosts file, search domains
//! and `nsswitch.conf`. It does not return a TTL, so entries are cached for only a few seconds.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, Semaphore};
use tokio::time::Instant;

use crate::lookup_host;

/// How long addresses are cached. This is below typical TTLs but covers the connections of one scrape
/// interval or burst.
pub(crate) const CACHE_TTL: Duration = Duration::from_secs(5);
/// How long a failed lookup is cached. This is short because the name may be created at any time.
const FAILURE_TTL: Duration = Duration::from_secs(1);
/// The maximum number of cached names. Additional names are resolved every time.
const MAX_NAMES: usize = 4096;
/// The maximum number of concurrent lookups. Each occupies one of tokio's 512 blocking threads.
const MAX_LOOKUPS: usize = 256;

type Lookup = dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync;

/// The result of a lookup: the addresses in order of preference, or an error message.
pub(crate) type LookupResult = Result<Arc<[IpAddr]>, Arc<str>>;

/// A caching resolver.
pub(crate) struct Resolver {
    lookup: Box<Lookup>,
    lookup_permits: Arc<Semaphore>,
    cache: Mutex<HashMap<Box<str>, Arc<Slot>>>,
}

/// The expiry and cached result for one name. The first caller performs the lookup while the others wait.
type Slot = AsyncMutex<Option<(Instant, LookupResult)>>;

impl Resolver {
    /// Returns the resolver that all clients in the process share.
    pub(crate) fn shared() -> Arc<Self> {
        static SHARED: OnceLock<Arc<Resolver>> = OnceLock::new();
        SHARED.get_or_init(|| Arc::new(Self::new(system_lookup))).clone()
    }

    /// Creates a resolver with a custom lookup function.
    pub(crate) fn new(
        lookup: impl Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            lookup: Box::new(lookup),
            lookup_permits: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            cache: Mutex::default(),
        }
    }

    /// Returns at least one address for `host`. An IP address resolves to itself.
    ///
    /// # Errors
    /// Fails if the lookup fails or returns no addresses.
    pub(crate) async fn resolve(&self, host: &str) -> LookupResult {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(Arc::new([address]));
        }
        let Some(slot) = self.slot(host) else { return self.lookup_uncached(host).await };
        let mut slot = slot.lock().await;
        if let Some((_, result)) = slot.as_ref().filter(|(expires_at, _)| Instant::now() < *expires_at) {
            return result.clone();
        }
        let result = self.lookup_uncached(host).await;
        let ttl = if result.is_ok() { CACHE_TTL } else { FAILURE_TTL };
        *slot = Some((Instant::now() + ttl, result.clone()));
        result
    }

    /// Evicts a name whose addresses were unreachable, since its records may have changed.
    pub(crate) fn evict(&self, host: &str) {
        self.cache.lock().remove(host);
    }

    /// Returns the cache slot for a name, or `None` if the cache is full.
    fn slot(&self, host: &str) -> Option<Arc<Slot>> {
        let mut cache = self.cache.lock();
        if let Some(slot) = cache.get(host) {
            return Some(slot.clone());
        }
        if cache.len() >= MAX_NAMES {
            let now = Instant::now();
            // A locked slot has a lookup in progress.
            cache.retain(|_, slot| match slot.try_lock() {
                Ok(entry) => entry.as_ref().is_some_and(|(expires_at, _)| now < *expires_at),
                Err(_) => true,
            });
        }
        if cache.len() >= MAX_NAMES {
            return None;
        }
        Some(cache.entry(host.into()).or_default().clone())
    }

    async fn lookup_uncached(&self, host: &str) -> LookupResult {
        // The semaphore is never closed, and the lookup would be correct without a permit.
        let permit = self.lookup_permits.clone().acquire_owned().await;

        // A lookup occupies its thread even after the caller has given up, so its own task holds the permit.
        let lookup = (self.lookup)(host.to_owned());
        let task = attribution::spawn(async move {
            let _permit = permit;
            lookup.await
        });

        match task.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(addresses) if addresses.is_empty() => Err("no addresses found".into()),
            Ok(addresses) => Ok(addresses.into()),
            Err(error) => Err(error.to_string().into()),
        }
    }
}

fn system_lookup(host: String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> {
    // The port is irrelevant for the lookup.
    Box::pin(async move { Ok(lookup_host(&host, 0).await?.map(|address| address.ip()).collect()) })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn abandoned_lookups_count_against_the_limit() {
        let started = Arc::new(Mutex::new(0));
        let counter = started.clone();
        let resolver = Resolver::new(move |_| {
            *counter.lock() += 1;
            Box::pin(std::future::pending())
        });

        for _ in 0..2 * MAX_LOOKUPS {
            tokio::time::timeout(Duration::from_secs(1), resolver.resolve("a.test")).await.unwrap_err();
        }

        assert_eq!(*started.lock(), MAX_LOOKUPS);
    }

    /// Returns a resolver that resolves names with a dot in 10 ms, and its lookup counter.
    fn mock_resolver() -> (Arc<Resolver>, Arc<AtomicUsize>) {
        let lookup_count = Arc::new(AtomicUsize::new(0));
        let count = lookup_count.clone();
        let resolver = Resolver::new(move |host| {
            let number = count.fetch_add(1, Ordering::SeqCst) as u8;
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(10)).await;
                if host.contains('.') {
                    Ok(vec![[10, 0, 0, number].into()])
                } else {
                    Err(io::Error::other("no such name"))
                }
            })
        });
        (Arc::new(resolver), lookup_count)
    }

    fn address(number: u8) -> LookupResult {
        Ok(Arc::new([[10, 0, 0, number].into()]))
    }

    #[tokio::test(start_paused = true)]
    async fn caches_results_and_failures_for_their_ttl() {
        let (resolver, lookup_count) = mock_resolver();
        for (seconds, number) in [(0, 0), (4, 0), (2, 1)] {
            advance(Duration::from_secs(seconds)).await;
            assert_eq!(resolver.resolve("a.example").await, address(number));
        }
        assert_eq!(resolver.resolve("nowhere").await, Err("no such name".into()));
        assert_eq!(resolver.resolve("nowhere").await, Err("no such name".into()));
        assert_eq!(lookup_count.load(Ordering::SeqCst), 3);
        advance(FAILURE_TTL).await;
        assert!(resolver.resolve("nowhere").await.is_err());
        assert_eq!(lookup_count.load(Ordering::SeqCst), 4);
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_lookups_are_shared_and_cancel_safe() {
        let (resolver, lookup_count) = mock_resolver();
        let results = futures_util::future::join_all((0..50).map(|_| resolver.resolve("a.example"))).await;
        assert!(results.iter().all(|result| *result == address(0)));
        assert_eq!(lookup_count.load(Ordering::SeqCst), 1);
        let canceled = tokio::time::timeout(Duration::from_millis(1), resolver.resolve("b.example")).await;
        assert!(canceled.is_err());
        assert_eq!(resolver.resolve("b.example").await, address(2));
    }

    #[tokio::test(start_paused = true)]
    async fn evicted_name_is_resolved_again() {
        let (resolver, _) = mock_resolver();
        assert_eq!(resolver.resolve("a.example").await, address(0));
        resolver.evict("a.example");
        assert_eq!(resolver.resolve("a.example").await, address(1));
    }

    #[tokio::test(start_paused = true)]
    async fn ip_addresses_need_no_lookup() {
        let (resolver, lookup_count) = mock_resolver();
        for address in ["::1", "10.9.9.9"] {
            assert_eq!(resolver.resolve(address).await.unwrap()[..], [address.parse::<IpAddr>().unwrap()]);
        }
        assert_eq!(lookup_count.load(Ordering::SeqCst), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn full_cache_evicts_expired_entries() {
        let (resolver, lookup_count) = mock_resolver();
        let names: Vec<String> = (0..MAX_NAMES).map(|number| format!("{number}.example")).collect();
        futures_util::future::join_all(names.iter().map(|name| resolver.resolve(name))).await;
        for _ in 0..2 {
            assert!(resolver.resolve("one.more").await.is_ok());
        }
        assert_eq!(
            (resolver.cache.lock().len(), lookup_count.load(Ordering::SeqCst)),
            (MAX_NAMES, MAX_NAMES + 2)
        );
        advance(CACHE_TTL).await;
        assert!(resolver.resolve("one.more").await.is_ok());
        assert_eq!(resolver.cache.lock().len(), 1);
    }

    #[tokio::test]
    async fn uses_system_resolver() {
        assert!(Resolver::shared().resolve("localhost").await.unwrap().iter().all(IpAddr::is_loopback));
        assert!(Resolver::shared().resolve("no-such-host.invalid").await.is_err());
    }
}
