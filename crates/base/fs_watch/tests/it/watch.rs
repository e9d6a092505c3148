//! Tests that watch real directories.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fs_watch::{Watcher, parent_dir};

const EVENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The time to wait for an unexpected event. The tests do not rely on it to pass.
const QUIET_PERIOD: Duration = Duration::from_millis(50);

async fn is_notified(watcher: &Watcher) -> bool {
    tokio::time::timeout(EVENT_TIMEOUT, watcher.changed()).await.is_ok()
}

/// Waits until no more events arrive.
async fn drain_events(watcher: &Watcher) {
    while tokio::time::timeout(QUIET_PERIOD, watcher.changed()).await.is_ok() {}
}

fn watcher_for(dir: &Path) -> Watcher {
    let mut watcher = Watcher::new();
    assert_eq!(watcher.watch([dir.to_owned()]), []);
    watcher
}

#[tokio::test]
async fn notifies_on_create_write_rename_and_remove() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (dir.path().join("a"), dir.path().join("b"));
    let watcher = watcher_for(dir.path());
    for change in [
        &(|| fs::write(&a, "1")) as &dyn Fn() -> std::io::Result<()>,
        &|| fs::write(&a, "2"),
        &|| fs::rename(&a, &b),
        &|| fs::remove_file(&b),
    ] {
        drain_events(&watcher).await;
        change().unwrap();
        assert!(is_notified(&watcher).await);
    }
}

#[tokio::test]
async fn ignores_reads_and_other_directories() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let file = dir.path().join("a");
    fs::write(&file, "1").unwrap();
    let watcher = watcher_for(dir.path());
    drain_events(&watcher).await;
    fs::read(&file).unwrap();
    fs::read_dir(dir.path()).unwrap().count();
    fs::write(other.path().join("x"), "1").unwrap();
    assert!(tokio::time::timeout(QUIET_PERIOD, watcher.changed()).await.is_err());
}

#[tokio::test]
async fn all_watchers_of_a_directory_are_notified() {
    let dir = tempfile::tempdir().unwrap();
    let (first, second) = (watcher_for(dir.path()), watcher_for(dir.path()));
    fs::write(dir.path().join("a"), "1").unwrap();
    assert!(is_notified(&first).await && is_notified(&second).await);
    drop(first);
    drain_events(&second).await;
    fs::write(dir.path().join("b"), "1").unwrap();
    assert!(is_notified(&second).await);
}

#[tokio::test]
async fn directory_removed_from_the_set_is_unwatched() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut watcher = watcher_for(dir.path());
    assert_eq!(watcher.watch([other.path().to_owned()]), []);
    fs::write(dir.path().join("a"), "1").unwrap();
    assert!(tokio::time::timeout(QUIET_PERIOD, watcher.changed()).await.is_err());
    fs::write(other.path().join("a"), "1").unwrap();
    assert!(is_notified(&watcher).await);
}

#[tokio::test]
async fn missing_directory_is_reported_and_watched_later() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("later");
    let mut watcher = Watcher::new();
    let failures = watcher.watch([dir.clone()]);
    assert_eq!(failures.len(), 1);
    assert_eq!(failures[0].dir, dir);
    for _ in 0..2 {
        fs::create_dir(&dir).unwrap();
        assert_eq!(watcher.watch([dir.clone()]), []);
        drain_events(&watcher).await;
        fs::write(dir.join("a"), "1").unwrap();
        assert!(is_notified(&watcher).await);
        fs::remove_dir_all(&dir).unwrap();
        drain_events(&watcher).await;
    }
}

#[tokio::test]
async fn notifies_on_symlink_swap() {
    // As Kubernetes mounts secrets: file -> ..data/file, ..data -> ..1, and ..data is swapped.
    let dir = tempfile::tempdir().unwrap();
    let path_of = |name: &str| dir.path().join(name);
    fs::create_dir(path_of("..1")).unwrap();
    fs::create_dir(path_of("..2")).unwrap();
    std::os::unix::fs::symlink("..1", path_of("..data")).unwrap();
    let watcher = watcher_for(dir.path());
    drain_events(&watcher).await;
    std::os::unix::fs::symlink("..2", path_of("..next")).unwrap();
    fs::rename(path_of("..next"), path_of("..data")).unwrap();
    assert!(is_notified(&watcher).await);
}

#[test]
fn parent_of_bare_file_name_is_working_directory() {
    assert_eq!(parent_dir(Path::new("a")), PathBuf::from("."));
    assert_eq!(parent_dir(Path::new("/x/a")), PathBuf::from("/x"));
}

#[tokio::test]
async fn notifies_for_relative_directories() {
    // Tests share their working directory, so this test writes only into its own subdirectory.
    let dir = tempfile::tempdir_in(".").unwrap();
    let relative = Path::new(".").join(dir.path().file_name().unwrap());
    let watcher = watcher_for(&relative);
    drain_events(&watcher).await;
    fs::write(relative.join("a"), "1").unwrap();
    assert!(is_notified(&watcher).await);
}
