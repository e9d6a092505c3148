//! Reverse DNS names for the `net.*` attributes.

use std::sync::Arc;
use std::time::Duration;

use net::dns::{Eviction, Expiry, ReverseCache, ReversePolicy};

/// Creates the cache of one listener.
pub fn host_name_cache() -> Arc<ReverseCache> {
    ReverseCache::new(ReversePolicy {
        format: host_name,
        ttl: Duration::from_secs(300),
        expiry: Expiry::Wait,
        capacity: 10_000,
        eviction: Eviction::All,
    })
}

fn host_name(records: &[String]) -> String {
    // The pointer record follows any aliases.
    records.last().map_or("unknown", |name| name.trim_end_matches('.')).to_owned()
}
