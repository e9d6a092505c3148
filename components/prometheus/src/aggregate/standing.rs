//! Decides whether this node may aggregate. In a network partition, both sides can scrape all targets and
//! claim all partitions, but a total must have one writer.

use std::time::Duration;

use tokio::time::Instant;

/// Writes pause when no majority was heard for this long. Heartbeats are at most 3 s apart.
const DOUBT_AFTER: Duration = Duration::from_secs(4);
/// After this long, another node may continue the totals.
const CUT_OFF_AFTER: Duration = Duration::from_millis(5500);
/// The time in which each target has one owner again after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);

/// The node's relation to the majority of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Connected,
    /// The node keeps its state, but does not write.
    InDoubt,
    /// The node holds no partitions and contributes no samples, at least until this time.
    Excluded(Instant),
}

impl Standing {
    /// Returns the standing of a node that has not heard a majority for the time of `silence`.
    pub(super) fn next(self, silence: Duration, now: Instant) -> Self {
        match self {
            _ if silence >= CUT_OFF_AFTER => Self::Excluded(now + REJOIN_TIME),
            Self::Excluded(until) if now < until => self,
            _ if silence >= DOUBT_AFTER => Self::InDoubt,
            _ => Self::Connected,
        }
    }

    pub(super) fn is_excluded(self) -> bool {
        matches!(self, Self::Excluded(_))
    }
}
