//! Reads the records of a file, and finds the next intact one after corruption.

use std::fs::OpenOptions;
use std::io::{self, BufRead as _, BufReader, Read, Seek};
use std::path::Path;

use crate::files::{self, File};
use crate::payload::Codec;
use crate::records::{HEADER_LEN, MARKER, checksum};

/// The buffer size for read-ahead.
const WINDOW_BYTES: usize = 64 << 10;

/// Reads the records of a file one after the other.
pub(crate) struct RecordReader {
    file: BufReader<File>,
    /// The expected offset of the next record.
    pub position: u64,
}

impl RecordReader {
    /// Opens a file from its beginning.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = files::open(path, OpenOptions::new().read(true))?;
        Ok(Self { file: BufReader::with_capacity(WINDOW_BYTES, file), position: 0 })
    }

    /// Returns the content of the next record, or `None` after skipping corrupt bytes. The position must be
    /// before `end`, the written length of the file.
    pub fn next(&mut self, end: u64) -> io::Result<Option<Vec<u8>>> {
        let content = self.read_at(self.position, end)?;
        self.position = match &content {
            Some(content) => self.position + (HEADER_LEN + content.len()) as u64,
            None => self.find_next_record(self.position + 1, end)?,
        };
        Ok(content)
    }

    /// Returns the content of the record at `position`, if it is intact.
    pub fn read_at(&mut self, position: u64, end: u64) -> io::Result<Option<Vec<u8>>> {
        let remaining = end.saturating_sub(position);
        if remaining < HEADER_LEN as u64 {
            return Ok(None);
        }

        self.seek(position)?;
        let mut header = [0; HEADER_LEN];
        self.file.read_exact(&mut header)?;

        let [m0, m1, m2, m3, l0, l1, l2, l3, c0, c1, c2, c3] = header;
        let length = [l0, l1, l2, l3];
        let len = u32::from_le_bytes(length) as usize;
        if [m0, m1, m2, m3] != MARKER || len as u64 > remaining - HEADER_LEN as u64 {
            return Ok(None);
        }

        let mut content = vec![0; len]; // not longer than the file
        self.file.read_exact(&mut content)?;
        Ok((checksum(length, &content) == u32::from_le_bytes([c0, c1, c2, c3])).then_some(content))
    }

    /// Decodes the payload of the record that was just read. Returns `None` if it, or a record that it
    /// depends on, is corrupt.
    pub fn decode<C: Codec>(&mut self, codec: &mut C, content: &[u8]) -> io::Result<Option<C::Payload>> {
        let end = self.position;

        let mut failure = None;
        let payload = codec.decode_stored(content, &mut |offset| {
            self.read_at(offset, end).map_err(|error| failure = Some(error)).ok()?
        });
        failure.map_or(Ok(payload.ok()), Err)
    }

    /// Returns the offset of the first intact record at or after `from`, or `end` if there is none.
    fn find_next_record(&mut self, from: u64, end: u64) -> io::Result<u64> {
        let mut position = from;
        while position < end {
            self.seek(position)?;
            let skipped = (&mut self.file).take(end - position).skip_until(MARKER[0])?;
            if skipped == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }

            position += skipped as u64;
            if self.read_at(position - 1, end)?.is_some() {
                return Ok(position - 1);
            }
        }
        Ok(end)
    }

    fn seek(&mut self, position: u64) -> io::Result<()> {
        let current = self.file.stream_position()?;
        // A relative seek keeps the buffer if possible. Offsets in a file are below `i64::MAX`.
        self.file.seek_relative(position as i64 - current as i64)
    }
}

/// Fuzzing entry point for the record framing of segment files.
pub fn fuzz(path: &Path) {
    let Ok(metadata) = path.metadata() else { return };
    let Ok(mut reader) = RecordReader::open(path) else { return };

    while reader.position < metadata.len() && reader.next(metadata.len()).is_ok() {
        assert!(reader.position <= metadata.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(contents: &[&[u8]]) -> Vec<u8> {
        let mut records = crate::records::Records::default();
        contents.iter().for_each(|content| records.put(|out| out.extend_from_slice(content)));
        records.0
    }

    /// Reads a file with these bytes. Returns the record contents and the number of corrupt ranges.
    fn read(bytes: &[u8]) -> (Vec<Vec<u8>>, usize) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        let mut records = RecordReader::open(file.path()).unwrap();
        let mut contents = Vec::new();
        let mut damaged = 0;
        while records.position < bytes.len() as u64 {
            match records.next(bytes.len() as u64).unwrap() {
                Some(content) => contents.push(content),
                None => damaged += 1,
            }
        }
        (contents, damaged)
    }

    #[test]
    fn records_round_trip_in_order() {
        let large = vec![7; 3 * WINDOW_BYTES];
        assert_eq!(
            read(&records(&[b"one", b"", &large, b"two"])),
            (vec![b"one".to_vec(), vec![], large, b"two".to_vec()], 0)
        );
        assert_eq!(read(&[]), (vec![], 0));
    }

    #[test]
    fn corrupt_byte_loses_only_its_record() {
        let good = records(&[b"first", b"second", b"third"]);
        let second = 12 + 5..2 * 12 + 5 + 6;
        for at in second {
            let mut bytes = good.clone();
            bytes[at] ^= 0x40;
            assert_eq!(read(&bytes), (vec![b"first".to_vec(), b"third".to_vec()], 1), "byte {at}");
        }
    }

    #[test]
    fn truncated_file_yields_complete_records() {
        let good = records(&[b"first", b"second"]);
        for len in 17..good.len() {
            let expected = if len == 17 { 0 } else { 1 };
            assert_eq!(read(&good[..len]), (vec![b"first".to_vec()], expected), "{len} bytes");
        }
    }

    #[test]
    fn resync_handles_false_markers_and_window_boundaries() {
        let mut bytes = MARKER.repeat(50);
        bytes.resize(WINDOW_BYTES - 1, 0x55); // the next marker spans the end of the first window
        bytes.extend(records(&[b"found"]));
        assert_eq!(read(&bytes), (vec![b"found".to_vec()], 1));
    }

    #[test]
    fn length_beyond_end_is_corruption_and_allocates_nothing() {
        let mut bytes = records(&[b"x", b"y"]);
        bytes[4..8].copy_from_slice(&u32::MAX.to_le_bytes());
        assert_eq!(read(&bytes), (vec![b"y".to_vec()], 1));
    }
}
