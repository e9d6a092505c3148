//! The HTTP server for the UI, API, `/metrics`, health checks and cluster streams. It runs on the control
//! runtime, and moves slow work to the data runtime.

mod access;
mod api;
mod dead_ends;
pub mod diff;
mod listener;
mod membership;
mod reload;
mod response_memory;
mod response_stream;
mod routing;
#[cfg(test)]
mod testing;
mod ui;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use axum::extract::{OriginalUri, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use diagnosis::duplicates::DuplicateScrapes;
use futures_util::future::BoxFuture;
use node_state::NodeState;
use node_state::blocking::run_on_data_runtime;
use node_state::peer_query::{self, MissingNode, QueryError};
use serde_json::{Value, json};

pub use access::{AccessControl, AccessMode, AllowedHosts, sign_request};
use access::{Caller, Right};
pub use api::cardinality::Cardinality;
pub use api::components::call_component;
pub use api::configuration::{ConfigurationStatus, Flag, FlagSource};
pub use api::dead_letters::DeadLetterStatus;
pub use api::history::History;
pub use api::history::timeline;
pub use api::metrics::{Metrics, encode_metrics};
pub use api::overview::report as overview;
pub use api::rates::Rates;
pub use api::records::{hand_over_records, restore_records};
use api::support::bundle;
use api::{
    cardinality, components, configuration, dead_letters, delivery, dropped, errors, explain, flows, graph,
    log_level, metrics, moves, nodes, playground, pprof, problems, scale, simulate, targets, watch,
};
pub use dead_ends::DeadEnds;
pub use listener::connection_limit::ConnectionLimiter;
use listener::request_tracing;
pub use listener::{Listener, bind, gate};
pub use membership::Clustering;
pub use reload::Reloader;
use routing::{get, post};

/// The version of the collector, which all crates of the workspace share.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Registers the handlers for all peer requests of the API.
pub fn register_peer_handlers(api: &Api, cluster: &cluster::Cluster) {
    targets::register_peer_handlers(api, cluster);
    cardinality::register_peer_handlers(api, cluster);
    diagnosis::register_peer_handlers(api, cluster);
    plan::register_peer_handler(api, cluster);
    node_state::register_peer_handlers(api, cluster);

    peer_query::serve(api, cluster, configuration::Configuration);
    peer_query::serve(api, cluster, configuration::Flags);
    peer_query::serve(api, cluster, dead_letters::DeadLetters);
    peer_query::serve(api, cluster, delivery::Delivery);
    peer_query::serve(api, cluster, api::history::NodeHistory);
    peer_query::serve(api, cluster, moves::Moves::new(api));
    peer_query::serve(api, cluster, nodes::NodeFigures::new(api));
    peer_query::serve(api, cluster, api::peer_taps::PollTap::new(cluster.authenticates_peers()));
    peer_query::serve(api, cluster, problems::Problems);
    peer_query::serve(api, cluster, api::records::AdoptRecords);
    peer_query::serve(api, cluster, scale::NodeLoad);
}

/// The state shared by the routes. It dereferences to the state of the node.
#[derive(Clone)]
pub struct Api {
    /// The components, the targets and the cluster.
    pub state: NodeState,
    /// The available component types, for the reference pages.
    pub registrations: Arc<[&'static component::Registration]>,
    /// Triggers configuration reloads.
    pub reloader: Reloader,
    /// The program's own log.
    pub logging: self_telemetry::logging::Logging,
    /// The throughput of the components.
    pub rates: Rates,
    /// The components at which the data of a pipeline ends.
    pub dead_ends: DeadEnds,
    /// The scrapes whose series another node sends too.
    pub duplicates: DuplicateScrapes,
    /// The problems, reloads and membership changes of the last day.
    pub history: History,
    /// The dead-letter queues of all writers.
    pub dead_letters: ::delivery::DeadLetterRegistry,
    /// The flags of the process, with secrets masked.
    pub flags: Arc<[Flag]>,
    /// The cardinality scans of this node.
    pub cardinality: Cardinality,
    /// This node's load and capacity.
    pub node: self_telemetry::scale::Node,
    /// The program's own metrics.
    pub metrics: Arc<Metrics>,
    /// The lifecycle phase.
    pub phase: Phase,
    /// Whether support bundles are enabled.
    pub support_bundle_enabled: bool,
}

impl Api {
    /// Returns a copy with another timeout for peer requests.
    fn with_peer_timeout(&self, timeout: Duration) -> Self {
        let mut api = self.clone();
        api.state.peer_timeout = timeout;
        api
    }
}

impl Deref for Api {
    type Target = NodeState;

