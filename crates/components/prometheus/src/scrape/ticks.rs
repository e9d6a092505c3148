//! The timer for a job's health, memory charges and checkpoints. It slows down while the job has no targets,
//! because a configuration can have hundreds of such jobs.

use std::time::Duration;

use tokio::time::{Interval, interval};

/// The interval of a job that has targets, or has changed lately.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of an idle job. It still ticks, because peers can add admitted series without an event.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// A job is idle after this many ticks without targets. The engine applies a change in the background.
const SETTLING_TICKS: u32 = 10;

/// What a tick found.
#[derive(Clone, Copy)]
pub(super) enum Workload {
    /// The job has no targets, not even ones that wait for their staleness markers.
    Empty,
    Targets,
}

/// The timer of one job.
pub(super) struct Ticks {
    interval: Interval,
    /// The number of consecutive ticks without targets since the last change.
    empty_ticks: u32,
}

impl Ticks {
    /// Creates a timer whose first tick is due at once.
    pub(super) fn new() -> Self {
        Self { interval: interval(BUSY_INTERVAL), empty_ticks: 0 }
    }

    /// Waits for the next tick. It is safe to cancel.
    pub(super) async fn next(&mut self) {
        self.interval.tick().await;
    }

    /// Records the result of a tick, which decides when the next one is due.
    pub(super) fn record(&mut self, workload: Workload) {
        self.empty_ticks = match workload {
            Workload::Empty => self.empty_ticks.saturating_add(1),
            Workload::Targets => 0,
        };

        if self.is_idle() {
            self.interval.reset_after(IDLE_INTERVAL);
        }
    }

    /// Returns to the short interval, because the arguments or the owned keys have changed.
    pub(super) fn wake(&mut self) {
        // Resetting a busy timer would let frequent changes postpone its tick indefinitely.
        if self.is_idle() {
            self.interval.reset();
        }
        self.empty_ticks = 0;
    }

    fn is_idle(&self) -> bool {
        self.empty_ticks >= SETTLING_TICKS
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    async fn time_to_next(ticks: &mut Ticks) -> Duration {
        let start = Instant::now();
        ticks.next().await;
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn job_without_targets_ticks_rarely_until_it_changes() {
        let mut ticks = Ticks::new();
        for _ in 0..SETTLING_TICKS {
            assert!(time_to_next(&mut ticks).await <= BUSY_INTERVAL);
            ticks.record(Workload::Empty);
        }
        assert_eq!(time_to_next(&mut ticks).await, IDLE_INTERVAL);

        ticks.record(Workload::Empty);
        ticks.wake();
        for _ in 0..2 * SETTLING_TICKS {
            assert_eq!(time_to_next(&mut ticks).await, BUSY_INTERVAL);
            ticks.record(Workload::Targets);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn change_does_not_postpone_the_tick_of_a_busy_job() {
        let mut ticks = Ticks::new();
        ticks.next().await;

        sleep(BUSY_INTERVAL / 2).await;
        ticks.wake();
        assert_eq!(time_to_next(&mut ticks).await, BUSY_INTERVAL / 2);
    }
}
