//! An empty file that exists while the open windows of a component are not stored.
//!
//! A process that finds it knows that the windows around its start lack the samples of its predecessor. After
//! a first start, those windows have all samples that exist.

use std::io;
use std::path::Path;

use super::background_file::BackgroundFile;

const FILE_NAME: &str = "aggregate.running";

/// The marker of one component.
pub(super) struct RunMarker {
    file: BackgroundFile,
    was_left_behind: bool,
}

impl RunMarker {
    pub(super) fn open(directory: &Path) -> Self {
        let path = directory.join(FILE_NAME);
        Self { was_left_behind: path.exists(), file: BackgroundFile::new(path) }
    }

    /// Whether the previous process has ended without storing its open windows.
    pub(super) fn was_left_behind(&self) -> bool {
        self.was_left_behind
    }

    /// Starts to create the file.
    pub(super) fn set(&mut self) {
        if !self.was_left_behind {
            self.file.replace(|| Ok(Vec::new()));
        }
    }

    /// Removes the file, because the windows are stored or no longer needed.
    pub(super) async fn clear(&mut self) {
        self.file.wait().await;

        self.file.start(remove);
        self.file.wait().await;
    }
}

fn remove(path: &Path) -> io::Result<()> {
    if path.exists() { std::fs::remove_file(path) } else { Ok(()) }
}
