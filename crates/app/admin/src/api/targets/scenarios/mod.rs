//! Tests the target list of a cluster whose nodes have more than a page of targets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::Request;
use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use model::Labels;
use scrape::{PoolTargets, Registration, Target, TargetRegistry, TargetSource, TargetStatus};
use tokio::runtime::Handle;
use tower::ServiceExt as _;

use super::*;
use crate::testing;

const TARGETS: u64 = 600;

struct FixedPool(PoolTargets);

impl TargetSource for FixedPool {
    fn targets(&self) -> PoolTargets {
        self.0.clone()
    }

    fn counts(&self) -> (usize, usize) {
        (0, self.0.targets.len())
    }
}

/// Three targets share each key, so a page's limit falls within a key.
fn target(number: u64, owned: bool) -> Arc<Target> {
    let labels = Labels::from_iter([("__address__", format!("host-{number}:80"))]);
    let mut target = Target::new(&labels, &scrape::Config::default()).unwrap();
    target.key = number / 3;

    Arc::new(target.with_status(TargetStatus { owned, samples: 2, ..TargetStatus::default() }))
}

/// Starts `n1` with 30 targets and `n2` with 567. The last three targets have no owner.
async fn start_nodes() -> [(Api, Registration); 2] {
    let network = Network::default();
    let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
    let start = |number: u8, owned: Range<u64>| {
        let name = format!("n{number}");
        let config = Config::new(&name, SocketAddr::from(([10, 0, 0, number], 12345)));
        let config = config.joining(["10.0.0.1:12345"]).unwrap();
        let metrics = prometheus::Registry::new();
        let cluster =
            Cluster::start_in_memory(config, &network, clock.clone(), &metrics, &Handle::current()).unwrap();
        cluster.participate();

        let targets: Arc<[_]> = (0..TARGETS).map(|number| target(number, owned.contains(&number))).collect();
        let known = targets.iter().cloned().collect();
        let pool =
            PoolTargets { pool: "p".to_owned(), is_shared: true, known, targets, ..PoolTargets::default() };
        let registry = TargetRegistry::default();
        let registration = registry.register("p", Arc::new(FixedPool(pool)));

        let mut api = testing::api(&name, Path::new("/nowhere"), registry);
        api.state.cluster = Some(cluster.clone());
        crate::register_peer_handlers(&api, &cluster);
        (api, registration)
    };

    let nodes = [start(1, 0..30), start(2, 30..TARGETS - 3)];
    tokio::time::sleep(Duration::from_secs(20)).await;

    // Virtual time does not advance while a blocking thread writes a response.
    tokio::time::resume();
    nodes
}

async fn get(api: &Api, path: &str) -> Value {
    let request = Request::get(path).body(Body::empty()).unwrap();
    let response = crate::routes(api.clone(), "", crate::Pprof::Disabled).oneshot(request).await.unwrap();

    serde_json::from_slice(&axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
}

/// Counts the targets of each owner, and checks that none is repeated.
fn shares(response: &Value) -> Vec<(&str, usize)> {
    let mut urls = BTreeSet::new();
    let mut shares = BTreeMap::new();

    for target in response["data"]["activeTargets"].as_array().unwrap() {
        assert!(urls.insert(target["scrapeUrl"].as_str()), "{target}");
        *shares.entry(target["owner"].as_str().unwrap()).or_default() += 1;
    }
    shares.into_iter().collect()
}

#[tokio::test(start_paused = true)]
async fn pages_yield_each_target_once() {
    let [(api, _), _] = &start_nodes().await;

    for is_brief in [false, true] {
        let response = get(api, &format!("/api/v1/targets?scope=cluster&brief={is_brief}")).await;

        assert_eq!(shares(&response), [("", 3), ("n1", 30), ("n2", 567)]);
        assert_eq!(response["data"]["activeTargets"][500]["discoveredLabels"].is_null(), is_brief);
    }

    assert_eq!(shares(&get(api, "/api/v1/targets").await), [("n1", 30)]);
    assert_eq!(shares(&get(api, "/api/v1/targets?scope=cluster&owner=n2").await), [("n2", 567)]);
    assert!(shares(&get(api, "/api/v1/targets?scope=cluster&scrapePool=other").await).is_empty());
}

#[tokio::test(start_paused = true)]
async fn targets_of_a_failing_node_are_not_listed_as_unowned() {
    let [(api, _), (peer, _)] = &start_nodes().await;

    for page in [Err("failed".into()), Ok(Bytes::from_static(b"not JSON"))] {
        peer.cluster
            .as_ref()
            .unwrap()
            .calls()
            .serve(&pages::FetchPage, move |_| std::future::ready(page.clone()));

        let response = get(api, "/api/v1/targets?scope=cluster").await;

        assert_eq!(shares(&response), [("n1", 30)]);
        let warning = response["warnings"][0].as_str().unwrap();
        assert!(warning.starts_with("partial response: n2 did not report its targets: "), "{warning}");
    }
}

#[tokio::test(start_paused = true)]
async fn every_query_of_all_nodes_gets_a_response_from_the_peer() {
    let [(api, _), _] = &start_nodes().await;

    for path in [
        "cluster/overview",
        "cluster/delivery",
        "cluster/dead-letters",
        "cluster/history",
        "cluster/log-sources",
        "cluster/moves",
        "cluster/cardinality",
        "cluster/explain?target=host-1:80",
        "config?node=n2",
    ] {
        let response = get(api, &format!("/api/v1/{path}")).await;
        assert!(response["status"] == "success" && response["warnings"].is_null(), "{path}: {response}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_statistics_agree_with_the_list() {
    let [(api, _), _] = &start_nodes().await;

    let response = get(api, "/api/v1/cluster/nodes").await;

    assert_eq!(response["data"]["unowned"], 3);
    assert_eq!(response["data"]["nodes"]["n2"]["samples"], 2 * 567);
}
