//! `/api/v0/web/graph`: streams each component's throughput in the format of Alloy's UI
//! (`internal/web/api/api.go`, `graph`).

use std::collections::HashMap;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use node_state::live_debugging::VIEWERS;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::api::watch::{ALLOY_ITEM_TERMINATOR, SHUTDOWN_POLL_INTERVAL, streaming_response};
use crate::{Api, bad_request};

/// The default of `window`, the seconds between two updates.
const DEFAULT_WINDOW_SECONDS: u64 = 5;
const MAX_WINDOW_SECONDS: u64 = 60;
/// Kinds of items, with Alloy's names for them (`internal/service/livedebugging/data.go`).
const ALLOY_TYPES: [(&str, &str); 5] = [
    ("samples", "prometheus_metric"),
    ("log entries", "loki_log"),
    ("spans", "otel_trace"),
    ("data points", "otel_metric"),
    ("log records", "otel_log"),
];

/// The query parameters.
#[derive(Deserialize)]
pub(crate) struct GraphQuery {
    window: Option<String>,
}

type SentTotals = HashMap<(String, &'static str), u64>;

/// Streams the rates of the components in the root module.
pub(crate) async fn stream_root(state: State<Api>, params: Query<GraphQuery>) -> Response {
    stream_module(state, Path(String::new()), params).await
}

/// Streams the rates of the components in a module.
pub(crate) async fn stream_module(
    State(api): State<Api>,
    Path(module): Path<String>,
    Query(params): Query<GraphQuery>,
) -> Response {
    let window = params
        .window
        .as_deref()
        .filter(|window| !window.is_empty())
        .map_or(Ok(DEFAULT_WINDOW_SECONDS), str::parse);
    let Some(window) = window.ok().filter(|window| (1..=MAX_WINDOW_SECONDS).contains(window)) else {
        return bad_request(&format!("window must be a number of seconds from 1 to {MAX_WINDOW_SECONDS}"));
    };
    let exists = |component: &runtime::ComponentInfo| component.modules.contains(&module);
    if !module.is_empty() && !api.controller.components().iter().any(exists) {
        return (StatusCode::NOT_FOUND, "no such module\n").into_response();
    }
    let Ok(permit) = VIEWERS.try_acquire() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many concurrent viewers\n").into_response();
    };
    let before = sent(&api, &module);
    let chunks = futures_util::stream::unfold((api, module, before, permit), move |state| async move {
        let (api, module, before, permit) = state;
        let end = Instant::now() + Duration::from_secs(window);
        while Instant::now() < end {
            sleep_until(end.min(Instant::now() + SHUTDOWN_POLL_INTERVAL)).await;
            if api.phase.is_leaving() {
                return None;
            }
        }
        let now = sent(&api, &module);
        let text = Value::from(rates(&before, &now, window)).to_string() + ALLOY_ITEM_TERMINATOR;
        Some((text, (api, module, now, permit)))
    });
    streaming_response("text/plain; charset=utf-8", chunks)
}

fn sent(api: &Api, module: &str) -> SentTotals {
    let is_in_module = |id: &str| id.rsplit_once('/').map_or("", |(module, _)| module) == module;
    let totals = api.controller.sent().into_iter().filter(|(id, _)| is_in_module(id));
    totals
        .flat_map(|(id, kinds)| kinds.into_iter().map(move |(kind, total)| ((id.clone(), kind), total)))
        .collect()
}

/// Returns the rates of the components that have forwarded anything.
fn rates(before: &SentTotals, now: &SentTotals, seconds: u64) -> Vec<Value> {
    let rate = |(key, total): (&(String, &'static str), &u64)| {
        // A rebuilt component's counter restarts at zero.
        let previous_total = before.get(key).filter(|previous_total| *previous_total <= total).unwrap_or(&0);
        let count = total - previous_total;
        let (id, kind) = key;
        let alloy_type = ALLOY_TYPES
            .iter()
            .find(|(item_kind, _)| item_kind == kind)
            .map_or(*kind, |(_, alloy_type)| alloy_type);
        let rate = count as f64 / seconds as f64;
        (count > 0)
            .then(|| json!({ "componentID": id, "targetComponentIDs": [], "type": alloy_type, "rate": rate }))
    };
    now.iter().filter_map(rate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_components_that_forwarded_data_are_reported() {
        let sent = |a, b| -> SentTotals {
            [(("a".to_owned(), "samples"), a), (("b".to_owned(), "log entries"), b)].into()
        };
        let actual = rates(&sent(10, 7), &sent(30, 7), 5);
        let expected = json!([{ "componentID": "a", "targetComponentIDs": [], "type": "prometheus_metric", "rate": 4.0 }]);
        assert_eq!(Value::from(actual), expected);
        assert_eq!(rates(&sent(10, 7), &sent(5, 7), 5)[0]["rate"], 1.0, "the component was rebuilt");
    }
}
