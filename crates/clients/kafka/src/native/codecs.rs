//! Replaces librdkafka's compression functions, which do not limit their memory
//! (docs/development/adr/0062-kafka-decompression.md).
//!
//! A linker takes an object from a static library only for a symbol that is still undefined. This module
//! defines everything that the library uses of its objects `rdgz`, `rdkafka_lz4`, `rdkafka_zstd` and
//! `snappy`. The signatures are those of the headers with the same names, and the library passes valid
//! pointers.

use std::cell::Cell;
use std::ffi::{c_char, c_int, c_void};
use std::ptr;

use net::{BodyEncoding, Encoding};
use rdkafka_sys::bindings as sys;
use rdkafka_sys::types::RDKafkaRespErr as Status;
use twox_hash::XxHash32;

use super::slice;
use crate::decompression::{Batch, Codec, Refusal, decompress};

/// The content of a deferred batch. At these bytes, the library stops parsing the partition without an error
/// event, and does not advance its offset.
///
/// In the current format, they are a record of 8,191 bytes whose key of 63 bytes is truncated. In the formats
/// before Kafka 0.11, they are a message of 5 bytes with a negative offset and the unknown version 127.
const STOP_PARSING: &[u8] = &[0xfe, 0x7f, 0, 0, 0, 0x7e, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0x7f];
/// `-EIO`, the result of a failed Snappy function.
const SNAPPY_FAILURE: c_int = -5;

/// A pointer to one of the library's private types.
type Opaque = *mut c_void;

/// `struct iovec`.
#[repr(C)]
struct IoVector {
    base: *mut u8,
    len: usize,
}

unsafe extern "C" {
    /// Returns the length of the next contiguous part of a buffer, or 0 at its end.
    fn rd_slice_reader(reader: Opaque, part: *mut *const u8) -> usize;
}

thread_local! {
    /// The result for the Snappy block whose length the library has just queried.
    static SNAPPY_BLOCK: Cell<Option<Result<Batch, Refusal>>> = const { Cell::new(None) };
}

/// Returns what the library must parse, or `None` if it must report an error.
fn content(result: &Result<Batch, Refusal>) -> Option<&[u8]> {
    match result {
        Ok(batch) => Some(&batch.records),
        Err(Refusal::Deferred) => Some(STOP_PARSING),
        Err(Refusal::Unreadable) => None,
    }
}

/// Returns a copy that the library frees, and stores its length. Returns null for `None`.
fn export(bytes: Option<&[u8]>, len: &mut usize) -> *mut u8 {
    let Some(bytes) = bytes else { return ptr::null_mut() };
    *len = bytes.len();

    // SAFETY: the function does not use its client, and aborts instead of returning null. The new buffer is
    // large enough.
    unsafe {
        let copy = sys::rd_kafka_mem_malloc(ptr::null_mut(), bytes.len().max(1)).cast::<u8>();
        copy.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
        copy
    }
}

/// Like [`export`], for the functions that return a status.
///
/// # Safety
/// `output` and `len` must be valid for writes.
unsafe fn export_with_status(bytes: Option<&[u8]>, output: *mut *mut u8, len: *mut usize) -> Status {
    let mut copied = 0;
    let copy = export(bytes, &mut copied);
    if copy.is_null() {
        return Status::RD_KAFKA_RESP_ERR__BAD_COMPRESSION;
    }

    // SAFETY: the caller's guarantee.
    unsafe {
        output.write(copy);
        len.write(copied);
    }
    Status::RD_KAFKA_RESP_ERR_NO_ERROR
}

