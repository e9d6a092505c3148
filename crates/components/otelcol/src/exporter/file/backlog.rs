//! Keeps the telemetry of failed writes in the storage directory. All functions block.
//!
//! The queue of the other exporters is read in order. Here, each record is marked when it is written, so that
//! a file that keeps failing does not hold back the records of other files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use component::ClassifiedError;
use otlp::{Kind, Telemetry};
use platform::fs::OpenOptionsExt as _;
use xxhash_rust::xxh3::xxh3_64;

/// The name of the directory of the segments.
const DIRECTORY: &str = "unwritten";
/// The maximum size of all segments. At 100 kB/s, it covers an outage of three hours.
const MAX_BYTES: u64 = 1 << 30;
/// The maximum number of records, each of which takes 40 bytes of memory.
const MAX_RECORDS: usize = 500_000;
/// The size at which a new segment starts. Disk space is freed in units of one segment.
const SEGMENT_BYTES: u64 = 4 << 20;
/// The amount that one replay writes, so that the component can respond to a reload or a shutdown.
const REPLAY_BYTES: u64 = 16 << 20;
/// The size of a record's tag, number of items and length.
const HEADER_BYTES: u64 = 9;
/// The tag of a record that has been written to its file.
const WRITTEN: u8 = 0xff;

/// Identifies an output file by the hash of its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct FileId(u64);

impl FileId {
    pub fn of(path: &str) -> Self {
        Self(xxh3_64(path.as_bytes()))
    }
}

/// Receives the records of a replay.
pub(super) trait ReplayTarget {
    /// Returns whether a write to this file has failed during the replay. Its records are not read.
    fn has_failed(&self, file: FileId) -> bool;

    /// Writes a record. An error names the file for which the record must stay.
    fn write(&mut self, telemetry: Telemetry) -> Result<(), FileId>;

    /// Reports the items of a record that is damaged or missing.
    fn count_lost(&mut self, kind: Kind, items: u32);
}

/// How far a replay has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replay {
    /// Only the records of failed files remain.
    Complete,
    /// Some records have not been tried.
    Partial,
}

/// The location of an export request that has not been written yet.
struct Record {
    /// The position of its header in the segment.
    offset: u64,
    length: u32,
    items: u32,
    kind: Kind,
    /// `None` until the record is tried with the current arguments.
    file: Option<FileId>,
}

/// A file with records, oldest first.
struct Segment {
    path: PathBuf,
    bytes: u64,
    records: Vec<Record>,
    /// False if the file may end with a partial record.
    is_appendable: bool,
}

/// The records on disk.
pub(super) struct Backlog {
    directory: PathBuf,
    /// Oldest first.
    segments: Vec<Segment>,
    next_number: u64,
}

impl Backlog {
    /// Finds the records that earlier runs have left below `data_path`.
    pub fn open(data_path: &Path) -> Self {
        let directory = data_path.join(DIRECTORY);

        // The directory exists only after a failed write. If it is unusable, `append` reports that.
        let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
        let mut files: Vec<(u64, PathBuf)> = entries
            .filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
            .collect();
        files.sort();

        let next_number = files.last().map_or(0, |(number, _)| number.saturating_add(1));
        let mut segments = Vec::new();
        for (_, path) in files {
            match Segment::open(&path) {
                Ok(segment) => segments.push(segment),
                Err(error) => {
                    tracing::error!(?path, %error, "skipping an unreadable file of unwritten telemetry")
                }
            }
        }
        Self { directory, segments, next_number }
    }

    /// Returns the size of the segments.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Makes the next replay determine the file of each record again, after the arguments have changed.
    pub fn forget_files(&mut self) {
        for record in self.segments.iter_mut().flat_map(|segment| &mut segment.records) {
            record.file = None;
        }
    }

    /// Stores the telemetry of one file.
    pub fn append(&mut self, file: FileId, telemetry: &Telemetry) -> Result<(), ClassifiedError> {
        let records: usize = self.segments.iter().map(|segment| segment.records.len()).sum();
        if self.bytes() >= MAX_BYTES || records >= MAX_RECORDS {
            return Err(format!("{:?} has reached its size limit", self.directory).into());
        }

        let appended = self.last_segment().and_then(|segment| segment.append(file, telemetry));
        appended.map_err(|error| {
            net::classified(error).context(format_args!("cannot write to {:?}", self.directory))
        })
    }

    /// Returns the segment to append to, and creates it if necessary.
    fn last_segment(&mut self) -> io::Result<&mut Segment> {
        let last = self.segments.last();
        if !last.is_some_and(|segment| segment.is_appendable && segment.bytes < SEGMENT_BYTES) {
            let path = self.directory.join(format!("{:020}", self.next_number));
            self.next_number = self.next_number.saturating_add(1);

            delivery::create_private_directory(&self.directory)?;
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
            self.segments.push(Segment { path, bytes: 0, records: Vec::new(), is_appendable: true });
        }

        let last_index = self.segments.len() - 1;
        Ok(&mut self.segments[last_index])
    }

