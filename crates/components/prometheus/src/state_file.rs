//! A file that keeps the state of a component across a restart.
//!
//! It contains the state, followed by its XXH3 hash as a little-endian u64.

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use platform::atomic_file::{self, Durability};
use xxhash_rust::xxh3::xxh3_64;

/// The location of a state.
#[derive(Clone)]
pub(crate) struct StateFile {
    directory: PathBuf,
    path: PathBuf,
}

impl StateFile {
    pub(crate) fn new(directory: &Path, name: &str) -> Self {
        Self { directory: directory.to_owned(), path: directory.join(name) }
    }

    /// Replaces the state atomically, and returns whether that succeeded. It logs a failure. An empty state
    /// has no file.
    pub(crate) async fn save(&self, state: Vec<u8>) -> bool {
        if state.is_empty() {
            self.discard().await;
            return self.modified().is_none();
        }

        let file = self.clone();
        let result = attribution::spawn_blocking(move || file.write(state)).await;

        let result = result.unwrap_or_else(|error| Err(io::Error::other(error)));
        if let Err(error) = &result {
            tracing::warn!(path = %self.path.display(), %error, "failed to store state; the next start will be without it");
        }
        result.is_ok()
    }

    /// Deletes the state, if there is one, and logs a failure.
    pub(crate) async fn discard(&self) {
        let path = self.path.clone();

        // On a read-only file system, deleting a missing file does not fail with `NotFound`.
        let delete = move || if path.exists() { std::fs::remove_file(&path) } else { Ok(()) };

        let result = attribution::spawn_blocking(delete).await;
        if let Err(error) = result.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(path = %self.path.display(), %error, "failed to delete outdated state");
        }
    }

    /// Returns when the state was stored, if there is one.
    pub(crate) fn modified(&self) -> Option<SystemTime> {
        std::fs::metadata(&self.path).and_then(|metadata| metadata.modified()).ok()
    }

    /// Deletes the file and passes its state to `apply`, which returns `None` for a malformed one.
    pub(crate) fn restore(&self, apply: impl FnOnce(&[u8]) -> Option<()>) {
        self.apply(self.take(), apply);
    }

    /// Like [`StateFile::restore`], but keeps the file. For state that may be used twice.
    pub(crate) fn read(&self, apply: impl FnOnce(&[u8]) -> Option<()>) {
        self.apply(std::fs::read(&self.path).and_then(verify), apply);
    }

    fn apply(&self, state: io::Result<Vec<u8>>, apply: impl FnOnce(&[u8]) -> Option<()>) {
        let result = state
            .and_then(|state| apply(&state).ok_or_else(|| io::Error::other("the format is not supported")));

        if let Err(error) = result
            && !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
        {
            tracing::warn!(path = %self.path.display(), %error, "failed to restore state; starting without it");
        }
    }

    fn write(&self, mut state: Vec<u8>) -> io::Result<()> {
        let checksum = xxh3_64(&state).to_le_bytes();
        state.reserve_exact(checksum.len());
        state.extend(checksum);

        atomic_file::replace(&self.path, &state, Durability::PowerLoss)
    }

    /// The deletion must be durable first: restoring totals again after a crash would set them back, which
    /// `rate()` reads as a large increase.
    fn take(&self) -> io::Result<Vec<u8>> {
        let bytes = std::fs::read(&self.path)?;
        std::fs::remove_file(&self.path)?;
        platform::fs::sync_directory(&self.directory)?;

        verify(bytes)
    }
}

/// Returns the state in the content of a file.
fn verify(mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let checksum = bytes.split_off(bytes.len().saturating_sub(8));
    if checksum != xxh3_64(&bytes).to_le_bytes() {
        return Err(io::Error::other("the checksum does not match"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_is_read_once_and_only_if_intact() {
        let directory = tempfile::tempdir().unwrap();
        let file = StateFile::new(directory.path(), "test.state");

        file.write(b"state".to_vec()).unwrap();
        assert_eq!(file.take().unwrap(), b"state");
        assert_eq!(file.take().unwrap_err().kind(), io::ErrorKind::NotFound);

        std::fs::write(&file.path, "a truncated state").unwrap();
        assert!(file.take().is_err() && !file.path.exists());
    }

    #[test]
    fn failed_write_keeps_the_previous_state() {
        let directory = tempfile::tempdir().unwrap();
        let file = StateFile::new(&directory.path().join("module/component"), "test.state");
        file.write(b"previous".to_vec()).unwrap();

        std::fs::create_dir(file.directory.join("test.state.tmp")).unwrap();
        assert!(file.write(b"next".to_vec()).is_err());
        assert_eq!(file.take().unwrap(), b"previous");
    }
}
