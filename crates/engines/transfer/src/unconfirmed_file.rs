//! The file that carries the unconfirmed frames of a log over a restart. Numbers are little-endian:
//!
//! ```text
//! ( stream u64 │ number u32 │ name length u32 │ node name │ count u32 │ record u64… )… │ CRC-32 u32
//! ```

use std::io;
use std::path::Path;

use bytes::{Buf as _, BufMut as _};
use tracing::warn;

use crate::confirmation::Unconfirmed;
use crate::frame::FrameId;

/// Replaces the file, or deletes it if there are no `frames`.
pub(crate) fn save(path: &Path, frames: &[Unconfirmed<u64>]) -> io::Result<()> {
    if !frames.is_empty() {
        return std::fs::write(path, encode(frames));
    }

    match std::fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Returns the frames in the file, or none if it is unusable.
pub(crate) fn load(path: &Path) -> Vec<Unconfirmed<u64>> {
    let corrupt = || io::Error::other("the file is corrupt");
    let frames = std::fs::read(path).and_then(|bytes| decode(&bytes).ok_or_else(corrupt));

    frames.unwrap_or_else(|error| {
        let file = path.display();
        warn!(%file, %error, "failed to read the state of a queue transfer; data may be delivered twice");
        Vec::new()
    })
}

fn encode(frames: &[Unconfirmed<u64>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Unconfirmed { node, id, payloads } in frames {
        bytes.put_u64_le(id.stream);
        bytes.put_u32_le(id.number);

        bytes.put_u32_le(node.len() as u32);
        bytes.put_slice(node.as_bytes());

        bytes.put_u32_le(payloads.len() as u32);
        payloads.iter().for_each(|record| bytes.put_u64_le(*record));
    }

    // A damaged record number would acknowledge data that no other node has.
    bytes.put_u32_le(crc32fast::hash(&bytes));
    bytes
}

fn decode(bytes: &[u8]) -> Option<Vec<Unconfirmed<u64>>> {
    let (mut rest, checksum) = bytes.split_last_chunk()?;
    if crc32fast::hash(rest) != u32::from_le_bytes(*checksum) {
        return None;
    }

    let mut frames = Vec::new();
    while !rest.is_empty() {
        let id = FrameId { stream: rest.try_get_u64_le().ok()?, number: rest.try_get_u32_le().ok()? };

        let name_length = rest.try_get_u32_le().ok()? as usize;
        let node = str::from_utf8(rest.split_off(..name_length)?).ok()?.into();

        let count = rest.try_get_u32_le().ok()?;
        let payloads = (0..count).map(|_| rest.try_get_u64_le().ok()).collect::<Option<_>>()?;
        frames.push(Unconfirmed { node, id, payloads });
    }
    Some(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_keep_their_format_and_damage_is_detected() {
        let id = FrameId { stream: 1, number: 2 };
        let frames = vec![Unconfirmed { node: "a".into(), id, payloads: vec![3] }];

        let stored = encode(&frames);
        let content = b"\x01\0\0\0\0\0\0\0\x02\0\0\0\x01\0\0\0a\x01\0\0\0\x03\0\0\0\0\0\0\0";
        assert_eq!(stored[..stored.len() - 4], *content);
        assert_eq!(decode(&stored), Some(frames));

        for at in 0..stored.len() {
            let mut flipped = stored.clone();
            flipped[at] ^= 1;

            assert_eq!(decode(&flipped), None, "byte {at}");
            assert_eq!(decode(&stored[..at]), None, "{at} bytes");
        }
    }
}
