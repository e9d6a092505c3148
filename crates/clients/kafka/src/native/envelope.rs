//! Makes librdkafka queue a record batch as one message, an *envelope*, instead of decompressing it and
//! allocating for each record (docs/development/adr/0062-kafka-decompression.md).
//!
//! This module defines every global symbol of the library's objects `crc32c` and `rdgz`, so a linker does not
//! use those objects. The checksum function sees each fetched batch before it is parsed, and marks it as
//! gzip. The library then calls the gzip function, which returns the envelope. The formats before Kafka 0.11
//! have another checksum, so their envelopes come from the function of each codec.

use std::cell::Cell;
use std::ffi::c_int;
use std::hash::{BuildHasher as _, RandomState};
use std::ptr;
use std::sync::LazyLock;

use bytes::{Buf as _, BufMut as _};
use prost::encoding::encode_varint;
use rdkafka_sys::bindings as sys;

use super::slice;
use crate::consumer::{GZIP, Header};

/// The key of an envelope whose value is a batch. It is random, so that a producer cannot imitate one.
pub(super) static KEY: LazyLock<[u8; 8]> = LazyLock::new(random_key);
/// The key of an envelope whose value is the ID of a codec, followed by compressed legacy messages.
pub(super) static LEGACY_KEY: LazyLock<[u8; 8]> = LazyLock::new(random_key);

/// The size of a message in the first format up to its value, if it has no key.
const V0_HEADER_BYTES: usize = 26;

/// Makes the linker load this module before it reaches the library, which has the same symbols.
#[used]
static LINK_FIRST: unsafe extern "C" fn(u32, *mut u8, usize) -> u32 = rd_crc32c;

thread_local! {
    /// Whether the last checksum was 0, so that the next call may continue it although it starts at 0.
    static MAY_CONTINUE: Cell<bool> = const { Cell::new(false) };

    /// The last batch that needs an envelope, until it has one.
    static MARKED: Cell<Option<MarkedBatch>> = const { Cell::new(None) };
}

/// A batch that the library is about to decompress.
#[derive(Clone, Copy)]
struct MarkedBatch {
    /// The original header.
    header: Header,
    /// The location of the records, which identifies the batch.
    records: (*const u8, usize),
}

fn random_key() -> [u8; 8] {
    RandomState::new().hash_one(0).to_be_bytes()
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
    let mut is_whole_batch = false;

    if starts_batch {
        // SAFETY: the whole header is in one buffer, which the calling thread owns.
        let stored = unsafe { &mut *bytes.sub(Header::CHECKED_FROM).cast::<[u8; Header::BYTES]>() };
        let header = Header(*stored);

        let records_len = Header::CHECKED_FROM + len - Header::BYTES;
        is_whole_batch = header.batch_len() == Header::BYTES + records_len;

        let needs_envelope = header.needs_envelope(records_len);
        let records = (stored.as_ptr_range().end, records_len);
        MARKED.set(needs_envelope.then_some(MarkedBatch { header, records }));

        // The checksum of a batch that is being produced is still 0, and that batch must not be changed.
        if header.checksum() != 0 {
            if needs_envelope {
                *stored = header.marked_as_gzip().0;
            }
            return header.checksum();
        }
    }

    // SAFETY: the caller's guarantee.
    let result = crc32c::crc32c_append(crc, unsafe { slice(bytes, len) });
    MAY_CONTINUE.set(result == 0 && !is_whole_batch);
    result
}

#[unsafe(no_mangle)]
extern "C" fn rd_crc32c_global_init() {}

/// Only the library's own test suite calls this function.
#[unsafe(no_mangle)]
extern "C" fn unittest_rd_crc32c() -> c_int {
    0
}

/// Returns an envelope in a buffer that the library frees, or null after a failure.
///
/// # Safety
/// As for [`Envelope::new`]. `output_len` must be valid for a write.
#[unsafe(no_mangle)]
unsafe extern "C" fn rd_gz_decompress(input: *const u8, input_len: c_int, output_len: *mut u64) -> *mut u8 {
    // SAFETY: the caller's guarantee.
    unsafe {
        let Some(envelope) = Envelope::new(GZIP, input, usize::try_from(input_len).unwrap_or(0)) else {
            return ptr::null_mut();
        };
        output_len.write(envelope.len() as u64);
        envelope.export()
    }
}

