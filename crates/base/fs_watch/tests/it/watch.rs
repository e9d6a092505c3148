//! Tests that watch real directories.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fs_watch::{Watcher, folder_of};

const SOON: Duration = Duration::from_secs(60);
/// The time to wait for an unexpected event. The tests do not rely on it to pass.
const QUIET: Duration = Duration::from_millis(50);

async fn told(watcher: &Watcher) -> bool {
    tokio::time::timeout(SOON, watcher.changed()).await.is_ok()
}

/// Waits until no more events arrive.
async fn settle(watcher: &Watcher) {
    while tokio::time::timeout(QUIET, watcher.changed()).await.is_ok() {}
}

fn watching(folder: &Path) -> Watcher {
    let mut watcher = Watcher::new();
    assert_eq!(watcher.watch([folder.to_owned()]), []);
    watcher
}

#[tokio::test]
async fn notifies_on_create_write_rename_and_remove() {
    let folder = tempfile::tempdir().unwrap();
    let (a, b) = (folder.path().join("a"), folder.path().join("b"));
    let watcher = watching(folder.path());
    for change in [
        &(|| fs::write(&a, "1")) as &dyn Fn() -> std::io::Result<()>,
        &|| fs::write(&a, "2"),
        &|| fs::rename(&a, &b),
        &|| fs::remove_file(&b),
    ] {
        settle(&watcher).await;
        change().unwrap();
        assert!(told(&watcher).await);
    }
}

#[tokio::test]
async fn ignores_reads_and_other_directories() {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let file = folder.path().join("a");
    fs::write(&file, "1").unwrap();
    let watcher = watching(folder.path());
    settle(&watcher).await;
    fs::read(&file).unwrap();
    fs::read_dir(folder.path()).unwrap().count();
    fs::write(other.path().join("x"), "1").unwrap();
    assert!(tokio::time::timeout(QUIET, watcher.changed()).await.is_err());
}

#[tokio::test]
async fn all_watchers_of_a_directory_are_notified() {
    let folder = tempfile::tempdir().unwrap();
    let (first, second) = (watching(folder.path()), watching(folder.path()));
    fs::write(folder.path().join("a"), "1").unwrap();
    assert!(told(&first).await && told(&second).await);
    drop(first);
    settle(&second).await;
    fs::write(folder.path().join("b"), "1").unwrap();
    assert!(told(&second).await);
}

#[tokio::test]
async fn directory_removed_from_the_set_is_unwatched() {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut watcher = watching(folder.path());
    assert_eq!(watcher.watch([other.path().to_owned()]), []);
    fs::write(folder.path().join("a"), "1").unwrap();
    assert!(tokio::time::timeout(QUIET, watcher.changed()).await.is_err());
    fs::write(other.path().join("a"), "1").unwrap();
    assert!(told(&watcher).await);
}

#[tokio::test]
async fn missing_directory_is_reported_and_watched_later() {
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("later");
    let mut watcher = Watcher::new();
    let blind = watcher.watch([folder.clone()]);
    assert_eq!(blind.len(), 1);
    assert_eq!(blind[0].folder, folder);
    for _ in 0..2 {
        fs::create_dir(&folder).unwrap();
        assert_eq!(watcher.watch([folder.clone()]), []);
        settle(&watcher).await;
        fs::write(folder.join("a"), "1").unwrap();
        assert!(told(&watcher).await);
        fs::remove_dir_all(&folder).unwrap();
        settle(&watcher).await;
    }
}

#[tokio::test]
async fn notifies_on_symlink_swap() {
    // As Kubernetes mounts secrets: file -> ..data/file, ..data -> ..1, and ..data is swapped.
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    fs::create_dir(at("..1")).unwrap();
    fs::create_dir(at("..2")).unwrap();
    std::os::unix::fs::symlink("..1", at("..data")).unwrap();
    let watcher = watching(folder.path());
    settle(&watcher).await;
    std::os::unix::fs::symlink("..2", at("..next")).unwrap();
    fs::rename(at("..next"), at("..data")).unwrap();
    assert!(told(&watcher).await);
}

#[test]
fn parent_of_bare_file_name_is_working_directory() {
    assert_eq!(folder_of(Path::new("a")), PathBuf::from("."));
    assert_eq!(folder_of(Path::new("/x/a")), PathBuf::from("/x"));
}

#[tokio::test]
async fn notifies_for_relative_directories() {
    // Tests share their working directory, so this test writes only into its own subdirectory.
    let folder = tempfile::tempdir_in(".").unwrap();
    let relative = Path::new(".").join(folder.path().file_name().unwrap());
    let watcher = watching(&relative);
    settle(&watcher).await;
    fs::write(relative.join("a"), "1").unwrap();
    assert!(told(&watcher).await);
}
