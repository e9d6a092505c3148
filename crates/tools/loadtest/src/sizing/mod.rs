//! Measures a configuration with a sample of a fleet, and derives what to deploy for the whole fleet.

mod caveats;
mod experiment;
mod html;
mod machine;
mod model;
mod node_api;
mod plan;
mod preflight;
mod report;
#[cfg(test)]
mod tests;
mod trial;

use std::time::Duration;

use process_kit::http::FetchError;

use crate::engine::EngineOptions;
use crate::fleet::{Fleet, FleetConfig};
use crate::local_cluster::ClusterError;
pub use machine::Machine;
pub use report::SizingReport;

/// The size of the measured cluster, and the chart's minimum.
const CLUSTER_NODES: usize = 3;
const MIB: f64 = 1_048_576.0;
const GIB: f64 = 1024.0 * MIB;

/// What to size, and how.
#[derive(Clone, Debug)]
pub struct SizingOptions {
    /// The nodes' binary, arguments and directory.
    pub engine: EngineOptions,
    /// Additional environment variables for every node.
    pub environment: Vec<(String, String)>,
    /// The whole fleet.
    pub fleet: Fleet,
    /// The configuration under test.
    pub config: FleetConfig,
    /// Its path, for the report.
    pub config_name: String,
    /// The share of the fleet that runs.
    pub share: f64,
    /// The minimum length of the measurement.
    pub length: Duration,
    /// The receiver outage that the volumes must cover.
    pub outage: Duration,
    /// Whether the nodes' binary is a debug build.
    pub is_unoptimized: bool,
}

/// The reason why there is no sizing.
#[derive(Debug, thiserror::Error)]
pub enum SizingError {
    /// The fleet exceeds a resource of the machine.
    #[error("the fleet does not fit this machine, which has the {resource} for {} of it", report::percent(*.share))]
    TooLarge {
        /// The scarcest resource.
        resource: &'static str,
        /// The share of the fleet that fits.
        share: f64,
    },
    /// The configuration scrapes nothing.
    #[error("the configuration keeps no target of this fleet:\n{0}")]
    NoTargets(String),
    /// The measurements are invalid.
    #[error(
        "no sizing, because this machine was overloaded: {0}; stop other programs, or set a lower --sample"
    )]
    Overloaded(String),
    /// No sample was delivered.
    #[error(
        "no sizing, because no sample reached a writer; check the limits and the metric filters, or record your own fleet"
    )]
    NothingForwarded,
    /// A node's process cannot be measured.
    #[error("a node has exited, or /proc is not available; log tail:\n{0}")]
    NodeLost(String),
    /// A node failed to start.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A node did not respond.
    #[error("no sizing, because a node failed or is overloaded: {0}")]
    Fetch(#[from] FetchError),
    /// The fleet failed to start.
    #[error("failed to serve the fleet: {0}")]
    Serve(#[from] std::io::Error),
}

/// Runs the test, and prints its progress to standard error. Dropping the future kills the nodes.
///
/// # Errors
/// Fails if nothing is scraped or delivered, or if the machine cannot keep up.
pub async fn run(options: &SizingOptions) -> Result<SizingReport, SizingError> {
    eprintln!("Checking which targets the configuration selects");

    let preflight = preflight::run(options).await?;
    for warning in &preflight.warnings {
        eprintln!("Warning: {warning}");
    }

    match preflight.static_targets {
        Some(targets) => eprintln!("Simulating {}", report::count(targets as f64, "static target")),
        None => eprintln!("Simulating {} of {}", report::percent(options.share), options.fleet),
    }

    let results = experiment::run(options, preflight.longest_interval).await?;
    Ok(SizingReport::new(options, results, preflight.warnings))
}
