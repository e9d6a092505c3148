//! `discovery.aws`: one of AWS' services, by its role.

use std::time::Duration;

use syntax::Block;

use super::ec2::{self, Ec2, Filter};
use super::lightsail::{self, Lightsail};
use super::{Account, Service, ecs, elasticache, msk, rds};
use crate::polled::{Answered, Polled};

const ROLES: [&str; 6] = ["ec2", "ecs", "elasticache", "lightsail", "msk", "rds"];

/// Discovers what runs at AWS, by the role: instances as `discovery.ec2` or `discovery.lightsail` do, tasks
/// of ECS, caches of ElastiCache, nodes of MSK, or instances in clusters of RDS.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// `ec2`, `ecs`, `elasticache`, `lightsail`, `msk` or `rds`.
    #[syntax(required)]
    pub role: String,
    /// The ARNs of the clusters to look at; without any, all. Not for the roles `ec2` and `lightsail`.
    pub clusters: Vec<String>,
    /// Has no effect: one question is asked after the other.
    pub request_concurrency: i64,
    /// Finds some instances only. For the roles `ec2` and `rds`.
    #[syntax(block)]
    pub filter: Vec<Filter>,
    /// Who asks, and where.
    #[syntax(squash)]
    pub account: Account,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !ROLES.contains(&&*self.role) {
            return Err(format!("role {:?} is none of {}", self.role, ROLES.join(", ")));
        }
        if !self.filter.is_empty() && !["ec2", "rds"].contains(&&*self.role) {
            return Err("filter is for the roles ec2 and rds only: use discovery.relabel".to_owned());
        }
        self.account.check()
    }
}

/// See the module.
pub enum Aws {
    /// Instances of EC2.
    Ec2(Box<Ec2>),
    /// Instances of Lightsail.
    Lightsail(Box<Lightsail>),
    /// What is in the clusters of one of the other services.
    Clusters(Box<Clusters>),
}

/// A service that has clusters.
pub struct Clusters {
    service: Service,
    /// It knows the machines and addresses of ECS.
    ec2: Service,
    wanted: Vec<String>,
    filter: Vec<Filter>,
}

impl Clusters {
    async fn find(&mut self) -> Answered {
        let Self { service, ec2, wanted, filter } = self;
        match service.name {
            "ecs" => ecs::find(service, ec2, wanted).await,
            "elasticache" => elasticache::find(service, wanted).await,
            "kafka" => msk::find(service, wanted).await,
            _ => rds::find(service, wanted, filter).await,
        }
    }
}

impl Polled for Aws {
    const NAME: &'static str = "discovery.aws";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, String> {
        let Arguments { role, clusters: wanted, filter, account, .. } = arguments;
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
        let (service, ec2) = (Service::new(account.clone(), name), Service::new(account, "ec2"));
        Ok(Self::Clusters(Box::new(Clusters { service, ec2, wanted, filter })))
    }

    fn interval(&self) -> Duration {
        match self {
            Self::Ec2(found) => found.interval(),
            Self::Lightsail(found) => found.interval(),
            Self::Clusters(found) => found.service.account.refresh_interval,
        }
    }

    fn source(&self) -> String {
        match self {
            Self::Ec2(found) => found.source(),
            Self::Lightsail(found) => found.source(),
            Self::Clusters(found) => found.service.source(),
        }
    }

    async fn find(&mut self) -> Answered {
        match self {
            Self::Ec2(found) => found.find().await,
            Self::Lightsail(found) => found.find().await,
            Self::Clusters(found) => found.find().await,
        }
    }
}
