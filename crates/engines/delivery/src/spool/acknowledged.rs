//! The set of acknowledged records: all records below a number, plus ranges above it, because shards finish
//! in any order. It is stored in a small, atomically replaced file, so that a restart resends only
//! unacknowledged records.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::files;

pub(super) const FILE: &str = "acknowledged";
const MAGIC: &[u8; 8] = b"ack\0\0\0\0\x01";

/// A set of record numbers that grows from below.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct AckSet {
    /// All records below are in the set.
    watermark: u64,
    /// The half-open ranges above `watermark`. They are not adjacent to each other or to `watermark`.
    ranges: BTreeMap<u64, u64>,
}

impl AckSet {
    /// Returns the lowest record that is not in the set.
    pub fn watermark(&self) -> u64 {
        self.watermark
    }

    /// Returns one more than the highest record in the set.
    pub fn end(&self) -> u64 {
        self.ranges.last_key_value().map_or(self.watermark, |(_, &end)| end)
    }

    /// Whether `record` is in the set.
    pub fn contains(&self, record: u64) -> bool {
        record < self.watermark
            || self.ranges.range(..=record).next_back().is_some_and(|(_, &end)| record < end)
    }

    /// Returns how many of the records from `start` to `end` (exclusive) are not in the set.
    pub fn count_missing(&self, start: u64, end: u64) -> u64 {
        let start = start.max(self.watermark);
        let overlap = |(&first, &last): (&u64, &u64)| last.min(end).saturating_sub(first.max(start));
        end.saturating_sub(start) - self.ranges.range(..end).map(overlap).sum::<u64>()
    }

    /// Adds the records from `start` to `end` (exclusive).
    pub fn insert(&mut self, start: u64, end: u64) {
        let mut start = start.max(self.watermark);
        let mut end = end;
        if start >= end {
            return;
        }
        while let Some((&other, &other_end)) =
            self.ranges.range(..=end).next_back().filter(|(_, other_end)| **other_end >= start)
        {
            self.ranges.remove(&other);
            (start, end) = (start.min(other), end.max(other_end));
        }
        if start == self.watermark {
            self.watermark = end;
        } else {
            self.ranges.insert(start, end);
        }
    }

    /// Reads the file, or returns an empty set if there is none.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::InvalidData`] if the file is corrupt, or the error from reading it.
    pub fn load(directory: &Path) -> io::Result<Self> {
        let Some(bytes) = files::read(&path(directory))? else { return Ok(Self::default()) };
        Self::decode(&bytes).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Replaces the file.
    pub fn save(&self, directory: &Path) -> io::Result<()> {
        files::replace(&path(directory), &self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        let numbers = self.ranges.iter().flat_map(|(start, end)| [*start, *end]);
        std::iter::once(self.watermark)
            .chain(numbers)
            .for_each(|number| out.extend_from_slice(&number.to_le_bytes()));
        out.extend_from_slice(&crc32fast::hash(&out).to_le_bytes());
        out
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (content, checksum) = bytes.split_last_chunk::<4>()?;
        let (numbers, rest) = content.strip_prefix(MAGIC)?.as_chunks::<8>();
        if crc32fast::hash(content) != u32::from_le_bytes(*checksum)
            || !rest.is_empty()
            || numbers.len() % 2 == 0
        {
            return None;
        }
        let number = |bytes: &[u8; 8]| u64::from_le_bytes(*bytes);
        let (watermark, ranges) = numbers.split_first()?;
        let mut set = Self { watermark: number(watermark), ranges: BTreeMap::new() };
        ranges.as_chunks::<2>().0.iter().for_each(|[start, end]| set.insert(number(start), number(end)));
        Some(set)
    }
}

fn path(directory: &Path) -> PathBuf {
    directory.join(FILE)
}

/// Fuzzing entry point for acknowledged ranges. Adds the magic number and the checksum.
pub fn fuzz(data: &[u8]) {
    let mut bytes = [MAGIC.as_slice(), data].concat();
    let checksum = crc32fast::hash(&bytes);
    bytes.extend(checksum.to_le_bytes());
    drop(AckSet::decode(&bytes));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn watermark_advances_as_gaps_close() {
        let mut set = AckSet::default();
        set.insert(2, 4);
        set.insert(6, 7);
        assert_eq!(
            (set.watermark(), set.contains(2), set.contains(4), set.contains(6)),
            (0, true, false, true)
        );
        set.insert(0, 2);
        assert_eq!((set.watermark(), set.ranges.len()), (4, 1));
        set.insert(4, 6);
        assert_eq!((set.watermark(), set.ranges.len()), (7, 0));
    }

    #[test]
    fn corrupt_file_is_an_error_and_missing_file_is_empty() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(AckSet::load(directory.path()).unwrap(), AckSet::default());
        let mut set = AckSet::default();
        set.insert(0, 5);
        set.insert(9, 11);
        set.save(directory.path()).unwrap();
        assert_eq!(AckSet::load(directory.path()).unwrap(), set);
        let good = fs::read(path(directory.path())).unwrap();
        for at in 0..good.len() {
            let mut bytes = good.clone();
            bytes[at] ^= 1;
            fs::write(path(directory.path()), bytes).unwrap();
            assert_eq!(
                AckSet::load(directory.path()).unwrap_err().kind(),
                io::ErrorKind::InvalidData,
                "byte {at}"
            );
        }
        fs::write(path(directory.path()), b"").unwrap();
        assert!(AckSet::load(directory.path()).is_err());
    }

    proptest! {
        #[test]
        fn set_contains_exactly_the_inserted_ranges(ranges in prop::collection::vec((0_u64..100, 0_u64..10), 0..40)) {
            let mut set = AckSet::default();
            let mut model = BTreeSet::new();
            for (start, len) in ranges {
                set.insert(start, start + len);
                model.extend(start..start + len);
            }
            (0..120).for_each(|record| assert_eq!(set.contains(record), model.contains(&record)));
            prop_assert_eq!(set.count_missing(30, 70), 40 - model.range(30..70).count() as u64);
            prop_assert_eq!(set.watermark(), (0..).find(|record| !model.contains(record)).unwrap());
            prop_assert_eq!(AckSet::decode(&set.encode()), Some(set));
        }
    }
}
