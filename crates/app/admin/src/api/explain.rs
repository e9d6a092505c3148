//! `/api/v1/cluster/explain?target=…`: a target's origin, its owner, the reason for the assignment, and the
//! next candidates. Any node can serve it.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use cluster::ownership::{Candidacy, Owner};
use cluster::{Cluster, StatusReader};
use scrape::Target;
use scrape::TargetBoard;
use serde_json::{Value, json};

use crate::api::dropped::Dropped;
use crate::api::origin;
use crate::api::{asking, dropped, holding, targets};
use crate::{Api, answered, bad_request, failed, success};

/// The kind of the peer request for the state of keys.
const KIND: &str = "views";
/// The maximum number of explained targets. Further matches are only counted.
const MAX_MATCHES: usize = 10;

/// The query of a request.
#[derive(serde::Deserialize)]
pub(crate) struct Question {
    /// A URL, address, `instance`, key or job, or a part of a URL.
    #[serde(default)]
    target: String,
}

/// A target that matches the query.
struct Match {
    pool: String,
    target: std::sync::Arc<Target>,
}

/// The body of the peer request: pairs of claim domain and key.
type Asked = Vec<(String, u64)>;

/// Registers the handler for peer requests.
pub fn answer_peers(api: &Api, cluster: &Cluster) {
    let status = cluster.status();
    let board = api.targets.clone();
    let me =
        cluster.peers().iter().find(|peer| peer.is_self).map(|peer| peer.name.clone()).unwrap_or_default();
    cluster.on_request(KIND, move |asked: Bytes| {
        let status = status.clone();
        let board = board.clone();
        let me = me.clone();
        async move {
            let asked: Asked = serde_json::from_slice(&asked).map_err(|error| error.to_string())?;
            let views = views(&status, &board, &me, &asked).await;
            serde_json::to_vec(&views).map(Bytes::from).map_err(|error| error.to_string())
        }
    });
}

/// Returns this node's view of each key, or `null` if it is unknown. Owned keys include their targets'
/// status.
async fn views(status: &StatusReader, board: &TargetBoard, me: &str, asked: &Asked) -> Vec<Value> {
    let owners: BTreeMap<(String, u64), Owner> = status
        .owners()
        .await
        .into_iter()
        .map(|owner| ((owner.domain.to_string(), owner.key), owner))
        .collect();
    let view = |key: &(String, u64)| {
        let Some(owner) = owners.get(key) else { return Value::Null };
        let mut view = holding::view(me, owner);
        if view["stands"] == "held" {
            view["targets"] = targets::scraped(board, &key.0, key.1).into();
        }
        view
    };
    asked.iter().map(view).collect()
}

/// Handles `/api/v1/cluster/explain`.
pub(crate) async fn explain(State(api): State<Api>, Query(question): Query<Question>) -> Response {
    let data = api.data.clone();
    answered(&data, async move { answer(&api, question.target.trim()).await }).await
}

async fn answer(api: &Api, wanted: &str) -> Response {
    if wanted.is_empty() {
        return bad_request(
            "specify a target: ?target= takes a URL, address, instance, job, or part of a URL",
        );
    }
    let mut matches = find(api, wanted);
    let found = matches.len();
    let dropped = dropped::find(api, wanted);
    let mut drops: Vec<String> = dropped.iter().take(MAX_MATCHES).map(Dropped::in_words).collect();
    if dropped.len() > MAX_MATCHES {
        drops.push(format!("{} more are dropped; see /api/v1/dropped", dropped.len() - MAX_MATCHES));
    }
    if found == 0 {
        let why = if drops.is_empty() {
            "see /api/v1/targets?scope=cluster for all targets".to_owned()
        } else {
            drops.join("\n")
        };
        let error = format!("no target on this node matches {wanted:?}; {why}");
        return failed(StatusCode::NOT_FOUND, "not_found", &error);
    }
    matches.truncate(MAX_MATCHES);
    let asked: Asked = matches
        .iter()
        .map(|found| (targets::domain_of(&found.pool, &found.target), found.target.key))
        .collect();
    let (views, warnings) = ask(api, &asked).await;
    let mut explained = Vec::with_capacity(matches.len());
    for (index, found) in matches.iter().enumerate() {
        let views = views
            .iter()
            .filter_map(|views| views.get(index))
            .filter(|view| !view.is_null())
            .cloned()
            .collect();
        explained.push(one(api, found, views).await);
    }
    Json(success(json!({ "targets": explained, "found": found, "dropped": drops }), warnings)).into_response()
}

/// Explains the target with this key in a pool.
pub(crate) async fn by_key(api: &Api, pool: &str, key: u64) -> Option<Value> {
    let pools = api.targets.pools();
    let targets = &pools.iter().find(|known| known.pool == pool)?.targets;
    let target = targets.iter().find(|target| target.key == key)?.clone();
    let (views, _) = ask(api, &vec![(targets::domain_of(pool, &target), key)]).await;
    let views = views.into_iter().flatten().filter(|view| !view.is_null()).collect();
    Some(one(api, &Match { pool: pool.to_owned(), target }, views).await)
}

