//! `--cluster.discover-peers` with real processes and a mock Kubernetes API server.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use testkit::kubernetes::ApiServer;

use crate::support::node::{counter, ready, start_node};
use crate::support::wait_until;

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
    let (first, address) = start_node(dir.path(), "first", None, &[]);
    first.wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    let api = api(address.rsplit_once(':').unwrap().1).await;
    let (second, other) =
        start_node(dir.path(), "second", None, &discover_peers_flags(dir.path(), &api.url()));
    wait_until("the node reports why it is not ready", TIMEOUT, || async {
        let (status, text) = ready(&other).await;
        status == 503
            && ["step discovery", "403", "cannot list", "verbs: [\"list\"]"]
                .iter()
                .all(|part| text.contains(part))
    })
    .await;
    // Wait longer than a node would after a successful discovery with no peers.
    crate::support::sleep_secs(6).await;
    assert_eq!(ready(&other).await.0, 503);
    assert!(counter(&other, "collector_cluster_join_failures_total|step=\"discovery\"").await >= 1.0);
    grant_pod_list(&api);
    second.wait_until_ready(&format!("http://{other}/-/ready"), TIMEOUT).await.unwrap();
    let (_, peers) = crate::support::get(&format!("http://{other}/api/v0/web/peers")).await;
    assert_eq!(peers.matches("\"participant\"").count(), 2, "{peers}");
    let log = std::fs::read_to_string(second.log()).unwrap();
    assert!(log.contains("--cluster.discover-peers (k8s)") && !log.contains("hunter2"), "{log}");
}
