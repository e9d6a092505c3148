//! The placeholder for systems without an implementation of file system events.

use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::time::SystemTime;

use super::{Event, FileSystem, WatchId};

/// A queue that cannot be created.
#[derive(Debug)]
pub struct EventQueue(());

impl EventQueue {
    /// Creates no queue.
    ///
    /// # Errors
    /// Always fails.
    pub fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns `None`.
    #[must_use]
    pub fn watch_limit() -> Option<usize> {
        None
    }

    /// Adds no watch.
    ///
    /// # Errors
    /// Always fails.
    pub fn add(&self, _path: &Path, _is_directory: bool) -> io::Result<WatchId> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Has no effect.
    pub fn remove(&self, _id: WatchId) {}

    /// Visits no events.
    pub fn read(&self, _visit: &mut dyn FnMut(Event)) {}
}

/// Classifies every file system as unknown.
#[must_use]
pub fn file_system(_path: &Path) -> FileSystem {
    FileSystem::Other
}

/// Returns `None`.
#[must_use]
pub fn status_time(_metadata: &Metadata) -> Option<SystemTime> {
    None
}
