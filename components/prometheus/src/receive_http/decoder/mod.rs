//! Decodes remote-write requests into batches, without I/O, clocks or HTTP. Every size is checked before
//! memory is allocated.
//!
//! The request is first parsed in place into rows (`v1`, `v2` → `parsed`), and the rows are then assembled
//! into batches (`assemble`). Labels are decoded only for runs of series that are not cached (`chunks`).

mod assemble;
mod chunks;
mod histogram;
mod identity;
mod labels;
mod parsed;
#[cfg(test)]
mod tests;
mod v1;
mod v2;

pub use assemble::Taken;
use assemble::{Assembly, Scratch};
pub use chunks::ChunkStats;
use chunks::KnownChunks;
use identity::Identity;
use labels::Texts;
use net::{DecodeError, Decoder, Encoding, OUTPUT_BUFFER};
use parking_lot::Mutex;
use parsed::Parsed;
use proto::wire::Malformed;

/// The maximum size of a request, compressed or not (Prometheus: client_golang `exp/api/remote`,
/// `maxDecodedSize`).
pub const MAX_REQUEST: usize = 32 << 20;
/// Samples further in the future than this are rejected (Prometheus: `storage/remote`, `maxAheadTime`).
pub const MAX_AHEAD_MS: i64 = 10 * 60 * 1000;
/// The error for such samples.
const TOO_FAR: &str = "out of bounds: timestamp is too far in the future";

/// The number of pooled request buffers: one per runtime worker that may be decoding.
const MAX_IDLE: usize = 8;
/// A larger decompression buffer is freed instead of pooled.
const MAX_KEPT_BYTES: usize = 4 << 20;
/// The maximum number of rejection reasons in a response.
const MAX_NAMED: usize = 10;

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
pub enum Packing {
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
pub struct Rejected(pub String);

impl From<Malformed> for Rejected {
    fn from(malformed: Malformed) -> Self {
        Self(format!("invalid remote write request: {malformed}"))
    }
}

impl From<DecodeError> for Rejected {
    fn from(error: DecodeError) -> Self {
        Self(format!("failed to decompress the body: {error}"))
    }
}

/// The rejected parts of an otherwise accepted request.
#[derive(Debug, Default)]
pub struct Refusals {
    /// The number of rejections.
    pub count: u64,
    /// The number of samples and histograms rejected because of invalid labels.
    pub invalid_samples: u64,
    /// All rejected samples and histograms, including `invalid_samples`.
    pub samples: u64,
    named: Vec<String>,
}

impl Refusals {
    /// Records a rejection.
    fn add(&mut self, reason: impl FnOnce() -> String) {
        self.count += 1;
        if self.named.len() < MAX_NAMED {
            self.named.push(reason());
        }
    }

    /// Records one rejected sample or histogram.
    fn sample(&mut self, reason: impl FnOnce() -> String) {
        self.samples += 1;
        self.add(reason);
    }

    /// Appends the metric name to the reasons that were recorded since `count` had the value `since`.
    #[inline]
    fn name_metric(&mut self, since: u64, name: &[u8]) {
        for reason in self.named.iter_mut().skip(since as usize) {
            reason
                .push_str(&format!(" (metric {:?})", String::from_utf8_lossy(&name[..name.len().min(100)])));
        }
    }

    /// Records that the `samples` of a series were rejected because of its labels.
    fn invalid(&mut self, samples: usize, reason: impl FnOnce() -> String) {
        self.invalid_samples += samples as u64;
        self.samples += samples as u64;
        self.add(reason);
    }

    /// Formats the reasons, one per line, followed by the number of omitted ones.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = self.named.join("\n");
        let more = self.count - self.named.len() as u64;
        if more > 0 {
            text.push_str(&format!("\nand {more} more"));
        }
        text
    }
}

/// Turns requests into batches.
pub struct RequestDecoder {
    identity: Identity,
    known: KnownChunks,
    options: Options,
    idle: Mutex<Vec<Memory>>,
}

/// The buffers for decoding one request.
#[derive(Default)]
struct Memory {
    unpacked: Vec<u8>,
    parsed: Parsed,
    scratch: Scratch,
}

