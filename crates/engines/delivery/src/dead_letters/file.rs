//! The files of a dead-letter queue, `dead-letters/<number>-<replayed bytes>.letters`.
//!
//! A file has the records of a segment, and a header record before those of each payload:
//!
//! ```text
//! kind 10 │ bytes of the payload's records u32 │ the note as JSON
//! ```

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::letter::{Letter, Note, Recovery, now_millis};
use super::summary::DeadLetterSummary;
use crate::files;
use crate::payload::{Codec, Payload};
use crate::records::Records;
use crate::spool::RecordReader;

/// The subdirectory of a queue that contains its dead letters.
pub(super) const DIRECTORY: &str = "dead-letters";
/// How long dead letters are kept. It covers a long weekend, and is the oldest age that Loki accepts.
pub(super) const MAX_AGE: Duration = Duration::from_secs(7 * 24 * 3600);
const SUFFIX: &str = ".letters";
/// The kinds 1 to 9 belong to the signals.
const HEADER_KIND: u8 = 10;

/// Identifies a file. Later files have greater numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileNumber(u64);

impl FileNumber {
    pub(super) const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// What the name of a file states.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FileName {
    pub number: FileNumber,
    /// The letters before this offset were replayed. A rename records that atomically.
    pub replayed_bytes: u64,
}

impl FileName {
    fn parse(path: &Path) -> Option<Self> {
        let (number, replayed) = path.file_name()?.to_str()?.strip_suffix(SUFFIX)?.split_once('-')?;
        Some(Self { number: FileNumber(number.parse().ok()?), replayed_bytes: replayed.parse().ok()? })
    }

    pub fn path(self, directory: &Path) -> PathBuf {
        directory.join(format!("{:020}-{}{SUFFIX}", self.number.0, self.replayed_bytes))
    }
}

/// A file, and the letters in it that were not replayed.
#[derive(Clone, Default)]
pub(super) struct FileEntry {
    pub name: FileName,
    pub bytes: u64,
    pub summary: DeadLetterSummary,
    /// Letters with automatic retries have their own files, so that a retry need not copy the others.
    pub recovery: Recovery,
}

impl FileEntry {
    /// Reads the notes of the files in `directory`, oldest first.
    pub fn list(directory: &Path) -> io::Result<Vec<Self>> {
        let mut entries = Vec::new();
        for path in files::if_found(files::list(directory))?.unwrap_or_default() {
            let Some(name) = FileName::parse(&path) else { continue };

            // A running collector may have deleted the file.
            let entry = files::if_found(Self::read(&path, name));
            entries.extend(entry.map_err(|error| files::with_path(&path, &error))?);
        }
        Ok(entries)
    }

    fn read(path: &Path, name: FileName) -> io::Result<Self> {
        let bytes = files::size(path)?.ok_or(io::ErrorKind::NotFound)?;
        let mut records = RecordReader::open(path)?;
        records.position = name.replayed_bytes;

        let mut summary = DeadLetterSummary::default();
        let mut are_all_from_comparison = true;
        let mut is_any_retried = false;
        while records.position < bytes {
            if let Some((note, payload_bytes)) = records.next(bytes)?.as_deref().and_then(parse_header) {
                records.position += u64::from(payload_bytes);
                summary.add(&note);

                are_all_from_comparison &= note.recovery == Recovery::Automatic;
                is_any_retried |= note.is_retried_automatically();
            }
        }

        let recovery =
            if are_all_from_comparison && is_any_retried { Recovery::Automatic } else { Recovery::Manual };
        Ok(Self { name, bytes, summary, recovery })
    }

    pub const fn pending_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.name.replayed_bytes)
    }

    /// Returns whether none of its letters is within the age limit.
    pub fn is_expired(&self) -> bool {
        self.summary.last_rejected_ms().is_none_or(|time| time < now_millis() - MAX_AGE.as_millis() as i64)
    }
}

/// Returns the unexpired dead letters of the queue in the directory `queue`, and their size in bytes. The
/// queue may be in use.
///
/// # Errors
/// Fails if a file cannot be read.
pub fn read_dead_letters(queue: &Path) -> io::Result<(DeadLetterSummary, u64)> {
    let mut entries = FileEntry::list(&queue.join(DIRECTORY))?;
    entries.retain(|entry| !entry.is_expired());

    let summary = DeadLetterSummary::merged(entries.iter().map(|entry| &entry.summary));
    Ok((summary, entries.iter().map(FileEntry::pending_bytes).sum()))
}

/// Fuzzing entry point: lists the dead letters of the queue in the directory `queue`, and reads them as a
/// replay does.
pub fn fuzz<P: Payload>(queue: &Path) {
    if let Ok((summary, _)) = read_dead_letters(queue) {
        assert!(summary.items_in_retry() <= summary.items());
    }

    let directory = queue.join(DIRECTORY);
    for mut entry in FileEntry::list(&directory).unwrap_or_default() {
        let letters = LetterReader::<P>::open(&directory, &entry).and_then(|mut file| file.read(usize::MAX));

        for StoredLetter { letter, end } in letters.unwrap_or_default() {
            assert!(end <= entry.bytes);
            entry.summary.remove(&letter.note);
        }
    }
}

