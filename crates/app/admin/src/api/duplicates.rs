//! Detects scrapes whose series several nodes send alike, because the nodes do not share their targets.
//!
//! Each node compares a few targets with the next node by name, so the cost does not grow with the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cluster::PeerCall;
use model::labels::hash_pairs;
use parking_lot::Mutex;
use scrape::{KeyScope, Target};

use crate::api::diagnosis::job::{Job, TargetRef};
use crate::api::diagnosis::pipeline::PipelineBuilder;
use crate::api::peer_query::{self, NodeQuery};
use crate::{Api, run_on_data_runtime};

/// The interval between comparisons.
const INTERVAL: Duration = Duration::from_secs(30);
/// The number of compared targets of each component.
const MAX_TARGETS: usize = 4;
/// The number of compared series of each target, in addition to `up` and the other generated ones.
const MAX_SERIES: usize = 100;

/// The hashes of a target's series as they are sent, each combined with that of its destination.
type Fingerprints = BTreeSet<u64>;

/// A component whose series another node sends too.
#[derive(Clone)]
pub(crate) struct Duplication {
    pub description: String,
    pub since: SystemTime,
}

/// A cloneable handle to the duplicated scrapes, by component ID.
#[derive(Clone, Default)]
pub struct DuplicateScrapes(Arc<Mutex<BTreeMap<String, Duplication>>>);

impl DuplicateScrapes {
    /// Compares periodically until the controller stops.
    pub async fn run(self, api: Api) {
        while tokio::time::timeout(INTERVAL, api.controller.stopped()).await.is_err() {
            // A peer that does not respond is no evidence for either result.
            if let Some(Ok(found)) = run_on_data_runtime(&api.data_runtime, compare(api.clone())).await {
                self.update(found);
            }
        }
    }

    pub(crate) fn current(&self) -> BTreeMap<String, Duplication> {
        self.0.lock().clone()
    }

    fn update(&self, found: BTreeMap<String, String>) {
        let mut current = self.0.lock();
        let previous = std::mem::take(&mut *current);

        for (id, description) in found {
            let since = previous.get(&id).map(|known| known.since).unwrap_or_else(|| {
                tracing::warn!(component_id = id, detail = description, "several nodes send the same series");
                SystemTime::now()
            });
            current.insert(id, Duplication { description, since });
        }
    }
}

/// Returns the fingerprints of some targets on a node.
#[derive(Clone)]
pub(crate) struct ScrapeFingerprints;

impl PeerCall for ScrapeFingerprints {
    const KIND: &str = "scrape.fingerprints";
    type Request = cluster::Json<Vec<TargetRef>>;
    type Response = cluster::Json<Vec<Fingerprints>>;
}

impl NodeQuery for ScrapeFingerprints {
    async fn respond(&self, api: &Api, targets: &Vec<TargetRef>) -> Result<Vec<Fingerprints>, String> {
        Ok(targets.iter().map(|target| fingerprints(api, target).unwrap_or_default()).collect())
    }
}

/// Describes each component that sends the same series as the next node.
async fn compare(api: Api) -> Result<BTreeMap<String, String>, String> {
    let mut found = BTreeMap::new();
    let Some(peer) = next_node(&api) else { return Ok(found) };
    let (components, targets): (Vec<String>, Vec<TargetRef>) = sample(&api).into_iter().unzip();
    if targets.is_empty() {
        return Ok(found);
    }

    let remote = peer_query::ask(&api, &ScrapeFingerprints, &peer, &targets).await?;
    for ((component, target), remote) in components.into_iter().zip(targets).zip(remote) {
        if !remote.is_empty() && fingerprints(&api, &target).is_some_and(|local| !local.is_disjoint(&remote))
        {
            let description =
                format!("{} and {peer} both send {} with the same labels", api.name, target.url);
            found.insert(component, description);
        }
    }
    Ok(found)
}

fn next_node(api: &Api) -> Option<String> {
    let peers = api.cluster.as_ref()?.peers();
    let others = peers.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.as_str());

    others.min_by_key(|name| (**name < *api.name, *name)).map(str::to_owned)
}

/// Returns some targets of each component that another node may scrape too, with the ID of that component.
fn sample(api: &Api) -> Vec<(String, TargetRef)> {
    let components = api.controller.components();
    let mut sample: Vec<(String, TargetRef)> = Vec::new();

    for pool in api.targets.pools() {
        let Some(Job { component, .. }) = Job::of_pool(&components, &pool.pool) else { continue };
        let sampled = sample.iter().filter(|(id, _)| *id == component.id).count();

        let has_one_owner = |target: &Target| pool.is_shared && target.scope == KeyScope::Cluster;
        let targets = pool.targets.iter().filter(|target| !has_one_owner(target) && target.status().owned);

        // The key depends on the node's sharing group, and the source does not.
        let reference =
            |target: &Target| TargetRef { key: target.source(), ..TargetRef::new(&pool.pool, target) };
        sample.extend(
            targets.take(MAX_TARGETS - sampled).map(|target| (component.id.clone(), reference(target))),
        );
    }
    sample
}

/// Applies the pipeline, because a rule or an external label can distinguish the nodes.
fn fingerprints(api: &Api, reference: &TargetRef) -> Option<Fingerprints> {
    let (target, inspector) = reference.find_owned(api).ok()?;
    let inventory = target.status().inventory.filter(|_| target.slot_target() == reference.id)?;

    let components = api.controller.components();
    let job = Job::of_pool(&components, &reference.pool)?;
    let (mut pipeline, entries) =
        PipelineBuilder::new(api, &components, &target, inspector.config()).build(&job);

    let mut fingerprints = Fingerprints::new();
    for series in inventory.layouts().flat_map(|layout| layout.iter().take(MAX_SERIES)) {
        // An aggregate of the cluster has one writer.
        for arrival in pipeline
            .follow(&entries.scraped, series)
            .into_iter()
            .filter(|arrival| !arrival.series.is_aggregate)
        {
            fingerprints.extend(
                arrival.destination.map(|destination| destination ^ hash_pairs(arrival.series.labels.iter())),
            );
        }
    }
    Some(fingerprints)
}
