//! A rate limit for each value of a label or attribute, with its usage as metrics.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use prometheus::{GaugeVec, IntCounter, IntCounterVec};
use self_metrics::Metrics;

use crate::BuildError;

/// The maximum number of values that have their own series, apart from those in `overrides`.
const MAX_MEASURED_VALUES: usize = 1000;
/// The maximum length of such a value.
const MAX_MEASURED_BYTES: usize = 256;
/// The value under which the others are counted.
const OVERFLOW: &str = "__overflow__";

/// The limits of all values.
#[derive(Clone, Debug)]
pub struct Rates {
    /// The sustained rate per second.
    pub rate: f64,
    /// The size of a burst at that rate.
    pub burst: f64,
    /// Other rates by value, with bursts in proportion. 0 is no limit.
    pub overrides: BTreeMap<String, f64>,
    /// The maximum number of values that are tracked.
    pub max_values: usize,
}

impl Rates {
    /// Validates the arguments of these names.
    ///
    /// # Errors
    /// Fails if a rate or the burst is out of range.
    pub fn check(&self) -> Result<(), String> {
        if !(self.rate > 0.0 && self.burst > 0.0) {
            return Err("rate and burst must be greater than 0".to_owned());
        }
        match self.overrides.iter().find(|(_, rate)| **rate < 0.0) {
            Some((value, _)) => Err(format!("overrides: the rate of {value:?} must not be negative")),
            None => Ok(()),
        }
    }
}

/// The result of [`RateLimits::take`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The amount that is within the limit.
    pub amount: usize,
    /// The values that were forgotten, because there were too many.
    pub eviction: Eviction,
}

/// Which values were forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// No value.
    None,
    /// Those that had their full burst.
    Idle,
    /// All, so that each starts again with a full burst.
    All,
}

struct Limit {
    /// `None` if the value has no limit.
    bucket: Option<TokenBucket>,
    admitted: IntCounter,
    dropped: IntCounter,
    /// Whether the counters are its own.
    is_measured: bool,
}

/// The token buckets of all values.
pub struct RateLimits {
    rates: Rates,
    unit: &'static str,
    limits: Mutex<HashMap<String, Limit>>,
    admitted: IntCounterVec,
    dropped: IntCounterVec,
    rate: GaugeVec,
}

impl RateLimits {
    /// Creates the limits, and removes the series of earlier ones. `unit` names what they count.
    ///
    /// # Errors
    /// Fails if the metrics cannot be registered.
    pub fn new(rates: Rates, unit: &'static str, metrics: &Metrics) -> Result<Self, BuildError> {
        let labels = &["value", "unit"];
        let counters = |name, help| metrics.counters(name, help, labels).map_err(BuildError::new);
        let admitted = counters(
            "collector_rate_limit_admitted_total",
            "Total amount that was within the rate of its value.",
        )?;
        let dropped = counters(
            "collector_rate_limit_dropped_total",
            "Total amount dropped for exceeding the rate of its value.",
        )?;
        let help = "Configured rate per second on this node; 0 means no limit.";
        let rate = metrics.gauges("collector_rate_limit_rate", help, labels).map_err(BuildError::new)?;

        admitted.reset();
        dropped.reset();
        rate.reset();
        Ok(Self { rates, unit, limits: Mutex::default(), admitted, dropped, rate })
    }

    /// Takes the `cost` of one item from the limit of a value, or nothing if it does not fit.
    pub fn take(&self, value: &str, cost: usize) -> Taken {
        self.take_with(value, cost, |bucket, now| if bucket.try_take(cost, now) { cost } else { 0 })
    }

    /// Takes as much of `cost` as the limit of a value allows.
    pub fn take_part(&self, value: &str, cost: usize) -> Taken {
        self.take_with(value, cost, |bucket, now| bucket.take_up_to(cost, 0.0, now))
    }

