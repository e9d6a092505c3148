//! The events of a year: replaced pods, reloads and replaced nodes. They overlap, as in a real cluster.

use std::time::Duration;

use futures_util::future::try_join_all;
use loadtest::local_cluster::{ClusterError, LocalCluster, Node, State};
use process_kit::http::Client;
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::YearError;
use super::usage::REQUEST_TIMEOUT;
use crate::reference::{Destination, Installation};

/// One in this many replaced nodes crashes. The others stop gracefully.
const NODES_PER_CRASH: u32 = 10;
/// The histogram buckets of the planted leak. Each pod has two series, so they take 64 KB.
const LEAK_BUCKETS: u32 = 4_000;

/// The number of events of each kind.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Events {
    /// Pods that are replaced by one with another name, address, log file and OTLP resource.
    pub replaced_pods: u32,
    /// Changes of the configuration, each of which all collectors load.
    pub reloads: u32,
    /// Nodes of the metrics collector that are replaced by one with another name, address and storage.
    pub replaced_nodes: u32,
}

impl Events {
    /// About one rollout of 270 pods, five changes of the configuration and one replaced node per day.
    pub const YEAR: Self = Self { replaced_pods: 100_000, reloads: 2_000, replaced_nodes: 300 };
}

/// Renders the configurations that the reloads go through.
pub(super) struct Revisions {
    /// The base URL of the backend.
    pub url: String,
    pub plants_leak: bool,
}

impl Revisions {
    pub fn destinations(&self, revision: u32) -> Vec<Destination> {
        let text = include_str!("../../../reference/destinations/year.alloy");
        let mut destinations = vec![Destination {
            text: text.replace("$URL", &self.url).replace("$REVISION", &revision.to_string()),
            metrics: Some("prometheus.aggregate.services.receiver".to_owned()),
            ..Destination::prometheus_and_loki(&self.url)
        }];

        destinations.extend(self.plants_leak.then(|| Destination {
            text: leak_config(),
            metrics: None,
            logs: None,
            traces: Some("otelcol.connector.spanmetrics.leak.input".to_owned()),
        }));
        destinations
    }
}

fn leak_config() -> String {
    let buckets = Vec::from_iter((1..=LEAK_BUCKETS).map(|bound| format!("\"{bound}ms\"")));
    include_str!("../../../reference/destinations/leak.alloy").replace("$BUCKETS", &buckets.join(", "))
}

/// Spreads the events over `length`, and returns how many have fit.
pub(super) async fn perform(
    installation: &Installation,
    revisions: &Revisions,
    events: Events,
    length: Duration,
) -> Result<Events, YearError> {
    let replace_pod = async |_| Ok(installation.fleet().replace_pod()?);
    let reload_next = async |number| reload(installation, &revisions.destinations(number)).await;
    let replace_next = async |number| replace_node(installation.metrics_cluster(), number).await;

    let (replaced_pods, reloads, replaced_nodes) = tokio::try_join!(
        repeat(events.replaced_pods, length, replace_pod),
        repeat(events.reloads, length, reload_next),
        repeat(events.replaced_nodes, length, replace_next),
    )?;

    // A node that was starting has missed the last reload.
    reload(installation, &revisions.destinations(reloads)).await?;
    Ok(Events { replaced_pods, reloads, replaced_nodes })
}

/// Performs the events numbered 1 to `count` in turn, at even distances. Returns how many began in time.
async fn repeat(
    count: u32,
    length: Duration,
    event: impl AsyncFn(u32) -> Result<(), YearError>,
) -> Result<u32, YearError> {
    let start = Instant::now();

    for performed in 0..count {
        sleep_until(start + length * performed / count).await;
        if start.elapsed() > length {
            return Ok(performed);
        }
        event(performed + 1).await?;
    }
    Ok(count)
}

async fn reload(installation: &Installation, destinations: &[Destination]) -> Result<(), YearError> {
    let mut reloads = Vec::new();

    for (role, cluster) in installation.clusters() {
        let text = role.configuration(destinations);
        cluster.set_config(&text);

        for node in cluster.nodes().into_iter().filter(|node| node.state() == State::Running) {
            node.write_config(&text)?;
            reloads.push(async move { request_reload(&node).await });
        }
    }

    try_join_all(reloads).await?;
    Ok(())
}

/// Unlike [`Node::reload`], this waits for a node on a busy machine, and allows it to be replaced meanwhile.
async fn request_reload(node: &Node) -> Result<(), ClusterError> {
    let client = Client::new(REQUEST_TIMEOUT);
    let deadline = Instant::now() + REQUEST_TIMEOUT;

    loop {
        let Err(error) = client.get_ok(&node.url("/-/reload")).await else { return Ok(()) };
        if !matches!(node.state(), State::Running | State::Failed) {
            return Ok(());
        }

        // After 10 s, a node responds that the reload is still in progress, and that another one has the result.
        let reason = error.to_string();
        if !reason.contains("the component is busy") || Instant::now() > deadline {
            return Err(ClusterError::Reload { name: node.name().to_owned(), reason });
        }
    }
}

/// Adds a node, and removes the oldest one except the first. `number` counts from 1.
async fn replace_node(cluster: &LocalCluster, number: u32) -> Result<(), YearError> {
    let oldest = cluster.node(number as usize)?;
    cluster.join().await?;

    if number.is_multiple_of(NODES_PER_CRASH) {
        oldest.kill();
    } else {
        oldest.stop().await?;
    }
    Ok(())
}
