//! `/api/v0/web/…`: components and peers as Alloy's UI reads them, and requests to components.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use cluster::{LostNode, Peer};
use component::Requester;
use futures_util::future::BoxFuture;
use node_state::blocking::run_on_data_runtime;
use runtime::Controller;
use serde_json::{Value, json};
use tokio::runtime::Handle;

use crate::access::Caller;
use crate::{Api, error_response, respond_on_data_runtime, response_stream};

/// The number of displayed digits of a configuration hash, enough to distinguish those in a cluster.
const SHORT_HASH_LEN: usize = 8;

/// The maximum size of a request body for a component.
const MAX_REQUEST_BYTES: usize = 32 << 20;

/// The module that holds the `remotecfg` configuration.
const REMOTECFG_MODULE: &str = "remotecfg";

/// All components of the root module, without bodies.
pub async fn list(State(api): State<Api>) -> Response {
    list_components(api, String::new()).await
}

/// `/modules/{id}/components`: the components of a module, such as the body of a custom component.
pub async fn list_module(State(api): State<Api>, Path(path): Path<String>) -> Response {
    match path.strip_suffix("/components") {
        Some(module) => list_components(api, module.to_owned()).await,
        None => (StatusCode::NOT_FOUND, "no such module\n").into_response(),
    }
}

/// Like [`list`], for the `remotecfg` components.
pub async fn list_remotecfg(State(api): State<Api>) -> Response {
    list_components(api, REMOTECFG_MODULE.to_owned()).await
}

/// Like [`detail`], with an ID relative to the `remotecfg` configuration.
pub async fn detail_remotecfg(state: State<Api>, Path(id): Path<String>) -> Response {
    detail(state, Path(format!("{REMOTECFG_MODULE}/{id}"))).await
}

/// Like [`list_module`], with a path relative to the `remotecfg` configuration.
pub async fn list_remotecfg_module(state: State<Api>, Path(path): Path<String>) -> Response {
    list_module(state, Path(format!("{REMOTECFG_MODULE}/{path}"))).await
}

async fn list_components(api: Api, module: String) -> Response {
    let data = api.data_runtime.clone();
    let list = async move {
        let components = api.controller.components();
        let exists =
            module.is_empty() || components.iter().any(|component| component.modules.contains(&module));
        if !exists {
            return (StatusCode::NOT_FOUND, "no such module\n").into_response();
        }
        let in_module = components.iter().filter(|component| component.module_id == module);
        Json(in_module.map(runtime::ComponentInfo::to_json).collect::<Value>()).into_response()
    };
    respond_on_data_runtime(&data, list).await
}

/// One component with arguments, exports and debug info.
pub async fn detail(State(api): State<Api>, Path(id): Path<String>) -> Response {
    let data = api.data_runtime.clone();
    let lookup = async move { api.controller.component(&id).await };

    match run_on_data_runtime(&data, lookup).await.flatten() {
        Some(component) => response_stream::json(&data, move |mut out| component.write_json(&mut out)).await,
        None => (StatusCode::NOT_FOUND, "no such component\n").into_response(),
    }
}

/// `/api/v1/log/{id}`: a component's recent log lines, newest first.
pub async fn log(State(api): State<Api>, Path(id): Path<String>) -> Response {
    if api.controller.components().iter().all(|component| component.id != id) {
        return error_response(StatusCode::NOT_FOUND, "not_found", &format!("there is no component {id:?}"));
    }
    let line = |entry: self_telemetry::logging::LogEntry| {
        let at = jiff::Timestamp::try_from(entry.at).unwrap_or_default().to_string();
        json!({ "time": at, "level": entry.level, "line": entry.text })
    };
    let lines: Vec<Value> = api.logging.component_entries(&id).into_iter().map(line).collect();
    Json(json!({ "status": "success", "data": { "lines": lines } })).into_response()
}

