//! Segments: self-contained files of records.
//!
//! The name of a segment contains its first record number and the number of rows written before it. The next
//! segment's name therefore gives its extent without reading it.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::record::RecordReader;
use crate::files::{self, File};
use crate::payload::Payload;
use crate::payload::{Codec, RecordHeader};
use crate::records::Records;

const SUFFIX: &str = "v1";

/// A position between two records of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogPosition {
    /// The number of the next record.
    pub record: u64,
    /// The rows in all earlier records.
    pub rows: u64,
}

impl LogPosition {
    /// Returns the position after the record of `header`, if no rows lie in between.
    pub fn after(self, header: RecordHeader) -> Self {
        Self { record: header.record + 1, rows: self.rows + u64::from(header.rows) }
    }
}

/// A segment on disk, whose records `C` encodes.
#[derive(Default)]
pub(super) struct Segment<C: Codec> {
    pub path: PathBuf,
    pub start: LogPosition,
    /// The number of completely written bytes.
    pub bytes: u64,
    /// Whether the file was deleted. The entry stays, because it marks the end of the previous segment.
    pub is_deleted: bool,
    /// The rows after the cursor that are in memory, because they have overtaken the backlog.
    pub overtaker_rows: u64,
    /// The rows that were dropped from the segment to make space, while its protected records stayed.
    pub evicted_rows: u64,
    /// The bytes of its protected records.
    pub protected_bytes: u64,
    /// Whether only its protected records remain.
    pub is_thinned: bool,
    /// Whether records that no checkpoint covers are missing, so that their rows were never counted.
    pub has_uncounted_rows: bool,
    /// The size of the file when it was last scanned for corruption.
    pub audited_bytes: Option<u64>,
    /// The corruption that the scan reported.
    pub reported: Corruption,
    /// The initial codec state for readers.
    pub codec: C,
}

/// The unreadable parts of a segment.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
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

impl<C: Codec> Segment<C> {
    /// A segment that does not exist yet.
    pub fn new(directory: &Path, start: LogPosition) -> Self {
        let name = format!("{:020}-{:020}.{SUFFIX}", start.record, start.rows);
        Self { path: directory.join(name), start, ..Self::default() }
    }

    /// Returns the segments in a directory, oldest first.
    pub fn list(directory: &Path) -> io::Result<Vec<Self>> {
        let mut segments = Vec::new();
        for path in files::list(directory)? {
            if let Some(start) = parse_name(&path)
                && let Some(bytes) = files::size(&path)?
            {
                segments.push(Self { path, start, bytes, ..Self::default() });
            }
        }

        segments.sort_unstable_by_key(|segment| segment.start);
        Ok(segments)
    }
}

/// Returns the start of the segment at `path`, or `None` if the name is not that of a segment.
fn parse_name(path: &Path) -> Option<LogPosition> {
    let name = path.file_name()?.to_str()?;
    let (record, rows) = name.strip_suffix(SUFFIX)?.strip_suffix('.')?.split_once('-')?;
    Some(LogPosition { record: record.parse().ok()?, rows: rows.parse().ok()? })
}

/// Appends to the newest segment.
pub(super) struct Writer<C: Codec> {
    file: File,
    codec: C,
}

impl<C: Codec> Writer<C> {
    /// Creates the segment's file.
    pub fn create(segment: &mut Segment<C>) -> io::Result<Self> {
        let file = files::open(&segment.path, OpenOptions::new().write(true).create_new(true))?;
        let codec = C::default();
        segment.codec = codec.reader();
        Ok(Self { file, codec })
    }

