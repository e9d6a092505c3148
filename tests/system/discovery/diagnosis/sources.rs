//! `collector explain` for series that other targets report, that applications push, or that exporters lack.

use bytes::Bytes;
use harness::{TIMEOUT, collector_binary, free_port, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use serde_json::json;
use testkit::server::{Server, build_response};

use super::explain;

const WRITER: &str = r#"
prometheus.remote_write "out" {
	endpoint {
		url = "http://SERVER/write"
		queue_config { batch_send_deadline = "200ms" }
	}
}
"#;

const KUBELET_PAGE: &str = "container_memory_bytes{namespace=\"shop\",pod=\"cart-0\"} 1\n\
                            container_noise{namespace=\"shop\",pod=\"cart-0\"} 1\n";

fn scrape(name: &str, targets: &str, settings: &str) -> String {
    format!(
        r#"
prometheus.scrape "{name}" {{
	targets         = {targets}
	forward_to      = [prometheus.remote_write.out.receiver]
	scrape_interval = "2s"
	scrape_timeout  = "2s"
	clustering {{ enabled = true }}
	{settings}
}}
"#
    )
}

fn target(path: &str, labels: &str) -> String {
    format!(r#"{{ __address__ = "SERVER", __metrics_path__ = "{path}", {labels} }}"#)
}

async fn start(nodes: usize, config: &str) -> (LocalCluster, Server) {
    let stuck = format!("stuck_value 1 {}\n", jiff::Timestamp::now().as_millisecond() - 20 * 60_000);
    let server = Server::start(move |request| match request.uri().path() {
        "/write" => build_response(204, ""),
        "/cadvisor" => build_response(200, KUBELET_PAGE),
        "/stuck" => build_response(200, stuck.clone()),
        "/mysql" => build_response(200, "mysql_up 0\n"),
        "/web/77" => build_response(500, ""),
        _ => build_response(200, "orders_total 1\n"),
    })
    .await;

    let config = format!("{config}{WRITER}").replace("SERVER", &server.address().to_string());
    let options = ClusterOptions { nodes, ..ClusterOptions::new(collector_binary(), config) };
    (LocalCluster::start(options).await.unwrap(), server)
}

#[tokio::test(flavor = "multi_thread")]
async fn series_of_other_targets_and_failing_targets_are_found_on_any_node() {
    let web =
        (0..100).map(|n| target(&format!("/web/{n}"), &format!(r#"namespace = "web", pod = "web-{n}""#)));
    let drop_noise =
        "metric_relabel_config {\nsource_labels = [\"__name__\"]\nregex = \".*noise\"\naction = \"drop\"\n}";
    let config = [
        scrape("web", &format!("[{}]", Vec::from_iter(web).join(", ")), ""),
        scrape("kubelet", &format!("[{}]", target("/cadvisor", r#"node = "worker-1""#)), drop_noise),
        scrape("stuck", &format!("[{}]", target("/stuck", r#"pod = "stuck-0""#)), ""),
        scrape("mysql", &format!("[{}]", target("/mysql", r#"pod = "mysql-0""#)), ""),
    ];
    let (cluster, _server) = start(2, &config.concat()).await;

    for node in cluster.nodes() {
        for (query, expected) in [
            ("shop/cart-0 container_memory_bytes", "Sent: 1 series of container_memory_bytes"),
            ("shop container_memory_bytes", "Sent: 1 series"),
            ("container_memory_bytes", "Sent: 1 series"),
            ("shop/cart-0 container_noise", "Not sent: rule 1 of metric_relabel_config"),
            ("container_noise", "Not sent: rule 1 of metric_relabel_config"),
            ("namespace=web orders_total", "Partly sent…web-77"),
            ("orders_total", "Partly sent…web-77"),
            ("stuck-0 stuck_value", "Sent…min old…honor_timestamps"),
            ("mysql-0 mysql_global_status_uptime", "Not sent…mysql_up 0"),
            ("mysql-0", "Partly sent…mysql_up 0"),
            ("absent_total", "Not found"),
        ] {
            explain(&node, query, expected).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn error_of_an_embedded_exporter_is_in_the_first_line() {
    let exporter =
        format!("prometheus.exporter.redis \"cache\" {{ redis_addr = \"127.0.0.1:{}\" }}", free_port());
    let (cluster, _server) =
        start(1, &(exporter + &scrape("redis", "prometheus.exporter.redis.cache.targets", ""))).await;
    let node = cluster.node(0).unwrap();

    explain(&node, "prometheus.exporter.redis.cache", "Partly sent…refused").await;
    explain(&node, "prometheus.scrape.redis redis_connected_clients", "Not sent…refused").await;
    explain(&node, "redis_connected_clients", "Not sent…refused").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_metric_is_unconfirmed_until_it_is_observed() {
    let port = free_port();
    let config = format!(
        r#"
otelcol.receiver.otlp "in" {{
	http {{ endpoint = "127.0.0.1:{port}" }}
	output {{ metrics = [otelcol.exporter.prometheus.convert.input] }}
}}
otelcol.exporter.prometheus "convert" {{
	forward_to = [prometheus.remote_write.out.receiver]
}}
{}"#,
        scrape("pods", &format!("[{}]", target("/metrics", r#"pod = "cart-0""#)), "")
    );
    let (cluster, _server) = start(1, &config).await;
    let node = cluster.node(0).unwrap();

    wait_until("the first push is accepted", TIMEOUT, || push(port)).await;
    explain(&node, "cart-0 sessions", "Unconfirmed…pushed metrics").await;

    // The pod is named only in `target_info`, which is repeated every 30 s.
    let pushes = tokio::spawn(async move {
        loop {
            push(port).await;
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        }
    });
    explain(&node, "sessions", "Sent: 1 series of sessions from pushes").await;
    explain(&node, "cart-0 sessions", "Sent: 1 series of sessions from pushes").await;
    pushes.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_from_before_a_reload_do_not_count_as_sent() {
    let port = free_port();
    let config = |dropped: &str| {
        format!(
            r#"
otelcol.receiver.otlp "in" {{
	http {{ endpoint = "127.0.0.1:{port}" }}
	output {{ metrics = [otelcol.processor.filter.noise.input] }}
}}
otelcol.processor.filter "noise" {{
	metrics {{ metric = [`name == "{dropped}"`] }}
	output {{ metrics = [otelcol.exporter.prometheus.convert.input] }}
}}
otelcol.exporter.prometheus "convert" {{
	forward_to = [prometheus.remote_write.out.receiver]
}}"#
        )
    };
    let (cluster, server) = start(1, &config("other")).await;
    let node = cluster.node(0).unwrap();

    let pushes = tokio::spawn(async move {
        loop {
            push(port).await;
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        }
    });
    explain(&node, "sessions", "Sent: 1 series of sessions from pushes").await;

    let writer = WRITER.replace("SERVER", &server.address().to_string());
    node.reconfigure(&(config("sessions") + &writer)).await.unwrap();

    let text = explain(&node, "sessions", "dropped in otelcol.processor.filter.noise").await;
    assert!(text.starts_with("Unconfirmed"), "{text}");
    pushes.abort();
}

/// Pushes a gauge of the pod `cart-0` with OTLP, and returns whether it was accepted.
async fn push(port: u16) -> bool {
    let attributes = [("service.name", "cart"), ("service.instance.id", "1"), ("k8s.pod.name", "cart-0")]
        .map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}));
    let point = json!({"asInt": 1, "timeUnixNano": jiff::Timestamp::now().as_nanosecond().to_string()});
    let metrics = json!([{"metrics": [{"name": "sessions", "gauge": {"dataPoints": [point]}}]}]);
    let body =
        json!({"resourceMetrics": [{"resource": {"attributes": attributes}, "scopeMetrics": metrics}]});

    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::post(format!("http://127.0.0.1:{port}/v1/metrics"))
        .header("content-type", "application/json")
        .body(Bytes::from(body.to_string()).into())
        .unwrap();
    client.send(request).await.is_ok_and(|response| response.status().is_success())
}
