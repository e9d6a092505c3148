//! Cluster nodes share the collection of container logs and events from the Kubernetes API. Each line arrives
//! once while nodes join and leave. The tests use real processes and a mock API server.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use loadtest::local_cluster::metric_sum;
use process_kit::process::{Process, Signal};
use serde_json::json;
use testkit::kubernetes::ApiServer;

use crate::logs::{api_source_config, start};
use crate::support::node::start_node_in_dir;
use crate::support::{TIMEOUT, free_port, get, wait_until};

const PODS: usize = 12;

fn configuration(api: &str, receiver_port: u16, clustering: &str) -> String {
    format!(
        "discovery.kubernetes \"pods\" {{\nrole = \"pod\"\napi_server = \"{api}\"\n}}\n\
         discovery.relabel \"pods\" {{\ntargets = discovery.kubernetes.pods.targets\n\
         rule {{\nsource_labels = [\"__meta_kubernetes_pod_name\"]\ntarget_label = \"pod\"\n}}\n}}\n\
         loki.source.kubernetes \"pods\" {{\ntargets = discovery.relabel.pods.output\nforward_to = [loki.write.out.receiver]\n\
         client {{\napi_server = \"{api}\"\n}}\n{clustering}\n}}\n\
         loki.source.kubernetes_events \"all\" {{\nforward_to = [loki.write.out.receiver]\n\
         client {{\napi_server = \"{api}\"\n}}\n{clustering}\n}}\n\
         loki.write \"out\" {{\nendpoint {{\nurl = \"http://127.0.0.1:{receiver_port}/loki/api/v1/push\"\n}}\n}}\n"
    )
}

/// Pods that each write lines repeatedly.
struct Pods {
    server: ApiServer,
    lines: usize,
    /// Whether the same events recur, as for a container that cannot start.
    repeats: bool,
}