    /// Encodes payloads as the records from `first` on, and returns the bytes of the protected ones too. If
    /// they are not written, discard the writer.
    pub fn encode<'a>(
        &mut self,
        first: u64,
        payloads: impl Iterator<Item = &'a C::Payload> + Clone,
    ) -> (Vec<u8>, u64) {
        let mut records = Records(Vec::with_capacity(payloads.clone().map(Payload::bytes).sum()));
        let mut protected_bytes = 0;

        for (record, payload) in (first..).zip(payloads) {
            let start = records.0.len();
            self.codec.write(record, payload, &mut records);
            if payload.is_protected() {
                protected_bytes += (records.0.len() - start) as u64;
            }
        }
        (records.0, protected_bytes)
    }

    /// Writes the encoded records. After an error, the file is truncated to `segment.bytes` and the writer
    /// must be discarded.
    pub fn write(&mut self, records: &[u8], segment: &mut Segment<C>) -> io::Result<()> {
        let written = self.file.write_all(records);
        match written {
            Ok(()) => segment.bytes += records.len() as u64,
            // If the truncation also fails, the reader detects the torn record by its checksum.
            Err(_) => drop(self.file.set_len(segment.bytes)),
        }
        written
    }
}

/// Reads the payloads of a segment. It moves only forward, because a record depends on earlier ones.
pub(super) struct Reader<C: Codec> {
    /// The start of its segment.
    pub start: LogPosition,
    /// The lowest record that [`Reader::seek`] can still find.
    pub next_record: u64,
    /// The corruption that was skipped so far.
    pub corruption: Corruption,
    records: RecordReader,
    codec: C,
    /// The header of the record that was read last, if it has a payload.
    header: Option<RecordHeader>,
    /// The content of that record, until it is decoded.
    pub content: Vec<u8>,
}

impl<C: Codec> Reader<C> {
    /// Opens a segment at its beginning.
    pub fn open(segment: &Segment<C>) -> io::Result<Self> {
        Ok(Self {
            start: segment.start,
            next_record: 0,
            corruption: Corruption::default(),
            records: RecordReader::open(&segment.path)?,
            codec: segment.codec.reader(),
            header: None,
            content: Vec::new(),
        })
    }

    /// Returns the reader in `slot`, after replacing it if it cannot reach `record` in `segment`.
    pub fn reuse<'a>(
        slot: &'a mut Option<Self>,
        segment: &Segment<C>,
        record: u64,
    ) -> io::Result<&'a mut Self> {
        let usable =
            slot.take().filter(|reader| reader.start == segment.start && reader.next_record <= record);
        Ok(slot.insert(usable.map_or_else(|| Self::open(segment), Ok)?))
    }

    /// Returns the bytes that were read or skipped so far.
    pub fn offset(&self) -> u64 {
        self.records.position
    }

    /// Advances to the next intact payload within the written part of `segment`.
    pub fn next(&mut self, segment: &Segment<C>) -> io::Result<Option<RecordHeader>> {
        self.header = None;
        self.seek(segment, 0)
    }

    /// Advances to the first intact payload whose number is at least `record`.
    pub fn seek(&mut self, segment: &Segment<C>, record: u64) -> io::Result<Option<RecordHeader>> {
        self.next_record = record + 1;

        while self.header.is_none_or(|header| header.record < record) {
            let offset = self.offset();
            if offset >= segment.bytes {
                return Ok(None);
            }

            if let Some(content) = self.records.next(segment.bytes)?
                && let Ok(header) = self.codec.read_stored(&content, offset)
            {
                self.header = header;
                self.content = content;
            } else {
                self.corruption.records += 1;
                self.corruption.bytes += self.offset() - offset;
            }
        }
        Ok(self.header)
    }

    /// Decodes the payload that was just found. Returns `None` if it, or a record that it depends on, is
    /// corrupt.
    pub fn decode(&mut self) -> io::Result<Option<C::Payload>> {
        let content = std::mem::take(&mut self.content);
        self.records.decode(&mut self.codec, &content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PlainCodec;

    #[test]
    fn segment_is_parsed_from_its_file_name() {
        let start = LogPosition { record: 42, rows: 1_000_000 };
        assert_eq!(parse_name(&Segment::<PlainCodec>::new(Path::new("/x"), start).path), Some(start));

        for other in ["acknowledged", "lock", "1-2.v2", "a-b.v1", "1.v1", "x1-2.v1"] {
            assert_eq!(parse_name(&Path::new("/x").join(other)), None, "{other}");
        }
    }
}
