//! Tests of `prometheus.remote_write` that need no receiver; delivery over real sockets is tested end to end.

use component::{Component as _, Services};
use sink::Writing;
use syntax::Scope;

use super::*;

fn setup(folder: &Path) -> Setup {
    Setup::detached("prometheus.remote_write.x", folder, Services::default())
}

fn arguments(source: &str) -> Arguments {
    syntax::decode_str(source, &Scope::new()).unwrap()
}

#[test]
fn disk_queue_size_is_explicit_or_from_volume() {
    let of = |block: &str| {
        let source = format!("endpoint {{\nurl = \"http://localhost/write\"\n{block}\n}}");
        let arguments: Arguments =
            syntax::decode_str(&source, &Scope::new()).map_err(|error| error.to_string())?;
        Ok::<_, String>(arguments.endpoint[0].disk_queue.config(Path::new("/data")))
    };
    assert_eq!(of("").map(|disk| (disk.max_bytes, disk.fsync)), Ok((None, false)));
    let given = of("disk_queue {\nmax_bytes = 2097152\nfsync = true\n}");
    assert_eq!(given.map(|disk| (disk.max_bytes, disk.fsync)), Ok((Some(2_097_152), true)));
    assert!(of("disk_queue {\nmax_bytes = 5\n}").unwrap_err().contains("at least 1048576"));
}

#[test]
fn remote_write_v2_is_experimental() {
    let unsettled = |more: &str| {
        RemoteWrite::unsettled(&arguments(&format!(
            "endpoint {{\nurl = \"http://127.0.0.1:1/write\"\n{more}\n}}"
        )))
    };
    assert_eq!(unsettled("").len(), 0);
    let found = unsettled("protobuf_message = \"io.prometheus.write.v2.Request\"");
    assert!(matches!(found.as_slice(), [only] if only.what.contains("v2")), "{found:?}");
}

/// Builds a component, queues samples that cannot be delivered, and updates it to `after`. Returns the
/// samples left on disk.
async fn after_an_update(folder: &Path, before: &str, after: &str) -> Vec<(String, u64)> {
    let setup = setup(folder);
    let (mut component, exports) = Writing::<RemoteWrite>::build(arguments(before), &setup).unwrap();
    let mut layout = model::LayoutBuilder::default();
    (0..7).for_each(|i| layout.push([("__name__", format!("m{i}").as_str())].into_iter()).unwrap());
    exports.receiver.consume(Batch::new(1, Arc::new(layout.finish()), 1_763_637_480_123, vec![1.0; 7]));
    component.update(arguments(after), &setup).await;
    left(component).await
}

/// Shuts a component down immediately, and returns the samples left on disk for each URL.
async fn left(component: Writing<RemoteWrite>) -> Vec<(String, u64)> {
    let ended = component.shutdown(Duration::ZERO).await;
    ended.into_iter().map(|(url, drained)| (url, drained.on_disk)).collect()
}

fn endpoint(url: &str) -> String {
    format!("endpoint {{\nurl = {url:?}\n}}\n")
}

#[tokio::test]
async fn queue_follows_endpoint_url_or_name_change() {
    let folder = tempfile::tempdir().unwrap();
    let (wrong, right) = ("http://127.0.0.1:1/wrong", "http://127.0.0.1:1/right");
    assert_eq!(
        after_an_update(folder.path(), &endpoint(wrong), &endpoint(right)).await,
        [(right.to_owned(), 7)]
    );
    let folder = tempfile::tempdir().unwrap();
    let other = endpoint("http://127.0.0.1:1/other");
    let waiting =
        after_an_update(folder.path(), &(other.clone() + &endpoint(wrong)), &(endpoint(right) + &other))
            .await;
    assert_eq!(waiting.iter().map(|(_, samples)| *samples).collect::<Vec<_>>(), [7, 7], "{waiting:?}");
    let folder = tempfile::tempdir().unwrap();
    let named = "endpoint {\nname = \"main\"\nurl = \"http://127.0.0.1:1/wrong\"\n}\n";
    assert_eq!(after_an_update(folder.path(), &endpoint(wrong), named).await, [(wrong.to_owned(), 7)]);
}

#[tokio::test]
async fn queue_follows_endpoint_changed_while_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let old = "http://127.0.0.1:1/wrong";
    // The right one has run before, and left an empty queue.
    let (before, _) = Writing::<RemoteWrite>::build(
        arguments(&endpoint("http://127.0.0.1:1/right")),
        &setup(folder.path()),
    )
    .unwrap();
    left(before).await;
    assert_eq!(after_an_update(folder.path(), &endpoint(old), &endpoint(old)).await, [(old.to_owned(), 7)]);
    let (component, _) = Writing::<RemoteWrite>::build(
        arguments(&endpoint("http://127.0.0.1:1/right")),
        &setup(folder.path()),
    )
    .unwrap();
    assert_eq!(left(component).await, [("http://127.0.0.1:1/right".to_owned(), 7)]);
}

#[tokio::test]
async fn queue_follows_component_renamed_while_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let url = "http://127.0.0.1:1/write";
    let below = |name: &str| folder.path().join(name);
    let before = below("prometheus.remote_write.a");
    assert_eq!(after_an_update(&before, &endpoint(url), &endpoint(url)).await, [(url.to_owned(), 7)]);
    for (url, waiting) in [("http://127.0.0.1:1/other", 0), (url, 7)] {
        let setup = setup(&below("prometheus.remote_write.b"));
        let (component, _) = Writing::<RemoteWrite>::build(arguments(&endpoint(url)), &setup).unwrap();
        assert_eq!(left(component).await, [(url.to_owned(), waiting)]);
    }
}

#[tokio::test]
async fn series_made_equal_by_write_relabeling_are_sent_once() {
    let folder = tempfile::tempdir().unwrap();
    let rule = "write_relabel_config {\naction = \"labeldrop\"\nregex = \"backend\"\n}";
    let source = format!(
        "endpoint {{\nurl = \"http://127.0.0.1:1/write\"\n{rule}\n}}\nendpoint {{\nurl = \"http://127.0.0.1:1/all\"\n}}"
    );
    let (component, exports) =
        Writing::<RemoteWrite>::build(arguments(&source), &setup(folder.path())).unwrap();
    let mut layout = model::LayoutBuilder::default();
    ["0", "1"]
        .iter()
        .for_each(|backend| layout.push([("__name__", "m"), ("backend", *backend)].into_iter()).unwrap());
    exports.receiver.consume(Batch::new(1, Arc::new(layout.finish()), 1_763_637_480_123, vec![1.0, 2.0]));
    let waiting: Vec<u64> = left(component).await.into_iter().map(|(_, samples)| samples).collect();
    assert_eq!(waiting, [1, 2]);
}
