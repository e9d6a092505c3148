//! Reads the entries of one journal file in the order in which they were written
//! (<https://systemd.io/JOURNAL_FILE_FORMAT/>). The hash tables of the file are not needed for this.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use platform::fs::FileExt as _;

const SIGNATURE: &[u8] = b"LPKSHHRH";
/// The part of the header that all versions of systemd write.
const HEADER_LEN: usize = 208;
/// Flags that a reader must support: xz, LZ4, keyed hashes, zstd and the compact layout.
const KNOWN_FLAGS: u64 = 0x1f;
const COMPACT: u64 = 0x10;
const ARCHIVED: u8 = 2;

/// Object types.
const DATA: u8 = 1;
const ENTRY: u8 = 3;
const ENTRY_ARRAY: u8 = 6;
/// Flags of a data object.
const XZ: u8 = 1;
const LZ4: u8 = 2;
const ZSTD: u8 = 4;
/// The size of the flags, type and size that every object starts with.
const OBJECT_HEADER: usize = 16;
/// The sizes of the fixed parts of objects. That of a compact data object is 8 bytes longer.
const DATA_HEADER: usize = 64;
const ENTRY_HEADER: usize = 64;
const ARRAY_HEADER: usize = 24;

/// The limit for all fields of an entry together. journald accepts up to 768 MB, for core dumps.
const MAX_ENTRY: usize = 16 << 20;
/// After this many unreadable fields, the other fields of an entry are limited to [`SMALL_FIELD`] bytes. Each
/// failure may have decompressed [`MAX_ENTRY`] bytes, and an entry can have thousands of fields.
const MAX_FAILURES: usize = 8;
const SMALL_FIELD: usize = 4 << 10;
/// The limit for an entry's list of fields: 4,096 fields in the regular layout. journald allows about 1,100.
const MAX_ITEMS: usize = 64 << 10;
/// The memory limit of the xz decoder in KiB.
const XZ_MEMORY: u32 = 128 << 10;
/// Most objects are shorter than this, and need only one read.
const INITIAL_READ_BYTES: usize = 512;
/// The number of entry offsets that are read at a time.
const OFFSETS_PER_READ: u64 = 512;
/// Entries share most of their fields. The cache holds this many, each of at most [`INITIAL_READ_BYTES`]
/// bytes.
const CACHED_FIELDS: usize = 512;

/// The header fields that the reader uses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    /// It stays the same when the file is renamed or copied.
    pub file_id: [u8; 16],
    /// The series of sequence numbers that the entries belong to.
    pub seqnum_id: [u8; 16],
    pub entries: u64,
    /// No more entries will be written.
    pub is_archived: bool,
    is_compact: bool,
    first_array: u64,
}

/// The metadata of an entry, which identifies it across files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryId {
    pub seqnum: u64,
    /// Microseconds since the epoch.
    pub realtime: u64,
    /// Microseconds since the boot.
    pub monotonic: u64,
    pub boot_id: [u8; 16],
    hash: u64,
}

impl EntryId {
    /// Whether this entry was written before `other`. Within a boot, this does not depend on the wall clock.
    pub fn is_before(&self, other: &Self) -> bool {
        if self.boot_id == other.boot_id {
            (self.monotonic, self.seqnum) < (other.monotonic, other.seqnum)
        } else {
            (self.realtime, self.seqnum) < (other.realtime, other.seqnum)
        }
    }
}

/// An entry whose fields have not been read yet.
pub(super) struct Record {
    pub entry_id: EntryId,
    object: Vec<u8>,
}

/// The fields of an entry.
pub(super) struct Fields {
    /// Each as `NAME=value`.
    payloads: Vec<Rc<[u8]>>,
    /// Some fields are missing because they are corrupt or too large.
    pub is_incomplete: bool,
}

impl Fields {
    /// Names and values. A name may occur more than once.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.payloads.iter().filter_map(|payload| {
            let at = memchr::memchr(b'=', payload)?;
            Some((std::str::from_utf8(&payload[..at]).ok()?, &payload[at + 1..]))
        })
    }

    /// The first value of a field.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }
}

/// An open journal file, with the entries that it had when it was opened.
pub(super) struct JournalFile {
    file: File,
    pub header: Header,
    /// The bytes between the end of the file and the end that its header states.
    missing: Range<u64>,
    /// The offsets of the entries from index `first` on.
    offsets: VecDeque<u64>,
    first_index: u64,
    cache: HashMap<u64, Rc<[u8]>>,
}

