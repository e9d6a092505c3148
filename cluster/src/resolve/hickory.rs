//! Lookups at the name servers of the system.

use std::net::IpAddr;

use async_trait::async_trait;
use hickory_resolver::{
    TokioResolver,
    net::NetError,
    proto::rr::{Name, RData},
};

use super::dns::{Dns, LookupError};

/// Resolves over the system's name servers, hosts file and search list.
pub struct SystemDns {
    resolver: Result<TokioResolver, String>,
}

impl SystemDns {
    /// Reads the system's configuration; a failure shows at the first lookup, since addresses that are IPs
    /// need none.
    pub fn new() -> Self {
        let built = TokioResolver::builder_tokio().and_then(|mut builder| {
            // Peers come and go faster than records' lifetimes; a cached answer would hide a newcomer.
            builder.options_mut().cache_size = 0;
            builder.build()
        });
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

/// Given a text, hickory refuses underscores within a label, as in Docker's `tasks.stack_service`.
fn dns_name(text: &str) -> Result<Name, LookupError> {
    Name::from_str_relaxed(text).map_err(|error| LookupError::Failed(error.to_string()))
}

fn lookup_error(error: NetError) -> LookupError {
    if error.is_nx_domain() || error.is_no_records_found() {
        LookupError::Absent
    } else {
        LookupError::Failed(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use hickory_resolver::{config::ResolverConfig, net::runtime::TokioRuntimeProvider};

    use super::*;

    #[tokio::test]
    async fn names_with_underscores_are_looked_up() {
        // Without servers: of names below `invalid` the resolver knows itself that there are none.
        let config = ResolverConfig::from_parts(None, Vec::new(), Vec::new());
        let resolver = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build();
        let dns = SystemDns { resolver: Ok(resolver.unwrap()) };
        assert_eq!(dns.ips("tasks.shop_collector.invalid.").await, Err(LookupError::Absent));
        assert_eq!(dns.srv_targets("tasks.shop_collector.invalid.").await, Err(LookupError::Absent));
        assert_eq!(dns.ips("::1").await, Ok(vec![IpAddr::from([0_u16, 0, 0, 0, 0, 0, 0, 1])]));
    }
}
