//! Decodes a record batch, one record at a time (<https://kafka.apache.org/documentation/#recordbatch>).

use std::ops::Range;

use bytes::Bytes;
use memory::Reservation;
use net::DecompressError;
use prost::encoding::decode_varint;

use super::Record;
use super::decompression::{GZIP, UNCOMPRESSED, decompress};
use super::legacy::Wrapper;

/// The positions of the header's fields.
const BASE_OFFSET: usize = 0;
const LENGTH: usize = 8;
const CHECKSUM: usize = 17;
const LAST_OFFSET_DELTA: usize = 23;
const BASE_TIMESTAMP: usize = 27;
const MAX_TIMESTAMP: usize = 35;
const RECORD_COUNT: usize = 57;

/// The position of the lower byte of the attributes, and its bits.
const ATTRIBUTES: usize = 22;
pub(super) const CODEC_MASK: u8 = 0x07;
const HAS_APPEND_TIME: u8 = 0x08;
const IS_CONTROL: u8 = 0x20;

/// The library's limit for the headers of a record. An empty one takes 2 bytes in a batch, and 56 in memory.
const MAX_HEADERS: i64 = 100_000;

/// The header of a batch.
#[derive(Clone, Copy)]
pub(crate) struct Header(pub(crate) [u8; Self::BYTES]);

impl Header {
    pub(crate) const BYTES: usize = 61;
    /// The position of the first byte that the checksum covers.
    pub(crate) const CHECKED_FROM: usize = CHECKSUM + 4;

    /// Returns the size of the batch, including this header.
    pub(crate) fn batch_len(&self) -> usize {
        LENGTH + size_of::<u32>() + u32::from_be_bytes(self.field(LENGTH)) as usize
    }

    pub(crate) fn checksum(&self) -> u32 {
        u32::from_be_bytes(self.field(CHECKSUM))
    }

    pub(crate) fn last_offset_delta(&self) -> i32 {
        i32::from_be_bytes(self.field(LAST_OFFSET_DELTA))
    }

    /// Returns whether the library could need more than twice the batch's size to parse it.
    pub(crate) fn needs_envelope(&self, records_len: usize) -> bool {
        // The library hides transaction markers, and compaction can leave a batch without records.
        if self.0[ATTRIBUTES] & IS_CONTROL != 0 || records_len == 0 {
            return false;
        }

        let further_records = u32::from_be_bytes(self.field(RECORD_COUNT)).saturating_sub(1) as usize;
        self.codec() != UNCOMPRESSED || further_records > records_len / Record::OVERHEAD
    }

    pub(crate) fn marked_as_gzip(mut self) -> Self {
        self.0[ATTRIBUTES] = self.0[ATTRIBUTES] & !CODEC_MASK | GZIP;
        self
    }

    fn codec(&self) -> u8 {
        self.0[ATTRIBUTES] & CODEC_MASK
    }

    fn offsets(&self) -> Range<i64> {
        let base = i64::from_be_bytes(self.field(BASE_OFFSET));
        base..base.saturating_add(i64::from(self.last_offset_delta()) + 1)
    }

    fn timestamp(&self, delta: i64) -> i64 {
        if self.0[ATTRIBUTES] & HAS_APPEND_TIME != 0 {
            return i64::from_be_bytes(self.field(MAX_TIMESTAMP));
        }
        i64::from_be_bytes(self.field(BASE_TIMESTAMP)).saturating_add(delta)
    }

    fn field<const N: usize>(&self, position: usize) -> [u8; N] {
        std::array::from_fn(|index| self.0[position + index])
    }
}

/// Why the next record of a batch is not available.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BatchError {
    /// The memory budget is exhausted. A later attempt may succeed.
    OutOfMemory,
    /// The rest of the batch is corrupt, or can never fit in the memory limit. It has these offsets.
    Unreadable(Range<i64>),
    /// The same for legacy messages, of which only the last offset is known.
    UnreadableThrough(i64),
}

/// The format of a batch, with what its records have in common.
enum Format {
    Current(Header),
    Legacy(Wrapper),
}

impl Format {
    fn codec(&self) -> u8 {
        match self {
            Self::Current(header) => header.codec(),
            Self::Legacy(wrapper) => wrapper.codec,
        }
    }

    fn decode_record(&self, input: &mut &[u8]) -> Option<Record> {
        match self {
            Self::Current(header) => decode_record(header, input),
            Self::Legacy(wrapper) => wrapper.decode_record(input),
        }
    }
}

/// A fetched batch, and the position in it.
pub(crate) struct Batch {
    format: Format,
    /// The records as they were fetched, until [`Self::next_record`] decompresses them.
    records: Vec<u8>,
    /// Set once the records are decompressed.
    reservation: Option<Reservation>,
    /// The number of bytes of `records` that are decoded.
    decoded_bytes: usize,
    /// The offsets that are still to be returned.
    remaining: Range<i64>,
}

impl Batch {
    /// Copies an encoded batch. Returns `None` if its header is truncated.
    pub(crate) fn new(encoded: &[u8]) -> Option<Self> {
        let (header, records) = encoded.split_first_chunk()?;
        let header = Header(*header);

        Some(Self {
            format: Format::Current(header),
            records: records.to_vec(),
            reservation: None,
            decoded_bytes: 0,
            remaining: header.offsets(),
        })
    }

    /// Copies compressed messages in a format from before Kafka 0.11.
    pub(crate) fn legacy(wrapper: Wrapper, compressed: &[u8]) -> Self {
        Self {
            remaining: 0..wrapper.last_offset.saturating_add(1),
            format: Format::Legacy(wrapper),
            records: compressed.to_vec(),
            reservation: None,
            decoded_bytes: 0,
        }
    }

