//! Tests of `local.file` with real files.

use std::fs;
use std::path::Path;

use conformance::RunningComponent;
use syntax::{FromValue as _, OptionalSecret};

fn start(body: &str) -> Result<RunningComponent, String> {
    RunningComponent::start(local_components::COMPONENTS, "local.file", body)
}

fn content(running: &RunningComponent) -> OptionalSecret {
    OptionalSecret::from_value(running.exports.to_object().unwrap().get("content").unwrap()).unwrap()
}

async fn next_content(running: &mut RunningComponent) -> OptionalSecret {
    running.next().await;
    content(running)
}

fn arguments(path: &Path, extra: &str) -> String {
    format!("filename = \"{}\"\n{extra}", path.display())
}

fn replace(path: &Path, text: &str) {
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, text).unwrap();
    fs::rename(temporary, path).unwrap();
}

#[tokio::test]
async fn content_is_exported_at_start_and_follows_changes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    fs::write(&path, "one\n").unwrap();
    let mut running = start(&arguments(&path, "poll_frequency = \"1h\"")).unwrap();
    assert_eq!(content(&running), OptionalSecret::plain("one\n"));
    running.wait_for_health("healthy", "read file").await;
    replace(&path, "two");
    assert_eq!(next_content(&mut running).await.expose(), "two");
    fs::write(&path, "three").unwrap();
    assert_eq!(next_content(&mut running).await.expose(), "three");
    let metrics = running.metrics();
    assert!(metrics.contains("local_file_timestamp_last_accessed_unix_seconds{"), "{metrics}");
    running.stop().await;
}

#[tokio::test]
async fn byte_order_marks_and_utf16_are_decoded() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    for saved in [&b"\xef\xbb\xbfone\n"[..], b"\xff\xfeo\0n\0e\0\n\0", b"\xfe\xff\0o\0n\0e\0\n"] {
        fs::write(&path, saved).unwrap();
        let running = start(&arguments(&path, "")).unwrap();
        assert_eq!(content(&running), OptionalSecret::plain("one\n"));
        running.stop().await;
    }
}

#[tokio::test]
async fn read_error_keeps_content_and_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "poll_frequency = \"1h\"")).unwrap();
    fs::remove_file(&path).unwrap();
    running.wait_for_health("unhealthy", "failed to read file").await;
    fs::write(dir.path().join("b"), [0xff]).unwrap();
    fs::rename(dir.path().join("b"), &path).unwrap();
    running.wait_for_health("unhealthy", "the file is neither UTF-8 nor UTF-16 text").await;
    assert!(running.has_no_new_exports(), "the previous content is kept");
    replace(&path, "back");
    assert_eq!(next_content(&mut running).await.expose(), "back");
    running.wait_for_health("healthy", "read file").await;
    running.stop().await;
}

#[tokio::test]
async fn is_secret_hides_content_and_can_be_updated() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    fs::write(&path, "hunter2").unwrap();
    let mut running = start(&arguments(&path, "is_secret = true")).unwrap();
    assert_eq!(content(&running), OptionalSecret::hidden("hunter2"));
    assert!(!format!("{:?}", content(&running)).contains("hunter2"));
    running.update(&arguments(&path, ""));
    assert_eq!(next_content(&mut running).await, OptionalSecret::plain("hunter2"));
    running.stop().await;
}

#[tokio::test]
async fn poll_detector_detects_changes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "detector = \"poll\"\npoll_frequency = \"10ms\"")).unwrap();
    replace(&path, "two");
    assert_eq!(next_content(&mut running).await.expose(), "two");
    running.stop().await;
}

#[tokio::test]
async fn new_filename_is_watched_after_update() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (path, next) = (dir.path().join("a"), other.path().join("b"));
    fs::write(&path, "one").unwrap();
    let mut running = start(&arguments(&path, "")).unwrap();
    running.update(&arguments(&next, ""));
    running.wait_for_health("unhealthy", "b: No such file").await;
    fs::write(&next, "two").unwrap();
    assert_eq!(next_content(&mut running).await.expose(), "two");
    running.stop().await;
}

#[tokio::test]
async fn invalid_arguments_and_missing_files_are_rejected() {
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
