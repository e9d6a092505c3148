//! The dead-letter queue of an endpoint: rejected data on disk, which is sent when an operator replays it.
//! What only a comparison has set aside is also retried automatically.
//!
//! `store` writes and limits the files, and `shards::replay` sends them. This module has the view that the
//! API and the UI get, which contains no data and does no I/O.

mod export;
mod file;
mod letter;
mod registry;
mod store;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

pub use export::{LetterBatch, LetterExport};
use file::FileEntry;
pub(crate) use file::{FileNumber, LetterReader, StoredLetter};
pub use file::{fuzz as fuzz_dead_letters, read_dead_letters};
pub(crate) use letter::Letter;
use letter::Recovery;
pub use registry::{DeadLetterRegistry, EndpointId};
pub(crate) use store::DeadLetterStore;
pub use summary::{DeadLetterGroup, DeadLetterSummary};

/// Why dead letters were deleted or not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    /// They exceeded the size limit, or undelivered data needed their space.
    Size,
    /// They exceeded the age limit.
    Age,
    /// They could not be written or read.
    Disk,
}

impl DropReason {
    /// All reasons.
    pub const ALL: [Self; 3] = [Self::Size, Self::Age, Self::Disk];

    /// Returns the name in metrics and logs.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Size => "size",
            Self::Age => "age",
            Self::Disk => "disk",
        }
    }
}

/// The progress or the result of a replay. The counts are of items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplayReport {
    /// Whether the replay is still sending.
    pub running: bool,
    /// Accepted by the receiver.
    pub delivered: u64,
    /// Removed without being sent, because of the endpoint's relabeling or age limit.
    pub filtered: u64,
    /// Rejected again, and still in the dead-letter queue.
    pub rejected: DeadLetterSummary,
    /// Why the replay stopped early.
    pub error: Option<String>,
}

/// The state of an endpoint's dead-letter queue.
#[derive(Default)]
pub struct DeadLetters {
    /// Oldest first. Only the store changes them, and never holds this lock during I/O.
    files: Mutex<VecDeque<FileEntry>>,
    /// Items, by [`DropReason`].
    dropped: [AtomicU64; DropReason::ALL.len()],
    /// The current or the last replay.
    replay: Mutex<Option<ReplayReport>>,
    pub(crate) replay_requested: Notify,
    /// Set when the endpoint stops. Its successor then owns the directory.
    is_closed: AtomicBool,
}

impl DeadLetters {
    /// Returns the stored items by source and reason.
    pub fn summary(&self) -> DeadLetterSummary {
        DeadLetterSummary::merged(self.files.lock().iter().map(|file| &file.summary))
    }

    /// Returns the number of stored items.
    pub fn items(&self) -> u64 {
        self.files.lock().iter().map(|file| file.summary.items()).sum()
    }

    /// Returns their size on disk.
    pub fn bytes(&self) -> u64 {
        self.files.lock().iter().map(FileEntry::pending_bytes).sum()
    }

    /// Returns the items that were dropped for `reason` since the endpoint started.
    pub fn dropped(&self, reason: DropReason) -> u64 {
        self.dropped[reason as usize].load(Relaxed)
    }

    /// Starts to send the stored items in the background, unless a replay is already running.
    pub fn start_replay(&self) {
        let mut replay = self.replay.lock();
        if replay.as_ref().is_none_or(|report| !report.running) {
            *replay = Some(ReplayReport { running: true, ..ReplayReport::default() });
            self.replay_requested.notify_one();
        }
    }

    /// Returns the current or the last replay since the endpoint started.
    pub fn replay(&self) -> Option<ReplayReport> {
        self.replay.lock().clone()
    }

    /// Returns whether a replay is running, or is about to.
    pub(crate) fn is_replaying(&self) -> bool {
        self.replay.lock().as_ref().is_some_and(|report| report.running)
    }

    /// Returns whether any letters may be due for an automatic retry.
    pub(crate) fn has_automatic_retries(&self) -> bool {
        self.files.lock().iter().any(|file| file.recovery == Recovery::Automatic)
    }

    /// Records the progress of the current replay.
    pub(crate) fn update_replay(&self, change: impl FnOnce(&mut ReplayReport)) {
        change(self.replay.lock().get_or_insert_default());
    }
}
