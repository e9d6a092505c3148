//! Estimates consumer lag in time: how long ago the last message that a group consumed was produced.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use super::questions::Place;

/// The history of each partition's end offsets, with the time when a scrape last observed each.
pub struct Lags {
    seen: BTreeMap<Place, VecDeque<(i64, Instant)>>,
    most: usize,
}

/// An estimated lag, and whether it was interpolated rather than extrapolated.
#[derive(Debug, PartialEq)]
pub struct Lag {
    pub time: Duration,
    pub is_between: bool,
}

impl Lags {
    pub fn new(most: usize) -> Self {
        Self { seen: BTreeMap::new(), most: most.max(2) }
    }

    /// Records the current end offsets, and drops the partitions that are not in `ends`.
    pub fn see(&mut self, ends: &BTreeMap<Place, i64>, now: Instant) {
        self.seen.retain(|place, _| ends.contains_key(place));
        for (place, end) in ends {
            let seen = self.seen.entry(place.clone()).or_default();
            // A recreated topic restarts at offset 0.
            if seen.back().is_some_and(|(last, _)| last > end) {
                seen.clear();
            }
            // Keep the latest time for an unchanged offset, or a message after an idle day would seem a day
            // old.
            seen.pop_back_if(|(last, _)| last == end);
            seen.push_back((*end, now));
            if seen.len() > self.most {
                seen.pop_front();
            }
        }
    }

    /// Estimates the lag of a group at `offset`. Returns `None` until two different end offsets are known.
    pub fn of(&self, place: &Place, offset: i64, now: Instant) -> Option<Lag> {
        let seen = self.seen.get(place)?;
        let ((first, since), (last, until)) = (*seen.front()?, *seen.back()?);
        if first == last {
            return None;
        }
        if offset >= last {
            return Some(Lag { time: Duration::ZERO, is_between: true });
        }
        let after = seen.partition_point(|(known, _)| *known <= offset);
        // For an offset before the recorded history, extrapolate from the average rate.
        let (low, high) =
            if after == 0 { ((first, since), (last, until)) } else { (seen[after - 1], seen[after]) };
        let per_message = (high.1 - low.1).as_secs_f64() / (high.0 - low.0) as f64;
        let later = (high.0 - offset) as f64 * per_message;
        let time = (now - high.1).as_secs_f64() + later;
        Some(Lag { time: Duration::try_from_secs_f64(time).ok()?, is_between: after > 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_last_consumed_message() {
        let place = ("a".to_owned(), 0);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut lags = Lags::new(2);
        assert_eq!(lags.of(&place, 0, start), None);
        lags.see(&BTreeMap::from([(place.clone(), 100)]), at(0));
        lags.see(&BTreeMap::from([(place.clone(), 200)]), at(10));
        let time = |offset| lags.of(&place, offset, at(10)).map(|lag| (lag.time.as_secs(), lag.is_between));
        assert_eq!(
            [200, 150, 100, 0].map(time),
            [Some((0, true)), Some((5, true)), Some((10, true)), Some((20, false))]
        );
        lags.see(&BTreeMap::from([(place.clone(), 5)]), at(20));
        assert_eq!(lags.of(&place, 1, at(20)), None);
    }

    #[test]
    fn idle_time_does_not_count_as_lag() {
        let (place, start) = (("a".to_owned(), 0), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut lags = Lags::new(9);
        for (end, seconds) in [(100, 0), (100, 3600), (101, 3660)] {
            lags.see(&BTreeMap::from([(place.clone(), end)]), at(seconds));
        }
        assert_eq!(lags.of(&place, 100, at(3660)).map(|lag| lag.time.as_secs()), Some(60));
    }
}
