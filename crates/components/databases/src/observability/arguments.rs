//! The arguments that the `database_observability.*` components share.

use std::time::Duration;

use component::{BuildError, Receiver, Target};
use model::logs::Logs;
use syntax::{Block, Scope, Secret};

/// Databases and schemas that belong to managed services.
pub const MANAGED_DATABASES: [&str; 6] =
    ["alloydbadmin", "alloydbmetadata", "azure_maintenance", "azure_sys", "cloudsqladmin", "rdsadmin"];

/// Returns the settings of the embedded exporter: the `prometheus_exporter` block, or an empty block if it is
/// absent.
pub fn exporter_arguments<T: Block + Clone>(block: Option<&T>) -> Result<T, BuildError> {
    match block {
        Some(arguments) => Ok(arguments.clone()),
        None => syntax::decode_str("", &Scope::new()).map_err(BuildError::new),
    }
}

/// The connection, destinations and collectors.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CommonArguments {
    /// Connection string of the server, in the format of the corresponding `prometheus.exporter` component.
    #[syntax(required)]
    pub data_source_name: Secret,
    /// Receivers to forward the log lines to.
    #[syntax(required)]
    pub forward_to: Vec<Receiver<Logs>>,
    /// Targets of an external exporter, which are exported with the server's labels. If the list is empty,
    /// the component runs an embedded exporter.
    pub targets: Vec<Target>,
    /// Collectors to run in addition to the defaults. Takes precedence over `disable_collectors`.
    pub enable_collectors: Vec<String>,
    /// Collectors to turn off.
    pub disable_collectors: Vec<String>,
    /// The managed service that runs the server. By default, it is derived from the hostname.
    #[syntax(block)]
    pub cloud_provider: Option<CloudProvider>,
    /// Settings of the `schema_details` collector, which reports tables and their definitions.
    #[syntax(block)]
    pub schema_details: SchemaDetails,
    /// Settings of the `health_check` collector, which checks server settings and privileges.
    #[syntax(block)]
    pub health_check: HourlyCollector,
}

/// The managed service that runs the server. At most one block may be set.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CloudProvider {
    /// An Amazon RDS or Aurora instance.
    #[syntax(block)]
    pub aws: Option<Aws>,
    /// An Azure Database server.
    #[syntax(block)]
    pub azure: Option<Azure>,
    /// A Google Cloud SQL instance.
    #[syntax(block)]
    pub gcp: Option<Gcp>,
}

/// An Amazon RDS or Aurora instance.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Aws {
    /// ARN of the instance, such as `arn:aws:rds:eu-west-1:123456789012:db:shop`.
    #[syntax(required)]
    pub arn: String,
}

/// An Azure Database server.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Azure {
    /// Subscription that contains the server. It becomes the `provider_account` label.
    #[syntax(required)]
    pub subscription_id: String,
    /// Resource group that contains the server. It becomes the `provider_region` label.
    #[syntax(required)]
    pub resource_group: String,
    /// Value of the `db_instance_identifier` label.
    pub server_name: String,
}

/// A Google Cloud SQL instance.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Gcp {
    /// Connection name of the instance, in the format `project:region:instance`.
    #[syntax(required)]
    pub connection_name: String,
}

/// Settings of the `schema_details` collector, which reports tables and their definitions.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SchemaDetails {
    /// Interval between listings of the tables. A table's definition is reported every 30 minutes.
    #[syntax(default = Duration::from_secs(60))]
    pub collect_interval: Duration,
    /// Deprecated, and has no effect in Alloy either.
    #[syntax(ignored)]
    pub cache_enabled: Option<bool>,
    /// Deprecated, and has no effect in Alloy either.
    #[syntax(ignored)]
    pub cache_size: Option<i64>,
    /// Deprecated, and has no effect in Alloy either.
    #[syntax(ignored)]
    pub cache_ttl: Option<Duration>,
}

/// Settings of a collector that checks the server's configuration.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HourlyCollector {
    /// Interval between runs of the collector.
    #[syntax(default = Duration::from_secs(3600))]
    pub collect_interval: Duration,
}

/// The labels of a managed server.
#[derive(Clone, Debug, PartialEq)]
pub struct Provider {
    pub name: &'static str,
    pub region: String,
    pub account: String,
    pub identifier: String,
}

impl Provider {
    fn new(name: &'static str, region: &str, account: &str, identifier: &str) -> Self {
        Self { name, region: region.into(), account: account.into(), identifier: identifier.into() }
    }

