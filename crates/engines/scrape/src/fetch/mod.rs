//! Performs one scrape over HTTP: sends the request, checks the response head, and streams the body into the
//! target's series. The engine handles scheduling and the outcome.

mod body;
mod error;
mod failure_log;
mod media_type;
mod negotiation;
mod one_shot;
mod pool;
mod request;
mod transport;

use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode, header};
use http_body::Body;
use net::{Decoder, Encoding, OneShotInflater};
use tokio::time::{Instant, timeout_at};

pub use error::{FailureKind, ScrapeError};
pub(crate) use failure_log::FailureLog;
pub use negotiation::ContentTypeError;
pub(crate) use pool::BufferPool;
pub(crate) use request::{RequestParts, shared_headers};
pub use transport::{HttpTransport, ResponseFuture, Transport, TransportError};

use crate::series::{SampleCounts, ScrapeOutput, SeriesError, Session, TargetSeries};
use crate::settings::{Format, ScrapeProtocol};
use body::TimedBody;
use negotiation::check_content_type;
use one_shot::CompressedBody;
use pool::{Inflaters, OUTPUT_BUFFER_SIZE, WorkBuffers};

/// A compressed body may be this much longer than its content: headers, checksums, incompressible data.
const WIRE_SLACK: u64 = 64 << 10;
/// Compressed data is inflated in pieces of this size, and the task can yield between them. Most bodies are
/// one piece.
const INFLATE_CHUNK_SIZE: usize = 16 << 10;
/// The number of decoded bytes after which the task yields.
const YIELD_AFTER_BYTES: u64 = 1 << 20;

/// The buffers of a failed scrape still hold its new series. After a larger body they are freed, not pooled.
const MAX_POOLED_FAILURE_BYTES: u64 = 1 << 20;

/// The size limit of a decoded body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BodyLimit {
    pub(crate) bytes: u64,
    pub(crate) option: &'static str,
}

impl BodyLimit {
    /// Returns the lower of the job's limit and the process-wide limit. A job limit of 0 means none.
    pub(crate) fn new(job: u64, process: u64) -> Self {
        if job > 0 && job < process {
            Self { bytes: job, option: "body_size_limit" }
        } else {
            Self { bytes: process, option: "--scrape.max-body-size" }
        }
    }
}

/// The limits and the fallback format of a scrape.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchOptions {
    pub(crate) timeout: Duration,
    pub(crate) limit: BodyLimit,
    pub(crate) fallback: Option<ScrapeProtocol>,
    /// The memory limit for new series, histograms and exemplars, in bytes.
    pub(crate) max_memory: usize,
}

/// The result of a scrape.
#[derive(Debug)]
pub(crate) struct FetchOutcome {
    pub(crate) result: Result<ScrapeOutput, ScrapeError>,
    pub(crate) counts: SampleCounts,
    /// Decoded bytes of the body; −1 if the limit was breached, 0 if the scrape failed otherwise.
    pub(crate) body_size: i64,
}

impl FetchOutcome {
    /// Returns the outcome of a scrape without a complete body. As in Prometheus, it has no samples.
    pub(crate) fn failed(error: ScrapeError) -> Self {
        let body_size = if matches!(error, ScrapeError::BodySize { .. }) { -1 } else { 0 };
        Self { result: Err(error), counts: SampleCounts::default(), body_size }
    }
}

