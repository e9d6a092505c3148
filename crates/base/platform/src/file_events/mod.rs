//! File system events that the caller reads when it needs them, without a thread that wakes for each.
//!
//! Only Linux has an implementation. Elsewhere, [`EventQueue::new`] fails.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "other.rs")]
mod os;

pub use os::{EventQueue, file_system, status_time};

/// Identifies a watched inode. The paths of one inode have the same ID.
pub type WatchId = i32;

/// A change of a watched inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The file was written or truncated.
    Written(WatchId),
    /// The inode was renamed, unlinked or unmounted, or the attributes of a file have changed.
    Detached(WatchId),
    /// Events of any watch may have been lost.
    Overflow,
}

/// How well the kernel knows the changes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// All changes pass through this kernel.
    Local,
    /// The root of a container. Changes to its layers from outside cause no events.
    Overlay,
    /// A network, user-space or unknown file system.
    Other,
}
