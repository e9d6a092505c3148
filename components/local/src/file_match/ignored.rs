//! The offsets at which new content starts in the files that `ignore_older_than` hides.
//!
//! Such a file becomes a target only after a write. A reader that starts at the end of files needs its
//! earlier size, or it would skip that write too. The sizes are stored, because the write can happen while
//! the collector is stopped.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tail::{Positions, Slot};

use super::file_end::FileEnd;

/// How long an offset is kept after its first export. A reader stores its own position much sooner. One that
/// is added later must start at the end.
const EXPORTED_RETENTION: Duration = Duration::from_secs(60);
/// How long an offset is kept while no search finds its file. A volume can return, and after a restart the
/// patterns can be missing until their discovery succeeds.
const MISSING_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The maximum number of files whose offset is kept, which takes about 40 MB.
const MAX_FILES: usize = 100_000;

/// What the searches have last done with a file.
#[derive(Clone, Copy)]
enum Visibility {
    /// It was loaded from disk at this time, and no search has found it since.
    Loaded(Instant),
    /// It was last ignored at this time.
    Ignored(Instant),
    /// It has been a target since this time.
    Exported(Instant),
}

impl Visibility {
    fn is_expired(self, now: Instant) -> bool {
        match self {
            Self::Loaded(at) | Self::Ignored(at) => now - at >= MISSING_RETENTION,
            Self::Exported(since) => now - since >= EXPORTED_RETENTION,
        }
    }
}

/// A file that a search has ignored.
struct IgnoredFile {
    /// The entry that stores `end`.
    slot: Slot,
    end: FileEnd,
    visibility: Visibility,
}

/// The files that searches have ignored, also before a restart. It never accesses those files, so a hanging
/// file system cannot block the holder of its lock.
pub(super) struct IgnoredFiles {
    positions: Positions,
    by_path: HashMap<Box<str>, IgnoredFile>,
}

impl IgnoredFiles {
    /// Loads the offsets that are stored in `dir`.
    pub fn open(dir: &Path, now: Instant) -> io::Result<Self> {
        let mut positions = Positions::open(dir)?;
        let mut by_path = HashMap::new();
        let mut invalid_slots = Vec::new();

        for (slot, entry) in positions.iter() {
            match FileEnd::parse(&entry.value) {
                Some(end) => {
                    let file = IgnoredFile { slot, end, visibility: Visibility::Loaded(now) };
                    by_path.insert(entry.key.clone(), file);
                }
                None => invalid_slots.push(slot),
            }
        }

        // A crash can leave an entry without its value.
        for slot in invalid_slots {
            positions.remove(slot);
        }
        Ok(Self { positions, by_path })
    }

    /// Records that the search that started at `now` has ignored a file of `size` bytes, if that needs no
    /// identity. Otherwise returns false, and the caller must use [`Self::record`].
    pub fn record_unchanged(&mut self, path: &str, size: u64, now: Instant) -> bool {
        let is_full = self.is_full();
        let Some(file) = self.by_path.get_mut(path) else { return is_full };

        // This is the usual case, and needs no system call. An export verifies the identity.
        let is_unchanged = matches!(file.visibility, Visibility::Ignored(_)) && size == file.end.offset;
        if is_unchanged {
            file.visibility = Visibility::Ignored(now);
        }
        is_unchanged
    }

    /// Records that the search that started at `now` has ignored a file that ends at `current`.
    pub fn record(&mut self, path: &str, current: FileEnd, now: Instant) {
        let visibility = Visibility::Ignored(now);
        let is_full = self.is_full();

        if let Some(file) = self.by_path.get_mut(path) {
            file.end = match file.visibility {
                // A volume that was copied or mounted again has the same files with other identities.
                Visibility::Loaded(_) if current.offset == file.end.offset => current,
                // A write during a long downtime is already too old. Its lines are read after the next write.
                Visibility::Loaded(_) | Visibility::Ignored(_) => file.end.carry_over_to(current),
                Visibility::Exported(_) => current,
            };
            file.visibility = visibility;
            self.positions.set(file.slot, &file.end.to_string());
        } else if !is_full {
            let slot = self.positions.add(path, &current.to_string());
            self.by_path.insert(path.into(), IgnoredFile { slot, end: current, visibility });
        }
    }

    /// Returns whether a file has an offset.
    pub fn contains(&self, path: &str) -> bool {
        self.by_path.contains_key(path)
    }

    /// Records that a file is a target, which ends at `current` if it is accessible. If it was ignored
    /// before, returns the offset of its new content.
    pub fn export(&mut self, path: &str, current: Option<FileEnd>, now: Instant) -> Option<u64> {
        let file = self.by_path.get_mut(path)?;

        if !matches!(file.visibility, Visibility::Exported(_)) {
            file.visibility = Visibility::Exported(now);
        }

        // The reader reports a file that is not accessible.
        if let Some(current) = current {
            file.end = file.end.carry_over_to(current);
            self.positions.set(file.slot, &file.end.to_string());
        }
        Some(file.end.offset)
    }

    /// Forgets the offsets that no reader needs anymore.
    pub fn remove_expired(&mut self, now: Instant) {
        // Each start renews the retention, so with frequent restarts, deleted files would displace new ones.
        let is_full = self.is_full();
        let removed = self.by_path.extract_if(|_, file| {
            file.visibility.is_expired(now) || (is_full && matches!(file.visibility, Visibility::Loaded(_)))
        });

        for (_, file) in removed {
            self.positions.remove(file.slot);
        }
    }

    fn is_full(&self) -> bool {
        self.by_path.len() >= MAX_FILES
    }

    /// Writes the changes, if there are any. After a failure, the next call writes them.
    pub fn save(&mut self) -> io::Result<()> {
        self.positions.save()
    }
}
