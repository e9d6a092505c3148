//! Remembers across restarts that the files hold data of a source with stored positions.
//!
//! Such a source continues where it stopped, so truncating the files would lose the data for good. The marker
//! is in the storage directory, like the positions: deleting that directory resets both.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use component::ClassifiedError;

use super::writer::ExistingContent;

/// The name of the marker. Its content is the `path` argument.
const FILE: &str = "resumed_path";

/// The marker in the storage directory of one exporter.
pub(super) struct ResumeMarker {
    directory: PathBuf,
    /// The `path` argument that the marker names.
    pattern: Option<String>,
}

impl ResumeMarker {
    /// Reads the marker, if there is one.
    pub fn load(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), pattern: fs::read_to_string(directory.join(FILE)).ok() }
    }

    /// Returns what must happen to the content of the files at `pattern`.
    pub fn existing_content(&self, pattern: &str) -> ExistingContent {
        if self.pattern.as_deref() == Some(pattern) { ExistingContent::Keep } else { ExistingContent::Stale }
    }

    /// Makes later runs keep the files at `pattern`.
    pub fn keep(&mut self, pattern: &str) -> Result<(), ClassifiedError> {
        if self.existing_content(pattern) == ExistingContent::Keep {
            return Ok(());
        }

        self.store(pattern).map_err(|error| {
            let message = format!(
                "cannot write to {:?}: {error}; set append = true to keep the file at a restart",
                self.directory
            );
            net::classify(&error).error(message)
        })?;
        self.pattern = Some(pattern.to_owned());
        Ok(())
    }

    fn store(&self, pattern: &str) -> io::Result<()> {
        delivery::create_private_directory(&self.directory)?;
        fs::write(self.directory.join(FILE), pattern)
    }
}
