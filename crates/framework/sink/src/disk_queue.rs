//! The `disk_queue` block of endpoints.

use std::path::Path;

use delivery::SyncPolicy;
use delivery::{DiskConfig, MIN_DISK_BYTES};
use syntax::Block;

/// Configures the on-disk part of an endpoint's queue.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DiskQueue {
    /// Maximum size on disk, in bytes. Near it, pushes are rejected, and scrapes replace the oldest scrapes. 0
    /// means 8 GiB. All queues on a volume also share one budget: 80 % of the volume, or the sum of their
    /// `max_bytes` if that is larger, and never more than the free space or 80 % of `--storage.limit`.
    pub max_bytes: u64,
    /// Whether to sync written data to disk every second, so that it also survives a power failure. If unset,
    /// the queue does so while it has a backlog.
    pub fsync: Option<bool>,
}

impl DiskQueue {
    /// Returns the configuration of the disk queue in `dir`.
    #[must_use]
    pub fn config(&self, dir: &Path) -> DiskConfig {
        let max_bytes = (self.max_bytes > 0).then_some(self.max_bytes);
        let fsync = match self.fsync {
            None => SyncPolicy::Backlog,
            Some(true) => SyncPolicy::Always,
            Some(false) => SyncPolicy::Never,
        };
        DiskConfig { directory: dir.to_owned(), max_bytes, fsync }
    }

    /// Validates the arguments without accessing the disk.
    ///
    /// # Errors
    /// Fails if `max_bytes` is below the minimum.
    pub fn validate(&self) -> Result<(), String> {
        let is_too_small = self.max_bytes > 0 && self.max_bytes < MIN_DISK_BYTES;
        let error =
            || format!("the disk queue size must be at least {MIN_DISK_BYTES} bytes, got {}", self.max_bytes);
        if is_too_small { Err(error()) } else { Ok(()) }
    }
}
