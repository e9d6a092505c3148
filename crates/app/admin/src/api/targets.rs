//! `/api/v1/targets` in Prometheus' format: this node's targets or, with `?scope=cluster`, those of all nodes
//! with their owners.

use std::collections::HashMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use cluster::ownership::{Name, Owner};
use cluster::{Cluster, StatusReader};
use model::Labels;
use scrape::Target;
use scrape::TargetRegistry;
use serde_json::{Map, Value, json};

use crate::api::listing::{self, SortOrder, TargetFilter};
use crate::api::target_fields::{PoolKey, TargetIdentity};
use crate::api::{ownership, peer_query};
use crate::response_memory;
use crate::{Api, bad_request, respond_on_data_runtime, success};

/// The kind of the peer request.
const REQUEST_KIND: &str = "targets";

/// The query of a request.
#[derive(serde::Deserialize, Default)]
#[serde(default)]
pub(crate) struct TargetsQuery {
    scope: String,
    state: String,
    #[serde(rename = "scrapePool")]
    scrape_pool: String,
    #[serde(skip)]
    search: Search,
}

/// Query parameters that Prometheus lacks. If any is set, each node filters its targets and returns only the
/// first rows.
#[derive(serde::Deserialize, Default, PartialEq)]
#[serde(default)]
pub(crate) struct Search {
    q: String,
    job: String,
    owner: String,
    health: String,
    sort: String,
    limit: Option<usize>,
    after: usize,
}

impl TargetsQuery {
    fn includes_state(&self, state: &str) -> bool {
        self.state.is_empty() || self.state == "any" || self.state == state
    }

    fn includes_pool(&self, pool: &str) -> bool {
        self.scrape_pool.is_empty() || self.scrape_pool == pool
    }

    fn includes_target(&self, target: &Value) -> bool {
        // Most requests select no pool, and need not decode every target.
        self.scrape_pool.is_empty() || self.scrape_pool == TargetIdentity::of(target).scrape_pool
    }
}

/// The targets of one node.
#[derive(Default)]
struct NodeTargets {
    active: Vec<Value>,
    dropped: Vec<Value>,
    /// The number of dropped targets by pool, including unlisted ones.
    dropped_counts: Map<String, Value>,
    /// Targets that the node knows and others scrape.
    not_owned: Vec<Value>,
}

/// Registers the handler for peer requests.
pub(crate) fn register_peer_handlers(api: &Api, cluster: &Cluster) {
    let target_registry = api.targets.clone();
    let data = api.data_runtime.clone();
    let status = cluster.status();
    cluster.on_request(REQUEST_KIND, move |_| {
        let target_registry = target_registry.clone();
        let data = data.clone();
        let status = status.clone();
        async move {
            let owners = Owners::read(&status).await;
            // The requester adds the owner, and has its own lists of known and dropped targets.
            let encode = move || {
                let NodeTargets { active, .. } = local_targets(&target_registry, &owners, "");
                serde_json::to_vec(&active).map(Bytes::from).map_err(|error| error.to_string())
            };
            data.spawn_blocking(encode).await.map_err(|error| error.to_string())?
        }
    });
}

/// The approximate memory of the JSON tree of one target.
const TARGET_JSON_BYTES: usize = 4 << 10;

