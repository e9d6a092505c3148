//! Turns the library's queue into small chunks of records, however many records a batch has.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use super::Record;
use super::batch::{Batch, BatchError};
use super::decompression::max_batch_bytes;
use super::oversize_probe::ProbedRecords;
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
    /// The records with these offsets are corrupt or too large.
    Unreadable(Range<i64>),
    /// The batch that contains this offset is unreadable, and its other offsets are unknown.
    Blocked(i64),
    Failed(Error),
}

/// The results of one read.
#[derive(Default)]
pub(super) struct Chunk {
    pub(super) results: Vec<(TopicPartition, Fetched)>,
    /// The memory that the read has freed in the library's queue.
    pub(super) dequeued_bytes: usize,
    record_bytes: usize,
}

impl Chunk {
    fn push_record(&mut self, id: &TopicPartition, record: Record) {
        self.record_bytes += record.size();

        // The pipeline copies a record several times, so an uncompressed one has the same limit as others.
        if record.size() - Record::OVERHEAD > max_batch_bytes() {
            self.results.push((id.clone(), Fetched::Unreadable(record.offset..record.offset + 1)));
            return;
        }

        match self.results.last_mut() {
            Some((last, Fetched::Records(records))) if last == id => records.push(record),
            _ => self.results.push((id.clone(), Fetched::Records(vec![record]))),
        }
    }
}

/// Reads the fetched records of all assigned partitions. It decompresses one batch at a time.
pub(super) struct Reader {
    pub(super) queue: FetchQueue,
    /// The offset at which each partition starts, until its first result. That may be within a batch.
    starts: BTreeMap<TopicPartition, i64>,
    /// The batch that the last chunk has not finished.
    open: Option<(TopicPartition, Batch)>,
    /// The entries that a probe has fetched. They precede the library's queue.
    probed: VecDeque<(TopicPartition, Queued)>,
    /// Their size.
    probed_bytes: usize,
    is_waiting_for_memory: bool,
}

impl Reader {
    pub(super) fn new(queue: FetchQueue) -> Self {
        Self {
            queue,
            starts: BTreeMap::new(),
            open: None,
            probed: VecDeque::new(),
            probed_bytes: 0,
            is_waiting_for_memory: false,
        }
    }

    /// Discards the unread records of a partition. Must accompany each assignment, seek and revocation.
    /// `start` is the offset at which the library continues, if it is known.
    pub(super) fn reset(&mut self, id: &TopicPartition, start: Option<i64>) {
        self.open.take_if(|(open, _)| open == id);

        self.probed.retain(|(probed, _)| probed != id);
        self.probed_bytes = self.probed.iter().map(|(_, queued)| queued.size()).sum();

        match start {
            Some(offset) => self.starts.insert(id.clone(), offset),
            None => self.starts.remove(id),
        };
    }

    /// Adds the result of a probe. The library must already continue at its end.
    pub(super) fn add_probed(&mut self, id: &TopicPartition, records: ProbedRecords) {
        self.starts.insert(id.clone(), records.offsets.start);

        for queued in records.entries {
            self.probed_bytes += queued.size();
            self.probed.push_back((id.clone(), queued));
        }
    }

    /// Returns whether a probe of the partition would neither add to an earlier one nor repeat an open batch.
    pub(super) fn is_ready_for_probe(&self, id: &TopicPartition) -> bool {
        self.probed.is_empty() && self.open.as_ref().is_none_or(|(open, _)| open != id)
    }

    /// Returns the size of the unread records outside the library's queue.
    pub(super) fn held_bytes(&self) -> usize {
        self.probed_bytes + self.open.as_ref().map_or(0, |(_, batch)| batch.size())
    }

    /// Returns whether the last read ended at a batch that does not fit in the memory budget.
    pub(super) fn is_waiting_for_memory(&self) -> bool {
        self.is_waiting_for_memory
    }

    /// Waits up to `timeout` for a first result, and returns what is available, up to about [`CHUNK_BYTES`].
    pub(super) fn read(&mut self, mut timeout: Duration) -> Chunk {
        let mut chunk = Chunk::default();
        self.is_waiting_for_memory = false;

        while chunk.record_bytes.max(chunk.dequeued_bytes) < CHUNK_BYTES && !self.is_waiting_for_memory {
            let timeout = std::mem::take(&mut timeout);

            if self.open.is_some() {
                self.continue_batch(&mut chunk);
            } else if let Some((id, queued)) = self.probed.pop_front() {
                self.probed_bytes -= queued.size();
                self.accept(id, queued, &mut chunk);
            } else if let Some((id, queued, bytes)) = self.queue.pop(timeout) {
                chunk.dequeued_bytes += bytes;
                self.accept(id, queued, &mut chunk);
            } else {
                break;
            }
        }
        chunk
    }

    fn continue_batch(&mut self, chunk: &mut Chunk) {
        let Some((id, batch)) = &mut self.open else { return };

        match batch.next_record() {
            Ok(Some(record)) => chunk.push_record(id, record),
            Ok(None) => self.open = None,
            Err(BatchError::OutOfMemory) => self.is_waiting_for_memory = true,
            Err(BatchError::Unreadable(offsets)) => {
                chunk.results.push((id.clone(), Fetched::Unreadable(offsets)));
                self.open = None;
            }
            Err(BatchError::UnreadableThrough(offset)) => {
                chunk.results.push((id.clone(), Fetched::Blocked(offset)));
                self.open = None;
            }
        }
    }

    fn accept(&mut self, id: TopicPartition, queued: Queued, chunk: &mut Chunk) {
        // Later batches are read whole, because the library moves back by itself when a log is truncated.
        let start = if matches!(queued, Queued::Failed(_)) { None } else { self.starts.remove(&id) };

        match queued {
            Queued::Record(record) => chunk.push_record(&id, record),
            Queued::Batch(mut batch) => {
                // A broker also returns a whole batch if the start of the log is within it.
                batch.start_at(self.queue.log_start(&id));
                if let Some(start) = start {
                    batch.start_at(start);
                }
                self.open = Some((id, batch));
            }
            Queued::End(offset) => chunk.results.push((id, Fetched::End(offset))),
            Queued::Blocked(offset) => chunk.results.push((id, Fetched::Blocked(offset))),
            Queued::Failed(error) => chunk.results.push((id, Fetched::Failed(error))),
        }
    }
}
