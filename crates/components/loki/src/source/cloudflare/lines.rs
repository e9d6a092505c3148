//! Stores the lines of a Logpull response, and yields them in a repeatable order.
//!
//! The API returns the same lines for the same request, but in any order
//! (<https://developers.cloudflare.com/logs/logpull/understanding-the-basics/>). A count of lines is a
//! position only after they are sorted.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::sync::Arc;

use component::ClassifiedError;
use memory::Reservation;
use serde::Deserialize;
use stages::Warning;
use xxhash_rust::xxh3::xxh3_64;

use crate::source::remote::Line;

const MAX_LINE_BYTES: usize = 4 << 20;
/// Text beyond this size goes to a temporary file. It covers about 10,000 lines with the default fields.
const MAX_BUFFERED_BYTES: usize = 4 << 20;
/// The text of one batch. The source checks for backpressure between batches.
const BATCH_BYTES: usize = 256 << 10;
/// The number of entries by which the index grows at least.
const MIN_INDEX_GROWTH: usize = 1024;

/// The optional `EdgeStartTimestamp` of a line, in eight bytes. Lines without one sort last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StartTime(i64);

impl StartTime {
    const ABSENT: Self = Self(i64::MAX);

    fn new(time: Option<i64>) -> Self {
        time.map_or(Self::ABSENT, Self)
    }

    fn get(self) -> Option<i64> {
        (self != Self::ABSENT).then_some(self.0)
    }
}

/// The sort key and the location of a line.
#[derive(Clone, Copy)]
struct IndexEntry {
    time: StartTime,
    hash: u32,
    length: u32,
    offset: u64,
}

/// Text whose end is in memory, and whose beginning is in a temporary file if it is large.
struct TextStore {
    directory: Arc<Path>,
    /// Has no name, so that a crash leaves nothing behind.
    file: Option<File>,
    file_bytes: u64,
    buffer: Vec<u8>,
}

impl TextStore {
    /// Appends text and returns its offset.
    fn append(&mut self, text: &[u8]) -> io::Result<u64> {
        if self.buffer.len() + text.len() > MAX_BUFFERED_BYTES {
            self.write_buffer()?;
        }

        let offset = self.file_bytes + self.buffer.len() as u64;
        self.buffer.extend_from_slice(text);
        Ok(offset)
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                fs::create_dir_all(&self.directory)?;
                self.file.insert(tempfile::tempfile_in(&self.directory)?)
            }
        };
        file.write_all(&self.buffer)?;

        self.file_bytes += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Reads a line. Nothing may be appended afterwards.
    fn read(&mut self, entry: IndexEntry) -> io::Result<String> {
        let mut text = vec![0; entry.length as usize];

        match &mut self.file {
            Some(file) if entry.offset < self.file_bytes => {
                file.seek(SeekFrom::Start(entry.offset))?;
                file.read_exact(&mut text)?;
            }
            _ => (&self.buffer[(entry.offset - self.file_bytes) as usize..]).read_exact(&mut text)?,
        }
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    fn describe(&self, error: &io::Error) -> ClassifiedError {
        let message = format!(
            "failed to buffer a response in {}: {error}; free space there, or lower pull_range",
            self.directory.display()
        );
        net::classify(error).error(message)
    }
}

/// A response that is being received. Its methods may block on the disk.
pub(super) struct Download {
    lines: SortedLines,
    partial_line: Vec<u8>,
    /// Whether the bytes up to the next newline belong to an oversized line.
    is_skipping_line: bool,
    oversized: Warning,
}

impl Download {
    /// Starts a download that may create a temporary file in `directory`.
    pub fn new(directory: Arc<Path>, oversized: Warning) -> Self {
        let lines = SortedLines {
            text: TextStore { directory, file: None, file_bytes: 0, buffer: Vec::new() },
            index: Vec::new(),
            index_memory: memory::budget().empty_reservation(),
            fingerprint: 0,
        };
        Self { lines, partial_line: Vec::new(), is_skipping_line: false, oversized }
    }

