//! What a node reports about the targets and the past of other nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use harness::{TIMEOUT, collector_binary, get, get_as, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node};
use serde_json::Value;
use testkit::server::{Server, build_response};

use super::{explain, run};

const CONFIG: &str = r#"
prometheus.scrape "shared" {
	targets         = [{ __address__ = "SERVER", pod = "cart-0" }]
	forward_to      = [prometheus.remote_write.out.receiver]
	scrape_interval = "2s"
	scrape_timeout  = "2s"
	bearer_token    = "hunter2"
	metric_relabel_config {
		source_labels = ["__name__"]
		regex         = "noise"
		action        = "drop"
	}
	clustering { enabled = true }
}
prometheus.scrape "unshared" {
	targets         = [{ __address__ = "SERVER", __metrics_path__ = "/other" }]
	forward_to      = [prometheus.remote_write.out.receiver]
	scrape_interval = "2s"
	scrape_timeout  = "2s"
	clustering { enabled = false }
}
prometheus.remote_write "out" {
	external_labels = { node = "any" }
	endpoint {
		url = "http://SERVER/write"
		queue_config { batch_send_deadline = "200ms" }
	}
}
prometheus.relabel "unused" { forward_to = [] }
"#;

/// Two nodes, and one server as their targets and their receiver.
struct Rig {
    cluster: LocalCluster,
    config: String,
    write_status: Arc<AtomicU16>,
    server: Server,
}

impl Rig {
    async fn start() -> Self {
        Self::start_with(Vec::new()).await
    }

    async fn start_with(arguments: Vec<String>) -> Self {
        let write_status = Arc::new(AtomicU16::new(204));
        let status = write_status.clone();
        let server = Server::start(move |request| match request.uri().path() {
            "/write" => build_response(status.load(Ordering::Relaxed), ""),
            "/other" => build_response(200, "other 1\n"),
            _ if request.headers().contains_key("authorization") => {
                build_response(200, "orders 1\nnoise{tag=\"<b>\"} 2\n")
            }
            _ => build_response(401, ""),
        })
        .await;

        let config = CONFIG.replace("SERVER", &server.address().to_string());
        let options =
            ClusterOptions { nodes: 2, arguments, ..ClusterOptions::new(collector_binary(), config.clone()) };
        Self { cluster: LocalCluster::start(options).await.unwrap(), config, write_status, server }
    }
}

async fn data(node: &Node, path: &str) -> Value {
    serde_json::from_str::<Value>(&get(&node.url(path)).await.1).unwrap()["data"].take()
}

/// Waits until the history has an event with this text that is ongoing, or has ended.
async fn wait_for_event(node: &Node, what: &str, has_ended: bool) {
    wait_until(what, 2 * TIMEOUT, || async {
        let history = data(node, "/api/v1/cluster/history").await;
        let mut events = history["events"].as_array().unwrap().iter();
        events.any(|event| {
            event["what"].as_str().unwrap().contains(what) && event["endMs"].is_u64() == has_ended
        })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_without_a_key_cannot_fetch_a_response() {
    let rig = Rig::start().await;
    let [first, second] = [0, 1].map(|index| rig.cluster.node(index).unwrap());
    let response =
        first.url(&format!("/debug/response?node={}&pool=prometheus.scrape.shared&key=1", second.name()));

    wait_until("the owner rejects the request", TIMEOUT, || async {
        get(&response).await.1.contains("the cluster has no key")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn target_of_another_node_can_be_inspected() {
    let key_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key_file, "0123456789abcdef").unwrap();
    let rig = Rig::start_with(vec![format!("--cluster.key-file={}", key_file.path().display())]).await;
    let mut nodes = rig.cluster.nodes();
    // The comparison for duplicates comes long after the handovers to the second node.
    wait_for_event(&nodes[0], "the same series", false).await;
    explain(&nodes[0], "cart-0 noise", "Not sent: rule 1 of metric_relabel_config….alloy:8)").await;

    let target = data(&nodes[0], "/api/v1/targets?scope=cluster&q=cart-0").await["activeTargets"][0].take();
    nodes.sort_by_key(|node| target["owner"] == node.name());
    let [other, owner] = &nodes[..] else { unreachable!() };
    let key = target["key"].as_str().unwrap();

    let (_, page) = get(&other.url(&format!("/target/prometheus.scrape.shared/{key}?show=metrics"))).await;
    assert!(page.contains("Not sent  rule 1") && page.contains("Failed on this owner"), "{page}");

    let response =
        other.url(&format!("/debug/response?node={}&pool=prometheus.scrape.shared&key={key}", owner.name()));
    let (_, body) = get_as(&response, "text/html").await;
    assert!(body.ends_with("returned 200 OK\norders 1\nnoise{tag=\"<b>\"} 2\n"), "{body}");
    assert_eq!(get(&response.replace(key, "1")).await.0, 502);

    for write in rig.server.take().iter().filter(|request| request.uri().path() == "/write") {
        let body = snap::raw::Decoder::new().decompress_vec(write.body()).unwrap_or_default();
        assert!(!String::from_utf8_lossy(&body).contains("noise"));
    }

    for (node, status) in [(owner, 502), (other, 403)] {
        node.reconfigure(&format!("{}livedebugging {{ enabled = false }}\n", rig.config)).await.unwrap();
        let (actual, body) = get(&response).await;
        assert!(actual == status && body.contains("debugging is disabled"), "{actual} {body}");
    }

    owner.pause();
    let text = explain(other, "cart-0", &format!("Unconfirmed: {} owns", owner.name())).await;
    assert!(text.contains("prometheus.scrape.shared has cart-0"), "{text}");
    owner.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn history_keeps_resolved_problems_reloads_and_lost_nodes() {
    let rig = Rig::start().await;
    let [first, second] = [0, 1].map(|index| rig.cluster.node(index).unwrap());

    rig.write_status.store(503, Ordering::Relaxed);
    wait_for_event(&first, "Delivery to an endpoint is failing", false).await;
    rig.write_status.store(204, Ordering::Relaxed);
    wait_for_event(&first, "the same series", false).await;

    // A label for each node makes the series distinct.
    second.reconfigure(&rig.config.replace("\"any\"", "\"second\"")).await.unwrap();
    for what in ["was loaded", "Delivery to an endpoint is failing", "the same series"] {
        wait_for_event(&first, what, true).await;
    }

    second.kill();
    let loss = format!("Node {} was lost", second.name());
    wait_for_event(&first, &loss, true).await;

    let (_, overview) = get(&first.url("/")).await;
    assert!(overview.contains("no component forwards to prometheus.relabel.unused"), "{overview}");
    for text in [overview, run(&first, "cluster history").await.1] {
        assert!([&*loss, "is failing", "Complete since"].iter().all(|part| text.contains(part)), "{text}");
    }
}
