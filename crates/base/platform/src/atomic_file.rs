//! Replaces files so that a reader finds either the previous content or the new one.
//!
//! Stored state can contain credentials, so only the owner can read the new file.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::fs::{OpenOptionsExt as _, sync_directory};

/// The failure that a replacement survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Does not wait for the disk. After a power loss, the file can be outdated or empty.
    ProcessCrash,
    /// Waits until the content and the whole path are on the disk, and creates missing directories for that.
    PowerLoss,
}

/// Replaces the content of the file at `path`.
///
/// # Errors
/// The file cannot be written.
pub fn replace(path: &Path, content: &[u8], durability: Durability) -> io::Result<()> {
    Replacement::write(path, content, durability)?.commit()
}

/// New content that is not yet in place, for callers that act between the two steps of [`replace`].
#[derive(Debug)]
pub struct Replacement {
    file: File,
    path: PathBuf,
    durability: Durability,
}

impl Replacement {
    /// Writes `content` to a temporary file beside `path`.
    ///
    /// # Errors
    /// The temporary file cannot be written.
    pub fn write(path: &Path, content: &[u8], durability: Durability) -> io::Result<Self> {
        if durability == Durability::PowerLoss {
            create_directory_of(path)?;
        }

        let mut options = File::options();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(temporary(path))?;

        let written = file.write_all(content).and_then(|()| match durability {
            Durability::ProcessCrash => Ok(()),
            Durability::PowerLoss => file.sync_all(),
        });
        written.inspect_err(|_| remove_temporary(path))?;

        Ok(Self { file, path: path.to_owned(), durability })
    }

    /// Returns the temporary file, for example to set its metadata.
    #[must_use]
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Moves the file into place.
    ///
    /// # Errors
    /// The file cannot be renamed, or its directory cannot be synced.
    pub fn commit(self) -> io::Result<()> {
        // Some Windows file systems cannot rename an open file.
        drop(self.file);
        fs::rename(temporary(&self.path), &self.path).inspect_err(|_| remove_temporary(&self.path))?;

        if self.durability == Durability::PowerLoss {
            sync_directory_of(&self.path)?;
        }
        Ok(())
    }
}

fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("tmp")
}

/// Cleans up after a failure. The disk is probably full, and the queues need its space.
fn remove_temporary(path: &Path) {
    let _ = fs::remove_file(temporary(path));
}

/// Creates the missing ancestors of `path`, so that a power loss cannot undo that.
fn create_directory_of(path: &Path) -> io::Result<()> {
    let Some(directory) = directory_of(path).filter(|directory| !directory.is_dir()) else { return Ok(()) };

    create_directory_of(directory)?;
    fs::create_dir_all(directory)?;
    sync_directory_of(directory)
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    sync_directory(directory_of(path).unwrap_or(Path::new(".")))
}

/// Returns `None` for the root, and for a relative path with one component.
fn directory_of(path: &Path) -> Option<&Path> {
    path.parent().filter(|directory| !directory.as_os_str().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn previous_content_remains_until_commit() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b/state");
        replace(&path, b"previous", Durability::PowerLoss).unwrap();

        let replacement = Replacement::write(&path, b"new", Durability::ProcessCrash).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"previous");

        replacement.commit().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert!(crate::fs::mode(&fs::metadata(&path).unwrap()).is_none_or(|mode| mode & 0o777 == 0o600));
    }

    #[test]
    fn failure_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        fs::create_dir(&path).unwrap();

        assert!(replace(&path, b"new", Durability::ProcessCrash).is_err());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
