//! Decompresses record batches within the memory budget, on librdkafka's broker threads
//! (docs/development/adr/0062-kafka-decompression.md).

use std::borrow::Cow;
use std::cell::Cell;
use std::io::{self, Read as _};
use std::time::{Duration, Instant};

use memory::{Exhausted, Reservation};
use net::{BodyEncoding, DecompressError, Encoding, OUTPUT_BUFFER};
use parking_lot::Mutex;

use crate::consumer::Record;

/// A decompressed batch may use this fraction of the memory limit. It exists twice while its buffer grows,
/// and is copied again when it is forwarded.
const BATCH_DIVISOR: usize = 8;
/// The same fraction including [`Record::OVERHEAD`], which dominates in a batch of tiny records.
const BATCH_WITH_OVERHEAD_DIVISOR: usize = 4;
/// The rest of a response is deferred once its records use this fraction of the memory limit.
const RESPONSE_DIVISOR: usize = 32;
/// The library fetches a deferred batch again well within this time.
const SHORTAGE_DURATION: Duration = Duration::from_secs(2);
/// The largest zstd window, which any batch of an acceptable size fits. Only its used part takes memory.
const MAX_ZSTD_WINDOW_LOG: u32 = 30;

/// When a batch was last deferred because the budget was exhausted.
static LAST_SHORTAGE: Mutex<Option<Instant>> = Mutex::new(None);

thread_local! {
    /// Each broker has a thread, which parses one response at a time.
    static RESPONSE: Cell<ResponseProgress> = const { Cell::new(ResponseProgress { address: 0, bytes: 0 }) };
}

/// The format of a compressed batch.
#[derive(Clone, Copy)]
pub(crate) enum Codec {
    Gzip,
    Lz4,
    SnappyBlock,
    /// Snappy blocks that each follow their length, as the Java client writes them.
    SnappyChunks,
    Zstd,
}

/// Why a batch was not decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The batch must be fetched again later.
    Deferred,
    /// The batch is corrupt, or can never fit in the memory limit.
    Unreadable,
}

/// The records of a batch. Their memory is reserved until the value is dropped.
pub(crate) struct Batch {
    pub(crate) records: Vec<u8>,
    _reservation: Reservation,
}

/// The decompressed part of the response that a thread is parsing.
#[derive(Clone, Copy)]
struct ResponseProgress {
    /// The address of the last compressed batch.
    address: usize,
    /// The memory of the records so far.
    bytes: usize,
}

/// Returns whether a consumer of this process cannot continue until memory is freed.
pub(crate) fn is_waiting_for_memory() -> bool {
    LAST_SHORTAGE.lock().is_some_and(|time| time.elapsed() < SHORTAGE_DURATION)
}

/// Decompresses a batch. `compressed` must point into the library's buffer of the response.
pub(crate) fn decompress(codec: Codec, compressed: &[u8]) -> Result<Batch, Refusal> {
    let budget = memory::budget();

    // The library does not announce a response, but it parses each one from a single buffer, front to back.
    // If the next buffer has a higher address, both count as one response, which only defers a batch early.
    let address = compressed.as_ptr().addr();
    let previous = RESPONSE.get();
    let earlier_bytes = if address > previous.address { previous.bytes } else { 0 };
    RESPONSE.set(ResponseProgress { address, bytes: earlier_bytes });
    if earlier_bytes >= budget.share(RESPONSE_DIVISOR) {
        return Err(Refusal::Deferred);
    }

    let mut reservation = budget.empty_reservation();
    let records = match decode(codec, compressed, budget.share(BATCH_DIVISOR), &mut reservation) {
        Ok(records) => records,
        Err(DecompressError::Memory(error)) => return Err(record_shortage(&error)),
        Err(_) => return Err(Refusal::Unreadable),
    };

    let bytes = count_records(&records).saturating_mul(Record::OVERHEAD).saturating_add(records.len());
    if bytes > budget.share(BATCH_WITH_OVERHEAD_DIVISOR) {
        return Err(Refusal::Unreadable);
    }

    // The library's copy outlives the reservation, and must count against other brokers' batches.
    reservation.resize(records.capacity() + bytes).map_err(|error| record_shortage(&error))?;
    if bytes > budget.small_reservation() {
        budget.anticipate(bytes);
    }

    RESPONSE.set(ResponseProgress { address, bytes: earlier_bytes + bytes });
    Ok(Batch { records, _reservation: reservation })
}

fn record_shortage(error: &Exhausted) -> Refusal {
    tracing::debug!(%error, "deferred a Kafka record batch");
    *LAST_SHORTAGE.lock() = Some(Instant::now());
    Refusal::Deferred
}

fn decode(
    codec: Codec,
    compressed: &[u8],
    max_bytes: usize,
    reservation: &mut Reservation,
) -> Result<Vec<u8>, DecompressError> {
    let encoding = match codec {
        Codec::Gzip => BodyEncoding::Http(Encoding::Gzip),
        Codec::Lz4 => BodyEncoding::Lz4,
        Codec::SnappyBlock => BodyEncoding::SnappyBlock,
        Codec::SnappyChunks => return decode_snappy_chunks(compressed, max_bytes, reservation),
        Codec::Zstd => return decode_zstd(compressed, max_bytes, reservation),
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

fn count_records(mut records: &[u8]) -> usize {
    let mut count = 0;
    while let Some(rest) = skip_record(records) {
        records = rest;
        count += 1;
    }
    count
}

/// Returns what follows the first record (<https://kafka.apache.org/documentation/#messageformat>).
fn skip_record(records: &[u8]) -> Option<&[u8]> {
    // Before Kafka 0.11, a record started with an offset of 8 bytes and a length. No current record is empty.
    if *records.first()? == 0 {
        let (length, rest) = records.get(8..)?.split_first_chunk()?;
        return rest.get(u32::from_be_bytes(*length) as usize..);
    }

    // The length is a varint in zigzag encoding.
    let width = records.iter().take(5).position(|byte| byte & 0x80 == 0)? + 1;
    let zigzag = records[..width].iter().rev().fold(0, |value, byte| value << 7 | usize::from(byte & 0x7f));
    records.get(width + zigzag / 2..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_counted_in_both_formats() {
        let current = [&[0x80, 0x01][..], &[7; 64]].concat();
        let legacy = [&[0; 8][..], &[0, 0, 0, 20], &[7; 20]].concat();

        assert_eq!(count_records(&current.repeat(3)), 3);
        assert_eq!(count_records(&legacy.repeat(3)), 3);
        assert_eq!(count_records(&current[..65]), 0);
    }

    #[test]
    fn zstd_window_may_exceed_the_limit_of_http() {
        let mut compressed = Vec::new();
        let mut encoder = zstd::Encoder::new(&mut compressed, 1).unwrap();
        encoder.window_log(27).unwrap();
        io::Write::write_all(&mut encoder, b"tea").unwrap();
        encoder.finish().unwrap();

        assert_eq!(decompress(Codec::Zstd, &compressed).unwrap().records, b"tea");
    }
}
