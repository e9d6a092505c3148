//! Decodes remote-write requests into batches, without I/O, clocks or HTTP. Every size is checked before
//! memory is allocated.
//!
//! The request is first parsed in place into rows (`v1`, `v2` → `parsed`), and the rows are then assembled
//! into batches (`assemble`). Labels are decoded only for runs of series that are not in the [`PushCache`].

mod assemble;
mod histogram;
mod identity;
mod labels;
mod parsed;
#[cfg(test)]
mod tests;
mod v1;
mod v2;

use std::time::{Duration, Instant};

pub use assemble::DecodedRequest;
use assemble::{Assembler, Scratch};
use chunk_cache::{PushCache, PushCacheStats};
use identity::SeriesHasher;
use labels::LabelReader;
use net::{DecodeError, Decoder, Encoding, OUTPUT_BUFFER};
use parking_lot::Mutex;
use parsed::ParsedRequest;
use proto::wire::Malformed;

/// The maximum size of a request, compressed or not (Prometheus: client_golang `exp/api/remote`,
/// `maxDecodedSize`).
pub const MAX_REQUEST_BYTES: usize = 32 << 20;
/// Samples further in the future than this are rejected (Prometheus: `storage/remote`, `maxAheadTime`).
pub const MAX_AHEAD_MS: i64 = 10 * 60 * 1000;
/// The error for such samples.
const TOO_FAR_IN_FUTURE: &str = "out of bounds: timestamp is too far in the future";

/// Cached series are evicted after this time without a sample. It is far above common scrape intervals.
const MAX_IDLE: Duration = Duration::from_secs(600);
/// The number of pooled request buffers: one per runtime worker that may be decoding.
const MAX_IDLE_BUFFERS: usize = 8;
/// A larger decompression buffer is freed instead of pooled.
const MAX_RETAINED_BYTES: usize = 4 << 20;
/// The maximum number of rejection reasons in a response.
const MAX_REASONS: usize = 10;

/// The protocol version of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// `prometheus.WriteRequest`.
    V1,
    /// `io.prometheus.write.v2.Request`.
    V2,
}

/// How a request is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Snappy's block format, which the specifications require.
    Snappy,
    /// Zstandard, which VictoriaMetrics also accepts. It needs less than half of the bytes.
    Zstd,
}

/// How metadata is handled. It applies to remote write 2.0 only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether metadata is forwarded with the series.
    pub append_metadata: bool,
    /// Whether type and unit become labels.
    pub type_and_unit_labels: bool,
}

/// An error that rejects the whole request with status 400. Retrying does not help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRequest(pub String);

impl From<Malformed> for InvalidRequest {
    fn from(malformed: Malformed) -> Self {
        Self(format!("invalid remote write request: {malformed}"))
    }
}

impl From<DecodeError> for InvalidRequest {
    fn from(error: DecodeError) -> Self {
        Self(format!("failed to decompress the body: {error}"))
    }
}

/// The rejected parts of an otherwise accepted request.
#[derive(Debug, Default)]
pub struct Rejections {
    /// The number of rejections.
    pub count: u64,
    /// The number of samples and histograms rejected because of invalid labels.
    pub invalid_samples: u64,
    /// All rejected samples and histograms, including `invalid_samples`.
    pub samples: u64,
    reasons: Vec<String>,
}

impl Rejections {
    /// Records a rejection.
    fn add(&mut self, reason: impl FnOnce() -> String) {
        self.count += 1;
        if self.reasons.len() < MAX_REASONS {
            self.reasons.push(reason());
        }
    }

    /// Records one rejected sample or histogram.
    fn reject_sample(&mut self, reason: impl FnOnce() -> String) {
        self.samples += 1;
        self.add(reason);
    }

    /// Appends the metric name to the reasons that were recorded since `count` had the value `since`.
    #[inline]
    fn append_metric_name(&mut self, since: u64, name: &[u8]) {
        for reason in self.reasons.iter_mut().skip(since as usize) {
            reason
                .push_str(&format!(" (metric {:?})", String::from_utf8_lossy(&name[..name.len().min(100)])));
        }
    }

    /// Records that the `samples` of a series were rejected because of its labels.
    fn reject_series(&mut self, samples: usize, reason: impl FnOnce() -> String) {
        self.invalid_samples += samples as u64;
        self.samples += samples as u64;
        self.add(reason);
    }

    /// Formats the reasons, one per line, followed by the number of omitted ones.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = self.reasons.join("\n");
        let omitted = self.count - self.reasons.len() as u64;
        if omitted > 0 {
            text.push_str(&format!("\nand {omitted} more"));
        }
        text
    }
}

/// Turns requests into batches.
pub struct RequestDecoder {
    hasher: SeriesHasher,
    chunk_cache: PushCache,
    options: Options,
    idle_buffers: Mutex<Vec<Buffers>>,
}

/// The buffers for decoding one request.
#[derive(Default)]
struct Buffers {
    decompressed: Vec<u8>,
    parsed: ParsedRequest,
    scratch: Scratch,
}

