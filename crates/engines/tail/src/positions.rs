//! Stores the positions of replayable sources on disk.
//!
//! Each change appends a checksummed line to `positions.v1` (see docs/development/formats.md). The file is
//! compacted when most of its lines are obsolete.

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use platform::atomic_file::{self, Durability};

use crate::slots::{Slot, Slots};

/// The file name, which includes the format version.
const FILE_NAME: &str = "positions.v1";
/// Smaller files are never compacted. Compaction waits for the disk, and a hundred busy files append this
/// much in 15 seconds.
const MIN_COMPACT_BYTES: u64 = 2 << 20;
/// The capacity of the change buffer that is retained after a burst.
const RETAINED_BUFFER_BYTES: usize = 64 << 10;

/// A stored position.
#[derive(Debug, PartialEq, Eq)]
pub struct PositionEntry {
    /// Identifies the source. It never changes.
    pub key: Box<str>,
    /// The position. Both fields may contain newlines.
    pub value: Box<str>,
}

/// All positions of a component.
pub struct Positions {
    dir: PathBuf,
    file: Option<File>,
    entries: Slots<PositionEntry>,
    next_slot: u32,
    /// Changes that are not in the file yet.
    changes: String,
    /// The size of the file in bytes.
    file_size: u64,
    /// The file size above which the live size is recomputed.
    compact_threshold: u64,
    /// Lines that could not be read.
    corrupt_lines: usize,
    /// When the loaded file was created. `None` if there was no file.
    created_at: Option<SystemTime>,
    /// When the loaded file was last written or touched.
    modified_at: Option<SystemTime>,
}

