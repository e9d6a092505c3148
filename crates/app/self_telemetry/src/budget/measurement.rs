//! Measures the memory of the process, as often as its distance from the limit requires.

use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::time::Duration;

use memory::Budget;

use super::release::is_busy;

/// The interval while more than half of the limit is in use.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
/// The bounds of the interval otherwise.
const MIN_RELAXED_INTERVAL: Duration = Duration::from_millis(100);
const MAX_RELAXED_INTERVAL: Duration = Duration::from_secs(1);
/// The growth at which half of the limit is reached no earlier than the next measurement.
const ASSUMED_BYTES_PER_SECOND: f64 = 2e9;

/// Returns the time until the next measurement. Waking up is most of what an idle collector costs.
pub(super) fn interval(budget: &Budget) -> Duration {
    if is_busy(budget) {
        return BUSY_INTERVAL;
    }

    let headroom = budget.share(2).saturating_sub(budget.used());
    Duration::from_secs_f64(headroom as f64 / ASSUMED_BYTES_PER_SECOND)
        .clamp(MIN_RELAXED_INTERVAL, MAX_RELAXED_INTERVAL)
}

/// Reads `/proc/self/statm`. The file stays open, because opening costs more than reading.
pub(super) struct Meter(Option<File>);

impl Meter {
    pub fn open() -> Self {
        Self(File::open("/proc/self/statm").ok())
    }

    /// Returns the resident memory that the kernel cannot reclaim. Without `/proc`, the result also includes
    /// file-backed memory.
    pub fn anonymous_bytes(&mut self) -> usize {
        match self.anonymous_pages() {
            Some(pages) => pages * platform::process::page_size() as usize,
            None => platform::process::resident_bytes().unwrap_or(0) as usize,
        }
    }

    fn anonymous_pages(&mut self) -> Option<usize> {
        let file = self.0.as_mut()?;
        let mut line = [0; 128];
        file.rewind().ok()?;
        let len = file.read(&mut line).ok()?;

        let mut fields = str::from_utf8(&line[..len]).ok()?.split(' ').skip(1);
        let resident: usize = fields.next()?.parse().ok()?;
        let file_backed: usize = fields.next()?.parse().ok()?;
        Some(resident.saturating_sub(file_backed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_shrinks_towards_the_limit() {
        for (limit_mb, used_mb, millis) in
            [(8000, 20, 1000), (8000, 3000, 500), (256, 20, 100), (8000, 4001, 20)]
        {
            let budget = Budget::new(limit_mb * 1_000_000);
            budget.observe(used_mb * 1_000_000);

            assert_eq!(interval(&budget), Duration::from_millis(millis));
        }
    }

    #[test]
    fn each_reading_is_current() {
        let mut meter = Meter::open();
        let before = meter.anonymous_bytes();

        let _buffer = std::hint::black_box(vec![1_u8; 128 << 20]);

        assert!(meter.anonymous_bytes() > before + (64 << 20));
    }
}
