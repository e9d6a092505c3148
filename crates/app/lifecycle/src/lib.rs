//! The steps by which a node joins its cluster and shuts down. They use no socket and no signal, so the
//! program and the simulation (docs/development/simulation.md) run the same code.

mod admission;
pub mod aggregates;
mod configuration;
mod delay;
mod shutdown;

use cluster::Cluster;
use component::Services;
use prometheus_components::scrape::ClaimDirectory;
pub use sink::BacklogWait;

pub use admission::JoinGate;
pub use shutdown::Shutdown;

/// Adds the services that components need in a cluster.
#[must_use]
pub fn with_cluster(services: Services, cluster: Cluster, backlog_wait: BacklogWait) -> Services {
    let claims = ClaimDirectory::start(cluster.clone());

    services.with(cluster).with(backlog_wait).with(claims)
}
