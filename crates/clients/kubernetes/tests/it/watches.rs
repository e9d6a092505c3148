//! Tests that views stay correct when their watches fail.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes::object::{Namespace, Pod, Service};
use kubernetes::{Access, AnyView as _, Query, View, Watches};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use testkit::kubernetes::{ApiError, ApiServer};
use testkit::server::{Server, build_response};
use testkit::until;

use crate::http2::TlsProxy;
use crate::{access, pod, view};

/// Returns the names and labels of the pods in a view.
fn pods_in(view: &View<Pod>) -> BTreeMap<String, String> {
    let text = |pod: &Pod| pod.metadata.labels.get("x").unwrap_or_default().to_owned();
    view.objects().iter().map(|(key, pod)| (key.to_string(), text(&pod))).collect()
}

fn pod_set(pods: &[(&str, &str)]) -> BTreeMap<String, String> {
    pods.iter().map(|(name, label)| (format!("a/{name}"), (*label).to_owned())).collect()
}

/// Returns the numbers of full lists and of resumed watches.
fn request_counts(server: &ApiServer) -> (usize, usize) {
    let requests = server.requests();
    let count = |part: &str| requests.iter().filter(|request| request.uri.contains(part)).count();
    (count("sendInitialEvents") + count("limit="), count("resourceVersion="))
}

#[tokio::test]
async fn view_tracks_creation_update_and_deletion() {
    let server = ApiServer::start().await;
    server.apply(pod("p", "1"));
    let mut view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    assert_eq!(pods_in(&view), pod_set(&[("p", "1")]));
    server.apply(pod("q", "2"));
    server.apply(pod("p", "3"));
    until("changes", || pods_in(&view) == pod_set(&[("p", "3"), ("q", "2")])).await;
    server.delete("pods", "a", "p");
    until("the deletion", || pods_in(&view) == pod_set(&[("q", "2")])).await;
    let status = kubernetes::AnyView::take_status(&mut view);
    assert_eq!(
        (status.events.added, status.events.updated, status.events.deleted, status.objects),
        (2, 1, 1, 1)
    );
    assert_eq!(request_counts(&server), (1, 0), "one watch delivered all events");
    assert!(server.requests().iter().all(|request| !request.headers.contains_key("accept-encoding")));
}

#[tokio::test]
async fn identical_queries_share_one_watch() {
    let server = ApiServer::start().await;
    let views = [view::<Pod>(&server), view::<Pod>(&server)];
    let query = Query { namespace: "a".to_owned(), labels: "x in (1,2)".to_owned(), fields: String::new() };
    let other = Watches::shared().view::<Pod>(&access(&server), query);
    until("the initial lists", || views.iter().chain([&other]).all(View::is_complete)).await;
    let mut uris: Vec<String> = server.requests().into_iter().map(|request| request.uri).collect();
    uris.sort();
    assert_eq!(uris.len(), 2, "{uris:?}");
    assert!(
        uris[0].starts_with("/api/v1/namespaces/a/pods?")
            && uris[0].contains("labelSelector=x+in+%281%2C2%29"),
        "{uris:?}"
    );
}

#[tokio::test]
async fn interrupted_watch_resumes_from_last_version() {
    let server = ApiServer::start().await;
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    for round in 0..5 {
        server.disconnect();
        let label = round.to_string();
        server.apply(pod("p", &label));
        until("the change", || pods_in(&view) == pod_set(&[("p", &label)])).await;
    }
    assert_eq!(request_counts(&server).0, 1, "the objects were listed once");
}

#[tokio::test]
async fn expired_version_relists_and_keeps_old_objects_meanwhile() {
    for as_http_status in [true, false] {
        let server = ApiServer::start().await;
        server.apply(pod("p", "1"));
        server.apply(pod("q", "1"));
        let view = view::<Pod>(&server);
        until("the initial list", || view.is_complete()).await;
        server.faults(|faults| (faults.is_down, faults.expired_as_http_status) = (true, as_http_status));
        server.delete("pods", "a", "p");
        server.compact();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(pods_in(&view).len(), 2);
        let unchanged = view.objects().get("a/q").unwrap();
        server.faults(|faults| faults.is_down = false);
        until("the relist", || pods_in(&view) == pod_set(&[("q", "1")])).await;
        assert!(
            std::sync::Arc::ptr_eq(&unchanged, &view.objects().get("a/q").unwrap()),
            "an unchanged object is reused"
        );
    }
}

#[tokio::test]
async fn uses_pagination_without_streaming_lists() {
    let server = ApiServer::start().await;
    server.faults(|faults| faults.has_watch_list = false);
    for number in 0..1201 {
        server.apply(pod(&format!("p{number}"), "1"));
    }
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    assert_eq!(pods_in(&view).len(), 1201);
    server.apply(pod("new", "1"));
    until("a change", || pods_in(&view).len() == 1202).await;
    assert_eq!(request_counts(&server).0, 1 + 3);
    assert!(view.last_error().is_none());
}

