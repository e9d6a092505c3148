//! Writes small journal files for tests.

use std::io::Write as _;
use std::path::Path;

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
        let mut file = vec![0; 240];
        let mut offsets = Vec::new();
        for (seqnum, (time, message)) in (1..).zip(&self.entries) {
            let payload = self.compress(format!("MESSAGE={message}").as_bytes());
            let data = append(&mut file, 1, self.compression as u8, &[&[0; 48], &payload[..]].concat());
            let entry = [numbers(&[seqnum, *time, seqnum]), vec![self.boot; 16], numbers(&[0, data, 0])];
            offsets.push(append(&mut file, 3, 0, &entry.concat()));
        }
        // Two entries per array, so that the arrays form a chain.
        let mut link = 176;
        for pair in offsets.chunks(2) {
            let array = append(&mut file, 6, 0, &numbers(&[0, pair[0], pair.get(1).copied().unwrap_or(0)]));
            file[link..link + 8].copy_from_slice(&array.to_le_bytes());
            link = array as usize + 16;
        }
        file[..8].copy_from_slice(b"LPKSHHRH");
        file[16] = if self.is_archived { 2 } else { 1 };
        file[24..40].fill(self.id);
        file[72..88].fill(self.id);
        let sizes = numbers(&[240, file.len() as u64 - 240]);
        file[88..104].copy_from_slice(&sizes);
        file[152..160].copy_from_slice(&(offsets.len() as u64).to_le_bytes());
        file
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
            Compression::Lz4 => [numbers(&[field.len() as u64]), lz4_flex::block::compress(field)].concat(),
            Compression::Zstd => zstd::encode_all(field, 1).unwrap(),
        }
    }
}

fn numbers(values: &[u64]) -> Vec<u8> {
    values.iter().flat_map(|value| value.to_le_bytes()).collect()
}

/// Appends an object and returns its offset.
fn append(file: &mut Vec<u8>, kind: u8, flags: u8, body: &[u8]) -> u64 {
    let offset = file.len() as u64;
    file.extend([kind, flags, 0, 0, 0, 0, 0, 0]);
    file.extend((16 + body.len() as u64).to_le_bytes());
    file.extend(body);
    file.resize(file.len().next_multiple_of(8), 0);
    offset
}
