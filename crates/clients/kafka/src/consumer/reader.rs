//! Reads the library's queue in small chunks, however many records a batch has.

use std::time::Duration;

use super::Record;
use crate::error::Error;
use crate::native::{FetchQueue, Queued};
use crate::topics::TopicPartition;

/// The records that are forwarded between two checks of the capacity.
const CHUNK_BYTES: usize = 1 << 20;

/// A result of fetching one partition.
pub(super) enum Fetched {
    /// Records in offset order. There is at least one.
    Records(Vec<Record>),
    /// The consumer has reached the end of the partition, which is at this offset.
    End(i64),
    /// The record at this offset is too large, or its batch cannot be decompressed.
    Unreadable(i64),
    Failed(Error),
}

impl Fetched {
    /// Returns the offset at which a successful fetch has started.
    pub(super) fn first_offset(&self) -> Option<i64> {
        match self {
            Self::Records(records) => records.first().map(|record| record.offset),
            Self::End(offset) => Some(*offset),
            Self::Unreadable(_) | Self::Failed(_) => None,
        }
    }
}

/// The results of one read.
#[derive(Default)]
pub(super) struct Chunk {
    pub(super) results: Vec<(TopicPartition, Fetched)>,
    /// The memory that the read has freed in the library's queue.
    pub(super) dequeued_bytes: usize,
}

impl Chunk {
    /// Waits up to `timeout` for a first result, and returns what is available, up to about [`CHUNK_BYTES`].
    pub(super) fn read(queue: &mut FetchQueue, mut timeout: Duration) -> Self {
        let mut chunk = Self::default();

        while chunk.dequeued_bytes < CHUNK_BYTES
            && let Some((id, queued)) = queue.pop(std::mem::take(&mut timeout))
        {
            chunk.dequeued_bytes += queued.size();

            match queued {
                Queued::Record(record) => chunk.push_record(id, record),
                Queued::End(offset) => chunk.results.push((id, Fetched::End(offset))),
                Queued::Unreadable(offset) => chunk.results.push((id, Fetched::Unreadable(offset))),
                Queued::Failed(error) => chunk.results.push((id, Fetched::Failed(error))),
            }
        }
        chunk
    }

    fn push_record(&mut self, id: TopicPartition, record: Record) {
        match self.results.last_mut() {
            Some((last, Fetched::Records(records))) if *last == id => records.push(record),
            _ => self.results.push((id, Fetched::Records(vec![record]))),
        }
    }
}
