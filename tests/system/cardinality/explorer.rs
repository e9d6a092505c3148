//! Each node of a real cluster reports the series of all nodes, and prints rules that load.

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use harness::{Collector, TIMEOUT, collector_binary, get, get_as, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use serde_json::{Value, json};

const TARGETS: usize = 12;
const BODY: &str = "requests_total{path=\"/\"} 1\nrequests_total{path=\"<script>\"} 1\n";
/// The exposed series, `up` and four `scrape_*` series.
const SERIES_PER_TARGET: usize = 7;

/// Starts a server for all targets, and returns a configuration that scrapes them.
async fn start_targets() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = Router::new().fallback(|| async { ([(CONTENT_TYPE, "text/plain; version=0.0.4")], BODY) });
    tokio::spawn(async move { axum::serve(listener, router).await });
    let target = |n: usize| {
        format!("{{__address__ = \"{address}\", __metrics_path__ = \"/{n}\", instance = \"t{n}\"}}")
    };
    format!(
        "prometheus.scrape \"web\" {{\n\ttargets = [{}]\n\tforward_to = []\n\tscrape_interval = \"1s\"\n\
         \tscrape_timeout = \"1s\"\n\tclustering {{\n\t\tenabled = true\n\t}}\n}}\n",
        (0..TARGETS).map(target).collect::<Vec<_>>().join(", ")
    )
}

/// Runs the collector and returns its standard output.
async fn run(arguments: &[&str]) -> String {
    let output = Collector::run(arguments).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_reports_the_series_of_the_cluster() {
    let options =
        ClusterOptions { nodes: 2, ..ClusterOptions::new(collector_binary(), start_targets().await) };
    let cluster = LocalCluster::start(options).await.unwrap();
    let [first, second] = [0, 1].map(|index| cluster.node(index).unwrap());
    for node in [&first, &second] {
        wait_until("the node counts all series", TIMEOUT, || async {
            let (_, body) = get(&node.url("/api/v1/cluster/cardinality")).await;
            let data = serde_json::from_str::<Value>(&body).unwrap()["data"].take();
            data["nodes"] == 2 && data["series"] == TARGETS * SERIES_PER_TARGET
        })
        .await;
    }

    // A target that is moving between the nodes is not counted until its next scrape.
    let server = format!("--server={}", second.url("/"));
    let command = ["cardinality", server.as_str(), "--metric=requests_total", "--output=json"];
    wait_until("the command reports the saving", TIMEOUT, || async {
        let report: Value = serde_json::from_str(&run(&command).await).unwrap();
        json!([report["series"], report["aggregate"]["remainingSeries"]]) == json!([2 * TARGETS, 2])
    })
    .await;
    assert!(run(&command[..3]).await.contains("prometheus.aggregate \"default\" {"));

    let report: Value = serde_json::from_str(&run(&command).await).unwrap();
    let rule = report["drop"]["rule"].as_str().unwrap();
    let file = cluster.dir().join("rule.alloy");
    std::fs::write(&file, rule).unwrap();
    run(&["validate", file.to_str().unwrap()]).await;

    let (status, html) = get_as(&first.url("/cardinality?label=path"), "text/html").await;
    assert!(status == 200 && html.contains("&lt;script&gt;") && !html.contains("<script>"), "{html}");
    assert!(html.contains("/cardinality?label=path&amp;metric=requests_total"), "{html}");
    assert_eq!(get(&first.url("/api/v1/cluster/cardinality?limit=0")).await.0, 400);
}