/// Finds targets by exact URL, address, instance or key; else by job or component; else by URL substring.
fn find(api: &Api, wanted: &str) -> Vec<Match> {
    let all = || {
        let pools = api.targets.pools();
        pools.into_iter().flat_map(|pool| {
            let name = pool.pool.clone();
            pool.targets
                .iter()
                .cloned()
                .map(|target| Match { pool: name.clone(), target })
                .collect::<Vec<_>>()
        })
    };
    let key = u64::from_str_radix(wanted, 16).ok();
    let is_it = |target: &Target| {
        target.has_url(wanted)
            || Some(target.key) == key
            || target.labels.get("instance") == Some(wanted)
            || target.discovered.get("__address__") == Some(wanted)
    };
    let is_job = |found: &Match| {
        found.target.labels.get("job") == Some(wanted) || cluster::domain_without_rank(&found.pool) == wanted
    };
    let mut matches: Vec<Match> = all().filter(|found| is_it(&found.target)).collect();
    if matches.is_empty() {
        matches.extend(all().filter(is_job));
    }
    if matches.is_empty() {
        matches.extend(all().filter(|found| found.target.url.contains(wanted)));
    }
    matches
}

/// How all nodes, this node included, see the keys.
async fn ask(api: &Api, asked: &Asked) -> (Vec<Vec<Value>>, Vec<String>) {
    let question = serde_json::to_vec(asked).unwrap_or_default();
    let (answers, warnings) = asking::all(api, KIND, question.into(), "its view of the target").await;
    (answers.into_iter().map(|(_, views)| views).collect(), warnings)
}

async fn one(api: &Api, found: &Match, views: Vec<Value>) -> Value {
    let Match { pool, target } = found;
    let mut explained = targets::known(pool, target);
    let owners: Vec<&Value> = views.iter().filter(|view| view["stands"] == "held").collect();
    explained["owner"] = owners.first().map(|view| view["node"].clone()).unwrap_or_default();
    take_status(&mut explained, &owners);
    if owners.len() > 1 {
        // Possible after a partition, or while a change propagates.
        explained["owners"] = owners.iter().map(|view| view["node"].clone()).collect();
    }
    let way = origin::way(&api.controller, cluster::domain_without_rank(pool), &target.discovered);
    explained["way"] = way.iter().map(origin::Hop::to_json).collect();
    explained["slots"] = slots(api, target);
    if let Some(cluster) = &api.cluster {
        let peers = cluster.peers();
        let owner = peers.iter().find(|peer| explained["owner"] == *peer.name && !peer.zone.is_empty());
        explained["ownerZone"] = owner.map(|peer| peer.zone.clone()).into();
        let candidates = cluster.candidates(&targets::domain_of(pool, target), target.key).await;
        explained["candidates"] = candidates.iter().map(|candidacy| candidate(candidacy, &views)).collect();
    }
    explained["views"] = views.into();
    explained
}

/// Describes a candidate. The candidate's own view overrides this node's record, which may predate its
/// discovery.
fn candidate(candidacy: &Candidacy, views: &[Value]) -> Value {
    let mut candidate = holding::candidate(candidacy);
    if let Some(view) = views.iter().find(|view| view["node"] == candidate["node"]) {
        candidate["knowsTarget"] = (view["stands"] != holding::NOT_DISCOVERED).into();
    }
    candidate
}

/// Copies the last scrape's status from the owner, which alone has it. Older versions do not report it.
fn take_status(explained: &mut Value, owners: &[&Value]) {
    let all = || owners.iter().flat_map(|view| view["targets"].as_array().into_iter().flatten());
    // Several targets may share a key, and nodes may have different labels for a target.
    let same = |fields: &'static [&'static str]| {
        let explained = explained.clone();
        move |target: &&Value| fields.iter().all(|field| target[field] == explained[field])
    };
    let Some(theirs) =
        all().find(same(&["scrapeUrl", "labels"])).or_else(|| all().find(same(&["scrapeUrl"])))
    else {
        return;
    };
    for field in targets::STATUS {
        explained[field] = theirs[field].clone();
    }
}

/// Returns the target's scrape schedule, which is the same on every node.
fn slots(api: &Api, target: &Target) -> Value {
    let interval_ms = u64::try_from(target.interval.as_millis()).unwrap_or(u64::MAX).max(1);
    let name = api.cluster.as_ref().map_or("", |cluster| cluster.name());
    let phase_ms = cluster::slots::phase(name, target.key, interval_ms);
    let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    let next_ms = now_ms.saturating_sub(phase_ms).next_multiple_of(interval_ms) + phase_ms;
    json!({ "intervalMs": interval_ms, "phaseMs": phase_ms, "next": holding::time(next_ms) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_own_view_overrides_the_local_record() {
        let candidacy = |knows| Candidacy { name: "n1".into(), basis: cluster::Basis::Ring, knows };
        let view = |node: &str, stands: &str| json!({ "node": node, "stands": stands });
        let knows = |before, view: Value| candidate(&candidacy(before), &[view])["knowsTarget"].clone();
        assert_eq!(knows(false, view("n1", "left to others")), true);
        assert_eq!(knows(true, view("n1", holding::NOT_DISCOVERED)), false);
        assert_eq!(knows(false, view("n2", "held")), false);
    }

    #[test]
    fn status_is_copied_from_the_owner() {
        let target = |url: &str, shard: &str, health: &str| json!({ "scrapeUrl": url, "labels": { "shard": shard }, "health": health, "lastError": health, "samples": 7 });
        let owner = json!({ "node": "n1", "targets": [target("http://a", "1", "up"), target("http://a", "2", "down")] });
        let explained = |url: &str, shard: &str, owners: &[&Value]| {
            let mut explained = target(url, shard, "unknown");
            take_status(&mut explained, owners);
            explained["health"].as_str().unwrap().to_owned()
        };
        assert_eq!(explained("http://a", "2", &[&owner]), "down");
        assert_eq!(explained("http://a", "3", &[&owner]), "up", "the owner has different labels for it");
        assert_eq!(explained("http://b", "1", &[&owner]), "unknown");
        assert_eq!(explained("http://a", "1", &[&json!({ "node": "old" })]), "unknown");
    }
}
