//! Reads every record of a disk queue without modifying it, to count unsent data and find corruption.
//!
//! The queue may be in use. Its writer can then append to the newest file and delete older ones at any time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::directory::is_in_use;
use super::log::remainders::read_remainders;
use super::record::RecordReader;
use super::segment::Segment;
use super::state_files::{ACKNOWLEDGED, CHECKPOINT, load_acknowledged, load_checkpoint};
use crate::partition_key::{self, DIRECTORY as PARTITIONS};
use crate::payload::{Codec, Payload};
use crate::range_set::RangeSet;

/// Further problems are only counted.
const MAX_PROBLEMS: usize = 1000;
/// How long a writer gets to finish an incomplete record before the record counts as corrupt.
const APPEND_GRACE: Duration = Duration::from_millis(200);

/// The contents of a queue and its partitions.
#[derive(Debug, Default)]
pub struct Inspection {
    /// The readable, unacknowledged items.
    pub items: u64,
    /// The number of segment files.
    pub files: u64,
    /// The number of records with a valid checksum, including acknowledged ones.
    pub records: u64,
    /// The first 1,000 problems.
    pub problems: Vec<Problem>,
    /// The number of all problems.
    pub problem_count: u64,
    /// Whether a writer holds the queue's lock.
    pub in_use: bool,
}

/// A part of a queue that cannot be read.
#[derive(Debug)]
pub struct Problem {
    /// The affected file or directory.
    pub file: PathBuf,
    /// The offset of the first affected byte.
    pub offset: u64,
    /// The length of the affected range; 0 if it is unknown.
    pub bytes: u64,
    /// The cause.
    pub cause: Cause,
}

/// The cause of a [`Problem`].
#[derive(Debug, thiserror::Error)]
pub enum Cause {
    /// The range contains no record with a valid checksum.
    #[error("corrupt or truncated record")]
    Corrupt,
    /// The checksum is valid, but the codec rejects the record.
    #[error("the record is malformed or depends on a corrupt record")]
    Undecodable,
    /// The name of the next file, or the checkpoint, shows that this many more items were written.
    #[error("{0} items are missing: this file was truncated or the next one was deleted")]
    Missing(u64),
    /// The file of acknowledgements is corrupt.
    #[error("corrupt acknowledgments: delivered items that are still on disk will be sent again")]
    Acknowledgments,
    /// Reading failed. The data may be intact.
    #[error("cannot read: {0}")]
    Io(io::Error),
}

impl Problem {
    /// Whether reading failed, as opposed to finding corrupt data.
    #[must_use]
    pub fn is_io_error(&self) -> bool {
        matches!(self.cause, Cause::Io(_))
    }
}

/// Reads the queue in `directory` and its partitions. Blocks, and holds one record in memory at a time, in
/// addition to the state of the codec. `visit` gets each unacknowledged payload and its size on disk.
#[must_use]
pub fn inspect<P: Payload>(directory: &Path, visit: &mut dyn FnMut(&P, u64)) -> Inspection {
    let mut inspection = Inspection { in_use: is_in_use(directory), ..Inspection::default() };
    inspection.read_directory(directory, visit);

    let partitions = inspection.or_report(&directory.join(PARTITIONS), partition_key::directories(directory));
    partitions.iter().for_each(|partition| inspection.read_directory(partition, visit));
    inspection
}

