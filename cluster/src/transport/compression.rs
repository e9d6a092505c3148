//! Compression of repetitive messages.
//!
//! Consecutive gossip digests differ in little more than their heartbeats, so each is compressed against its
//! predecessor in the same direction of the same stream. Both sides keep only that message and no compressor,
//! which at 150 nodes needs a hundredth of the memory of zstd streams. Each compressed message is a separate
//! zstd frame whose declared length is checked before anything is allocated.

use std::io;

use bytes::Bytes;
use zstd::zstd_safe::{self, CCtx, CParameter, DCtx};

/// The maximum uncompressed size in bytes. Gossip messages are at most 65,507 bytes long.
pub(crate) const MAX_COMPRESSED: usize = 64 * 1024;

/// Shorter messages are not compressed, because the zstd header would cancel the gain.
const MIN_COMPRESSED: usize = 64;

/// Higher levels make digests no shorter.
const LEVEL: i32 = 1;

/// An error decompressing a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DecompressError {
    /// The declared length exceeds [`MAX_COMPRESSED`].
    Oversize(usize),
    /// The payload is invalid or does not match its declared length.
    Malformed,
}

/// The reference message for compressing the next one. Both ends of a direction track the same messages.
#[derive(Default)]
pub(crate) struct CompressionContext {
    reference: Vec<u8>,
}

impl CompressionContext {
    /// Makes a message the reference, unless it is much shorter than the current one and so has little in
    /// common with the long messages that follow.
    fn update_reference(&mut self, message: &[u8]) {
        if message.len() <= MAX_COMPRESSED && message.len() >= self.reference.len() / 2 {
            self.reference.clear();
            self.reference.extend_from_slice(message);
        }
    }

    /// Compresses a message. Returns `None` unless that makes it shorter.
    pub(crate) fn compress(&mut self, message: &[u8]) -> Option<Bytes> {
        let is_eligible = (MIN_COMPRESSED..=MAX_COMPRESSED).contains(&message.len());
        let mut compressed = None;
        if is_eligible {
            match compress_with_prefix(&self.reference, message) {
                Ok(bytes) => compressed = Some(bytes),
                Err(error) => {
                    tracing::debug!(%error, "failed to compress a message; sending it uncompressed")
                }
            }
        }
        self.update_reference(message);
        compressed.filter(|compressed| compressed.len() < message.len()).map(Bytes::from)
    }

    /// Records a message that was sent uncompressed.
    pub(crate) fn record_uncompressed(&mut self, message: &[u8]) {
        self.update_reference(message);
    }

    /// Decompresses a message.
    ///
    /// # Errors
    /// The declared length is missing or exceeds [`MAX_COMPRESSED`], or the bytes do not decode to that
    /// length.
    pub(crate) fn decompress(&mut self, compressed: &[u8]) -> Result<Bytes, DecompressError> {
        let declared =
            zstd_safe::get_frame_content_size(compressed).ok().flatten().ok_or(DecompressError::Malformed)?;
        let length = usize::try_from(declared).unwrap_or(usize::MAX);
        if length > MAX_COMPRESSED {
            return Err(DecompressError::Oversize(length));
        }
        let message = decompress_with_prefix(&self.reference, compressed, length)
            .map_err(|_| DecompressError::Malformed)?;
        self.update_reference(&message);
        Ok(message.into())
    }
}

fn compress_with_prefix(context: &[u8], message: &[u8]) -> io::Result<Vec<u8>> {
    let mut output = Vec::with_capacity(zstd_safe::compress_bound(message.len()));
    let mut compressor = CCtx::create();
    compressor.set_parameter(CParameter::CompressionLevel(LEVEL)).map_err(zstd_error)?;
    compressor.ref_prefix(context).map_err(zstd_error)?;
    compressor.compress2(&mut output, message).map_err(zstd_error)?;
    Ok(output)
}