#[tokio::test]
async fn reports_error_and_recovers() {
    let server = ApiServer::start().await;
    let error = ApiError {
        retry_after: Some(0),
        ..ApiError::new(429, "TooManyRequests", "storage is\n(re)initializing")
    };
    server.faults(|faults| faults.error_for_path = Some(("/services".to_owned(), error)));
    let services = view::<Service>(&server);
    let pods = view::<Pod>(&server);
    until("a watch error", || services.last_error().is_some()).await;
    let (_, error) = services.last_error().unwrap();
    assert_eq!(error.message, "the API server returned 429 Too Many Requests: storage is(re)initializing");
    until("the list of pods", || pods.is_complete()).await;
    server.faults(|faults| faults.error_for_path = None);
    until("recovery", || services.is_complete() && services.last_error().is_none()).await;
}

#[tokio::test]
async fn invalid_object_does_not_affect_others() {
    let server = ApiServer::start().await;
    let mut invalid = pod("odd", "1");
    invalid["spec"] = json!({"containers": "none"});
    server.apply(invalid);
    server.apply(pod("p", "1"));
    server.apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare", "namespace": "a", "labels": null}, "spec": null}));
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    assert_eq!(pods_in(&view), pod_set(&[("bare", ""), ("p", "1")]));
}

#[tokio::test]
async fn requests_only_metadata_of_namespaces() {
    let server = ApiServer::start().await;
    server.apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a", "labels": {"team": ""}}, "status": {"phase": "Active"}}));
    let view = view::<Namespace>(&server);
    until("the initial list", || view.is_complete()).await;
    assert_eq!(
        kubernetes::object::Object::meta(&*view.objects().get("a").unwrap()).labels.get("team"),
        Some("")
    );
    let accept = server.requests()[0].headers["accept"].clone();
    assert_eq!(accept, "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1");
}

#[tokio::test]
async fn deletion_during_initial_list_is_applied() {
    const LIST_DURATION: Duration = Duration::from_secs(10);

    let server = ApiServer::start().await;
    server.faults(|faults| faults.initial_events_end_delay = LIST_DURATION);
    server.apply(pod("p", "1"));
    server.apply(pod("q", "1"));
    let view = view::<Pod>(&server);
    until("a watch", || !server.requests().is_empty()).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    server.delete("pods", "a", "p");
    server.apply(pod("q", "2"));

    // Let the server send both changes, then skip to the end of the initial list.
    tokio::task::yield_now().await;
    tokio::time::pause();
    tokio::time::advance(LIST_DURATION).await;
    tokio::time::resume();

    until("the initial list", || view.is_complete()).await;
    assert_eq!(pods_in(&view), pod_set(&[("q", "2")]));
}

#[tokio::test]
async fn incomplete_streaming_list_falls_back_to_pagination() {
    let server = ApiServer::start().await;
    server.faults(|faults| faults.marks_initial_events_end = false);
    server.apply(pod("p", "1"));
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    server.apply(pod("p", "2"));
    until("a change", || pods_in(&view) == pod_set(&[("p", "2")])).await;
}

#[tokio::test]
async fn error_event_triggers_relist() {
    let server = ApiServer::start().await;
    server.apply(pod("p", "1"));
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    let error = ApiError::new(500, "InternalError", "etcd event received with PrevKv=nil");
    server.faults(|faults| faults.error_event = Some(error));
    server.disconnect();
    server.apply(pod("p", "2"));
    until("the relist", || pods_in(&view) == pod_set(&[("p", "2")])).await;
}

#[tokio::test]
async fn gateway_timeout_does_not_trigger_relist() {
    let server = ApiServer::start().await;
    server.apply(pod("p", "1"));
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    server.faults(|faults| {
        faults.error_for_path = Some(("/pods".to_owned(), ApiError::new(504, "", "no upstream")))
    });
    server.disconnect();
    until("a watch error", || view.last_error().is_some()).await;
    server.faults(|faults| faults.error_for_path = None);
    server.apply(pod("p", "2"));
    until("the change", || pods_in(&view) == pod_set(&[("p", "2")])).await;
    assert_eq!(request_counts(&server).0, 1, "the objects were listed once");
}

#[tokio::test]
async fn unparsable_object_can_be_deleted() {
    let server = ApiServer::start().await;
    server.apply(pod("p", "1"));
    let view = view::<Pod>(&server);
    until("the initial list", || view.is_complete()).await;
    let mut invalid = pod("p", "2");
    invalid["spec"] = json!({"containers": "none"});
    server.apply(invalid);
    server.apply(pod("q", "1"));
    until("another change", || pods_in(&view) == pod_set(&[("p", "1"), ("q", "1")])).await;
    server.delete("pods", "a", "p");
    until("the deletion", || pods_in(&view) == pod_set(&[("q", "1")])).await;
}

