//! Bounds the responses that the library fetches, and its queue.
//!
//! The library decompresses a whole response at once, so only the size of a fetch bounds that memory.

use rdkafka::ClientConfig;

/// The queue may use this fraction of the memory limit.
const QUEUE_DIVISOR: usize = 32;
/// A larger queue does not increase throughput, because it already holds several responses.
const MAX_QUEUE_BYTES: usize = 16 << 20;
/// The queue holds one record for so many of its bytes. The library counts only the values towards its size.
const QUEUE_BYTES_PER_RECORD: usize = 1024;
/// A fetch may use this fraction of the memory limit. Each broker has a fetch in flight, and a response of
/// compressed log lines takes tens of times its size.
const FETCH_DIVISOR: usize = 1024;
/// The library's minimum. A broker returns at least one record batch, whatever its size.
const MIN_FETCH_BYTES: usize = 1000;
/// A record may use this fraction of the memory limit. The pipeline copies it several times.
const RECORD_DIVISOR: usize = 8;
/// The C allocator may keep freed blocks below this fraction of the memory limit. That includes the responses
/// that respect the size of a fetch, so reusing their memory costs no page faults.
const KEPT_BLOCK_DIVISOR: usize = 128;
/// A response, or a decompressed zstd batch, may use this fraction of the memory limit.
const RESPONSE_DIVISOR: usize = 4;
/// The bounds of that size. A rejected response stops the partitions of its broker, so the lower one
/// exceeds the largest request that a broker accepts by default (`socket.request.max.bytes`).
const MIN_RESPONSE_BYTES: usize = 128 << 20;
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
    fn max_response_bytes(&self) -> usize {
        (self.memory_limit / RESPONSE_DIVISOR).clamp(MIN_RESPONSE_BYTES, MAX_RESPONSE_BYTES)
    }

    /// Returns the size above which a record is skipped.
    pub(super) fn max_record_bytes(&self) -> usize {
        self.memory_limit / RECORD_DIVISOR
    }

    /// Returns the size from which the library's freed blocks must return to the system.
    pub(super) fn kept_block_bytes(&self) -> usize {
        self.memory_limit / KEPT_BLOCK_DIVISOR
    }

    pub(super) fn configure(&self, properties: &mut ClientConfig) {
        properties
            .set("queued.max.messages.kbytes", (self.queue_bytes() >> 10).to_string())
            .set("queued.min.messages", (self.queue_bytes() / QUEUE_BYTES_PER_RECORD).to_string())
            // The default would leave the queue empty for most of a second.
            .set("fetch.queue.backoff.ms", "10")
            .set("fetch.error.backoff.ms", "250")
            .set("receive.message.max.bytes", self.max_response_bytes().to_string())
            .set("message.max.bytes", MIN_FETCH_BYTES.to_string())
            .set("fetch.max.bytes", self.fetch_bytes.to_string());
    }
}
