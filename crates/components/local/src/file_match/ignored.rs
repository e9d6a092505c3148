//! The ends of the files that `ignore_older_than` hides.
//!
//! Such a file becomes a target only after a write, and may have been rotated by then. A reader needs its
//! earlier end to find the lines of that write. The ends are stored, because the write can happen while the
//! collector is stopped.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use tail::{Positions, Slot};

use super::file_end::FileEnd;

/// How long an offset is kept after its first export. A reader stores its own position much sooner. One that
/// is added later must start at the end.
const EXPORTED_RETENTION: Duration = Duration::from_secs(60);
/// How long an offset is kept while no search finds its file. A volume can return, and after a restart the
/// patterns can be missing until their discovery succeeds.
const MISSING_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// The maximum number of files whose offset is kept, which takes about 50 MB.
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
    /// The entry that stores its [`FileEnd`].
    slot: Slot,
    /// Whether that entry has a bookmark. Each search needs this, and should not parse all entries.
    has_bookmark: bool,
    visibility: Visibility,
}

/// What remains to be done for a file that a search has ignored.
pub(super) enum Recording {
    /// Nothing, which is the usual case and needs no system call.
    Done,
    /// Its current end must be recorded.
    NeedsEnd,
    /// It has this end, but was unreadable or was recorded by release 1.1.0.
    NeedsBookmark(FileEnd),
}

/// The files that searches have ignored, also before a restart. It never accesses those files, so a hanging
/// file system cannot block the holder of its lock.
pub(super) struct IgnoredFiles {
    positions: Positions,
    by_path: HashMap<Box<str>, IgnoredFile>,
    /// Set while ignored files may lack an entry. They were last written before this time.
    overflow: Option<SystemTime>,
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
                    let has_bookmark = end.has_bookmark();
                    let file = IgnoredFile { slot, has_bookmark, visibility: Visibility::Loaded(now) };
                    by_path.insert(entry.key.clone(), file);
                }
                None => invalid_slots.push(slot),
            }
        }

        // A crash can leave an entry without its value.
        for slot in invalid_slots {
            positions.remove(slot);
        }
        Ok(Self { positions, by_path, overflow: None })
    }

    /// Records that the search that started at `now` has ignored a file.
    pub fn mark_ignored(&mut self, path: &str, now: Instant) -> Recording {
        let is_full = self.is_full();
        let Some(file) = self.by_path.get_mut(path) else {
            return if is_full { Recording::Done } else { Recording::NeedsEnd };
        };

        // The readers have had the lines up to the current end.
        if matches!(file.visibility, Visibility::Exported(_)) {
            return Recording::NeedsEnd;
        }

        // The bookmark stays even if the file has changed, as after a write during a long downtime. The
        // reader identifies the content, and reads those lines after the next write.
        file.visibility = Visibility::Ignored(now);
        if file.has_bookmark {
            return Recording::Done;
        }
        self.end(path).map_or(Recording::NeedsEnd, Recording::NeedsBookmark)
    }

    /// Records the end of a file that the search that started at `now` has ignored.
    pub fn record(&mut self, path: &str, end: &FileEnd, now: Instant) {
        let slot = match self.by_path.get(path) {
            Some(file) => {
                self.positions.set(file.slot, &end.to_string());
                file.slot
            }
            None if self.is_full() => return,
            None => self.positions.add(path, &end.to_string()),
        };

        let file =
            IgnoredFile { slot, has_bookmark: end.has_bookmark(), visibility: Visibility::Ignored(now) };
        self.by_path.insert(path.into(), file);
    }

    /// Returns the end of a file that was ignored.
    pub fn end(&self, path: &str) -> Option<FileEnd> {
        let slot = self.by_path.get(path)?.slot;

        FileEnd::parse(&self.positions.get(slot)?.value)
    }

    /// Records that a file is a target. If it was ignored before, returns its earlier end.
    pub fn export(&mut self, path: &str, now: Instant) -> Option<FileEnd> {
        let file = self.by_path.get_mut(path)?;

        if !matches!(file.visibility, Visibility::Exported(_)) {
            file.visibility = Visibility::Exported(now);
        }
        self.end(path)
    }

    /// Notes whether the previous search may have ignored more files than it could record. The next one
    /// ignores the files that were last written before `hidden_before`.
    pub fn check_overflow(&mut self, hidden_before: SystemTime) {
        // The time stays the same, or the targets would change with each search.
        self.overflow = self.is_full().then_some(self.overflow.unwrap_or(hidden_before));
    }

    /// If ignored files may lack an entry, returns the time after which writes to them are new.
    pub fn overflow(&self) -> Option<SystemTime> {
        self.overflow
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
