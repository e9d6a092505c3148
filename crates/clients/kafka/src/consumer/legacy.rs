//! Decodes compressed messages in the formats before Kafka 0.11
//! (<https://kafka.apache.org/documentation/#messageset>).

use bytes::{Buf as _, Bytes};

use super::Record;
use super::batch::CODEC_MASK;

/// The timestamp of a message in the first format, which has none.
const NO_TIMESTAMP: i64 = -1;

/// The properties of a message whose value is a compressed sequence of other messages.
pub(crate) struct Wrapper {
    pub(super) codec: u8,
    /// The offset of the last inner message.
    pub(super) last_offset: i64,
    /// The broker's time, which replaces the timestamps of the inner messages.
    append_time: Option<i64>,
    /// The amount to add to an inner offset. Those are relative since Kafka 0.10.
    base_offset: i64,
}

impl Wrapper {
    pub(crate) fn new(codec: u8, last_offset: i64, append_time: Option<i64>) -> Self {
        Self { codec, last_offset, append_time, base_offset: 0 }
    }

    /// Prepares to decode the decompressed messages. Returns `None` if they are truncated.
    pub(super) fn find_base_offset(&mut self, mut messages: &[u8]) -> Option<()> {
        let mut last_inner_offset = 0;
        while !messages.is_empty() {
            last_inner_offset = messages.try_get_i64().ok()?;
            take_bytes(&mut messages)?;
        }

        self.base_offset = self.last_offset.checked_sub(last_inner_offset)?;
        Some(())
    }

    /// Copies the first message, so that it does not keep the whole batch in memory.
    pub(super) fn decode_record(&self, input: &mut &[u8]) -> Option<Record> {
        let offset = self.base_offset.checked_add(input.try_get_i64().ok()?)?;
        let mut fields = take_bytes(input)?;

        let _checksum = fields.try_get_u32().ok()?;
        let version = fields.try_get_u8().ok()?;
        let attributes = fields.try_get_u8().ok()?;

        // Brokers reject nested compression.
        if attributes & CODEC_MASK != 0 {
            return None;
        }

        let own_time = if version == 0 { NO_TIMESTAMP } else { fields.try_get_i64().ok()? };
        let timestamp = self.append_time.unwrap_or(own_time);
        let key = Bytes::copy_from_slice(take_bytes(&mut fields)?);
        let value = Bytes::copy_from_slice(take_bytes(&mut fields)?);
        Some(Record { offset, timestamp, key, value, headers: Vec::new() })
    }
}

/// Reads a length and that many bytes. A null value is empty.
fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = input.try_get_i32().ok()?;
    input.split_off(..usize::try_from(len).unwrap_or(0))
}