fn parse_header(content: &[u8]) -> Option<(Note, u32)> {
    let (payload_bytes, note) = content.strip_prefix(&[HEADER_KIND])?.split_first_chunk()?;
    Some((Note::parse(note)?, u32::from_le_bytes(*payload_bytes)))
}

/// Appends to one file, which it creates with the first letter.
pub(super) struct LetterWriter<P: Payload> {
    pub name: FileName,
    pub bytes: u64,
    /// The time of the first letter.
    pub started_ms: i64,
    codec: P::Codec,
}

impl<P: Payload> LetterWriter<P> {
    pub fn new(number: FileNumber, started_ms: i64) -> Self {
        Self {
            name: FileName { number, replayed_bytes: 0 },
            bytes: 0,
            started_ms,
            codec: P::Codec::default(),
        }
    }

    /// Encodes a letter. If it is not written, discard the writer, because later records may refer to it.
    pub fn encode(&mut self, letter: &Letter<P>) -> io::Result<Vec<u8>> {
        let note = serde_json::to_vec(&letter.note)?;
        let mut payload = Records::default();
        self.codec.write(0, &letter.payload, &mut payload);

        let mut header = Records::default();
        header.put(|out| {
            out.push(HEADER_KIND);
            out.extend_from_slice(&(payload.0.len() as u32).to_le_bytes()); // at most one request
            out.extend_from_slice(&note);
        });
        Ok([header.0, payload.0].concat())
    }

    /// Writes an encoded letter.
    pub fn write(&mut self, directory: &Path, encoded: &[u8]) -> io::Result<()> {
        let is_new = self.bytes == 0;
        if is_new {
            files::create_private_directory(directory)?;
        }

        let path = self.name.path(directory);
        let mut file = files::open(&path, OpenOptions::new().append(true).create_new(is_new))?;
        if let Err(error) = file.write_all(encoded) {
            // If this fails too, readers detect the torn record by its checksum.
            drop(if is_new { files::remove(&path) } else { file.set_len(self.bytes) });
            return Err(error);
        }

        self.bytes += encoded.len() as u64;
        Ok(())
    }

    /// Makes the written letters survive a power loss.
    pub fn sync(&self, directory: &Path) -> io::Result<()> {
        files::sync(&self.name.path(directory))?;
        files::sync_directory(directory)
    }
}

/// A letter that was read from a file.
#[derive(Clone)]
pub(crate) struct StoredLetter<P> {
    pub letter: Letter<P>,
    /// The offset after its last record.
    pub(super) end: u64,
}

/// Reads the letters of a file that were not replayed, and skips corrupt ones.
pub(crate) struct LetterReader<P: Payload> {
    name: FileName,
    bytes: u64,
    records: RecordReader,
    codec: P::Codec,
}

impl<P: Payload> LetterReader<P> {
    pub(super) fn open(directory: &Path, entry: &FileEntry) -> io::Result<Self> {
        // It starts at the beginning, because a payload can refer to the labels of a replayed one.
        let path = entry.name.path(directory);
        let records = RecordReader::open(&path).map_err(|error| files::with_path(&path, &error))?;

        let bytes = files::size(&path)?.unwrap_or_default().min(entry.bytes);
        Ok(Self { name: entry.name, bytes, records, codec: P::Codec::default() })
    }

    /// Reads letters until they take `max_bytes` of memory. Returns none at the end of the file.
    pub fn read(&mut self, max_bytes: usize) -> io::Result<Vec<StoredLetter<P>>> {
        let mut letters = Vec::new();
        let mut bytes = 0;
        while bytes < max_bytes
            && let Some(letter) = self.next_letter()?
        {
            bytes += letter.payload.footprint();
            letters.push(StoredLetter { letter, end: self.records.position });
        }
        Ok(letters)
    }

    fn next_letter(&mut self) -> io::Result<Option<Letter<P>>> {
        let mut last_note = None;
        while self.records.position < self.bytes {
            let offset = self.records.position;
            let Some(content) = self.records.next(self.bytes)? else { continue };

            if let Some((note, _)) = parse_header(&content) {
                last_note = (offset >= self.name.replayed_bytes).then_some(note);
            } else if let Ok(Some(_)) = self.codec.read_stored(&content, offset)
                && let Some(note) = last_note.take()
                && let Some(payload) = self.records.decode(&mut self.codec, &content)?
            {
                return Ok(Some(Letter { note, payload }));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_with_more_rows_than_a_payload_can_have_is_corrupt() {
        let header = |rows: u64| {
            let note = Note { sources: [("a".to_owned(), rows)].into(), ..Note::default() };
            [&[HEADER_KIND, 0, 0, 0, 0][..], &serde_json::to_vec(&note).unwrap()].concat()
        };

        assert!(parse_header(&header(u32::MAX.into())).is_some());
        assert!(parse_header(&header(u64::MAX)).is_none());
    }
}