/// Compresses the rest of a buffer.
///
/// # Safety
/// `reader` must be a valid `rd_slice_t`.
unsafe fn compress(encoding: BodyEncoding, level: c_int, reader: Opaque) -> Option<Vec<u8>> {
    let mut records = Vec::new();
    let mut part = ptr::null();

    // SAFETY: the caller's guarantee. Each part is valid until the library's call returns.
    unsafe {
        while let len @ 1.. = rd_slice_reader(reader, &raw mut part) {
            records.extend_from_slice(slice(part, len));
        }
    }

    let mut compressed = Vec::new();
    encoding.compress(&records, Some(level), &mut compressed).ok()?;
    Some(compressed)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_gz_decompress(input: *const u8, input_len: c_int, output_len: *mut u64) -> *mut u8 {
    // SAFETY: the library's guarantee.
    let compressed = unsafe { slice(input, usize::try_from(input_len).unwrap_or(0)) };

    let mut len = 0;
    let output = export(content(&decompress(Codec::Gzip, compressed)), &mut len);

    // SAFETY: the library's guarantee.
    unsafe { output_len.write(len as u64) };
    output
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_lz4_decompress(
    _broker: Opaque,
    has_valid_checksum: c_int,
    _offset: i64,
    input: *mut u8,
    input_len: usize,
    output: *mut *mut u8,
    output_len: *mut usize,
) -> Status {
    // SAFETY: the library's guarantee. It permits changing the input if the checksum is invalid.
    unsafe {
        if has_valid_checksum == 0 && !input.is_null() {
            repair_lz4_checksum(std::slice::from_raw_parts_mut(input, input_len));
        }
        export_with_status(content(&decompress(Codec::Lz4, slice(input, input_len))), output, output_len)
    }
}

/// Before Kafka 0.10, the checksum of a frame's header wrongly included the magic number (KIP-57).
fn repair_lz4_checksum(frame: &mut [u8]) {
    const MAGIC_BYTES: usize = 4;
    const HAS_CONTENT_SIZE: u8 = 0x08;

    let Some(header) = frame.get_mut(MAGIC_BYTES..) else { return };
    let has_content_size = header.first().is_some_and(|flags| flags & HAS_CONTENT_SIZE != 0);
    let descriptor_bytes = if has_content_size { 10 } else { 2 };

    if let Some((descriptor, [checksum, ..])) = header.split_at_mut_checked(descriptor_bytes) {
        *checksum = (XxHash32::oneshot(0, descriptor) >> 8) as u8;
    }
}

/// Brokers before Kafka 0.10, which need an invalid checksum, are not supported.
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_lz4_compress(
    _broker: Opaque,
    _needs_valid_checksum: c_int,
    level: c_int,
    reader: Opaque,
    output: *mut *mut u8,
    output_len: *mut usize,
) -> Status {
    // SAFETY: the library's guarantee.
    unsafe { export_with_status(compress(BodyEncoding::Lz4, level, reader).as_deref(), output, output_len) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_zstd_decompress(
    _broker: Opaque,
    input: *const u8,
    input_len: usize,
    output: *mut *mut u8,
    output_len: *mut usize,
) -> Status {
    // SAFETY: the library's guarantee.
    unsafe {
        export_with_status(content(&decompress(Codec::Zstd, slice(input, input_len))), output, output_len)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_zstd_compress(
    _broker: Opaque,
    level: c_int,
    reader: Opaque,
    output: *mut *mut u8,
    output_len: *mut usize,
) -> Status {
    let encoding = BodyEncoding::Http(Encoding::Zstd);

    // SAFETY: the library's guarantee.
    unsafe { export_with_status(compress(encoding, level, reader).as_deref(), output, output_len) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_java_uncompress(
    input: *const u8,
    input_len: usize,
    output_len: *mut usize,
    message: *mut c_char,
    message_capacity: usize,
) -> *mut u8 {
    let mut len = 0;

    // SAFETY: the library's guarantee. It reads the message after a failure, so that must be terminated.
    unsafe {
        message.write_bytes(0, message_capacity.min(1));
        let output = export(content(&decompress(Codec::SnappyChunks, slice(input, input_len))), &mut len);
        output_len.write(len);
        output
    }
}

/// The library allocates this length and then calls [`rd_kafka_snappy_uncompress`]. The length depends on
/// whether the batch is deferred, so the work is done here.
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_uncompressed_length(
    input: *const u8,
    input_len: usize,
    output_len: *mut usize,
) -> bool {
    // SAFETY: the library's guarantee.
    let result = decompress(Codec::SnappyBlock, unsafe { slice(input, input_len) });
    let Some(bytes) = content(&result) else { return false };

    // SAFETY: the library's guarantee.
    unsafe { output_len.write(bytes.len()) };
    SNAPPY_BLOCK.set(Some(result));
    true
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_uncompress(_input: *const u8, _len: usize, output: *mut u8) -> c_int {
    let result = SNAPPY_BLOCK.take();
    let Some(bytes) = result.as_ref().and_then(content) else { return SNAPPY_FAILURE };

    // SAFETY: the library has allocated the length that the previous call on this thread returned.
    unsafe { output.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
    0
}

/// Returns the bound of Snappy's reference implementation.
#[unsafe(no_mangle)]
extern "C" fn rd_kafka_snappy_max_compressed_length(len: usize) -> usize {
    32 + len + len / 6
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_compress_iov(
    _state: Opaque,
    parts: *const IoVector,
    part_count: usize,
    input_len: usize,
    output: *mut IoVector,
) -> c_int {
    let mut records = Vec::with_capacity(input_len);

    // SAFETY: the library's guarantee.
    let output = unsafe {
        for part in slice(parts, part_count) {
            records.extend_from_slice(slice(part.base, part.len));
        }
        &mut *output
    };

    let mut compressed = Vec::new();
    if BodyEncoding::SnappyBlock.compress(&records, None, &mut compressed).is_err()
        || compressed.len() > output.len
    {
        return SNAPPY_FAILURE;
    }

    // SAFETY: the output is large enough.
    unsafe { output.base.copy_from_nonoverlapping(compressed.as_ptr(), compressed.len()) };
    output.len = compressed.len();
    0
}

/// Compression has no state to initialize.
#[unsafe(no_mangle)]
extern "C" fn rd_kafka_snappy_init_env_sg(_state: Opaque, _is_scattered: bool) -> c_int {
    0
}

#[unsafe(no_mangle)]
extern "C" fn rd_kafka_snappy_free_env(_state: Opaque) {}
