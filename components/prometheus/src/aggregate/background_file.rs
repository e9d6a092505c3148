//! A small file that a running component keeps up to date without waiting for the disk.

use std::io;
use std::path::{Path, PathBuf};

use platform::atomic_file::{self, Durability};
use tokio::task::JoinHandle;

/// A file with at most one change in progress. Failures are logged.
pub(super) struct BackgroundFile {
    path: PathBuf,
    pending: Option<JoinHandle<()>>,
}

impl BackgroundFile {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, pending: None }
    }

    /// Whether a change is in progress, so that no other one may start.
    pub(super) fn is_busy(&self) -> bool {
        self.pending.as_ref().is_some_and(|change| !change.is_finished())
    }

    /// Starts to replace the content with the result of `encode`.
    pub(super) fn replace(&mut self, encode: impl FnOnce() -> io::Result<Vec<u8>> + Send + 'static) {
        self.start(|path| atomic_file::replace(path, &encode()?, Durability::PowerLoss));
    }

    /// Waits for the change that is in progress.
    pub(super) async fn wait(&mut self) {
        if let Some(change) = self.pending.take() {
            // The task logs its own failure.
            let _ = change.await;
        }
    }

    /// Starts a change, which gets the path of the file.
    pub(super) fn start(&mut self, change: impl FnOnce(&Path) -> io::Result<()> + Send + 'static) {
        let path = self.path.clone();

        self.pending = Some(attribution::spawn_blocking(move || {
            if let Err(error) = change(&path) {
                tracing::warn!(path = %path.display(), %error, "failed to store state; the next start will be without it");
            }
        }));
    }
}
