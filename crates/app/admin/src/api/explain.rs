//! `/api/v1/cluster/explain?target=…`: a target's origin, its owner, the reason for the assignment, and the
//! next candidates. Any node can serve it.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use cluster::Cluster;
use cluster::ownership::CandidateInfo;
use diagnosis::Name;
use model::LazyLabels;
use node_state::origin::{self, Hop};
use node_state::ownership::{self, Candidate, View};
use node_state::views::{ViewRequest, query_views};
use node_state::{listing, target_json};
use scrape::{ClaimKey, Target};
use serde_json::{Value, json};

use crate::api::dropped::{self, DroppedTarget};
use crate::api::target_fields::{ScrapeStatus, TargetIdentity};
use crate::{Api, bad_request, error_response, respond_on_data_runtime, success};

/// The maximum number of explained targets. Further matches are only counted.
const MAX_MATCHES: usize = 10;

/// The query of a request.
#[derive(serde::Deserialize)]
pub(crate) struct ExplainQuery {
    /// A URL, address, `instance`, key, job, pod or Service, or a part of a URL or label.
    #[serde(default)]
    target: String,
}

/// A target that matches the query.
struct Match {
    pool: String,
    target: std::sync::Arc<Target>,
    source: LazyLabels,
}

/// A target's origin, schedule and ownership.
pub(crate) struct Explanation {
    pool: String,
    pub target: std::sync::Arc<Target>,
    /// The components that the target passed through.
    pub path: Vec<Hop>,
    pub schedule: Schedule,
    /// The views of the nodes that know its key. Empty if its component is not clustered.
    pub views: Vec<View>,
    /// `None` without a cluster.
    pub placement: Option<Placement>,
}

/// A target's scrape schedule. That of a shared target is the same on every node.
pub(crate) struct Schedule {
    interval_ms: u64,
    /// The offset of each scrape within the interval.
    pub phase_ms: u64,
    /// The time of the next scrape, in milliseconds since the epoch.
    pub next_ms: u64,
}

/// Where the cluster places a target.
pub(crate) struct Placement {
    /// The zone of its owner, if it has one.
    pub owner_zone: Option<String>,
    /// The nodes that may own it, in order of preference.
    pub candidates: Vec<Candidate>,
}

/// Handles `/api/v1/cluster/explain`.
pub(crate) async fn explain(State(api): State<Api>, Query(query): Query<ExplainQuery>) -> Response {
    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move { build_response(&api, query.target.trim()).await }).await
}

async fn build_response(api: &Api, search: &str) -> Response {
    if search.is_empty() {
        return bad_request(
            "specify a target: ?target= takes a URL, address, instance, job, or part of a URL",
        );
    }
    let (found, matches) = find(api, search);
    let (dropped_count, dropped) = dropped::find(api, search, MAX_MATCHES);
    let mut drop_descriptions: Vec<String> = dropped.iter().map(DroppedTarget::describe).collect();
    if dropped_count > MAX_MATCHES {
        drop_descriptions
            .push(format!("{} more are dropped; see /api/v1/dropped", dropped_count - MAX_MATCHES));
    }
    if found == 0 {
        let hint = if drop_descriptions.is_empty() {
            "see /api/v1/targets?scope=cluster for all targets".to_owned()
        } else {
            drop_descriptions.join("\n")
        };
        let error = format!("no target on this node matches {search:?}; {hint}");
        return error_response(StatusCode::NOT_FOUND, "not_found", &error);
    }
    let keys: ViewRequest = matches
        .iter()
        .map(|found| (ownership::claim_domain(&found.pool, &found.target), found.target.key))
        .collect();
    let (views, warnings) = query_views(api, &keys).await;
    let mut explained = Vec::with_capacity(matches.len());
    for (index, found) in matches.iter().enumerate() {
        let views = views.iter().filter_map(|views| views.get(index)?.clone()).collect();
        explained.push(explain_target(api, found, views).await.to_json());
    }
    Json(success(json!({ "targets": explained, "found": found, "dropped": drop_descriptions }), warnings))
        .into_response()
}

