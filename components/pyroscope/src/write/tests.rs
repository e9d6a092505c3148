//! Tests of the component against `pyroscope.receive_http` and a server that rejects requests, both on
//! loopback.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use component::{Component as _, Services};
use model::profiles::Upload;
use push_source::Pushing;
use sink::Writing;
use syntax::{Scope, ToValue as _};
use testkit::CollectedProfiles;
use testkit::server::{Server, answer};

use super::*;
use crate::receive_http::ReceiveHttp;

fn setup(id: &str, folder: &Path) -> Setup {
    Setup::detached(id, folder, Services::default())
}

/// Starts a component that sends to `url`.
fn write(folder: &Path, url: &str, more: &str) -> (Writing<Write>, ProfilesReceiver, Setup) {
    let source = format!(
        "external_labels = {{ env = \"prod\" }}\nendpoint {{\nurl = {url:?}\nmin_backoff_period = \"10ms\"\n{more}\n}}"
    );
    let setup = setup("pyroscope.write.x", folder);
    let (component, exports) =
        Writing::<Write>::build(syntax::decode_str(&source, &Scope::new()).unwrap(), &setup).unwrap();
    (component, exports.receiver, setup)
}

fn profile(labels: &[(&str, &str)], upload: Option<Upload>) -> Profile {
    let (labels, upload) = (labels.iter().copied().collect(), upload.map(Arc::new));
    Profile { time: 1, labels, id: "id".into(), body: Bytes::from_static(b"pprof"), upload }
}

#[tokio::test]
async fn profiles_arrive_with_labels_and_upload_parameters() {
    let profiles = CollectedProfiles::default();
    let to = ProfilesReceiver::new("to");
    to.fill(profiles.clone());
    let scope = Scope::new().with("to", vec![to.to_value()].to_value());
    let source = "forward_to = to\nhttp {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
    let of_api = setup("pyroscope.receive_http.x", Path::new("/nowhere"));
    let (api, _) =
        Pushing::<ReceiveHttp>::build(syntax::decode_str(source, &scope).unwrap(), &of_api).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (component, receiver, _) = write(folder.path(), &format!("http://{}/", api.address()), "");
    let upload = Upload { query: "from=1".into(), content_type: "binary/octet-stream".into() };
    receiver.consume(profile(&[("__name__", "memory"), ("__meta_pod", "p"), ("service_name", "web")], None));
    receiver.consume(profile(&[("__name__", "old"), ("service_name", "shop")], Some(upload.clone())));
    component.shutdown(Duration::from_secs(10)).await;
    let mut got = profiles.take();
    got.sort_by_key(|profile| profile.upload.is_some());
    let labels: Vec<String> = got.iter().map(|profile| profile.labels.to_string()).collect();
    let expected = [
        r#"{__name__="memory", app_name="memory", env="prod", service_name="web"}"#,
        r#"{__name__="shop", app_name="shop", env="prod", service_name="shop"}"#,
    ];
    assert_eq!(labels, expected);
    assert_eq!((&*got[0].id, &got[0].body[..], &got[1].body[..]), ("id", &b"pprof"[..], &b"pprof"[..]));
    assert_eq!(got[1].upload.as_deref(), Some(&upload));
}

#[tokio::test]
async fn retryable_failures_are_retried_and_rejections_are_dropped() {
    let answers = AtomicUsize::new(0);
    let server = Server::start(move |_| match answers.fetch_add(1, Ordering::SeqCst) {
        0 => answer(503, "{\"code\":\"unavailable\"}"),
        1 => answer(200, ""),
        _ => answer(400, "{\"code\":\"invalid_argument\",\"message\":\"no\"}"),
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let (component, receiver, setup) = write(folder.path(), &server.url("/base"), "");
    receiver.consume(profile(&[("__name__", "a")], None));
    let mut asked = Vec::new();
    while asked.len() < 2 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        asked.extend(server.take());
    }
    receiver.consume(profile(&[("__name__", "b")], None));
    component.shutdown(Duration::from_secs(10)).await;
    assert_eq!(asked[0].uri().path(), "/base/push.v1.PusherService/Push");
    assert_eq!(asked[0].headers()["content-type"], "application/proto");
    let text = setup.metrics().text();
    for line in ["sent_profiles_total", "dropped_profiles_total", "retries_total"] {
        assert!(
            text.contains(&format!("pyroscope_write_{line}{{endpoint=\"{}\"}} 1\n", server.url("/base"))),
            "{text}"
        );
    }
}

#[tokio::test]
async fn failing_profile_does_not_block_other_profiles() {
    let server = Server::start(|request| {
        let is_bad = request.body().windows(3).any(|bytes| bytes == b"bad");
        answer(if is_bad { 500 } else { 200 }, "")
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let (component, receiver, setup) = write(folder.path(), &server.url(""), "");
    let count = |what: &str| {
        let text = setup.metrics().text();
        let line =
            text.lines().find(|line| line.starts_with(&format!("pyroscope_write_{what}_profiles_total")));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).unwrap_or_default()
    };
    for round in 0..20 {
        receiver.consume(profile(&[("__name__", "bad")], None));
        for good in ["a", "b", "c"] {
            receiver.consume(profile(&[("__name__", good), ("round", &round.to_string())], None));
        }
    }
    testkit::until("the valid profiles arrive", || count("sent") == 60).await;
    let left = component.shutdown(Duration::ZERO).await;
    assert_eq!((left[0].1.lost, count("dropped")), (0, 0));
    assert!(left[0].1.on_disk >= 20, "the failing profiles must stay queued");
}
