//! DNS lookups with hickory and the system's name servers.

use std::net::IpAddr;

use async_trait::async_trait;
use hickory_resolver::{
    TokioResolver,
    net::NetError,
    proto::rr::{Name, RData},
};
use net::dns::{Sources, system_resolver};

use super::dns::{Dns, LookupError};

/// Resolves over the system's name servers, hosts file and search list.
pub struct SystemDns {
    resolver: Result<TokioResolver, String>,
}

impl SystemDns {
    /// Reads the system's configuration. A failure is deferred to the first lookup, since IP addresses need
    /// no resolver.
    pub fn new() -> Self {
        // Peers change faster than record TTLs, so a cached response would hide new ones.
        let built = system_resolver(Sources::Uncached);
        Self {
            resolver: built.map_err(|error| format!("the system's DNS configuration is unusable: {error}")),
        }
    }

    fn resolver(&self) -> Result<&TokioResolver, LookupError> {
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
        let host = dns_name(host)?;
        let found = self.resolver()?.lookup_ip(host).await.map_err(lookup_error)?;
        Ok(found.iter().collect())
    }

    async fn srv_targets(&self, name: &str) -> Result<Vec<String>, LookupError> {
        let name = dns_name(name)?;
        let found = self.resolver()?.srv_lookup(name).await.map_err(lookup_error)?;
        let targets = found.answers().iter().filter_map(|record| match &record.data {
            RData::SRV(srv) => Some(srv.target.to_utf8()),
            _ => None,
        });
        Ok(targets.collect())
    }
}

/// Parses a name leniently. By default hickory rejects underscores within a label, as in Docker's
/// `tasks.stack_service`.
fn dns_name(text: &str) -> Result<Name, LookupError> {
    Name::from_str_relaxed(text).map_err(|error| LookupError::Failed(error.to_string()))
}

fn lookup_error(error: NetError) -> LookupError {
    if error.is_nx_domain() || error.is_no_records_found() {
        LookupError::NoRecords
    } else {
        LookupError::Failed(error.to_string())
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
        let resolver = net::dns::resolver(config, ResolverOpts::default(), Sources::Uncached);
        let dns = SystemDns { resolver: Ok(resolver.unwrap()) };
        assert_eq!(dns.ips("tasks.shop_collector.invalid.").await, Err(LookupError::NoRecords));
        assert_eq!(dns.srv_targets("tasks.shop_collector.invalid.").await, Err(LookupError::NoRecords));
        assert_eq!(dns.ips("::1").await, Ok(vec![IpAddr::from([0_u16, 0, 0, 0, 0, 0, 0, 1])]));
    }
}
