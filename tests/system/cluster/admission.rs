//! A node that joins a working cluster is not ready, and takes no targets, until it has discovered them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness::membership::DEAD_TARGETS;
use harness::{Collector, TIMEOUT, free_port, wait_until};
use testkit::kubernetes::{ApiError, ApiServer};
use testkit::server::{Server, build_response};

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

/// Waits until the node reports the denied component, and checks that it is only a viewer.
async fn wait_until_unready(node: &Collector, component: &str) {
    wait_until("the node reports its discovery", TIMEOUT, || async {
        let (status, body) = node.ready().await;
        assert_ne!(status, 200, "the node is ready without targets");
        let log = node.log();
        body.contains(component) && body.contains("403") && log.contains("accepts no targets until")
    })
    .await;
    let (_, peers) = node.get("/api/v0/web/peers").await;
    assert_eq!(peers.matches("\"viewer\"").count(), 1, "{peers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_is_ready_once_discovery_in_module_has_a_result() {
    let ((working, _), (broken, denied)) = (discovery_server(false).await, discovery_server(true).await);
    let first = Collector::with(MODULES).env("SOURCE", working.url("/")).node("first", None).spawn();
    wait_until("the first node has its target", TIMEOUT, || async {
        first.ready().await.0 == 200 && first.metric("prometheus_scrape_targets_gauge").await == 1.0
    })
    .await;
    let second = Collector::with(MODULES).env("SOURCE", broken.url("/")).node("second", Some(&first)).spawn();
    wait_until_unready(&second, "found.a/discovery.http.inventory").await;

    let environment = [("SOURCE", broken.url("/")), ("CLUSTERED", "no".to_owned())];
    let _third = Collector::with(MODULES).envs(environment).node("third", Some(&first)).start().await;

    let environment = [("SOURCE", broken.url("/")), ("COLLECTOR_CLUSTER_DISCOVERY_TIMEOUT", "1s".to_owned())];
    let _fourth = Collector::with(MODULES).envs(environment).node("fourth", Some(&first)).start().await;

    denied.store(false, Ordering::Relaxed);
    second.wait_until_ready().await;
    let (_, targets) = second.get("/api/v1/targets?scope=cluster").await;
    assert!(targets.contains("127.0.0.1:1"), "{targets}");
}

#[tokio::test(flavor = "multi_thread")]
async fn discovery_failing_on_every_node_does_not_block_readiness() {
    let (broken, _) = discovery_server(true).await;
    let first = Collector::with(MODULES).env("SOURCE", broken.url("/")).node("first", None).start().await;
    let _second =
        Collector::with(MODULES).env("SOURCE", broken.url("/")).node("second", Some(&first)).start().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kubernetes_watching_components_delay_readiness() {
    for component in ["prometheus.operator.podmonitors", "loki.source.podlogs"] {
        let first = Collector::with(DEAD_TARGETS).node("first", None).start().await;
        let config = format!(
            "{component} \"all\" {{\nforward_to = []\nclient {{ api_server = sys.env(\"SOURCE\") }}\n\
             clustering {{ enabled = true }}\n}}\n"
        );
        let broken = ApiServer::start().await;
        broken.faults(|faults| {
            faults.error_for_path = Some((String::new(), ApiError::new(403, "Forbidden", "no")))
        });
        let second =
            Collector::with(&config).env("SOURCE", broken.url()).node("second", Some(&first)).spawn();
        wait_until_unready(&second, component).await;
        let working = ApiServer::start().await;
        let _third =
            Collector::with(&config).env("SOURCE", working.url()).node("third", Some(&first)).start().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_route_to_the_syslog_server_is_not_ready() {
    let config = r#"otelcol.exporter.syslog "out" {
            endpoint = "127.0.0.1"
            port     = encoding.from_json(sys.env("PORT"))
            tls { insecure = true }
        }"#;
    let launcher = |port: u16| Collector::with(config).experimental().env("PORT", port);

    // A probe only opens and closes a connection, so any server will do.
    let (server, _) = discovery_server(false).await;
    let working = launcher(server.address().port()).node("working", None).start().await;

    let broken = launcher(free_port()).node("broken", Some(&working)).spawn();
    wait_until("the node reports the cause", TIMEOUT, async || {
        let (status, body) = broken.ready().await;
        assert_ne!(status, 200);
        body.contains("otelcol.exporter.syslog.out cannot deliver")
    })
    .await;
}
