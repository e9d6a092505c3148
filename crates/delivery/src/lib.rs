//! The way to an endpoint: a bounded, durable queue, shards that keep the order of every source, and retries.
//! It knows no signal and no protocol: those give a [`Payload`], a [`Codec`] for its records on disk, and a
//! [`Protocol`] that makes requests and sends them.

mod budget;
mod config;
mod counters;
mod delivery;
mod endpoint;
mod largest;
mod payload;
mod protocol;
mod queue;
mod reports;
mod retry;
mod shards;
mod spool;
mod status;
#[cfg(test)]
mod testing;

pub use budget::Quota;
pub use config::{
    BufferConfig, Config, ConfigError, DEFAULT_DISK_BYTES, DEFAULT_MEMORY_BYTES, DiskConfig, MIN_DISK_BYTES,
    QueueConfig, VOLUME_PERCENT, WhenFull,
};
pub use counters::Counters;
pub use delivery::{ANSWER_PATIENCE, Delivery, Drained, Opened, StartError};
pub use endpoint::Endpoint;
pub use largest::Largest;
pub use payload::{Codec, Head, Malformed, Payload, Records};
pub use protocol::{Built, Protocol, Verdict};
pub use queue::Refused;
pub use retry::{Backoff, ELSEWHERE, retry_after};
pub use spool::{Log, Losses, is_drained, is_in_use, lend, rows_on_disk};
pub use status::{Failure, Occasionally, Status};
