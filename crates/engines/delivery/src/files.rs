//! The file operations of the disk queue. Queue files can contain credentials, so only their owner may
//! access them. Tests inject I/O errors here.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use platform::fs::{DirBuilderExt as _, OpenOptionsExt as _, Stat};

#[cfg(test)]
use crate::spool::tests::faults::{inject, write_len};

const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// The permission bits of the group and of other users.
const NOT_OWNER: u32 = 0o077;

#[cfg(not(test))]
fn inject(_: &Path) -> io::Result<()> {
    Ok(())
}

#[cfg(not(test))]
fn write_len(_: &Path, len: usize) -> usize {
    len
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

/// Flushes the entries of a directory to disk.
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

/// Returns the paths and sizes of the regular files in a directory.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    inject(directory)?;
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        files.extend(size(&path)?.map(|size| (path, size)));
    }
    Ok(files)
}

/// Replaces the content of a file atomically.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    File::create(&temporary)?.write_all(content)?;
    inject(path)?;
    fs::rename(temporary, path)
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

/// An open queue file.
pub(crate) struct File {
    file: fs::File,
    path: PathBuf,
}

impl File {
    /// Opens a file for reading.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::with_options(path, OpenOptions::new().read(true))
    }

    /// Creates or truncates a file.
    pub fn create(path: &Path) -> io::Result<Self> {
        Self::with_options(path, OpenOptions::new().write(true).create(true).truncate(true))
    }

    /// Creates a file that must not exist yet.
    pub fn create_new(path: &Path) -> io::Result<Self> {
        Self::with_options(path, OpenOptions::new().write(true).create_new(true))
    }

    fn with_options(path: &Path, options: &mut OpenOptions) -> io::Result<Self> {
        inject(path)?;
        Ok(Self { file: options.mode(FILE_MODE).open(path)?, path: path.to_owned() })
    }

    /// Returns the underlying file for one operation.
    pub fn inner(&self) -> io::Result<&fs::File> {
        inject(&self.path).map(|()| &self.file)
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner()?.read(buffer)
    }
}

impl Write for File {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.inner()?.write(&buffer[..write_len(&self.path, buffer.len())])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for File {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}
