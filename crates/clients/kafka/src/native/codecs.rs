//! Replaces librdkafka's LZ4 and Snappy functions, so that they return an [`Envelope`] for messages in the
//! formats before Kafka 0.11 (docs/development/adr/0062-kafka-decompression.md).
//!
//! This module defines everything that the library uses of its objects `rdkafka_lz4` and `snappy`, which
//! includes compression. The signatures are those of the headers with the same names, and the library passes
//! valid pointers.

use std::ffi::{c_char, c_int, c_void};
use std::ptr;

use net::BodyEncoding;
use rdkafka_sys::types::RDKafkaRespErr as Status;
use twox_hash::XxHash32;

use super::envelope::{Envelope, export};
use super::slice;
use crate::consumer::{JAVA_SNAPPY_HEADER_BYTES, LZ4, SNAPPY};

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

/// Makes the linker load this module before it reaches the library, which has the same symbols.
#[used]
static LINK_FIRST: extern "C" fn(Opaque) = rd_kafka_snappy_free_env;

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

        let Some(envelope) = Envelope::new(LZ4, input, input_len) else {
            return Status::RD_KAFKA_RESP_ERR__BAD_COMPRESSION;
        };
        output_len.write(envelope.len());
        output.write(envelope.export());
    }
    Status::RD_KAFKA_RESP_ERR_NO_ERROR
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
    let mut records = Vec::new();
    let mut part = ptr::null();

    // SAFETY: the library's guarantee. Each part is valid until the library's call returns.
    unsafe {
        while let len @ 1.. = rd_slice_reader(reader, &raw mut part) {
            records.extend_from_slice(slice(part, len));
        }
    }

    let mut compressed = Vec::new();
    if BodyEncoding::Lz4.compress(&records, Some(level), &mut compressed).is_err() {
        return Status::RD_KAFKA_RESP_ERR__BAD_COMPRESSION;
    }

    // SAFETY: the library's guarantee.
    unsafe {
        output_len.write(compressed.len());
        output.write(export(&[&compressed]));
    }
    Status::RD_KAFKA_RESP_ERR_NO_ERROR
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_java_uncompress(
    chunks: *const u8,
    chunks_len: usize,
    output_len: *mut usize,
    message: *mut c_char,
    message_capacity: usize,
) -> *mut u8 {
    // SAFETY: the library has skipped the header, which is in the same buffer. It reads the message after a
    // failure, so that must be terminated.
    unsafe {
        message.write_bytes(0, message_capacity.min(1));

        let input = chunks.sub(JAVA_SNAPPY_HEADER_BYTES);
        let Some(envelope) = Envelope::new(SNAPPY, input, JAVA_SNAPPY_HEADER_BYTES + chunks_len) else {
            return ptr::null_mut();
        };
        output_len.write(envelope.len());
        envelope.export()
    }
}

/// The library allocates this length and then calls [`rd_kafka_snappy_uncompress`].
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_uncompressed_length(
    input: *const u8,
    input_len: usize,
    output_len: *mut usize,
) -> bool {
    // SAFETY: the library's guarantee.
    unsafe {
        let Some(envelope) = Envelope::new(SNAPPY, input, input_len) else { return false };
        output_len.write(envelope.len());
    }
    true
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rd_kafka_snappy_uncompress(
    input: *const u8,
    input_len: usize,
    output: *mut u8,
) -> c_int {
    // SAFETY: the library has allocated the length of the envelope for the same input.
    unsafe {
        let Some(envelope) = Envelope::new(SNAPPY, input, input_len) else { return SNAPPY_FAILURE };
        envelope.write(output);
    }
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
