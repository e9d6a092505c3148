//! The record format: chunks (series labels) and batches (columns over chunks).
//!
//! Segments are self-contained. Each repeats the chunks that its batches use and numbers them from zero. A
//! chunk can occur several times under one number.
//!
//! ```text
//! chunk  1 │ number u32 │ snappy( symbols u32, (length varint, text)…;
//!                                 series u16, (labels u16, (name u16, value u16)…)… )
//! batch  2 │ record u64 │ samples u32 │ source u64 │ timestamp i64 │ own timestamps u8 │
//!            chunks u32, number u32… │ snappy( columns )
//! chunk  3   as 1, with family metadata after the series:
//!            families varint, (kind u8, length-prefixed name, help and unit)…;
//!            per series, family index + 1 as u16
//! batch  4   as 2, with details: … │ length of the columns u32 │ snappy( columns ) │ snappy( details )
//! batch  8 │ arrival time i64, or 0 │ length-prefixed tenant, or empty │ a batch of kind 2 or 4
//! batch  9   as 8, with labels that are sent unchanged
//! ```
//!
//! A negative arrival time marks a protected batch. It is the negated time, or -1 without one.
//!
//! Numbers are little-endian. Data without families or details uses the original kinds 1 and 2, which remain
//! readable. Columns are stored in byte planes (all first bytes, then all second bytes, and so on). Adjacent
//! values tend to share exponents and trailing zeros, and snappy finds those repetitions only in this layout.

mod columns;
mod details;
#[cfg(test)]
mod log_tests;
mod stored_chunks;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::sync::Arc;

use byte_reader::ByteReader as _;
use delivery::MalformedRecord;
use model::{Batch, Chunk, ChunkBuilder, Layout, Metadata, MetricType};
use proto::write::varint;

pub use columns::ColumnCodec;

use crate::batch::{Envelope, Labeling};
use crate::tenants::is_valid_tenant;
use details::put_text;

const CHUNK: u8 = 1;
const BATCH: u8 = 2;
const CHUNK_WITH_FAMILIES: u8 = 3;
const BATCH_WITH_DETAILS: u8 = 4;
/// Other signals use the kinds 5 to 7.
const BATCH_WITH_ENVELOPE: u8 = 8;
const LABELED_BATCH: u8 = 9;
/// The metric types, indexed by their encoded number.
const TYPES: [MetricType; 8] = [
    MetricType::Unknown,
    MetricType::Counter,
    MetricType::Gauge,
    MetricType::Histogram,
    MetricType::GaugeHistogram,
    MetricType::Summary,
    MetricType::Info,
    MetricType::StateSet,
];
/// The maximum decompressed size of a record on disk. Real chunks and batches are far smaller.
const MAX_DECOMPRESSED_BYTES: usize = 1 << 30;
/// The maximum compression ratio of snappy, which encodes at most 64 bytes in 3.
const MAX_RATIO: usize = 22;
/// A chunk numbers its symbols with 16 bits.
const MAX_SYMBOLS: usize = 1 << 16;
/// The maximum ratio of the label text that the series refer to and the size of their chunk. It bounds the
/// decoding time. The 512 series of a chunk can share a symbol, so this allows eight uses per series.
const MAX_EXPANSION: usize = 4096;

/// A record's content.
pub(crate) enum RecordContent<'a> {
    /// A chunk and its number in the segment.
    Chunk(u32, Chunk),
    /// A batch.
    Batch(CompressedBatch<'a>),
}

/// A batch whose columns are still compressed, so that skipping or counting it is cheap.
pub(crate) struct CompressedBatch<'a> {
    /// The record's number, unique in a queue.
    pub record: u64,
    /// The number of samples.
    pub samples: u32,
    /// The source ID.
    pub source: u64,
    /// The batch time in milliseconds since the epoch.
    pub timestamp: i64,
    /// The tenant and the arrival time.
    pub envelope: Envelope,
    has_row_timestamps: bool,
    chunks: Vec<u32>,
    columns: &'a [u8],
    details: Option<&'a [u8]>,
}

/// The remaining decompression budget in bytes. A record's declared size is checked against it before
/// allocation.
pub(crate) struct DecompressionBudget(pub usize);

impl DecompressionBudget {
    /// Returns the budget for a record from this process's own disk queue.
    pub fn for_disk() -> Self {
        Self(MAX_DECOMPRESSED_BYTES)
    }
}

/// Returns the chunk number without decompressing, or `None` if the content is not a chunk.
pub(crate) fn chunk_number(content: &[u8]) -> Option<u32> {
    let mut input = content;
    match input.take_u8().ok()? {
        CHUNK | CHUNK_WITH_FAMILIES => input.take_u32_le().ok(),
        _ => None,
    }
}

