//! Staleness markers of targets that have the same labels and are on different nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use harness::{Collector, TIMEOUT, wait_until};
use loadtest::receiver::{Receiver, Recorder};
use testkit::server::{Server, build_response};

/// Enough for many pairs to be split between the nodes.
const PAIRS: usize = 24;

const CONFIG: &str = r#"
discovery.file "all" {
    files            = [sys.env("TARGETS")]
    refresh_interval = "500ms"
}
prometheus.scrape "all" {
    targets         = discovery.file.all.targets
    scrape_interval = "3s"
    scrape_timeout  = "3s"
    forward_to      = [prometheus.remote_write.out.receiver]
    clustering { enabled = true }
}
prometheus.remote_write "out" {
    endpoint {
        url = sys.env("URL")
        queue_config { batch_send_deadline = "100ms" }
    }
}
"#;

/// The metric name and the instance of each series.
#[derive(Default)]
struct Stored {
    live: BTreeSet<(String, String)>,
    ended: BTreeSet<(String, String)>,
}

/// Sorts the series that arrived after the first `skipped`.
fn stored(recorder: &Recorder, skipped: usize) -> Stored {
    let mut stored = Stored::default();

    for recorded in &recorder.series()[skipped..] {
        let has_ended = recorded.series.samples.iter().any(|sample| sample.value.is_nan());
        let set = if has_ended { &mut stored.ended } else { &mut stored.live };
        set.insert((recorded.label("__name__").to_owned(), recorded.label("instance").to_owned()));
    }
    stored
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_or_failed_target_ends_exactly_the_series_that_no_node_continues() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = Arc::new(Recorder::default());
    let receiver = Receiver::start(recorder.clone()).await.unwrap();
    let has_failed = Arc::new(AtomicBool::new(false));
    let is_failing = has_failed.clone();
    let target = Server::start(move |request| {
        let name = request.uri().path().rsplit('/').next().unwrap();
        let status = if name == "failing" && is_failing.load(Relaxed) { 500 } else { 200 };

        let mut response = build_response(status, format!("shared 1\n{name} 1\n"));
        response.headers_mut().insert("content-type", "text/plain".parse().unwrap());
        response
    })
    .await;

    let file = dir.path().join("targets.json");
    let discover = |names: &[&str]| {
        let paths =
            (0..PAIRS).flat_map(|pair| names.iter().map(move |name| (pair, format!("/{pair}/{name}"))));
        let groups = paths.map(|(pair, path)| {
            let labels = serde_json::json!({"instance": pair.to_string(), "__metrics_path__": path});
            serde_json::json!({"targets": [target.address().to_string()], "labels": labels})
        });
        std::fs::write(file.with_extension("new"), serde_json::Value::from_iter(groups).to_string()).unwrap();
        std::fs::rename(file.with_extension("new"), &file).unwrap();
    };
    let all_of = |name: &str| BTreeSet::from_iter((0..PAIRS).map(|pair| (name.to_owned(), pair.to_string())));
    let wait_for_samples = async |name: &str| {
        let skipped = recorder.series().len();
        wait_until("every target is scraped", TIMEOUT, async || {
            stored(&recorder, skipped).live.is_superset(&all_of(name))
        })
        .await;
    };

    discover(&[]);
    let environment = [("URL", receiver.url()), ("TARGETS", file.display().to_string())];
    let first = Collector::with(CONFIG).envs(environment.clone()).node("first", None).start().await;
    let _second = Collector::with(CONFIG).envs(environment).node("second", Some(&first)).start().await;

    discover(&["kept", "removed"]);
    wait_for_samples("removed").await;

    discover(&["kept"]);
    wait_until("the series have ended", TIMEOUT, async || stored(&recorder, 0).ended.len() >= PAIRS).await;
    wait_for_samples("kept").await;
    assert_eq!(stored(&recorder, 0).ended, all_of("removed"));

    let skipped = recorder.series().len();
    discover(&["kept", "failing"]);
    wait_for_samples("failing").await;

    has_failed.store(true, Relaxed);
    wait_until("the series have ended", TIMEOUT, async || stored(&recorder, skipped).ended.len() >= PAIRS)
        .await;
    wait_for_samples("kept").await;
    assert_eq!(stored(&recorder, skipped).ended, all_of("failing"));
}
