//! Tests `discovery.http` against servers on loopback.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::{MockResponse, RunningComponent, Server, json, running};
use bytes::Bytes;
use http::Response;
use http_body_util::Full;
use parking_lot::Mutex;

const FIRST_RESPONSE: &str = r#"[{"targets":["a:1"],"labels":{"env":"prod"}}]"#;
/// Produces the server's faulty response.
type Fault = fn() -> MockResponse;

const SECOND_RESPONSE: &str = r#"[{"targets":["b:1"]}]"#;

fn start(url: &str, extra: &str) -> RunningComponent {
    running("discovery.http", &format!("url = \"{url}\"\n{extra}")).unwrap()
}

#[tokio::test]
async fn exports_targets_and_sends_prometheus_request_headers() {
    let server = Server::start(|_| Some(json(FIRST_RESPONSE))).await;
    let mut running = start(&server.url, "bearer_token = \"t\"");
    assert!(running.targets("targets").is_empty(), "there are no targets before the first response");
    let expected = format!(r#"{{__address__="a:1", __meta_url="{}", env="prod"}}"#, server.url);
    assert_eq!(running.next_targets().await, [expected]);
    running.wait_for_health("healthy", "1 targets").await;
    let headers = server.requests.lock()[0].clone();
    assert_eq!(headers["accept"], "application/json");
    assert_eq!(headers["x-prometheus-refresh-interval-seconds"], "60");
    assert_eq!(headers["authorization"], "Bearer t");
    assert!(headers["user-agent"].to_str().unwrap().starts_with("collector/"));
    assert!(running.debug_info().await.contains("targets"));
    running.stop().await;
}

#[tokio::test]
async fn server_failure_keeps_targets_and_reports_cause() {
    let faults: [(Fault, &str); 4] = [
        (
            || Response::builder().status(503).body(Full::default()).unwrap(),
            "server returned HTTP status 503 Service Unavailable",
        ),
        (
            || {
                Response::builder()
                    .header("content-type", "text/html")
                    .body(Full::new(Bytes::from(FIRST_RESPONSE)))
                    .unwrap()
            },
            "unsupported content type \"text/html\"",
        ),
        (|| json("[null]"), "item 1 of the list is null"),
        (|| json("{"), "expected a sequence"),
    ];
    for (fault, cause) in faults {
        let current: Arc<Mutex<Fault>> = Arc::new(Mutex::new(|| json(FIRST_RESPONSE)));
        let shared = current.clone();
        let server = Server::start(move |_| Some(shared.lock()())).await;
        let mut running = start(&server.url, "refresh_interval = \"100ms\"");
        assert!(running.next_targets().await[0].contains("a:1"));
        *current.lock() = fault;
        let message = running.wait_for_health("unhealthy", cause).await;
        assert!(
            message.starts_with("keeping 1 previous targets: ") && message.contains(&server.url),
            "{message}"
        );
        assert!(running.has_no_new_exports());
        let metrics = running.metrics();
        for name in ["prometheus_sd_http_failures_total{", "prometheus_sd_refresh_failures_total{"] {
            assert!(
                metrics.lines().any(|line| line.starts_with(name) && !line.ends_with(" 0")),
                "{name}\n{metrics}"
            );
        }
        *current.lock() = || json(SECOND_RESPONSE);
        assert!(running.next_targets().await[0].contains("b:1"));
        running.wait_for_health("healthy", "1 targets").await;
        running.stop().await;
    }
}

#[tokio::test]
async fn unresponsive_server_times_out_without_blocking() {
    let server = Server::start(|_| None).await;
    let running = start(&server.url, "refresh_interval = \"30ms\"");
    running.wait_for_health("unhealthy", "timed out after 30ms").await;
    let other = Server::start(|_| Some(json(SECOND_RESPONSE))).await;
    let mut long_interval = start(&server.url, "refresh_interval = \"1h\"");
    while server.requests.lock().len() < 2 {
        tokio::task::yield_now().await;
    }
    assert!(!long_interval.debug_info().await.is_empty(), "debug info is available during a refresh");
    long_interval.update(&format!("url = \"{}\"", other.url));
    assert!(long_interval.next_targets().await[0].contains("b:1"));
    long_interval.stop().await;
    running.stop().await;
}

#[tokio::test]
async fn new_arguments_keep_old_targets_until_first_success() {
    let server = Server::start(|_| Some(json(FIRST_RESPONSE))).await;
    let mut running = start(&server.url, "");
    running.next_targets().await;
    running.update("url = \"http://127.0.0.1:1/\"");
    let message = running.wait_for_health("unhealthy", "http://127.0.0.1:1/").await;
    assert!(
        message.starts_with(&format!("keeping 1 previous targets, discovered from {}: ", server.url)),
        "{message}"
    );
    assert!(running.has_no_new_exports());
    running.update(&format!("url = \"{}\"\ntls_config {{\nca_pem = \"x\"\n}}", server.url));
    running.wait_for_health("unhealthy", "keeping the last valid arguments: tls_config").await;
    let other = Server::start(|_| Some(json(SECOND_RESPONSE))).await;
    running.update(&format!("url = \"{}\"", other.url));
    assert!(running.next_targets().await[0].contains("b:1"));
    running.wait_for_health("healthy", "1 targets").await;
    running.stop().await;
}

#[tokio::test]
async fn url_password_is_sent_but_redacted() {
    let broken = Arc::new(AtomicBool::new(false));
    let shared = broken.clone();
    let server =
        Server::start(move |_| Some(json(if shared.load(Ordering::Relaxed) { "x" } else { FIRST_RESPONSE })))
            .await;
    let url = server.url.replace("http://", "http://me:hunter2@");
    let mut running = start(&url, "refresh_interval = \"100ms\"");
    let targets = running.next_targets().await;
    broken.store(true, Ordering::Relaxed);
    assert!(targets[0].contains("me:xxxxx@") && !targets[0].contains("hunter2"), "{targets:?}");
    let message = running.wait_for_health("unhealthy", "expected value").await;
    assert!(!message.contains("hunter2"), "{message}");
    assert_eq!(server.requests.lock()[0]["authorization"], "Basic bWU6aHVudGVyMg==");
    running.stop().await;
}

#[tokio::test]
async fn rejects_invalid_arguments() {
    for (body, expected) in [
        ("", "url"),
        ("url = \"ftp://x\"", "only http and https"),
        ("url = \"http://x\"\nrefresh_interval = \"0s\"", "refresh_interval must be greater than 0"),
        ("url = \"http://x\"\nbearer_token = \"a\"\nbearer_token_file = \"b\"", "at most one of"),
        ("url = \"http://x\"\nproxy_url = \"ftp://p\"", "only http, https, socks5"),
    ] {
        let error = running("discovery.http", body).err().unwrap();
        assert!(error.contains(expected), "{body}: {error}");
    }
}