/// Reads a record's content. Chunks are decompressed immediately.
pub(crate) fn read<'a>(
    content: &'a [u8],
    budget: &mut DecompressionBudget,
) -> Result<RecordContent<'a>, MalformedRecord> {
    let mut input = content;
    match input.take_u8()? {
        kind @ (CHUNK | CHUNK_WITH_FAMILIES) => {
            Ok(RecordContent::Chunk(input.take_u32_le()?, read_chunk(&decompress(input, budget)?, kind)?))
        }
        kind @ (BATCH | BATCH_WITH_DETAILS) => {
            read_batch(input, kind, Envelope::default()).map(RecordContent::Batch)
        }
        outer_kind @ (BATCH_WITH_ENVELOPE | LABELED_BATCH) => {
            let envelope = read_envelope(&mut input, outer_kind)?;
            let kind @ (BATCH | BATCH_WITH_DETAILS) = input.take_u8()? else { return Err(MalformedRecord) };
            read_batch(input, kind, envelope).map(RecordContent::Batch)
        }
        _ => Err(MalformedRecord),
    }
}

/// Appends the content of a chunk's record.
pub(crate) fn put_chunk(out: &mut Vec<u8>, number: u32, chunk: &Chunk) {
    // The record repeats the label names that the series of a chunk share, which at most doubles their size.
    let mut uncompressed = Vec::with_capacity(2 * chunk.heap_bytes());
    uncompressed.extend_from_slice(&(chunk.symbol_count() as u32).to_le_bytes());
    for symbol in 0..chunk.symbol_count() {
        put_text(&mut uncompressed, chunk.symbol(symbol as u16)); // there are at most 65 535
    }

    uncompressed.extend_from_slice(&(chunk.len() as u16).to_le_bytes());
    for series in chunk.iter() {
        let labels = series.symbols();
        uncompressed.extend_from_slice(&(labels.len() as u16).to_le_bytes());
        uncompressed.extend(
            labels.flat_map(|(name, value)| (u32::from(value) << 16 | u32::from(name)).to_le_bytes()),
        );
    }
    if !chunk.families().is_empty() {
        put_families(&mut uncompressed, chunk);
    }

    out.push(if chunk.families().is_empty() { CHUNK } else { CHUNK_WITH_FAMILIES });
    out.extend_from_slice(&number.to_le_bytes());
    compress(out, &uncompressed);
}

fn put_families(uncompressed: &mut Vec<u8>, chunk: &Chunk) {
    let families = chunk.families();
    varint(families.len() as u64, uncompressed);
    for family in families {
        uncompressed.push(TYPES.iter().position(|kind| *kind == family.kind).unwrap_or_default() as u8);
        [&family.family, &family.help, &family.unit]
            .into_iter()
            .for_each(|text| put_text(uncompressed, text));
    }

    for row in 0..chunk.len() {
        let index = chunk
            .metadata(row)
            .and_then(|row_family| families.iter().position(|family| Arc::ptr_eq(family, row_family)));
        uncompressed.extend_from_slice(&index.map_or(0, |index| index as u16 + 1).to_le_bytes()); // a chunk has at most 512 families
    }
}

/// Appends the envelope that precedes a batch in its record. An empty envelope is omitted.
pub(crate) fn put_envelope(out: &mut Vec<u8>, envelope: &Envelope) {
    if *envelope != Envelope::default() {
        out.push(match envelope.labeling {
            Labeling::Pending => BATCH_WITH_ENVELOPE,
            Labeling::Done => LABELED_BATCH,
        });
        let time = envelope.arrival_time.unwrap_or(0).max(0);
        let time = if envelope.is_protected { -time.max(1) } else { time };
        out.extend_from_slice(&time.to_le_bytes());
        put_text(out, envelope.tenant.as_deref().unwrap_or_default());
    }
}

/// Returns whether a record has a protected batch.
pub(crate) fn is_protected(mut content: &[u8]) -> bool {
    matches!(content.take_u8(), Ok(BATCH_WITH_ENVELOPE | LABELED_BATCH))
        && content.take_u64_le().is_ok_and(|time| (time as i64) < 0)
}

fn read_envelope(input: &mut &[u8], kind: u8) -> Result<Envelope, MalformedRecord> {
    let arrival_time = input.take_u64_le()? as i64;
    let tenant = match input.take_str()? {
        "" => None,
        tenant if is_valid_tenant(tenant) => Some(Arc::from(tenant)),
        _ => return Err(MalformedRecord),
    };

    let labeling = if kind == LABELED_BATCH { Labeling::Done } else { Labeling::Pending };
    let is_protected = arrival_time < 0;
    let arrival_time = (!matches!(arrival_time, 0 | -1)).then_some(arrival_time.saturating_abs());
    Ok(Envelope { tenant, arrival_time, labeling, is_protected, ..Envelope::default() })
}

