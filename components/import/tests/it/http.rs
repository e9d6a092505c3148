//! Tests of `import.http` against a mock server.

use conformance::Running;
use http::header::{ETAG, IF_NONE_MATCH};
use http::{HeaderValue, Response};
use parking_lot::Mutex;
use std::sync::Arc;
use testkit::server::{Server, answer};

use crate::offered;

fn start(url: &str) -> Running {
    let body = format!(
        "url = {url:?}\npoll_frequency = \"20ms\"\npoll_timeout = \"10ms\"\nheaders = {{\"x-me\" = \"1\"}}"
    );
    Running::start(import_components::COMPONENTS, "import.http", &body).unwrap()
}

#[tokio::test]
async fn definitions_are_exported_once_per_change() {
    let text = Arc::new(Mutex::new(None::<&str>));
    let shared = text.clone();
    let server = Server::start(move |request| match *shared.lock() {
        None => answer(503, "later"),
        Some(text) if request.headers().get(IF_NONE_MATCH).is_some_and(|tag| tag == text) => answer(304, ""),
        Some(text) => {
            let mut response: Response<_> = answer(200, format!("\u{feff}{text}\r\n"));
            response.headers_mut().insert(ETAG, HeaderValue::from_static(text));
            response
        }
    })
    .await;
    let mut running = start(&server.url("/lib/a.alloy"));
    let told = running.until("unhealthy", "unexpected status code 503").await;
    assert!(told.contains("/lib/a.alloy: "), "{told}");
    *text.lock() = Some("one");
    running.next().await;
    let first = offered(&running);
    assert_eq!(first.files[0].0, server.url("/lib/a.alloy"));
    assert!(first.files[0].1.ends_with("one\r\n"));
    assert_eq!(first.directory, server.url("/lib/"));
    running.until("healthy", "retrieved definitions").await;
    drop(server.take());
    testkit::until("the component polls again", || {
        server.take().iter().any(|asked| asked.headers()["x-me"] == "1")
    })
    .await;
    assert!(running.is_quiet());
    *text.lock() = Some("two");
    running.next().await;
    assert!(offered(&running).files[0].1.ends_with("two\r\n"));
    running.stop().await;
}
