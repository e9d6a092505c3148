//! Finds out what a configuration keeps of the fleet. It uses a node of its own, because these requests would
//! raise the memory of a measured one.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::node_api::{self, TargetList};
use super::trial::{Role, Trial};
use super::{SizingError, SizingOptions};
use crate::clock::parse_duration;
use crate::fleet::FleetSource;
use crate::local_cluster::Node;

/// Discovery is complete when the number of targets has been stable for longer than its updates are delayed.
const STABLE_TIME: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The size of the fleet that suffices to exercise all rules.
const MAX_TARGETS: f64 = 500.0;

pub(super) struct Preflight {
    pub(super) longest_interval: Duration,
    /// The number of targets, if the configuration does not discover the fleet.
    pub(super) static_targets: Option<usize>,
    /// The parts of the configuration or the fleet that the sizing does not cover.
    pub(super) warnings: Vec<String>,
}

pub(super) async fn run(options: &SizingOptions) -> Result<Preflight, SizingError> {
    let share = options.share.min(MAX_TARGETS / options.fleet.targets());
    let trial = Trial::start(options, "preflight", share, Role::Single).await?;
    let node = trial.cluster.node(0)?;
    let targets = wait_for_discovery(&node).await?;

    let mut warnings = component_warnings(&node, &targets).await?;
    let active: HashSet<&String> = targets.active_targets.iter().map(|target| &target.scrape_pool).collect();
    let empty = targets.dropped_target_counts.keys().filter(|pool| !active.contains(pool));
    let empty = empty.filter(|pool| !options.config.self_scrapes.iter().any(|id| pool.ends_with(id)));
    warnings.extend(empty.map(|pool| format!("{pool} has no targets in this fleet, so its cost is missing")));

    let unused = trial.server.unused_jobs();
    warnings.extend(unused.iter().map(|job| format!("the recorded job {job:?} is not in the configuration")));

    if active.is_empty() {
        let remedy = match options.fleet.source {
            FleetSource::Kubernetes(_) => {
                "If rules, selectors or namespaces depend on your own names, use `collector loadtest record` and --fleet."
            }
            FleetSource::Recorded(_) => {
                "Record a server that has the same jobs, and whose rules read the same labels. Other labels have filler values."
            }
        };
        let causes = String::from_iter(warnings.iter().flat_map(|warning| ["  ", warning, "\n"]));
        return Err(SizingError::NoTargets(causes + remedy));
    }

    let intervals =
        targets.active_targets.iter().filter_map(|target| parse_duration(&target.scrape_interval).ok());
    let longest_interval = intervals.max().unwrap_or(options.config.shortest_interval);
    let static_targets = (!trial.server.provides_discovery()).then_some(targets.active_targets.len());
    Ok(Preflight { longest_interval, static_targets, warnings })
}

async fn wait_for_discovery(node: &Node) -> Result<TargetList, SizingError> {
    let mut most = 0;
    let mut grew_at = Instant::now();

    loop {
        let targets = node_api::targets(node).await?;
        if targets.active_targets.len() > most {
            most = targets.active_targets.len();
            grew_at = Instant::now();
        } else if grew_at.elapsed() >= STABLE_TIME {
            return Ok(targets);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn component_warnings(node: &Node, targets: &TargetList) -> Result<Vec<String>, SizingError> {
    let mut warnings = Vec::new();
    let has_pool = |id: &str| {
        let prefix = format!("{id}/");
        targets.dropped_target_counts.keys().any(|pool| pool.starts_with(&prefix))
    };

    for component in node_api::components(node).await? {
        let id = component.id();
        if component.name == "discovery.relabel"
            && let Some(rule) = node_api::rule_that_drops_all(node, &id).await?
        {
            warnings.push(format!("{id} keeps no target after {rule}"));
        } else if component.health.state == "unhealthy" {
            warnings.push(format!("{id} is unhealthy: {}", component.health.message));
        } else if component.name.starts_with("prometheus.operator.") && !has_pool(&id) {
            warnings.push(format!("{id} selects no resource in this fleet, so its cost is missing"));
        }
    }

    warnings.sort();
    Ok(warnings)
}