/// Appends the content of a batch's record; `chunks` are the numbers of its layout's chunks.
pub(crate) fn put_batch(out: &mut Vec<u8>, record: u64, batch: &Batch, chunks: &[u32]) {
    out.push(if batch.details.is_some() { BATCH_WITH_DETAILS } else { BATCH });
    out.extend_from_slice(&record.to_le_bytes());
    out.extend_from_slice(&(batch.len() as u32).to_le_bytes());
    out.extend_from_slice(&batch.source.to_le_bytes());
    out.extend_from_slice(&batch.timestamp.to_le_bytes());
    out.push(u8::from(batch.timestamps.is_some()));
    out.extend_from_slice(&(chunks.len() as u32).to_le_bytes());
    chunks.iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes()));

    let mut planes = Vec::with_capacity(2 * size_of::<f64>() * batch.len());
    put_planes(&mut planes, batch.values.iter().map(|value| value.to_bits()));
    if let Some(timestamps) = &batch.timestamps {
        put_planes(&mut planes, timestamps.iter().map(|time| *time as u64));
    }

    let Some(details) = &batch.details else { return compress(out, &planes) };

    // The details follow the columns, whose length is known only after their compression.
    let at = out.len();
    out.extend_from_slice(&[0; 4]);
    compress(out, &planes);
    let len = (out.len() - at - 4) as u32; // records are smaller than 4 GiB
    out[at..at + 4].copy_from_slice(&len.to_le_bytes());

    let mut uncompressed = Vec::new();
    details::put(&mut uncompressed, details);
    compress(out, &uncompressed);
}

impl CompressedBatch<'_> {
    /// The numbers of the chunks that the batch uses.
    pub fn chunks(&self) -> &[u32] {
        &self.chunks
    }

    /// Decompresses the batch and attaches its chunks.
    pub fn decompress(
        &self,
        chunks: Vec<Arc<Chunk>>,
        budget: &mut DecompressionBudget,
    ) -> Result<Batch, MalformedRecord> {
        let layout = Layout::new(chunks);
        let planes = decompress(self.columns, budget)?;
        let rows = self.samples as usize;
        let column = size_of::<f64>() * rows;
        if layout.len() != rows || planes.len() != column * if self.has_row_timestamps { 2 } else { 1 } {
            return Err(MalformedRecord);
        }

        let values: Vec<f64> = planes_to_words(&planes[..column], rows).map(f64::from_bits).collect();
        let mut batch = Batch::new(self.source, Arc::new(layout), self.timestamp, values);
        batch.timestamps = self
            .has_row_timestamps
            .then(|| planes_to_words(&planes[column..], rows).map(|word| word as i64).collect());

        match &self.details {
            Some(compressed) => {
                Ok(batch
                    .with_details(details::read(&mut &decompress(compressed, budget)?[..], self.samples)?))
            }
            None => Ok(batch),
        }
    }
}

fn read_batch(
    mut input: &[u8],
    kind: u8,
    envelope: Envelope,
) -> Result<CompressedBatch<'_>, MalformedRecord> {
    let record = input.take_u64_le()?;
    let samples = input.take_u32_le()?;
    let source = input.take_u64_le()?;
    let timestamp = input.take_u64_le()? as i64;
    let has_row_timestamps = input.take_u8()? != 0;

    let count = input.take_u32_le()? as usize;
    let numbers = input.take_bytes(count.checked_mul(4).ok_or(MalformedRecord)?)?; // bounded by the input size
    let chunks = numbers.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes)).collect();

    let with_details = kind == BATCH_WITH_DETAILS;
    let len = if with_details { input.take_u32_le()? as usize } else { input.len() };
    let columns = input.take_bytes(len)?;
    let details = with_details.then_some(input);

    Ok(CompressedBatch {
        record,
        samples,
        source,
        timestamp,
        envelope,
        has_row_timestamps,
        chunks,
        columns,
        details,
    })
}

