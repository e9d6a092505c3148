//! Segments: self-contained files of records.
//!
//! The name of a segment contains its first record number and the number of rows written before it. The next
//! segment's name therefore gives its extent without reading it.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::record::NextRecord;
use crate::files::{self, File};
use crate::payload::{Codec as _, Payload, RecordHeader};
use crate::records::Records;

const SUFFIX: &str = "v1";

/// A segment on disk.
pub(super) struct Segment<P: Payload> {
    pub path: PathBuf,
    /// Number of its first record.
    pub first: u64,
    /// Rows written before it.
    pub rows_before: u64,
    /// The number of completely written bytes.
    pub bytes: u64,
    /// Whether the file was deleted. The entry stays, because it marks the end of the previous segment.
    pub is_deleted: bool,
    /// False if records that no checkpoint covers are missing, so that their rows were never counted.
    pub rows_are_known: bool,
    /// The size of the file when it was last scanned for corruption.
    pub audited_bytes: Option<u64>,
    /// The corruption that the scan reported.
    pub reported: Corruption,
    /// The initial codec state for readers.
    codec: P::Codec,
}

/// The unreadable parts of a segment.
#[derive(Clone, Copy, Default)]
pub(super) struct Corruption {
    /// Adjacent corrupt records count as one.
    pub records: u64,
    pub bytes: u64,
}

impl Corruption {
    /// Returns what was added to an `earlier` total.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            records: self.records.saturating_sub(earlier.records),
            bytes: self.bytes.saturating_sub(earlier.bytes),
        }
    }
}

impl<P: Payload> Segment<P> {
    /// A segment that does not exist yet.
    pub fn new(directory: &Path, first: u64, rows_before: u64) -> Self {
        let path = directory.join(format!("{first:020}-{rows_before:020}.{SUFFIX}"));
        Self::with_path(path, first, rows_before, 0)
    }

    fn with_path(path: PathBuf, first: u64, rows_before: u64, bytes: u64) -> Self {
        Self {
            path,
            first,
            rows_before,
            bytes,
            is_deleted: false,
            rows_are_known: true,
            audited_bytes: None,
            reported: Corruption::default(),
            codec: P::Codec::default(),
        }
    }

    /// Returns the segments in a directory, oldest first.
    pub fn list(directory: &Path) -> io::Result<Vec<Self>> {
        let files = files::list(directory)?.into_iter();
        let mut segments: Vec<_> = files.filter_map(|(path, bytes)| Self::from_path(path, bytes)).collect();
        segments.sort_unstable_by_key(|segment| segment.first);
        Ok(segments)
    }

    /// Parses `path` as a segment, or returns `None` if the name does not match.
    pub fn from_path(path: PathBuf, bytes: u64) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let (first, rows_before) = name.strip_suffix(SUFFIX)?.strip_suffix('.')?.split_once('-')?;
        let first = first.parse().ok()?;
        let rows_before = rows_before.parse().ok()?;
        Some(Self::with_path(path, first, rows_before, bytes))
    }
}

/// Appends to the newest segment.
pub(super) struct Writer<P: Payload> {
    file: File,
    codec: P::Codec,
    /// The encoded records for the next write.
    prepared: Records,
    /// Whether something was written since the last [`Writer::sync`].
    unsynced: bool,
}

impl<P: Payload> Writer<P> {
    /// Creates the segment's file.
    pub fn create(segment: &mut Segment<P>) -> io::Result<Self> {
        let file = File::create_new(&segment.path)?;
        let codec = P::Codec::default();
        segment.codec = codec.reader();
        Ok(Self { file, codec, prepared: Records::default(), unsynced: false })
    }

    /// Prepares a record.
    pub fn prepare(&mut self, record: u64, payload: &P) {
        self.codec.write(record, payload, &mut self.prepared);
    }

    /// Bytes that are prepared.
    pub fn prepared(&self) -> usize {
        self.prepared.0.len()
    }

