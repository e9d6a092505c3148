//! Tests of `prometheus.remote_write` that need no receiver; delivery over real sockets is tested end to end.

use component::{Component as _, Services};
use sink::WriterComponent;
use syntax::Scope;

use super::*;

fn setup(dir: &Path) -> Setup {
    Setup::detached("prometheus.remote_write.x", dir, Services::default())
}

fn arguments(source: &str) -> Arguments {
    syntax::decode_str(source, &Scope::new()).unwrap()
}

#[test]
fn disk_queue_size_is_explicit_or_from_volume() {
    let disk_config = |block: &str| {
        let source = format!("endpoint {{\nurl = \"http://localhost/write\"\n{block}\n}}");
        let arguments: Arguments =
            syntax::decode_str(&source, &Scope::new()).map_err(|error| error.to_string())?;
        Ok::<_, String>(arguments.endpoint[0].disk_queue.config(Path::new("/data")))
    };
    assert_eq!(
        disk_config("").map(|disk| (disk.max_bytes, disk.fsync)),
        Ok((None, remote_write::SyncPolicy::Backlog))
    );
    assert_eq!(
        disk_config("disk_queue { fsync = false }").map(|disk| disk.fsync),
        Ok(remote_write::SyncPolicy::Never)
    );
    let explicit = disk_config("disk_queue {\nmax_bytes = 2097152\nfsync = true\n}");
    assert_eq!(
        explicit.map(|disk| (disk.max_bytes, disk.fsync)),
        Ok((Some(2_097_152), remote_write::SyncPolicy::Always))
    );
    assert!(disk_config("disk_queue {\nmax_bytes = 5\n}").unwrap_err().contains("at least 1048576"));
}

#[test]
fn explicit_max_keepalive_time_limits_retention() {
    let retention_in_hours = |wal: &str| {
        let source = format!("endpoint {{\nurl = \"http://localhost/write\"\n}}\nwal {{\n{wal}\n}}");
        let endpoints = RemoteWrite::endpoints(&arguments(&source));
        assert!(endpoints[0].endpoint.queue_config.sample_age_limit.is_zero());
        let retention = endpoints[0].retention?;
        Some([retention.max_age, retention.min_wait].map(|duration| duration.as_secs() / 3600))
    };
    assert_eq!(retention_in_hours("truncate_frequency = \"1h\""), None);
    assert_eq!(retention_in_hours("max_keepalive_time = \"8h\""), Some([8, 2]));
    assert_eq!(retention_in_hours("max_keepalive_time = \"8h\"\ntruncate_frequency = \"1h\""), Some([8, 1]));
}

#[test]
fn remote_write_v2_is_experimental() {
    let unstable_features = |extra: &str| {
        RemoteWrite::unstable_features(&arguments(&format!(
            "endpoint {{\nurl = \"http://127.0.0.1:1/write\"\n{extra}\n}}"
        )))
    };
    assert_eq!(unstable_features("").len(), 0);
    let features = unstable_features("protobuf_message = \"io.prometheus.write.v2.Request\"");
    assert!(matches!(features.as_slice(), [only] if only.description.contains("v2")), "{features:?}");
}

/// Builds a component, queues samples that cannot be delivered, and updates it to `after`. Returns the
/// samples left on disk.
async fn queued_after_update(dir: &Path, before: &str, after: &str) -> Vec<(String, u64)> {
    let setup = setup(dir);
    let (mut component, exports) = WriterComponent::<RemoteWrite>::build(arguments(before), &setup).unwrap();
    let mut layout = model::LayoutBuilder::default();
    (0..7).for_each(|i| layout.push([("__name__", format!("m{i}").as_str())].into_iter()).unwrap());
    exports.receiver.consume(Batch::new(1, Arc::new(layout.finish()), 1_763_637_480_123, vec![1.0; 7]));
    component.update(arguments(after), &setup).await;
    queued_on_shutdown(component).await
}

/// Shuts a component down immediately, and returns the samples left on disk for each URL.
async fn queued_on_shutdown(component: WriterComponent<RemoteWrite>) -> Vec<(String, u64)> {
    let drain_results = component.shutdown(Duration::ZERO).await;
    drain_results.into_iter().map(|(url, drained)| (url, drained.on_disk)).collect()
}

fn endpoint(url: &str) -> String {
    format!("endpoint {{\nurl = {url:?}\n}}\n")
}

#[tokio::test]
async fn pushed_samples_are_acknowledged_when_every_queue_has_stored_them() {
    let dir = tempfile::tempdir().unwrap();
    let by_tenant =
        "endpoint {\nurl = \"http://127.0.0.1:1/b\"\ntenant {\nlabel = \"team\"\ndefault = \"none\"\n}\n}\n";
    let source = endpoint("http://127.0.0.1:1/a") + by_tenant;
    let (_component, exports) =
        WriterComponent::<RemoteWrite>::build(arguments(&source), &setup(dir.path())).unwrap();

    let (sender, result) = tokio::sync::oneshot::channel();
    let receipt = model::Receipt::awaited(move |is_safe, rejection| drop(sender.send((is_safe, rejection))));
    let batch = testkit::samples(remote_write::FIRST_PUSH_SOURCE, 1_763_637_480_123, &[1.0]);
    exports.receiver.consume(Batch { receipt, ..batch });

    assert_eq!(result.await.unwrap(), (true, None));
}

