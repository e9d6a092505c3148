//! Detects a node that stalls repeatedly. Each stall releases its keys, and it would claim them again only to
//! stall before it has scraped them.

use std::time::Duration;

use tokio::time::Instant;

/// A stall that follows the previous one within this time shows that the cause persists.
const REPEAT_WINDOW: Duration = Duration::from_secs(15);
/// A node that has not synchronized this long after a stall is still starved.
const RESYNC_TIME: Duration = Duration::from_secs(5);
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

    /// Records that scraping is still paused. Further stalls are not detected in that state.
    pub(super) fn record_unsynchronized(&mut self, now: Instant) {
        if let Self::Single(at) | Self::Repeated(at) = *self
            && now - at >= RESYNC_TIME
            && self.is_recent(now)
        {
            self.record(now);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_impaired_for_as_long_as_it_cannot_synchronize() {
        let start = Instant::now();
        let mut stalls = Stalls::default();
        stalls.record(start);

        for elapsed in (0..60).step_by(3).map(Duration::from_secs) {
            stalls.record_unsynchronized(start + elapsed);
            assert_eq!(stalls.is_impaired(start + elapsed), elapsed >= RESYNC_TIME);
        }
    }
}