impl Inspection {
    fn report(&mut self, file: &Path, offset: u64, bytes: u64, cause: Cause) {
        self.problem_count += 1;
        let problem = Problem { file: file.to_owned(), offset, bytes, cause };
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(problem);
        } else if problem.is_io_error() {
            // Callers rely on I/O errors to detect incomplete counts.
            self.problems[MAX_PROBLEMS - 1] = problem;
        }
    }

    /// Reports an I/O error, unless it means that the writer has deleted or truncated the file.
    fn report_io(&mut self, file: &Path, offset: u64, error: io::Error) {
        let truncated = self.in_use && error.kind() == io::ErrorKind::UnexpectedEof;
        if error.kind() != io::ErrorKind::NotFound && !truncated {
            self.report(file, offset, 0, Cause::Io(error));
        }
    }

    /// Returns the result of reading `file`, or reports the error and returns the default.
    fn or_report<T: Default>(&mut self, file: &Path, result: io::Result<T>) -> T {
        result.map_err(|error| self.report_io(file, 0, error)).unwrap_or_default()
    }

    fn read_directory<P: Payload>(&mut self, directory: &Path, visit: &mut dyn FnMut(&P, u64)) {
        // Loaded first, so that it cannot refer to records in a file that the listing lacks.
        let checkpoint = self.or_report(&directory.join(CHECKPOINT), load_checkpoint(directory));
        let segments = self.or_report(directory, Segment::<P::Codec>::list(directory));

        let loaded = load_acknowledged(directory).map_err(Cause::Io);
        let acknowledged = loaded.and_then(|records| records.ok_or(Cause::Acknowledgments));
        let acknowledged =
            acknowledged.map_err(|cause| self.report(&directory.join(ACKNOWLEDGED), 0, 0, cause));
        let acknowledged = acknowledged.unwrap_or_default();
        let remainders = self.or_report(directory, read_remainders::<P::Codec>(directory));

        for (index, segment) in segments.iter().enumerate() {
            let next = segments.get(index + 1);
            let problems_before = self.problem_count;
            let Some(rows) = self.scan(segment, next.is_none(), &acknowledged, &remainders, visit) else {
                continue;
            };

            // Checksums cannot reveal a truncation at a record boundary or a deleted file.
            let end = next.map_or(checkpoint, |next| next.start);
            // Eviction acknowledges the end of a segment whose protected records stay.
            let is_evicted = acknowledged.contains(end.record.saturating_sub(1));
            let missing = end.rows.saturating_sub(segment.start.rows.saturating_add(rows));
            if missing > 0 && !is_evicted && self.problem_count == problems_before {
                self.report(&segment.path, segment.bytes, 0, Cause::Missing(missing));
            }
        }
    }

    /// Returns the rows of one file, or `None` after an I/O error. `done` has the acknowledged records.
    fn scan<C: Codec>(
        &mut self,
        segment: &Segment<C>,
        is_newest: bool,
        done: &RangeSet,
        remainders: &BTreeMap<u64, C::Payload>,
        visit: &mut dyn FnMut(&C::Payload, u64),
    ) -> Option<u64> {
        let path = &segment.path;
        let length = segment.bytes;
        let mut records = RecordReader::open(path).map_err(|error| self.report_io(path, 0, error)).ok()?;
        let mut codec = C::default();
        self.files += 1;

        let mut rows = 0;
        // Records without a payload, such as labels, count towards the size of the next payload.
        let mut shared_bytes = 0;

        while records.position < length {
            let start = records.position;
            let next_record =
                records.next(length).map_err(|error| self.report_io(path, start, error)).ok()?;
            let bytes = records.position - start;

            let Some(content) = next_record else {
                if !(self.in_use && is_newest && records.position >= length && is_being_written(path, length))
                {
                    self.report(path, start, bytes, Cause::Corrupt);
                }
                continue;
            };

            self.records += 1;
            match codec.read(&content) {
                Ok(None) => shared_bytes += bytes,
                Ok(Some(header)) => {
                    rows += u64::from(header.rows);
                    let size = bytes + std::mem::take(&mut shared_bytes);
                    match codec.decode(&content) {
                        Ok(_) if done.contains(header.record) => {}
                        Ok(whole) => {
                            let payload = remainders.get(&header.record).unwrap_or(&whole);
                            self.items += payload.rows() as u64;
                            visit(payload, size);
                        }
                        Err(_) => self.report(path, start, bytes, Cause::Undecodable),
                    }
                }
                Err(_) => self.report(path, start, bytes, Cause::Undecodable),
            }
        }
        Some(rows)
    }
}