#[tokio::test]
async fn queue_follows_endpoint_url_or_name_change() {
    let dir = tempfile::tempdir().unwrap();
    let (wrong, right) = ("http://127.0.0.1:1/wrong", "http://127.0.0.1:1/right");
    assert_eq!(
        queued_after_update(dir.path(), &endpoint(wrong), &endpoint(right)).await,
        [(right.to_owned(), 7)]
    );
    let dir = tempfile::tempdir().unwrap();
    let other = endpoint("http://127.0.0.1:1/other");
    let queued =
        queued_after_update(dir.path(), &(other.clone() + &endpoint(wrong)), &(endpoint(right) + &other))
            .await;
    assert_eq!(queued.iter().map(|(_, samples)| *samples).collect::<Vec<_>>(), [7, 7], "{queued:?}");
    let dir = tempfile::tempdir().unwrap();
    let named = "endpoint {\nname = \"main\"\nurl = \"http://127.0.0.1:1/wrong\"\n}\n";
    assert_eq!(queued_after_update(dir.path(), &endpoint(wrong), named).await, [(wrong.to_owned(), 7)]);
}

#[tokio::test]
async fn queue_follows_endpoint_changed_while_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let old = "http://127.0.0.1:1/wrong";
    // The corrected endpoint has run before, and left an empty queue.
    let (before, _) = WriterComponent::<RemoteWrite>::build(
        arguments(&endpoint("http://127.0.0.1:1/right")),
        &setup(dir.path()),
    )
    .unwrap();
    queued_on_shutdown(before).await;
    assert_eq!(queued_after_update(dir.path(), &endpoint(old), &endpoint(old)).await, [(old.to_owned(), 7)]);
    let (component, _) = WriterComponent::<RemoteWrite>::build(
        arguments(&endpoint("http://127.0.0.1:1/right")),
        &setup(dir.path()),
    )
    .unwrap();
    assert_eq!(queued_on_shutdown(component).await, [("http://127.0.0.1:1/right".to_owned(), 7)]);
}

#[tokio::test]
async fn queue_follows_component_renamed_while_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let url = "http://127.0.0.1:1/write";
    let subdir = |name: &str| dir.path().join(name);
    let before = subdir("prometheus.remote_write.a");
    assert_eq!(queued_after_update(&before, &endpoint(url), &endpoint(url)).await, [(url.to_owned(), 7)]);
    for (url, queued) in [("http://127.0.0.1:1/other", 0), (url, 7)] {
        let setup = setup(&subdir("prometheus.remote_write.b"));
        let (component, _) =
            WriterComponent::<RemoteWrite>::build(arguments(&endpoint(url)), &setup).unwrap();
        assert_eq!(queued_on_shutdown(component).await, [(url.to_owned(), queued)]);
    }
}

#[tokio::test]
async fn series_made_equal_by_write_relabeling_are_sent_once() {
    let dir = tempfile::tempdir().unwrap();
    let rule = "write_relabel_config {\naction = \"labeldrop\"\nregex = \"backend\"\n}";
    let source = format!(
        "endpoint {{\nurl = \"http://127.0.0.1:1/write\"\n{rule}\n}}\nendpoint {{\nurl = \"http://127.0.0.1:1/all\"\n}}"
    );
    let (component, exports) =
        WriterComponent::<RemoteWrite>::build(arguments(&source), &setup(dir.path())).unwrap();
    let mut layout = model::LayoutBuilder::default();
    ["0", "1"]
        .iter()
        .for_each(|backend| layout.push([("__name__", "m"), ("backend", *backend)].into_iter()).unwrap());
    exports.receiver.consume(Batch::new(1, Arc::new(layout.finish()), 1_763_637_480_123, vec![1.0, 2.0]));
    let queued: Vec<u64> =
        queued_on_shutdown(component).await.into_iter().map(|(_, samples)| samples).collect();
    assert_eq!(queued, [1, 2]);
}

#[test]
fn labeling_depends_only_on_which_external_labels_have_values() {
    let arguments = arguments("endpoint {\nurl = \"http://localhost/write\"\n}");

    let [a, b, empty] = ["a", "b", ""].map(|zone| {
        let external_labels = [("zone".to_owned(), zone.to_owned())].into();
        config("e", &arguments.endpoint[0], &external_labels, Path::new("unused")).unwrap().labeling
    });
    assert_eq!(a, b);
    assert_ne!(a, empty);
}
