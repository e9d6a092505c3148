//! The end of a transfer, and the time that is reserved for its last responses.
//!
//! A frame without a response stays on this node until `confirmation` finds out whether the other node has
//! accepted it. That can fail, so a frame starts only if its response is expected well before the end.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::SendError;

/// The reserve for a response that is later than expected. A node waits this long for its disk.
const MAX_RESERVE: Duration = Duration::from_secs(2);
/// A short transfer reserves at most its duration divided by this.
const RESERVE_DIVISOR: u32 = 8;

/// The time limits of a transfer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// No frame starts after this time.
    last_start: Instant,
    /// No response is awaited after this time.
    end: Instant,
}

impl Deadline {
    /// Returns the limits of a transfer that starts now and lasts until `end`.
    pub fn new(end: Instant) -> Self {
        let duration = end.saturating_duration_since(Instant::now());
        let reserve = (duration / RESERVE_DIVISOR).min(MAX_RESERVE);

        Self { last_start: end - reserve, end }
    }

    /// Returns the time in which frames may still start.
    pub fn time_left(self) -> Duration {
        self.last_start.saturating_duration_since(Instant::now())
    }

    /// Returns whether no further frame may start.
    pub fn has_passed(self) -> bool {
        self.time_left().is_zero()
    }

    /// Prevents further frames.
    pub fn expire(&mut self) {
        self.last_start = Instant::now();
    }

    /// Returns whether a response that arrives after `delay` is still awaited.
    pub fn awaits_response_after(self, delay: Duration) -> bool {
        Instant::now() + delay < self.end
    }

    /// Waits for a response until the end of the transfer.
    pub async fn wait_for<T>(
        self,
        request: impl Future<Output = Result<T, SendError>>,
    ) -> Result<T, SendError> {
        let too_late = |_| SendError::Temporary("no response before the end of the grace period".to_owned());
        timeout_at(self.end, request).await.map_err(too_late)?
    }
}