/// Handles `/api/v1/targets`.
pub(crate) async fn list(
    State(api): State<Api>,
    Query(query): Query<TargetsQuery>,
    Query(search): Query<Search>,
) -> Response {
    if SortOrder::from_param(&search.sort).is_none() {
        return bad_request(&format!(
            "unknown sort {:?}; use \"health\", \"duration\" or \"samples\"",
            search.sort
        ));
    }
    if !["", "up", "down", "unknown"].contains(&search.health.as_str()) {
        return bad_request(&format!(
            "unknown health {:?}; use \"up\", \"down\" or \"unknown\"",
            search.health
        ));
    }
    if query.state == "dropped" && search != Search::default() {
        return bad_request("search applies only to active targets; use /api/v1/dropped");
    }
    let query = TargetsQuery { search, ..query };
    if !["", "node", "cluster"].contains(&query.scope.as_str()) {
        return bad_request(&format!("unknown scope {:?}; use \"node\" or \"cluster\"", query.scope));
    }
    if !["", "any", "active", "dropped"].contains(&query.state.as_str()) {
        return bad_request(&format!(
            "unknown state {:?}; use \"any\", \"active\" or \"dropped\"",
            query.state
        ));
    }
    let data = api.data_runtime.clone();
    // Also serialize off the control runtime: a response may be tens of megabytes.
    respond_on_data_runtime(&data, async move {
        let (_, known) = api.targets.counts();
        let listed =
            query.search.limit.map_or(known, |limit| limit.saturating_add(query.search.after).min(known));
        match response_memory::reserve(memory::budget(), listed.saturating_mul(TARGET_JSON_BYTES)) {
            Ok(_reservation) => Json(build_response(&api, &query).await).into_response(),
            Err(error) => {
                response_memory::unavailable(&format_args!("{error}; to list fewer targets, set limit"))
            }
        }
    })
    .await
}

async fn build_response(api: &Api, query: &TargetsQuery) -> Value {
    if query.search != Search::default() {
        return search(api, query).await;
    }
    let node_name = api.cluster.as_ref().and_then(local_node_name).unwrap_or_else(|| api.name.to_string());
    let owners = match &api.cluster {
        Some(cluster) => Owners::read(&cluster.status()).await,
        None => Owners::default(),
    };
    let mut node_targets = local_targets(&api.targets, &owners, &node_name);
    let mut warnings = Vec::new();
    if api.cluster.is_some() && query.scope == "cluster" {
        let responses;
        (responses, warnings) =
            peer_query::query_others::<Vec<Value>>(api, REQUEST_KIND, Bytes::new(), "its targets").await;
        for (peer, remote) in responses {
            node_targets.active.extend(remote.into_iter().map(|target| with_owner(target, &peer)));
        }
        node_targets.active.extend(unowned(&node_targets, warnings.is_empty()));
    }

    node_targets.active.retain(|target| query.includes_target(target));
    node_targets.dropped.retain(|target| query.includes_target(target));

    let mut data = Map::new();
    data.insert(
        "activeTargets".to_owned(),
        if query.includes_state("active") { node_targets.active.into() } else { json!([]) },
    );
    data.insert(
        "droppedTargets".to_owned(),
        if query.includes_state("dropped") { node_targets.dropped.into() } else { json!([]) },
    );
    node_targets.dropped_counts.retain(|pool, _| query.includes_pool(pool));
    data.insert("droppedTargetCounts".to_owned(), node_targets.dropped_counts.into());
    success(data.into(), warnings)
}

async fn search(api: &Api, query: &TargetsQuery) -> Value {
    let Search { q, job, owner, health, sort, limit, after } = &query.search;
    let filter = TargetFilter {
        q: q.clone(),
        job: job.clone(),
        node: owner.clone(),
        pool: query.scrape_pool.clone(),
        health: health.clone(),
        order: SortOrder::from_param(sort).unwrap_or_default(),
        rows: limit.unwrap_or(usize::MAX).saturating_add(*after),
        is_whole: true,
        ..TargetFilter::default()
    };
    let cluster = api.cluster.clone().filter(|_| query.scope == "cluster");
    let (listing_result, warnings) = listing::cluster_wide(&Api { cluster, ..api.clone() }, &filter).await;
    let rows = listing_result.rows.into_iter().skip(*after);
    let active: Vec<Value> = rows.map(|row| with_owner(row.whole, &row.node)).collect();
    let data = json!({ "activeTargets": active, "droppedTargets": [], "count": listing_result.shown, "causes": listing_result.causes });
    success(data, warnings)
}

