//! Tests of `local.file` with real files.

use std::fs;
use std::path::Path;

use conformance::Running;
use syntax::{FromValue as _, OptionalSecret};

fn start(body: &str) -> Result<Running, String> {
    Running::start(local_components::COMPONENTS, "local.file", body)
}

fn content(running: &Running) -> OptionalSecret {
    OptionalSecret::from_value(running.exports.to_object().unwrap().get("content").unwrap()).unwrap()
}

async fn changed(running: &mut Running) -> OptionalSecret {
    running.next().await;
    content(running)
}

fn arguments(path: &Path, more: &str) -> String {
    format!("filename = \"{}\"\n{more}", path.display())
}

fn replace(path: &Path, text: &str) {
    let beside = path.with_extension("tmp");
    fs::write(&beside, text).unwrap();
    fs::rename(beside, path).unwrap();
}

#[tokio::test]
async fn the_content_is_there_from_the_start_and_follows_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    fs::write(&path, "one\n").unwrap();
    let mut running = start(&arguments(&path, "poll_frequency = \"1h\"")).unwrap();
    assert_eq!(content(&running), OptionalSecret::plain("one\n"));
    running.until("healthy", "read file").await;
    replace(&path, "two");
    assert_eq!(changed(&mut running).await.expose(), "two");
    fs::write(&path, "three").unwrap();
    assert_eq!(changed(&mut running).await.expose(), "three");
    let metrics = running.metrics();
    assert!(metrics.contains("local_file_timestamp_last_accessed_unix_seconds{"), "{metrics}");
    running.stop().await;
}

#[tokio::test]
async fn the_content_is_the_same_whatever_editor_saved_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    for saved in [&b"\xef\xbb\xbfone\n"[..], b"\xff\xfeo\0n\0e\0\n\0", b"\xfe\xff\0o\0n\0e\0\n"] {
        fs::write(&path, saved).unwrap();
        let running = start(&arguments(&path, "")).unwrap();
        assert_eq!(content(&running), OptionalSecret::plain("one\n"));
        running.stop().await;
    }
}

#[tokio::test]
async fn a_file_that_cannot_be_read_leaves_the_content_and_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "poll_frequency = \"1h\"")).unwrap();
    fs::remove_file(&path).unwrap();
    running.until("unhealthy", "failed to read file").await;
    fs::write(folder.path().join("b"), [0xff]).unwrap();
    fs::rename(folder.path().join("b"), &path).unwrap();
    running.until("unhealthy", "it is neither UTF-8 nor UTF-16 text").await;
    assert!(running.is_quiet(), "the content of before stays");
    replace(&path, "back");
    assert_eq!(changed(&mut running).await.expose(), "back");
    running.until("healthy", "read file").await;
    running.stop().await;
}

#[tokio::test]
async fn a_secret_stays_one_and_the_mark_can_be_changed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    fs::write(&path, "hunter2").unwrap();
    let mut running = start(&arguments(&path, "is_secret = true")).unwrap();
    assert_eq!(content(&running), OptionalSecret::hidden("hunter2"));
    assert!(!format!("{:?}", content(&running)).contains("hunter2"));
    running.update(&arguments(&path, ""));
    assert_eq!(changed(&mut running).await, OptionalSecret::plain("hunter2"));
    running.stop().await;
}

#[tokio::test]
async fn polling_alone_sees_changes_too() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "detector = \"poll\"\npoll_frequency = \"10ms\"")).unwrap();
    replace(&path, "two");
    assert_eq!(changed(&mut running).await.expose(), "two");
    running.stop().await;
}

#[tokio::test]
async fn another_file_is_followed_after_an_update() {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (path, next) = (folder.path().join("a"), other.path().join("b"));
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "")).unwrap();
    running.update(&arguments(&next, ""));
    running.until("unhealthy", "b: No such file").await;
    fs::write(&next, "two").unwrap();
    assert_eq!(changed(&mut running).await.expose(), "two");
    running.stop().await;
}

#[tokio::test]
async fn wrong_arguments_and_missing_files_are_refused() {
    for (body, part) in [
        ("", "filename"),
        ("filename = \"/no/such/file\"", "failed to read file: /no/such/file"),
        ("filename = \"/x\"\npoll_frequency = \"0s\"", "poll_frequency must be greater than 0"),
        ("filename = \"/x\"\ndetector = \"guess\"", "guess"),
    ] {
        let error = start(body).err().unwrap();
        assert!(error.contains(part), "{body}: {error}");
    }
}