    fn deref(&self) -> &NodeState {
        &self.state
    }
}

impl AsRef<NodeState> for Api {
    fn as_ref(&self) -> &NodeState {
        &self.state
    }
}

impl AsMut<NodeState> for Api {
    fn as_mut(&mut self) -> &mut NodeState {
        &mut self.state
    }
}

/// A shared handle to the process's lifecycle phase.
#[derive(Clone, Default)]
pub struct Phase {
    state: Arc<AtomicU8>,
    /// Why the node stays a viewer although it has found its cluster.
    waiting_reason: Arc<parking_lot::Mutex<Option<String>>>,
}

impl Phase {
    const READY: u8 = 1;
    const LEAVING: u8 = 2;
    /// `/-/ready` has succeeded at least once.
    const REPORTED_READY: u8 = 3;

    /// Records that the configuration is running.
    pub fn set_ready(&self) {
        self.state.store(Self::READY, Ordering::Relaxed);
    }

    /// Sets the reason that `/-/ready` gives while the node waits for its discovery.
    pub fn set_waiting(&self, reason: Option<String>) {
        *self.waiting_reason.lock() = reason;
    }

    /// Records that the process is shutting down and accepts no more work.
    pub fn set_leaving(&self) {
        self.state.store(Self::LEAVING, Ordering::Relaxed);
    }

