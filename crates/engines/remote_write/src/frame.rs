//! Frames: self-contained groups of batches that a departing node sends to a successor. They use the record
//! format of the disk queue.
//!
//! ```text
//! version u8 │ shipment u64 │ number u32 │ ( length u32 │ content of a record )…
//! ```
//! A shipment is the data that one endpoint of one node sends to one other node. Its frames are numbered from
//! zero, so that the receiver can detect duplicates.

use std::sync::Arc;

use bytes::Bytes;
pub(crate) use delivery::MalformedRecord;
use hashbrown::HashMap;
use model::{Batch, Chunk};

use crate::batch::{Envelope, QueuedBatch};
use crate::codec::input::Input;
use crate::codec::{self, DecompressionBudget, RecordContent};

/// The format version, which is the first byte of a frame.
const VERSION: u8 = 1;
/// The maximum decompressed size of a frame. Writers stay far below it, unless a single batch is larger.
pub(crate) const MAX_UNCOMPRESSED_BYTES: usize = 64 << 20;

/// Identifies a frame within a shipment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameHeader {
    pub shipment: u64,
    pub number: u32,
}

/// Writes a frame.
pub(crate) struct FrameWriter {
    out: Vec<u8>,
    /// Numbers of the chunks that the frame has, by [`Chunk::id`].
    chunks: HashMap<u64, u32>,
    uncompressed_len: usize,
}

impl FrameWriter {
    pub fn new(header: FrameHeader) -> Self {
        let mut out = vec![VERSION];
        out.extend_from_slice(&header.shipment.to_le_bytes());
        out.extend_from_slice(&header.number.to_le_bytes());
        Self { out, chunks: HashMap::new(), uncompressed_len: 0 }
    }

    /// Appends a batch, and those of its chunks that are not yet in the frame. The arrival time is omitted,
    /// because the successor assigns its own.
    pub fn add(&mut self, batch: &Batch, tenant: Option<Arc<str>>) {
        let numbers: Vec<u32> =
            batch.layout.chunks().iter().map(|chunk| self.write_chunk_ref(chunk)).collect();
        let record = 0; // unused on other nodes
        let columns = size_of::<f64>() * batch.len() * if batch.timestamps.is_some() { 2 } else { 1 };
        self.uncompressed_len += columns + batch.details.as_ref().map_or(0, |details| details.heap_bytes());
        let envelope = Envelope { tenant, arrival_time: None };
        put(&mut self.out, |out| {
            codec::put_envelope(out, &envelope);
            codec::put_batch(out, record, batch, &numbers);
        });
    }

    fn write_chunk_ref(&mut self, chunk: &Arc<Chunk>) -> u32 {
        let next = self.chunks.len() as u32; // a frame has fewer than 2³² chunks
        *self.chunks.entry(chunk.id()).or_insert_with(|| {
            self.uncompressed_len += chunk.heap_bytes();
            put(&mut self.out, |out| codec::put_chunk(out, next, chunk));
            next
        })
    }

    /// Returns the size in bytes.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// Returns the approximate decompressed size in bytes.
    pub fn uncompressed_len(&self) -> usize {
        self.uncompressed_len
    }

    pub fn finish(self) -> Bytes {
        self.out.into()
    }
}

/// Reads the header of a frame.
pub(crate) fn header(frame: &[u8]) -> Result<FrameHeader, MalformedRecord> {
    read_header(&mut Input(frame))
}

/// Reads a frame's batches.
pub(crate) fn read(frame: &[u8]) -> Result<Vec<QueuedBatch>, MalformedRecord> {
    let mut input = Input(frame);
    read_header(&mut input)?;
    let mut chunks = HashMap::new();
    let mut batches = Vec::new();
    let mut budget = DecompressionBudget(MAX_UNCOMPRESSED_BYTES);
    while !input.0.is_empty() {
        let len = input.u32()? as usize;
        match codec::read(input.take(len)?, &mut budget)? {
            RecordContent::Chunk(number, chunk) if has_valid_labels(&chunk) => {
                drop(chunks.insert(number, Arc::new(chunk)))
            }
            RecordContent::Chunk(..) => return Err(MalformedRecord),
            RecordContent::Batch(compressed) => {
                let used = compressed.chunks().iter().map(|number| chunks.get(number).cloned());
                let used = used.collect::<Option<_>>().ok_or(MalformedRecord)?;
                let batch = compressed.decompress(used, &mut budget)?;
                batches.push(QueuedBatch(batch, compressed.envelope));
            }
        }
    }
    Ok(batches)
}

fn read_header(input: &mut Input<'_>) -> Result<FrameHeader, MalformedRecord> {
    if input.u8()? != VERSION {
        return Err(MalformedRecord);
    }
    Ok(FrameHeader { shipment: input.u64()?, number: input.u32()? })
}

