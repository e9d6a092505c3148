//! Replaces files so that a crash or a power loss leaves either the previous content or the new one.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Replaces the file at `path`, and waits for the disk.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let (_, temporary) = write_temporary(path, content)?;
    rename(&temporary, path)
}

/// Writes and syncs a file that can replace the one at `path`, and returns it with its own path.
pub(crate) fn write_temporary(path: &Path, content: &[u8]) -> io::Result<(File, PathBuf)> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);

    create_directory_of(path)?;
    let mut file = File::create(&temporary)?;

    if let Err(error) = file.write_all(content).and_then(|()| file.sync_all()) {
        // The disk is probably full, and the queues need its space.
        let _ = std::fs::remove_file(&temporary);
        return Err(error);
    }
    Ok((file, temporary))
}

/// Moves the result of [`write_temporary`] to `path`, and waits for the disk.
pub(crate) fn rename(temporary: &Path, path: &Path) -> io::Result<()> {
    std::fs::rename(temporary, path)?;
    sync_directory_of(path)
}

/// Creates an empty file whose name is on the disk, for a caller that appends to it and syncs that.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    create_directory_of(path)?;
    let file = File::create(path)?;

    sync_directory_of(path)?;
    Ok(file)
}

/// Creates the missing ancestors of `path`, so that a power loss cannot undo that.
fn create_directory_of(path: &Path) -> io::Result<()> {
    let Some(directory) = directory_of(path).filter(|directory| !directory.is_dir()) else { return Ok(()) };

    create_directory_of(directory)?;
    std::fs::create_dir_all(directory)?;
    sync_directory_of(directory)
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    platform::fs::sync_directory(directory_of(path).unwrap_or(Path::new(".")))
}

/// Returns `None` for the root, and for a relative path with one component.
fn directory_of(path: &Path) -> Option<&Path> {
    path.parent().filter(|directory| !directory.as_os_str().is_empty())
}