    fn is_leaving(&self) -> bool {
        self.state.load(Ordering::Relaxed) == Self::LEAVING
    }
}

/// The routes that are served both at the root and below the UI path prefix.
const ALIASED_PATHS: [&str; 2] = ["/metrics", "/-/reload"];

/// Normalizes `--server.http.ui-path-prefix`: empty, or with a leading slash and no trailing one.
fn base_path(prefix: &str) -> String {
    let prefix = prefix.trim_matches('/');
    if prefix.is_empty() { String::new() } else { format!("/{prefix}") }
}

/// Whether the server has the `/debug/pprof` routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pprof {
    /// Profiles are served.
    Enabled,
    /// The routes return 404.
    Disabled,
}

/// All routes; UI and API below `prefix` (`--server.http.ui-path-prefix`).
pub fn routes(api: Api, prefix: &str, pprof: Pprof) -> Router {
    let web = Router::new()
        .route("/components", get(components::list))
        .route("/components/{*id}", get(components::detail))
        .route("/modules/{*path}", get(components::list_module))
        .route("/remotecfg/components", get(components::list_remotecfg))
        .route("/remotecfg/components/{*id}", get(components::detail_remotecfg))
        .route("/remotecfg/modules/{*path}", get(components::list_remotecfg_module))
        .route("/debug/{*id}", watch::alloy_route())
        .route("/graph", get(graph::stream_root))
        .route("/graph/{*module}", get(graph::stream_module))
        .route("/peers", get(components::peers));
    let base = base_path(prefix);
    let v1 = Router::new()
        .route("/api/v1/debug/{*id}", watch::json_route())
        .route("/api/v1/log/{*id}", get(components::log))
        .route("/api/v1/value/{*path}", get(ui::value_as_json))
        .route("/api/v1/config", get(configuration::get))
        .route("/api/v1/config/status", get(configuration::status))
        .route("/api/v1/explain", get(api::diagnosis::get))
        .route("/api/v1/forwarding", get(api::forwarding::list))
        .route("/api/v1/plan/series", post(api::plan::series))
        .route("/api/v1/plan/state", get(api::plan::state))
        .route("/api/v1/problems", get(problems::list))
        .route("/api/v1/targets", get(targets::list))
        .route("/api/v1/dropped", get(dropped::list))
        .route("/api/v1/relabel/{*id}", get(playground::evaluate).post(playground::evaluate))
        .route("/api/v1/cluster/cardinality", get(cardinality::get_report))
        .route("/api/v1/cluster/inventory", post(cardinality::inventory::post_inventory))
        .route("/api/v1/cluster/log-sources", get(api::log_sources::list))
        .route("/api/v1/cluster/moves", get(moves::list))
        .route("/api/v1/cluster/nodes", get(nodes::list))
        .route("/api/v1/cluster/explain", get(explain::explain))
        .route("/api/v1/cluster/delivery", get(delivery::list))
        .route("/api/v1/cluster/dead-letters", get(dead_letters::list))
        .route("/api/v1/cluster/dead-letters/replay", post(dead_letters::replay))
        .route("/api/v1/cluster/flows", get(flows::list))
        .route("/api/v1/cluster/overview", get(api::overview::get))
        .route("/api/v1/cluster/history", get(api::history::list))
        .route("/api/v1/cluster/scale", get(scale::get_scale))
        .route("/api/v1/cluster/simulate", get(simulate::simulate))
        .route_layer(axum::middleware::map_response(errors::as_json));
    let prefixed = ui::routes(&base).nest("/api/v0/web", web).merge(v1);
    let unprefixed = Router::new()
        .route("/metrics", get(metrics::exposition))
        .route("/-/ready", get(ready))
        .route("/-/healthy", get(healthy))
        .route("/-/reload", get(reload).post(reload))
        .route("/-/log-level", get(log_level::get_level).put(log_level::set_level))
        .route("/-/support", get(bundle))
        .route("/api/v0/component/{*rest}", axum::routing::any(components::proxy));
    let unprefixed = if pprof == Pprof::Enabled {
        unprefixed
            .route("/debug/pprof", get(pprof::index))
            .route("/debug/pprof/", get(pprof::index))
            .route("/debug/pprof/{*profile}", get(pprof::profile))
    } else {
        unprefixed
    };
    let router = match &*base {
        "" => unprefixed.merge(prefixed),
        // Alloy redirects to the path with a trailing slash, so bookmarks have it.
        base => {
            // UI pages link to these two, and a proxy may forward only paths below the prefix.
            let [metrics_path, reload_path] = ALIASED_PATHS;
            let prefixed = prefixed
                .route(metrics_path, get(metrics::exposition))
                .route(reload_path, get(reload).post(reload));
            unprefixed.nest(base, prefixed).route(&format!("{base}/"), ui::page_handler(base))
        }
    };
    router
        .fallback(not_found)
        .layer(axum::middleware::from_fn(request_tracing::trace_request))
        .with_state(api)
}

/// Responds with 200 if the configuration is running, its dependencies are loaded, and this node participates
/// in its cluster, if any.
async fn ready(State(api): State<Api>) -> Response {
    if let Some(reason) = not_ready_reason(&api) {
        return (StatusCode::SERVICE_UNAVAILABLE, format!("Collector is not ready: {reason}.\n"))
            .into_response();
    }
    let _ = api.phase.state.compare_exchange(
        Phase::READY,
        Phase::REPORTED_READY,
        Ordering::Relaxed,
        Ordering::Relaxed,
    );
    "Collector is ready.\n".into_response()
}

/// Returns why this node is not ready, if it is not.
fn not_ready_reason(api: &Api) -> Option<String> {
    let not_admitting = api.cluster.as_ref().filter(|cluster| !cluster.is_admitting());
    match (api.phase.state.load(Ordering::Relaxed), not_admitting) {
        (Phase::READY | Phase::REPORTED_READY, Some(cluster)) => {
            let waiting = api.phase.waiting_reason.lock().clone();
            let reason = waiting.or_else(|| cluster.problem().map(|reason| reason.message.clone()));
            Some(reason.unwrap_or_else(|| "it has not joined its cluster yet".to_owned()))
        }
        (Phase::READY, None) => {
            let (id, health) = api.controller.readiness_blocker()?;
            Some(format!("{id} is not running yet: {}", health.message))
        }
        // Once ready, a dependency added by a reload affects only health. All nodes get the same file, and
        // push clients need some of them to stay ready.
        (Phase::REPORTED_READY, None) => None,
        (Phase::LEAVING, _) => Some("it is shutting down".to_owned()),
        _ => Some("the configuration is not loaded yet".to_owned()),
    }
}

/// 200, or 500 with the names of the unhealthy components.
async fn healthy(State(api): State<Api>) -> Response {
    let unhealthy = api.controller.unhealthy();
    if unhealthy.is_empty() {
        return "All collector components are healthy.\n".into_response();
    }
    (StatusCode::INTERNAL_SERVER_ERROR, format!("unhealthy components: {}\n", unhealthy.join(", ")))
        .into_response()
}

/// Reloads the configuration. Responds with 200, or with 400 and the errors, in which case the old
/// configuration keeps running. Cross-origin browser requests are rejected.
async fn reload(
    State(api): State<Api>,
    caller: Caller,
    OriginalUri(uri): OriginalUri,
    headers: HeaderMap,
) -> Response {
    if let Err(denial) = caller.require(Right::Reload, &api.controller) {
        return denial.into_response();
    }
    let reloader = api.reloader.clone();
    let response =
        run_on_data_runtime(&api.data_runtime, async move { reloader.reload("/-/reload").await }).await;
    match response {
        // The UI's reload button sends this query.
        Some(outcome) if uri.query() == Some("back") => {
            ui::reload::response(&api, caller, &uri, &headers, &outcome)
        }
        Some(Ok(report)) => {
            // For example, an unset variable makes a component keep its old arguments.
            let warnings = report.warnings.diagnostics.iter().map(|warning| format!("warning: {warning}\n"));
            let response: String = std::iter::once("config reloaded\n".to_owned()).chain(warnings).collect();
            response.into_response()
        }
        Some(Err(error)) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

async fn not_found() -> Response {
    (
        StatusCode::NOT_FOUND,
        "Not found. Try /metrics, /-/ready, /-/healthy, /api/v0/web/components or /api/v1/targets.\n",
    )
        .into_response()
}

/// Builds a response in the Prometheus API format, with a warning for each missing node.
fn success(data: Value, missing: Vec<MissingNode>) -> Value {
    success_with_warnings(data, missing.iter().map(peer_query::partial_warning).collect())
}

/// Like [`success`], with any `warnings` about missing data.
fn success_with_warnings(data: Value, warnings: Vec<String>) -> Value {
    // `json!` would copy the data, which may have ten thousand targets.
    let mut response = json!({ "status": "success" });
    response["data"] = data;
    if !warnings.is_empty() {
        response["warnings"] = warnings.into();
    }
    response
}

/// Builds an error response in the Prometheus API format.
fn error_response(status: StatusCode, kind: &str, error: &str) -> Response {
    (status, Json(json!({ "status": "error", "errorType": kind, "error": error }))).into_response()
}

fn bad_request(error: &str) -> Response {
    error_response(StatusCode::BAD_REQUEST, "bad_data", error)
}

fn query_error(error: QueryError) -> Response {
    match error {
        QueryError::Invalid(error) => bad_request(&error),
        QueryError::Unavailable(error) => {
            error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &error)
        }
    }
}

/// Responds with the result of `work` (see [`run_on_data_runtime`]), or with 500 if it panicked.
fn respond_on_data_runtime(
    data: &tokio::runtime::Handle,
    work: impl Future<Output = Response> + Send + 'static,
) -> BoxFuture<'_, Response> {
    // All routes share this function, instead of each having an instance.
    fn respond<'a>(
        data: &'a tokio::runtime::Handle,
        work: BoxFuture<'static, Response>,
    ) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            match run_on_data_runtime(data, work).await {
                Some(response) => response_memory::charge(memory::budget(), response).await,
                None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
            }
        })
    }

    respond(data, Box::pin(work))
}
