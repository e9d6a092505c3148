//! The end of a log, saved in a file of its own. The name of a segment gives the end of the previous one, but
//! nothing else shows that the newest segment was truncated, or how many rows it has lost.
//!
//! ```text
//! magic "end\0\0\0\0\x01" │ next record u64 │ rows written u64 │ CRC-32 of the preceding bytes u32
//! ```
//! Numbers are little-endian. The file is optional, and it can be older than the newest records.

use std::io;
use std::path::Path;

use tracing::warn;

use crate::files;

pub(super) const FILE: &str = "checkpoint";
const MAGIC: &[u8; 8] = b"end\0\0\0\0\x01";

/// How much had been written to a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// The number of the next record.
    pub next: u64,
    /// The rows in all records before it.
    pub rows: u64,
}

impl Checkpoint {
    /// Reads the file. A missing or corrupt file is equivalent to the start of the log.
    pub fn load(directory: &Path) -> io::Result<Self> {
        let path = directory.join(FILE);
        let Some(bytes) = files::read(&path)? else { return Ok(Self::default()) };
        Ok(Self::decode(&bytes).unwrap_or_else(|| {
            warn!(file = %path.display(), "ignoring a corrupt disk queue checkpoint");
            Self::default()
        }))
    }

    /// Replaces the file.
    pub fn save(self, directory: &Path) -> io::Result<()> {
        files::replace(&directory.join(FILE), &self.encode())
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = [*MAGIC, self.next.to_le_bytes(), self.rows.to_le_bytes()].concat();
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let [_, next, rows] = bytes.as_chunks::<8>().0 else { return None };
        let checkpoint = Self { next: u64::from_le_bytes(*next), rows: u64::from_le_bytes(*rows) };
        (checkpoint.encode() == bytes).then_some(checkpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_or_truncated_checkpoint_is_rejected() {
        let checkpoint = Checkpoint { next: 7, rows: 700 };
        let good = checkpoint.encode();
        assert_eq!(Checkpoint::decode(&good), Some(checkpoint));
        for at in 0..good.len() {
            let mut bytes = good.clone();
            bytes[at] ^= 1;
            assert_eq!((Checkpoint::decode(&bytes), Checkpoint::decode(&good[..at])), (None, None));
        }
    }
}
