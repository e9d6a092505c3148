//! Divides time into slots that should each contain one sample. Samples are expected in the middle of a slot,
//! which tolerates half an interval of jitter either way. The deviation is reported separately from gaps and
//! duplicates.

use std::ops::Range;

/// The fitted phase includes the usual delay of a scrape, so a timestamp may precede the middle of its slot
/// by the interval divided by this.
const EARLY_TOLERANCE_DIVISOR: i64 = 100;

/// The slots of one target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotGrid {
    /// Length of a slot in milliseconds, above 0.
    pub interval_ms: i64,
    /// Middle of slot 0, in 0..interval.
    pub phase_ms: i64,
}

/// A deviation from one scrape per slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotFault {
    /// The slot has no scrape.
    Missed {
        /// The number of the slot.
        slot: i64,
        /// The position of the following scrape in the checked timestamps, or their number if there is none.
        next: usize,
    },
    /// A scrape is in the same slot as its predecessor.
    Repeated {
        /// The number of the slot.
        slot: i64,
        /// The position of the later scrape in the checked timestamps.
        next: usize,
    },
}

impl SlotGrid {
    /// Checks that ascending timestamps fill each of the `expected` slots, and that no two share any slot.
    pub fn faults(&self, timestamps: impl Iterator<Item = i64>, expected: Range<i64>) -> Vec<SlotFault> {
        let mut faults = Vec::new();
        let mut previous = i64::MIN;

        // The sentinel reveals the missed slots at the end.
        for (next, slot) in timestamps.map(|ts_ms| self.slot(ts_ms)).chain([i64::MAX]).enumerate() {
            if slot == previous {
                faults.push(SlotFault::Repeated { slot, next });
            }

            let missed = expected.start.max(previous.saturating_add(1))..expected.end.min(slot);
            faults.extend(missed.map(|slot| SlotFault::Missed { slot, next }));
            previous = slot;
        }
        faults
    }

    /// Fits a grid to timestamps. The phase is their circular median modulo the interval, which is robust
    /// against a few late scrapes. It is 0 if there are no timestamps.
    #[must_use]
    pub fn fit(interval_ms: i64, timestamps: impl Iterator<Item = i64>) -> Self {
        let mut residues: Vec<i64> = timestamps.map(|ts| ts.rem_euclid(interval_ms)).collect();
        residues.sort_unstable();
        let phase_ms = median_on_circle(&residues, interval_ms).unwrap_or(0);
        Self { interval_ms, phase_ms }
    }

    /// The slot that a timestamp falls into.
    #[must_use]
    pub fn slot(&self, ts_ms: i64) -> i64 {
        (ts_ms - self.phase_ms + self.interval_ms / 2).div_euclid(self.interval_ms)
    }

    /// The first slot whose middle is not before a time.
    #[must_use]
    pub fn first_slot_from(&self, ts_ms: i64) -> i64 {
        (ts_ms - self.phase_ms + self.interval_ms - 1).div_euclid(self.interval_ms)
    }

    /// The middle of a slot, in Unix milliseconds.
    #[must_use]
    pub fn middle(&self, slot: i64) -> i64 {
        self.phase_ms + slot * self.interval_ms
    }

    /// How far a timestamp is off the middle of its slot, in milliseconds.
    #[must_use]
    pub fn deviation(&self, ts_ms: i64) -> i64 {
        (ts_ms - self.middle(self.slot(ts_ms))).abs()
    }

    /// Counts the ascending timestamps that share one of `slots` with their successor only because they are
    /// late.
    ///
    /// A scrape never starts early. A timestamp before the middle of its slot therefore belongs to the
    /// previous slot, provided that no other scrape does.
    #[must_use]
    pub fn late_scrapes(&self, timestamps: impl Iterator<Item = i64>, slots: Range<i64>) -> u64 {
        let tolerance_ms = self.interval_ms / EARLY_TOLERANCE_DIVISOR;
        let due_slot = |ts_ms: i64| (ts_ms - self.phase_ms + tolerance_ms).div_euclid(self.interval_ms);

        let timestamps: Vec<i64> = timestamps.collect();
        let late = timestamps.windows(3).filter(|scrapes| {
            let slot = self.slot(scrapes[1]);
            let shares_slot = slots.contains(&slot) && slot == self.slot(scrapes[2]);

            shares_slot
                && due_slot(scrapes[0]) < due_slot(scrapes[1])
                && due_slot(scrapes[1]) < due_slot(scrapes[2])
        });
        late.count() as u64
    }
}

/// Computes a circular median by cutting the circle at its widest empty arc.
fn median_on_circle(sorted: &[i64], interval_ms: i64) -> Option<i64> {
    let (first, last) = (*sorted.first()?, *sorted.last()?);
    let mut start = 0;
    let mut widest = first + interval_ms - last;
    for (index, pair) in sorted.windows(2).enumerate() {
        if pair[1] - pair[0] > widest {
            widest = pair[1] - pair[0];
            start = index + 1;
        }
    }
    Some(sorted[(start + sorted.len() / 2) % sorted.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_fit_tolerates_jitter_and_wraparound() {
        let jittery = [9_990, 20_010, 30_005, 39_995, 50_000, 60_400];
        let grid = SlotGrid::fit(10_000, jittery.into_iter());
        assert!(grid.phase_ms <= 10 || grid.phase_ms >= 9_990, "{grid:?}");
        assert_eq!(jittery.map(|ts| grid.slot(ts) - grid.slot(9_990)), [0, 1, 2, 3, 4, 5]);
        assert!(grid.deviation(60_400) >= 390);
        assert_eq!(SlotGrid::fit(10_000, std::iter::empty()), SlotGrid { interval_ms: 10_000, phase_ms: 0 });
    }

    #[test]
    fn late_scrape_is_distinguished_from_a_second_scrape_of_a_slot() {
        let grid = SlotGrid { interval_ms: 1000, phase_ms: 0 };

        for (timestamps, expected, description) in [
            (&[0, 1800, 2000][..], 1, "one late scrape"),
            (&[0, 1700, 2600, 3000], 1, "two late scrapes in a row"),
            (&[0, 1000, 1800, 2000], 0, "a surplus scrape between two slots"),
            (&[0, 3000, 3040], 0, "two new owners after a gap"),
            (&[0, 2995, 3040], 0, "two new owners, one quicker than usual"),
        ] {
            assert_eq!(grid.late_scrapes(timestamps.iter().copied(), 0..10), expected, "{description}");
        }
    }

    #[test]
    fn slots_extend_half_an_interval_each_way() {
        let grid = SlotGrid { interval_ms: 1000, phase_ms: 300 };
        assert_eq!([grid.slot(799), grid.slot(800), grid.slot(1300), grid.slot(1799)], [0, 1, 1, 1]);
        assert_eq!(
            [grid.first_slot_from(300), grid.first_slot_from(301), grid.first_slot_from(1300)],
            [0, 1, 1]
        );
        assert_eq!((grid.middle(2), grid.deviation(1200)), (2300, 100));
        assert_eq!(grid.slot(-201), -1, "times before 1970 have slots too");
    }
}
