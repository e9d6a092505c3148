//! A request under construction, and the reusable buffers for building it.

use std::ops::AddAssign;
use std::sync::Arc;

use bytes::Bytes;
use model::Metadata;
use proto::write::{varint, varint_len};

use super::rows::RowBuffers;
use super::symbols::{Mark, SymbolTable};
use super::tally::Tally;
use super::wire;
use super::{MAX_UNCOMPRESSED_BYTES, Message};

/// The bytes reserved at the start of a request for the uncompressed length, which is far below 2³².
const PREFIX_LEN: usize = 5;

/// `snap` finds repetitions only within blocks of this size.
const SNAPPY_BLOCK_BYTES: usize = 64 << 10;

/// A request under construction.
pub struct Request {
    /// [`PREFIX_LEN`] free bytes, then snappy elements of series.
    pub(super) bytes: Vec<u8>,
    /// The uncompressed series that follow. Those of several targets are compressed together, because the
    /// replicas of an application have the same metrics.
    pub(super) pending: Vec<u8>,
    /// The uncompressed size of the series.
    series_len: usize,
    /// The symbol table, or `None` in version 1.
    pub(super) symbols: Option<SymbolTable>,
    /// The uncompressed size at which the request is full. A single row may exceed it.
    pub(super) max_uncompressed: usize,
    /// The counts of included and omitted data.
    pub counts: RowCounts,
}

/// The counts of rows by outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct RowCounts {
    /// Included in the request.
    pub sent: Tally,
    /// Left out because write relabeling dropped the series.
    pub dropped: Tally,
    /// Left out because it exceeds the endpoint's age limit.
    pub too_old: Tally,
    /// Histograms that the remote write version cannot represent.
    pub unsupported: usize,
    /// Histograms that are left out because the receiver has them disabled.
    pub omitted_histograms: usize,
    /// The latest timestamp that is sent, in milliseconds.
    pub latest: Option<i64>,
}

impl AddAssign for RowCounts {
    fn add_assign(&mut self, other: Self) {
        self.sent += other.sent;
        self.dropped += other.dropped;
        self.too_old += other.too_old;
        self.unsupported += other.unsupported;
        self.omitted_histograms += other.omitted_histograms;
        self.latest = self.latest.max(other.latest);
    }
}

/// Reusable encoding buffers.
pub struct Scratch {
    pub(super) row: RowBuffers,
    pub(super) uncompressed: Vec<u8>,
    compressed: Vec<u8>,
    /// The empty [`Request::pending`] of the last request, kept for reuse.
    pending: Vec<u8>,
    /// The symbol table of the last version 2 request, kept for reuse.
    symbols: Option<SymbolTable>,
    snappy: snap::raw::Encoder,
    /// Created on first use, because it allocates a megabyte.
    zstd: Option<zstd::bulk::Compressor<'static>>,
}

/// Higher levels save less than 2% on these requests and take 50% longer.
const ZSTD_LEVEL: i32 = 1;

impl Request {
    /// Creates an empty request with `capacity` compressed bytes preallocated.
    #[must_use]
    pub fn new(message: Message, capacity: usize, scratch: &mut Scratch) -> Self {
        let mut bytes = Vec::with_capacity(PREFIX_LEN + capacity);
        bytes.resize(PREFIX_LEN, 0);
        let symbols = (message == Message::V2).then(|| scratch.symbols.take().unwrap_or_default());
        Self {
            bytes,
            pending: std::mem::take(&mut scratch.pending),
            series_len: 0,
            symbols,
            max_uncompressed: MAX_UNCOMPRESSED_BYTES,
            counts: RowCounts::default(),
        }
    }

    /// Lowers the uncompressed size limit to `max_uncompressed`. A higher value has no effect.
    pub(crate) fn limit(&mut self, max_uncompressed: usize) {
        self.max_uncompressed = self.max_uncompressed.min(max_uncompressed);
    }

    /// Returns the current uncompressed size.
    pub(crate) fn uncompressed_len(&self) -> usize {
        self.series_len + self.symbols.as_ref().map_or(0, |symbols| symbols.fields().len())
    }

    /// Returns whether the request contains no data yet.
    pub(super) fn is_empty(&self) -> bool {
        self.counts.sent.total() == 0
    }

    /// Removes the symbols added since `mark`, for rows that were not included.
    pub(super) fn rewind(&mut self, mark: Option<Mark>) {
        if let (Some(symbols), Some(mark)) = (&mut self.symbols, mark) {
            symbols.rewind(mark);
        }
    }

    /// Records that elements with this uncompressed size were appended.
    pub(super) fn add_uncompressed_len(&mut self, uncompressed_len: usize) {
        self.series_len += uncompressed_len;
    }

