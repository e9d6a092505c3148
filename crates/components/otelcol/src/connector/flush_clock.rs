//! The timestamps of the series that a connector emits periodically.
//!
//! `rate()` sees only the differences between samples, so a new cumulative series is preceded by a zero. The
//! series starts at the previous flush. Its zero then follows the last point of an evicted series with the
//! same identity, and its points are evenly spaced, which `prometheus.aggregate` relies on.
//!
//! The nodes of a cluster flush at the same times and with the same timestamps, so a series that moves keeps
//! its rhythm.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use component::Flush;
use otlp::encode::TimeRange;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::clustering::Owners;

/// The resolution of Prometheus timestamps, in nanoseconds.
const MILLISECOND: u64 = 1_000_000;
/// A clock that is set back by more than this is followed, because its earlier reading may have been wrong.
const MAX_CLOCK_STEP: u64 = 1000 * MILLISECOND;

/// The time of the previous flush. Clones share it, so that it can outlast a reload.
#[derive(Clone, Debug)]
pub(super) struct FlushClock(Arc<Mutex<(u64, Instant)>>);

impl FlushClock {
    /// Starts the first period.
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new((now(), Instant::now()))))
    }

    /// Ends the current period and returns it, unless the flush is not due.
    pub fn end_period(&self, flush: Flush, interval: Duration, owners: &Owners) -> Option<TimeRange> {
        let mut previous = self.0.lock();
        let (start, flushed_at) = *previous;
        let now = now();

        let time = match flush {
            Flush::All => now,
            Flush::Due if owners.is_shared() => {
                let slot = now - now % u64::try_from(interval.as_nanos()).unwrap_or(u64::MAX).max(1);
                (slot > start || start > now + MAX_CLOCK_STEP).then_some(slot)?
            }
            Flush::Due => (flushed_at.elapsed() >= interval).then_some(now)?,
        };

        let end = period_end(start, time);
        *previous = (end, Instant::now());
        Some(TimeRange { start, end })
    }
}

fn now() -> u64 {
    wall_clock::since(UNIX_EPOCH).as_nanos() as u64
}

/// Returns the end of a period, which leaves a distinct Prometheus timestamp for the zeros.
fn period_end(start: u64, now: u64) -> u64 {
    if start > now + MAX_CLOCK_STEP { now } else { now.max(start + 2 * MILLISECOND) }
}

/// Returns the time range of the zero of a new series, or `None` if the clock was set back since its start.
///
/// The range is not empty, because some backends reject a cumulative point that ends at its start.
pub(crate) fn zero_range(start: u64, end: u64) -> Option<TimeRange> {
    let zero_at = start.checked_add(MILLISECOND)?;
    (zero_at / MILLISECOND < end / MILLISECOND).then_some(TimeRange { start, end: zero_at })
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_700_000_000_000_999_999;

    #[test]
    fn zero_has_its_own_millisecond_between_immediate_flushes() {
        for now in [START - 5 * MILLISECOND, START, START + 1, START + MILLISECOND] {
            let end = period_end(START, now);
            let zero = zero_range(START, end).unwrap();

            let milliseconds = [START, zero.end, end].map(|time| time / MILLISECOND);
            assert!(milliseconds.is_sorted_by(|earlier, later| earlier < later), "{milliseconds:?}");
        }
    }

    #[test]
    fn corrected_clock_is_followed_without_a_zero_in_the_future() {
        let now = START - 3600 * MAX_CLOCK_STEP;

        assert_eq!(period_end(START, now), now);
        assert!(zero_range(START, now).is_none());
    }
}