/// Explains the target with this key in a pool. `id` chooses among the targets of the key.
pub(crate) async fn by_key(api: &Api, pool: &str, key: u64, id: &str) -> Option<Explanation> {
    let pools = api.targets.pools();
    let stubs = pools.iter().find(|candidate| candidate.pool == pool)?.known.of_key(ClaimKey(key));
    let stub = stubs.iter().find(|stub| listing::target_id(&stub.target()) == id).or(stubs.first())?;
    let target = stub.target();

    let (views, _) = query_views(api, &vec![(ownership::claim_domain(pool, &target), key)]).await;
    let views = views.into_iter().flatten().flatten().collect();
    Some(
        explain_target(
            api,
            &Match { pool: pool.to_owned(), target, source: stub.discovered().clone() },
            views,
        )
        .await,
    )
}

/// How a target matches a search, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MatchKind {
    /// By its URL, address, instance or key.
    Exact,
    /// By its job or component.
    Job,
    /// By its pod or Service.
    Object,
    PartOfUrl,
    PartOfLabel,
}

impl MatchKind {
    fn of(pool: &str, target: &Target, name: &Name) -> Option<Self> {
        let search = name.text.as_str();
        let is_exact = target.has_url(search)
            || u64::from_str_radix(search, 16) == Ok(target.key)
            || target.labels.get("instance") == Some(search)
            || target.address() == search;

        if is_exact {
            Some(Self::Exact)
        } else if target.labels.get("job") == Some(search) || cluster::domain_without_rank(pool) == search {
            Some(Self::Job)
        } else if name.is_object_of(&target.discovered.to_builder()) {
            Some(Self::Object)
        } else if target.url.contains(search) {
            Some(Self::PartOfUrl)
        } else {
            let mut values = target.labels.iter().map(|(name, value)| scrape::redact_label(name, value));
            values.any(|value| value.contains(search)).then_some(Self::PartOfLabel)
        }
    }
}

/// Returns the number of the best matches, and the first of them.
fn find(api: &Api, search: &str) -> (usize, Vec<Match>) {
    let name = Name::new(search);
    let mut by_kind: BTreeMap<MatchKind, (usize, Vec<Match>)> = BTreeMap::new();

    for pool in api.targets.pools() {
        for stub in pool.known.iter() {
            let target = stub.target();
            let Some(kind) = MatchKind::of(&pool.pool, &target, &name) else { continue };

            let (count, matches) = by_kind.entry(kind).or_default();
            *count += 1;
            if matches.len() < MAX_MATCHES {
                matches.push(Match { pool: pool.pool.clone(), target, source: stub.discovered().clone() });
            }
        }
    }
    by_kind.into_values().next().unwrap_or_default()
}

async fn explain_target(api: &Api, target_match: &Match, views: Vec<View>) -> Explanation {
    let Match { pool, target, source } = target_match;
    let path = origin::trace_path(&api.controller, cluster::domain_without_rank(pool), source);
    let schedule = scrape_schedule(api, pool, target);

    let placement = match &api.cluster {
        Some(cluster) => Some(placement(cluster, target_match, &views).await),
        None => None,
    };

    Explanation { pool: pool.clone(), target: target.clone(), path, schedule, views, placement }
}

async fn placement(cluster: &Cluster, Match { pool, target, .. }: &Match, views: &[View]) -> Placement {
    let owner = views.iter().find(|view| view.is_held()).map(|view| view.node.as_str());
    let peers = cluster.peers();
    let owner_peer = peers.iter().find(|peer| owner == Some(&*peer.name));
    let owner_zone = owner_peer.map(|peer| peer.zone.clone()).filter(|zone| !zone.is_empty());

    let candidates = cluster.candidates(&ownership::claim_domain(pool, target), target.key).await;
    Placement { owner_zone, candidates: candidates.iter().map(|info| candidate(info, views)).collect() }
}

