//! Bounds the responses that the library fetches, and its queue of records. [`crate::decompression`] bounds
//! what a response expands to.

use rdkafka::ClientConfig;

use super::Record;

/// The queue may use this fraction of the memory limit.
const QUEUE_DIVISOR: usize = 32;
/// A larger queue does not increase throughput, because it already holds several responses.
const MAX_QUEUE_BYTES: usize = 16 << 20;
/// A fetch may use this fraction of the memory limit, so that typical logs decompress without a deferral.
const FETCH_DIVISOR: usize = 1024;
/// The library's minimum. A broker returns at least one record batch, whatever its size.
const MIN_FETCH_BYTES: usize = 1000;
/// A response may use this fraction of the memory limit.
const RESPONSE_DIVISOR: usize = 4;
/// The bounds of that size. The lower one leaves space for the metadata of a large cluster.
const MIN_RESPONSE_BYTES: usize = 16 << 20;
const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// The limits of one client.
pub(super) struct Limits {
    memory_limit: usize,
    fetch_bytes: usize,
}

impl Limits {
    pub(super) fn new(configured_fetch_bytes: i32, memory_limit: usize) -> Self {
        let configured = usize::try_from(configured_fetch_bytes).unwrap_or(0);
        let affordable = configured.min(memory_limit / FETCH_DIVISOR);

        Self { memory_limit, fetch_bytes: affordable.clamp(MIN_FETCH_BYTES, MAX_RESPONSE_BYTES / 2) }
    }

    /// Returns the size of the queue at which the library stops fetching.
    pub(super) fn queue_bytes(&self) -> usize {
        (self.memory_limit / QUEUE_DIVISOR).clamp(1 << 20, MAX_QUEUE_BYTES)
    }

    pub(super) fn configure(&self, properties: &mut ClientConfig) {
        let response_bytes =
            (self.memory_limit / RESPONSE_DIVISOR).clamp(MIN_RESPONSE_BYTES, MAX_RESPONSE_BYTES);

        properties
            .set("queued.max.messages.kbytes", (self.queue_bytes() >> 10).to_string())
            .set("queued.min.messages", (self.queue_bytes() / Record::OVERHEAD).to_string())
            // The default would leave the queue empty for most of a second.
            .set("fetch.queue.backoff.ms", "10")
            .set("fetch.error.backoff.ms", "250")
            .set("receive.message.max.bytes", response_bytes.to_string())
            .set("message.max.bytes", MIN_FETCH_BYTES.to_string())
            .set("fetch.max.bytes", self.fetch_bytes.to_string());
    }
}