/// Scrapes a target once. A failure leaves its series state unchanged.
pub(crate) async fn scrape(
    transport: &dyn Transport,
    request: &RequestParts,
    options: FetchOptions,
    (series, timestamp): (&mut TargetSeries, i64),
    pool: &BufferPool,
) -> FetchOutcome {
    let deadline = Instant::now() + options.timeout;

    let response = match timeout_at(deadline, transport.send(request.build())).await {
        Ok(Ok(response)) => response.map(|body| TimedBody::new(body, options.timeout, deadline)),
        Ok(Err(error)) => return FetchOutcome::failed(error.into()),
        Err(_) => {
            let error = ScrapeError::Timeout { after: options.timeout, deadline, response_started: false };
            return FetchOutcome::failed(error);
        }
    };

    let content_type = response.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let format = check_content_type(content_type, options.fallback);

    let mut buffers = pool.take();
    let WorkBuffers { scratch, inflaters } = &mut *buffers;
    let session = series
        .begin(timestamp, format.clone().unwrap_or_default(), scratch)
        .with_max_memory(options.max_memory);
    let mut reader = ResponseReader {
        session,
        format,
        pool,
        limit: options.limit,
        decoded: 0,
        decoded_at_yield: 0,
        compression: None,
    };

    let read = reader.read(response, inflaters).await;

    let is_small = reader.decoded <= MAX_POOLED_FAILURE_BYTES;
    let outcome = reader.outcome(read);
    if is_small || outcome.result.is_ok() {
        pool.release(buffers);
    }
    outcome
}

/// Reads one response into a session.
struct ResponseReader<'a> {
    session: Session<'a>,
    /// An error here matters only if there is a body. As in Prometheus, an empty response succeeds with any
    /// content type.
    format: Result<Format, ContentTypeError>,
    pool: &'a BufferPool,
    limit: BodyLimit,
    decoded: u64,
    /// The decoded size at the last yield.
    decoded_at_yield: u64,
    /// The `Content-Encoding` of the response, if it names an unsupported compression.
    compression: Option<Box<str>>,
}

/// A body with an unsupported `compression` cannot be parsed, so the compression is reported as the cause.
fn to_scrape_error(error: SeriesError, compression: Option<Box<str>>) -> ScrapeError {
    match (error, compression) {
        (SeriesError::Syntax(_) | SeriesError::Protobuf(_), Some(compression)) => {
            ScrapeError::Encoding(compression)
        }
        (error, _) => error.into(),
    }
}

