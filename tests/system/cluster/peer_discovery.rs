//! `--cluster.discover-peers` with real processes and a mock Kubernetes API server.

use std::path::Path;
use std::time::Duration;

use harness::membership::DEAD_TARGETS;
use harness::{Collector, sleep_secs, wait_until};
use serde_json::json;
use testkit::kubernetes::ApiServer;

const TIMEOUT: Duration = Duration::from_secs(30);
const SELECTOR: &str = "app in (collector, hunter2)";

/// Starts an API server with one pod for a port. Listing pods is initially forbidden.
async fn api(port: &str) -> ApiServer {
    let server = ApiServer::start().await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "first", "namespace": "monitoring", "labels": { "app": "collector" },
            "annotations": { "consul.hashicorp.com/auto-join-port": port },
        },
        "status": { "phase": "Running", "podIP": "127.0.0.1" },
    }));
    server.allow("hunter2", "monitoring", "me");
    server
}

fn grant_pod_list(server: &ApiServer) {
    server.apply(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": { "name": "peers", "namespace": "monitoring" },
        "rules": [{ "apiGroups": [""], "resources": ["pods"], "verbs": ["list"] }],
    }));
    server.apply(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": { "name": "peers", "namespace": "monitoring" },
        "subjects": [{ "kind": "ServiceAccount", "name": "me" }], "roleRef": { "kind": "Role", "name": "peers" },
    }));
}

fn discover_peers_flags(dir: &Path, api: &str) -> Vec<String> {
    let kubeconfig = dir.join("kubeconfig");
    let text = format!(
        "current-context: c\ncontexts:\n- {{name: c, context: {{cluster: k, user: u}}}}\nclusters:\n- {{name: k, cluster: {{server: '{api}'}}}}\n\
         users:\n- {{name: u, user: {{token: hunter2}}}}\n"
    );
    std::fs::write(&kubeconfig, text).unwrap();
    let pairs = format!(
        "provider=k8s namespace=monitoring label_selector=\"{SELECTOR}\" kubeconfig=\"{}\"",
        kubeconfig.display()
    );
    vec![format!("--cluster.discover-peers={pairs}")]
}

#[tokio::test(flavor = "multi_thread")]
async fn node_joins_peers_once_listing_pods_is_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let first = Collector::with(DEAD_TARGETS).node("first", None).start().await;
    let api = api(&first.port().to_string()).await;
    let second = Collector::with(DEAD_TARGETS)
        .flags(discover_peers_flags(dir.path(), &api.url()))
        .node("second", None)
        .spawn();
    wait_until("the node reports why it is not ready", TIMEOUT, || async {
        let (status, text) = second.ready().await;
        status == 503
            && ["step discovery", "403", "cannot list", "verbs: [\"list\"]"]
                .iter()
                .all(|part| text.contains(part))
    })
    .await;
    // Wait longer than a node would after a successful discovery with no peers.
    sleep_secs(6).await;
    assert_eq!(second.ready().await.0, 503);
    assert!(second.metric("collector_cluster_join_failures_total|step=\"discovery\"").await >= 1.0);
    grant_pod_list(&api);
    second.wait_until_ready().await;
    let (_, peers) = second.get("/api/v0/web/peers").await;
    assert_eq!(peers.matches("\"participant\"").count(), 2, "{peers}");
    let log = second.log();
    assert!(log.contains("--cluster.discover-peers (k8s)") && !log.contains("hunter2"), "{log}");
}
