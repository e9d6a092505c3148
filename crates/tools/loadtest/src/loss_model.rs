//! The time limits of the cluster's guarantees, as `docs/concepts/cluster.md#failures` and
//! `docs/concepts/delivery.md` state them. Every test derives its allowed losses from these.

/// Peers take over the targets of a node whose connections break within this time.
pub const TAKEOVER_MS: i64 = 5_000;
/// How much longer they may take if the node's address does not refuse connections.
pub const SILENT_DETECTION_MS: i64 = 7_000;
/// A claim waits at most this long for a silent member.
pub const CONSENT_MS: i64 = 10_000;
/// Each target has one owner within this time after a suspension or a partition begins or ends.
pub const RECOVERY_MS: i64 = 10_000;
/// A node writes undelivered samples to disk within about a second. The rest is a margin for disk latency.
pub const UNSYNCED_MS: i64 = 2_000;
/// The time between the moment at which an aggregate is due and its output.
pub const OUTPUT_LAG_MS: i64 = 1_000;
/// A new node becomes a voter within this time: a second, and the next heartbeat.
pub const VOTER_ADMISSION_MS: i64 = 3_000;
