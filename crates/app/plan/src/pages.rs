//! The series of the targets that one node scrapes, in pages. A node keeps nothing between two pages.

use std::collections::BTreeSet;

use cluster::{Cluster, PeerCall};
use model::SeriesRef;
use node_state::NodeState;
use node_state::peer_query::{self, MissingNode, NodeQuery};
use scrape::{Health, Target};
use serde::{Deserialize, Serialize};

use crate::deltas::{self, Delta};
use crate::targets;

/// A page ends once its strings take this much memory.
const PAGE_BYTES: usize = 2 << 20;
/// The memory of a string apart from its text.
const STRING_BYTES: usize = 40;

/// Selects a page.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct SeriesRequest {
    /// The name of the node.
    pub node: String,
    /// The IDs of the components whose targets are listed.
    pub(super) jobs: BTreeSet<String>,
    /// Where the page starts.
    pub start: Cursor,
}

/// A position in the series of a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Cursor {
    pool: String,
    /// The key and the ID.
    target: (u64, u64),
    /// The number of the target's series on earlier pages.
    row: usize,
}

/// Some series of a node.
#[derive(Default, Deserialize, Serialize)]
pub struct SeriesPage {
    /// The last may continue on the next page.
    pub targets: Vec<TargetSeries>,
    /// The start of the next page, if there is one.
    pub next: Option<Cursor>,
}

/// The series of the last scrape of a target, after the rules of its job.
#[derive(Deserialize, Serialize)]
pub struct TargetSeries {
    pub(super) job: String,
    /// The description of the target.
    pub(super) target: Delta,
    /// The first refers to the labels of the target.
    pub(super) series: Vec<Delta>,
    /// How many of the series the target exposes. The others, such as `up`, follow them.
    pub(super) exposed: usize,
    /// Whether the scrape has failed, or has dropped samples that the rules kept.
    pub(super) is_partial: bool,
    /// Whether the rules of the job have dropped samples.
    pub(super) is_filtered: bool,
    /// Whether the next page has more of its series.
    pub continues: bool,
}

impl TargetSeries {
    /// Appends the part from the next page. Returns `rest` if it belongs to another target.
    pub fn append(&mut self, rest: Self) -> Option<Self> {
        if (&self.job, &self.target) != (&rest.job, &rest.target) {
            return Some(rest);
        }

        self.series.extend(rest.series);
        self.continues = rest.continues;
        None
    }
}

/// Returns a page of a node.
#[derive(Clone)]
pub(crate) struct ListSeries;

impl PeerCall for ListSeries {
    const KIND: &str = "plan.series";
    type Request = cluster::Json<SeriesRequest>;
    type Response = cluster::Json<SeriesPage>;
}

impl NodeQuery for ListSeries {
    async fn respond(&self, this_node: &NodeState, request: &SeriesRequest) -> Result<SeriesPage, String> {
        Ok(page(this_node, request))
    }
}

/// Returns a page of the node that the request names.
pub async fn fetch_page(this_node: &NodeState, request: &SeriesRequest) -> Result<SeriesPage, MissingNode> {
    let page = peer_query::ask(this_node, &ListSeries, &request.node, request).await;
    page.map_err(|error| MissingNode::new(&request.node, "its series", error))
}

/// Registers the handler for peer requests.
pub fn register_peer_handler(this_node: &NodeState, cluster: &Cluster) {
    peer_query::serve(this_node, cluster, ListSeries);
}

pub(super) fn is_first_replica_of(pool: &str, job: &str) -> bool {
    cluster::domain_without_rank(pool) == pool && component::is_same_or_subcomponent(pool, job)
}

fn page(this_node: &NodeState, request: &SeriesRequest) -> SeriesPage {
    let (mut page, mut bytes) = (SeriesPage::default(), 0);
    let start = &request.start;
    let mut pools = this_node.targets.pools();
    pools.sort_by(|first, second| first.pool.cmp(&second.pool));

    for pool in pools.iter().filter(|pool| pool.pool >= start.pool) {
        let Some(job) = request.jobs.iter().find(|job| is_first_replica_of(&pool.pool, job)) else {
            continue;
        };

        let position = |target: &Target| (target.key, target.slot_target());
        let mut targets: Vec<_> = pool
            .targets
            .iter()
            .filter(|target| pool.pool != start.pool || position(target) >= start.target)
            .collect();
        targets.sort_by_key(|target| position(target));

        for target in targets {
            let skipped =
                if pool.pool == start.pool && position(target) == start.target { start.row } else { 0 };
            let Some(series) = read_target(job, target, skipped, &mut bytes) else { continue };

            let row = skipped + series.series.len();
            let continues = series.continues;
            page.targets.push(series);
            if continues {
                page.next = Some(Cursor { pool: pool.pool.clone(), target: position(target), row });
                return page;
            }
        }
    }
    page
}

/// Reads the series of a target that this node has scraped, until the page is full.
fn read_target(job: &str, target: &Target, skipped: usize, bytes: &mut usize) -> Option<TargetSeries> {
    let status = target.status();
    let inventory = status.inventory.as_deref().filter(|_| status.owned)?;
    let size =
        |delta: &Delta| STRING_BYTES + delta.iter().map(|text| STRING_BYTES + text.len()).sum::<usize>();

    let exposed = inventory.exposed_len();
    let mut result = TargetSeries {
        job: job.to_owned(),
        target: deltas::between(std::iter::empty(), targets::describe_scraped(target).iter()),
        series: Vec::new(),
        exposed,
        is_partial: status.health != Health::Up || status.dropped.is_some(),
        is_filtered: exposed < status.samples,
        continues: false,
    };
    *bytes += size(&result.target);

    let mut all = inventory.layouts().flat_map(|layout| layout.iter());
    let mut previous: Option<SeriesRef<'_>> = skipped.checked_sub(1).and_then(|last| all.nth(last));
    for series in all {
        if *bytes >= PAGE_BYTES {
            result.continues = true;
            break;
        }

        let delta = match previous.replace(series) {
            Some(previous) => deltas::between(previous.iter(), series.iter()),
            None => deltas::between(target.labels.iter(), series.iter()),
        };
        *bytes += size(&delta);
        result.series.push(delta);
    }
    Some(result)
}
