//! Quantiles over a sliding time window.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use sketches_ddsketch::{Config, DDSketch};

/// The relative accuracy of a quantile.
const RELATIVE_ERROR: f64 = 0.001;
/// Limits the memory of a sketch. It is enough for values that span a factor of a million.
const MAX_BINS: u32 = 8192;
/// Values below this, one nanosecond, are treated as 0.
const MIN_VALUE: f64 = 1e-9;
/// The number of values that are kept exactly before estimation starts, as in the Go client.
const MAX_EXACT: usize = 500;

/// The observations of one time bucket: the latest values, and a sketch of the earlier ones.
struct AgeBucket {
    exact: Vec<f64>,
    earlier: DDSketch,
}

/// A sliding window of consecutive time buckets. Each new bucket replaces the oldest.
pub struct SlidingQuantiles {
    buckets: VecDeque<AgeBucket>,
    /// The duration of one bucket.
    bucket_duration: Duration,
    bucket_start: Instant,
}

impl SlidingQuantiles {
    pub fn new(max_age: Duration, buckets: usize) -> Self {
        let buckets = buckets.clamp(1, 100);
        let bucket_duration = (max_age / buckets as u32).max(Duration::from_millis(1));
        Self {
            buckets: (0..buckets).map(|_| part()).collect(),
            bucket_duration,
            bucket_start: Instant::now(),
        }
    }

    pub fn observe(&mut self, value: f64, times: u32) {
        self.rotate();
        let Some(AgeBucket { exact, earlier }) = self.buckets.back_mut() else { return };
        for _ in 0..times {
            if exact.len() == MAX_EXACT {
                exact.drain(..).for_each(|value| earlier.add(value));
            }
            exact.push(value);
        }
    }

    /// Returns the value of each quantile, or NaN if the window has no observations.
    pub fn quantiles(&mut self, quantiles: &[f64]) -> Vec<f64> {
        self.rotate();
        let mut exact: Vec<f64> = self.buckets.iter().flat_map(|bucket| &bucket.exact).copied().collect();
        if self.buckets.iter().all(|bucket| bucket.earlier.count() == 0) {
            exact.sort_by(f64::total_cmp);
            let rank = |quantile: &f64| ((quantile * exact.len() as f64).ceil() as usize).saturating_sub(1);
            return quantiles
                .iter()
                .map(|quantile| exact.get(rank(quantile)).copied().unwrap_or(f64::NAN))
                .collect();
        }
        let mut merged = sketch();
        exact.into_iter().for_each(|value| merged.add(value));
        for bucket in &self.buckets {
            // Merging cannot fail because all sketches have the same configuration.
            let _ = merged.merge(&bucket.earlier);
        }
        // The sketch uses zero-based ranks. Convert from the nearest-rank definition of a quantile.
        let last = (merged.count() as f64 - 1.0).max(1.0);
        let rank = |quantile: f64| (quantile * merged.count() as f64).ceil() - 1.0;
        let value = |quantile: &f64| merged.quantile(((rank(*quantile) + 0.5) / last).clamp(0.0, 1.0));
        // Clamp the estimates to the observed range, which their error could otherwise exceed.
        let range = merged.min().zip(merged.max());
        let value = |quantile| {
            let value = value(quantile).ok().flatten().unwrap_or(f64::NAN);
            range.map_or(value, |(min, max)| value.max(min).min(max))
        };
        quantiles.iter().map(value).collect()
    }

    /// Discards all observations and frees their memory.
    pub fn clear(&mut self) {
        self.buckets.iter_mut().for_each(|bucket| *bucket = part());
    }

    /// Returns the estimated heap memory of the window.
    pub fn bytes(&self) -> usize {
        let values = |bucket: &AgeBucket| bucket.exact.capacity() + bucket.earlier.length();
        self.buckets.iter().map(|bucket| size_of::<AgeBucket>() + values(bucket) * size_of::<f64>()).sum()
    }

    fn rotate(&mut self) {
        let steps = (self.bucket_start.elapsed().as_nanos() / self.bucket_duration.as_nanos()) as usize;
        for _ in 0..steps.min(self.buckets.len()) {
            self.buckets.pop_front();
            self.buckets.push_back(part());
        }
        if steps > 0 {
            self.bucket_start += self.bucket_duration * u32::try_from(steps).unwrap_or(u32::MAX);
        }
    }
}

fn part() -> AgeBucket {
    AgeBucket { exact: Vec::new(), earlier: sketch() }
}

fn sketch() -> DDSketch {
    DDSketch::new(Config::new(RELATIVE_ERROR, MAX_BINS, MIN_VALUE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_exact_for_few_values_and_close_for_many() {
        let mut window = SlidingQuantiles::new(Duration::from_secs(6000), 5);
        assert!(window.quantiles(&[0.5])[0].is_nan());
        (1..=100).for_each(|value| window.observe(f64::from(value), 2));
        assert_eq!(window.quantiles(&[0.0, 0.5, 0.99, 1.0]), [1.0, 50.0, 99.0, 100.0]);
        (101..=1000).for_each(|value| window.observe(f64::from(value), 2));
        assert!((window.quantiles(&[0.9])[0] - 900.0).abs() <= 900.0 * RELATIVE_ERROR);
    }
}
