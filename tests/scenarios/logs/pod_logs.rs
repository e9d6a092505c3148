//! Cluster nodes share the collection of container logs and events from the Kubernetes API. Each line arrives
//! once while nodes join and leave. The tests use real processes and a mock API server.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, repository_path, wait_until};
use loadtest::local_cluster::metric_sum;
use serde_json::json;
use testkit::kubernetes::ApiServer;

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
fn received_lines(receiver: &Collector) -> BTreeMap<String, usize> {
    let text = receiver.log();
    let mut lines = BTreeMap::new();
    for entry in text.split("line ").skip(1) {
        *lines.entry(entry.split('.').next().unwrap().to_owned()).or_default() += 1;
    }
    lines
}

/// Waits until all lines have arrived, and returns the number of duplicates.
async fn count_duplicates(receiver: &Collector, lines: usize) -> usize {
    let deadline = Instant::now() + TIMEOUT / 4;
    loop {
        let received_lines = received_lines(receiver);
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
    let receiver_port = free_port();
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let receiver = Collector::with(&sink).experimental().spawn();
    let mut pods = Pods::start().await;
    let config = configuration(&pods.server.url(), receiver_port, "");
    let node = |name: &str, peer: Option<&Collector>| Collector::with(&config).node(name, peer).spawn();
    let first = node("first", None);
    first.wait_until_ready().await;
    // A recurring event overwrites any earlier occurrence that has not been read yet.
    pods.write(Duration::from_millis(20)).await;
    let event = format!("{PODS}-0");
    wait_until("events are followed", TIMEOUT, || async { received_lines(&receiver).contains_key(&event) })
        .await;
    pods.write(Duration::from_secs(3)).await;
    let second = node("second", Some(&first));
    second.wait_until_ready().await;
    pods.write(Duration::from_secs(10)).await;
    let third = node("third", Some(&first));
    pods.write(Duration::from_secs(8)).await;
    let (_, metrics) = second.get("/metrics").await;
    let read = metric_sum(&metrics, "collector_source_kubernetes_entries_total").unwrap();
    assert!(read > 0.0 && (read as usize) < PODS * pods.lines, "the second node read only its share: {read}");
    second.stop().await;
    pods.write(Duration::from_secs(3)).await;
    assert_eq!(count_duplicates(&receiver, pods.lines).await, 0, "no node has crashed");
    // If an event recurs while its node is down, only the last occurrence can be recovered.
    pods.repeats = false;
    pods.write(Duration::from_secs(2)).await;
    third.kill().await;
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
    let receiver_port = free_port();
    let mut pods = Pods::start().await;
    pods.repeats = false;
    let configuration = configuration(&pods.server.url(), receiver_port, "clustering { enabled = true }");
    let configuration = configuration.replace("/push\"", "/push\"\nmax_backoff_period = \"1s\"");
    // Each node has its own storage, and none of them returns.
    let mut old = Collector::with(&configuration).node("first", None).spawn();
    wait_until_reading(&mut pods, &old).await;
    for name in ["second", "third"] {
        let new = Collector::with(&configuration).node(name, Some(&old)).spawn();
        wait_until_reading(&mut pods, &new).await;
        tokio::join!(old.stop(), pods.write(Duration::from_secs(1)));
        old = new;
    }
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let receiver = Collector::with(&sink).experimental().spawn();
    assert_eq!(count_duplicates(&receiver, pods.lines).await, 0);
}

/// Writes lines until the node has read some.
async fn wait_until_reading(pods: &mut Pods, node: &Collector) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        pods.write(Duration::from_millis(200)).await;
        let (_, metrics) = node.get("/metrics").await;
        if metric_sum(&metrics, "collector_source_kubernetes_entries_total").is_some_and(|read| read > 0.0) {
            return;
        }
        assert!(Instant::now() < deadline, "{} reads no lines", node.name());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn podlogs_objects_select_pods_and_labels() {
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
    let collector = Collector::with(&configuration).experimental().spawn();
    wait_until("both pods' lines arrive", TIMEOUT, || async { received_lines(&collector).len() >= 2 }).await;
    let log = collector.log();
    let labels = r#"labels="{instance=\"shop/p1:c\", job=\"shop/some\", pod=\"p1\"}""#;
    assert!(log.contains(labels) && !log.contains("line 0."), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_example_adds_pod_labels_to_lines() {
    let server = ApiServer::start().await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "web-1", "namespace": "shop", "labels": {"app": "web"}},
        "spec": {"containers": [{"name": "nginx", "ports": [{"containerPort": 80}, {"containerPort": 443}]}]},
        "status": {"podIP": "127.0.0.1", "phase": "Running"},
    }));
    server.log("shop", "web-1", "nginx", "GET /health HTTP/1.1");
    server.log("shop", "web-1", "nginx", "line 1.");
    let example = repository_path("examples/logs/pods.alloy");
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
    let receiver = Collector::with(&sink).experimental().spawn();
    let _collector = Collector::with(&text).experimental().spawn();
    wait_until("the line arrives", TIMEOUT, || async { !received_lines(&receiver).is_empty() }).await;
    let log = receiver.log();
    let labels = r#"{app=\"web\", container=\"nginx\", instance=\"shop/web-1:nginx\", job=\"shop/nginx\", namespace=\"shop\", pod=\"web-1\"}"#;
    assert!(log.contains(labels) && !log.contains("/health"), "{log}");
}