fn local_node_name(cluster: &Cluster) -> Option<String> {
    cluster.peers().iter().find(|peer| peer.is_self).map(|peer| peer.name.clone())
}

/// The ownership state on this node, by claim domain and key.
#[derive(Default)]
struct Owners(HashMap<(Name, u64), Owner>);

impl Owners {
    async fn read(status: &StatusReader) -> Self {
        Self(
            status
                .owners()
                .await
                .into_iter()
                .map(|owner| ((owner.domain.clone(), owner.key), owner))
                .collect(),
        )
    }
}

/// Returns the known targets that no node reports as scraped. Empty if a node did not respond.
///
/// Several targets may share a key, and nodes may have different labels for a target. For each target that
/// the key's owner scrapes with other labels, one unmatched local target counts as scraped.
fn unowned(node_targets: &NodeTargets, complete: bool) -> Vec<Value> {
    if !complete {
        return Vec::new();
    }

    let mut scraped: HashMap<TargetIdentity<'_>, usize> = HashMap::new();
    for target in &node_targets.active {
        *scraped.entry(TargetIdentity::of(target)).or_default() += 1;
    }

    let mut unmatched = Vec::new();
    for target in &node_targets.not_owned {
        let identity = TargetIdentity::of(target);
        if !consume_match(scraped.get_mut(&identity)) {
            unmatched.push((identity.pool_key(), target));
        }
    }

    // The remaining scraped targets have other labels on their owners, so only their keys can match.
    let mut scraped_by_key: HashMap<PoolKey<'_>, usize> = HashMap::new();
    for (identity, remaining) in scraped {
        *scraped_by_key.entry(identity.pool_key()).or_default() += remaining;
    }
    unmatched.retain(|(key, _)| !consume_match(scraped_by_key.get_mut(key)));

    unmatched.into_iter().map(|(_, target)| target.clone()).collect()
}

/// Decrements a count of scraped targets. Returns `false` if none is left to match.
fn consume_match(remaining: Option<&mut usize>) -> bool {
    match remaining {
        Some(remaining) if *remaining > 0 => {
            *remaining -= 1;
            true
        }
        _ => false,
    }
}

fn with_owner(mut target: Value, owner: &str) -> Value {
    target["owner"] = owner.into();
    target
}

/// Returns this node's active, dropped and not owned targets.
fn local_targets(target_registry: &TargetRegistry, owners: &Owners, node_name: &str) -> NodeTargets {
    let mut node = NodeTargets::default();
    for pool in target_registry.pools() {
        let own_domain = Name::from(pool.pool.as_str());
        for target in pool.targets.iter() {
            let status = target.status();
            let mut target_json = target_json(&pool.pool, target, &status, node_name);
            let inherited = target.domain.as_ref().map(|_| claim_domain(&pool.pool, target).into());
            let domain = inherited.unwrap_or_else(|| own_domain.clone());
            ownership::add_ownership(&mut target_json, owners.0.get(&(domain, target.key)));
            if status.owned {
                node.active.push(target_json);
            } else {
                node.not_owned.push(with_owner(target_json, ""));
            }
        }
        node.dropped_counts.insert(pool.pool.clone(), pool.dropped_count.into());
        let dropped = pool.dropped.iter();
        node.dropped.extend(dropped.map(|dropped| {
            let reason = dropped.reason.to_string();
            json!({ "discoveredLabels": labels_json(&dropped.discovered), "scrapePool": pool.pool, "reason": reason })
        }));
    }
    node
}

/// The claim domain of a target: its pool's, unless it has inherited that of another component.
pub(crate) fn claim_domain(pool: &str, target: &Target) -> String {
    let component = cluster::domain_without_rank(pool);
    format!("{}{}", target.domain.as_deref().unwrap_or(component), &pool[component.len()..])
}

