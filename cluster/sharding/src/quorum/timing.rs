//! The timing constants for leases and losses.

/// Milliseconds between two reports to each node.
pub(super) const REPORT_INTERVAL_MS: u64 = 500;

/// How long a node may start slots after a majority heard from it, in ms. Tolerates two lost reports and a 2
/// s stall.
pub(super) const LEASE_MS: u64 = 4_000;

/// The maximum age of loss reports that are combined, and of ownership messages, in ms. Longer than the time
/// for an echo from all nodes: two report intervals plus one network delay.
pub(super) const MAX_MESSAGE_AGE_MS: u64 = 1_500;

/// The minimum silence before a node is considered lost, in ms. `membership` must not use less.
pub const SILENCE_MS: u64 = 6_000;

/// How long the reports of an agreed loss remain valid, in ms, so that a late report does not revive the
/// node.
pub(super) const AGREED_LOSS_TTL_MS: u64 = 5_000;

/// How long losses also need the previous electorate after a change, in ms: until all leases based only on
/// that electorate have expired.
pub(super) const HOLD_MS: u64 = LEASE_MS + MAX_MESSAGE_AGE_MS + 500;

/// The minimum interval between two reports to one node, in ms.
pub(super) const MIN_REPORT_INTERVAL_MS: u64 = 100;

const _: () = assert!(
    LEASE_MS + MAX_MESSAGE_AGE_MS < SILENCE_MS,
    "the minority must stop before the majority takes over"
);
