//! The file positions of a component, indexed by inode and by path.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use hashbrown::HashMap;

use crate::generations::Id;
use crate::mark::Mark;
use crate::positions::{Entry, Positions};
use crate::slots::{Slot, Slots};

/// How long a position is kept after its file disappears. Volumes can return, and rotated files may be
/// compressed late.
const KEPT: Duration = Duration::from_secs(24 * 3600);

/// The files that a component has read.
pub(crate) struct Known {
    pub positions: Positions,
    records: Slots<Record>,
    /// By labels and inode, and by labels and path.
    index: BTreeSet<(u64, Slot)>,
    /// When each position's path stopped referring to its file.
    gone: HashMap<Slot, Instant>,
}

/// The in-memory state of a position. Its path and labels are in the position store.
struct Record {
    inode: u64,
    /// `None` after a restart, because device numbers can change.
    device: Option<u64>,
    reader: Weak<()>,
}

/// A reader's exclusive claim on a position.
pub(crate) struct Hold {
    pub slot: Slot,
    /// The path under which it was first read.
    pub path: Arc<str>,
    _reader: Arc<()>,
}

/// The result of a position lookup.
pub(crate) enum Found {
    /// Another reader holds the position.
    Taken,
    Idle(Hold, Mark),
    Nothing,
}

/// A position that was created under a path.
pub(crate) struct Stored {
    pub slot: Slot,
    pub mark: Mark,
    /// A reader holds it.
    pub is_taken: bool,
    /// It was loaded at startup, and its file has not been seen since.
    pub is_from_disk: bool,
}

fn key(labels: &str, what: impl std::hash::Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    (labels, what).hash(&mut hasher);
    hasher.finish()
}

impl Known {
    pub fn new(positions: Positions) -> Self {
        let mut known =
            Self { positions, records: Slots::new(), index: BTreeSet::new(), gone: HashMap::new() };
        let inode = |(slot, entry): (Slot, &Entry)| Some((slot, Mark::parse(&entry.value)?.inode));
        for (slot, inode) in known.positions.iter().filter_map(inode).collect::<Vec<_>>() {
            known.enter(slot, inode, None);
        }
        known
    }

    /// Path and labels of a position.
    fn about(&self, slot: Slot) -> Option<(&str, &str)> {
        self.positions.get(slot)?.about.rsplit_once('\n')
    }

    fn keys(&self, slot: Slot, inode: u64) -> Option<[u64; 2]> {
        self.about(slot).map(|(path, labels)| [key(labels, inode), key(labels, path)])
    }

    fn enter(&mut self, slot: Slot, inode: u64, device: Option<u64>) {
        let Some(keys) = self.keys(slot, inode) else { return };
        self.index.extend(keys.map(|key| (key, slot)));
        self.records.insert(slot, Record { inode, device, reader: Weak::new() });
    }

    /// Adds a position for a new file, and claims it.
    pub fn add(&mut self, path: &str, labels: &str, mark: &Mark, id: Id) -> Hold {
        let slot = self.positions.add(&format!("{path}\n{labels}"), &mark.text());
        self.enter(slot, mark.inode, Some(id.device));
        self.hold(slot)
    }

    /// Records that a position's content is now in another file.
    pub fn moved(&mut self, slot: Slot, labels: &str, id: Id) {
        let Some(record) = self.records.get_mut(slot) else { return };
        self.index.remove(&(key(labels, record.inode), slot));
        self.index.insert((key(labels, id.inode), slot));
        (record.inode, record.device) = (id.inode, Some(id.device));
    }

    /// Reserves a position for a reader.
    pub fn hold(&mut self, slot: Slot) -> Hold {
        let reader = Arc::new(());
        if let Some(record) = self.records.get_mut(slot) {
            record.reader = Arc::downgrade(&reader);
        }
        self.gone.remove(&slot);
        Hold { slot, path: self.path(slot).into(), _reader: reader }
    }

    fn path(&self, slot: Slot) -> &str {
        self.about(slot).unwrap_or_default().0
    }

    /// From the newest to the oldest.
    fn slots(&self, key: u64) -> impl Iterator<Item = Slot> + use<> {
        let slots = self.index.range((key, Slot::FIRST)..).take_while(|(other, _)| *other == key);
        slots.map(|(_, slot)| *slot).collect::<Vec<_>>().into_iter().rev()
    }

    fn mark(&self, slot: Slot) -> Option<Mark> {
        Mark::parse(&self.positions.get(slot)?.value)
    }

    fn is_taken(&self, slot: Slot) -> bool {
        self.records.get(slot).is_some_and(|record| record.reader.strong_count() > 0)
    }

    /// Finds the position of a file by its inode. Inodes are reused, so `is_match` checks the content.
    pub fn find(
        &mut self,
        labels: &str,
        path: &str,
        id: Id,
        is_match: &mut dyn FnMut(&Mark) -> io::Result<bool>,
    ) -> io::Result<Found> {
        let mut slots: Vec<Slot> =
            self.slots(key(labels, id.inode)).filter(|slot| self.can_be(*slot, path, id)).collect();
        slots.sort_by_key(|slot| self.path(*slot) != path);
        for slot in slots {
            // An inode that a reader holds open cannot have been reused. Any other inode can, and an empty
            // file gives no evidence.
            let Some(mark) = self.mark(slot) else { continue };
            let is_it = if mark.head.length == 0 { self.is_taken(slot) } else { is_match(&mark)? };
            if !is_it {
                continue;
            }
            if self.is_taken(slot) {
                return Ok(Found::Taken);
            }
            if let Some(record) = self.records.get_mut(slot) {
                record.device = Some(id.device);
                return Ok(Found::Idle(self.hold(slot), mark));
            }
        }
        Ok(Found::Nothing)
    }

