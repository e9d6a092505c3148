//! The file positions of a component, indexed by inode and by path.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use hashbrown::{HashMap, HashSet};

use crate::content::Fingerprint;
use crate::generations::FileId;
use crate::mark::Mark;
use crate::positions::{PositionEntry, Positions};
use crate::slots::{Slot, Slots};
use crate::start::load_first_start;

/// The files that a component has read.
pub(crate) struct PositionIndex {
    pub positions: Positions,
    /// When the component first started with these positions.
    pub first_start: SystemTime,
    records: Slots<Record>,
    /// By labels and inode, and by labels and path.
    slots_by_key: BTreeSet<(u64, Slot)>,
    /// When each position's path stopped referring to its file.
    missing_since: HashMap<Slot, Instant>,
}

/// The in-memory state of a position. Its path and labels are in the position store.
struct Record {
    inode: u64,
    /// `None` after a restart, because device numbers can change.
    device: Option<u64>,
    reader: Weak<()>,
}

/// A reader's exclusive claim on a position.
pub(crate) struct PositionClaim {
    pub slot: Slot,
    /// The path that its lines are labeled with. A rotation does not change it.
    pub path: Arc<str>,
    _reader: Arc<()>,
}

/// The result of a position lookup.
pub(crate) enum PositionLookup {
    /// Another reader holds the position.
    Held(Slot),
    Idle(PositionClaim, Mark),
    NotFound,
}

/// A position that was created under a path.
pub(crate) struct StoredPosition {
    pub slot: Slot,
    pub mark: Mark,
    /// A reader holds it.
    pub is_held: bool,
    /// It was loaded at startup, and its file has not been seen since.
    pub is_from_disk: bool,
}

fn key(labels: &str, value: impl std::hash::Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    (labels, value).hash(&mut hasher);
    hasher.finish()
}

impl PositionIndex {
    pub fn new(mut positions: Positions, started_at: SystemTime) -> Self {
        let mut index = Self {
            first_start: load_first_start(&mut positions, started_at),
            positions,
            records: Slots::new(),
            slots_by_key: BTreeSet::new(),
            missing_since: HashMap::new(),
        };
        let inode = |(slot, entry): (Slot, &PositionEntry)| Some((slot, Mark::parse(&entry.value)?.inode));
        for (slot, inode) in index.positions.iter().filter_map(inode).collect::<Vec<_>>() {
            index.register(slot, inode, None);
        }
        index
    }

    /// Path and labels of a position.
    fn path_and_labels(&self, slot: Slot) -> Option<(&str, &str)> {
        self.positions.get(slot)?.key.rsplit_once('\n')
    }

    fn keys(&self, slot: Slot, inode: u64) -> Option<[u64; 2]> {
        self.path_and_labels(slot).map(|(path, labels)| [key(labels, inode), key(labels, path)])
    }

    fn register(&mut self, slot: Slot, inode: u64, device: Option<u64>) {
        let Some(keys) = self.keys(slot, inode) else { return };
        self.slots_by_key.extend(keys.map(|key| (key, slot)));
        self.records.insert(slot, Record { inode, device, reader: Weak::new() });
    }

    /// Adds a position for a new file, and claims it.
    pub fn add(&mut self, path: &str, labels: &str, mark: &Mark, id: FileId) -> PositionClaim {
        let slot = self.positions.add(&format!("{path}\n{labels}"), &mark.encode());
        self.register(slot, mark.inode, Some(id.device));
        self.claim(slot)
    }

    /// Adds a position for a file that no reader has opened, as if an earlier run had stored it.
    pub fn import(&mut self, path: &str, labels: &str, mark: &Mark) {
        let slot = self.positions.add(&format!("{path}\n{labels}"), &mark.encode());
        self.register(slot, mark.inode, None);
    }

    /// Returns whether any position was created under a path.
    pub fn contains(&self, labels: &str, path: &str) -> bool {
        self.slots(key(labels, path)).next().is_some()
    }

    /// Records that a position's content is now in another file.
    pub fn record_move(&mut self, slot: Slot, labels: &str, id: FileId) {
        let Some(record) = self.records.get_mut(slot) else { return };
        self.slots_by_key.remove(&(key(labels, record.inode), slot));
        self.slots_by_key.insert((key(labels, id.inode), slot));
        (record.inode, record.device) = (id.inode, Some(id.device));
    }

    /// Moves a position to another path. The previous path keeps the times at which it was last read, so
    /// that its next file counts as new and its rotated files are found.
    pub fn rename(&mut self, claim: &mut PositionClaim, path: &str, labels: &str, mark: &Mark) {
        let previous = claim.slot;
        let device = self.records.get(previous).and_then(|record| record.device).unwrap_or_default();
        *claim = self.add(path, labels, mark, FileId { device, inode: mark.inode });

        let mut times = Mark::new(0, Fingerprint::default(), 0, mark.newest_time);
        (times.modified, times.is_done) = (mark.modified, true);
        self.record_move(previous, labels, FileId { device, inode: 0 });
        self.positions.set(previous, &times.encode());
    }