fn decompress_with_prefix(context: &[u8], compressed: &[u8], length: usize) -> io::Result<Vec<u8>> {
    let mut message = Vec::with_capacity(length);
    let mut decompressor = DCtx::create();
    decompressor.ref_prefix(context).map_err(zstd_error)?;
    // zstd writes at most the capacity of the vector.
    decompressor.decompress(&mut message, compressed).map_err(zstd_error)?;
    if message.len() == length {
        Ok(message)
    } else {
        Err(io::Error::other("the length differs from the declared length"))
    }
}

fn zstd_error(code: usize) -> io::Error {
    io::Error::other(zstd_safe::get_error_name(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a digest-like message of names, addresses and heartbeats.
    fn digest(nodes: u32, heartbeat: u64) -> Vec<u8> {
        let entry = |node: u32| {
            let scattered = node.wrapping_mul(2_654_435_761);
            [
                format!("collector-{node}").as_bytes(),
                &scattered.to_le_bytes(),
                &(heartbeat + u64::from(node % 3)).to_le_bytes(),
                &[0; 8],
            ]
            .concat()
        };
        (0..nodes).flat_map(entry).collect()
    }

    #[test]
    fn similar_digest_compresses_tenfold_and_round_trips() {
        let (mut sender, mut receiver) = (CompressionContext::default(), CompressionContext::default());
        for round in 0..4 {
            let message = digest(150, 100 + 7 * round);
            let compressed = sender.compress(&message).unwrap();
            assert!(
                round == 0 || compressed.len() < message.len() / 10,
                "{} of {} bytes",
                compressed.len(),
                message.len()
            );
            assert_eq!(receiver.decompress(&compressed).unwrap(), message);
        }
    }

    #[test]
    fn short_message_is_uncompressed_and_keeps_reference() {
        let (mut sender, mut receiver) = (CompressionContext::default(), CompressionContext::default());
        let first = sender.compress(&digest(150, 1)).unwrap();
        receiver.decompress(&first).unwrap();
        assert_eq!(sender.compress(b"short"), None);
        receiver.record_uncompressed(b"short");
        let second = sender.compress(&digest(150, 2)).unwrap();
        assert!(second.len() < first.len() / 2);
        assert_eq!(receiver.decompress(&second).unwrap(), digest(150, 2));
    }

    #[test]
    fn oversized_message_is_not_compressed() {
        let mut sender = CompressionContext::default();
        assert_eq!(sender.compress(&vec![0; MAX_COMPRESSED + 1]), None);
        assert!(sender.reference.is_empty(), "the message must not be kept as the reference");
    }

    #[test]
    fn oversized_or_misdeclared_payload_is_rejected() {
        let bomb = zstd::bulk::compress(&vec![0; 64 << 20], 1).unwrap();
        assert!(bomb.len() < 16 << 10);
        let rejected = CompressionContext::default().decompress(&bomb).unwrap_err();
        assert_eq!(rejected, DecompressError::Oversize(64 << 20));
        // Lower the header's one-byte length, so that the content exceeds the declared size.
        let mut understated = zstd::bulk::compress(&[7; 200], 1).unwrap();
        assert_eq!(understated[5], 200, "expected the content size at this offset of a short zstd frame");
        understated[5] = 100;
        assert_eq!(CompressionContext::default().decompress(&understated), Err(DecompressError::Malformed));
        // A stream does not declare its length.
        let undeclared = zstd::stream::encode_all(&vec![0; 1 << 20][..], 1).unwrap();
        assert_eq!(CompressionContext::default().decompress(&undeclared), Err(DecompressError::Malformed));
    }

    #[test]
    fn invalid_payload_or_wrong_reference_is_rejected() {
        assert_eq!(
            CompressionContext::default().decompress(b"no zstd at all"),
            Err(DecompressError::Malformed)
        );
        let mut sender = CompressionContext::default();
        sender.compress(&digest(150, 1));
        let compressed = sender.compress(&digest(150, 2)).unwrap();
        assert!(
            CompressionContext::default().decompress(&compressed).is_err(),
            "the receiver does not have the first message"
        );
    }
}
