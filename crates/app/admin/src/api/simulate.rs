//! `/api/v1/cluster/simulate?add=…&remove=…`: the target moves and node loads after adding or removing nodes.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use cluster::{Forecast, ForecastError};
use node_state::ownership::claim_domain;
use scrape::{ClaimKey, PoolTargets, Target};
use serde_json::{Value, json};

use crate::{Api, bad_request, error_response, respond_on_data_runtime, response_stream};

/// The maximum number of added nodes.
const MAX_ADDED: usize = 1_000;

/// A forecast runs the real planner, which needs the key and the load of every target.
const BYTES_PER_TARGET: usize = 200;

/// The query of a request.
#[derive(serde::Deserialize, Default)]
#[serde(default)]
pub(crate) struct SimulateQuery {
    /// The number of nodes to add, or their comma-separated names.
    add: String,
    /// The comma-separated names of nodes to remove.
    remove: String,
}

/// Handles `/api/v1/cluster/simulate`.
pub(crate) async fn simulate(State(api): State<Api>, Query(query): Query<SimulateQuery>) -> Response {
    let data = api.data_runtime.clone();
    respond_on_data_runtime(&data, async move { build_response(&api, &query).await }).await
}

async fn build_response(api: &Api, query: &SimulateQuery) -> Response {
    let Some(cluster) = &api.cluster else {
        return bad_request(
            "clustering is disabled: start the collector with --cluster.enabled to run a simulation",
        );
    };
    let nodes: Vec<String> = cluster.peers().iter().map(|peer| peer.name.clone()).collect();
    let remove = split_names(&query.remove);
    let add = match added_nodes(&query.add, &nodes) {
        Ok(add) => add,
        Err(error) => return bad_request(&error),
    };
    if add.is_empty() && remove.is_empty() {
        return bad_request(
            "specify a change: ?add= takes a node count or node names, ?remove= takes node names",
        );
    }
    let pools = api.targets.pools();
    let targets: usize = pools.iter().map(|pool| pool.known.len()).sum();
    let _reservation = match memory::budget().reserve(targets * BYTES_PER_TARGET) {
        Ok(reservation) => reservation,
        Err(error) => {
            return error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error.to_string());
        }
    };

    match cluster.forecast(&add, &remove).await {
        Ok(forecast) => {
            response_stream::json(&api.data_runtime, move |out| write_forecast(out, &pools, &forecast)).await
        }
        Err(error @ ForecastError::Nodes(_)) => bad_request(&error.to_string()),
        Err(error) => error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error.to_string()),
    }
}

fn split_names(names: &str) -> Vec<String> {
    names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Parses the names of added nodes. For a count, generates names as a StatefulSet would.
pub(crate) fn added_nodes(text: &str, nodes: &[String]) -> Result<Vec<String>, String> {
    let Ok(count) = text.trim().parse::<usize>() else {
        return match split_names(text).into_iter().find(|name| name.parse::<f64>().is_ok()) {
            Some(number) => Err(format!("{number} is neither a valid node count nor a node name")),
            None => Ok(split_names(text)),
        };
    };
    if count > MAX_ADDED {
        return Err(format!("cannot add {count} nodes: at most {MAX_ADDED} can be added at a time"));
    }
    Ok(next_names(nodes, count))
}

/// Generates `collector-3`, `collector-4`, … after `collector-2`, with the first numbered node's prefix.
fn next_names(nodes: &[String], count: usize) -> Vec<String> {
    let split = |name: &str| {
        name.rsplit_once('-')
            .and_then(|(prefix, ordinal)| Some((prefix.to_owned(), ordinal.parse::<u64>().ok()?)))
    };
    let numbered: Vec<(String, u64)> = nodes.iter().filter_map(|name| split(name)).collect();
    let prefix = numbered.first().map_or_else(|| "new".to_owned(), |(prefix, _)| prefix.clone());
    let next = numbered
        .iter()
        .filter(|(other, _)| *other == prefix)
        .map(|(_, ordinal)| ordinal + 1)
        .max()
        .unwrap_or(0);
    (next..).take(count).map(|ordinal| format!("{prefix}-{ordinal}")).collect()
}

fn write_forecast(out: &mut dyn Write, pools: &[PoolTargets], forecast: &Forecast) -> io::Result<()> {
    let moved_load: u64 = forecast.moves.iter().filter_map(|target_move| target_move.weight).sum();
    write!(out, r#"{{"data":{{"movedLoad":{moved_load},"moves":["#)?;

    for (index, target_move) in forecast.moves.iter().enumerate() {
        let found = find_target(pools, &target_move.domain, ClaimKey(target_move.key));
        let (pool, url) =
            found.as_ref().map_or((&*target_move.domain, ""), |(pool, target)| (*pool, &*target.url));

        let element = json!({
            "scrapePool": pool,
            "key": format!("{:016x}", target_move.key),
            "scrapeUrl": url,
            "from": &*target_move.from,
            "to": &*target_move.to,
            "load": target_move.weight,
        });
        response_stream::write_element(out, index, &element)?;
    }

    write!(out, r#"],"nodes":{}}},"status":"success"}}"#, Value::from(nodes(forecast)))
}

/// Returns a target with this claim, and its pool.
fn find_target<'a>(pools: &'a [PoolTargets], domain: &str, key: ClaimKey) -> Option<(&'a str, Arc<Target>)> {
    let mut targets =
        pools.iter().filter_map(|pool| Some((pool.pool.as_str(), pool.known.of_key(key).last()?.target())));
    targets.find(|(pool, target)| claim_domain(pool, target) == domain)
}

/// Targets and load of every node before and after.
fn nodes(forecast: &Forecast) -> Vec<Value> {
    let mut names: Vec<_> = forecast.before.keys().chain(forecast.after.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let load_json = |loads: &BTreeMap<_, (usize, u64)>, name| {
        loads.get(name).map(|(keys, load)| json!({ "targets": keys, "load": load }))
    };
    names
        .into_iter()
        .map(|name| json!({ "name": &**name, "before": load_json(&forecast.before, name), "after": load_json(&forecast.after, name) }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn node_count_generates_the_next_names() {
        assert_eq!(
            added_nodes("2", &owned(&["web-9", "web-10", "other"])).unwrap(),
            owned(&["web-11", "web-12"])
        );
        assert_eq!(added_nodes("1", &owned(&["a", "b"])).unwrap(), owned(&["new-0"]));
        assert_eq!(added_nodes("x, y", &[]).unwrap(), owned(&["x", "y"]));
        assert_eq!(added_nodes("", &[]).unwrap(), owned(&[]));
        assert!(added_nodes("100000", &[]).unwrap_err().contains("at most"));
    }
}
