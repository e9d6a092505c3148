//! The primitive types of the Kafka protocol (<https://kafka.apache.org/protocol>).

use std::ops::Range;

use bytes::{Buf as _, BufMut as _, Bytes};

/// Reads the fields of a request. Panics if it is truncated.
pub(super) trait ReadFields {
    /// A null string is empty.
    fn get_string(&mut self) -> String;

    fn get_sized_bytes(&mut self) -> Bytes;

    /// Returns `None` for a null array.
    fn get_array<T>(&mut self, element: impl FnMut(&mut Self) -> T) -> Option<Vec<T>>;

    /// Reads an array of topics, each with an array of partitions.
    fn get_topics<T>(&mut self, mut partition: impl FnMut(&mut Self) -> T) -> Option<Vec<(String, Vec<T>)>> {
        self.get_array(|topic| (topic.get_string(), topic.get_array(&mut partition).unwrap_or_default()))
    }
}

impl ReadFields for Bytes {
    fn get_string(&mut self) -> String {
        let length = self.get_i16().max(0) as usize;
        String::from_utf8_lossy(&self.split_to(length)).into_owned()
    }

    fn get_sized_bytes(&mut self) -> Bytes {
        let length = self.get_i32().max(0) as usize;
        self.split_to(length)
    }

    fn get_array<T>(&mut self, mut element: impl FnMut(&mut Self) -> T) -> Option<Vec<T>> {
        let count = usize::try_from(self.get_i32()).ok()?;
        Some((0..count).map(|_| element(self)).collect())
    }
}

/// Writes the fields of a response.
pub(super) trait WriteFields {
    fn put_string(&mut self, text: &str);

    fn put_sized_bytes(&mut self, bytes: &[u8]);

    fn put_array<T>(&mut self, elements: &[T], element: impl FnMut(&mut Self, &T));

    /// Writes an array of topics, each with an array of partitions.
    fn put_topics<T>(&mut self, topics: &[(String, Vec<T>)], mut partition: impl FnMut(&mut Self, &str, &T)) {
        self.put_array(topics, |out, (topic, partitions)| {
            out.put_string(topic);
            out.put_array(partitions, |out, fields| partition(out, topic, fields));
        });
    }
}

impl WriteFields for Vec<u8> {
    fn put_string(&mut self, text: &str) {
        self.put_i16(text.len() as i16);
        self.put_slice(text.as_bytes());
    }

    fn put_sized_bytes(&mut self, bytes: &[u8]) {
        self.put_i32(bytes.len() as i32);
        self.put_slice(bytes);
    }

    fn put_array<T>(&mut self, elements: &[T], mut element: impl FnMut(&mut Self, &T)) {
        self.put_i32(elements.len() as i32);
        elements.iter().for_each(|fields| element(self, fields));
    }
}

/// Writes a varint in zigzag encoding.
fn put_number(out: &mut Vec<u8>, number: usize) {
    prost::encoding::encode_varint(2 * number as u64, out);
}

/// Encodes the records of a batch, without keys or headers.
#[must_use]
pub fn encode_records(values: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut records = Vec::new();

    for (offset_delta, value) in values.into_iter().enumerate() {
        let mut body = vec![0, 0]; // The attributes and the delta of the timestamp
        put_number(&mut body, offset_delta);
        body.put_u8(1); // Null key
        put_number(&mut body, value.as_ref().len());
        body.put_slice(value.as_ref());
        body.put_u8(0); // Number of headers

        put_number(&mut records, body.len());
        records.extend(body);
    }
    records
}

/// Encodes a record batch. `codec` is the ID of the compression of `records`.
#[must_use]
pub fn encode_batch(offsets: Range<i64>, codec: i16, records: &[u8]) -> Vec<u8> {
    let timestamp = jiff::Timestamp::now().as_millisecond();
    let count = (offsets.end - offsets.start) as i32;

    let mut body = Vec::new();
    body.put_i32(-1); // Leader epoch
    body.put_i8(2); // Format
    body.put_u32(1); // The checksum, which the collector does not verify unless it is 0
    body.put_i16(codec);
    body.put_i32(count - 1); // Delta of the last offset
    body.put_i64(timestamp);
    body.put_i64(timestamp);
    body.put_bytes(0xff, 14); // No producer ID, epoch or sequence
    body.put_i32(count);
    body.put_slice(records);

    let mut batch = offsets.start.to_be_bytes().to_vec();
    batch.put_sized_bytes(&body);
    batch
}
