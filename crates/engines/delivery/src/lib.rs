//! Delivery to an endpoint: a bounded, durable queue, shards that keep the order of each source, and one
//! policy for retrying, splitting and giving up requests.
//!
//! The crate is independent of signals and wire formats. A signal provides a [`Payload`], a [`Codec`] for its
//! records on disk, and a [`Protocol`] that encodes requests and classifies responses.

mod account;
mod budget;
mod config;
mod counters;
mod dead_letters;
mod delivery;
mod endpoint;
mod files;
mod linger;
mod ordering;
mod partition_key;
mod partitions;
mod payload;
mod protocol;
mod queue;
mod range_set;
mod rate_limit;
mod read_gate;
mod records;
mod rejected_share;
mod response;
mod retry;
mod shards;
mod size_limit;
mod sizing;
mod spool;
mod spooler;
mod status;
mod tenant_id;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod throughput_tests;
mod worker;

pub use account::RowTotals;
pub use budget::limit_volume;
pub use config::{
    BufferConfig, Config, DEFAULT_DISK_BYTES, DEFAULT_MEMORY_BYTES, DiskConfig, MIN_DISK_BYTES, QueueConfig,
    RateLimit, RetryLimit, SendOrder, SyncPolicy, VOLUME_PERCENT, WhenFull,
};
pub use counters::{Counters, GaugeShare, PendingGauge};
pub use dead_letters::{
    DeadLetterGroup, DeadLetterRegistry, DeadLetterSummary, DeadLetters, DropReason, EndpointId, LetterBatch,
    LetterExport, ReplayReport, read_dead_letters,
};
pub use delivery::{Delivery, OpenedDelivery, StartError};
pub use endpoint::Endpoint;
pub use error_kind::{ClassifiedError, ErrorKind};
pub use files::create_private_directory;
pub use ordering::{Activity, BacklogReport, Coordinator, Decision, MAX_ROUND_SOURCES, PeerState, Round};
pub use partition_key::TenantHash;
pub use payload::{Codec, MalformedRecord, OrderRequirement, Payload, RecordHeader};
pub use protocol::OmittedRows;
pub use protocol::{BuiltRequest, Protocol, StreamId};
pub use queue::{EnqueueError, HeldPushes, Release, TenantBound};
pub use records::Records;
pub use rejected_share::HeavyRejection;
pub use response::{MISSING_TENANT_RESPONSE, Meaning, Outcome, RejectedRows, Response, wording};
pub use retry::retry_after;
pub use spool::{Cause, Inspection, Log, Losses, Problem, inspect, is_in_use, rows_on_disk};
pub use status::{Failure, LogRateLimiter, Status};
pub use tenant_id::{MAX_TENANT_BYTES, is_valid_tenant};
pub use worker::{DrainResult, FINAL_RESPONSE_TIMEOUT, Undelivered};

#[doc(hidden)]
pub use self::{
    dead_letters::fuzz_dead_letters,
    payload::fuzz_codec,
    spool::{fuzz_acknowledged, fuzz_segment},
};
