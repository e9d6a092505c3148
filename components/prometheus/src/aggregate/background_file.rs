//! A small file that a running component keeps up to date without waiting for the disk.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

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
        self.start(|path| replace(path, &encode()?));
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

/// Replaces a file atomically, because a truncated list would look complete.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let (_, temporary) = write_temporary(path, content)?;
    std::fs::rename(temporary, path)
}

/// Writes and syncs a file that can replace the one at `path`, and returns it with its own path.
pub(super) fn write_temporary(path: &Path, content: &[u8]) -> io::Result<(File, PathBuf)> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);

    let mut file = create_file(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;

    Ok((file, temporary))
}

/// Creates an empty file, and its directory if necessary.
pub(super) fn create_file(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    File::create(path)
}
