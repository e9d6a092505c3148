//! Decompresses the records of a batch within the memory budget.

use std::borrow::Cow;
use std::io::{self, Read as _};

use memory::Reservation;
use net::{BodyEncoding, DecompressError, Encoding, OUTPUT_BUFFER};

/// The IDs of the codecs in a batch's attributes.
pub(super) const UNCOMPRESSED: u8 = 0;
pub(crate) const GZIP: u8 = 1;
pub(crate) const SNAPPY: u8 = 2;
pub(crate) const LZ4: u8 = 3;
const ZSTD: u8 = 4;

/// The Java client writes this prefix and two version numbers, and then Snappy blocks with their lengths.
const JAVA_SNAPPY_MAGIC: &[u8] = b"\x82SNAPPY\0";
pub(crate) const JAVA_SNAPPY_HEADER_BYTES: usize = 16;

/// A decompressed batch may use this fraction of the memory limit. It exists twice while its buffer grows,
/// and is copied again when it is forwarded.
const BATCH_DIVISOR: usize = 8;
/// The largest zstd window, which any batch of an acceptable size fits. Only its used part takes memory.
const MAX_ZSTD_WINDOW_LOG: u32 = 30;

/// Returns the largest size to which a batch may decompress.
pub(super) fn max_batch_bytes() -> usize {
    memory::budget().share(BATCH_DIVISOR)
}

/// Decompresses records, and adds their memory to `reservation`.
pub(super) fn decompress(
    codec: u8,
    compressed: &[u8],
    reservation: &mut Reservation,
) -> Result<Vec<u8>, DecompressError> {
    let max_bytes = max_batch_bytes();

    let encoding = match (codec, compressed.split_at_checked(JAVA_SNAPPY_HEADER_BYTES)) {
        (GZIP, _) => BodyEncoding::Http(Encoding::Gzip),
        (SNAPPY, Some((header, chunks))) if header.starts_with(JAVA_SNAPPY_MAGIC) => {
            return decode_snappy_chunks(chunks, max_bytes, reservation);
        }
        (SNAPPY, _) => BodyEncoding::SnappyBlock,
        (LZ4, _) => BodyEncoding::Lz4,
        (ZSTD, _) => return decode_zstd(compressed, max_bytes, reservation),
        _ => return Err(DecompressError::Other("codec", io::ErrorKind::Unsupported.into())),
    };
    encoding.decompress_reserving(compressed, max_bytes, reservation).map(Cow::into_owned)
}

fn decode_snappy_chunks(
    mut chunks: &[u8],
    max_bytes: usize,
    reservation: &mut Reservation,
) -> Result<Vec<u8>, DecompressError> {
    let truncated = || DecompressError::Other("snappy", io::ErrorKind::UnexpectedEof.into());
    let mut records = Vec::new();

    while !chunks.is_empty() {
        let (length, rest) = chunks.split_first_chunk().ok_or_else(truncated)?;
        let (block, rest) =
            rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(truncated)?;
        chunks = rest;

        let piece = BodyEncoding::SnappyBlock.decompress(block, max_bytes - records.len())?;
        reservation.grow_buffer(&mut records, piece.len(), max_bytes)?;
        records.extend_from_slice(&piece);
    }
    Ok(records)
}

/// The decoder of `net` rejects windows above 8 MiB, as HTTP requires. Producers use them at high levels.
fn decode_zstd(
    compressed: &[u8],
    max_bytes: usize,
    reservation: &mut Reservation,
) -> Result<Vec<u8>, DecompressError> {
    let corrupt = |error| DecompressError::Other("zstd", error);
    let mut decoder = zstd::Decoder::with_buffer(compressed).map_err(corrupt)?;
    decoder.window_log_max(MAX_ZSTD_WINDOW_LOG).map_err(corrupt)?;

    let mut records = Vec::new();
    let mut buffer = vec![0; OUTPUT_BUFFER];
    loop {
        let length = decoder.read(&mut buffer).map_err(corrupt)?;
        if length == 0 {
            return Ok(records);
        }
        if length > max_bytes - records.len() {
            return Err(DecompressError::TooLarge(max_bytes));
        }

        reservation.grow_buffer(&mut records, length, max_bytes)?;
        records.extend_from_slice(&buffer[..length]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zstd_window_may_exceed_the_limit_of_http() {
        let mut compressed = Vec::new();
        let mut encoder = zstd::Encoder::new(&mut compressed, 1).unwrap();
        encoder.window_log(27).unwrap();
        io::Write::write_all(&mut encoder, b"tea").unwrap();
        encoder.finish().unwrap();

        let mut reservation = memory::budget().empty_reservation();
        assert_eq!(decompress(ZSTD, &compressed, &mut reservation).unwrap(), b"tea");
    }
}