/// Returns whether every series has sorted, unique labels with non-empty values. Downstream code relies on
/// this invariant.
fn has_valid_labels(chunk: &Chunk) -> bool {
    let is_valid = |labels: &[(&str, &str)]| {
        labels.is_sorted_by(|a, b| a.0 < b.0) && labels.iter().all(|(_, value)| !value.is_empty())
    };
    chunk.iter().all(|series| is_valid(&series.iter().collect::<Vec<_>>()))
}

fn put(out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    content(out);
    let len = (out.len() - start - 4) as u32; // batches are far below 4 GiB
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
}

/// Fuzzing entry point for backlog frames and the records of the disk queue.
pub fn fuzz(data: &[u8]) {
    drop(read(data));
    delivery::fuzz_codec::<codec::ColumnCodec>(data);
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;
    use proptest::prelude::*;

    use super::*;

    const HEADER: FrameHeader = FrameHeader { shipment: 7, number: 3 };

    fn batches() -> Vec<Batch> {
        let mut builder = LayoutBuilder::default();
        for i in 0..700 {
            builder.push([("__name__", format!("m{i}").as_str()), ("job", "test")].into_iter()).unwrap();
        }
        let layout = Arc::new(builder.finish());
        (0..5).map(|at| Batch::new(at as u64 % 2, layout.clone(), at, vec![at as f64; 700])).collect()
    }

    fn frame() -> Bytes {
        let mut writer = FrameWriter::new(HEADER);
        batches().iter().for_each(|batch| writer.add(batch, None));
        writer.finish()
    }

    #[test]
    fn batches_round_trip_and_chunks_are_written_once() {
        let frame = frame();
        assert_eq!(header(&frame).unwrap(), HEADER);
        let decoded: Vec<Batch> = read(&frame).unwrap().into_iter().map(|queued| queued.0).collect();
        let rows = |batch: &Batch| -> Vec<_> {
            batch.iter().map(|(labels, at, value)| (labels.to_labels(), at, value)).collect()
        };
        assert_eq!(decoded.len(), 5);
        assert!(decoded.iter().zip(batches()).all(|(a, b)| (a.source, rows(a)) == (b.source, rows(&b))));
        assert!(Arc::ptr_eq(&decoded[0].layout.chunks()[1], &decoded[4].layout.chunks()[1]));
    }

    #[test]
    fn truncated_frame_or_unknown_version_is_rejected() {
        let good = frame();
        for len in [0, 1, 12, 14, 20, good.len() / 2, good.len() - 1] {
            assert!(read(&good[..len]).is_err(), "{len} bytes");
        }
        assert!(read(&good[..13]).is_ok_and(|batches| batches.is_empty()));
        let mut other = good.to_vec();
        other[0] = VERSION + 1;
        assert!(read(&other).is_err() && header(&other).is_err());
    }

    #[test]
    fn tenant_round_trips_unless_it_is_invalid() {
        let round_trip = |tenant: &str| {
            let mut writer = FrameWriter::new(HEADER);
            writer.add(&batches()[0], Some(tenant.into()));
            read(&writer.finish())
        };
        assert_eq!(round_trip("team-a").unwrap()[0].1.tenant.as_deref(), Some("team-a"));
        assert!(round_trip("a\r\nb").is_err());
    }

    #[test]
    fn unsorted_labels_are_rejected() {
        let mut builder = LayoutBuilder::default();
        builder.push([("job", "test"), ("__name__", "m")].into_iter()).unwrap();
        let mut writer = FrameWriter::new(HEADER);
        writer.add(&Batch::new(1, Arc::new(builder.finish()), 1, vec![1.0]), None);
        assert!(read(&writer.finish()).is_err());
    }

    #[test]
    fn frame_exceeding_decompression_limit_is_rejected() {
        // Zeros compress twentyfold. Each batch declares 8 MiB.
        let mut builder = LayoutBuilder::default();
        (0..512).for_each(|i| builder.push([("__name__", format!("m{i}").as_str())].into_iter()).unwrap());
        let chunk = builder.finish().chunks()[0].clone();
        let layout = Arc::new(model::Layout::new(vec![chunk; 2048]));
        let batch = Batch::new(1, layout.clone(), 1, vec![0.0; layout.len()]);
        let round_trip = |count| {
            let mut writer = FrameWriter::new(HEADER);
            (0..count).for_each(|_| writer.add(&batch, None));
            read(&writer.finish())
        };
        assert!(round_trip(7).is_ok() && round_trip(8).is_err());
    }

    proptest! {
        #[test]
        fn garbage_is_rejected_without_panic(bytes in prop::collection::vec(any::<u8>(), 0..300), at in 0_usize..400) {
            let mut frame = frame()[..500].to_vec();
            drop(read(&[&frame[..13], &bytes].concat()));
            frame.splice(at..at + 20, bytes.into_iter().take(20));
            drop(read(&frame));
        }
    }
}
