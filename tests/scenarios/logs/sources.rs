//! Pushed log lines arrive exactly once despite a receiver outage and a collector restart. A second collector
//! process acts as the receiver.

use std::collections::BTreeSet;

use harness::telemetry::api_source_config;
use harness::{Collector, TIMEOUT, free_port, get, wait_until};

/// Pushes the lines `from..to` and returns whether they were accepted.
async fn push(port: u16, from: usize, to: usize) -> bool {
    let values: Vec<String> = (from..to).map(|n| format!("[\"{n}\", \"line {n}.\"]")).collect();
    let body = format!(r#"{{"streams": [{{"stream": {{"app": "a"}}, "values": [{}]}}]}}"#, values.join(","));
    let request = http::Request::post(format!("http://127.0.0.1:{port}/loki/api/v1/push"));
    let request = request.header("content-type", "application/json").body(bytes::Bytes::from(body).into());
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    client.send(request.unwrap()).await.is_ok_and(|response| response.status() == 204)
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_survive_receiver_outage_and_restart() {
    let [push_port, receiver_port] = [free_port(), free_port()];
    let write = format!(
        "loki.write \"out\" {{\nendpoint {{\nurl = \"http://127.0.0.1:{receiver_port}/loki/api/v1/push\"\n\
         max_backoff_period = \"1s\"\n}}\n}}\n"
    );
    let gateway = api_source_config(push_port, "loki.write.out.receiver") + &write;
    let sender = Collector::with(&gateway).experimental().spawn();
    wait_until("lines are accepted", TIMEOUT, || push(push_port, 0, 50)).await;
    // Components listen before the API is open.
    sender.wait_until_ready().await;
    let metrics = sender.get("/metrics").await.1;
    assert!(metrics.contains("loki_source_api_entries_written"), "{metrics}");
    sender.stop().await;
    sender.launch();
    wait_until("lines are accepted after the restart", TIMEOUT, || push(push_port, 50, 100)).await;
    let sink = api_source_config(receiver_port, "loki.echo.log.receiver") + "loki.echo \"log\" { }\n";
    let receiver = Collector::with(&sink).experimental().spawn();
    let received_lines = || -> Vec<usize> {
        let log = receiver.log();
        let numbers = log.split("entry=\"line ").skip(1);
        numbers.filter_map(|rest| rest.split('.').next()?.parse().ok()).collect()
    };
    wait_until("all lines arrive", TIMEOUT, || async { received_lines().len() >= 100 }).await;
    let all = received_lines();
    assert_eq!((all.len(), all.iter().collect::<BTreeSet<_>>().len()), (100, 100), "each line arrives once");
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn log_sources_are_listed_with_failures_first() {
    let dir = tempfile::tempdir().unwrap();
    let logs = dir.path().join("logs");
    std::fs::create_dir_all(logs.join("directory")).unwrap();
    // The last line is incomplete, so its four bytes stay unread.
    std::fs::write(logs.join("app.log"), "line\nrest").unwrap();

    let target = |name: &str| format!("{{__path__ = {:?}, job = \"shop\"}}", logs.join(name));
    let targets = ["app.log", "absent.log", "directory"].map(target).join(", ");
    let configuration = format!(
        "loki.source.file \"app\" {{\ntargets = [{targets}]\nforward_to = [loki.echo.log.receiver]\n}}\n\
         loki.echo \"log\" {{ }}\n"
    );
    let node = Collector::with(&configuration).experimental().spawn();

    let url = node.url("/api/v1/cluster/log-sources");
    let list = async |query: &str| {
        let body = get(&format!("{url}?{query}")).await.1;
        serde_json::from_str::<serde_json::Value>(&body).unwrap_or_default()["data"].clone()
    };
    wait_until("the complete line is read", TIMEOUT, || async {
        let listing = list("").await;
        listing["sources"][2]["lastReadMs"].is_i64() && listing["sources"][2]["unreadBytes"] == 4
    })
    .await;

    let all = list("").await;
    let states = [0, 1, 2].map(|index| all["sources"][index]["state"].as_str().unwrap());
    assert_eq!(states, ["failed", "missing", "reading"], "{all}");
    assert_eq!(all["sources"][0]["error"], "the path is a directory");
    assert_eq!(all["sources"][2]["labels"], "{job=\"shop\"}");

    assert_eq!(list("q=absent.log").await["total"], 1);
    assert_eq!(list("offset=1&limit=1").await["sources"], serde_json::json!([all["sources"][1]]));

    let page = node.get("/logs").await.1;
    assert!(page.contains("1 of 3 log sources failed") && page.contains("app.log"), "{page}");
}
