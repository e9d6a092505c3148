//! The bounded, time-ordered sample history of a tracked series.

use std::collections::VecDeque;

use model::stale::STALE_NAN_BITS;

/// One sample as it was received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) ts_ms: i64,
    pub(crate) bits: u64,
    pub(crate) arrival_ms: i64,
}

impl Sample {
    pub(crate) fn is_stale(&self) -> bool {
        self.bits == STALE_NAN_BITS
    }

    pub(crate) fn value(&self) -> f64 {
        f64::from_bits(self.bits)
    }
}

/// How a sample relates to a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SampleMatch {
    /// There is no sample with this timestamp.
    New,
    /// An identical sample was received before.
    Identical,
    /// A different value was received for this timestamp.
    Conflicting,
}

/// The newest samples of one series.
#[derive(Debug)]
pub(crate) struct History {
    samples: VecDeque<Sample>,
    capacity: usize,
}

impl History {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { samples: VecDeque::new(), capacity: capacity.max(1) }
    }

    /// Compares a sample with the stored sample of the same timestamp.
    pub(crate) fn lookup(&self, ts_ms: i64, bits: u64) -> SampleMatch {
        match self.samples.binary_search_by_key(&ts_ms, |s| s.ts_ms) {
            Err(_) => SampleMatch::New,
            Ok(index) if self.samples[index].bits == bits => SampleMatch::Identical,
            Ok(_) => SampleMatch::Conflicting,
        }
    }

    /// Inserts a sample with a new timestamp, evicting the oldest if the history is full.
    pub(crate) fn insert(&mut self, sample: Sample) {
        let Err(index) = self.samples.binary_search_by_key(&sample.ts_ms, |s| s.ts_ms) else { return };
        self.samples.insert(index, sample);
        if self.samples.len() > self.capacity {
            self.samples.pop_front();
        }
    }

    /// Returns the sample with this timestamp.
    pub(crate) fn get(&self, ts_ms: i64) -> Option<&Sample> {
        self.samples.binary_search_by_key(&ts_ms, |s| s.ts_ms).ok().map(|index| &self.samples[index])
    }

    /// Returns whether there is a sample with this timestamp that is not a staleness marker.
    pub(crate) fn has_non_stale(&self, ts_ms: i64) -> bool {
        self.get(ts_ms).is_some_and(|s| !s.is_stale())
    }

    /// Iterates over all samples in time order, including staleness markers.
    pub(crate) fn iter_all(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.iter()
    }

    /// Iterates over the samples in time order, excluding staleness markers.
    pub(crate) fn non_stale(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.iter().filter(|s| !s.is_stale())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(ts_ms: i64, value: f64) -> Sample {
        Sample { ts_ms, bits: value.to_bits(), arrival_ms: ts_ms + 1 }
    }

    #[test]
    fn samples_are_sorted_by_timestamp() {
        let mut history = History::new(3);
        for ts in [20, 10, 40, 30] {
            history.insert(sample(ts, 1.0));
        }
        assert_eq!(
            history.iter_all().map(|s| s.ts_ms).collect::<Vec<_>>(),
            [20, 30, 40],
            "the oldest sample is evicted"
        );
        assert_eq!(history.lookup(30, 1.0_f64.to_bits()), SampleMatch::Identical);
        assert_eq!(history.lookup(30, 2.0_f64.to_bits()), SampleMatch::Conflicting);
        assert_eq!(history.lookup(35, 1.0_f64.to_bits()), SampleMatch::New);
    }

    #[test]
    fn staleness_markers_are_not_real_samples() {
        let mut history = History::new(9);
        history.insert(sample(10, 1.0));
        history.insert(Sample { ts_ms: 20, bits: STALE_NAN_BITS, arrival_ms: 21 });
        assert_eq!((history.iter_all().count(), history.non_stale().count()), (2, 1));
    }
}
