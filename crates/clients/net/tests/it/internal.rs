//! Tests requests from the collector to its own HTTP server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::{Server, client_with, fetch, ok, redirect};
use bytes::Bytes;
use http::Response;
use net::{ClientOptions, InternalAddress, InternalConnections, InternalHandler};

#[tokio::test]
async fn internal_requests_bypass_network_and_reject_external_redirects() {
    let internal_server =
        Server::plain(
            |request| if request.uri.path() == "/leads" { redirect("/there") } else { ok("listener") },
        );
    let internal_server = internal_server.await;
    let external_server = Server::plain(|_| redirect("http://own.internal:12345/-/reload")).await;
    let in_process = Arc::new(AtomicUsize::new(0));
    let count = in_process.clone();
    let handler = InternalHandler::new(move |request| {
        let is_component = request.uri.path() == "/component";
        count.fetch_add(usize::from(is_component), Ordering::Relaxed);
        is_component.then(|| -> futures_util::future::BoxFuture<'static, _> {
            Box::pin(async { Response::new(Bytes::from_static(b"component")) })
        })
    });
    let name = "own.internal:12345".to_owned();
    let internal = InternalAddress {
        name,
        dial: internal_server.address,
        connections: InternalConnections::default(),
        handler,
    };
    let client = client_with("", ClientOptions { internal: Some(internal), ..ClientOptions::default() });
    for (path, expected) in [("component", "component"), ("other", "listener"), ("leads", "listener")] {
        let url = format!("http://own.internal:12345/{path}");
        assert_eq!(fetch(&client, &url).await.unwrap(), (200, expected.to_owned()), "{path}");
    }
    assert_eq!((in_process.load(Ordering::Relaxed), internal_server.requests.lock().len()), (1, 3));
    let error = fetch(&client, &external_server.url("/")).await.unwrap_err();
    assert!(error.cause.contains("internal address are not allowed"), "{error}");
    assert_eq!(internal_server.requests.lock().len(), 3);
}