/// Lists the cluster's nodes. Without clustering, lists only this node, as Alloy does, with `clustered`
/// false.
///
/// In addition to Alloy's fields, each node has its number of discovered target keys and whether they differ
/// from this node's, its version, zone, load (samples per minute), clock skew, and a short configuration hash
/// with whether it differs from the majority, and the IDs of its cluster keys. This node's entry lists the
/// nodes lost within the last hour.
pub async fn peers(State(api): State<Api>) -> Json<Value> {
    let Some(cluster) = &api.cluster else {
        return Json(
            json!([{ "name": &*api.name, "addr": "", "isSelf": true, "state": "participant", "version": crate::VERSION, "clustered": false }]),
        );
    };
    let peers = super::configuration::comparable_peers(cluster);
    let majority_hash = majority_config_hash(&peers);
    let entry = peers.iter().map(|peer| {
        let mut entry = json!({
            "name": peer.name,
            "addr": peer.addr.to_string(),
            "isSelf": peer.is_self,
            "state": peer.state.to_string(),
            "targetKeys": peer.target_keys,
            "targetsDiffer": peer.keys_differ,
            "version": peer.version,
            "zone": peer.zone,
            "load": peer.load,
            "clustered": true,
            "keyIds": peer.key_ids.iter().flat_map(|ids| ids.iter()).map(|id| id.to_string()).collect::<Vec<_>>(),
            "clockSkewSeconds": peer.clock_ahead_ms.map(|ahead_ms| ahead_ms as f64 / 1000.0),
            "configHash": peer.config_hash.chars().take(SHORT_HASH_LEN).collect::<String>(),
            "configDiffers": !peer.config_hash.is_empty() && peer.config_hash != majority_hash,
        });
        if peer.is_self {
            entry["lostNodes"] = cluster.lost_nodes().iter().map(lost_node_json).collect();
        }
        entry
    });
    Json(entry.collect())
}

fn lost_node_json(node: &LostNode) -> Value {
    json!({ "name": node.name, "addr": node.addr.to_string(), "lostSecondsAgo": node.ago.as_secs() })
}

/// Returns the most common configuration hash. This node's hash wins a tie.
fn majority_config_hash(peers: &[Peer]) -> String {
    let mut counts: BTreeMap<&str, (usize, bool)> = BTreeMap::new();
    for peer in peers.iter().filter(|peer| !peer.config_hash.is_empty()) {
        let (count, includes_self) = counts.entry(&peer.config_hash).or_default();
        *count += 1;
        *includes_self |= peer.is_self;
    }
    counts.into_iter().max_by_key(|(_, rank)| *rank).map(|(hash, _)| hash.to_owned()).unwrap_or_default()
}

/// Like [`proxy`], for in-process requests from the collector's own components.
pub fn call_component(
    controller: &Controller,
    data: &Handle,
    request: &Parts,
) -> Option<BoxFuture<'static, http::Response<Bytes>>> {
    let path = request.uri.path().strip_prefix("/api/v0/component/")?;
    let (handler, subpath) = controller.http_handler(path)?;
    let mut forwarded = Request::new(Bytes::new());
    *forwarded.uri_mut() = with_path(&request.uri, &subpath)?;
    *forwarded.method_mut() = request.method.clone();
    *forwarded.headers_mut() = request.headers.clone();
    forwarded.extensions_mut().insert(Requester::Component);
    let data = data.clone();
    Some(Box::pin(async move {
        let response = run_on_data_runtime(&data, async move { handler.call(forwarded).await }).await;
        response.unwrap_or_else(|| {
            let mut internal_error = http::Response::new(Bytes::new());
            *internal_error.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            internal_error
        })
    }))
}

fn with_path(uri: &Uri, path: &str) -> Option<Uri> {
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    format!("{path}{query}").parse().ok()
}

/// Forwards a request below a component's path to the component.
pub async fn proxy(
    State(api): State<Api>,
    caller: Caller,
    Path(rest): Path<String>,
    request: Request,
) -> Response {
    let Some((handler, subpath)) = api.controller.http_handler(&rest) else {
        return (StatusCode::NOT_FOUND, "no such component, or it has no HTTP handler\n").into_response();
    };
    let (mut parts, body) = request.into_parts();
    let Ok(body) = axum::body::to_bytes(body, MAX_REQUEST_BYTES).await else {
        return (
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("request body is larger than {MAX_REQUEST_BYTES} bytes\n"),
        )
            .into_response();
    };
    match with_path(&parts.uri, &subpath) {
        Some(uri) => parts.uri = uri,
        None => return StatusCode::BAD_REQUEST.into_response(),
    }
    parts.extensions.insert(caller.requester());
    let request: http::Request<Bytes> = Request::from_parts(parts, body);
    match run_on_data_runtime(&api.data_runtime, async move { handler.call(request).await }).await {
        Some(response) => response.map(Body::from),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
