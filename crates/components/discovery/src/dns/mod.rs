//! `discovery.dns`: discovers targets from DNS records, like Prometheus' DNS service discovery.

mod lookup;

use std::collections::BTreeMap;
use std::time::Duration;

use component::{ClassifiedError, ErrorKind, Target};
use futures_util::future::join_all;
use prometheus::{IntCounter, Registry};
use syntax::Block;

use component::discovery::counter;
use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval};

/// Discovers targets from DNS records.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// DNS names to look up.
    #[syntax(required)]
    pub names: Vec<String>,
    /// How often to query DNS for updates.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// Type of DNS record to query: `SRV`, `A`, `AAAA`, `MX` or `NS`.
    #[syntax(name = "type", default = "SRV")]
    pub record_type: String,
    /// Port to use in the address of each target. Required for all record types except `SRV`, which ignores
    /// it.
    pub port: u16,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)?;
        match self.kind() {
            None => Err(format!("invalid DNS-SD records type {}", self.record_type)),
            Some(lookup::RecordKind::Srv) => Ok(()),
            Some(_) if self.port == 0 => {
                Err("a port is required in DNS-SD configs for all record types except SRV".to_owned())
            }
            Some(_) => Ok(()),
        }
    }

    fn kind(&self) -> Option<lookup::RecordKind> {
        lookup::RecordKind::from_name(&self.record_type)
    }
}

/// The `discovery.dns` implementation.
pub struct Dns {
    arguments: Arguments,
    kind: lookup::RecordKind,
    /// Replaces the system resolver in tests.
    resolver: Option<net::dns::Resolver>,
    /// The targets from the last successful lookup of each name.
    last_targets: BTreeMap<String, Vec<Target>>,
}

/// The metrics that Prometheus exposes for DNS discovery.
pub struct Metrics {
    lookups: IntCounter,
    failures: IntCounter,
}

impl Discovery for Dns {
    const NAME: &'static str = "discovery.dns";
    const SHARES_REFRESHES: bool = true;
    type Arguments = Arguments;
    type Metrics = Metrics;

    fn metrics(registry: &Registry) -> Result<Metrics, prometheus::Error> {
        Ok(Metrics {
            lookups: counter(registry, "prometheus_sd_dns_lookups_total", "The number of DNS-SD lookups.")?,
            failures: counter(
                registry,
                "prometheus_sd_dns_lookup_failures_total",
                "The number of DNS-SD lookup failures.",
            )?,
        })
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let kind = arguments
            .kind()
            .ok_or_else(|| format!("invalid DNS-SD records type {}", arguments.record_type))?;
        Ok(Self { arguments, kind, resolver: None, last_targets: BTreeMap::new() })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.names.join(", ")
    }

    /// Resolves all names concurrently. A nonexistent name has no targets. A name whose lookup fails keeps
    /// its previous targets.
    async fn refresh(&mut self, metrics: &Metrics) -> RefreshResult {
        // Reload the system configuration on every refresh, because it changes with the network.
        let system_resolver;
        let resolver = if let Some(resolver) = &self.resolver {
            resolver
        } else {
            system_resolver = match lookup::system_resolver() {
                Ok(resolver) => resolver,
                Err(error) => return RefreshResult::failed(error),
            };
            &system_resolver
        };
        let Arguments { names, port, .. } = &self.arguments;
        let results =
            join_all(names.iter().map(|name| lookup::targets(resolver, name, self.kind, *port))).await;
        let mut failures = Vec::new();
        let first_empty =
            names.iter().zip(&results).find(|(_, result)| result.as_ref().is_ok_and(Vec::is_empty));
        let warning = first_empty.map_or_else(String::new, |(name, _)| {
            format!("no {} records found for {name:?}", self.arguments.record_type)
        });
        for (name, result) in names.iter().zip(results) {
            metrics.lookups.inc();
            match result {
                Ok(targets) => drop(self.last_targets.insert(name.clone(), targets)),
                Err(error) => {
                    metrics.failures.inc();
                    failures.push(ErrorKind::Dns.error(error));
                }
            }
        }
        let targets =
            names.iter().filter_map(|name| self.last_targets.get(name)).flatten().cloned().collect();
        RefreshResult { targets: Some(DiscoveredTargets::Listed(targets)), failures, warning }
    }
}

#[cfg(test)]
mod tests;
