//! The queries whose results must not depend on the number of nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::input::Input;
use super::store::Store;

/// The differences of all series together may be this fraction of the total.
const TOLERANCE: f64 = 0.001;

/// What a query computes for each series of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Function {
    /// `increase()` without extrapolation.
    Increase,
    /// `sum_over_time()`.
    Sum,
    /// `count_over_time()`.
    Count,
    /// `last_over_time()`.
    Last,
    /// `count_over_time()` during the traffic. A paused node may miss the scrapes that were due.
    Scrapes,
    /// `count(present_over_time())`, because a limit may admit any of the series.
    Series,
    /// Not a metric: 1 for each trace, with its spans as the labels.
    Traces,
}

/// A function, its metric, and the sum of its results for the input.
#[derive(Clone, Copy, Debug)]
pub(super) struct Query(pub Function, pub &'static str, pub u64);

impl Query {
    fn evaluate(self, store: &Store, input: &Input) -> BTreeMap<String, f64> {
        let Self(function, metric, _) = self;
        if function == Function::Traces {
            return store
                .traces
                .iter()
                .map(|(trace, spans)| (format!("{trace:032x} {spans:?}"), 1.0))
                .collect();
        }

        let mut results = BTreeMap::new();
        for (labels, samples) in store.series.iter().filter(|(labels, _)| labels["__name__"] == metric) {
            let is_read = |time| function != Function::Scrapes || input.traffic_ms().contains(time);
            let samples = samples.iter().filter(|(time, value)| is_read(time) && !value.is_nan());
            let values = Vec::from_iter(samples.map(|(_, value)| *value));
            let step = |pair: &[f64]| if pair[1] < pair[0] { pair[1] } else { pair[1] - pair[0] };

            let key = if function == Function::Series { "all".to_owned() } else { format!("{labels:?}") };
            *results.entry(key).or_default() += match function {
                Function::Increase => values.windows(2).map(step).sum(),
                Function::Sum => values.iter().sum(),
                Function::Count | Function::Scrapes => values.len() as f64,
                Function::Last => values.last().copied().unwrap_or_default(),
                Function::Series | Function::Traces => 1.0,
            };
        }
        results
    }

    /// Describes the results if they differ. Each target may lack `missable_scrapes` in the cluster.
    pub fn compare(self, stores: [&Store; 2], input: &Input, missable_scrapes: u64) -> Option<String> {
        let Self(function, metric, expected) = self;
        let [single, cluster] = stores.map(|store| self.evaluate(store, input));
        let [single_total, cluster_total] = [&single, &cluster].map(|results| results.values().sum::<f64>());
        let missable = if function == Function::Scrapes { missable_scrapes as f64 } else { 0.0 };

        let keys = BTreeSet::from_iter(single.keys().chain(cluster.keys()));
        let pairs = keys.into_iter().map(|key| {
            (key, [&single, &cluster].map(|results| results.get(key).copied().unwrap_or_default()))
        });
        let different =
            Vec::from_iter(pairs.filter(|(_, [one, all])| !(0.0..=missable).contains(&(one - all))));
        let deviation: f64 = different.iter().map(|(_, [one, all])| (one - all).abs()).sum();

        let is_equal = single_total == expected as f64 && deviation <= TOLERANCE * single_total;
        (!is_equal).then(|| {
            format!(
                "{function:?}({metric}) is {expected} in the input, {single_total} on one node and \
                 {cluster_total} in the cluster; {} results differ, such as {:?}",
                different.len(),
                different.first(),
            )
        })
    }
}
