//! A node that joins a working cluster is not ready, and takes no targets, until it has discovered them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use process_kit::process::Process;
use testkit::kubernetes::{ApiError, ApiServer};
use testkit::server::{Server, build_response};

use crate::support::node::{counter, ready, start_node, start_node_in_dir};
use crate::support::{TIMEOUT, get, wait_until};

/// Discovery and relabeling in one module, and a clustered scrape in another.
const MODULES: &str = r#"
declare "found" {
    discovery.http "inventory" {
        url              = sys.env("SOURCE")
        refresh_interval = "1s"
    }
    discovery.relabel "all" { targets = discovery.http.inventory.targets }
    export "targets" { value = discovery.relabel.all.output }
}
declare "scraped" {
    argument "targets" { }
    prometheus.scrape "all" {
        targets    = argument.targets.value
        forward_to = []
        clustering { enabled = sys.env("CLUSTERED") != "no" }
    }
}
found "a" { }
scraped "b" { targets = found.a.targets }
"#;

/// An HTTP discovery endpoint with one target. It responds with 403 while the flag is set.
async fn discovery_server(is_denied: bool) -> (Server, Arc<AtomicBool>) {
    let denied = Arc::new(AtomicBool::new(is_denied));
    let flag = denied.clone();
    let server = Server::start(move |_| {
        let status = if flag.load(Ordering::Relaxed) { 403 } else { 200 };
        let mut response = build_response(status, r#"[{"targets": ["127.0.0.1:1"]}]"#);
        response.headers_mut().insert("content-type", "application/json".parse().unwrap());
        response
    });
    (server.await, denied)
}

fn config_dir(config: &str) -> tempfile::TempDir {
    let config_dir = tempfile::tempdir().unwrap();
    std::fs::write(config_dir.path().join("config.alloy"), config).unwrap();
    config_dir
}

fn start(config_dir: &Path, name: &str, peer: Option<&str>, source: String) -> (Process, String) {
    start_node_in_dir(config_dir, name, peer, &[], &[("SOURCE", source)])
}

async fn wait_until_ready(address: &str) {
    wait_until("the node is ready", TIMEOUT, || async { ready(address).await.0 == 200 }).await;
}

/// Waits until the node reports the denied component, and checks that it is only a viewer.
async fn wait_until_unready(process: &Process, address: &str, component: &str) {
    wait_until("the node reports its discovery", TIMEOUT, || async {
        let (status, body) = ready(address).await;
        assert_ne!(status, 200, "the node is ready without targets");
        let log = std::fs::read_to_string(process.log()).unwrap();
        body.contains(component) && body.contains("403") && log.contains("accepts no targets until")
    })
    .await;
    let (_, peers) = get(&format!("http://{address}/api/v0/web/peers")).await;
    assert_eq!(peers.matches("\"viewer\"").count(), 1, "{peers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_is_ready_once_discovery_in_module_has_a_result() {
    let config_dir = config_dir(MODULES);
    let ((working, _), (broken, denied)) = (discovery_server(false).await, discovery_server(true).await);
    let (_first, seed) = start(config_dir.path(), "first", None, working.url("/"));
    wait_until("the first node has its target", TIMEOUT, || async {
        ready(&seed).await.0 == 200 && counter(&seed, "prometheus_scrape_targets_gauge|").await == 1.0
    })
    .await;
    let (second, address) = start(config_dir.path(), "second", Some(&seed), broken.url("/"));
    wait_until_unready(&second, &address, "found.a/discovery.http.inventory").await;

    let environment = [("SOURCE", broken.url("/")), ("CLUSTERED", "no".to_owned())];
    let (_third, unclustered) = start_node_in_dir(config_dir.path(), "third", Some(&seed), &[], &environment);
    wait_until_ready(&unclustered).await;

    let environment = [("SOURCE", broken.url("/")), ("COLLECTOR_CLUSTER_DISCOVERY_TIMEOUT", "1s".to_owned())];
    let (_fourth, limited) = start_node_in_dir(config_dir.path(), "fourth", Some(&seed), &[], &environment);
    wait_until_ready(&limited).await;

    denied.store(false, Ordering::Relaxed);
    wait_until_ready(&address).await;
    let (_, targets) = get(&format!("http://{address}/api/v1/targets?scope=cluster")).await;
    assert!(targets.contains("127.0.0.1:1"), "{targets}");
}

#[tokio::test(flavor = "multi_thread")]
async fn discovery_failing_on_every_node_does_not_block_readiness() {
    let config_dir = config_dir(MODULES);
    let (broken, _) = discovery_server(true).await;
    let (_first, seed) = start(config_dir.path(), "first", None, broken.url("/"));
    wait_until_ready(&seed).await;
    let (_second, address) = start(config_dir.path(), "second", Some(&seed), broken.url("/"));
    wait_until_ready(&address).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kubernetes_watching_components_delay_readiness() {
    for component in ["prometheus.operator.podmonitors", "loki.source.podlogs"] {
        let other = tempfile::tempdir().unwrap();
        let (_first, seed) = start_node(other.path(), "first", None, &[]);
        wait_until_ready(&seed).await;
        let config_dir = config_dir(&format!(
            "{component} \"all\" {{\nforward_to = []\nclient {{ api_server = sys.env(\"SOURCE\") }}\n\
             clustering {{ enabled = true }}\n}}\n"
        ));
        let broken = ApiServer::start().await;
        broken.faults(|faults| {
            faults.error_for_path = Some((String::new(), ApiError::new(403, "Forbidden", "no")))
        });
        let (second, address) = start(config_dir.path(), "second", Some(&seed), broken.url());
        wait_until_unready(&second, &address, component).await;
        let working = ApiServer::start().await;
        let (_third, address) = start(config_dir.path(), "third", Some(&seed), working.url());
        wait_until_ready(&address).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_route_to_the_syslog_server_is_not_ready() {
    let dir = config_dir(
        r#"otelcol.exporter.syslog "out" {
            endpoint = "127.0.0.1"
            port     = encoding.from_json(sys.env("PORT"))
            tls { insecure = true }
        }"#,
    );
    let start = |name: &str, peer: Option<&str>, port: u16| {
        let flags = ["--stability.level=experimental".to_owned()];
        start_node_in_dir(dir.path(), name, peer, &flags, &[("PORT", port.to_string())])
    };

    // A probe only opens and closes a connection, so any server will do.
    let (server, _) = discovery_server(false).await;
    let (_working, seed) = start("working", None, server.address().port());
    wait_until_ready(&seed).await;

    let (_broken, address) = start("broken", Some(&seed), crate::support::free_port());
    wait_until("the node reports the cause", TIMEOUT, async || {
        let (status, body) = ready(&address).await;
        assert_ne!(status, 200);
        body.contains("otelcol.exporter.syslog.out cannot deliver")
    })
    .await;
}