    /// Reserves a position for a reader.
    pub fn claim(&mut self, slot: Slot) -> PositionClaim {
        let reader = Arc::new(());
        if let Some(record) = self.records.get_mut(slot) {
            record.reader = Arc::downgrade(&reader);
        }
        self.missing_since.remove(&slot);
        PositionClaim { slot, path: self.path(slot).into(), _reader: reader }
    }

    fn path(&self, slot: Slot) -> &str {
        self.path_and_labels(slot).unwrap_or_default().0
    }

    /// From the newest to the oldest.
    fn slots(&self, key: u64) -> impl Iterator<Item = Slot> + use<> {
        let slots = self.slots_by_key.range((key, Slot::FIRST)..).take_while(|(other, _)| *other == key);
        slots.map(|(_, slot)| *slot).collect::<Vec<_>>().into_iter().rev()
    }

    /// Iterates over all positions with these labels, and the paths that they were created under.
    pub fn paths(&self, labels: &str) -> impl Iterator<Item = (Slot, &str)> {
        self.positions.iter().filter_map(move |(slot, entry)| {
            let path = entry.key.strip_suffix(labels)?.strip_suffix('\n')?;
            Some((slot, path))
        })
    }

    /// Returns until when each path has been followed with any labels, in nanoseconds since the epoch.
    pub fn observed_until(&self) -> HashMap<Box<str>, i64> {
        let mut paths = HashMap::new();

        for (slot, record) in self.records.iter() {
            let is_from_disk = record.device.is_none();
            let stored = self.mark(slot).filter(|_| is_from_disk);
            let until = stored.map_or(i64::MAX, |mark| mark.newest_time.max(mark.modified));

            let latest = paths.entry(self.path(slot).into()).or_insert(until);
            *latest = until.max(*latest);
        }
        paths
    }

    pub fn mark(&self, slot: Slot) -> Option<Mark> {
        Mark::parse(&self.positions.get(slot)?.value)
    }

    pub fn is_held(&self, slot: Slot) -> bool {
        self.records.get(slot).is_some_and(|record| record.reader.strong_count() > 0)
    }

    /// Finds the position of a file by its inode. Inodes are reused, so `is_match` checks the content.
    pub fn find(
        &mut self,
        labels: &str,
        path: &str,
        id: FileId,
        is_match: &mut dyn FnMut(&Mark) -> io::Result<bool>,
    ) -> io::Result<PositionLookup> {
        let mut slots: Vec<Slot> =
            self.slots(key(labels, id.inode)).filter(|slot| self.may_belong_to(*slot, path, id)).collect();
        slots.sort_by_key(|slot| self.path(*slot) != path);
        for slot in slots {
            // An inode that a reader holds open cannot have been reused. Any other inode can, and an empty
            // file gives no evidence.
            let Some(mark) = self.mark(slot) else { continue };
            let is_same_file = if mark.head.length == 0 { self.is_held(slot) } else { is_match(&mark)? };
            if !is_same_file {
                continue;
            }
            if self.is_held(slot) {
                return Ok(PositionLookup::Held(slot));
            }
            if let Some(record) = self.records.get_mut(slot) {
                record.device = Some(id.device);
                return Ok(PositionLookup::Idle(self.claim(slot), mark));
            }
        }
        Ok(PositionLookup::NotFound)
    }

    /// Returns whether a record with this inode can belong to this file. If its device is unknown and its own
    /// path still refers to that inode, it belongs to the file at that path, which may be a link to this one.
    fn may_belong_to(&self, slot: Slot, path: &str, id: FileId) -> bool {
        let Some(record) = self.records.get(slot) else { return false };
        let stored_path = self.path(slot);
        let is_other_file = |stored: FileId| stored.inode == id.inode && stored != id;
        let stored_file = || platform::fs::stat(stored_path).map(|metadata| FileId::from_metadata(&metadata));
        record.device.map_or_else(
            || stored_path == path || !stored_file().is_ok_and(is_other_file),
            |device| device == id.device,
        )
    }

    /// Claims the unfinished files of a path that no reader holds, oldest first.
    pub fn claim_unfinished(&mut self, labels: &str, path: &str) -> Vec<(PositionClaim, Mark)> {
        let mut claim_unfinished = Vec::new();
        for slot in self.slots(key(labels, path)) {
            let is_unfinished = |mark: &Mark| !mark.is_done && mark.head.length > 0 && !self.is_held(slot);
            let Some(mark) = self.mark(slot).filter(is_unfinished) else { continue };
            claim_unfinished.push((self.claim(slot), mark));
        }
        claim_unfinished.reverse();
        claim_unfinished
    }

