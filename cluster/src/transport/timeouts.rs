//! The timeouts between peers.

use std::time::Duration;

use crate::membership::table::MAX_HEARTBEAT_INTERVAL;

/// The TCP connect timeout. A host that drops packets must not delay a join, and a healthy one responds
/// within milliseconds even across regions.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The handshake timeout, including the accepter's check of a new peer's address (2 s).
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum duration of a dial: connect and handshake.
pub(crate) const LONGEST_DIAL: Duration = CONNECT_TIMEOUT.saturating_add(HANDSHAKE_TIMEOUT);

/// Returns the heartbeat interval for a cluster of `nodes` nodes. Each heartbeat costs 50 bytes, so the
/// largest clusters use the longest interval that the member table allows.
pub(crate) fn heartbeat_interval(nodes: usize) -> Duration {
    if nodes <= 600 { Duration::from_secs(2) } else { MAX_HEARTBEAT_INTERVAL }
}

/// The silence after which a stream is closed. Longer than the tolerated 5 s stall of a peer.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
