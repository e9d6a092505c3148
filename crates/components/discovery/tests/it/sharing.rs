//! Tests that components with equal arguments share their refreshes, and that a first refresh is retried.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use component::Services;
use component::discovery::DiscoveryGroups;
use http::Response;

use crate::support::{MockResponse, RunningComponent, Server, json};

/// The services of one node.
fn node() -> Services {
    Services::default().with(DiscoveryGroups::default())
}

fn arguments(server: &Server, interval: &str) -> String {
    format!("url = {:?}\nrefresh_interval = {interval:?}", server.url)
}

fn start(node: &Services, arguments: &str) -> RunningComponent {
    RunningComponent::start_with(discovery_components::COMPONENTS, "discovery.http", arguments, node.clone())
        .unwrap()
}

/// Lists one target, which is named after the number of the request.
fn numbered_target(request: usize) -> Option<MockResponse> {
    Some(json(&format!(r#"[{{"targets":["target-{request}:1"]}}]"#)))
}

fn server_error() -> Option<MockResponse> {
    Some(Response::builder().status(500).body("".into()).unwrap())
}

#[tokio::test]
async fn equal_components_send_one_request() {
    let server = Server::start(numbered_target).await;
    let node = node();
    let mut jobs: Vec<_> = (0..20).map(|_| start(&node, &arguments(&server, "1h"))).collect();

    for job in &mut jobs {
        assert!(job.next_targets().await[0].contains("target-0:1"));
        job.wait_for_health("healthy", "1 targets").await;
    }
    assert_eq!(server.requests.lock().len(), 1);
}

#[tokio::test]
async fn new_arguments_affect_only_their_component() {
    let server = Server::start(numbered_target).await;
    let node = node();
    let [mut edited, mut other] = [(); 2].map(|()| start(&node, &arguments(&server, "1h")));
    assert_eq!(edited.next_targets().await, other.next_targets().await);

    edited.update(&format!("{}\nbearer_token = \"t\"", arguments(&server, "1h")));
    assert!(edited.next_targets().await[0].contains("target-1:1"));
    assert!(other.has_no_new_exports());
}

#[tokio::test]
async fn refreshes_continue_after_the_first_component_stops() {
    let server = Server::start(numbered_target).await;
    let node = node();
    let mut first = start(&node, &arguments(&server, "200ms"));
    first.next_targets().await;
    let mut second = start(&node, &arguments(&server, "200ms"));
    second.next_targets().await;

    first.stop().await;
    let requests = server.requests.lock().len();
    testkit::until("the second component refreshes", || server.requests.lock().len() > requests + 1).await;
}

#[tokio::test]
async fn component_that_starts_during_an_outage_gets_the_known_targets() {
    let is_down = Arc::new(AtomicBool::new(false));
    let server = Server::start({
        let is_down = is_down.clone();
        move |request| if is_down.load(Ordering::SeqCst) { server_error() } else { numbered_target(request) }
    })
    .await;
    let node = node();
    let mut first = start(&node, &arguments(&server, "200ms"));
    first.next_targets().await;

    is_down.store(true, Ordering::SeqCst);
    first.wait_for_health("unhealthy", "500").await;

    let mut added = start(&node, &arguments(&server, "200ms"));
    assert_eq!(added.next_targets().await.len(), 1);
    added.wait_for_health("unhealthy", "500").await;
}

#[tokio::test]
async fn failed_first_refresh_is_retried_once_for_all_components() {
    let server =
        Server::start(|request| if request == 0 { server_error() } else { numbered_target(request) }).await;
    let node = node();

    for mut job in [(); 3].map(|()| start(&node, &arguments(&server, "1h"))) {
        assert!(job.next_targets().await[0].contains("target-1:1"));
    }
    assert_eq!(server.requests.lock().len(), 2);
}
