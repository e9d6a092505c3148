//! `discovery.aws`: discovers targets from the AWS service that `role` selects.

use std::time::Duration;

use component::ClassifiedError;
use syntax::Block;

use super::ec2::{self, Ec2, Filter};
use super::lightsail::{self, Lightsail};
use super::{Account, ServiceClient, ecs, elasticache, msk, rds};
use crate::polled::{PollResult, Polled};

const ROLES: [&str; 6] = ["ec2", "ecs", "elasticache", "lightsail", "msk", "rds"];

/// Discovers targets in AWS. Depending on `role`, these are instances (as with `discovery.ec2` or
/// `discovery.lightsail`), ECS tasks, ElastiCache caches, MSK nodes or the instances of RDS clusters.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// AWS service to query: `ec2`, `ecs`, `elasticache`, `lightsail`, `msk` or `rds`.
    #[syntax(required)]
    pub role: String,
    /// ARNs of the clusters to query. If empty, all clusters are queried. Ignored by the `ec2` and
    /// `lightsail` roles.
    pub clusters: Vec<String>,
    /// Has no effect: requests are sent sequentially.
    #[syntax(ignored)]
    pub request_concurrency: i64,
    /// Restricts discovery to matching instances. Allowed only with the `ec2` and `rds` roles.
    #[syntax(block)]
    pub filter: Vec<Filter>,
    /// AWS credentials, region and connection settings.
    #[syntax(squash)]
    pub account: Account,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !ROLES.contains(&&*self.role) {
            return Err(format!("role {:?} must be one of {}", self.role, ROLES.join(", ")));
        }
        if !self.filter.is_empty() && !["ec2", "rds"].contains(&&*self.role) {
            return Err("filter is supported only for the ec2 and rds roles; use discovery.relabel instead"
                .to_owned());
        }
        self.account.check()
    }
}

/// The `discovery.aws` implementation for the configured role.
pub enum Aws {
    /// EC2 instances.
    Ec2(Box<Ec2>),
    /// Lightsail instances.
    Lightsail(Box<Lightsail>),
    /// The cluster members of ECS, ElastiCache, MSK or RDS.
    Clusters(Box<Clusters>),
}

/// Discovery for an AWS service that groups its resources into clusters.
pub struct Clusters {
    service: ServiceClient,
    /// The EC2 client, which looks up the hosts and addresses of ECS tasks.
    ec2: ServiceClient,
    cluster_arns: Vec<String>,
    filter: Vec<Filter>,
}

impl Clusters {
    async fn find(&mut self) -> PollResult {
        let Self { service, ec2, cluster_arns, filter } = self;
        match service.name {
            "ecs" => ecs::find(service, ec2, cluster_arns).await,
            "elasticache" => elasticache::find(service, cluster_arns).await,
            "kafka" => msk::find(service, cluster_arns).await,
            _ => rds::find(service, cluster_arns, filter).await,
        }
    }
}

impl Polled for Aws {
    const NAME: &'static str = "discovery.aws";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let Arguments { role, clusters: cluster_arns, filter, account, .. } = arguments;
        let name = match &*role {
            "ec2" => {
                return Ok(Self::Ec2(Box::new(Ec2::new(ec2::Arguments { account, filter })?)));
            }
            "lightsail" => {
                return Ok(Self::Lightsail(Box::new(Lightsail::new(lightsail::Arguments { account })?)));
            }
            "ecs" => "ecs",
            "elasticache" => "elasticache",
            "msk" => "kafka",
            _ => "rds",
        };
        let (service, ec2) = (ServiceClient::new(account.clone(), name), ServiceClient::new(account, "ec2"));
        Ok(Self::Clusters(Box::new(Clusters { service, ec2, cluster_arns, filter })))
    }

    fn interval(&self) -> Duration {
        match self {
            Self::Ec2(discovery) => discovery.interval(),
            Self::Lightsail(discovery) => discovery.interval(),
            Self::Clusters(discovery) => discovery.service.account.refresh_interval,
        }
    }

    fn source(&self) -> String {
        match self {
            Self::Ec2(discovery) => discovery.source(),
            Self::Lightsail(discovery) => discovery.source(),
            Self::Clusters(discovery) => discovery.service.source(),
        }
    }

    async fn find(&mut self) -> PollResult {
        match self {
            Self::Ec2(discovery) => discovery.find().await,
            Self::Lightsail(discovery) => discovery.find().await,
            Self::Clusters(discovery) => discovery.find().await,
        }
    }
}