    /// Writes the prepared records. After an error, the file is truncated to `segment.bytes` and the writer
    /// must be discarded.
    pub fn write(&mut self, segment: &mut Segment<P>) -> io::Result<()> {
        let buffer = &mut self.prepared.0;
        let written = self.file.write_all(buffer);
        match written {
            Ok(()) => {
                segment.bytes += buffer.len() as u64;
                self.unsynced = true;
            }
            // If the truncation also fails, the reader detects the torn record by its checksum.
            Err(_) => drop(self.file.inner().and_then(|file| file.set_len(segment.bytes))),
        }
        buffer.clear();
        buffer.shrink_to(1 << 20);
        written
    }

    /// Makes every write fail from now on; for tests.
    pub fn break_file(&mut self, segment: &Segment<P>) {
        if let Ok(file) = File::open(&segment.path) {
            self.file = file;
        }
    }

    /// Whether [`Writer::sync`] would do something.
    pub fn is_unsynced(&self) -> bool {
        self.unsynced
    }

    /// Syncs the written data to disk.
    pub fn sync(&mut self) -> io::Result<()> {
        if self.unsynced {
            self.file.inner()?.sync_data()?;
            self.unsynced = false;
        }
        Ok(())
    }
}

/// Reads the payloads of a segment.
pub(super) struct Reader<P: Payload> {
    records: super::record::RecordReader,
    corruption: Corruption,
    codec: P::Codec,
}

/// The result of [`Reader::next`].
pub(super) enum SegmentEntry {
    /// The header and the undecoded content of a payload record.
    Payload(RecordHeader, Vec<u8>),
    /// A corrupt or malformed record.
    Corrupt,
    /// The end of the segment.
    End,
}

impl<P: Payload> Reader<P> {
    /// Opens a segment at its beginning.
    pub fn open(segment: &Segment<P>) -> io::Result<Self> {
        let records = super::record::RecordReader::open(&segment.path)?;
        Ok(Self { records, corruption: Corruption::default(), codec: segment.codec.reader() })
    }

    /// Returns the bytes that were read or skipped so far.
    pub fn position(&self) -> u64 {
        self.records.position()
    }

    /// Returns the corruption that was skipped so far.
    pub fn corruption(&self) -> Corruption {
        self.corruption
    }

    fn record_corruption(&mut self, start: u64) -> SegmentEntry {
        self.corruption.records += 1;
        self.corruption.bytes += self.position() - start;
        SegmentEntry::Corrupt
    }

    /// Reads the next payload within the written part of `segment`.
    pub fn next(&mut self, segment: &Segment<P>) -> io::Result<SegmentEntry> {
        loop {
            let start = self.position();
            let content = match self.records.next(segment.bytes)? {
                NextRecord::End => return Ok(SegmentEntry::End),
                NextRecord::Corrupt => return Ok(self.record_corruption(start)),
                NextRecord::Record(content) => content,
            };
            match self.codec.read_stored(&content, start) {
                Ok(None) => {}
                Ok(Some(header)) => return Ok(SegmentEntry::Payload(header, content)),
                Err(_) => return Ok(self.record_corruption(start)),
            }
        }
    }

    /// Decodes a record from this reader. Returns `None` if it, or a record that it depends on, is corrupt.
    pub fn decode(&mut self, content: &[u8]) -> io::Result<Option<P>> {
        let end = self.position();
        let mut failure = None;
        let payload = self.codec.decode_stored(content, &mut |offset| {
            self.records.read_at(offset, end).map_err(|error| failure = Some(error)).ok()?
        });

        failure.map_or(Ok(payload.ok()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rows;

    #[test]
    fn segment_is_parsed_from_its_file_name() {
        let segment = Segment::<Rows>::new(Path::new("/x"), 42, 1_000_000);
        let parsed = Segment::<Rows>::from_path(segment.path.clone(), 7).unwrap();
        assert_eq!((parsed.first, parsed.rows_before, parsed.bytes), (42, 1_000_000, 7));
        for other in ["acknowledged", "lock", "1-2.v2", "a-b.v1", "1.v1", "x1-2.v1"] {
            assert!(Segment::<Rows>::from_path(Path::new("/x").join(other), 0).is_none(), "{other}");
        }
    }
}
