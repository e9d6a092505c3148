//! Notifies callers that something in a directory has changed. The caller then reads the directory to find
//! out what.
//!
//! Directories are watched instead of files, because files are replaced by renaming, and Kubernetes swaps
//! symlinks next to them.
//!
//! All watchers of a process share one instance of the system's notification facility, because Linux limits a
//! user to 128. Events can be missed (network file systems, limits, directories that are created later), so
//! callers also poll at their own interval and then call [`Watcher::watch`] again.

mod hub;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hub::Subscriber;

/// A directory that could not be watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchFailure {
    /// The directory.
    pub dir: PathBuf,
    /// The cause of the failure.
    pub cause: String,
}

/// Watches a set of directories until it is dropped.
#[derive(Debug)]
pub struct Watcher {
    subscriber: Arc<Subscriber>,
    dirs: BTreeSet<PathBuf>,
}

impl Default for Watcher {
    fn default() -> Self {
        Self::new()
    }
}

impl Watcher {
    /// A watcher that watches nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self { subscriber: Arc::default(), dirs: BTreeSet::new() }
    }

    /// Watches exactly these directories, non-recursively, and returns those that could not be watched.
    /// Existing watches are renewed, because a directory may have been removed and recreated.
    pub fn watch(&mut self, dirs: impl IntoIterator<Item = PathBuf>) -> Vec<WatchFailure> {
        // Events contain absolute paths. A path that cannot be made absolute is rejected below.
        let to_absolute = |dir: PathBuf| std::path::absolute(&dir).unwrap_or(dir);
        let dirs: BTreeSet<PathBuf> = dirs.into_iter().map(to_absolute).collect();
        for removed in self.dirs.difference(&dirs) {
            hub::unsubscribe(removed, &self.subscriber);
        }
        let mut failures = Vec::new();
        for dir in &dirs {
            if let Err(cause) = hub::subscribe(dir, &self.subscriber) {
                failures.push(WatchFailure { dir: dir.clone(), cause });
            }
        }
        self.dirs = dirs;
        failures
    }

    /// Waits until something has changed since the last call. Several changes may be coalesced. Cancel-safe.
    pub async fn changed(&self) {
        self.subscriber.changed().await;
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        for dir in &self.dirs {
            hub::unsubscribe(dir, &self.subscriber);
        }
    }
}

/// Returns the directory to watch for changes to a file.
#[must_use]
pub fn parent_dir(file: &Path) -> PathBuf {
    match file.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => dir.to_owned(),
        _ => PathBuf::from("."),
    }
}
