//! A standalone node with real Prometheus and discovery components, for this crate's tests.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use component::{Health, MetricsReceiver, Registration, Services};
use model::flow::Consume as _;
use model::{Batch, LayoutBuilder};
use node_state::NodeState;
use node_state::flows::Flows;
use node_state::peer_query::PEER_QUERY_TIMEOUT;
use prometheus_components::remote_write::sent::WriterRegistry;
use runtime::{Controller, Families, Source};
use scrape::TargetRegistry;
use syntax::Stability;
use tokio::runtime::Handle;
use tower::ServiceExt as _;

use crate::{Api, Metrics, Reloader};

static FAMILIES: [&[Registration]; 2] = [prometheus_components::COMPONENTS, discovery_components::COMPONENTS];

/// Creates the state of a node without a configuration and without a cluster.
pub fn api(name: &str, storage: &Path, targets: TargetRegistry) -> Api {
    api_with(&FAMILIES, name, storage, targets)
}

fn api_with(families: Families, name: &str, storage: &Path, targets: TargetRegistry) -> Api {
    let options = runtime::Options {
        families,
        services: Services::default().with(targets.clone()),
        storage: storage.to_owned(),
        stability: Stability::GenerallyAvailable,
        version: String::new(),
        cluster_name: String::new(),
        removal_deadline: Duration::from_secs(1),
        data: Handle::current(),
        on_logging: Arc::new(|_| {}),
    };
    let controller = Controller::start(options).unwrap();

    Api {
        registrations: families.iter().copied().flatten().collect(),
        reloader: Reloader::new(controller.clone(), Path::new("")),
        logging: self_telemetry::logging::Logging::uninstalled(),
        node: self_telemetry::scale::Node::new(targets.clone(), true, None, None),
        state: NodeState {
            name: name.into(),
            controller,
            cluster: None,
            peer_timeout: PEER_QUERY_TIMEOUT,
            targets,
            writers: WriterRegistry::default(),
            inspection: prometheus_components::inspection::Inspection::default(),
            flows: Flows::new(name.into()),
            data_runtime: Handle::current(),
        },
        rates: crate::Rates::default(),
        dead_ends: crate::DeadEnds::default(),
        duplicates: crate::DuplicateScrapes::default(),
        history: crate::History::default(),
        dead_letters: delivery::DeadLetterRegistry::default(),
        flags: Arc::default(),
        cardinality: crate::Cardinality::default(),
        metrics: Arc::new(Metrics::new("", "", "").unwrap()),
        phase: crate::Phase::default(),
        support_bundle_enabled: true,
    }
}

/// Returns the paths of the router, with `x` for each parameter. Only its debug output lists them.
pub fn router_paths(base: &str) -> BTreeSet<String> {
    let storage = tempfile::tempdir().unwrap();
    let api = api("node", storage.path(), TargetRegistry::default());
    let description = format!("{:?}", crate::routes(api, base, crate::Pprof::Enabled));

    let (routes, _) = description.split_once("fallback_router").unwrap();
    let patterns = routes.split('"').filter(|text| text.starts_with('/'));
    let paths: BTreeSet<String> = patterns
        .map(|pattern| pattern.split_once('{').map_or(pattern.to_owned(), |(start, _)| format!("{start}x")))
        .collect();

    assert!(paths.contains("/-/support") && paths.contains(&format!("{base}/component/x")), "{description}");
    paths
}

/// A node that runs a configuration.
pub struct TestNode {
    pub api: Api,
    _storage: tempfile::TempDir,
}

impl TestNode {
    /// Starts a node with this configuration.
    pub async fn start(config: &str) -> Self {
        Self::start_with(config, &FAMILIES).await
    }

    /// Starts a node that has only these components.
    pub async fn start_with(config: &str, families: Families) -> Self {
        let storage = tempfile::tempdir().unwrap();
        let api = api_with(families, "node", storage.path(), TargetRegistry::default());

        let node = Self { api, _storage: storage };
        node.load(config).await;
        node
    }

    /// Loads a configuration, and waits until its components have reported their health.
    pub async fn load(&self, config: &str) {
        let controller = &self.api.controller;
        if let Err(error) = controller.load(Source::text("config.alloy", config)).await {
            panic!("{}", error.render_plain());
        }

        let is_starting =
            |info: &runtime::ComponentInfo| info.health.state == component::HealthState::Unknown;
        let started = async {
            while !controller.is_converged().await || controller.components().iter().any(is_starting) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), started).await.unwrap();
    }

    /// Sends one sample of each metric to a component's receiver.
    pub fn send(&self, id: &str, metrics: &[&str]) {
        let mut layout = LayoutBuilder::default();
        for metric in metrics {
            layout.push([("__name__", *metric)].into_iter()).unwrap();
        }

        let exports = self.api.controller.exports(id).unwrap().to_object().unwrap();
        let receiver = exports.get("receiver").unwrap().downcast::<MetricsReceiver>().unwrap();
        let now = jiff::Timestamp::now().as_millisecond();
        receiver.consume(Batch::new(1, Arc::new(layout.finish()), now, vec![1.0; metrics.len()]));
    }

    /// Returns a component's health.
    pub fn health(&self, id: &str) -> Health {
        self.api.controller.components().into_iter().find(|info| info.id == id).unwrap().health
    }

    /// Sends a request to the node's routes, as the collector's own user.
    pub async fn request(&self, mut request: Request<Body>) -> (StatusCode, String) {
        request.extensions_mut().insert(crate::Caller::OWNER);
        let response =
            crate::routes(self.api.clone(), "", crate::Pprof::Disabled).oneshot(request).await.unwrap();
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    /// Returns the body of a successful response.
    pub async fn get(&self, path: &str) -> String {
        let (status, body) = self.request(Request::get(path).body(Body::empty()).unwrap()).await;
        assert_eq!(status, StatusCode::OK, "{path}: {body}");
        body
    }
}
