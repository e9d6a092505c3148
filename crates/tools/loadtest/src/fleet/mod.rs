//! Simulates everything around a scraper: discovery, targets and the receiver.
//!
//! Scrapes arrive as proxy requests, so a user's rules can build any address without reaching it. The series
//! of every job are proportional to the size of the fleet, so that a sample predicts the whole.

mod excerpt;
pub mod kubernetes;
pub mod recording;
mod replay;
mod server;
mod tally;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub use kubernetes::{KubernetesSize, OWN_NAMESPACE};
use recording::Recording;
pub use replay::{JOB_LABEL, RECORDED_PREFIX, fuzz as fuzz_recording, job_key};
pub use server::{FleetServer, HOSTS_PATH, RECORDED_PATH, WRITE_PATH};
pub(crate) use tally::{JobId, Traffic};

/// Stands for the address of the [`FleetServer`] in a configuration. Nothing can listen on port 0.
pub const ADDRESS_PLACEHOLDER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 255, 255, 254)), 0);

/// Where the targets of a fleet come from.
#[derive(Clone, Debug)]
pub enum FleetSource {
    /// The built-in Kubernetes cluster.
    Kubernetes(KubernetesSize),
    /// The user's own targets.
    Recorded(Arc<Recording>),
}

/// The description of a fleet.
#[derive(Clone, Debug)]
pub struct Fleet {
    /// Its targets.
    pub source: FleetSource,
    /// Multiplies the size of the source.
    pub factor: f64,
    /// The share of the pods or recorded targets that are replaced per hour.
    pub hourly_churn: f64,
}

impl Fleet {
    /// Returns about how many targets a configuration can scrape.
    pub(crate) fn targets(&self) -> f64 {
        let targets = match &self.source {
            FleetSource::Kubernetes(size) => size.targets(),
            FleetSource::Recorded(recording) => recording.targets(),
        };
        self.factor * targets as f64
    }

    /// Returns about how many series those have.
    pub(crate) fn series(&self) -> f64 {
        let series = match &self.source {
            FleetSource::Kubernetes(size) => size.series(),
            FleetSource::Recorded(recording) => recording.series(),
        };
        self.factor * series as f64
    }
}

impl std::fmt::Display for Fleet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.source {
            FleetSource::Kubernetes(size) => {
                let [nodes, pods] = [size.nodes, size.pods].map(|count| count as f64 * self.factor);
                let plural = if nodes < 1.5 { "" } else { "s" };
                write!(f, "{pods:.0} pods on {nodes:.0} Kubernetes node{plural}")
            }
            FleetSource::Recorded(_) if self.factor == 1.0 => f.write_str("the recorded fleet"),
            FleetSource::Recorded(_) => write!(f, "{} times the recorded fleet", self.factor),
        }
    }
}

/// A configuration that contacts only [`ADDRESS_PLACEHOLDER`].
#[derive(Clone, Debug)]
pub struct FleetConfig {
    /// The rewritten text.
    pub text: String,
    /// What was replaced or left out.
    pub notes: Vec<String>,
    /// The differences from the real configuration that affect the result.
    pub warnings: Vec<String>,
    /// The components that disable clustering, which the test enables.
    pub unclustered: Vec<String>,
    /// The files that placeholders replace, each with the component that reads it.
    pub absent_files: Vec<String>,
    /// The scrapes of the collector's own metrics, which have no target and cost little.
    pub self_scrapes: Vec<String>,
    /// The settings that drop queued samples, each with its age.
    pub age_limits: Vec<(String, Duration)>,
    /// The shortest scrape interval that is known before the start.
    pub shortest_interval: Duration,
    /// The longest aggregation window, or zero.
    pub window: Duration,
}

/// A fractional number of targets, as whole ones with resized pages.
#[derive(Clone, Copy)]
struct Portion {
    targets: usize,
    /// Multiplies the series of each page.
    weight: f64,
}

impl Portion {
    fn of(targets: f64) -> Self {
        let whole = targets.round().max(1.0);
        Self { targets: whole as usize, weight: targets / whole }
    }

    fn series(self, recorded: usize) -> usize {
        (recorded as f64 * self.weight).round() as usize
    }
}

/// The response of a target.
#[derive(Default)]
struct RenderedPage {
    text: String,
    uses_gzip: bool,
    /// The series of such a target in the whole fleet.
    full_series: usize,
}