impl Positions {
    /// Loads the positions. Corrupt lines are skipped, so the affected positions keep their earlier values.
    ///
    /// # Errors
    /// Fails if the file exists but cannot be read.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let text = match fs::read(dir.join(FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            text => text?,
        };
        let mut positions = Self {
            dir: dir.to_owned(),
            file: None,
            entries: Slots::new(),
            next_slot: 0,
            changes: String::new(),
            file_size: text.len() as u64,
            compact_threshold: MIN_COMPACT_BYTES,
            corrupt_lines: 0,
            created_at: creation_time(&dir.join(FILE_NAME)),
            modified_at: fs::metadata(dir.join(FILE_NAME)).and_then(|metadata| metadata.modified()).ok(),
        };
        for line in text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            if positions.apply_line(line).is_none() {
                positions.corrupt_lines += 1;
                positions.file_size = u64::MAX; // forces a rewrite, so it is reported once
            }
        }
        Ok(positions)
    }

    /// Moves the positions that are stored in `dir` into this store.
    ///
    /// # Errors
    /// Fails if their file exists but cannot be read.
    pub fn merge_from(&mut self, dir: &Path) -> io::Result<()> {
        let other = Self::open(dir)?;
        if other.is_new() {
            return Ok(());
        }

        for (_, entry) in other.iter() {
            self.add(&entry.key, &entry.value);
        }
        self.corrupt_lines += other.corrupt_lines;
        self.created_at = self.created_at.into_iter().chain(other.created_at).min();

        // After a failure, the next start merges the positions again. The next save reports the error.
        if self.save().is_ok() {
            let _ = fs::remove_file(dir.join(FILE_NAME));
            let _ = fs::remove_dir(dir);
        }
        Ok(())
    }

    /// Returns when the file that was loaded had been created, or `None` if there was none.
    pub(crate) fn created_at(&self) -> Option<SystemTime> {
        self.created_at
    }

    /// Returns the last time at which the previous run is known to have used these positions.
    pub(crate) fn last_used_at(&self) -> Option<SystemTime> {
        self.modified_at
    }

    /// Records that the positions are in use, even if none changes.
    pub(crate) fn touch(&self) {
        // After a failure, the next start only assumes a longer downtime.
        let file = OpenOptions::new().write(true).open(self.dir.join(FILE_NAME));
        let _ = file.and_then(|file| file.set_modified(SystemTime::now()));
    }

    /// How many lines of the file could not be read.
    #[must_use]
    pub fn corrupt_lines(&self) -> usize {
        self.corrupt_lines
    }

    /// Returns whether the file is missing or empty.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.file_size == 0
    }

    /// Iterates over all entries.
    pub fn iter(&self) -> impl Iterator<Item = (Slot, &PositionEntry)> {
        self.entries.iter()
    }

    /// Returns the entry of a slot.
    #[must_use]
    pub fn get(&self, slot: Slot) -> Option<&PositionEntry> {
        self.entries.get(slot)
    }

    /// Adds a position.
    pub fn add(&mut self, key: &str, value: &str) -> Slot {
        let slot = Slot(self.next_slot);
        self.next_slot += 1;
        self.entries.insert(slot, PositionEntry { key: key.into(), value: value.into() });
        line(&mut self.changes, slot, '=', key);
        line(&mut self.changes, slot, ' ', value);
        slot
    }

    /// Changes a position.
    pub fn set(&mut self, slot: Slot, value: &str) {
        if let Some(entry) = self.entries.get_mut(slot).filter(|entry| &*entry.value != value) {
            entry.value = value.into();
            line(&mut self.changes, slot, ' ', value);
        }
    }

    /// Removes a position.
    pub fn remove(&mut self, slot: Slot) {
        if self.entries.remove(slot).is_some() {
            line(&mut self.changes, slot, '-', "");
        }
    }

    /// Writes the pending changes. They then survive a process crash, but a power loss can lose the last
    /// seconds.
    ///
    /// # Errors
    /// Fails if the file cannot be written. The next call rewrites the whole file.
    pub fn save(&mut self) -> io::Result<()> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let saved = self.append();
        if saved.is_err() {
            // The next save rewrites everything, so keep only one byte to mark pending changes.
            self.changes.truncate(1);
            self.file = None;
            self.file_size = u64::MAX; // the file's content is unknown
        }
        self.changes.shrink_to(RETAINED_BUFFER_BYTES);
        saved
    }

    fn append(&mut self) -> io::Result<()> {
        if self.file_size > self.compact_threshold {
            let live_sizes = self.entries.iter().map(|(_, entry)| entry.key.len() + entry.value.len() + 32);
            self.compact_threshold = MIN_COMPACT_BYTES.max(4 * live_sizes.sum::<usize>() as u64);
        }
        if self.file_size > self.compact_threshold {
            return self.rewrite();
        }
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                fs::create_dir_all(&self.dir)?;
                let file = OpenOptions::new().append(true).create(true).open(self.dir.join(FILE_NAME))?;
                // A line torn by a crash must not merge with the next one.
                self.changes.insert(0, '\n');
                self.file.insert(file)
            }
        };
        file.write_all(self.changes.as_bytes())?;
        self.file_size += self.changes.len() as u64;
        self.changes.clear();
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        let mut text = String::new();
        for (slot, entry) in self.entries.iter() {
            line(&mut text, slot, '=', &entry.key);
            line(&mut text, slot, ' ', &entry.value);
        }

        // Some Windows file systems cannot replace an open file.
        self.file = None;
        atomic_file::replace(&self.dir.join(FILE_NAME), text.as_bytes(), Durability::PowerLoss)?;

        self.file_size = text.len() as u64;
        self.changes.clear();
        Ok(())
    }

    fn apply_line(&mut self, line: &[u8]) -> Option<()> {
        let line = std::str::from_utf8(line).ok()?;
        let (checksum, rest) = line.split_at_checked(9)?;
        if u32::from_str_radix(checksum.trim_end(), 16).ok()? != crc32fast::hash(rest.as_bytes()) {
            return None;
        }
        let end = rest.find(|c: char| !c.is_ascii_digit())?;
        let slot = Slot(rest[..end].parse().ok()?);
        self.next_slot = self.next_slot.max(slot.0.checked_add(1)?);
        let text = unescape(rest.get(end + 1..)?);
        match rest.as_bytes()[end] {
            b'=' => self.entries.insert(slot, PositionEntry { key: text, value: "".into() }),
            b' ' => self.entries.get_mut(slot)?.value = text,
            b'-' => drop(self.entries.remove(slot)),
            _ => return None,
        }
        Some(())
    }
}

/// Returns the creation time of a file, or its modification time if the file system does not record that.
fn creation_time(path: &Path) -> Option<SystemTime> {
    let metadata = fs::metadata(path).ok()?;
    metadata.created().or_else(|_| metadata.modified()).ok()
}