impl ResponseReader<'_> {
    fn outcome(self, read: Result<(), ScrapeError>) -> FetchOutcome {
        let body_size = i64::try_from(self.decoded).unwrap_or(i64::MAX);
        let counts = self.session.counts();

        match read.map(|()| self.session.finish()) {
            Ok(Ok(scraped)) => FetchOutcome { counts: scraped.counts, result: Ok(scraped), body_size },
            // As in Prometheus, the size is reported even if the content is invalid.
            Ok(Err((error, counts))) => {
                FetchOutcome { result: Err(to_scrape_error(error, self.compression)), counts, body_size }
            }
            Err(ScrapeError::Series(error)) => {
                FetchOutcome { result: Err(to_scrape_error(error, self.compression)), counts, body_size }
            }
            Err(error) => FetchOutcome::failed(error),
        }
    }

    async fn read<B>(
        &mut self,
        response: Response<TimedBody<B>>,
        inflaters: &mut Inflaters,
    ) -> Result<(), ScrapeError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let (head, mut body) = response.into_parts();
        if head.status != StatusCode::OK {
            body.drain().await;
            return Err(ScrapeError::Status(head.status));
        }

        let encoding = head
            .headers
            .get(header::CONTENT_ENCODING)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        let read = if encoding == "gzip" {
            self.read_gzip(&mut body, inflaters).await
        } else {
            // As in Prometheus, other encodings are ignored. The header is kept to explain a parse error.
            self.compression = is_compression(encoding).then(|| encoding.chars().take(50).collect());
            self.read_plain(&mut body).await
        };

        if matches!(read, Err(ScrapeError::Series(_) | ScrapeError::ContentType(_))) {
            body.drain().await;
        }
        read
    }

    async fn read_plain<B>(&mut self, body: &mut TimedBody<B>) -> Result<(), ScrapeError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        while let Some(data) = body.next_chunk().await? {
            self.process_in_steps(&data).await?;
        }
        Ok(())
    }

    /// Processes decoded bytes, and lets other tasks run if there are many.
    async fn process_in_steps(&mut self, bytes: &[u8]) -> Result<(), ScrapeError> {
        for (index, step) in bytes.chunks(YIELD_AFTER_BYTES as usize).enumerate() {
            if index > 0 {
                tokio::task::yield_now().await;
            }
            self.process(step)?;
        }
        Ok(())
    }

    async fn read_gzip<B>(
        &mut self,
        body: &mut TimedBody<B>,
        inflaters: &mut Inflaters,
    ) -> Result<(), ScrapeError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let Inflaters { one_shot, gunzip } = inflaters;
        let mut compressed = CompressedBody::new();
        let mut next_data = body.next_chunk().await?;
        while let Some(data) = &next_data
            && compressed.try_append(data)
        {
            next_data = body.next_chunk().await?;
        }

        if next_data.is_none() && self.inflate_one_shot(&compressed, one_shot.get_or_insert_default()).await?
        {
            return Ok(());
        }

        let gunzip = gunzip.get_or_insert_with(|| Box::new(Decoder::new(Encoding::Gzip)));
        gunzip.reset();
        let mut compressed_size = compressed.bytes.len() as u64;
        self.inflate(&compressed.bytes, gunzip).await?;
        drop(compressed);

        while let Some(data) = next_data {
            compressed_size += data.len() as u64;
            // Corrupt data may never produce output, so the compressed size is limited too.
            if compressed_size > self.limit.bytes.saturating_add(WIRE_SLACK) {
                return Err(self.too_large());
            }
            self.inflate(&data, gunzip).await?;
            next_data = body.next_chunk().await?;
        }
        Ok(gunzip.finish()?)
    }

    /// Processes a complete body if it can be inflated in one step. Otherwise returns false and consumes
    /// nothing.
    async fn inflate_one_shot(
        &mut self,
        body: &CompressedBody,
        one_shot: &mut OneShotInflater,
    ) -> Result<bool, ScrapeError> {
        let Some(len) = body.content_len() else { return Ok(false) };
        if len > OUTPUT_BUFFER_SIZE {
            let Some(mut output) = self.pool.lock_large_output(len) else { return Ok(false) };
            let Some(text) = one_shot.inflate(&body.bytes, &mut output) else { return Ok(false) };
            return self.process_in_steps(text).await.map(|()| true);
        }

        let mut output = self.pool.take_output();
        let processed = match one_shot.inflate(&body.bytes, &mut output) {
            Some(text) => self.process(text).map(|()| true),
            None => Ok(false),
        };
        self.pool.release_output(output);
        processed
    }

    /// Inflates and processes part of a compressed body.
    async fn inflate(&mut self, data: &[u8], gunzip: &mut Decoder) -> Result<(), ScrapeError> {
        let mut output = self.pool.take_output();
        for chunk in data.chunks(INFLATE_CHUNK_SIZE) {
            gunzip.feed(chunk, &mut output, |bytes| self.process(bytes))?;
            if self.decoded - self.decoded_at_yield > YIELD_AFTER_BYTES {
                self.decoded_at_yield = self.decoded;
                tokio::task::yield_now().await;
            }
        }
        self.pool.release_output(output);
        Ok(())
    }

    /// Processes decoded bytes.
    fn process(&mut self, bytes: &[u8]) -> Result<(), ScrapeError> {
        self.decoded += bytes.len() as u64;
        // As in Prometheus, a body of exactly the limit fails.
        if self.decoded >= self.limit.bytes {
            return Err(self.too_large());
        }
        self.format.clone()?;
        Ok(self.session.feed(bytes)?)
    }

    fn too_large(&self) -> ScrapeError {
        ScrapeError::BodySize { limit: self.limit.bytes, option: self.limit.option }
    }
}

/// Returns whether a `Content-Encoding` names a compression.
fn is_compression(encoding: &str) -> bool {
    let known = ["gzip", "x-gzip", "deflate", "zstd", "br", "compress", "x-compress"];
    encoding.split(',').any(|name| known.iter().any(|known| name.trim().eq_ignore_ascii_case(known)))
}

#[cfg(test)]
mod tests;
