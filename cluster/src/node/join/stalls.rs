//! Detects a node that stalls repeatedly. Each stall releases its keys, and it would claim them again only to
//! stall before it has scraped them.

use std::time::Duration;

use tokio::time::Instant;

/// A stall that follows the previous one within this time shows that the cause persists.
const REPEAT_WINDOW: Duration = Duration::from_secs(15);
/// How long the node must run without a stall before it takes keys again.
const RECOVERY_TIME: Duration = Duration::from_secs(20);

/// The recent stalls of this node.
#[derive(Clone, Copy, Default)]
pub(super) enum Stalls {
    #[default]
    None,
    /// The time of a stall that did not follow another one.
    Single(Instant),
    /// The time of the latest of several stalls.
    Repeated(Instant),
}

impl Stalls {
    /// Records a stall that ended at `now`.
    pub(super) fn record(&mut self, now: Instant) {
        *self = if self.is_recent(now) { Self::Repeated(now) } else { Self::Single(now) };
    }

    /// Returns whether another stall would count as a repetition.
    pub(super) fn is_recent(self, now: Instant) -> bool {
        match self {
            Self::None => false,
            Self::Single(at) => now - at < REPEAT_WINDOW,
            Self::Repeated(at) => now - at < RECOVERY_TIME,
        }
    }

    /// Returns whether the node is likely to stall again.
    pub(super) fn is_impaired(self, now: Instant) -> bool {
        matches!(self, Self::Repeated(at) if now - at < RECOVERY_TIME)
    }
}
