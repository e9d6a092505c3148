//! The sizes of the files that `ignore_older_than` hides.
//!
//! Such a file becomes a target only after a write. A reader that starts at the end of files needs its
//! earlier size, or it would skip that write too.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a size is kept after the file was last ignored. A reader opens a new target much sooner. One that
/// is added later must start at the end.
const RETENTION: Duration = Duration::from_secs(60);
/// The maximum number of files whose size is kept, which takes about 15 MB.
const MAX_FILES: usize = 100_000;

/// The latest search that ignored a file.
struct Observation {
    size: u64,
    at: Instant,
}

/// The files that recent searches have ignored.
#[derive(Default)]
pub struct IgnoredFiles(Mutex<HashMap<PathBuf, Observation>>);

impl IgnoredFiles {
    /// Records that the search that started at `now` has ignored a file.
    pub(super) fn record(&self, path: &Path, size: u64, now: Instant) {
        let observation = Observation { size, at: now };
        let mut files = self.0.lock();

        if let Some(known) = files.get_mut(path) {
            *known = observation;
        } else if files.len() < MAX_FILES {
            files.insert(path.to_owned(), observation);
        }
    }

    /// Returns the size that a file had when it was last ignored.
    pub(super) fn size(&self, path: &Path) -> Option<u64> {
        self.0.lock().get(path).map(|observation| observation.size)
    }

    /// Forgets the files that no recent search has ignored.
    pub(super) fn remove_expired(&self, now: Instant) {
        self.0.lock().retain(|_, observation| now - observation.at < RETENTION);
    }
}