/// What the library gets instead of decompressed data: one record that contains the compressed data.
pub(super) struct Envelope<'a> {
    prefix: Vec<u8>,
    content: &'a [u8],
    suffix: &'static [u8],
}

impl Envelope<'_> {
    /// Returns `None` for empty input, which is invalid in every codec.
    ///
    /// # Safety
    /// `input` must be the `len` bytes that the library wants to decompress, within their response.
    pub(super) unsafe fn new(codec: u8, input: *const u8, len: usize) -> Option<Self> {
        // SAFETY: the caller's guarantee.
        let content = unsafe { slice(input, len) };
        if content.is_empty() {
            return None;
        }

        if let Some(MarkedBatch { header, .. }) = MARKED.get().filter(|batch| batch.records == (input, len)) {
            let mut prefix = envelope_prefix(&header, len);
            prefix.extend_from_slice(&header.0);

            // The record has no headers.
            return Some(Self { prefix, content, suffix: &[0] });
        }

        // SAFETY: no format has a shorter header.
        let header = unsafe { slice(input.sub(V0_HEADER_BYTES), V0_HEADER_BYTES) };
        let prefix = legacy_prefix(legacy_offset(header, len), codec, content);
        Some(Self { prefix, content, suffix: &[] })
    }

    pub(super) fn len(&self) -> usize {
        self.prefix.len() + self.content.len() + self.suffix.len()
    }

    /// Returns a copy that the library frees.
    pub(super) fn export(self) -> *mut u8 {
        MARKED.set(None);
        export(&[&self.prefix, self.content, self.suffix])
    }

    /// # Safety
    /// `output` must have space for [`Self::len`] bytes.
    pub(super) unsafe fn write(self, output: *mut u8) {
        MARKED.set(None);

        // SAFETY: the caller's guarantee.
        unsafe { join(&[&self.prefix, self.content, self.suffix], output) };
    }
}

/// Returns the inner offset that gives an envelope the offset of its outer message.
///
/// In the first format, inner offsets are absolute, and brokers write the outer message without a key. In the
/// second one, the header has another layout, and the library converts a relative offset.
fn legacy_offset(mut header: &[u8], value_len: usize) -> i64 {
    let offset = header.get_i64();
    let size = header.get_u32() as usize;

    let is_first_format = size == header.len() + value_len;
    if is_first_format { offset } else { 0 }
}

/// Encodes a message of Kafka 0.10 up to `content`, which ends its value.
fn legacy_prefix(offset: i64, codec: u8, content: &[u8]) -> Vec<u8> {
    // The version and the attributes. The library replaces the timestamp if the broker has set the outer one.
    let mut fields = vec![1, 0];
    fields.put_i64(-1);
    fields.put_u32(LEGACY_KEY.len() as u32);
    fields.put_slice(&*LEGACY_KEY);
    fields.put_u32(1 + content.len() as u32);
    fields.put_u8(codec);

    let mut checksum = flate2::Crc::new();
    checksum.update(&fields);
    checksum.update(content);

    let mut prefix = offset.to_be_bytes().to_vec();
    prefix.put_u32((size_of::<u32>() + fields.len() + content.len()) as u32);
    prefix.put_u32(checksum.sum());
    prefix.extend(fields);
    prefix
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

/// Joins the parts in a buffer of the library's allocator.
pub(super) fn export(parts: &[&[u8]]) -> *mut u8 {
    let total: usize = parts.iter().map(|part| part.len()).sum();

    // SAFETY: the function does not use its client, and aborts instead of returning null. The new buffer is
    // large enough for all parts.
    unsafe {
        let buffer = sys::rd_kafka_mem_malloc(ptr::null_mut(), total.max(1)).cast::<u8>();
        join(parts, buffer);
        buffer
    }
}

/// # Safety
/// `output` must have space for all parts.
unsafe fn join(parts: &[&[u8]], mut output: *mut u8) {
    for part in parts {
        // SAFETY: the caller's guarantee.
        unsafe {
            output.copy_from_nonoverlapping(part.as_ptr(), part.len());
            output = output.add(part.len());
        }
    }
}
