//! Tests of `import.http` against a mock server.

use conformance::RunningComponent;
use http::header::{ETAG, IF_NONE_MATCH};
use http::{HeaderValue, Response};
use parking_lot::Mutex;
use std::sync::Arc;
use testkit::server::{Server, build_response};

use crate::exported_definitions;

fn start(url: &str) -> RunningComponent {
    let body = format!(
        "url = {url:?}\npoll_frequency = \"20ms\"\npoll_timeout = \"10ms\"\nheaders = {{\"x-me\" = \"1\"}}"
    );
    RunningComponent::start(import_components::COMPONENTS, "import.http", &body).unwrap()
}

#[tokio::test]
async fn definitions_are_exported_once_per_change() {
    let text = Arc::new(Mutex::new(None::<&str>));
    let shared = text.clone();
    let server = Server::start(move |request| match *shared.lock() {
        None => build_response(503, "later"),
        Some(text) if request.headers().get(IF_NONE_MATCH).is_some_and(|tag| tag == text) => {
            build_response(304, "")
        }
        Some(text) => {
            let mut response: Response<_> = build_response(200, format!("\u{feff}{text}\r\n"));
            response.headers_mut().insert(ETAG, HeaderValue::from_static(text));
            response
        }
    })
    .await;
    let mut running = start(&server.url("/lib/a.alloy"));
    let message = running.wait_for_health("unhealthy", "unexpected status code 503").await;
    assert!(message.contains("/lib/a.alloy: "), "{message}");
    *text.lock() = Some("one");
    running.next().await;
    let first = exported_definitions(&running);
    assert_eq!(first.files[0].0, server.url("/lib/a.alloy"));
    assert!(first.files[0].1.ends_with("one\r\n"));
    assert_eq!(first.directory, server.url("/lib/"));
    running.wait_for_health("healthy", "retrieved definitions").await;
    drop(server.take());
    testkit::until("the component polls again", || {
        server.take().iter().any(|request| request.headers()["x-me"] == "1")
    })
    .await;
    assert!(running.has_no_new_exports());
    *text.lock() = Some("two");
    running.next().await;
    assert!(exported_definitions(&running).files[0].1.ends_with("two\r\n"));
    running.stop().await;
}
