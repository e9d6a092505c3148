//! The requests with which a sizing inspects a node.

use std::collections::BTreeMap;
use std::time::Duration;

use process_kit::http::{Client, FetchError};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::local_cluster::Node;

/// Evaluating rules for all targets takes a node several seconds.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
}

/// The targets of a cluster.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TargetList {
    pub(super) active_targets: Vec<ScrapedTarget>,
    /// Has an entry for every scrape pool.
    #[serde(default)]
    pub(super) dropped_target_counts: BTreeMap<String, u64>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ScrapedTarget {
    pub(super) scrape_pool: String,
    pub(super) scrape_interval: String,
    pub(super) last_error: String,
    pub(super) samples: u64,
}

#[derive(Deserialize)]
pub(super) struct Component {
    pub(super) name: String,
    #[serde(rename = "localID")]
    local_id: String,
    #[serde(rename = "moduleID")]
    module_id: String,
    #[serde(rename = "createdModuleIDs", default)]
    modules: Vec<String>,
    pub(super) health: Health,
}

#[derive(Deserialize)]
pub(super) struct Health {
    pub(super) state: String,
    pub(super) message: String,
}

impl Component {
    pub(super) fn id(&self) -> String {
        format!("{}/{}", self.module_id, self.local_id).trim_start_matches('/').to_owned()
    }
}

#[derive(Deserialize)]
struct Relabeling {
    counts: Option<RelabelCounts>,
}

#[derive(Deserialize)]
struct RelabelCounts {
    kept: u64,
    rules: Vec<RuleCount>,
}

#[derive(Deserialize)]
struct RuleCount {
    description: String,
    dropped: u64,
}

async fn get<T: DeserializeOwned>(node: &Node, path: &str) -> Result<T, FetchError> {
    Client::new(TIMEOUT).get_json(&node.url(path)).await
}

/// Returns the targets of one node.
pub(super) async fn targets(node: &Node) -> Result<TargetList, FetchError> {
    Ok(get::<Envelope<_>>(node, "/api/v1/targets?brief=true").await?.data)
}

/// Returns all components, including those of modules.
pub(super) async fn components(node: &Node) -> Result<Vec<Component>, FetchError> {
    let mut all = Vec::new();
    let mut pending: Vec<Component> = get(node, "/api/v0/web/components").await?;

    while let Some(component) = pending.pop() {
        for module in &component.modules {
            pending.append(&mut get(node, &format!("/api/v0/web/modules/{module}/components")).await?);
        }
        all.push(component);
    }
    Ok(all)
}

/// Describes the rule at which the last targets of a `discovery.relabel` end, if it keeps none.
pub(super) async fn rule_that_drops_all(node: &Node, id: &str) -> Result<Option<String>, FetchError> {
    let relabeling = get::<Envelope<Relabeling>>(node, &format!("/api/v1/relabel/{id}")).await?.data;
    let rules =
        relabeling.counts.filter(|counts| counts.kept == 0).map(|counts| counts.rules).unwrap_or_default();

    let index = rules.iter().rposition(|rule| rule.dropped > 0);
    Ok(index.map(|index| format!("rule {} ({})", index + 1, rules[index].description)))
}
