//! A queue of fetched records that is separate from the consumer's events.
//!
//! The consumer can stop reading it and still take part in its group. Unlike rdkafka's messages, its errors
//! name their partition and offset, and a header name that is not UTF-8 does not cause a panic.

use std::ffi::CString;
use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::bindings as sys;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::types::RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR as NO_ERROR;

use super::{Queue, slice, text, timeout_ms};
use crate::client::NativeConsumer;
use crate::consumer::Record;
use crate::error::Error;
use crate::topics::TopicPartition;

/// An entry of the queue.
pub(crate) enum Queued {
    Record(Record),
    /// The consumer has reached the end of the partition, which is at this offset.
    End(i64),
    /// The record at this offset is too large, or its batch cannot be decompressed.
    Unreadable(i64),
    Failed(Error),
}

impl Queued {
    /// Estimates the memory that the entry takes.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Record(record) => record.size(),
            Self::End(_) | Self::Unreadable(_) | Self::Failed(_) => Record::OVERHEAD,
        }
    }
}

/// The queue of a consumer. The library stops fetching while it is full.
pub(crate) struct FetchQueue {
    queue: Queue,
    /// The partition of the last entry, which saves an allocation for most others.
    last_partition: TopicPartition,
    max_record_bytes: usize,
}

impl FetchQueue {
    pub(crate) fn new(consumer: Arc<NativeConsumer>, max_record_bytes: usize) -> Self {
        Self { queue: Queue::new(consumer), last_partition: TopicPartition::new("", 0), max_record_bytes }
    }

    /// Directs a partition's records to this queue. Must precede each assignment of the partition.
    pub(crate) fn attach(&self, id: &TopicPartition) -> Result<(), Error> {
        let topic = CString::new(&*id.topic).unwrap_or_default();

        // SAFETY: the client and this queue are alive. The handle is destroyed once, and the forwarding
        // outlives it.
        unsafe {
            let source =
                sys::rd_kafka_queue_get_partition(self.queue.client_pointer(), topic.as_ptr(), id.partition);
            if source.is_null() {
                return Err(Error::from(Code::UnknownPartition).context(id));
            }
            sys::rd_kafka_queue_forward(source, self.queue.pointer);
            sys::rd_kafka_queue_destroy(source);
        }
        Ok(())
    }

    /// Returns the oldest offset that a partition had in the last fetch response, or a negative number.
    pub(crate) fn log_start(&self, id: &TopicPartition) -> i64 {
        let topic = CString::new(&*id.topic).unwrap_or_default();
        let mut offsets = -1..-1;

        // SAFETY: the client is alive, and the function only writes the two numbers.
        unsafe {
            sys::rd_kafka_get_watermark_offsets(
                self.queue.client_pointer(),
                topic.as_ptr(),
                id.partition,
                &raw mut offsets.start,
                &raw mut offsets.end,
            );
        }
        offsets.start
    }

    /// Waits up to `timeout` for an entry. Returns its partition too.
    pub(crate) fn pop(&mut self, timeout: Duration) -> Option<(TopicPartition, Queued)> {
        // SAFETY: the queue is alive. The function returns null, or a message that the caller must destroy.
        let pointer = unsafe { sys::rd_kafka_consume_queue(self.queue.pointer, timeout_ms(timeout)) };
        let message = Message { pointer: NonNull::new(pointer)?, _queue: &self.queue };

        if !message.belongs_to(&self.last_partition) {
            self.last_partition = message.partition();
        }
        Some((self.last_partition.clone(), message.content(self.max_record_bytes)))
    }
}

/// A record or an event of a partition, which this value owns.
struct Message<'a> {
    pointer: NonNull<sys::rd_kafka_message_t>,
    _queue: &'a Queue,
}

impl Message<'_> {
    fn fields(&self) -> &sys::rd_kafka_message_t {
        // SAFETY: the message is valid until it is dropped, and the library does not change these fields.
        unsafe { self.pointer.as_ref() }
    }

    fn topic(&self) -> std::borrow::Cow<'_, str> {
        if self.fields().rkt.is_null() {
            return "".into();
        }

        // SAFETY: the message holds a reference to its topic, which owns the name.
        unsafe { text(sys::rd_kafka_topic_name(self.fields().rkt)) }
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition::new(&self.topic(), self.fields().partition)
    }

    fn belongs_to(&self, id: &TopicPartition) -> bool {
        self.fields().partition == id.partition && *self.topic() == *id.topic
    }

    /// Copies the content, so that it does not keep the whole fetch response in memory.
    fn content(&self, max_record_bytes: usize) -> Queued {
        let message = self.fields();
        match Code::from(message.err) {
            Code::NoError => {}
            Code::PartitionEOF => return Queued::End(message.offset),
            Code::BadCompression => return Queued::Unreadable(message.offset),
            code => return Queued::Failed(code.into()),
        }

        // SAFETY: the message owns its key and its value.
        let key = unsafe { slice(message.key.cast::<u8>(), message.key_len) };
        let value = unsafe { slice(message.payload.cast::<u8>(), message.len) };

        if key.len() + value.len() > max_record_bytes {
            return Queued::Unreadable(message.offset);
        }

        // SAFETY: the message is valid, and the timestamp's type is optional.
        let timestamp = unsafe { sys::rd_kafka_message_timestamp(self.pointer.as_ptr(), ptr::null_mut()) };

        Queued::Record(Record {
            offset: message.offset,
            timestamp,
            key: Bytes::copy_from_slice(key),
            value: Bytes::copy_from_slice(value),
            headers: self.headers(),
        })
    }

    fn headers(&self) -> Vec<(String, Option<Bytes>)> {
        let mut headers = Vec::new();
        let mut list = ptr::null_mut();
        let mut name = ptr::null();
        let mut value = ptr::null();
        let mut len = 0;

        // SAFETY: the message owns the list and its strings. The outputs are read only after a success.
        unsafe {
            if sys::rd_kafka_message_headers(self.pointer.as_ptr(), &raw mut list) != NO_ERROR {
                return headers;
            }
            while sys::rd_kafka_header_get_all(
                list,
                headers.len(),
                &raw mut name,
                &raw mut value,
                &raw mut len,
            ) == NO_ERROR
            {
                let content = (!value.is_null()).then(|| Bytes::copy_from_slice(slice(value.cast(), len)));
                headers.push((text(name).into_owned(), content));
            }
        }
        headers
    }
}

impl Drop for Message<'_> {
    fn drop(&mut self) {
        // SAFETY: this value owns the message, and nothing borrows from it any more.
        unsafe { sys::rd_kafka_message_destroy(self.pointer.as_ptr()) };
    }
}
