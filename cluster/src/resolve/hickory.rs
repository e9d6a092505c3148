//! DNS lookups with hickory and the system's name servers.

use std::net::IpAddr;

use async_trait::async_trait;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{RData, RecordType};
use net::dns::{Resolver, Sources};

use super::LOOKUP_TIMEOUT;
use super::dns::{Dns, LookupError};

/// Resolves over the system's name servers, hosts file and search list.
pub struct SystemDns {
    resolver: Result<Resolver, String>,
}

impl SystemDns {
    /// Reads the system's configuration. A failure is deferred to the first lookup, since IP addresses need
    /// no resolver.
    pub fn new() -> Self {
        // Peers change faster than record TTLs, so a cached response would hide new ones.
        let built = Resolver::system(Sources::Uncached, Some(LOOKUP_TIMEOUT));
        Self {
            resolver: built.map_err(|error| format!("the system's DNS configuration is unusable: {error}")),
        }
    }

    fn resolver(&self) -> Result<&Resolver, LookupError> {
        self.resolver.as_ref().map_err(|error| LookupError::Failed(error.clone()))
    }
}

impl Default for SystemDns {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl Dns for SystemDns {
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![address]);
        }
        non_empty(self.resolver()?.addresses(host).await)
    }

    async fn srv_targets(&self, name: &str) -> Result<Vec<String>, LookupError> {
        let records = non_empty(self.resolver()?.records(name, RecordType::SRV).await)?;
        let targets = records.iter().filter_map(|record| match record {
            RData::SRV(srv) => Some(srv.target.to_utf8()),
            _ => None,
        });
        Ok(targets.collect())
    }
}

fn non_empty<T>(result: Result<Vec<T>, NetError>) -> Result<Vec<T>, LookupError> {
    match result {
        Ok(found) if found.is_empty() => Err(LookupError::NoRecords),
        Ok(found) => Ok(found),
        Err(error) => Err(LookupError::Failed(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use hickory_resolver::config::{ResolverConfig, ResolverOpts};

    use super::*;

    #[tokio::test]
    async fn names_with_underscores_are_looked_up() {
        // No servers are needed, because the resolver handles names below `invalid` locally.
        let config = ResolverConfig::from_parts(None, Vec::new(), Vec::new());
        let resolver = Resolver::new(&config, ResolverOpts::default(), Sources::Uncached, None);
        let dns = SystemDns { resolver: Ok(resolver.unwrap()) };
        assert_eq!(dns.ips("tasks.shop_collector.invalid.").await, Err(LookupError::NoRecords));
        assert_eq!(dns.srv_targets("tasks.shop_collector.invalid.").await, Err(LookupError::NoRecords));
        assert_eq!(dns.ips("::1").await, Ok(vec![IpAddr::from([0_u16, 0, 0, 0, 0, 0, 0, 1])]));
    }
}
