//! Tests requests from the collector to its own HTTP server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::{Server, client_with, fetch, ok, redirect};
use bytes::Bytes;
use http::Response;
use net::{ClientOptions, InternalAddress, OwnAnswers, OwnConnections};

#[tokio::test]
async fn internal_requests_bypass_network_and_reject_external_redirects() {
    let own =
        Server::plain(|asked| if asked.uri.path() == "/leads" { redirect("/there") } else { ok("listener") });
    let own = own.await;
    let elsewhere = Server::plain(|_| redirect("http://own.internal:12345/-/reload")).await;
    let here = Arc::new(AtomicUsize::new(0));
    let count = here.clone();
    let answers = OwnAnswers::new(move |request| {
        let is_component = request.uri.path() == "/component";
        count.fetch_add(usize::from(is_component), Ordering::Relaxed);
        is_component.then(|| -> futures_util::future::BoxFuture<'static, _> {
            Box::pin(async { Response::new(Bytes::from_static(b"component")) })
        })
    });
    let name = "own.internal:12345".to_owned();
    let internal = InternalAddress { name, dial: own.address, own: OwnConnections::default(), answers };
    let client = client_with("", ClientOptions { internal: Some(internal), ..ClientOptions::default() });
    for (path, expected) in [("component", "component"), ("other", "listener"), ("leads", "listener")] {
        let url = format!("http://own.internal:12345/{path}");
        assert_eq!(fetch(&client, &url).await.unwrap(), (200, expected.to_owned()), "{path}");
    }
    assert_eq!((here.load(Ordering::Relaxed), own.asked.lock().len()), (1, 3));
    let refused = fetch(&client, &elsewhere.url("/")).await.unwrap_err();
    assert!(refused.cause.contains("internal address are not allowed"), "{refused}");
    assert_eq!(own.asked.lock().len(), 3);
}