#[tokio::test]
async fn invalid_selector_does_not_affect_other_watches() {
    let server = ApiServer::start().await;
    server.apply(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s", "namespace": "a"}}));
    let invalid = Query { fields: "nonsense".to_owned(), ..Query::default() };
    let invalid = Watches::shared().view::<Pod>(&access(&server), invalid);
    until("a watch error", || invalid.last_error().is_some()).await;
    let services = view::<Service>(&server);
    until("the initial list", || services.is_complete()).await;
    // The watch starts after the list has completed.
    let is_watching =
        || server.requests().iter().any(|request| request.uri.starts_with("/api/v1/services?watch=1"));
    until("the watch", is_watching).await;
    let mut late_view = view::<Service>(&server);
    assert_eq!(
        kubernetes::AnyView::take_status(&mut late_view).events.added,
        0,
        "earlier events are not counted again"
    );
}

/// After any sequence of events and faults, the view converges to the server's objects, over HTTP/1.1 and
/// over HTTP/2.
#[tokio::test]
async fn view_converges_after_random_events_and_faults() {
    let run_schedule = |seed: u64| async move {
        let mut rng = StdRng::seed_from_u64(seed);
        let server = ApiServer::start().await;
        server.faults(|faults| {
            faults.has_watch_list = !seed.is_multiple_of(3);
            faults.expired_as_http_status = seed.is_multiple_of(2);
            faults.bookmark_interval = Duration::from_millis(20);
        });
        let access = if seed < 24 { access(&server) } else { TlsProxy::for_server(&server).await.access };
        let view = Watches::shared().view::<Pod>(&access, Query::default());
        let mut expected = BTreeMap::new();
        for step in 0..60 {
            let name = format!("p{}", rng.random_range(0..8));
            match rng.random_range(0..12) {
                0 => server.disconnect(),
                1 => server.compact(),
                2 => server.faults(|faults| faults.is_down = !faults.is_down),
                3..6 if expected.remove(&format!("a/{name}")).is_some() => server.delete("pods", "a", &name),
                _ => {
                    server.apply(pod(&name, &step.to_string()));
                    expected.insert(format!("a/{name}"), step.to_string());
                }
            }
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..5))).await;
        }
        server.faults(|faults| faults.is_down = false);
        until(&format!("convergence with seed {seed}"), || view.is_complete() && pods_in(&view) == expected)
            .await;
    };
    futures_util::future::join_all((0..48).map(run_schedule)).await;
}

/// Responds to a streaming list with `stream_response`, to a list request with one pod, and ends other
/// watches.
async fn server_with_streaming_list(stream_response: (u16, String)) -> (Server, View<Pod>) {
    let server = Server::start(move |request| match request.uri().query().unwrap_or_default() {
        query if query.contains("sendInitialEvents") => {
            build_response(stream_response.0, stream_response.1.clone())
        }
        query if query.contains("watch=") => build_response(200, ""),
        _ => build_response(
            200,
            json!({"metadata": {"resourceVersion": "1"}, "items": [pod("p", "1")]}).to_string(),
        ),
    })
    .await;
    let access = Access::Server { url: server.url("").parse().unwrap(), client: Box::default() };
    let view = Watches::shared().view(&access, Query::default());
    (server, view)
}

fn error_event(code: u16, message: &str) -> (u16, String) {
    (200, json!({"type": "ERROR", "object": {"code": code, "message": message}}).to_string() + "\n")
}

#[tokio::test]
async fn failed_streaming_list_falls_back_without_reporting_failure() {
    let old_etcd = error_event(500, "the required storage feature RequestWatchProgress is disabled");
    for stream_response in [old_etcd, (500, String::new()), (405, String::new()), (200, String::new())] {
        let (_server, mut view) = server_with_streaming_list(stream_response.clone()).await;
        until("the initial list", || view.is_complete() || view.last_error().is_some()).await;
        assert_eq!(
            (view.take_status().failures, pods_in(&view)),
            (0, pod_set(&[("p", "1")])),
            "{stream_response:?}"
        );
    }
}

#[tokio::test]
async fn brief_throttling_of_the_first_request_is_not_reported() {
    let server = ApiServer::start().await;
    let error = ApiError::new(429, "TooManyRequests", "storage is (re)initializing");
    server.faults(|faults| faults.error_for_path = Some(("/pods".to_owned(), error)));
    let mut view = view::<Pod>(&server);
    until("the rejection", || view.last_error().is_some()).await;
    let mut status = view.take_status();
    for (seconds, is_reported) in [(0, false), (20, true)] {
        status.last_error.as_mut().unwrap().0 = tokio::time::Instant::now() - Duration::from_secs(seconds);
        assert_eq!(status.failure().is_some(), is_reported);
    }
    assert!(
        server.requests().iter().all(|request| request.uri.contains("watch=")),
        "throttling must not trigger a fallback list request"
    );
}
