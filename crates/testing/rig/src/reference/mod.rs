//! The reference installation: three collectors in the layout of Grafana's k8s-monitoring chart, a fleet
//! whose items name their origin, and a check that each item arrives once with the labels of its own pod.
//!
//! The fleet lists what it has emitted in a [`Manifest`], each destination stores into a [`ArrivalLog`], and a
//! [`Report`] compares the two. See `docs/development/system-tests.md#the-reference-installation`.

mod application;
mod arrivals;
mod backend;
mod config;
mod decode;
mod export;
mod faults;
mod fleet;
mod installation;
mod item;
mod ledger;
mod manifest;
mod report;
mod rounds;
#[cfg(test)]
mod tests;

pub use application::{Application, Workload};
pub use arrivals::Arrivals;
pub use backend::{ARRIVALS_PATH, Backend};
pub use config::{Destination, Role};
pub use decode::Protocol;
pub use faults::{Fault, FaultPlan, PlannedPod};
pub use fleet::FleetOptions;
pub(crate) use fleet::StartedPod;
pub use installation::{Installation, InstallationError, InstallationOptions};
pub use item::{EXPORTED_METRIC, PodOrigin, SCRAPED_METRIC, Source};
pub use ledger::ArrivalLog;
pub use manifest::Manifest;
pub use report::{Counts, Report};