    /// Returns whether a record with this inode can belong to this file. If its device is unknown and its own
    /// path still refers to that inode, it belongs to the file at that path.
    fn can_be(&self, slot: Slot, path: &str, id: Id) -> bool {
        let Some(record) = self.records.get(slot) else { return false };
        let own = self.path(slot);
        record.device.map_or_else(|| own == path || !leads_to(own, id.inode), |device| device == id.device)
    }

    /// Claims the unfinished files of a path that no reader holds, oldest first.
    pub fn unfinished(&mut self, labels: &str, path: &str) -> Vec<(Hold, Mark)> {
        let mut unfinished = Vec::new();
        for slot in self.slots(key(labels, path)) {
            let is_open = |mark: &Mark| !mark.is_done && mark.head.length > 0 && !self.is_taken(slot);
            let Some(mark) = self.mark(slot).filter(is_open) else { continue };
            unfinished.push((self.hold(slot), mark));
        }
        unfinished.reverse();
        unfinished
    }

    /// The positions that were created under a path, from the newest to the oldest.
    pub fn stored(&self, labels: &str, path: &str) -> Vec<Stored> {
        let stored = |slot| {
            let is_from_disk = self.records.get(slot)?.device.is_none();
            Some(Stored { slot, mark: self.mark(slot)?, is_taken: self.is_taken(slot), is_from_disk })
        };
        self.slots(key(labels, path)).filter_map(stored).collect()
    }

    /// Returns the marks of the files that were read under this path.
    pub fn marks(&self, labels: &str, path: &str) -> Vec<Mark> {
        self.slots(key(labels, path)).filter_map(|slot| self.mark(slot)).collect()
    }

    pub fn forget(&mut self, slot: Slot) {
        let keys = self.records.remove(slot).and_then(|record| self.keys(slot, record.inode));
        for key in keys.into_iter().flatten() {
            self.index.remove(&(key, slot));
        }
        self.gone.remove(&slot);
        self.positions.remove(slot);
    }

    /// Removes the positions of files that disappeared long ago.
    pub fn clean(&mut self, now: Instant) {
        let mut gone = HashMap::new();
        for (slot, record) in self.records.iter() {
            if record.reader.strong_count() == 0 && !leads_to(self.path(slot), record.inode) {
                gone.insert(slot, self.gone.get(&slot).copied().unwrap_or(now));
            }
        }
        let old: Vec<_> = gone.extract_if(|_, since| *since + KEPT < now).collect();
        self.gone = gone;
        old.into_iter().for_each(|(slot, _)| self.forget(slot));
    }
}

fn leads_to(path: &str, inode: u64) -> bool {
    fs::metadata(path).is_ok_and(|found| found.ino() == inode)
}

#[cfg(test)]
mod tests {
    use crate::content::Head;

    use super::*;

    fn find(known: &mut Known, path: &str, id: Id) -> Found {
        known.find("l", path, id, &mut |mark| Ok(mark.head.begins(b"text"))).unwrap()
    }

    #[test]
    fn reused_inode_does_not_match_another_files_position() {
        let folder = tempfile::tempdir().unwrap();
        let mut known = Known::new(Positions::open(folder.path()).unwrap());
        let id = |device| Id { device, inode: 7 };
        let hold = known.add("/a", "l", &Mark::new(7, Head::of(b""), 0, 0), id(1));
        assert!(matches!(find(&mut known, "/b", id(1)), Found::Taken), "the file is held open");
        assert!(matches!(find(&mut known, "/b", id(2)), Found::Nothing), "on another device");
        drop(hold);
        assert!(matches!(find(&mut known, "/a", id(1)), Found::Nothing), "the file was empty");
        assert!(known.unfinished("l", "/a").is_empty());
    }

    #[test]
    fn path_with_newline_is_found_after_restart() {
        let folder = tempfile::tempdir().unwrap();
        let mut known = Known::new(Positions::open(folder.path()).unwrap());
        let id = Id { device: 1, inode: 7 };
        drop(known.add("/a\nb", "l", &Mark::new(7, Head::of(b"text"), 4, 0), id));
        known.positions.save().unwrap();
        let mut known = Known::new(Positions::open(folder.path()).unwrap());
        assert!(matches!(find(&mut known, "/a\nb", id), Found::Idle(_, Mark { safe: 4, .. })));
    }

    #[test]
    fn missing_file_expires_after_a_day_unless_held() {
        let folder = tempfile::tempdir().unwrap();
        let mut known = Known::new(Positions::open(folder.path()).unwrap());
        let mut add = |path, inode| {
            known.add(path, "l", &Mark::new(inode, Head::of(b"x"), 0, 0), Id { device: 1, inode })
        };
        let (_read, _) = (add("/nowhere/a", 7), add("/nowhere/b", 8));
        let now = Instant::now();
        known.clean(now);
        known.clean(now + KEPT);
        assert_eq!(known.marks("l", "/nowhere/b").len(), 1);
        known.clean(now + 2 * KEPT);
        assert_eq!((known.marks("l", "/nowhere/a").len(), known.marks("l", "/nowhere/b").len()), (1, 0));
        assert_eq!((known.index.len(), known.records.iter().count(), known.gone.len()), (2, 1, 0));
    }
}
