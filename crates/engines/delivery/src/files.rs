//! The file operations of the disk queue. Queue files can contain credentials, so only their owner may
//! access them. Tests inject I/O errors here.

#[cfg(not(test))]
pub(crate) use std::fs::File;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use platform::atomic_file::{Durability, Replacement};
use platform::fs::{DirBuilderExt as _, OpenOptionsExt as _, Stat};

#[cfg(test)]
pub(crate) use crate::spool::tests::faults::File;
#[cfg(test)]
use crate::spool::tests::faults::inject;

const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// The permission bits of the group and of other users.
const NOT_OWNER: u32 = 0o077;

#[cfg(not(test))]
fn inject(_: &Path) -> io::Result<()> {
    Ok(())
}

/// Creates a directory and its missing parents with mode 0700.
///
/// # Errors
/// A directory cannot be created.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    inject(path)?;
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)
}

/// Removes the permissions of the group and of other users.
pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    let Some(metadata) = metadata(path)? else { return Ok(()) };
    match platform::fs::mode(&metadata) {
        Some(mode) if mode & NOT_OWNER != 0 => platform::fs::set_mode(path, mode & !NOT_OWNER),
        _ => Ok(()),
    }
}

/// Makes the content of a file survive a power loss.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    open(path, OpenOptions::new().append(true))?.sync_data()
}

/// Gives a file another name, and replaces the file that has it.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    inject(to)?;
    fs::rename(from, to)
}

/// Makes the names of new files in a directory survive a power loss, if the file system supports that.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    inject(path)?;
    platform::fs::sync_directory(path)
}

/// Returns the metadata of a file, or `None` if the file does not exist.
pub(crate) fn metadata(path: &Path) -> io::Result<Option<Stat>> {
    inject(path)?;
    if_found(platform::fs::stat(path))
}

/// Returns the size of a regular file, or `None` if there is no such file.
pub(crate) fn size(path: &Path) -> io::Result<Option<u64>> {
    Ok(metadata(path)?.filter(|metadata| metadata.is_file()).map(|metadata| metadata.len()))
}

/// Returns the content of a file, or `None` if the file does not exist.
pub(crate) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    inject(path).and_then(|()| if_found(fs::read(path))).map_err(|error| with_path(path, &error))
}

/// Returns the paths in a directory, in order.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    inject(directory)?;
    let mut paths =
        fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort_unstable();
    Ok(paths)
}

/// Replaces the content of a file atomically.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    inject(path)?;
    let replacement = Replacement::write(path, content, Durability::ProcessCrash)?;

    inject(path)?;
    replacement.commit()
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    inject(path)?;
    if_found(fs::remove_file(path)).map(drop)
}

/// Adds a path to the message of an error.
pub(crate) fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Turns the error for a missing file into `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Opens a queue file.
pub(crate) fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    inject(path)?;
    let file = options.mode(FILE_MODE).open(path)?;
    #[cfg(test)]
    let file = File::new(file, path);
    Ok(file)
}

/// Creates or truncates a queue file.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    open(path, OpenOptions::new().write(true).create(true).truncate(true))
}