fn line(out: &mut String, slot: Slot, kind: char, text: &str) {
    let start = out.len();
    let _ = write!(out, "-------- {}{kind}", slot.0); // cannot fail
    match memchr::memchr2(b'\n', b'\\', text.as_bytes()) {
        None => out.push_str(text),
        Some(_) => out.push_str(&text.replace('\\', "\\\\").replace('\n', "\\n")),
    }
    let checksum = crc32fast::hash(&out.as_bytes()[start + 9..]);
    out.replace_range(start..start + 8, &format!("{checksum:08x}"));
    out.push('\n');
}

fn unescape(text: &str) -> Box<str> {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        match char {
            '\\' if chars.next() == Some('n') => out.push('\n'),
            char => out.push(char),
        }
    }
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sorted_entries(positions: &Positions) -> Vec<(String, String)> {
        let mut entries: Vec<_> =
            positions.iter().map(|(_, entry)| (entry.key.to_string(), entry.value.to_string())).collect();
        entries.sort();
        entries
    }

    #[test]
    fn torn_write_loses_only_the_last_change() {
        let dir = tempfile::tempdir().unwrap();
        let mut positions = Positions::open(dir.path()).unwrap();
        assert!(positions.is_new());
        let [a, b] = [positions.add("a", "1"), positions.add("b", "1")];
        positions.save().unwrap();
        positions.set(b, "2");
        positions.save().unwrap();
        let path = dir.path().join(FILE_NAME);
        let text = fs::read(&path).unwrap();
        fs::write(&path, &text[..text.len() - 3]).unwrap();
        let mut positions = Positions::open(dir.path()).unwrap();
        assert_eq!(positions.corrupt_lines(), 1);
        assert_eq!(sorted_entries(&positions), [("a".into(), "1".into()), ("b".into(), "1".into())]);
        positions.set(a, "3");
        positions.save().unwrap();
        let positions = Positions::open(dir.path()).unwrap();
        assert_eq!((&*sorted_entries(&positions)[0].1, positions.corrupt_lines()), ("3", 0));
    }

    #[test]
    fn line_with_a_non_ascii_kind_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let mut positions = Positions::open(dir.path()).unwrap();
        let mut text = String::new();
        line(&mut text, Slot(1), 'ß', "");
        assert_eq!(positions.apply_line(text.trim_end().as_bytes()), None);
    }

    #[test]
    fn compaction_bounds_the_file_size() {
        let dir = tempfile::tempdir().unwrap();
        let mut positions = Positions::open(dir.path()).unwrap();
        let slot = positions.add("a", "");
        for number in 0..40_000 {
            positions.set(slot, &format!("{number:0200}"));
            if number % 100 == 0 {
                positions.save().unwrap();
            }
        }
        positions.save().unwrap();
        assert!(fs::metadata(dir.path().join(FILE_NAME)).unwrap().len() < 2 * MIN_COMPACT_BYTES);
        assert_eq!(
            sorted_entries(&Positions::open(dir.path()).unwrap()),
            [("a".into(), format!("{:0200}", 39_999))]
        );
    }

    #[test]
    fn file_is_rewritten_after_a_failed_save() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        let mut positions = Positions::open(&data_dir).unwrap();
        fs::write(&data_dir, "a file in the way").unwrap();
        let slot = positions.add("a", "1");
        for number in 0..100 {
            positions.set(slot, &number.to_string());
            assert!(positions.save().is_err());
        }
        assert!(positions.changes.len() < 100, "changes must not accumulate while the disk is full");
        fs::remove_file(&data_dir).unwrap();
        positions.add("b", "2");
        positions.save().unwrap();
        assert_eq!(sorted_entries(&Positions::open(&data_dir).unwrap()).len(), 2);
    }

    proptest! {
        #[test]
        fn arbitrary_text_round_trips(key in any::<String>(), value in any::<String>()) {
            let dir = tempfile::tempdir().unwrap();
            let mut positions = Positions::open(dir.path()).unwrap();
            positions.add(&key, &value);
            positions.save().unwrap();
            prop_assert_eq!(sorted_entries(&Positions::open(dir.path()).unwrap()), [(key, value)]);
        }

        #[test]
        fn arbitrary_file_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(FILE_NAME), bytes).unwrap();
            Positions::open(dir.path()).unwrap();
        }
    }

    #[test]
    fn line_with_the_largest_slot_number_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let mut text = String::new();
        line(&mut text, Slot(u32::MAX), '=', "key");
        fs::write(dir.path().join(FILE_NAME), text).unwrap();
        assert_eq!(Positions::open(dir.path()).unwrap().corrupt_lines(), 1);
    }
}
