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

use super::stored_chunks::StoredChunks;
use super::{DecompressionBudget, RecordContent, chunk_number, put_batch, put_chunk, put_envelope, read};
use crate::batch::{QueuedBatch, ordering_time};

/// After its second copy, a chunk is repeated once in this many uses. That bounds the loss when corruption
/// spans both copies, and adds a few percent to the size of the samples.
const REPEAT_INTERVAL: u32 = 128;
/// The maximum decompressed size of a record from another node: a batch of four million samples.
const MAX_PEER_RECORD_BYTES: usize = 64 << 20;

/// Who wrote the records that a codec reads.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    Disk,
    Peer,
}

impl Origin {
    fn budget(self) -> DecompressionBudget {
        match self {
            Self::Disk => DecompressionBudget::for_disk(),
            Self::Peer => DecompressionBudget(MAX_PEER_RECORD_BYTES),
        }
    }
}

/// The codec state of one file.
#[derive(Default)]
pub struct ColumnCodec {
    /// The number of each chunk that was written and how often it was used, by [`Chunk::id`].
    numbers: HashMap<u64, (u32, u32)>,
    /// The same chunks by number, so that readers can reuse those that are still in memory.
    live: Arc<Mutex<Vec<Weak<Chunk>>>>,
    stored: StoredChunks,
    /// The chunks of a stream, which cannot be read again, by number.
    chunks: HashMap<u32, Arc<Chunk>>,
    /// The memory of the chunks that were decoded.
    chunk_bytes: usize,
    origin: Origin,
}

impl ColumnCodec {
    fn write_chunk_ref(&mut self, chunk: &Arc<Chunk>, out: &mut Records) -> u32 {
        let next = self.numbers.len() as u32; // a file has fewer than 2³² chunks
        let (number, uses) = self.numbers.entry(chunk.id()).or_insert_with(|| {
            self.live.lock().push(Arc::downgrade(chunk));
            (next, 0)
        });
        // The copies limit the damage from a corrupt file. A stream between nodes needs none.
        let needs_copy = self.origin == Origin::Disk && (*uses == 1 || uses.is_multiple_of(REPEAT_INTERVAL));
        if *uses == 0 || needs_copy {
            out.put(|out| put_chunk(out, *number, chunk));
        }
        *uses += 1;
        *number
    }
}

impl Codec for ColumnCodec {
    type Payload = QueuedBatch;

    const HAS_PROTECTED_RECORDS: bool = true;

    fn is_protected(content: &[u8]) -> bool {
        super::is_protected(content)
    }

    fn reader(&self) -> Self {
        Self { live: self.live.clone(), ..Self::default() }
    }

    fn for_peer() -> Self {
        Self { origin: Origin::Peer, ..Self::default() }
    }

    fn state_bytes(&self) -> usize {
        self.chunk_bytes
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

        match read(content, &mut self.origin.budget())? {
            RecordContent::Chunk(_, chunk) if self.origin == Origin::Peer && !has_valid_labels(&chunk) => {
                Err(MalformedRecord)
            }
            RecordContent::Chunk(number, chunk) => {
                self.chunk_bytes += chunk.heap_bytes();
                self.chunks.insert(number, Arc::new(chunk));
                Ok(None)
            }
            RecordContent::Batch(encoded) => Ok(Some(RecordHeader {
                record: encoded.record,
                source: encoded.source,
                time: ordering_time(encoded.source, encoded.timestamp, &encoded.envelope),
                rows: encoded.samples,
            })),
        }
    }

    fn decode(&self, content: &[u8]) -> Result<QueuedBatch, MalformedRecord> {
        decode_batch(content, self.origin, |number| self.chunks.get(&number).cloned())
    }

    fn read_stored(&mut self, content: &[u8], offset: u64) -> Result<Option<RecordHeader>, MalformedRecord> {
        let Some(number) = chunk_number(content) else { return self.read(content) };

        self.stored.locate(number, offset);
        Ok(None)
    }

    fn decode_stored(
        &mut self,
        content: &[u8],
        record_at: &mut dyn FnMut(u64) -> Option<Vec<u8>>,
    ) -> Result<QueuedBatch, MalformedRecord> {
        decode_batch(content, self.origin, |number| {
            let live = self.live.lock().get(number as usize).and_then(Weak::upgrade);
            live.or_else(|| self.stored.get(number, record_at))
        })
    }
}

fn decode_batch(
    content: &[u8],
    origin: Origin,
    find_chunk: impl FnMut(u32) -> Option<Arc<Chunk>>,
) -> Result<QueuedBatch, MalformedRecord> {
    let mut budget = origin.budget();
    let RecordContent::Batch(encoded) = read(content, &mut budget)? else { return Err(MalformedRecord) };

    let chunks: Option<Vec<_>> = encoded.chunks().iter().copied().map(find_chunk).collect();
    let batch = encoded.decompress(chunks.ok_or(MalformedRecord)?, &mut budget)?;
    Ok(QueuedBatch(batch, encoded.envelope))
}

/// Returns whether every series has sorted, unique labels with non-empty values. Downstream code relies on
/// this.
fn has_valid_labels(chunk: &Chunk) -> bool {
    let empty = (0..chunk.symbol_count() as u16).find(|symbol| chunk.symbol(*symbol).is_empty());
    let mut previous = None;

    chunk.iter().all(|series| {
        // Most series have the names of the previous one, whose order is already checked.
        let names = series.symbols().map(|(name, _)| name);
        let has_same_names = previous.replace(names.clone()).is_some_and(|previous| previous.eq(names));

        let is_sorted = has_same_names || series.iter().is_sorted_by(|a, b| a.0 < b.0);
        is_sorted && series.symbols().all(|(_, value)| Some(value) != empty)
    })
}

#[cfg(test)]
mod tests {
    use model::{Batch, LayoutBuilder};

    use super::*;

    /// Returns whether another node accepts a batch with this series and tenant.
    fn is_accepted_by_peer(labels: [(&str, &str); 2], tenant: &str) -> bool {
        let mut builder = LayoutBuilder::default();
        builder.push(labels.into_iter()).unwrap();
        let mut queued = QueuedBatch::from(Batch::new(1, Arc::new(builder.finish()), 1, vec![1.0]));
        queued.1.tenant = Some(tenant.into());

        let mut records = Records::default();
        ColumnCodec::default().write(0, &queued, &mut records);

        let mut codec = ColumnCodec::for_peer();
        records.contents().all(|record| codec.read(record).is_ok())
    }

    #[test]
    fn peer_cannot_send_unsorted_labels_or_an_invalid_tenant() {
        assert!(is_accepted_by_peer([("__name__", "m"), ("job", "test")], "team-a"));
        assert!(!is_accepted_by_peer([("job", "test"), ("__name__", "m")], "team-a"));
        assert!(!is_accepted_by_peer([("__name__", "m"), ("job", "test")], "a\r\nb"));
    }
}