    /// Passes the records to `target` in order, and removes those that it has written.
    pub fn replay(&mut self, target: &mut impl ReplayTarget) -> Result<Replay, ClassifiedError> {
        let mut written_bytes = 0;
        let mut outcome = Ok(Replay::Complete);

        for segment in &mut self.segments {
            if written_bytes >= REPLAY_BYTES {
                outcome = Ok(Replay::Partial);
                break;
            }
            match segment.replay(target) {
                Ok(bytes) => written_bytes += bytes,
                Err(error) => {
                    outcome = Err(net::classify(&error)
                        .error(format!("cannot read {:?}: {error}; check its permissions", segment.path)));
                    break;
                }
            }
        }

        for segment in self.segments.extract_if(.., |segment| segment.records.is_empty()) {
            // Its records are marked, so a file that remains is only removed later.
            let _ = fs::remove_file(segment.path);
        }
        outcome
    }
}

impl Segment {
    /// Reads the headers. A crash can leave a partial record at the end, which was never acknowledged.
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let bytes = file.metadata()?.len();
        let mut reader = BufReader::new(file);

        let mut records = Vec::new();
        let mut offset = 0;
        while offset + HEADER_BYTES <= bytes {
            let tag = u8::from_le_bytes(read_array(&mut reader)?);
            let items = u32::from_le_bytes(read_array(&mut reader)?);
            let length = u32::from_le_bytes(read_array(&mut reader)?);

            let end = offset + HEADER_BYTES + u64::from(length);
            let kind = Kind::ALL.into_iter().find(|kind| tag_of(*kind) == tag);
            if end > bytes || (kind.is_none() && tag != WRITTEN) {
                break;
            }

            records.extend(kind.map(|kind| Record { offset, length, items, kind, file: None }));
            reader.seek_relative(length.into())?;
            offset = end;
        }

        if offset < bytes {
            tracing::warn!(
                ?path,
                bytes = bytes - offset,
                "skipping the damaged end of a file of unwritten telemetry"
            );
        }
        Ok(Self { path: path.to_owned(), bytes, records, is_appendable: false })
    }

    fn append(&mut self, file: FileId, telemetry: &Telemetry) -> io::Result<()> {
        let kind = telemetry.kind();
        let items = u32::try_from(telemetry.items()).map_err(io::Error::other)?;
        let length = u32::try_from(telemetry.len()).map_err(io::Error::other)?;

        let mut encoded = vec![tag_of(kind)];
        encoded.extend(items.to_le_bytes());
        encoded.extend(length.to_le_bytes());
        telemetry.parts().iter().for_each(|part| encoded.extend_from_slice(&part.bytes));

        self.is_appendable = false;
        OpenOptions::new().append(true).open(&self.path)?.write_all(&encoded)?;
        self.is_appendable = true;

        self.records.push(Record { offset: self.bytes, length, items, kind, file: Some(file) });
        self.bytes += encoded.len() as u64;
        Ok(())
    }

    /// Returns the size of the records that it has removed.
    fn replay(&mut self, target: &mut impl ReplayTarget) -> io::Result<u64> {
        if self.records.iter().all(|record| record.is_blocked(target)) {
            return Ok(0);
        }

        let mut file = match OpenOptions::new().read(true).write(true).open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.records.drain(..).for_each(|record| target.count_lost(record.kind, record.items));
                return Ok(0);
            }
            opened => opened?,
        };

        let mut removed_bytes = 0;
        self.records.retain_mut(|record| {
            if record.is_blocked(target) {
                return true;
            }

            match record.read(&mut file).map(|telemetry| target.write(telemetry)) {
                Ok(Ok(())) => {}
                Ok(Err(failed)) => {
                    record.file = Some(failed);
                    return true;
                }
                Err(_) => target.count_lost(record.kind, record.items),
            }

            // Without the mark, the record is repeated only if a restart precedes the removal of its segment.
            let _ = record.mark_as_written(&mut file);
            removed_bytes += u64::from(record.length);
            false
        });
        Ok(removed_bytes)
    }
}

impl Record {
    fn is_blocked(&self, target: &impl ReplayTarget) -> bool {
        self.file.is_some_and(|file| target.has_failed(file))
    }

    fn read(&self, segment: &mut File) -> io::Result<Telemetry> {
        let mut request = vec![0; self.length as usize];
        segment.seek(SeekFrom::Start(self.offset + HEADER_BYTES))?;
        segment.read_exact(&mut request)?;

        Telemetry::validate(self.kind, request.into()).map_err(|error| io::Error::other(error.to_string()))
    }

    /// Overwrites the tag, which works on a full volume.
    fn mark_as_written(&self, segment: &mut File) -> io::Result<()> {
        segment.seek(SeekFrom::Start(self.offset))?;
        segment.write_all(&[WRITTEN])
    }
}

/// Returns the tag of an unwritten record. It is never 0, which a file can contain after a power loss.
const fn tag_of(kind: Kind) -> u8 {
    match kind {
        Kind::Traces => 1,
        Kind::Metrics => 2,
        Kind::Logs => 3,
    }
}

fn read_array<const N: usize>(reader: &mut BufReader<File>) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}
