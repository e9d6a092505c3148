//! File identity, permissions, positional I/O and free space.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod os;
#[cfg(test)]
mod tests;

use std::fs::{DirEntry, File, Metadata};
use std::io;
use std::ops::Deref;
use std::path::Path;

pub use os::{DirBuilderExt, FileExt, OpenOptionsExt};

/// The metadata of a file together with its identity.
#[derive(Clone, Debug)]
pub struct Stat {
    metadata: Metadata,
    dev: u64,
    ino: u64,
    nlink: u64,
}

impl Stat {
    /// Returns the device number, or the volume serial number on Windows.
    #[must_use]
    pub fn dev(&self) -> u64 {
        self.dev
    }

    /// Returns the inode number, or the file index on Windows.
    #[must_use]
    pub fn ino(&self) -> u64 {
        self.ino
    }

    /// Returns the number of hard links, which is zero for an open file that was deleted.
    #[must_use]
    pub fn nlink(&self) -> u64 {
        self.nlink
    }
}

impl Deref for Stat {
    type Target = Metadata;

    fn deref(&self) -> &Metadata {
        &self.metadata
    }
}

/// The capacity of a file system in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The total size.
    pub total: u64,
    /// The free space that an unprivileged user can use.
    pub available: u64,
    /// Whether its files are kept in memory, and count towards the limit of a container.
    pub is_in_memory: bool,
}

/// Returns the metadata and identity of a file or directory. It follows symbolic links.
///
/// # Errors
/// Fails if the path does not exist or is not accessible.
pub fn stat(path: impl AsRef<Path>) -> io::Result<Stat> {
    os::stat(path.as_ref())
}

/// Returns the metadata and identity of an open file.
///
/// # Errors
/// Fails if the file system reports an error.
pub fn fstat(file: &File) -> io::Result<Stat> {
    os::fstat(file)
}

/// Returns the [`Stat::ino`] of a directory entry that is not a symbolic link. On Unix, this needs no system
/// call.
#[must_use]
pub fn entry_ino(entry: &DirEntry) -> Option<u64> {
    os::entry_ino(entry)
}

/// Returns the permission bits, without the file type. Returns `None` on Windows.
#[must_use]
pub fn mode(metadata: &Metadata) -> Option<u32> {
    os::mode(metadata)
}

/// Sets the permission bits. It has no effect on Windows, where files inherit the directory's access control
/// list.
///
/// # Errors
/// Fails if the path does not exist or belongs to another user.
pub fn set_mode(path: impl AsRef<Path>, mode: u32) -> io::Result<()> {
    os::set_mode(path.as_ref(), mode)
}

/// Creates a symbolic link at `link` that points to `original`.
///
/// # Errors
/// Fails if `link` exists or cannot be created. Windows requires a privilege or Developer Mode.
pub fn symlink(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    os::symlink(original.as_ref(), link.as_ref())
}

/// Flushes the entries of a directory to disk. It has no effect on Windows.
///
/// # Errors
/// Fails if the directory cannot be opened or flushed.
pub fn sync_directory(path: impl AsRef<Path>) -> io::Result<()> {
    os::sync_directory(path.as_ref()).or_else(|error| match error.kind() {
        // Some network file systems cannot sync a directory.
        io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

/// Returns the capacity of the file system that contains `path`.
///
/// # Errors
/// Fails if the file system cannot be queried.
pub fn space(path: impl AsRef<Path>) -> io::Result<Space> {
    os::space(path.as_ref())
}

/// Returns the operating system's error for a full disk.
#[must_use]
pub fn storage_full_error() -> io::Error {
    os::storage_full_error()
}