impl Explanation {
    /// Formats the target for the API, with the explanation in additional fields.
    fn to_json(&self) -> Value {
        let mut explained = target_json::local_target_json(&self.pool, &self.target);

        let owners: Vec<&View> = self.views.iter().filter(|view| view.is_held()).collect();
        explained["owner"] = owners.first().map(|view| view.node.as_str()).into();
        copy_owner_status(&mut explained, &owners);
        if owners.len() > 1 {
            // Possible after a partition, or while a change propagates.
            explained["owners"] = owners.iter().map(|view| view.node.as_str()).collect();
        }

        let Schedule { interval_ms, phase_ms, next_ms } = self.schedule;
        let next = ownership::format_timestamp(next_ms);
        explained["slots"] = json!({ "intervalMs": interval_ms, "phaseMs": phase_ms, "next": next });
        explained["way"] = self.path.iter().map(Hop::to_json).collect();
        explained["views"] = json!(self.views);

        if let Some(Placement { owner_zone, candidates }) = &self.placement {
            explained["ownerZone"] = json!(owner_zone);
            explained["candidates"] = json!(candidates);
        }
        explained
    }
}

/// Describes a candidate. The candidate's own view overrides this node's record, which may predate its
/// discovery.
fn candidate(info: &CandidateInfo, views: &[View]) -> Candidate {
    let mut candidate = ownership::candidate(info);
    if let Some(view) = views.iter().find(|view| view.node == candidate.node) {
        candidate.knows_target = view.stands != ownership::NOT_DISCOVERED;
    }
    candidate
}

/// Copies the last scrape's status from the owner, which alone has it.
fn copy_owner_status(explained: &mut Value, owners: &[&View]) {
    let status = find_owner_target(explained, owners).and_then(ScrapeStatus::of);

    if let Some(status) = status {
        status.write_to(explained);
    }
}

/// Finds `target` among the targets that the owners of its key scrape.
fn find_owner_target<'a>(target: &Value, owners: &[&'a View]) -> Option<&'a Value> {
    let local = TargetIdentity::of(target);
    let mut first_with_url = None;

    // Several targets may share a key, and nodes may have different labels for a target.
    for owner_target in owners.iter().copied().flat_map(|view| view.targets.iter().flatten()) {
        let remote = TargetIdentity::of(owner_target);
        if remote.scrape_url != local.scrape_url {
            continue;
        }

        if remote.labels == local.labels {
            return Some(owner_target);
        }
        first_with_url = first_with_url.or(Some(owner_target));
    }

    first_with_url
}

/// Returns the target's scrape schedule, which is the same on every node.
fn scrape_schedule(api: &Api, pool: &str, target: &Target) -> Schedule {
    let interval_ms = u64::try_from(target.interval.as_millis()).unwrap_or(u64::MAX).max(1);
    let name = match &api.cluster {
        Some(cluster) if api.targets.is_shared(pool) && !target.is_local() => cluster.name(),
        _ => &*api.name,
    };
    let phase_ms = cluster::slots::phase(name, target.claim_key(), interval_ms);
    let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    let next_ms = now_ms.saturating_sub(phase_ms).next_multiple_of(interval_ms) + phase_ms;
    Schedule { interval_ms, phase_ms, next_ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_own_view_overrides_the_local_record() {
        let info = |discovered| CandidateInfo { name: "n1".into(), basis: cluster::Basis::Ring, discovered };
        let view = |node: &str, stands: &str| View {
            node: node.to_owned(),
            stands: stands.to_owned(),
            ..View::default()
        };
        let discovered = |before, view: View| candidate(&info(before), &[view]).knows_target;
        assert!(discovered(false, view("n1", "left to others")));
        assert!(!discovered(true, view("n1", ownership::NOT_DISCOVERED)));
        assert!(!discovered(false, view("n2", "held")));
    }

    #[test]
    fn status_is_copied_from_the_owner() {
        let target = |url: &str, shard: &str, health: &str| json!({ "scrapeUrl": url, "labels": { "shard": shard }, "health": health, "lastError": health, "samples": 7 });
        let owner = json!({ "node": "n1", "targets": [target("http://a", "1", "up"), target("http://a", "2", "down")] });
        let owner: View = serde_json::from_value(owner).unwrap();
        let explained = |url: &str, shard: &str, owners: &[&View]| {
            let mut explained = target(url, shard, "unknown");
            copy_owner_status(&mut explained, owners);
            explained["health"].as_str().unwrap().to_owned()
        };
        assert_eq!(explained("http://a", "2", &[&owner]), "down");
        assert_eq!(explained("http://a", "3", &[&owner]), "up", "the owner has different labels for it");
        assert_eq!(explained("http://b", "1", &[&owner]), "unknown");
    }
}