impl RequestDecoder {
    /// Creates a decoder with an empty cache. Changing the options requires a new decoder, because they
    /// affect the cached series.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self { identity: Identity::random(), known: KnownChunks::new(), options, idle: Mutex::default() }
    }

    /// Returns the decoder's options.
    #[must_use]
    pub fn options(&self) -> Options {
        self.options
    }

    /// Decompresses and decodes a request. `now_ms` is the current time in Unix milliseconds. Partial
    /// rejections are added to `refusals`.
    ///
    /// # Errors
    /// [`Rejected`] if the whole request is invalid.
    pub fn take(
        &self,
        body: &[u8],
        packing: Packing,
        version: Version,
        now_ms: i64,
        refusals: &mut Refusals,
    ) -> Result<Taken, Rejected> {
        let mut memory = self.idle.lock().pop().unwrap_or_default();
        let unpacked = match packing {
            Packing::Snappy => unpack_snappy(body, &mut memory.unpacked),
            Packing::Zstd => unpack_zstd(body, &mut memory.unpacked),
        };
        let taken = unpacked.and_then(|len| {
            let Memory { unpacked, parsed, scratch } = &mut memory;
            self.read(&unpacked[..len], version, now_ms, parsed, scratch, refusals)
        });
        self.put_back(memory);
        taken
    }

    /// Like [`RequestDecoder::take`], for an uncompressed request.
    ///
    /// # Errors
    /// See [`RequestDecoder::take`].
    pub fn take_plain(
        &self,
        request: &[u8],
        version: Version,
        now_ms: i64,
        refusals: &mut Refusals,
    ) -> Result<Taken, Rejected> {
        let mut memory = self.idle.lock().pop().unwrap_or_default();
        let Memory { parsed, scratch, .. } = &mut memory;
        let taken = self.read(request, version, now_ms, parsed, scratch, refusals);
        self.put_back(memory);
        taken
    }

    /// Returns the cache statistics.
    #[must_use]
    pub fn stats(&self) -> ChunkStats {
        self.known.stats()
    }

    /// Evicts series that have been idle for ten minutes. Call it once per minute.
    pub fn tick(&self) {
        self.known.tick();
    }

    fn read(
        &self,
        request: &[u8],
        version: Version,
        now_ms: i64,
        parsed: &mut Parsed,
        scratch: &mut Scratch,
        refusals: &mut Refusals,
    ) -> Result<Taken, Rejected> {
        parsed.clear();
        let newest = now_ms.saturating_add(MAX_AHEAD_MS);
        match version {
            Version::V1 => v1::parse(request, &self.identity, newest, parsed, refusals)?,
            Version::V2 => {
                let uses_metadata = self.options != Options::default();
                let reading = v2::Reading { identity: &self.identity, newest, uses_metadata };
                v2::parse(request, &reading, parsed, refusals)?;
            }
        }
        let texts = Texts { request, symbols: &parsed.symbols, version };
        let assembly = Assembly {
            texts,
            parsed,
            identity: &self.identity,
            known: &self.known,
            options: &self.options,
            newest,
        };
        assembly.run(scratch, refusals)
    }

    fn put_back(&self, mut memory: Memory) {
        if memory.unpacked.capacity() > MAX_KEPT_BYTES {
            memory.unpacked = Vec::new();
        }
        memory.parsed.clear();
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(memory);
        }
    }
}

/// Decompresses a Snappy block and returns its length. The declared length is checked before allocating.
fn unpack_snappy(body: &[u8], buffer: &mut Vec<u8>) -> Result<usize, Rejected> {
    let corrupt = |error: snap::Error| Rejected(format!("invalid snappy block: {error}"));
    let declared = snap::raw::decompress_len(body).map_err(corrupt)?;
    if declared > MAX_REQUEST {
        return Err(Rejected(format!(
            "decoded size exceeds the {MAX_REQUEST} bytes limit: the snappy block declares {declared}"
        )));
    }
    if buffer.len() < declared {
        buffer.resize(declared, 0);
    }
    snap::raw::Decoder::new().decompress(body, buffer).map_err(corrupt)
}

/// Decompresses zstd and returns the length. The window size is also limited, to 8 MiB.
fn unpack_zstd(body: &[u8], buffer: &mut Vec<u8>) -> Result<usize, Rejected> {
    let mut decoder = Decoder::new(Encoding::Zstd);
    let mut output = vec![0; OUTPUT_BUFFER];
    buffer.clear();
    decoder.feed(body, &mut output, |piece| {
        if buffer.len() + piece.len() > MAX_REQUEST {
            return Err(Rejected(format!("decoded size exceeds the {MAX_REQUEST} bytes limit")));
        }
        buffer.extend_from_slice(piece);
        Ok(())
    })?;
    decoder.finish()?;
    Ok(buffer.len())
}