fn read_chunk(uncompressed: &[u8], kind: u8) -> Result<Chunk, MalformedRecord> {
    let mut input = uncompressed;
    let count = input.take_u32_le()? as usize;
    if count > MAX_SYMBOLS {
        return Err(MalformedRecord);
    }

    // Interning each symbol once is much faster than interning each label.
    let mut builder = ChunkBuilder::default();
    let mut symbols = Vec::with_capacity(count.min(uncompressed.len())); // each symbol takes at least a byte
    for _ in 0..count {
        let text = input.take_str()?;
        symbols.push((builder.intern(text).map_err(|_| MalformedRecord)?, text.len()));
    }

    let mut series_symbols = Vec::new();
    for _ in 0..input.take_u16_le()? {
        let labels = usize::from(input.take_u16_le()?);
        series_symbols.push(input.take_bytes(4 * labels)?.as_chunks::<4>().0);
    }
    let families = if kind == CHUNK_WITH_FAMILIES {
        read_families(&mut input, series_symbols.len())?
    } else {
        vec![None; series_symbols.len()]
    };

    // Labels refer to symbols, so a small record could otherwise stand for a huge amount of text.
    let mut budget = uncompressed.len().saturating_mul(MAX_EXPANSION);
    let mut labels = Vec::new();
    for (pairs, family) in series_symbols.into_iter().zip(families) {
        labels.clear();
        for &[n0, n1, v0, v1] in pairs {
            let (name, name_len) =
                symbols.get(usize::from(u16::from_le_bytes([n0, n1]))).ok_or(MalformedRecord)?;
            let (value, value_len) =
                symbols.get(usize::from(u16::from_le_bytes([v0, v1]))).ok_or(MalformedRecord)?;
            budget = budget.checked_sub(name_len + value_len).ok_or(MalformedRecord)?;
            labels.push((*name, *value));
        }
        builder.push_symbols(&labels, family.as_ref()).map_err(|_| MalformedRecord)?;
    }
    Ok(builder.finish())
}

/// Reads the family metadata of `series` series.
fn read_families(input: &mut &[u8], series: usize) -> Result<Vec<Option<Arc<Metadata>>>, MalformedRecord> {
    let families = input.take_list(read_metadata)?;
    (0..series).map(|_| read_family(input, &families)).collect()
}

fn read_metadata(input: &mut &[u8]) -> Result<Arc<Metadata>, MalformedRecord> {
    let kind = *TYPES.get(usize::from(input.take_u8()?)).ok_or(MalformedRecord)?;
    let [family, help, unit] = [input.take_str()?, input.take_str()?, input.take_str()?].map(Into::into);
    Ok(Metadata { family, kind, help, unit }.shared())
}

/// Reads a series' reference to `families`, which are numbered from one.
fn read_family(
    input: &mut &[u8],
    families: &[Arc<Metadata>],
) -> Result<Option<Arc<Metadata>>, MalformedRecord> {
    match usize::from(input.take_u16_le()?) {
        0 => Ok(None),
        number => families.get(number - 1).cloned().map(Some).ok_or(MalformedRecord),
    }
}

/// Appends the words of a column, plane by plane.
fn put_planes(out: &mut Vec<u8>, words: impl Iterator<Item = u64> + Clone) {
    for plane in 0..size_of::<u64>() {
        out.extend(words.clone().map(|word| (word >> (8 * plane)) as u8));
    }
}

/// Reassembles a column of `rows` words from `planes`, which has eight bytes per row.
fn planes_to_words(planes: &[u8], rows: usize) -> impl Iterator<Item = u64> {
    // One pass per plane has no bounds checks, so the compiler vectorizes it.
    let mut words = vec![0; rows];
    for (index, plane) in planes.chunks_exact(rows.max(1)).enumerate() {
        for (word, byte) in words.iter_mut().zip(plane) {
            *word |= u64::from(*byte) << (8 * index);
        }
    }
    words.into_iter()
}

fn compress(out: &mut Vec<u8>, uncompressed: &[u8]) {
    thread_local! {
        /// A new encoder would allocate and clear its table for each record.
        static ENCODER: RefCell<snap::raw::Encoder> = RefCell::new(snap::raw::Encoder::new());
    }

    let start = out.len();
    out.resize(start + snap::raw::max_compress_len(uncompressed.len()), 0);
    // Compression fails only if the buffer is too small or the input exceeds 4 GiB. The resulting empty body
    // is malformed, so readers skip it.
    let len =
        ENCODER.with_borrow_mut(|encoder| encoder.compress(uncompressed, &mut out[start..])).unwrap_or(0);
    out.truncate(start + len);
}

fn decompress(compressed: &[u8], budget: &mut DecompressionBudget) -> Result<Vec<u8>, MalformedRecord> {
    let len = snap::raw::decompress_len(compressed).map_err(|_| MalformedRecord)?;
    if len > compressed.len().saturating_mul(MAX_RATIO) {
        return Err(MalformedRecord);
    }
    budget.0 = budget.0.checked_sub(len).ok_or(MalformedRecord)?;
    snap::raw::Decoder::new().decompress_vec(compressed).map_err(|_| MalformedRecord)
}