    fn take_with(
        &self,
        value: &str,
        cost: usize,
        take: impl Fn(&mut TokenBucket, Instant) -> usize,
    ) -> Taken {
        let now = Instant::now();
        let charge = |limit: &mut Limit| {
            let amount = limit.bucket.as_mut().map_or(cost, |bucket| take(bucket, now));
            limit.admitted.inc_by(amount as u64);
            if amount < cost {
                limit.dropped.inc_by((cost - amount) as u64);
            }
            amount
        };

        let mut limits = self.limits.lock();
        if let Some(limit) = limits.get_mut(value) {
            return Taken { amount: charge(limit), eviction: Eviction::None };
        }

        let eviction =
            if limits.len() < self.rates.max_values { Eviction::None } else { self.evict(&mut limits, now) };
        let limit = self.new_limit(value, limits.len(), now);
        Taken { amount: charge(limits.entry(value.to_owned()).or_insert(limit)), eviction }
    }

    fn new_limit(&self, value: &str, tracked: usize, now: Instant) -> Limit {
        let own_rate = self.rates.overrides.get(value).copied();
        let rate = own_rate.unwrap_or(self.rates.rate);
        let burst = (self.rates.burst * (rate / self.rates.rate)).max(1.0);

        let is_measured =
            own_rate.is_some() || tracked < MAX_MEASURED_VALUES && value.len() <= MAX_MEASURED_BYTES;
        let labels = [if is_measured { value } else { OVERFLOW }, self.unit];
        self.rate.with_label_values(&labels).set(rate);
        Limit {
            bucket: (rate > 0.0).then(|| TokenBucket::new(rate, burst, Refill::Continuous, now)),
            admitted: self.admitted.with_label_values(&labels),
            dropped: self.dropped.with_label_values(&labels),
            is_measured,
        }
    }

    /// Forgets the values that have their full burst, and the others too if that is not enough.
    fn evict(&self, limits: &mut HashMap<String, Limit>, now: Instant) -> Eviction {
        let is_idle =
            |_: &String, limit: &mut Limit| limit.bucket.as_mut().is_none_or(|bucket| bucket.is_full(now));
        limits.extract_if(is_idle).for_each(|(value, limit)| self.remove_series(&value, &limit));

        // If most values are active, every new one would otherwise scan the map and then grow it.
        if limits.len() <= self.rates.max_values / 4 * 3 {
            return Eviction::Idle;
        }
        limits.drain().for_each(|(value, limit)| self.remove_series(&value, &limit));
        Eviction::All
    }

    fn remove_series(&self, value: &str, limit: &Limit) {
        if limit.is_measured {
            // Removing fails only if the series does not exist.
            let labels = [value, self.unit];
            let _ = self.admitted.remove_label_values(&labels);
            let _ = self.dropped.remove_label_values(&labels);
            let _ = self.rate.remove_label_values(&labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(metrics: &Metrics) -> RateLimits {
        let overrides = [("large".to_owned(), 0.002), ("free".to_owned(), 0.0)].into();
        RateLimits::new(Rates { rate: 0.001, burst: 10.0, overrides, max_values: 2000 }, "bytes", metrics)
            .unwrap()
    }

    #[test]
    fn each_value_has_its_own_burst_and_series() {
        let metrics = Metrics::detached();
        let limits = limits(&metrics);

        assert_eq!(
            ["a", "a", "large", "free"].map(|value| limits.take_part(value, 50).amount),
            [10, 0, 20, 50]
        );
        assert_eq!([11, 10].map(|cost| limits.take("b", cost).amount), [0, 10]);
        let text = metrics.text();
        assert!(text.contains("collector_rate_limit_dropped_total{unit=\"bytes\",value=\"a\"} 90"), "{text}");
        assert!(text.contains("collector_rate_limit_rate{unit=\"bytes\",value=\"large\"} 0.002"), "{text}");
    }

    #[test]
    fn values_and_series_are_bounded() {
        let metrics = Metrics::detached();
        let limits = limits(&metrics);

        let resets =
            (0..3500).filter(|value| limits.take(&value.to_string(), 1).eviction == Eviction::All).count();
        assert_eq!((resets, limits.limits.lock().len()), (1, 1500));
        assert_eq!(metrics.text().matches("collector_rate_limit_rate{").count(), MAX_MEASURED_VALUES + 1);
    }
}
