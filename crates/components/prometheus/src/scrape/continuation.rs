//! Finds out whether another component continues the series of a target, as when `foreach` replaces a
//! component or a target moves between two components.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{Cluster, Json, PeerCall};
use model::Labels;
use scrape::{EndedTarget, ScrapedSeries, Target, TargetRegistry};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use super::Sink;

/// Lists the series of some targets. The response is the map of [`ScrapedSeries`].
struct ListSeries;

impl PeerCall for ListSeries {
    const KIND: &str = "scrape.series";
    type Request = Json<SeriesRequest>;
    type Response = Json<BTreeMap<u64, BTreeSet<u64>>>;
}

/// Selects targets on another node.
#[derive(Deserialize, Serialize)]
struct SeriesRequest {
    labels: BTreeMap<String, String>,
    keys: BTreeSet<u64>,
}

/// Looks up the targets of one component in all components of the process.
pub(super) struct Continuations {
    pub registry: TargetRegistry,
    /// The destination of this component's samples.
    pub sink: Arc<Sink>,
}

impl Continuations {
    /// Returns the targets with the labels of `ended` whose series reach all receivers of this component.
    /// Another way to the same endpoint counts only if it relabels them with the same rules.
    pub fn of(&self, ended: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        let routes = self.registry.receivers_of(ended);
        let receivers = self.sink.fingerprints();
        let reaches = |target: &Target, receiver: u64| {
            routes
                .iter()
                .any(|(other_receiver, other)| *other_receiver == receiver && other.url == target.url)
        };

        let targets = routes.iter().map(|(_, target)| target);
        targets
            .filter(|target| receivers.iter().all(|receiver| reaches(target, *receiver)))
            .cloned()
            .collect()
    }
}

/// Returns the series that other nodes scrape from the targets with these labels and keys.
pub(super) async fn query_series(cluster: Cluster, labels: Labels, keys: BTreeSet<u64>) -> ScrapedSeries {
    let labels = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let responses = cluster.calls().ask_others(&ListSeries, &SeriesRequest { labels, keys }).await;

    let mut series = ScrapedSeries::default();
    for (_, response) in responses {
        series.0.append(&mut response.unwrap_or_default());
    }
    series
}

/// Responds to [`query_series`] for all components of this node.
pub(super) fn respond_to_series_requests(cluster: &Cluster, registry: TargetRegistry) {
    cluster.calls().serve_blocking(&ListSeries, &Handle::current(), move |request| {
        let labels = request.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Ok(registry.scraped_series(&labels, request.keys).0)
    });
}