    /// The positions that were created under a path, from the newest to the oldest.
    pub fn stored_positions(&self, labels: &str, path: &str) -> Vec<StoredPosition> {
        let stored_positions = |slot| {
            let is_from_disk = self.records.get(slot)?.device.is_none();
            Some(StoredPosition { slot, mark: self.mark(slot)?, is_held: self.is_held(slot), is_from_disk })
        };
        self.slots(key(labels, path)).filter_map(stored_positions).collect()
    }

    /// Returns the marks of the files that were read under this path.
    pub fn marks(&self, labels: &str, path: &str) -> Vec<Mark> {
        self.slots(key(labels, path)).filter_map(|slot| self.mark(slot)).collect()
    }

    pub fn remove(&mut self, slot: Slot) {
        let keys = self.records.remove(slot).and_then(|record| self.keys(slot, record.inode));
        for key in keys.into_iter().flatten() {
            self.slots_by_key.remove(&(key, slot));
        }
        self.missing_since.remove(&slot);
        self.positions.remove(slot);
    }

    /// Removes the positions of files that disappeared more than `retention` ago. The files with
    /// `skipped_inodes` still exist, possibly under other names, although no reader holds them.
    pub fn remove_expired(&mut self, now: Instant, retention: Duration, skipped_inodes: &HashSet<u64>) {
        let mut missing_since = HashMap::new();
        for (slot, record) in self.records.iter() {
            let exists = record.reader.strong_count() > 0
                || skipped_inodes.contains(&record.inode)
                || has_inode(self.path(slot), record.inode);
            if !exists {
                missing_since.insert(slot, self.missing_since.get(&slot).copied().unwrap_or(now));
            }
        }
        let expired: Vec<_> = missing_since.extract_if(|_, since| now - *since > retention).collect();
        self.missing_since = missing_since;
        expired.into_iter().for_each(|(slot, _)| self.remove(slot));
    }
}

fn has_inode(path: &str, inode: u64) -> bool {
    platform::fs::stat(path).is_ok_and(|metadata| metadata.ino() == inode)
}

#[cfg(test)]
mod tests {
    use crate::content::Fingerprint;

    use super::*;

    const RETENTION: Duration = Duration::from_secs(24 * 3600);

    fn find(index: &mut PositionIndex, path: &str, id: FileId) -> PositionLookup {
        index.find("l", path, id, &mut |mark| Ok(mark.head.matches(b"text"))).unwrap()
    }

    #[test]
    fn reused_inode_does_not_match_another_files_position() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = PositionIndex::new(Positions::open(dir.path()).unwrap(), SystemTime::now());
        let id = |device| FileId { device, inode: 7 };
        let claim = index.add("/a", "l", &Mark::new(7, Fingerprint::from_bytes(b""), 0, 0), id(1));
        assert!(matches!(find(&mut index, "/b", id(1)), PositionLookup::Held(_)), "the file is held open");
        assert!(matches!(find(&mut index, "/b", id(2)), PositionLookup::NotFound), "on another device");
        drop(claim);
        assert!(matches!(find(&mut index, "/a", id(1)), PositionLookup::NotFound), "the file was empty");
        assert!(index.claim_unfinished("l", "/a").is_empty());
    }

    #[test]
    fn path_with_newline_is_found_after_restart() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = PositionIndex::new(Positions::open(dir.path()).unwrap(), SystemTime::now());
        let id = FileId { device: 1, inode: 7 };
        drop(index.add("/a\nb", "l", &Mark::new(7, Fingerprint::from_bytes(b"text"), 4, 0), id));
        index.positions.save().unwrap();
        let mut index = PositionIndex::new(Positions::open(dir.path()).unwrap(), SystemTime::now());
        assert!(matches!(
            find(&mut index, "/a\nb", id),
            PositionLookup::Idle(_, Mark { acknowledged: 4, .. })
        ));
    }

    #[test]
    fn missing_file_expires_after_a_day_unless_held() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = PositionIndex::new(Positions::open(dir.path()).unwrap(), SystemTime::now());
        let mut add = |path, inode| {
            index.add(
                path,
                "l",
                &Mark::new(inode, Fingerprint::from_bytes(b"x"), 0, 0),
                FileId { device: 1, inode },
            )
        };
        let (_held, _) = (add("/nowhere/a", 7), add("/nowhere/b", 8));
        let now = Instant::now();
        index.remove_expired(now, RETENTION, &HashSet::new());
        index.remove_expired(now + RETENTION, RETENTION, &HashSet::new());
        assert_eq!(index.marks("l", "/nowhere/b").len(), 1);
        index.remove_expired(now + 2 * RETENTION, RETENTION, &HashSet::new());
        assert_eq!((index.marks("l", "/nowhere/a").len(), index.marks("l", "/nowhere/b").len()), (1, 0));
        assert_eq!(
            (index.slots_by_key.len(), index.records.iter().count(), index.missing_since.len()),
            (2, 1, 0)
        );
    }
}
