//! The records of one file of batches. Batches refer to chunks of labels by number, and a chunk that is still
//! in memory is not read again.
//!
//! A chunk is written before its first use, again before its second use, and then at intervals. One corrupt
//! copy therefore costs at most one batch, and a chunk that is used only once is written only once.

use std::sync::{Arc, Weak};

use delivery::{Codec, MalformedRecord, RecordHeader, Records};
use hashbrown::HashMap;
use model::Chunk;
use parking_lot::Mutex;

use super::{DecompressionBudget, RecordContent, chunk_number, put_batch, put_chunk, put_envelope, read};
use crate::batch::QueuedBatch;

/// After its second copy, a chunk is repeated once in this many uses. That bounds the loss when corruption
/// spans both copies, and adds a few percent to the size of the samples.
const REPEAT_INTERVAL: u32 = 128;

/// The codec state of one file.
#[derive(Default)]
pub struct ColumnCodec {
    /// The number of each chunk that was written and how often it was used, by [`Chunk::id`].
    numbers: HashMap<u64, (u32, u32)>,
    /// The same chunks by number, so that readers can reuse those that are still in memory.
    live: Arc<Mutex<Vec<Weak<Chunk>>>>,
    /// Chunks that were read, by number.
    chunks: HashMap<u32, Arc<Chunk>>,
}

impl ColumnCodec {
    fn write_chunk_ref(&mut self, chunk: &Arc<Chunk>, out: &mut Records) -> u32 {
        let next = self.numbers.len() as u32; // a file has fewer than 2³² chunks
        let (number, uses) = self.numbers.entry(chunk.id()).or_insert_with(|| {
            self.live.lock().push(Arc::downgrade(chunk));
            (next, 0)
        });
        if *uses == 1 || uses.is_multiple_of(REPEAT_INTERVAL) {
            out.put(|out| put_chunk(out, *number, chunk));
        }
        *uses += 1;
        *number
    }
}

impl Codec for ColumnCodec {
    type Payload = QueuedBatch;

    fn reader(&self) -> Self {
        Self { live: self.live.clone(), ..Self::default() }
    }

    fn write(&mut self, record: u64, QueuedBatch(batch, envelope): &QueuedBatch, out: &mut Records) {
        let numbers: Vec<u32> =
            batch.layout.chunks().iter().map(|chunk| self.write_chunk_ref(chunk, out)).collect();
        out.put(|out| {
            put_envelope(out, envelope);
            put_batch(out, record, batch, &numbers);
        });
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        if chunk_number(content).is_some_and(|number| self.chunks.contains_key(&number)) {
            return Ok(None); // a repeated copy
        }
        let live_chunk = |number: u32| self.live.lock().get(number as usize).and_then(Weak::upgrade);
        if let Some(number) = chunk_number(content)
            && let Some(chunk) = live_chunk(number)
        {
            self.chunks.insert(number, chunk);
            return Ok(None);
        }
        match read(content, &mut DecompressionBudget::for_disk())? {
            RecordContent::Chunk(number, chunk) => {
                self.chunks.insert(number, Arc::new(chunk));
                Ok(None)
            }
            RecordContent::Batch(encoded) => Ok(Some(RecordHeader {
                record: encoded.record,
                source: encoded.source,
                time: encoded.timestamp,
                rows: encoded.samples,
            })),
        }
    }

    fn decode(&self, content: &[u8]) -> Result<QueuedBatch, MalformedRecord> {
        let mut budget = DecompressionBudget::for_disk();
        let RecordContent::Batch(encoded) = read(content, &mut budget)? else { return Err(MalformedRecord) };
        let chunks = encoded.chunks().iter().map(|number| self.chunks.get(number).cloned());
        let batch = encoded.decompress(chunks.collect::<Option<_>>().ok_or(MalformedRecord)?, &mut budget)?;
        Ok(QueuedBatch(batch, encoded.envelope))
    }
}
