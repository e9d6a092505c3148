//! Runs the collector against a mock API server, with only the permissions that `collector rbac` prints.

use harness::{Collector, TIMEOUT, wait_until};
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;

/// One component for each kind of API access. The receiver's name comes from a secret.
fn configuration(api: &str) -> String {
    let client = format!("api_server = \"{api}\"\nbearer_token = \"t\"\n");
    format!(
        "discovery.kubernetes \"pods\" {{\nrole = \"pod\"\n{client}attach_metadata {{\nnamespace = true\n}}\n}}\n\
         discovery.kubernetes \"slices\" {{\nrole = \"endpointslice\"\n{client}namespaces {{\nnames = [\"shop\"]\n}}\n}}\n\
         remote.kubernetes.secret \"receiver\" {{\nnamespace = \"shop\"\nname = \"receiver\"\npoll_frequency = \"1s\"\nclient {{\n{client}}}\n}}\n\
         prometheus.scrape \"pods\" {{\ntargets = discovery.kubernetes.pods.targets\nforward_to = [prometheus.remote_write.out.receiver]\n}}\n\
         prometheus.remote_write \"out\" {{\nendpoint {{\nurl = \"http://127.0.0.1:9/\" + convert.nonsensitive(remote.kubernetes.secret.receiver.data[\"path\"])\n}}\n}}\n"
    )
}

/// Applies the output of `collector rbac`.
async fn apply_rbac(server: &ApiServer, file: &std::path::Path) {
    let mut command = Collector::command();
    command.args(["rbac", "--namespace=shop", "--service-account=me"]).arg(file);
    let output = command.output().await.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    for document in text.split("---\n") {
        server.apply(serde_saphyr::from_str::<Value>(document).unwrap());
    }
    server.allow("t", "shop", "me");
}

#[tokio::test(flavor = "multi_thread")]
async fn printed_rbac_rules_suffice_and_missing_objects_are_awaited() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.alloy");
    let server = ApiServer::start().await;
    std::fs::write(&file, configuration(&server.url())).unwrap();
    apply_rbac(&server, &file).await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "shop"},
        "spec": {"containers": [{"name": "c", "ports": [{"containerPort": 9}]}]}, "status": {"podIP": "127.0.0.1"},
    }));
    let collector = Collector::with(&configuration(&server.url())).spawn();
    wait_until("the collector waits for the secret", TIMEOUT, || async {
        let (status, text) = collector.get("/-/ready").await;
        status == 503
            && text.contains("remote.kubernetes.secret.receiver is not running yet")
            && text.contains("404")
    })
    .await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "receiver", "namespace": "shop"},
        "data": {"path": "aHVudGVyMg=="},
    }));
    collector.wait_until_ready().await;
    wait_until("the pod is scraped", TIMEOUT, || async {
        let (_, targets) = collector.get("/api/v1/targets").await;
        targets.contains("http://127.0.0.1:9/metrics")
    })
    .await;
    let (_, components) = collector.get("/api/v0/web/components").await;
    let components: Value = serde_json::from_str(&components).unwrap();
    let discoveries =
        components.as_array().unwrap().iter().filter(|component| component["name"] == "discovery.kubernetes");
    for discovery in discoveries {
        assert_eq!(discovery["health"]["state"], "healthy", "{discovery}");
    }
}

/// Returns the targets and their owners from a node's cluster-wide view.
async fn owners(collector: &Collector) -> Vec<(String, String)> {
    let (_, targets) = collector.get("/api/v1/targets?scope=cluster").await;
    let targets: Value = serde_json::from_str(&targets).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut owners: Vec<(String, String)> = targets["data"]["activeTargets"]
        .as_array()
        .unwrap()
        .iter()
        .map(|target| (text(&target["scrapeUrl"]), text(&target["owner"])))
        .collect();
    owners.sort();
    owners
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_share_service_monitor_targets() {
    const TARGETS: usize = 40;
    let server = ApiServer::start().await;
    server.apply(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "servicemonitors"},
        "spec": {
            "group": "monitoring.coreos.com", "scope": "Namespaced", "versions": [{"name": "v1"}],
            "names": {"plural": "servicemonitors", "kind": "ServiceMonitor"},
        },
    }));
    let ports: Vec<Value> = (1..=TARGETS).map(|port| json!({"name": "m", "port": port})).collect();
    server.apply(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s", "namespace": "a", "labels": {"x": "y"}}}));
    server.apply(json!({
        "apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "s", "namespace": "a"},
        "subsets": [{"addresses": [{"ip": "127.0.0.1"}], "ports": ports}],
    }));
    server.apply(json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitor", "metadata": {"name": "m", "namespace": "a"},
        "spec": {"selector": {"matchLabels": {"x": "y"}}, "endpoints": [{"port": "m", "interval": "1s"}]},
    }));
    let config = format!(
        "prometheus.operator.servicemonitors \"all\" {{\nforward_to = []\nclustering {{\nenabled = true\n}}\nclient {{\napi_server = \"{}\"\n}}\n}}",
        server.url()
    );
    let first = Collector::with(&config).node("first", None).start().await;
    let second = Collector::with(&config).node("second", Some(&first)).spawn();
    let are_shared = |owners: &[(String, String)]| {
        let mut urls: Vec<&String> = owners.iter().map(|(url, _)| url).collect();
        urls.dedup();
        let owned_by_first = owners.iter().filter(|(_, owner)| owner == "first").count();
        urls.len() == TARGETS && owners.len() == TARGETS && (1..TARGETS).contains(&owned_by_first)
    };
    wait_until("each target is owned by one of the two nodes", TIMEOUT, || async {
        are_shared(&owners(&first).await)
    })
    .await;
    second.stop().await;
    wait_until("the first node owns all targets", TIMEOUT, || async {
        let owners = owners(&first).await;
        owners.len() == TARGETS && owners.iter().all(|(_, owner)| owner == "first")
    })
    .await;
}
