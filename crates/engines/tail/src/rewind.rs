//! The backoff between repeated reads of lines that were lost downstream.
//!
//! A file has one position for all of its outputs, so each rewind also repeats the lines for the outputs that
//! have accepted them.

use std::time::{Duration, Instant};

use pacing::{Backoff, Jitter};

/// The delays between rewinds; the first rewind is immediate. The maximum bounds how long a file waits after
/// its outputs have recovered.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30), Jitter::None);

/// The last rewind of one file, which delays the next.
pub(crate) struct Rewind {
    backoff: Backoff,
    next_allowed_at: Instant,
    /// The offset that had been read before the rewind.
    repeated_until: u64,
}

impl Rewind {
    /// Records a rewind from `offset`.
    pub fn after(previous: Option<&Self>, offset: u64, now: Instant) -> Self {
        let mut backoff = previous.map_or(BACKOFF, |previous| previous.backoff.clone());
        let next_allowed_at = now + backoff.next_delay();
        Self { backoff, next_allowed_at, repeated_until: offset }
    }

    /// Whether the next rewind must wait.
    pub fn delays_next(&self, now: Instant) -> bool {
        now < self.next_allowed_at
    }

    /// Whether all repeated lines are acknowledged, which ends the backoff.
    pub fn is_recovered(&self, acknowledged: u64) -> bool {
        acknowledged >= self.repeated_until
    }
}
