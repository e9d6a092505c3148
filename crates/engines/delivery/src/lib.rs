//! Delivery to an endpoint: a bounded, durable queue, shards that keep the order of each source, and one
//! policy for retrying, splitting, isolating and dropping requests.
//!
//! The crate is independent of signals and wire formats. A signal provides a [`Payload`], a [`Codec`] for its
//! records on disk, and a [`Protocol`] that encodes requests and classifies responses.

mod budget;
mod config;
mod counters;
mod delivery;
mod endpoint;
mod family;
mod largest;
mod ordering;
mod partitions;
mod payload;
mod protocol;
mod queue;
mod reports;
mod response;
mod retry;
mod shards;
mod spool;
mod status;
#[cfg(test)]
mod testing;
mod worker;

pub use budget::Quota;
pub use config::{
    BufferConfig, Config, ConfigError, DEFAULT_DISK_BYTES, DEFAULT_MEMORY_BYTES, DiskConfig, MIN_DISK_BYTES,
    QueueConfig, RetryLimit, VOLUME_PERCENT, WhenFull,
};
pub use counters::{Counters, GaugeShare, Pending};
pub use delivery::{Delivery, Opened, StartError, Undelivered};
pub use endpoint::Endpoint;
pub use ordering::{Activity, BacklogReport, Coordinator, Decision, MAX_ROUND_SOURCES, PeerState, Round};
pub use payload::{Codec, Head, Malformed, Order, Payload, Records};
pub use protocol::{Built, Protocol};
pub use queue::Refused;
pub use response::{Outcome, RejectedRows, Response, classify, is_web_page, is_wrong_url};
pub use retry::{Backoff, retry_after};
pub use spool::{Backlog, Cause, Inspection, Problem, inspect};
pub use spool::{Damage, DamageCause, LostRows, create_private_directory};
pub use spool::{Log, Losses, is_drained, is_in_use, lend, rows_on_disk};
pub use status::{Failure, Occasionally, Status};
pub use worker::{ANSWER_PATIENCE, Drained};
