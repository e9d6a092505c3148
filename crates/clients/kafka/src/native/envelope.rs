//! Makes librdkafka queue a record batch as one message, an *envelope*, instead of decompressing it and
//! allocating for each record (docs/development/adr/0062-kafka-decompression.md).
//!
//! This module defines every global symbol of the library's objects `crc32c` and `rdgz`, so a linker does not
//! use those objects. The checksum function sees each fetched batch before it is parsed, and marks it as
//! gzip. The library then calls the gzip function, which returns the envelope.

use std::cell::Cell;
use std::ffi::c_int;
use std::hash::{BuildHasher as _, RandomState};
use std::io::Read as _;
use std::ptr;
use std::sync::LazyLock;

use prost::encoding::encode_varint;
use rdkafka_sys::bindings as sys;

use super::slice;
use crate::consumer::{Header, max_batch_bytes};

/// The key of every envelope. It is random, so that a producer cannot imitate one.
pub(super) static KEY: LazyLock<[u8; 8]> = LazyLock::new(|| RandomState::new().hash_one(0).to_be_bytes());

/// Makes the linker load this module before it reaches the library, which has the same symbols.
#[used]
static LINK_FIRST: unsafe extern "C" fn(u32, *mut u8, usize) -> u32 = rd_crc32c;

thread_local! {
    /// Whether the last checksum was 0, so that the next call may continue it although it starts at 0.
    static MAY_CONTINUE: Cell<bool> = const { Cell::new(false) };

    /// The original header of the batch that was last marked as gzip, and the address of its records.
    static MARKED: Cell<Option<(Header, usize)>> = const { Cell::new(None) };
}

/// Continues a checksum. For a fetched batch, returns the stored checksum without verifying it, which is also
/// the library's default.
///
/// # Safety
/// `bytes` must have `len` bytes. The library checksums only record batches. It passes a fetched one in a
/// single call, and at least the header of one that it produces in the first call.
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_crc32c(crc: u32, bytes: *mut u8, len: usize) -> u32 {
    let starts_batch = crc == 0 && !MAY_CONTINUE.get() && Header::CHECKED_FROM + len >= Header::BYTES;

    if starts_batch {
        // SAFETY: the whole header is in one buffer, which the calling thread owns.
        let stored = unsafe { &mut *bytes.sub(Header::CHECKED_FROM).cast::<[u8; Header::BYTES]>() };
        let header = Header(*stored);

        // The checksum of a batch that is being produced is still 0.
        if header.checksum() != 0 {
            let records_len = Header::CHECKED_FROM + len - Header::BYTES;
            if header.needs_envelope(records_len) {
                MARKED.set(Some((header, stored.as_ptr_range().end.addr())));
                *stored = header.marked_as_gzip().0;
            }
            return header.checksum();
        }
    }

    // SAFETY: the caller's guarantee.
    let result = crc32c::crc32c_append(crc, unsafe { slice(bytes, len) });
    MAY_CONTINUE.set(result == 0);
    result
}

#[unsafe(no_mangle)]
extern "C" fn rd_crc32c_global_init() {}

/// Only the library's own test suite calls this function.
#[unsafe(no_mangle)]
extern "C" fn unittest_rd_crc32c() -> c_int {
    0
}

/// Returns the records of a batch in a buffer that the library frees, or null after a failure.
///
/// # Safety
/// `input` must have `input_len` bytes, and `output_len` must be valid for a write.
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_gz_decompress(input: *const u8, input_len: c_int, output_len: *mut u64) -> *mut u8 {
    // SAFETY: the caller's guarantee.
    let records = unsafe { slice(input, usize::try_from(input_len).unwrap_or(0)) };
    let marked = MARKED.take().filter(|(_, address)| *address == input.addr());

    let (output, len) = if let Some((header, _)) = marked {
        let no_headers = [0];
        export(&[&envelope_prefix(&header, records.len()), &header.0, records, &no_headers])
    } else {
        inflate_legacy(records).map_or((ptr::null_mut(), 0), |messages| export(&[&messages]))
    };

    // SAFETY: the caller's guarantee.
    unsafe { output_len.write(len as u64) };
    output
}

/// Encodes a record up to its value, which is the batch. It has the batch's last offset, so that the library
/// keeps it if the consumer starts within the batch.
fn envelope_prefix(header: &Header, records_len: usize) -> Vec<u8> {
    let value_len = (Header::BYTES + records_len) as i64;

    // The attributes and the delta of the timestamp.
    let mut fields = vec![0, 0];
    put_zigzag(header.last_offset_delta().into(), &mut fields);
    put_zigzag(KEY.len() as i64, &mut fields);
    fields.extend_from_slice(&*KEY);
    put_zigzag(value_len, &mut fields);

    // The number of headers follows the value.
    let mut prefix = Vec::new();
    put_zigzag(fields.len() as i64 + value_len + 1, &mut prefix);
    prefix.extend(fields);
    prefix
}

fn put_zigzag(value: i64, output: &mut Vec<u8>) {
    encode_varint(((value << 1) ^ (value >> 63)).cast_unsigned(), output);
}

/// Decompresses messages in a format from before Kafka 0.11. They have no CRC-32C, and so get no envelope.
fn inflate_legacy(compressed: &[u8]) -> Option<Vec<u8>> {
    let max_bytes = max_batch_bytes();
    let mut decoder = flate2::bufread::MultiGzDecoder::new(compressed).take(max_bytes as u64 + 1);

    let mut messages = Vec::new();
    decoder.read_to_end(&mut messages).ok()?;
    (messages.len() <= max_bytes).then_some(messages)
}

/// Joins the parts in a buffer of the library's allocator, and returns its length too.
fn export(parts: &[&[u8]]) -> (*mut u8, usize) {
    let total: usize = parts.iter().map(|part| part.len()).sum();

    // SAFETY: the function does not use its client, and aborts instead of returning null. The new buffer is
    // large enough for all parts.
    unsafe {
        let buffer = sys::rd_kafka_mem_malloc(ptr::null_mut(), total.max(1)).cast::<u8>();

        let mut end = buffer;
        for part in parts {
            end.copy_from_nonoverlapping(part.as_ptr(), part.len());
            end = end.add(part.len());
        }
        (buffer, total)
    }
}
