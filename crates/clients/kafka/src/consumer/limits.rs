//! Bounds the responses that the library fetches, and its queue.

use rdkafka::ClientConfig;

/// The queue may use this fraction of the memory limit.
const QUEUE_DIVISOR: usize = 32;
/// A larger queue does not increase throughput, because it already holds several responses.
const MAX_QUEUE_BYTES: usize = 16 << 20;
/// The memory that the library needs for a queued envelope in addition to its content. A record needs less.
const ENVELOPE_OVERHEAD: usize = 1024;
/// A fetch may use this fraction of the memory limit. Each broker has a fetch in flight, and a response of
/// tiny batches takes 15 times its size.
const FETCH_DIVISOR: usize = 1024;
/// The library's minimum. A broker returns at least one record batch, whatever its size.
const MIN_FETCH_BYTES: usize = 1000;
/// The responses of all brokers together may use this fraction of the memory limit. Each exists twice while
/// it is parsed.
const ALL_RESPONSES_DIVISOR: usize = 8;
/// Every broker may send this much, which exceeds its default limit for a batch (`message.max.bytes`).
const MIN_RESPONSE_SHARE_BYTES: usize = 1280 << 10;
/// The C allocator may keep freed blocks below this fraction of the memory limit. That includes the responses
/// that respect the size of a fetch, so reusing their memory costs no page faults.
const KEPT_BLOCK_DIVISOR: usize = 128;
/// A response that is fetched alone may use this fraction of the memory limit.
const RESPONSE_DIVISOR: usize = 4;
/// The bounds of that size. The lower one leaves space for the metadata of a large cluster.
const MIN_RESPONSE_BYTES: usize = 16 << 20;
const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// The limits of one client.
#[derive(Clone, Copy)]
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

    /// Returns the size of the largest response that is ever accepted.
    pub(super) fn max_response_bytes(&self) -> usize {
        (self.memory_limit / RESPONSE_DIVISOR).clamp(MIN_RESPONSE_BYTES, MAX_RESPONSE_BYTES)
    }

    /// Returns the size of the largest response on each of so many connections.
    pub(super) fn response_share(&self, connections: usize) -> usize {
        let share = self.memory_limit / ALL_RESPONSES_DIVISOR / connections.max(1);

        // A response has a header for each partition in addition to the fetched bytes.
        share.max(MIN_RESPONSE_SHARE_BYTES).max(2 * self.fetch_bytes)
    }

    /// Returns the size from which the library's freed blocks must return to the system.
    pub(super) fn kept_block_bytes(&self) -> usize {
        self.memory_limit / KEPT_BLOCK_DIVISOR
    }

    pub(super) fn configure(&self, properties: &mut ClientConfig) {
        properties
            // The envelopes depend on the checksum function.
            .set("check.crcs", "true")
            .set("queued.max.messages.kbytes", (self.queue_bytes() >> 10).to_string())
            .set("queued.min.messages", (self.queue_bytes() / ENVELOPE_OVERHEAD).to_string())
            // The default would leave the queue empty for most of a second.
            .set("fetch.queue.backoff.ms", "10")
            .set("fetch.error.backoff.ms", "250")
            .set("receive.message.max.bytes", self.max_response_bytes().to_string())
            .set("message.max.bytes", MIN_FETCH_BYTES.to_string())
            .set("fetch.max.bytes", self.fetch_bytes.to_string());
    }
}
