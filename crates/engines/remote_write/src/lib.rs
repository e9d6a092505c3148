//! Remote write as a [`delivery`] protocol: requests built from precompressed templates, response
//! classification, and backlog transfer to other nodes.
//!
//! The crate is independent of the configuration language and the HTTP client. A component provides a
//! [`Config`] and an implementation of [`Post`], and passes [`Delivery::consumer`] to the producers of
//! batches.

mod backlog;
mod batch;
mod classify;
mod codec;
mod config;
#[doc(hidden)] // for benches
pub mod encode;
mod endpoint;
mod metadata;
mod metrics;
mod negotiation;
mod replica;
mod reports;
mod retention;
mod route;
mod rules;
mod send;
mod sender;
mod tenants;

pub use batch::{FIRST_PUSH_SOURCE, QueuedBatch, RECEIVED_SOURCES, shared_push_source};
pub use config::{Config, ConfigError, MetadataConfig};
pub use delivery::{Activity, BacklogReport, Coordinator, Decision, MAX_ROUND_SOURCES, PeerState, Round};
pub use delivery::{
    BufferConfig, DEFAULT_DISK_BYTES, DEFAULT_MEMORY_BYTES, DiskConfig, DrainResult, FINAL_RESPONSE_TIMEOUT,
    Failure, MIN_DISK_BYTES, QueueConfig, RateLimit, SendOrder, StartError, Status, SyncPolicy,
    VOLUME_PERCENT,
};
pub use delivery::{DeadLetters, EnqueueError, MalformedRecord, Payload, TenantBound, TenantHash};
pub use encode::{Content, Message, Tally};
pub use endpoint::{Delivery, EndpointQueue, MetricsGuard};
pub use metrics::Metrics;
pub use negotiation::{Compression, Encoding};
pub use retention::Retention;
pub use route::Route;
pub use rules::Relabel;
pub use send::{
    EXCERPT_BYTES, Post, PostError, RETRY_ATTEMPT, Response, VERSION, VICTORIA_METRICS_VERSION,
    WrittenCounts, written,
};
pub use tenants::{MAX_TENANT_BYTES, TenantConfig, is_valid_tenant};
pub use transfer::{Adapter, FrameWriter, Receiver, Reply, Router, SettingsHash};

/// Fuzzing entry point for transferred frames and the records of the disk queue.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    transfer::fuzz_frame::<QueuedBatch>(data);
    delivery::fuzz_codec::<codec::ColumnCodec>(data);
}

/// Fuzzing entry point for the dead letters of the queue in a directory.
#[doc(hidden)]
pub fn fuzz_dead_letters(queue: &std::path::Path) {
    delivery::fuzz_dead_letters::<QueuedBatch>(queue);
}
