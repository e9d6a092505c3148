//! File system events on Linux (`inotify(7)`).

use std::fs::{self, Metadata};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::{Event, FileSystem, WatchId};

/// An inotify instance.
#[derive(Debug)]
pub struct EventQueue(OwnedFd);

impl EventQueue {
    /// Creates a queue without watches.
    ///
    /// # Errors
    /// Fails if the user has too many.
    pub fn new() -> io::Result<Self> {
        Ok(Self(inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?))
    }

    /// Returns the number of watches that all processes of the user may have together, if it is known.
    #[must_use]
    pub fn watch_limit() -> Option<usize> {
        fs::read_to_string("/proc/sys/fs/inotify/max_user_watches").ok()?.trim().parse().ok()
    }

    /// Watches a file, or a symbolic link itself. Of a directory, it watches the name and not the entries.
    ///
    /// # Errors
    /// Fails if the path is not readable, or if the user has too many watches.
    pub fn add(&self, path: &Path, is_directory: bool) -> io::Result<WatchId> {
        let flags = if is_directory { WatchFlags::ONLYDIR } else { WatchFlags::MODIFY | WatchFlags::ATTRIB };

        Ok(inotify::add_watch(&self.0, path, flags | WatchFlags::MOVE_SELF | WatchFlags::DONT_FOLLOW)?)
    }

    /// Removes a watch.
    pub fn remove(&self, id: WatchId) {
        // The kernel has already removed the watch of a deleted inode.
        let _ = inotify::remove_watch(&self.0, id);
    }

    /// Visits the pending events without blocking.
    pub fn read(&self, visit: &mut dyn FnMut(Event)) {
        /// The default capacity of the kernel's queue. Writers could otherwise prolong a call without end.
        const MAX_EVENTS: usize = 16_384;

        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);

        for _ in 0..MAX_EVENTS {
            match reader.next() {
                Ok(event) if event.events() == ReadFlags::MODIFY => visit(Event::Written(event.wd())),
                Ok(event) if event.events().contains(ReadFlags::QUEUE_OVERFLOW) => visit(Event::Overflow),
                Ok(event) => visit(Event::Detached(event.wd())),
                Err(Errno::AGAIN) => return,
                Err(_) => break,
            }
        }
        visit(Event::Overflow);
    }
}

/// Classifies the file system that contains `path`.
#[must_use]
pub fn file_system(path: &Path) -> FileSystem {
    /// The types of ext2 to ext4, XFS, Btrfs, ZFS, F2FS and tmpfs (`statfs(2)`).
    const LOCAL: [u32; 6] = [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010, 0x0102_1994];
    const OVERLAY: u32 = 0x794c_7630;

    match rustix::fs::statfs(path).map(|volume| volume.f_type as u32) {
        Ok(kind) if LOCAL.contains(&kind) => FileSystem::Local,
        Ok(OVERLAY) => FileSystem::Overlay,
        _ => FileSystem::Other,
    }
}

/// Returns when an inode was last changed. Unlike the modification time, a program cannot set it.
#[must_use]
pub fn status_time(metadata: &Metadata) -> Option<SystemTime> {
    let since_epoch =
        Duration::new(metadata.ctime().try_into().ok()?, metadata.ctime_nsec().try_into().ok()?);

    SystemTime::UNIX_EPOCH.checked_add(since_epoch)
}