    /// Adds the next part of the body.
    pub fn append(&mut self, mut data: &[u8]) -> Result<(), ClassifiedError> {
        while let Some(newline) = memchr::memchr(b'\n', data) {
            self.extend_line(&data[..newline]);
            self.end_line()?;
            data = &data[newline + 1..];
        }

        self.extend_line(data);
        Ok(())
    }

    /// Ends the body and sorts its lines.
    pub fn finish(mut self) -> Result<SortedLines, ClassifiedError> {
        self.end_line()?;
        self.lines.index.sort_unstable_by_key(|entry| (entry.time, entry.hash, entry.length));
        Ok(self.lines)
    }

    fn extend_line(&mut self, data: &[u8]) {
        // The range would have the same line if it were requested again, so an error would stop the zone.
        if !self.is_skipping_line && self.partial_line.len() + data.len() > MAX_LINE_BYTES {
            self.oversized.add(1);
            self.partial_line = Vec::new();
            self.is_skipping_line = true;
        }

        if !self.is_skipping_line {
            self.partial_line.extend_from_slice(data);
        }
    }

    fn end_line(&mut self) -> Result<(), ClassifiedError> {
        let line = self.partial_line.strip_suffix(b"\r").unwrap_or(&self.partial_line);
        if !line.is_empty() {
            self.lines.add(line)?;
        }

        self.partial_line.clear();
        self.is_skipping_line = false;
        Ok(())
    }
}

/// The lines of a complete response, by time and then by hash. Its methods may block on the disk.
pub(super) struct SortedLines {
    text: TextStore,
    index: Vec<IndexEntry>,
    index_memory: Reservation,
    fingerprint: u64,
}

impl SortedLines {
    /// Returns the number of lines.
    pub fn count(&self) -> usize {
        self.index.len()
    }

    /// Returns a hash of the lines that does not depend on their order in the response.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Returns one batch of lines, starting with the line at index `first`.
    pub fn read_batch(&mut self, first: usize) -> Result<Vec<Line>, ClassifiedError> {
        let mut lines = Vec::new();
        let mut bytes = 0;

        for entry in self.index.iter().skip(first) {
            let text = self.text.read(*entry).map_err(|error| self.text.describe(&error))?;
            let time = entry.time.get().unwrap_or_else(crate::now);

            bytes += text.len();
            lines.push(Line { time, text, stream: 0 });
            if bytes >= BATCH_BYTES {
                break;
            }
        }
        Ok(lines)
    }

    fn add(&mut self, line: &[u8]) -> Result<(), ClassifiedError> {
        if self.index.len() == self.index.capacity() {
            self.grow_index()?;
        }

        let offset = self.text.append(line).map_err(|error| self.text.describe(&error))?;
        let hash = xxh3_64(line);
        let time = StartTime::new(start_time(line));

        self.fingerprint = self.fingerprint.wrapping_add(hash);
        self.index.push(IndexEntry { time, hash: hash as u32, length: line.len() as u32, offset });
        Ok(())
    }

    fn grow_index(&mut self) -> Result<(), String> {
        let growth = MIN_INDEX_GROWTH.max(self.index.len() / 4);

        let bytes = (self.index.len() + growth) * size_of::<IndexEntry>();
        self.index_memory.resize(bytes).map_err(|_| {
            "not enough memory to sort the lines of a response; lower pull_range, or raise --memory.limit"
        })?;

        self.index.reserve_exact(growth);
        Ok(())
    }
}

/// Returns the `EdgeStartTimestamp` of a line, in nanoseconds since the epoch.
fn start_time(line: &[u8]) -> Option<i64> {
    #[derive(Deserialize)]
    struct Fields {
        #[serde(rename = "EdgeStartTimestamp")]
        nanos: i64,
    }

    serde_json::from_str::<Fields>(&String::from_utf8_lossy(line)).ok().map(|fields| fields.nanos)
}
