//! The kind of a real error reaches `/api/v1/problems` and selects its advice, in each family of components.

use std::collections::BTreeMap;

use harness::{Collector, TIMEOUT, wait_until};
use serde_json::Value;
use testkit::server::{Server, build_response};
use tokio::net::TcpSocket;

/// `CLOSED` refuses connections. `SERVER` responds with the status that begins the path.
const CONFIG: &str = r#"
prometheus.exporter.apache "a"    { scrape_uri = "http://SERVER/401" }
prometheus.exporter.memcached "a" { address = "CLOSED" }
prometheus.exporter.redis "a"     { redis_addr = "CLOSED" }
prometheus.exporter.mongodb "a"   { mongodb_uri = "mongodb://CLOSED" }
prometheus.exporter.mysql "a"     { data_source_name = "user@tcp(CLOSED)/" }
prometheus.exporter.postgres "a"  { data_source_names = ["postgresql://user:password@CLOSED/db"] }

discovery.docker "a"     { host = "tcp://CLOSED" }
discovery.marathon "a"   { servers = ["http://SERVER/429"] }
discovery.kubernetes "a" {
	api_server = "http://SERVER/403"
	role       = "pod"
}
discovery.serverset "a" {
	servers = ["CLOSED"]
	paths   = ["/services"]
}

remote.vault "a" {
	server = "http://SERVER/403"
	path   = "kv/app"
	auth.token { token = "token" }
}
import.git "a" {
	repository = "http://SERVER/404/modules.git"
	path       = "module.alloy"
}

loki.source.kubernetes_events "a" {
	client { api_server = "http://CLOSED" }
	forward_to = []
}
"#;

const REFUSED: &str = "Connection refused.";
const UNAUTHORIZED: &str = "The server rejected the credentials.";
const FORBIDDEN: &str = "The credentials lack permission.";
const NOT_FOUND: &str = "The path does not exist on the server.";
const RATE_LIMITED: &str = "This tenant has reached a limit of the backend.";

/// The first sentence of each component's advice.
const EXPECTED: [(&str, &str); 13] = [
    ("prometheus.exporter.apache.a", UNAUTHORIZED),
    ("prometheus.exporter.memcached.a", REFUSED),
    ("prometheus.exporter.redis.a", REFUSED),
    ("prometheus.exporter.mongodb.a", REFUSED),
    ("prometheus.exporter.mysql.a", REFUSED),
    ("prometheus.exporter.postgres.a", REFUSED),
    ("discovery.docker.a", REFUSED),
    ("discovery.marathon.a", RATE_LIMITED),
    ("discovery.kubernetes.a", FORBIDDEN),
    ("discovery.serverset.a", REFUSED),
    ("remote.vault.a", FORBIDDEN),
    ("import.git.a", NOT_FOUND),
    ("loki.source.kubernetes_events.a", REFUSED),
];

/// Returns the advice of each component that has a problem. It is empty if the problem has none.
async fn advice_by_component(collector: &Collector) -> BTreeMap<String, String> {
    let (_, body) = collector.get("/api/v1/problems").await;
    let response: Value = serde_json::from_str(&body).unwrap_or_default();

    let mut advice = BTreeMap::new();
    for problem in response["data"]["problems"].as_array().into_iter().flatten() {
        if let Some(component) = problem["component"].as_str() {
            advice.insert(component.to_owned(), problem["advice"].as_str().unwrap_or_default().to_owned());
        }
    }
    advice
}

#[tokio::test(flavor = "multi_thread")]
async fn real_errors_get_the_advice_for_their_kind() {
    // A bound socket that does not listen refuses connections and keeps the port reserved.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();

    let server = Server::start(|request| {
        let status = request.uri().path().split('/').nth(1).and_then(|status| status.parse().ok());
        build_response(status.unwrap_or(500), "")
    })
    .await;

    let config = CONFIG
        .replace("CLOSED", &closed.local_addr().unwrap().to_string())
        .replace("SERVER", &server.address().to_string());
    let collector = Collector::with(&config).experimental().spawn();

    wait_until("every component reports its problem", TIMEOUT, || async {
        // An exporter contacts its server only when it is scraped.
        for (id, _) in EXPECTED.iter().filter(|(id, _)| id.starts_with("prometheus.exporter.")) {
            collector.get(&format!("/api/v0/component/{id}/metrics")).await;
        }

        let advice = advice_by_component(&collector).await;
        EXPECTED.iter().all(|(id, _)| advice.contains_key(*id))
    })
    .await;

    let advice = advice_by_component(&collector).await;
    for (id, expected) in EXPECTED {
        assert!(advice[id].starts_with(expected), "{id}: {advice:#?}");
    }
}