impl JournalFile {
    /// Opens a file. The error kind is `UnexpectedEof` if it has no header yet, `InvalidData` if it is not a
    /// journal, and `Unsupported` if it has a newer format.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let mut bytes = [0; HEADER_LEN];
        file.read_exact_at(&mut bytes, 0)?;
        if !bytes.starts_with(SIGNATURE) {
            return Err(corrupt("the signature is missing"));
        }
        let flags = read_le_u64(&bytes[12..16]);
        if flags & !KNOWN_FLAGS != 0 {
            return Err(ErrorKind::Unsupported.into());
        }
        let header = Header {
            file_id: read_id(&bytes[24..]),
            seqnum_id: read_id(&bytes[72..]),
            entries: read_le_u64(&bytes[152..160]),
            is_archived: bytes[16] == ARCHIVED,
            is_compact: flags & COMPACT != 0,
            first_array: read_le_u64(&bytes[176..184]),
        };
        // The sum of `header_size` and `arena_size`.
        let stated_size = read_le_u64(&bytes[88..96]).saturating_add(read_le_u64(&bytes[96..104]));
        let missing = file.metadata()?.len()..stated_size;
        Ok(Self { file, header, missing, offsets: VecDeque::new(), first_index: 0, cache: HashMap::new() })
    }

    /// Whether reading the object at `offset` failed because the file is shorter than its header states, as
    /// it is while it is being copied.
    pub fn is_missing(&self, offset: u64, error: &io::Error) -> bool {
        error.kind() == ErrorKind::UnexpectedEof && !self.missing.is_empty() && offset < self.missing.end
    }

    /// The offset of the entry with this index, or `None` if it has not been written.
    pub fn offset(&mut self, index: u64) -> io::Result<Option<u64>> {
        if index >= self.header.entries {
            return Ok(None);
        }
        if !(self.first_index..self.first_index + self.offsets.len() as u64).contains(&index) {
            self.offsets = self.read_offsets(index)?;
            self.first_index = index;
        }
        Ok(self.offsets.get((index - self.first_index) as usize).copied().filter(|offset| *offset != 0))
    }

    /// Reads offsets from the chain of entry arrays, starting with the entry at `index`.
    fn read_offsets(&self, mut index: u64) -> io::Result<VecDeque<u64>> {
        let width = if self.header.is_compact { 4 } else { 8 };
        let mut array = self.header.first_array;
        while array != 0 {
            let mut header = [0; ARRAY_HEADER];
            self.file.read_exact_at(&mut header, array)?;
            let (size, next) = (read_le_u64(&header[8..16]), read_le_u64(&header[16..24]));
            // Objects are only appended, so a chain that does not move forward is corrupt.
            let is_valid = header[0] == ENTRY_ARRAY && (next == 0 || next > array);
            let items = if is_valid { size.checked_sub(ARRAY_HEADER as u64) } else { None };
            let capacity = items.ok_or_else(|| corrupt("an entry array is invalid"))? / width;
            if index < capacity {
                let mut bytes = vec![0; ((capacity - index).min(OFFSETS_PER_READ) * width) as usize];
                let start = array.saturating_add(ARRAY_HEADER as u64 + index * width);
                self.file.read_exact_at(&mut bytes, start)?;
                return Ok(bytes.chunks(width as usize).map(read_le_u64).collect());
            }
            (index, array) = (index - capacity, next);
        }
        Ok(VecDeque::new())
    }

    /// The index of the first entry for which `predicate` holds, assuming that it holds for all later ones.
    /// An unreadable entry counts as wanted, so that corruption hides no other entries.
    pub fn partition_point(&mut self, predicate: impl Fn(&EntryId) -> bool) -> u64 {
        let (mut low, mut high) = (0, self.header.entries);
        while low < high {
            let middle = low + (high - low) / 2;
            let record = self.offset(middle).ok().flatten().and_then(|offset| self.record(offset).ok());
            if record.is_none_or(|record| predicate(&record.entry_id)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        low
    }

    /// Reads the entry at `offset`.
    pub fn record(&self, offset: u64) -> io::Result<Record> {
        let object = self.object(offset, ENTRY, ENTRY_HEADER, MAX_ITEMS)?;
        let entry_id = EntryId {
            seqnum: read_le_u64(&object[16..24]),
            realtime: read_le_u64(&object[24..32]),
            monotonic: read_le_u64(&object[32..40]),
            boot_id: read_id(&object[40..]),
            hash: read_le_u64(&object[56..64]),
        };
        Ok(Record { entry_id, object })
    }

    /// Reads the fields of an entry. Like `journalctl`, it skips those that cannot be read.
    pub fn fields(&mut self, record: &Record) -> Fields {
        let (item, width) = if self.header.is_compact { (4, 4) } else { (16, 8) };
        let items = record.object[ENTRY_HEADER..].chunks_exact(item);
        let mut fields = Fields { payloads: Vec::with_capacity(items.len()), is_incomplete: false };
        let mut remaining = MAX_ENTRY;
        let mut failures = 0;
        for item in items {
            let limit = if failures < MAX_FAILURES { remaining } else { remaining.min(SMALL_FIELD) };
            match self.payload(read_le_u64(&item[..width]), limit) {
                Ok(payload) => {
                    remaining = remaining.saturating_sub(payload.len());
                    fields.payloads.push(payload);
                }
                Err(_) => {
                    failures += 1;
                    fields.is_incomplete = true;
                }
            }
        }
        fields
    }

    fn payload(&mut self, offset: u64, limit: usize) -> io::Result<Rc<[u8]>> {
        if let Some(cached) = self.cache.get(&offset) {
            return Ok(cached.clone());
        }
        let start = DATA_HEADER + if self.header.is_compact { 8 } else { 0 };
        let object = self.object(offset, DATA, start, limit)?;
        let stored = &object[start..];
        let payload: Rc<[u8]> = match object[1] & (XZ | LZ4 | ZSTD) {
            0 => stored.into(),
            XZ => read_limited(lzma_rust2::XzReader::new_mem_limit(stored, false, XZ_MEMORY), limit)?.into(),
            LZ4 => decompress_lz4(stored, limit)?.into(),
            ZSTD => read_limited(zstd::Decoder::with_buffer(stored)?, limit)?.into(),
            _ => return Err(corrupt("a field has more than one compression flag")),
        };
        if payload.len() <= INITIAL_READ_BYTES {
            if self.cache.len() >= CACHED_FIELDS {
                self.cache.clear();
            }
            self.cache.insert(offset, payload.clone());
        }
        Ok(payload)
    }

    /// Reads a whole object that has `header` fixed bytes and at most `limit` more.
    fn object(&self, offset: u64, kind: u8, header: usize, limit: usize) -> io::Result<Vec<u8>> {
        let mut object = vec![0; INITIAL_READ_BYTES];
        let read = self.file.read_at(&mut object, offset)?;
        if read < OBJECT_HEADER {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let size = usize::try_from(read_le_u64(&object[8..16])).unwrap_or(usize::MAX);
        if object[0] != kind || !(header..=header + limit).contains(&size) {
            return Err(corrupt("an object has an invalid type or size"));
        }
        object.resize(size, 0);
        if read < size {
            self.file.read_exact_at(&mut object[read..], offset + read as u64)?;
        }
        Ok(object)
    }
}

/// journald stores the decompressed size in 8 bytes, followed by an LZ4 block.
fn decompress_lz4(stored: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    let (size, block) = stored.split_at_checked(8).ok_or_else(|| corrupt("an LZ4 field is too short"))?;
    let size = usize::try_from(read_le_u64(size)).ok().filter(|size| *size <= limit);
    let size = size.ok_or_else(|| corrupt("a field is too large"))?;
    lz4_flex::block::decompress(block, size).map_err(io::Error::other)
}

fn read_limited(decoder: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut payload = Vec::new();
    decoder.take(limit as u64 + 1).read_to_end(&mut payload)?;
    if payload.len() > limit { Err(corrupt("a field is too large")) } else { Ok(payload) }
}

fn corrupt(cause: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause)
}

/// A little-endian number of up to 8 bytes.
pub(super) fn read_le_u64(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// The ID that `bytes` start with.
pub(super) fn read_id(bytes: &[u8]) -> [u8; 16] {
    bytes.first_chunk().copied().unwrap_or_default()
}

/// Fuzzing entry point for journal files.
pub fn fuzz(path: &Path) {
    let Ok(mut file) = JournalFile::open(path) else { return };
    let middle = file.partition_point(|entry_id| entry_id.seqnum > 1);
    for index in (0..8).chain([middle]) {
        if let Ok(Some(offset)) = file.offset(index)
            && let Ok(record) = file.record(offset)
        {
            std::hint::black_box(file.fields(&record).get("MESSAGE"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_fields_are_read_after_many_failures() {
        let directory = tempfile::tempdir().unwrap();
        for (failures, length, is_read) in
            [(1, 10_000, true), (MAX_FAILURES, 10_000, false), (MAX_FAILURES, 10, true)]
        {
            super::super::fixture::Fixture::new(1)
                .add(0, &"a".repeat(length))
                .write(directory.path(), "a.journal");
            let mut file = JournalFile::open(&directory.path().join("a.journal")).unwrap();
            let offset = file.offset(0).unwrap().unwrap();
            let mut record = file.record(offset).unwrap();
            // Items with the offset 0 refer to the file header, which is not a field.
            let items = record.object.split_off(ENTRY_HEADER);
            record.object.resize(ENTRY_HEADER + 16 * failures, 0);
            record.object.extend(items);
            assert_eq!(file.fields(&record).get("MESSAGE").is_some(), is_read, "{failures} {length}");
        }
    }
}
