//! Detects scrapes whose series several nodes send alike, because the nodes do not share their targets.
//!
//! Each node compares a few targets with the next node by name, so the cost does not grow with the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cluster::PeerCall;
use model::labels::hash_pairs;
use node_state::NodeState;
use node_state::blocking::run_on_data_runtime;
use node_state::peer_query::{self, NodeQuery};
use parking_lot::Mutex;
use scrape::{KeyScope, Target};

use crate::job::{Job, TargetRef};
use crate::pipeline::PipelineBuilder;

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
pub struct Duplication {
    /// Names the nodes and a target.
    pub description: String,
    /// When it was first detected.
    pub since: SystemTime,
}

/// A cloneable handle to the duplicated scrapes, by component ID.
#[derive(Clone, Default)]
pub struct DuplicateScrapes(Arc<Mutex<BTreeMap<String, Duplication>>>);

impl DuplicateScrapes {
    /// Compares periodically until the controller stops.
    pub async fn run(self, this_node: NodeState) {
        while tokio::time::timeout(INTERVAL, this_node.controller.stopped()).await.is_err() {
            // A peer that does not respond is no evidence for either result.
            if let Some(Ok(found)) =
                run_on_data_runtime(&this_node.data_runtime, compare(this_node.clone())).await
            {
                self.update(found);
            }
        }
    }

    /// Returns the duplications of the last comparison.
    pub fn current(&self) -> BTreeMap<String, Duplication> {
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
    async fn respond(
        &self,
        this_node: &NodeState,
        targets: &Vec<TargetRef>,
    ) -> Result<Vec<Fingerprints>, String> {
        Ok(targets.iter().map(|target| fingerprints(this_node, target).unwrap_or_default()).collect())
    }
}

/// Describes each component that sends the same series as the next node.
async fn compare(this_node: NodeState) -> Result<BTreeMap<String, String>, String> {
    let mut found = BTreeMap::new();
    let Some(peer) = next_node(&this_node) else { return Ok(found) };
    let (components, targets): (Vec<String>, Vec<TargetRef>) = sample(&this_node).into_iter().unzip();
    if targets.is_empty() {
        return Ok(found);
    }

    let remote = peer_query::ask(&this_node, &ScrapeFingerprints, &peer, &targets).await?;
    for ((component, target), remote) in components.into_iter().zip(targets).zip(remote) {
        if !remote.is_empty()
            && fingerprints(&this_node, &target).is_some_and(|local| !local.is_disjoint(&remote))
        {
            let description =
                format!("{} and {peer} both send {} with the same labels", this_node.name, target.url);
            found.insert(component, description);
        }
    }
    Ok(found)
}

fn next_node(this_node: &NodeState) -> Option<String> {
    let peers = this_node.cluster.as_ref()?.peers();
    let others = peers.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.as_str());

    others.min_by_key(|name| (**name < *this_node.name, *name)).map(str::to_owned)
}

/// Returns some targets of each component that another node may scrape too, with the ID of that component.
fn sample(this_node: &NodeState) -> Vec<(String, TargetRef)> {
    let components = this_node.controller.components();
    let mut sample: Vec<(String, TargetRef)> = Vec::new();

    for pool in this_node.targets.pools() {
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
fn fingerprints(this_node: &NodeState, reference: &TargetRef) -> Option<Fingerprints> {
    let (target, inspector) = reference.find_owned(this_node).ok()?;
    let inventory = target.status().inventory.filter(|_| target.slot_target() == reference.id)?;

    let components = this_node.controller.components();
    let job = Job::of_pool(&components, &reference.pool)?;
    let (mut pipeline, entries) =
        PipelineBuilder::new(this_node, &components, &target, inspector.config()).build(&job);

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
