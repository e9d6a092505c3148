//! The directory of a log: created private, locked while in use, and recreated if it is deleted.

use std::fs::{OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use platform::fs::{Stat, fstat};
use tracing::warn;

use super::segment::Segment;
use super::state_files::{ACKNOWLEDGED, CHECKPOINT};
use crate::files::{self, File};
use crate::payload::Codec;

/// The name of the lock file.
const LOCK: &str = "lock";

/// A locked directory.
pub(super) struct LockedDirectory {
    pub path: PathBuf,
    /// Holds the lock until it is closed.
    _lock: File,
    /// The device and inode of the lock file.
    identity: (u64, u64),
}

impl LockedDirectory {
    /// Creates the directory if it is missing, and locks it.
    pub fn lock(path: &Path) -> io::Result<Self> {
        files::create_private_directory(path)?;
        let lock = files::create(&path.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(
                io::ErrorKind::ResourceBusy,
                "the directory is locked by another process or endpoint",
            ),
            TryLockError::Error(error) => error,
        })?;
        let identity = identity(&fstat(&lock)?);
        Ok(Self { path: path.to_owned(), _lock: lock, identity })
    }

    /// Recreates and locks the directory if it or its lock file was deleted. Returns whether it did.
    pub fn restore(&mut self) -> io::Result<bool> {
        if files::metadata(&self.path.join(LOCK))?.is_some_and(|lock| identity(&lock) == self.identity) {
            return Ok(false);
        }
        *self = Self::lock(&self.path)?;
        warn!(directory = %self.path.display(), "recreated a disk queue directory that was deleted");
        Ok(true)
    }

    /// Restricts the directory and the queue's files to their owner. A failure is only logged, because the
    /// queue still works on a volume that has no permissions or belongs to another user.
    pub fn make_private<C: Codec>(&self, segments: &[Segment<C>]) {
        let others = [LOCK, ACKNOWLEDGED, CHECKPOINT].map(|name| self.path.join(name));
        let paths = segments.iter().map(|segment| &segment.path).chain(&others).chain([&self.path]);
        let errors: Vec<io::Error> = paths.filter_map(|path| files::make_private(path).err()).collect();
        if let Some(error) = errors.first() {
            warn!(directory = %self.path.display(), %error, "failed to restrict disk queue permissions to the owner");
        }
    }
}

/// Returns whether an endpoint of any process has locked the queue in `directory`.
#[must_use]
pub fn is_in_use(directory: &Path) -> bool {
    let lock = files::open(&directory.join(LOCK), OpenOptions::new().read(true));
    lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

fn identity(metadata: &Stat) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
