//! Selects the idle series that a component evicts when its [`StateLimit`] is reached, so that the series of
//! deleted pods cannot keep live ones out.

use std::time::{Duration, Instant};

use crate::StateLimit;

/// How long a series must have had no input to be idle, if the component has no flush interval. Prometheus
/// treats a series as ended after the same time.
const IDLE_TIME: Duration = Duration::from_secs(300);
/// One eviction frees the state's size divided by this, because each one visits all series.
const BATCH_DIVISOR: usize = 16;

/// Tracks which series of one state are idle. None is idle before the first flush or read.
#[derive(Debug, Default)]
pub struct IdleEviction {
    last_flush: Option<Instant>,
    /// The series that were last used before this time are idle. `None` while there are none, which spares
    /// a search for each rejected series.
    idle_before: Option<Instant>,
}

/// The last use and the charge of a series.
#[derive(Clone, Copy, Debug)]
pub struct SeriesUsage {
    /// When the series last had input.
    pub last_used: Instant,
    /// The size of its [`StateCharge`](crate::StateCharge).
    pub bytes: usize,
}

impl IdleEviction {
    /// Records that all series were emitted. A series is idle after two flushes without input, so that one
    /// with input in every interval never is.
    pub fn record_flush(&mut self, now: Instant) {
        self.idle_before = self.last_flush.replace(now);
    }

    /// Records that all values have left a component that has no flush interval, for example in a scrape. The
    /// series that have had no input for five minutes are then idle.
    pub fn record_read(&mut self, now: Instant) {
        self.idle_before = now.checked_sub(IDLE_TIME);
    }

    /// Returns whether `limit` would reject `bytes` of new state while some series may be idle.
    #[must_use]
    pub fn is_due(&self, limit: &StateLimit, bytes: usize) -> bool {
        self.idle_before.is_some() && !limit.has_capacity(bytes)
    }

    /// Selects the series that have been idle longest, to free at least `bytes` if possible. The caller must
    /// drop all series whose last use is not after the returned time. Returns `None` if none is idle.
    pub fn select(
        &mut self,
        limit: &StateLimit,
        bytes: usize,
        series: impl Iterator<Item = SeriesUsage>,
    ) -> Option<Instant> {
        let idle_before = self.idle_before?;
        let mut idle: Vec<SeriesUsage> = series.filter(|usage| usage.last_used < idle_before).collect();
        idle.sort_unstable_by_key(|usage| usage.last_used);

        let wanted_bytes = bytes.max(limit.used_bytes() / BATCH_DIVISOR);
        let mut freed_bytes = 0;
        let mut count = 0;
        let mut newest = None;
        for usage in &idle {
            if freed_bytes >= wanted_bytes && newest != Some(usage.last_used) {
                break;
            }
            freed_bytes += usage.bytes;
            count += 1;
            newest = Some(usage.last_used);
        }

        if count == idle.len() {
            self.idle_before = None;
        }
        if count > 0 {
            limit.record_eviction(count, freed_bytes);
        }
        newest
    }
}

#[cfg(test)]
mod tests {
    use memory::Budget;

    use super::*;
    use crate::{Metrics, StateCharge};

    const SECOND: Duration = Duration::from_secs(1);

    /// A state of 32 series of 100 bytes, which were last used one second apart.
    struct State {
        limit: StateLimit,
        series: Vec<(Instant, StateCharge)>,
        eviction: IdleEviction,
        start: Instant,
    }

    impl State {
        fn new(budget: &'static Budget) -> Self {
            let limit = StateLimit::with_budget(budget, &Metrics::detached(), "a.b", "series", 4).unwrap();
            let start = Instant::now();
            let series = (0..32).map(|age| (start + age * SECOND, limit.admit(100).unwrap())).collect();

            Self { limit, series, eviction: IdleEviction::default(), start }
        }

        /// Returns whether a new series is admitted.
        fn add(&mut self) -> bool {
            if self.eviction.is_due(&self.limit, 100) {
                let usages = self.series.iter().map(|(last_used, charge)| charge.usage(*last_used));
                if let Some(newest) = self.eviction.select(&self.limit, 100, usages) {
                    self.series.retain(|(last_used, _)| *last_used > newest);
                }
            }

            let Some(charge) = self.limit.admit(100) else { return false };
            self.series.push((self.start + 3600 * SECOND, charge));
            true
        }

        fn add_all(&mut self) -> usize {
            (0..100).filter(|_| self.add()).count()
        }
    }

    #[test]
    fn series_yield_oldest_first_after_two_flushes_without_input() {
        static BUDGET: Budget = Budget::new(12_800);
        let mut state = State::new(&BUDGET);

        state.eviction.record_flush(state.start + 10 * SECOND);
        assert!(!state.add());

        state.eviction.record_flush(state.start + 60 * SECOND);
        assert!(state.add());
        assert_eq!(state.series[0].0, state.start + 2 * SECOND);
        assert_eq!(state.add_all(), 9);
        assert!(!state.eviction.is_due(&state.limit, 100), "rejected series must not cause further searches");
    }

    #[test]
    fn series_yield_once_they_are_read_after_five_idle_minutes() {
        static BUDGET: Budget = Budget::new(12_800);
        let mut state = State::new(&BUDGET);

        state.eviction.record_read(state.start + IDLE_TIME + 4 * SECOND);

        assert_eq!(state.add_all(), 4);
    }

    #[test]
    fn new_series_only_replace_evicted_ones_under_memory_pressure() {
        static BUDGET: Budget = Budget::new(1 << 20);
        let mut state = State::new(&BUDGET);
        BUDGET.observe(1 << 20);

        state.eviction.record_read(state.start + IDLE_TIME + 5 * SECOND);

        assert_eq!(state.add_all(), 5);
        assert_eq!(state.series.len(), 32);
    }
}
