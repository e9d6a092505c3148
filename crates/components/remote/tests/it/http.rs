//! Tests of `remote.http` against a mock server.

use conformance::RunningComponent;
use testkit::server::{Server, build_response};

#[tokio::test]
async fn response_above_16_mib_is_accepted() {
    let server = Server::start(|_| build_response(200, "x".repeat(17 << 20))).await;
    let body = format!("url = {:?}", server.url("/"));
    let running = RunningComponent::start(remote_components::COMPONENTS, "remote.http", &body).unwrap();
    running.wait_for_health("healthy", "retrieved page").await;
}