/// The targets of a key that this node scrapes.
pub(crate) fn scraped(target_registry: &TargetRegistry, domain: &str, key: u64) -> Vec<Value> {
    let mut targets = Vec::new();
    for pool in target_registry.pools() {
        for target in pool.targets.iter().filter(|target| target.key == key) {
            let status = target.status();
            if status.owned && claim_domain(&pool.pool, target) == domain {
                targets.push(target_json(&pool.pool, target, &status, ""));
            }
        }
    }
    targets
}

/// Formats a target from this node's state, regardless of its owner.
pub(crate) fn local_target_json(pool: &str, target: &Target) -> Value {
    target_json(pool, target, &target.status(), "")
}

fn target_json(pool: &str, target: &Target, status: &scrape::TargetStatus, owner: &str) -> Value {
    let timestamp = |ms| jiff::Timestamp::from_millisecond(ms).unwrap_or_default().to_string();
    // Prometheus shows a target that was never scraped with Go's zero time.
    let last_scrape = if status.last_scrape == 0 {
        "0001-01-01T00:00:00Z".to_owned()
    } else {
        timestamp(status.last_scrape)
    };
    json!({
        "discoveredLabels": labels_json(&target.discovered),
        "labels": labels_json(&target.labels),
        "scrapePool": pool,
        "scrapeUrl": target.url,
        "globalUrl": target.url,
        "lastError": status.last_error,
        "lastWarning": status.warning,
        "lastScrape": last_scrape,
        "lastScrapeDuration": status.last_duration.as_secs_f64(),
        "health": status.health.as_str(),
        "healthSince": (status.health_changed_at > 0).then(|| timestamp(status.health_changed_at)),
        "scrapeInterval": syntax::format_duration(target.interval),
        "scrapeTimeout": syntax::format_duration(target.timeout),
        "owner": owner,
        "zone": target.zone(),
        "key": format!("{:016x}", target.key),
        "samples": status.samples,
        "bodyBytes": status.body_size,
        "load": status.load_per_minute(target.interval),
    })
}

fn labels_json(labels: &Labels) -> Value {
    let labels = scrape::redact_labels(labels);
    labels.iter().map(|(name, value)| (name.to_owned(), Value::from(value))).collect::<Map<_, _>>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(key: &str, shard: &str, owner: &str) -> Value {
        json!({ "scrapePool": "p", "key": key, "labels": { "shard": shard }, "scrapeUrl": "http://h/metrics", "owner": owner })
    }

    fn unowned_of(active: &[Value], discovered: &[Value]) -> Vec<Value> {
        let node_targets =
            NodeTargets { active: active.to_vec(), not_owned: discovered.to_vec(), ..NodeTargets::default() };
        assert!(unowned(&node_targets, false).is_empty(), "an unresponsive node may own them");
        unowned(&node_targets, true)
    }

    #[test]
    fn all_targets_of_an_unowned_key_are_unowned() {
        let discovered = [target("1", "a", ""), target("1", "b", ""), target("2", "a", "")];
        assert_eq!(unowned_of(&[target("2", "a", "n2")], &discovered), discovered[..2]);
    }

    #[test]
    fn only_targets_missing_on_the_keys_owner_are_unowned() {
        let discovered = [target("1", "a", ""), target("1", "b", "")];
        assert_eq!(
            unowned_of(&[target("1", "b", "n2"), target("1", "a", "n2")], &discovered),
            [Value::Null; 0]
        );
        assert_eq!(unowned_of(&[target("1", "b", "n2")], &discovered), [target("1", "a", "")]);
    }

    #[test]
    fn target_with_other_labels_on_its_owner_is_owned() {
        let discovered = [target("1", "mine", ""), target("1", "same", "")];
        assert_eq!(
            unowned_of(&[target("1", "theirs", "n2"), target("1", "same", "n2")], &discovered),
            [Value::Null; 0]
        );
    }
}
