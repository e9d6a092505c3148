//! The time of day, for code that also runs in virtual time (docs/development/simulation.md).
//!
//! tokio's paused time affects only its `Instant`. Code that compares sample timestamps or the start times of
//! nodes with the present needs a wall clock that advances with it.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

thread_local! {
    /// Per thread, because the tests of one process each have their own virtual time.
    static VIRTUAL_ORIGIN: Cell<Option<VirtualOrigin>> = const { Cell::new(None) };
}

/// The start of a virtual wall clock.
#[derive(Clone, Copy, Debug)]
pub struct VirtualOrigin {
    /// A reading of tokio's clock.
    pub instant: Instant,
    /// The time of day at that reading.
    pub time: SystemTime,
}

impl VirtualOrigin {
    /// Makes [`now`] follow tokio's clock on the calling thread.
    pub fn install(self) {
        VIRTUAL_ORIGIN.set(Some(self));
    }
}

/// Returns the system's time, unless this thread has a [`VirtualOrigin`].
#[must_use]
pub fn now() -> SystemTime {
    VIRTUAL_ORIGIN.get().map_or_else(SystemTime::now, |origin| origin.time + origin.instant.elapsed())
}

/// Returns the time that has passed since `earlier`, or zero if that is in the future.
#[must_use]
pub fn since(earlier: SystemTime) -> Duration {
    now().duration_since(earlier).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test(start_paused = true)]
    async fn virtual_time_applies_only_to_its_thread() {
        VirtualOrigin { instant: Instant::now(), time: UNIX_EPOCH }.install();
        tokio::time::sleep(HOUR).await;

        assert_eq!(since(UNIX_EPOCH), HOUR);
        assert_eq!(since(UNIX_EPOCH + 2 * HOUR), Duration::ZERO);
        assert!(std::thread::spawn(now).join().unwrap() > UNIX_EPOCH + 24 * HOUR);
    }
}