impl RequestDecoder {
    /// Creates a decoder with an empty cache. Changing the options requires a new decoder, because they
    /// affect the cached series.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            hasher: SeriesHasher::random(),
            chunk_cache: PushCache::default(),
            options,
            idle_buffers: Mutex::default(),
        }
    }

    /// Returns the decoder's options.
    #[must_use]
    pub fn options(&self) -> Options {
        self.options
    }

    /// Decompresses and decodes a request. `now_ms` is the current time in Unix milliseconds. Partial
    /// rejections are added to `rejections`.
    ///
    /// # Errors
    /// [`InvalidRequest`] if the whole request is invalid.
    pub fn decode(
        &self,
        body: &[u8],
        compression: Compression,
        version: Version,
        now_ms: i64,
        rejections: &mut Rejections,
    ) -> Result<DecodedRequest, InvalidRequest> {
        let mut buffers = self.idle_buffers.lock().pop().unwrap_or_default();
        let decompressed = match compression {
            Compression::Snappy => decompress_snappy(body, &mut buffers.decompressed),
            Compression::Zstd => decompress_zstd(body, &mut buffers.decompressed),
        };
        let decoded = decompressed.and_then(|len| {
            let Buffers { decompressed, parsed, scratch } = &mut buffers;
            self.read(&decompressed[..len], version, now_ms, parsed, scratch, rejections)
        });
        self.release(buffers);
        decoded
    }

    /// Like [`RequestDecoder::decode`], for an uncompressed request.
    ///
    /// # Errors
    /// See [`RequestDecoder::decode`].
    pub fn decode_uncompressed(
        &self,
        request: &[u8],
        version: Version,
        now_ms: i64,
        rejections: &mut Rejections,
    ) -> Result<DecodedRequest, InvalidRequest> {
        let mut buffers = self.idle_buffers.lock().pop().unwrap_or_default();
        let Buffers { parsed, scratch, .. } = &mut buffers;
        let decoded = self.read(request, version, now_ms, parsed, scratch, rejections);
        self.release(buffers);
        decoded
    }

    /// Returns the cache statistics.
    #[must_use]
    pub fn stats(&self) -> PushCacheStats {
        self.chunk_cache.stats()
    }

    /// Evicts series that have been idle for ten minutes, or all if memory is short. Call it periodically.
    pub fn sweep(&self, now: Instant) {
        self.chunk_cache.sweep(now, MAX_IDLE);
    }

    fn read(
        &self,
        request: &[u8],
        version: Version,
        now_ms: i64,
        parsed: &mut ParsedRequest,
        scratch: &mut Scratch,
        rejections: &mut Rejections,
    ) -> Result<DecodedRequest, InvalidRequest> {
        parsed.clear();
        let max_timestamp = now_ms.saturating_add(MAX_AHEAD_MS);
        match version {
            Version::V1 => v1::parse(request, &self.hasher, max_timestamp, parsed, rejections)?,
            Version::V2 => {
                let uses_metadata = self.options != Options::default();
                let context = v2::ParseContext {
                    hasher: &self.hasher,
                    max_timestamp,
                    uses_metadata,
                    max_referenced_bytes: v2::max_referenced_bytes(memory::budget()),
                };
                v2::parse(request, &context, parsed, rejections)?;
            }
        }
        let label_reader = LabelReader { request, symbols: &parsed.symbols, version };
        let assembler = Assembler {
            label_reader,
            parsed,
            chunk_cache: &self.chunk_cache,
            options: &self.options,
            max_timestamp,
        };
        assembler.run(scratch, rejections)
    }

    fn release(&self, mut buffers: Buffers) {
        if buffers.decompressed.capacity() > MAX_RETAINED_BYTES {
            buffers.decompressed = Vec::new();
        }
        buffers.parsed.clear();
        let mut idle_buffers = self.idle_buffers.lock();
        if idle_buffers.len() < MAX_IDLE_BUFFERS {
            idle_buffers.push(buffers);
        }
    }
}

/// Decompresses a Snappy block and returns its length. The declared length is checked before allocating.
fn decompress_snappy(body: &[u8], buffer: &mut Vec<u8>) -> Result<usize, InvalidRequest> {
    let corrupt = |error: snap::Error| InvalidRequest(format!("invalid snappy block: {error}"));
    let declared = snap::raw::decompress_len(body).map_err(corrupt)?;
    if declared > MAX_REQUEST_BYTES {
        return Err(InvalidRequest(format!(
            "decoded size exceeds the {MAX_REQUEST_BYTES} bytes limit: the snappy block declares {declared}"
        )));
    }
    if buffer.len() < declared {
        buffer.resize(declared, 0);
    }
    snap::raw::Decoder::new().decompress(body, buffer).map_err(corrupt)
}

/// Decompresses zstd and returns the length. The window size is also limited, to 8 MiB.
fn decompress_zstd(body: &[u8], buffer: &mut Vec<u8>) -> Result<usize, InvalidRequest> {
    let mut decoder = Decoder::new(Encoding::Zstd);
    let mut output = vec![0; OUTPUT_BUFFER];
    buffer.clear();
    decoder.feed(body, &mut output, |chunk| {
        if buffer.len() + chunk.len() > MAX_REQUEST_BYTES {
            return Err(InvalidRequest(format!("decoded size exceeds the {MAX_REQUEST_BYTES} bytes limit")));
        }
        buffer.extend_from_slice(chunk);
        Ok(())
    })?;
    decoder.finish()?;
    Ok(buffer.len())
}
