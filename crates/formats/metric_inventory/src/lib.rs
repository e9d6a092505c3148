//! The request and the response of `/api/v1/cluster/inventory`: the metrics that a cluster sends.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The values of a label are listed only if a metric has at most this many.
pub const MAX_VALUES: usize = 20;

/// Names or values of labels.
pub type Names = BTreeSet<String>;

/// What to count.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Request {
    /// The ID of a `prometheus.remote_write`. It may be empty if there is only one.
    pub component: String,
    /// The labels whose values are listed.
    pub listed_labels: Names,
    /// The reductions whose effect is counted, by metric.
    pub reductions: BTreeMap<String, Reduction>,
}

/// Removes some series of a metric, and aggregates the others.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Reduction {
    /// A series is dropped if it has any of these values, by label.
    pub dropped_values: BTreeMap<String, Names>,
    /// The labels that are aggregated away.
    pub without: Names,
}

/// The metrics that one `prometheus.remote_write` sends.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Inventory {
    /// The ID of the component.
    pub component: String,
    /// The number of nodes.
    pub nodes: usize,
    /// Whether the nodes run with `--cluster.enabled`.
    pub is_clustered: bool,
    /// For how many seconds pushed series have been recorded, if there are any.
    pub pushes_observed_seconds: Option<u64>,
    /// The labels that `write_relabel_config` or `tenant` read.
    pub required_labels: Names,
    /// The metrics, by name.
    pub metrics: BTreeMap<String, Metric>,
}

/// The series with one name.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metric {
    /// The number of series.
    pub series: u64,
    /// The series that [`Reduction::dropped_values`] leaves.
    pub kept_series: u64,
    /// The series that the whole [`Reduction`] leaves. Above 512, it is an estimate.
    pub remaining_series: u64,
    /// The scrape intervals in milliseconds.
    pub intervals: BTreeSet<i64>,
    /// The longest scrape timeout in milliseconds, or `None` if no series is scraped.
    pub max_timeout: Option<i64>,
    /// What is true of at least one series.
    pub traits: BTreeSet<Trait>,
    /// The labels. Those of [`Request::listed_labels`] have their values, up to one more than [`MAX_VALUES`].
    pub labels: BTreeMap<String, Names>,
}

/// A property of a series that restricts the rules for its metric.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Trait {
    /// Its metadata declares a counter, a histogram or a summary.
    Counter,
    /// Its metadata declares a gauge.
    Gauge,
    /// It has no metadata, or a type that is neither of these.
    Untyped,
    /// It has none of the labels in [`Reduction::without`].
    Unreduced,
    /// It is pushed, has its own timestamps, or is an aggregate.
    Unscheduled,
    /// Its target has several replicas.
    Replicated,
    /// Its target is scraped by each node that has it.
    Unassigned,
    /// `write_relabel_config` changes its labels.
    Relabeled,
    /// `write_relabel_config` changes its name.
    Renamed,
}

impl Inventory {
    /// Adds the inventory of another node, except for [`Metric::remaining_series`].
    pub fn merge(&mut self, other: Self) {
        self.nodes += other.nodes;
        self.required_labels.extend(other.required_labels);
        self.pushes_observed_seconds =
            self.pushes_observed_seconds.into_iter().chain(other.pushes_observed_seconds).min();

        for (name, theirs) in other.metrics {
            let metric = self.metrics.entry(name).or_default();
            metric.max_timeout = metric.max_timeout.max(theirs.max_timeout);
            metric.series += theirs.series;
            metric.kept_series += theirs.kept_series;
            metric.intervals.extend(theirs.intervals);
            metric.traits.extend(theirs.traits);

            for (label, values) in theirs.labels {
                let known = metric.labels.entry(label).or_default();
                *known = known.union(&values).take(MAX_VALUES + 1).cloned().collect();
            }
        }
    }
}