    pub fn unknown() -> Self {
        Self::new("unknown", "unknown", "unknown", "unknown")
    }

    fn from_host(host: &str) -> Option<Self> {
        match host.split('.').collect::<Vec<_>>()[..] {
            [.., name, _, region, "rds", "amazonaws", "com"] => {
                Some(Self::new("aws", region, "unknown", name))
            }
            [.., name, "privatelink", "mysql" | "postgres", "database", "azure", "com"]
            | [.., name, "mysql" | "postgres", "database", "azure", "com"] => {
                Some(Self::new("azure", "", "", name))
            }
            _ => None,
        }
    }
}

impl CommonArguments {
    /// Validates these arguments together with those of the engine.
    pub(crate) fn check(
        &self,
        has_exporter_block: bool,
        intervals: &[(&str, Duration)],
        per_collect_ratio: f64,
    ) -> Result<(), String> {
        if has_exporter_block && !self.targets.is_empty() {
            return Err("prometheus_exporter and targets are mutually exclusive; remove one".to_owned());
        }
        let own = [("health_check", self.health_check.collect_interval)];
        if let Some((name, _)) = intervals.iter().chain(&own).find(|(_, interval)| interval.is_zero()) {
            return Err(format!("{name}.collect_interval must be greater than 0"));
        }
        if per_collect_ratio.is_nan() || per_collect_ratio <= 0.0 {
            return Err(
                "explain_plans.per_collect_ratio must be greater than 0; to turn the collector off, \
                        add it to disable_collectors"
                    .to_owned(),
            );
        }
        self.provider("").map(drop)
    }

    pub(crate) fn unknown_collectors(&self, known: &[&str]) -> Vec<(&'static str, String)> {
        let mut warnings = Vec::new();
        for (attribute, names) in
            [("enable_collectors", &self.enable_collectors), ("disable_collectors", &self.disable_collectors)]
        {
            for name in names.iter().filter(|name| !known.contains(&name.as_str())) {
                let message = format!("ignoring unknown collector {name:?}; use {}", known.join(", "));
                warnings.push((attribute, message));
            }
        }
        warnings
    }

    /// Returns whether a collector that is enabled by default runs.
    pub(crate) fn is_enabled(&self, collector: &str) -> bool {
        self.is_requested(collector) || !self.disable_collectors.iter().any(|name| name == collector)
    }

    /// Returns whether `enable_collectors` lists a collector.
    pub(crate) fn is_requested(&self, collector: &str) -> bool {
        self.enable_collectors.iter().any(|name| name == collector)
    }

    pub(crate) fn provider(&self, host: &str) -> Result<Option<Provider>, String> {
        let Some(cloud) = &self.cloud_provider else { return Ok(Provider::from_host(host)) };
        match (&cloud.aws, &cloud.azure, &cloud.gcp) {
            (None, None, None) => Ok(None),
            (Some(aws), None, None) => match aws.arn.splitn(6, ':').collect::<Vec<_>>()[..] {
                ["arn", _, _, region, account, resource] => {
                    let identifier = resource.strip_prefix("db:").unwrap_or("unknown");
                    Ok(Some(Provider::new("aws", region, account, identifier)))
                }
                _ => {
                    Err("cloud_provider.aws.arn must have the format arn:aws:rds:REGION:ACCOUNT:db:NAME"
                        .into())
                }
            },
            (None, Some(azure), None) => Ok(Some(Provider::new(
                "azure",
                &azure.resource_group,
                &azure.subscription_id,
                &azure.server_name,
            ))),
            (None, None, Some(gcp)) => match gcp.connection_name.splitn(3, ':').collect::<Vec<_>>()[..] {
                [project, region, name] if ![project, region, name].contains(&"") => {
                    Ok(Some(Provider::new("gcp", region, project, name)))
                }
                _ => {
                    Err("cloud_provider.gcp.connection_name must have the format project:region:instance"
                        .into())
                }
            },
            _ => Err("cloud_provider: set at most one of aws, azure and gcp".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_the_provider_from_the_hostname() {
        for (host, expected) in [
            (
                "shop.abc.eu-west-1.rds.amazonaws.com",
                Some(Provider::new("aws", "eu-west-1", "unknown", "shop")),
            ),
            ("shop.privatelink.mysql.database.azure.com", Some(Provider::new("azure", "", "", "shop"))),
            ("shop.postgres.database.azure.com", Some(Provider::new("azure", "", "", "shop"))),
            ("rds.amazonaws.com", None),
        ] {
            assert_eq!(Provider::from_host(host), expected, "{host}");
        }
    }
}
