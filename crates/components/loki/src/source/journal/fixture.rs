//! Writes small journal files for tests.

use std::io::Write as _;
use std::path::Path;

use testkit::journal::{JournalEntry, MockJournal};

/// How the fields of a file are stored.
#[derive(Clone, Copy, Debug)]
pub(super) enum Compression {
    None = 0,
    Xz = 1,
    Lz4 = 2,
    Zstd = 4,
}

/// A journal file in the regular layout.
pub(super) struct Fixture {
    /// Each byte of the file's ID, and of the ID of its sequence numbers.
    pub id: u8,
    pub boot: u8,
    pub is_archived: bool,
    pub compression: Compression,
    /// The time in microseconds and the message of each entry.
    pub entries: Vec<(u64, String)>,
}

impl Fixture {
    pub fn new(id: u8) -> Self {
        Self { id, boot: id, is_archived: false, compression: Compression::None, entries: Vec::new() }
    }

    /// Adds an entry whose timestamp is `seconds` after the current time.
    pub fn add(&mut self, seconds: i64, message: &str) -> &mut Self {
        self.entries.push(((crate::now() / 1000 + seconds * 1_000_000).cast_unsigned(), message.to_owned()));
        self
    }

    /// Replaces the file atomically.
    pub fn write(&self, directory: &Path, name: &str) {
        std::fs::write(directory.join("new"), self.bytes()).unwrap();
        std::fs::rename(directory.join("new"), directory.join(name)).unwrap();
    }

    pub fn bytes(&self) -> Vec<u8> {
        let entries = self.entries.iter().map(|(time, message)| JournalEntry {
            time: *time,
            field: self.compress(format!("MESSAGE={message}").as_bytes()),
        });

        let file = MockJournal {
            id: self.id,
            boot: self.boot,
            is_archived: self.is_archived,
            compression_flag: self.compression as u8,
            entries: entries.collect(),
        };
        file.encode()
    }

    fn compress(&self, field: &[u8]) -> Vec<u8> {
        match self.compression {
            Compression::None => field.to_vec(),
            Compression::Xz => {
                let mut xz =
                    lzma_rust2::XzWriter::new(Vec::new(), lzma_rust2::XzOptions::with_preset(0)).unwrap();
                xz.write_all(field).unwrap();
                xz.finish().unwrap()
            }
            Compression::Lz4 => {
                [(field.len() as u64).to_le_bytes().to_vec(), lz4_flex::block::compress(field)].concat()
            }
            Compression::Zstd => zstd::encode_all(field, 1).unwrap(),
        }
    }
}