impl Pods {
    async fn start() -> Self {
        let server = ApiServer::start().await;
        for pod in 0..PODS {
            server.apply(json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("p{pod}"), "namespace": "shop"},
                "spec": {"containers": [{"name": "c"}]},
                "status": {
                    "podIP": "127.0.0.1", "phase": "Running",
                    "containerStatuses": [{"name": "c", "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}],
                },
            }));
        }
        Self { server, lines: 0, repeats: true }
    }

    async fn write(&mut self, duration: Duration) {
        let deadline = Instant::now() + duration;
        while Instant::now() < deadline {
            for pod in 0..PODS {
                self.server.log("shop", &format!("p{pod}"), "c", &format!("line {pod}-{}.", self.lines));
            }
            let event = if self.repeats { self.lines % 10 } else { self.lines };
            self.server.apply(json!({
                "apiVersion": "v1", "kind": "Event", "metadata": {"name": format!("e{event}"), "namespace": "shop"},
                "involvedObject": {"kind": "Pod", "name": "p", "namespace": "shop"},
                "message": format!("line {PODS}-{}.", self.lines), "lastTimestamp": jiff::Timestamp::now().to_string(),
            }));
            self.lines += 1;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// How often each line arrived.
fn received_lines(log: &Path) -> BTreeMap<String, usize> {
    let text = std::fs::read_to_string(log).unwrap();
    let mut lines = BTreeMap::new();
    for entry in text.split("line ").skip(1) {
        *lines.entry(entry.split('.').next().unwrap().to_owned()).or_default() += 1;
    }
    lines
}

/// Waits until all lines have arrived, and returns the number of duplicates.
async fn count_duplicates(receiver: &Process, lines: usize) -> usize {
    let deadline = Instant::now() + TIMEOUT / 4;
    loop {
        let received_lines = received_lines(receiver.log());
        let all = (0..=PODS).flat_map(|pod| (0..lines).map(move |line| format!("{pod}-{line}")));
        let missing: Vec<String> = all.filter(|line| !received_lines.contains_key(line)).collect();
        if missing.is_empty() {
            return received_lines.values().filter(|times| **times > 1).count();
        }
        assert!(Instant::now() < deadline, "{} lines are missing: {missing:?}", missing.len());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_share_logs_without_loss_or_duplicates_on_join_and_leave() {
    let dir = tempfile::tempdir().unwrap();
    let receiver_port = free_port();
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let (receiver, _) = start(dir.path(), "receiver", &sink);
    let mut pods = Pods::start().await;
    std::fs::write(dir.path().join("config.alloy"), configuration(&pods.server.url(), receiver_port, ""))
        .unwrap();
    let node = |name: &str, peer: Option<&str>| start_node_in_dir(dir.path(), name, peer, &[], &[]);
    let (first, address) = node("first", None);
    first.wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    // A recurring event overwrites any earlier occurrence that has not been read yet.
    pods.write(Duration::from_millis(20)).await;
    let event = format!("{PODS}-0");
    wait_until("events are followed", TIMEOUT, || async {
        received_lines(receiver.log()).contains_key(&event)
    })
    .await;
    pods.write(Duration::from_secs(3)).await;
    let (second, other) = node("second", Some(&address));
    second.wait_until_ready(&format!("http://{other}/-/ready"), TIMEOUT).await.unwrap();
    pods.write(Duration::from_secs(10)).await;
    let (third, _) = node("third", Some(&address));
    pods.write(Duration::from_secs(8)).await;
    let (_, metrics) = get(&format!("http://{other}/metrics")).await;
    let read = metric_sum(&metrics, "collector_source_kubernetes_entries_total").unwrap();
    assert!(read > 0.0 && (read as usize) < PODS * pods.lines, "the second node read only its share: {read}");
    second.stop(TIMEOUT).await.unwrap();
    pods.write(Duration::from_secs(3)).await;
    assert_eq!(count_duplicates(&receiver, pods.lines).await, 0, "no node has crashed");
    // If an event recurs while its node is down, only the last occurrence can be recovered.
    pods.repeats = false;
    pods.write(Duration::from_secs(2)).await;
    third.signal(Signal::Kill);
    third.exited().await;
    pods.write(Duration::from_secs(3)).await;
    let duplicates = count_duplicates(&receiver, pods.lines).await;
    assert!(
        duplicates < PODS * pods.lines / 2,
        "{duplicates} of {} lines were duplicated, as if the logs were reread from the start",
        PODS * pods.lines
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_survive_replacement_of_all_nodes_during_outage() {
    let dir = tempfile::tempdir().unwrap();
    let receiver_port = free_port();
    let mut pods = Pods::start().await;
    pods.repeats = false;
    let configuration = configuration(&pods.server.url(), receiver_port, "clustering { enabled = true }");
    let configuration = configuration.replace("/push\"", "/push\"\nmax_backoff_period = \"1s\"");
    std::fs::write(dir.path().join("config.alloy"), configuration).unwrap();
    // Each node has its own storage, and none of them returns.
    let (mut old, mut address) = start_node_in_dir(dir.path(), "first", None, &[], &[]);
    wait_until_reading(&mut pods, &address).await;
    for name in ["second", "third"] {
        let (new, new_address) = start_node_in_dir(dir.path(), name, Some(&address), &[], &[]);
        wait_until_reading(&mut pods, &new_address).await;
        let (stopped, ()) = tokio::join!(old.stop(TIMEOUT), pods.write(Duration::from_secs(1)));
        stopped.unwrap();
        (old, address) = (new, new_address);
    }
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let (receiver, _) = start(dir.path(), "receiver", &sink);
    assert_eq!(count_duplicates(&receiver, pods.lines).await, 0);
}

/// Writes lines until the node at `address` has read some.
async fn wait_until_reading(pods: &mut Pods, address: &str) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        pods.write(Duration::from_millis(200)).await;
        let (_, metrics) = get(&format!("http://{address}/metrics")).await;
        if metric_sum(&metrics, "collector_source_kubernetes_entries_total").is_some_and(|read| read > 0.0) {
            return;
        }
        assert!(Instant::now() < deadline, "the node at {address} reads no lines");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn podlogs_objects_select_pods_and_labels() {
    let dir = tempfile::tempdir().unwrap();
    let pods = Pods::start().await;
    pods.server.apply(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "podlogs"},
        "spec": {
            "group": "monitoring.grafana.com", "scope": "Namespaced", "names": {"plural": "podlogs", "kind": "PodLogs"},
            "versions": [{"name": "v1alpha2"}],
        },
    }));
    pods.server.apply(
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"a": "b"}}}),
    );
    pods.server.apply(json!({
        "apiVersion": "monitoring.grafana.com/v1alpha2", "kind": "PodLogs", "metadata": {"name": "some", "namespace": "shop"},
        "spec": {
            "selector": {}, "namespaceSelector": {"matchLabels": {"a": "b"}},
            "relabelings": [
                {"sourceLabels": ["__meta_kubernetes_pod_name"], "regex": "p[12]", "action": "keep"},
                {"sourceLabels": ["__meta_kubernetes_pod_name"], "targetLabel": "pod"},
            ],
        },
    }));
    (0..3).for_each(|pod| pods.server.log("shop", &format!("p{pod}"), "c", &format!("line {pod}.")));
    let configuration = format!(
        "loki.source.podlogs \"all\" {{\nforward_to = [loki.echo.log.receiver]\nclient {{\napi_server = \"{}\"\n}}\n}}\nloki.echo \"log\" {{ }}\n",
        pods.server.url()
    );
    let (collector, _) = start(dir.path(), "collector", &configuration);
    wait_until("both pods' lines arrive", TIMEOUT, || async { received_lines(collector.log()).len() >= 2 })
        .await;
    let log = std::fs::read_to_string(collector.log()).unwrap();
    let labels = r#"labels="{instance=\"shop/p1:c\", job=\"shop/some\", pod=\"p1\"}""#;
    assert!(log.contains(labels) && !log.contains("line 0."), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_example_adds_pod_labels_to_lines() {
    let dir = tempfile::tempdir().unwrap();
    let server = ApiServer::start().await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "web-1", "namespace": "shop", "labels": {"app": "web"}},
        "spec": {"containers": [{"name": "nginx", "ports": [{"containerPort": 80}, {"containerPort": 443}]}]},
        "status": {"podIP": "127.0.0.1", "phase": "Running"},
    }));
    server.log("shop", "web-1", "nginx", "GET /health HTTP/1.1");
    server.log("shop", "web-1", "nginx", "line 1.");
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/logs/pods.alloy");
    let api = format!("api_server = \"{}\"", server.url());
    let text = std::fs::read_to_string(example).unwrap();
    let text = text.replace("role = \"pod\"", &format!("role = \"pod\"\n{api}"));
    let text = text.replace(
        "loki.process.pods.receiver]",
        &format!("loki.process.pods.receiver]\nclient {{\n{api}\n}}\n"),
    );
    let receiver_port = free_port();
    let text = text
        .replace("sys.env(\"LOKI_URL\")", &format!("\"http://127.0.0.1:{receiver_port}/loki/api/v1/push\""));
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let (receiver, _) = start(dir.path(), "receiver", &sink);
    let (_collector, _) = start(dir.path(), "collector", &text);
    wait_until("the line arrives", TIMEOUT, || async { !received_lines(receiver.log()).is_empty() }).await;
    let log = std::fs::read_to_string(receiver.log()).unwrap();
    let labels = r#"{app=\"web\", container=\"nginx\", instance=\"shop/web-1:nginx\", job=\"shop/nginx\", namespace=\"shop\", pod=\"web-1\"}"#;
    assert!(log.contains(labels) && !log.contains("/health"), "{log}");
}
