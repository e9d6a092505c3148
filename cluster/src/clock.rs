//! A node's two clocks: a monotonic clock for timeouts and a steady wall clock for slots. All components of a
//! node share them, so a slot starts at the same time for a scrape loop and for the ownership machine.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    ownership::Now,
    slots::{Reading, SteadyClock},
};

/// A node's clock; clones share it.
#[derive(Clone)]
pub struct Clock {
    shared: Arc<Shared>,
}

struct Shared {
    origin: Instant,
    /// With virtual time: the wall time at the origin.
    virtual_start: Option<Duration>,
    /// With virtual time: the sum of all steps, in milliseconds.
    stepped_ms: AtomicI64,
    steady: Mutex<SteadyClock>,
    has_jumped_back: AtomicBool,
}

impl Clock {
    /// The system's clocks.
    #[must_use]
    pub fn system() -> Self {
        Self::new(None)
    }

    /// Creates a wall clock that starts at `start` (since the Unix epoch) and follows tokio's time, for tests
    /// with paused time.
    #[must_use]
    pub fn virtual_from(start: Duration) -> Self {
        Self::new(Some(start))
    }

    fn new(virtual_start: Option<Duration>) -> Self {
        let wall = virtual_start.unwrap_or_else(wall);
        let steady = Mutex::new(SteadyClock::new(Duration::ZERO, wall));

        Self {
            shared: Arc::new(Shared {
                origin: Instant::now(),
                virtual_start,
                stepped_ms: AtomicI64::new(0),
                steady,
                has_jumped_back: AtomicBool::new(false),
            }),
        }
    }

    /// Steps the wall clock of [`Self::virtual_from`]. It has no effect on the system's clock.
    pub fn step_virtual(&self, ms: i64) {
        self.shared.stepped_ms.fetch_add(ms, Ordering::Relaxed);
    }

    /// Returns whether any reading has jumped back.
    pub(crate) fn has_jumped_back(&self) -> bool {
        self.shared.has_jumped_back.load(Ordering::Acquire)
    }

    /// Both clocks now.
    #[must_use]
    pub fn now(&self) -> Now {
        self.read().0
    }

    /// Reads both clocks and the wall clock's offset.
    pub(crate) fn read(&self) -> (Now, Reading) {
        let mut steady = self.shared.steady.lock();
        // Within the lock, so that readings come in order.
        let mono = self.shared.origin.elapsed();
        let wall = self.shared.virtual_start.map_or_else(wall, |start| self.apply_steps(start + mono));

        let reading = steady.read(mono, wall);
        if reading.jumped_ms < 0 {
            self.shared.has_jumped_back.store(true, Ordering::Release);
        }
        (Now { mono_ms: millis(mono), wall_ms: reading.now_ms }, reading)
    }

    /// Shifts a time of the virtual wall clock by the steps that the clock has made.
    fn apply_steps(&self, time: Duration) -> Duration {
        let stepped_ms = self.shared.stepped_ms.load(Ordering::Relaxed);
        let step = Duration::from_millis(stepped_ms.unsigned_abs());
        if stepped_ms < 0 { time.saturating_sub(step) } else { time + step }
    }

    /// Returns the monotonic clock in milliseconds. Takes no lock.
    pub(crate) fn mono_ms(&self) -> u64 {
        millis(self.shared.origin.elapsed())
    }
}

fn wall() -> Duration {
    // A time before 1970 is treated as an unset clock. The offset is reported once the clock is set.
    wall_clock::since(UNIX_EPOCH)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn virtual_clock_follows_paused_time() {
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        tokio::time::advance(Duration::from_millis(1_234)).await;
        assert_eq!(clock.now(), Now { mono_ms: 1_234, wall_ms: 1_700_000_001_234 });
        assert_eq!(clock.mono_ms(), 1_234);
    }

    #[test]
    fn system_clock_starts_at_wall_time() {
        let difference = Clock::system().now().wall_ms.abs_diff(millis(wall()));
        assert!(difference < 1_000, "{difference} ms off");
    }
}
