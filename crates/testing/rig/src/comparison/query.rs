//! The queries whose results must not depend on the number of nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::input::Input;
use super::store::Store;

/// The differences of all series together may be this fraction of the total.
const TOLERANCE: f64 = 0.001;

/// The interval of scrapes and of aggregation windows.
pub(super) const INTERVAL_SECS: u64 = 15;
/// A node that is paused for longer may be declared lost.
const TOLERATED_PAUSE_SECS: u64 = 5;
/// The pushed samples of one path of a service in a window: three exports of three pods.
const SAMPLES_PER_WINDOW: u64 = 9;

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
    /// `count_over_time()` during the traffic, when a limit has long admitted the series.
    CountOfAdmitted,
    /// `sum_over_time()` of an aggregate's windows. Those that a lost node has not confirmed are omitted.
    Windows,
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
            let reads_all = !matches!(function, Function::Scrapes | Function::CountOfAdmitted);
            let is_read = |time| reads_all || input.traffic_ms().contains(time);
            let samples = samples.iter().filter(|(time, value)| is_read(time) && !value.is_nan());
            let values = Vec::from_iter(samples.map(|(_, value)| *value));
            let step = |pair: &[f64]| if pair[1] < pair[0] { pair[1] } else { pair[1] - pair[0] };

            let key = if function == Function::Series { "all".to_owned() } else { format!("{labels:?}") };
            *results.entry(key).or_default() += match function {
                Function::Increase => values.windows(2).map(step).sum(),
                Function::Sum | Function::Windows => values.iter().sum(),
                Function::Count | Function::CountOfAdmitted | Function::Scrapes => values.len() as f64,
                Function::Last => values.last().copied().unwrap_or_default(),
                Function::Series | Function::Traces => 1.0,
            };
        }
        results
    }

    /// Returns how much lower each result may be because of a pause of this length.
    fn missable(self, pause_secs: u64) -> u64 {
        match self.0 {
            Function::Scrapes => pause_secs.div_ceil(INTERVAL_SECS),
            // The pause, and the window that was open or waiting for its delay when it began.
            Function::Windows if pause_secs > TOLERATED_PAUSE_SECS => {
                (pause_secs.div_ceil(INTERVAL_SECS) + 2) * SAMPLES_PER_WINDOW
            }
            _ => 0,
        }
    }

    /// Describes the results if they differ. `pauses_secs` has the length of each pause of a node.
    pub fn compare(self, stores: [&Store; 2], input: &Input, pauses_secs: &[u64]) -> Option<String> {
        let Self(function, metric, expected) = self;
        let [single, cluster] = stores.map(|store| self.evaluate(store, input));
        let [single_total, cluster_total] = [&single, &cluster].map(|results| results.values().sum::<f64>());
        let missable = pauses_secs.iter().map(|pause| self.missable(*pause)).sum::<u64>() as f64;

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
