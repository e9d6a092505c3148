//! Tests of the component against `pyroscope.receive_http` and a server that rejects requests, both on
//! loopback.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use component::{Component as _, Services};
use model::profiles::Upload;
use push_source::PushComponent;
use sink::WriterComponent;
use syntax::{Scope, ToValue as _};
use testkit::CollectedProfiles;
use testkit::server::{Server, build_response};

use super::*;
use crate::receive_http::ReceiveHttp;

fn setup(id: &str, dir: &Path) -> Setup {
    Setup::detached(id, dir, Services::default())
}

/// Starts a component that sends to `url`.
fn write(dir: &Path, url: &str, extra: &str) -> (WriterComponent<Write>, ProfilesReceiver, Setup) {
    let source = format!(
        "external_labels = {{ env = \"prod\" }}\nendpoint {{\nurl = {url:?}\nmin_backoff_period = \"10ms\"\n{extra}\n}}"
    );
    let setup = setup("pyroscope.write.x", dir);
    let (component, exports) =
        WriterComponent::<Write>::build(syntax::decode_str(&source, &Scope::new()).unwrap(), &setup).unwrap();
    (component, exports.receiver, setup)
}

fn profile(labels: &[(&str, &str)], upload: Option<Upload>) -> Profile {
    let (labels, upload) = (labels.iter().copied().collect(), upload.map(Arc::new));
    Profile {
        time: 1,
        labels,
        id: "id".into(),
        body: Bytes::from_static(b"pprof"),
        upload,
        ..Profile::default()
    }
}

#[tokio::test]
async fn profiles_arrive_with_labels_and_upload_parameters() {
    let profiles = CollectedProfiles::default();
    let destination = ProfilesReceiver::new("to");
    destination.fill(profiles.clone());
    let scope = Scope::new().with("to", vec![destination.to_value()].to_value());
    let source = "forward_to = to\nhttp {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
    let api_setup = setup("pyroscope.receive_http.x", Path::new("/nowhere"));
    let (api, _) =
        PushComponent::<ReceiveHttp>::build(syntax::decode_str(source, &scope).unwrap(), &api_setup).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let (component, receiver, _) = write(dir.path(), &format!("http://{}/", api.address()), "");
    let upload = Upload { query: "from=1".into(), content_type: "binary/octet-stream".into() };
    receiver.consume(profile(&[("__name__", "memory"), ("__meta_pod", "p"), ("service_name", "web")], None));
    receiver.consume(profile(&[("__name__", "old"), ("service_name", "shop")], Some(upload.clone())));
    component.shutdown(Duration::from_secs(10)).await;
    let mut received = profiles.take();
    received.sort_by_key(|profile| profile.upload.is_some());
    let labels: Vec<String> = received.iter().map(|profile| profile.labels.to_string()).collect();
    let expected = [
        r#"{__name__="memory", app_name="memory", env="prod", service_name="web"}"#,
        r#"{__name__="shop", app_name="shop", env="prod", service_name="shop"}"#,
    ];
    assert_eq!(labels, expected);
    assert_eq!(
        (&*received[0].id, &received[0].body[..], &received[1].body[..]),
        ("id", &b"pprof"[..], &b"pprof"[..])
    );
    assert_eq!(received[1].upload.as_deref(), Some(&upload));
}

#[tokio::test]
async fn retryable_failures_are_retried_and_rejections_are_set_aside() {
    let responses = AtomicUsize::new(0);
    let server = Server::start(move |request| match responses.fetch_add(1, Ordering::SeqCst) {
        0 => build_response(503, "{\"code\":\"unavailable\"}"),
        _ if request.body().windows(3).any(|bytes| bytes == b"bad") => {
            build_response(400, "{\"code\":\"invalid_argument\",\"message\":\"no\"}")
        }
        _ => build_response(200, ""),
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let (_component, receiver, setup) = write(dir.path(), &server.url("/base"), "");
    let has_count = |name: &str, count: u64| {
        let line = format!("pyroscope_write_{name}{{endpoint=\"{}\"}} {count}\n", server.url("/base"));
        setup.metrics().text().contains(&line)
    };

    receiver.consume(profile(&[("__name__", "a")], None));
    testkit::until("the profile is sent", || has_count("sent_profiles_total", 1)).await;
    assert!(has_count("retries_total", 1));

    let requests = server.take();
    assert_eq!(requests[0].uri().path(), "/base/push.v1.PusherService/Push");
    assert_eq!(requests[0].headers()["content-type"], "application/proto");

    receiver.consume(profile(&[("__name__", "bad")], None));
    let is_isolated = |line: &str| line.starts_with("collector_queue_isolated_total") && line.ends_with(" 1");
    testkit::until("the profile is set aside", || setup.metrics().text().lines().any(is_isolated)).await;

    receiver.consume(profile(&[("__name__", "b")], None));
    testkit::until("the profile is sent", || has_count("sent_profiles_total", 2)).await;
    assert!(has_count("dropped_profiles_total", 1));
}

#[tokio::test]
async fn failing_profile_does_not_block_other_profiles() {
    let server = Server::start(|request| {
        let is_bad = request.body().windows(3).any(|bytes| bytes == b"bad");
        build_response(if is_bad { 500 } else { 200 }, "")
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let (component, receiver, setup) = write(dir.path(), &server.url(""), "");
    let count = |outcome: &str| {
        let text = setup.metrics().text();
        let line =
            text.lines().find(|line| line.starts_with(&format!("pyroscope_write_{outcome}_profiles_total")));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).unwrap_or_default()
    };
    for round in 0..20 {
        receiver.consume(profile(&[("__name__", "bad")], None));
        for good in ["a", "b", "c"] {
            receiver.consume(profile(&[("__name__", good), ("round", &round.to_string())], None));
        }
    }
    testkit::until("the valid profiles arrive", || count("sent") == 60).await;
    let drained = component.shutdown(Duration::ZERO).await;
    assert_eq!(drained[0].1.lost, 0);
    assert_eq!(drained[0].1.on_disk + count("dropped"), 20, "each failing profile is queued or counted");
}