/// Whether a file that had `length` bytes changes its size within [`APPEND_GRACE`].
fn is_being_written(path: &Path, length: u64) -> bool {
    std::thread::sleep(APPEND_GRACE);
    !path.metadata().is_ok_and(|metadata| metadata.len() == length)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::spool::segment::LogPosition;
    use crate::spool::{Log, Losses};
    use crate::testing::{PlainCodec, Rows};

    /// Opens a queue and appends one record of ten rows for each of `times` to a new file.
    fn append(directory: &Path, times: &[i64]) -> Log<Rows> {
        let mut log = Log::open(directory, 1 << 20).unwrap();
        log.recover(&mut Losses::default()).unwrap();
        for &time in times {
            log.append(&[(&Rows { source: 1, time, rows: 10 }, false)], &mut Losses::default()).unwrap();
        }
        log
    }

    /// The first file of a queue, and the size of each of its `records`.
    fn first_file(directory: &Path, records: u64) -> (PathBuf, u64) {
        let path = Segment::<PlainCodec>::new(directory, LogPosition::default()).path;
        let size = path.metadata().unwrap().len() / records;
        (path, size)
    }

    #[test]
    fn unacknowledged_records_are_counted_across_partitions() {
        let directory = tempfile::tempdir().unwrap();
        let mut log = append(directory.path(), &[100, 300, 400]);
        log.acknowledge(&[0]);
        log.save().unwrap();
        append(&directory.path().join("partitions/00ff"), &[200]);
        let (_, record) = first_file(directory.path(), 3);

        let mut visited = Vec::new();
        let inspection =
            inspect::<Rows>(directory.path(), &mut |rows, bytes| visited.push((rows.time, bytes)));

        assert_eq!(visited, [(300, record), (400, record), (200, record)]);
        assert_eq!(inspection.items, 30);
        assert_eq!((inspection.files, inspection.records, inspection.problem_count), (2, 4, 0));
        assert!(inspection.in_use);
    }

    #[test]
    fn flipped_bit_is_reported_with_record_range() {
        let directory = tempfile::tempdir().unwrap();
        append(directory.path(), &[1, 2, 3]);
        let (path, record) = first_file(directory.path(), 3);
        let intact = fs::read(&path).unwrap();
        for index in 0..intact.len() {
            let mut bytes = intact.clone();
            bytes[index] ^= 0x10;
            fs::write(&path, bytes).unwrap();
            let inspection = inspect::<Rows>(directory.path(), &mut |_, _| {});
            let [problem] = &inspection.problems[..] else { panic!("byte {index}: {inspection:?}") };
            assert_eq!((problem.offset, problem.bytes), (index as u64 / record * record, record));
            assert_eq!((&problem.file, inspection.items), (&path, 20));
        }
    }

    #[test]
    fn every_truncation_of_an_older_file_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        append(directory.path(), &[1, 2]);
        append(directory.path(), &[3]);
        let (path, record) = first_file(directory.path(), 2);
        for length in (0..2 * record).rev() {
            fs::File::options().write(true).open(&path).unwrap().set_len(length).unwrap();
            let inspection = inspect::<Rows>(directory.path(), &mut |_, _| {});
            let [problem] = &inspection.problems[..] else { panic!("{length} bytes: {inspection:?}") };
            assert_eq!(problem.offset, length / record * record);
            assert_eq!(matches!(problem.cause, Cause::Missing(_)), length % record == 0);
        }
    }

    #[test]
    fn checkpoint_detects_truncation_at_record_boundary() {
        let directory = tempfile::tempdir().unwrap();
        append(directory.path(), &[1, 2]).save().unwrap();
        let (path, record) = first_file(directory.path(), 2);
        fs::File::options().write(true).open(&path).unwrap().set_len(record).unwrap();
        let problems = inspect::<Rows>(directory.path(), &mut |_, _| {}).problems;
        assert!(matches!(problems[..], [Problem { cause: Cause::Missing(10), .. }]), "{problems:?}");
    }

    #[test]
    fn corrupt_acknowledgments_and_unreadable_files_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        append(directory.path(), &[1]);
        fs::write(directory.path().join("acknowledged"), "garbage").unwrap();
        fs::write(directory.path().join(PARTITIONS), "not a directory").unwrap();
        let inspection = inspect::<Rows>(directory.path(), &mut |_, _| {});
        let causes: Vec<_> = inspection.problems.iter().map(|problem| &problem.cause).collect();
        assert!(matches!(causes[..], [Cause::Acknowledgments, Cause::Io(_)]), "{causes:?}");
        assert_eq!(inspection.items, 10);
    }
}
