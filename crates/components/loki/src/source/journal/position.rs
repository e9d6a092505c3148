//! The position in a journal: how many entries of each file have been read.
//!
//! A single timestamp cannot serve as the position, because the clock that stamps the entries can jump in
//! either direction.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::format::{Header, JournalFile, read_id, read_le_u64};
use crate::source::remote::Cursor;

const PREFIX: &str = "files:";
pub(super) const MICROS_PER_SECOND: u64 = 1_000_000;
/// How many scans a file must be missing from before it is forgotten: about a minute. A single scan can miss
/// a file that is being renamed.
const MISSED_SCANS: u32 = 240;

/// Identifies a file: the last 48 bits of its random ID, which keeps the stored position short.
pub(super) fn key(header: &Header) -> u64 {
    read_le_u64(&header.file_id[10..])
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    entries: u64,
    missed_scans: u32,
}

/// An entry after which another program, or a version that stored a single entry, stopped reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastEntry {
    /// The ID of its file, or of its series of sequence numbers.
    scope: [u8; 16],
    seqnum: u64,
    realtime: u64,
}

impl LastEntry {
    /// Parses a cursor of systemd (`s=…;i=…;t=…`), or `SJ1:04` followed by the hexadecimal file ID, offset,
    /// sequence number and time.
    fn parse(token: &str) -> Option<Self> {
        if let Some(digits) = token.strip_prefix("SJ1:04") {
            let bytes = decode_hex(digits).filter(|bytes| bytes.len() == 40)?;
            return Some(Self {
                scope: read_id(&bytes),
                seqnum: read_le_u64(&bytes[24..32]),
                realtime: read_le_u64(&bytes[32..]),
            });
        }
        let field = |name| token.trim().split(';').find_map(|part| part.strip_prefix(name));
        let integer = |name| u64::from_str_radix(field(name)?, 16).ok();
        let scope = field("s=").and_then(decode_hex).map(|bytes| read_id(&bytes)).unwrap_or_default();
        Some(Self { scope, seqnum: integer("i=").unwrap_or_default(), realtime: integer("t=")? })
    }
}

fn decode_hex(digits: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()
}

/// Where reading starts in a file that has no position.
#[derive(Clone, Copy, Debug)]
enum Start {
    /// There is no position at all: at this time.
    Since(u64),
    /// After this entry.
    After(LastEntry),
    /// The file has appeared since the scan at this time.
    Scanned(u64),
}

/// The read position in all files of a journal.
#[derive(Debug)]
pub(super) struct JournalPosition {
    files: BTreeMap<u64, Progress>,
    start: Start,
    /// In microseconds.
    max_age: u64,
}

impl JournalPosition {
    /// Restores the position. Times are in microseconds.
    pub fn new(from: &Cursor, max_age: u64, now: u64) -> Self {
        if let Some((files, scanned)) = parse(&from.token) {
            return Self { files, start: Start::Scanned(scanned), max_age };
        }
        let start = match (
            LastEntry::parse(&from.token),
            from.since().max(0).cast_unsigned().saturating_mul(MICROS_PER_SECOND),
        ) {
            (Some(last), _) => Start::After(last),
            (None, since) if since > 0 && since <= now => Start::Since(since),
            (None, _) => Start::Since(now.saturating_sub(max_age)),
        };
        Self { files: BTreeMap::new(), start, max_age }
    }

    /// The number of entries that have been read from a file, if it has a position.
    pub fn get(&self, header: &Header) -> Option<u64> {
        self.files.get(&key(header)).map(|progress| progress.entries)
    }

    pub fn set(&mut self, header: &Header, entries: u64) {
        self.files.insert(key(header), Progress { entries, missed_scans: 0 });
    }

    /// The index of the first entry to read from a file that has no position.
    pub fn first_entry(&self, file: &mut JournalFile, now: u64) -> u64 {
        let header = file.header;
        let since = match self.start {
            Start::Since(since) => since,
            Start::After(last) if last.scope == header.file_id || last.scope == header.seqnum_id => {
                return file.partition_point(|entry_id| entry_id.seqnum > last.seqnum);
            }
            Start::After(last) if last.realtime <= now => {
                let last = (last.realtime, last.seqnum);
                return file.partition_point(|entry_id| (entry_id.realtime, entry_id.seqnum) > last);
            }
            // An entry from the future does not show which entries of other files have been read.
            Start::After(_) => now.saturating_sub(self.max_age),
            // The entries of a new active file are new, whatever their timestamps are.
            Start::Scanned(_) if !header.is_archived => return 0,
            // An archive may be an old one that was copied here or has become readable.
            Start::Scanned(scanned) => scanned.min(now).saturating_sub(self.max_age),
        };
        file.partition_point(|entry_id| entry_id.realtime >= since)
    }

    /// Completes a scan, in which all files that are `present` have been given a position.
    pub fn finish_scan(&mut self, now: u64, is_present: impl Fn(u64) -> bool) {
        self.start = Start::Scanned(now);
        self.files.retain(|key, progress| {
            progress.missed_scans = if is_present(*key) { 0 } else { progress.missed_scans + 1 };
            progress.missed_scans < MISSED_SCANS
        });
    }

    /// The stored form: `files:<second of the last scan>,<file>=<entries>,…`.
    pub fn encode(&self) -> String {
        let scanned = if let Start::Scanned(scanned) = self.start { scanned / MICROS_PER_SECOND } else { 0 };
        let mut token = format!("{PREFIX}{scanned}");
        for (key, progress) in &self.files {
            let _ = write!(token, ",{key:x}={}", progress.entries); // writing to a string cannot fail
        }
        token
    }
}

fn parse(token: &str) -> Option<(BTreeMap<u64, Progress>, u64)> {
    let mut parts = token.strip_prefix(PREFIX)?.split(',');
    let scanned = parts.next()?.parse::<u64>().ok()?.saturating_mul(MICROS_PER_SECOND);
    let file = |part: &str| {
        let (key, entries) = part.split_once('=')?;
        Some((
            u64::from_str_radix(key, 16).ok()?,
            Progress { entries: entries.parse().ok()?, missed_scans: 0 },
        ))
    };
    Some((parts.map(file).collect::<Option<_>>()?, scanned))
}

/// Fuzzing entry point for stored cursors and journal positions.
pub fn fuzz(token: &str) {
    if let Some(cursor) = Cursor::parse(token) {
        drop(JournalPosition::new(&cursor, MICROS_PER_SECOND, 1 << 50).encode());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_with_an_extreme_time_starts_at_max_age() {
        for second in [i64::MIN, i64::MAX] {
            let cursor = Cursor::parse(&format!("{second} 0 0 0")).unwrap();
            assert!(matches!(JournalPosition::new(&cursor, 10, 100).start, Start::Since(90)));
        }
    }
}
