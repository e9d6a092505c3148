//! A file that exists while the open windows of a component are not stored.
//!
//! A process that finds it knows that the windows around its start lack the samples of its predecessor. The
//! content is the [coverage](aggregate::Aggregator::coverage) of that process, and is empty for 1.1.0.

use std::io;
use std::path::{Path, PathBuf};

use platform::atomic_file::{self, Durability};
use tokio::task::JoinHandle;

const FILE_NAME: &str = "aggregate.running";

/// The marker of one component. At most one change is in progress, and failures are logged.
pub(super) struct RunMarker {
    path: PathBuf,
    coverage: Option<Vec<u8>>,
    change: Option<JoinHandle<()>>,
}

impl RunMarker {
    pub(super) fn open(directory: &Path) -> Self {
        let path = directory.join(FILE_NAME);
        Self { coverage: std::fs::read(&path).ok(), path, change: None }
    }

    /// Returns the content of the file, if it exists.
    pub(super) fn coverage(&self) -> Option<&[u8]> {
        self.coverage.as_deref()
    }

    /// Starts to write the file if its content differs, unless a change is in progress.
    pub(super) fn update(&mut self, coverage: &[u8]) {
        if self.coverage() == Some(coverage) || self.change.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }

        let content = self.coverage.insert(coverage.to_vec()).clone();
        self.start(move |path| atomic_file::replace(path, &content, Durability::PowerLoss));
    }

    /// Removes the file, because the windows are stored or no longer needed.
    pub(super) async fn clear(&mut self) {
        self.wait().await;

        self.coverage = None;
        self.start(|path| if path.exists() { std::fs::remove_file(path) } else { Ok(()) });
        self.wait().await;
    }

    /// Waits for the change that is in progress.
    pub(super) async fn wait(&mut self) {
        if let Some(change) = self.change.take() {
            // The task logs its own failure.
            let _ = change.await;
        }
    }

    fn start(&mut self, change: impl FnOnce(&Path) -> io::Result<()> + Send + 'static) {
        let path = self.path.clone();

        self.change = Some(attribution::spawn_blocking(move || {
            if let Err(error) = change(&path) {
                tracing::warn!(path = %path.display(), %error, "failed to store state; the next start will be without it");
            }
        }));
    }
}
