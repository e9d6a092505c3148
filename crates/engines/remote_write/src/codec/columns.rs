//! The records of one file of batches. Batches refer to chunks of labels by number, and a chunk that is still
//! in memory is not read again.
//!
//! A chunk is written before its first use, again before its second use, and then at intervals. One corrupt
//! copy therefore costs at most one batch, and a chunk that is used only once is written only once.

use std::sync::{Arc, Weak};

use delivery::{Codec, Head, Malformed, Records};
use hashbrown::HashMap;
use model::Chunk;
use parking_lot::Mutex;

use super::{Budget, Content, chunk_number, put_batch, put_chunk, read};
use crate::batch::Queued;

/// After its second copy, a chunk is repeated once in this many uses. That bounds the loss when corruption
/// spans both copies, and adds a few percent to the size of the samples.
const REPEAT_INTERVAL: u32 = 128;

/// The codec state of one file.
#[derive(Default)]
pub struct Columns {
    /// The number of each chunk that was written and how often it was used, by [`Chunk::id`].
    numbers: HashMap<u64, (u32, u32)>,
    /// The same chunks by number, so that readers can reuse those that are still in memory.
    live: Arc<Mutex<Vec<Weak<Chunk>>>>,
    /// Chunks that were read, by number.
    chunks: HashMap<u32, Arc<Chunk>>,
}

impl Columns {
    fn number(&mut self, chunk: &Arc<Chunk>, out: &mut Records) -> u32 {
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

impl Codec for Columns {
    type Payload = Queued;

    fn reader(&self) -> Self {
        Self { live: self.live.clone(), ..Self::default() }
    }

    fn write(&mut self, record: u64, Queued(batch): &Queued, out: &mut Records) {
        let numbers: Vec<u32> = batch.layout.chunks().iter().map(|chunk| self.number(chunk, out)).collect();
        out.put(|out| put_batch(out, record, batch, &numbers));
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<Head>, Malformed> {
        if chunk_number(content).is_some_and(|number| self.chunks.contains_key(&number)) {
            return Ok(None); // a repeated copy
        }
        let of_live = |number: u32| self.live.lock().get(number as usize).and_then(Weak::upgrade);
        if let Some((number, chunk)) =
            chunk_number(content).and_then(|number| Some((number, of_live(number)?)))
        {
            self.chunks.insert(number, chunk);
            return Ok(None);
        }
        match read(content, &mut Budget::of_disk())? {
            Content::Chunk(number, chunk) => {
                self.chunks.insert(number, Arc::new(chunk));
                Ok(None)
            }
            Content::Batch(packed) => Ok(Some(Head {
                record: packed.record,
                source: packed.source,
                time: packed.timestamp,
                rows: packed.samples,
            })),
        }
    }

    fn unpack(&self, content: &[u8]) -> Result<Queued, Malformed> {
        let mut budget = Budget::of_disk();
        let Content::Batch(packed) = read(content, &mut budget)? else { return Err(Malformed) };
        let chunks = packed.chunks().iter().map(|number| self.chunks.get(number).cloned());
        packed.unpack(chunks.collect::<Option<_>>().ok_or(Malformed)?, &mut budget).map(Queued)
    }
}
