//! Discards the baselines of counters that now count elsewhere.
//!
//! The baseline of an absent series is kept, so that its increase counts when it returns. After a change of
//! the configuration that is rolled back, that would count the time in between twice.

use model::Layout;

use super::Target;

/// The number of some counters, and the sum of their values.
#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    count: u64,
    sum: f64,
}

impl Tally {
    pub(super) fn add(&mut self, value: f64) {
        self.count += 1;
        if value.is_finite() {
            self.sum += value;
        }
    }
}

impl Target {
    /// Discards the baselines of the series that a layout has, but that its new plans have not taken.
    pub(super) fn forget_unselected(&mut self, layout: &Layout) {
        if self.detached.is_empty() {
            return;
        }

        for hash in layout.iter().map(|series| series.stable_hash()) {
            if self.detached.remove(&hash).is_some() {
                self.histograms.remove(&hash);
            }
        }
    }

    /// Discards the baselines of the series that have vanished since the slot `previous`, if the unknown ones
    /// that have `appeared` can be the same counters under other labels. Returns their number.
    pub(super) fn forget_renamed(&mut self, appeared: Tally, previous: i64) -> u64 {
        if appeared.count == 0 {
            return 0;
        }

        let mut vanished = Tally::default();
        for (baseline, _) in self.detached.values().filter(|(_, time)| *time == previous) {
            vanished.add(*baseline);
        }

        // A renamed counter keeps its value, and a new one starts near zero.
        if appeared.count < vanished.count || appeared.sum < vanished.sum {
            return 0;
        }

        for (hash, _) in self.detached.extract_if(|_, (_, time)| *time == previous) {
            self.histograms.remove(&hash);
        }
        vanished.count
    }
}
