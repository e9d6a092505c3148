//! Tests `discovery.file` with real directories.

use std::fs;
use std::path::Path;

use crate::support::{RunningComponent, running};

/// An interval so long that only the file watcher can trigger a refresh.
const LONG_INTERVAL: &str = "1h";

fn start(dir: &Path, pattern: &str, interval: &str) -> RunningComponent {
    let files = format!("files = [\"{}/{pattern}\"]\nrefresh_interval = \"{interval}\"", dir.display());
    running("discovery.file", &files).unwrap()
}

fn json(address: &str) -> String {
    format!("[{{\"targets\":[\"{address}\"]}}]")
}

/// Replaces a file atomically by writing a temporary file and renaming it.
fn replace_file(path: &Path, content: &str) {
    let staging = path.with_extension("tmp");
    fs::write(&staging, content).unwrap();
    fs::rename(staging, path).unwrap();
}

fn target(address: &str, path: &Path) -> String {
    format!("{{__address__=\"{address}\", __meta_filepath=\"{}\"}}", path.display())
}

#[tokio::test]
async fn detects_file_creation_change_and_removal() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (dir.path().join("a.json"), dir.path().join("b.yml"));
    replace_file(&a, &json("a:1"));
    replace_file(&b, "- targets: ['b:1']\n");
    let files = format!(
        "files = [\"{0}/*.json\", \"{0}/*.yml\"]\nrefresh_interval = \"{LONG_INTERVAL}\"",
        dir.path().display()
    );
    let mut running = running("discovery.file", &files).unwrap();
    assert_eq!(running.next_targets().await, [target("a:1", &a), target("b:1", &b)]);
    replace_file(&a, &json("a:2"));
    assert_eq!(running.next_targets().await, [target("a:2", &a), target("b:1", &b)]);
    let c = dir.path().join("c.json");
    replace_file(&c, &json("c:1"));
    assert_eq!(running.next_targets().await, [target("a:2", &a), target("b:1", &b), target("c:1", &c)]);
    fs::remove_file(&a).unwrap();
    assert_eq!(running.next_targets().await, [target("b:1", &b), target("c:1", &c)]);
    let metrics = running.metrics();
    assert!(metrics.contains(&format!("filename=\"{}\"", c.display())), "{metrics}");
    assert!(!metrics.contains(&format!("filename=\"{}\"", a.display())), "{metrics}");
    running.stop().await;
}

#[tokio::test]
async fn invalid_file_keeps_last_valid_targets() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (dir.path().join("a.json"), dir.path().join("b.json"));
    replace_file(&a, &json("a:1"));
    replace_file(&b, &json("b:1"));
    let mut running = start(dir.path(), "*.json", LONG_INTERVAL);
    running.next_targets().await;
    replace_file(&a, "[{");
    let message = running.wait_for_health("unhealthy", "a.json").await;
    assert!(message.starts_with("2 targets, some stale or missing: "), "{message}");
    replace_file(&b, &json("b:2"));
    assert_eq!(running.next_targets().await, [target("a:1", &a), target("b:2", &b)]);
    assert!(
        running
            .metrics()
            .lines()
            .any(|line| line.starts_with("prometheus_sd_file_read_errors_total") && !line.ends_with(" 0"))
    );
    replace_file(&a, &json("a:2"));
    assert_eq!(running.next_targets().await, [target("a:2", &a), target("b:2", &b)]);
    running.wait_for_health("healthy", "2 targets").await;
    running.stop().await;
}

#[tokio::test]
async fn directory_created_later_is_found_and_watched() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("later");
    let mut running = start(&dir, "a.json", "20ms");
    running.wait_for_health("healthy", "no file matches").await;
    assert!(running.metrics().contains("prometheus_sd_file_watcher_errors_total{"), "{}", running.metrics());
    fs::create_dir(&dir).unwrap();
    replace_file(&dir.join("a.json"), &json("a:1"));
    assert_eq!(running.next_targets().await, [target("a:1", &dir.join("a.json"))]);
    running
        .update(&format!("files = [\"{}/a.json\"]\nrefresh_interval = \"{LONG_INTERVAL}\"", dir.display()));
    running.wait_for_health("healthy", "1 targets").await;
    replace_file(&dir.join("a.json"), &json("a:2"));
    assert_eq!(running.next_targets().await, [target("a:2", &dir.join("a.json"))]);
    running.stop().await;
}

#[tokio::test]
async fn rejects_invalid_paths() {
    let error = running("discovery.file", "files = [\"/x/a.txt\"]").err().unwrap();
    assert!(error.contains("\"/x/a.txt\" must end in .json, .yml or .yaml"), "{error}");
}

#[tokio::test]
async fn watches_matching_directories_and_reports_unreadable_files() {
    let root = tempfile::tempdir().unwrap();
    let (a, b) = (root.path().join("a/x.json"), root.path().join("b/x.json"));
    fs::create_dir(root.path().join("a")).unwrap();
    replace_file(&a, &json("a:1"));
    let mut running = start(root.path(), "*/x.j*", LONG_INTERVAL);
    assert_eq!(running.next_targets().await, [target("a:1", &a)]);
    // Prepare the directory elsewhere, so that it already contains the file when it is detected.
    let staging = tempfile::tempdir_in(root.path().parent().unwrap()).unwrap();
    replace_file(&staging.path().join("x.json"), &json("b:1"));
    fs::rename(staging.path(), root.path().join("b")).unwrap();
    assert_eq!(running.next_targets().await, [target("a:1", &a), target("b:1", &b)]);
    replace_file(&b, &json("b:2"));
    assert_eq!(running.next_targets().await, [target("a:1", &a), target("b:2", &b)]);
    replace_file(&root.path().join("a/x.jar"), "");
    running.wait_for_health("unhealthy", "x.jar: the file name must end in .json, .yml or .yaml").await;
    running.stop().await;
}

#[tokio::test]
async fn unreadable_new_files_keep_previous_targets() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (dir.path().join("a.json"), dir.path().join("b.json"));
    replace_file(&a, &json("a:1"));
    replace_file(&b, "[{");
    let mut running = start(dir.path(), "a.json", LONG_INTERVAL);
    running.next_targets().await;
    running.update(&format!("files = [{b:?}]\nrefresh_interval = \"{LONG_INTERVAL}\""));
    let message = running.wait_for_health("unhealthy", "b.json: ").await;
    assert!(
        message.starts_with(&format!("keeping 1 previous targets, discovered from {}: ", a.display())),
        "{message}"
    );
    replace_file(&b, &json("b:1"));
    assert_eq!(running.next_targets().await, [target("b:1", &b)]);
    running.stop().await;
}