    /// Returns the request body. Symbols precede the series that reference them, for single-pass receivers.
    #[must_use]
    pub fn finish(mut self, scratch: &mut Scratch) -> Bytes {
        self.flush(scratch);
        scratch.pending = std::mem::take(&mut self.pending);
        scratch.shrink();

        let mut prefix = Vec::with_capacity(PREFIX_LEN);
        varint(self.uncompressed_len() as u64, &mut prefix);
        if let Some(symbols) = self.symbols.take() {
            let compressed = scratch.compress(symbols.fields());
            let mut body = Vec::with_capacity(prefix.len() + compressed.len() + self.bytes.len());
            [&prefix, compressed, &self.bytes[PREFIX_LEN..]]
                .into_iter()
                .for_each(|part| body.extend_from_slice(part));
            scratch.symbols = Some(symbols.cleared());
            return Bytes::from(body);
        }
        let start = PREFIX_LEN - prefix.len();
        self.bytes[start..PREFIX_LEN].copy_from_slice(&prefix);
        Bytes::from(self.bytes).slice(start..)
    }

    /// Appends `scratch.uncompressed`.
    pub(super) fn append(&mut self, scratch: &mut Scratch) {
        self.pending.extend_from_slice(&scratch.uncompressed);
        self.commit(scratch.uncompressed.len(), scratch);
    }

    /// Includes the last `len` bytes of [`Self::pending`] in the request.
    pub(super) fn commit(&mut self, len: usize, scratch: &mut Scratch) {
        self.series_len += len;

        let whole_blocks = self.pending.len() / SNAPPY_BLOCK_BYTES;
        self.compress_pending(whole_blocks * SNAPPY_BLOCK_BYTES, scratch);
    }

    /// Compresses all series so far, so that a template can append its elements.
    pub(super) fn flush(&mut self, scratch: &mut Scratch) {
        self.compress_pending(self.pending.len(), scratch);
    }

    fn compress_pending(&mut self, len: usize, scratch: &mut Scratch) {
        self.bytes.extend_from_slice(scratch.compress(self.pending.drain(..len).as_slice()));
    }
}

/// Encodes a 1.0 request with the metadata of `families`.
pub(crate) fn metadata_request(families: &[Arc<Metadata>], scratch: &mut Scratch) -> Bytes {
    scratch.uncompressed.clear();
    families.iter().for_each(|family| wire::put_metadata(&mut scratch.uncompressed, family));
    let mut request = Request::new(Message::V1, 0, scratch);
    request.append(scratch);
    request.finish(scratch)
}

impl Default for Scratch {
    fn default() -> Self {
        let [uncompressed, compressed, pending] = [(); 3].map(|()| Vec::new());
        Self {
            row: RowBuffers::default(),
            uncompressed,
            compressed,
            pending,
            symbols: None,
            snappy: snap::raw::Encoder::new(),
            zstd: None,
        }
    }
}

impl Scratch {
    /// Compresses `uncompressed` and omits snappy's length prefix.
    fn compress(&mut self, uncompressed: &[u8]) -> &[u8] {
        if uncompressed.is_empty() {
            return &[];
        }
        self.compressed.resize(self.compressed.len().max(snap::raw::max_compress_len(uncompressed.len())), 0);
        // Compression fails only if the buffer is too small or the input exceeds 4 GiB. Neither is possible
        // here.
        let Ok(len) = self.snappy.compress(uncompressed, &mut self.compressed) else {
            debug_assert!(false, "the buffer is sized with `max_compress_len`");
            return &[];
        };
        &self.compressed[varint_len(uncompressed.len() as u64)..len]
    }

    /// Recompresses a snappy body with zstd. Decompressing it first costs a third as much as the compression.
    ///
    /// # Errors
    /// Fails if zstd cannot allocate memory.
    pub fn to_zstd(&mut self, body: &[u8]) -> std::io::Result<Bytes> {
        let len = snap::raw::decompress_len(body).map_err(std::io::Error::other)?;
        self.uncompressed.resize(len, 0);
        snap::raw::Decoder::new().decompress(body, &mut self.uncompressed).map_err(std::io::Error::other)?;
        let zstd = match &mut self.zstd {
            Some(zstd) => zstd,
            none => none.insert(zstd::bulk::Compressor::new(ZSTD_LEVEL)?),
        };
        let compressed = zstd.compress(&self.uncompressed)?;
        self.shrink();
        Ok(Bytes::from(compressed))
    }

    /// Frees buffers that grew for an unusually large piece.
    pub(super) fn shrink(&mut self) {
        const MAX_RETAINED_BYTES: usize = 1 << 20;
        for buffer in [&mut self.uncompressed, &mut self.compressed, &mut self.pending] {
            if buffer.capacity() > MAX_RETAINED_BYTES {
                *buffer = Vec::new();
            }
        }
    }
}