    /// Returns the offset that follows the batch.
    pub(super) fn end_offset(&self) -> i64 {
        self.remaining.end
    }

    /// Returns the memory that the batch takes at present.
    pub(crate) fn size(&self) -> usize {
        self.records.len()
    }

    /// Leaves out the records before `offset`, if that is within the batch.
    pub(super) fn start_at(&mut self, offset: i64) {
        if self.remaining.contains(&offset) {
            self.remaining.start = offset;
        }
    }

    /// Returns the next record, or `None` at the end.
    pub(super) fn next_record(&mut self) -> Result<Option<Record>, BatchError> {
        if self.format.codec() != UNCOMPRESSED && self.reservation.is_none() {
            self.decompress()?;
        }

        while self.decoded_bytes < self.records.len() && !self.remaining.is_empty() {
            let mut input = &self.records[self.decoded_bytes..];
            let record = self.format.decode_record(&mut input).ok_or_else(|| self.unreadable())?;
            self.decoded_bytes = self.records.len() - input.len();

            if record.offset >= self.remaining.start {
                self.remaining.start = record.offset.saturating_add(1);
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    fn decompress(&mut self) -> Result<(), BatchError> {
        let mut reservation = memory::budget().empty_reservation();

        self.records = match decompress(self.format.codec(), &self.records, &mut reservation) {
            Ok(records) => records,
            Err(DecompressError::Memory(_)) => return Err(BatchError::OutOfMemory),
            Err(_) => return Err(self.unreadable()),
        };
        self.reservation = Some(reservation);

        if let Format::Legacy(wrapper) = &mut self.format {
            wrapper.find_base_offset(&self.records).ok_or_else(|| self.unreadable())?;
        }
        Ok(())
    }

    fn unreadable(&self) -> BatchError {
        match &self.format {
            Format::Current(_) => BatchError::Unreadable(self.remaining.clone()),
            Format::Legacy(wrapper) => BatchError::UnreadableThrough(wrapper.last_offset),
        }
    }
}

/// Copies the first record, so that it does not keep the whole batch in memory.
fn decode_record(header: &Header, input: &mut &[u8]) -> Option<Record> {
    let (_attributes, mut fields) = take_bytes(input)??.split_first()?;

    let timestamp = header.timestamp(take_number(&mut fields)?);
    let offset = header.offsets().start.checked_add(take_number(&mut fields)?)?;
    let key = take_bytes(&mut fields)?.map_or_else(Bytes::new, Bytes::copy_from_slice);
    let value = take_bytes(&mut fields)?.map_or_else(Bytes::new, Bytes::copy_from_slice);

    // As in the library, invalid headers cost only themselves.
    let headers = decode_headers(fields).unwrap_or_default();
    Some(Record { offset, timestamp, key, value, headers })
}

fn decode_headers(mut input: &[u8]) -> Option<Vec<(String, Option<Bytes>)>> {
    let count = take_number(&mut input).filter(|count| *count <= MAX_HEADERS)?;

    let mut headers = Vec::new();
    for _ in 0..count {
        let name = String::from_utf8_lossy(take_bytes(&mut input)??).into_owned();
        let value = take_bytes(&mut input)?.map(Bytes::copy_from_slice);
        headers.push((name, value));
    }
    Some(headers)
}

/// Reads a varint in zigzag encoding.
fn take_number(input: &mut &[u8]) -> Option<i64> {
    let zigzag = decode_varint(input).ok()?;
    Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
}

/// Reads a length and that many bytes. The inner `None` is a null value.
fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match usize::try_from(take_number(input)?) {
        Ok(len) => input.split_off(..len).map(Some),
        Err(_) => Some(None),
    }
}

#[cfg(test)]
mod tests {
    use testkit::kafka_mock::{encode_batch, encode_records};

    use super::*;

    fn three_records() -> Vec<u8> {
        encode_batch(10..13, 0, &encode_records([b"tea"; 3]))
    }

    /// Returns the offsets that are read, and the error that follows them.
    fn read(mut batch: Batch) -> (Vec<i64>, Option<BatchError>) {
        let mut offsets = Vec::new();
        loop {
            match batch.next_record() {
                Ok(Some(record)) => offsets.push(record.offset),
                result => return (offsets, result.err()),
            }
        }
    }

    #[test]
    fn start_applies_only_within_the_batch() {
        for (start, expected) in [(3, 10..13), (12, 12..13), (13, 10..13)] {
            let mut batch = Batch::new(&three_records()).unwrap();
            batch.start_at(start);

            assert_eq!(read(batch), (Vec::from_iter(expected), None));
        }
    }

    #[test]
    fn corrupt_record_costs_the_rest_of_its_batch() {
        let encoded = three_records();
        let batch = Batch::new(&encoded[..encoded.len() - 1]).unwrap();

        assert_eq!(read(batch), (vec![10, 11], Some(BatchError::Unreadable(12..13))));
    }

    #[test]
    fn append_time_replaces_the_time_of_the_record() {
        let mut encoded = three_records();
        encoded[MAX_TIMESTAMP..MAX_TIMESTAMP + 8].copy_from_slice(&7_i64.to_be_bytes());
        encoded[ATTRIBUTES] |= HAS_APPEND_TIME;

        assert_eq!(Batch::new(&encoded).unwrap().next_record().unwrap().unwrap().timestamp, 7);
    }

    #[test]
    fn no_changed_byte_causes_a_panic_or_disorder() {
        for position in 0..three_records().len() {
            for byte in 0..=u8::MAX {
                let mut encoded = three_records();
                encoded[position] = byte;

                let (offsets, _) = read(Batch::new(&encoded).unwrap());
                assert!(offsets.is_sorted_by(|first, second| first < second), "{position}: {byte}");
            }
        }
    }
}
