//! The arguments and exports of `prometheus.aggregate`.

use std::time::Duration;

use aggregate::{RuleConfig, Rules, Settings, Timestamps, delay};
use cluster::LostNodePolicy;
use component::{MetricsReceiver, Setup};
use syntax::Block;

use crate::reach::Reach;

/// Partials that wait for their window to be written may use this fraction of the memory limit.
const PENDING_MEMORY_DIVISOR: usize = 8;

/// Aggregates series across labels and over time, and forwards the results in place of the input.
/// In a cluster, the results cover the targets of all nodes. Alloy does not have this component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Receivers to forward the results and the unmatched series to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Whether matched series are forwarded in addition to the results.
    pub keep_input: bool,
    /// Time between the end of a window and its output, from `"1s"` to `"10m"`. It must exceed the scrape
    /// timeout. Defaults to the longest `interval` plus 5 s, but at most 15 s.
    pub delay: Option<Duration>,
    /// Timestamp of a window's results: `"output"` for its end plus `delay`, or `"window_end"`. With
    /// `"window_end"`, `rate()` at the current time is too low.
    #[syntax(default = "output".to_owned())]
    pub timestamps: String,
    /// Whether all samples of a pushed series reach the same node, which `total` and `increase` require.
    pub exclusive_pushes: bool,
    /// Maximum number of groups of each rule on each node. Samples of further groups are dropped.
    #[syntax(default = 1_000_000)]
    pub max_groups: usize,
    /// An aggregation rule. At least one is required. Each rule receives all input series.
    #[syntax(block)]
    pub rule: Vec<Rule>,
    /// Overrides which nodes aggregate together. By default, those with the same backend do.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// Selects series, assigns them to groups and computes outputs for each group.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Rule {
    /// Name of the rule in messages and metrics. Defaults to its position, counted from 1.
    pub name: String,
    /// PromQL selector of the input series, such as `{__name__=~"http_.*"}`.
    #[syntax(required, name = "match")]
    pub selector: String,
    /// Length of a window, from `"1s"` to `"24h"`. It must not be shorter than the scrape interval. Without
    /// it, the rule aggregates within each scrape.
    pub interval: String,
    /// Labels that identify a group, in addition to the metric name. Cannot be combined with `without`.
    pub by: Vec<String>,
    /// Labels to remove. The remaining labels identify a group.
    pub without: Vec<String>,
    /// Values to compute: `total`, `increase`, `total_prometheus`, `increase_prometheus`, `sum`, `avg`,
    /// `min`, `max`, `sum_samples`, `count_samples`, `count_series` or `last`. `auto` selects `total` or
    /// `sum` by the type of each metric.
    #[syntax(required)]
    pub outputs: Vec<String>,
    /// Whether the result keeps the metric name of the input. Requires a single output.
    pub keep_metric_names: bool,
}

/// Distributes the groups across the nodes of the cluster.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Clustering {
    /// Whether each group is written by one node, from the samples of all nodes, whatever their backends.
    /// With `false`, or without `--cluster.enabled`, this node writes all groups from its own samples.
    #[syntax(required)]
    pub enabled: bool,
    /// Whether nodes without a majority resume when peer discovery drops the missing nodes, or after
    /// `--cluster.forget-after`. If those are still running, `rate()` of a total is then far too high.
    pub forget_lost_nodes: bool,
}

/// Exports of `prometheus.aggregate`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to aggregate.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.rule.is_empty() {
            return Err("there is nothing to aggregate; add a rule block".to_owned());
        }
        if self.max_groups == 0 {
            return Err("max_groups must be at least 1".to_owned());
        }
        if let Some(delay) = self.delay.filter(|value| !(delay::MIN..=delay::MAX).contains(value)) {
            return Err(format!(
                "delay is {}; use a duration from 1s to 10m",
                syntax::format_duration(delay)
            ));
        }
        self.timestamps()?;
        self.rules().map(drop)
    }

    fn timestamps(&self) -> Result<Timestamps, String> {
        match self.timestamps.as_str() {
            "window_end" => Ok(Timestamps::WindowEnd),
            "output" => Ok(Timestamps::Output),
            other => Err(format!("timestamps is {other:?}; use \"window_end\" or \"output\"")),
        }
    }

    pub(super) fn wants_clustering(&self) -> bool {
        self.clustering.as_ref().is_some_and(|clustering| clustering.enabled)
    }

    pub(super) fn reach(&self, setup: &Setup) -> Reach {
        Reach::of(self.clustering.as_ref().map(|clustering| clustering.enabled), setup)
    }

    pub(super) fn lost_node_policy(&self) -> LostNodePolicy {
        match &self.clustering {
            Some(clustering) if clustering.forget_lost_nodes => LostNodePolicy::Forget,
            _ => LostNodePolicy::Wait,
        }
    }

    /// Compiles the rules.
    ///
    /// # Errors
    /// See [`Rules::new`].
    pub fn rules(&self) -> Result<Rules, String> {
        let configs: Vec<RuleConfig> = self.rule.iter().map(Rule::config).collect();
        Rules::new(&configs, self.keep_input)
    }

    /// Returns the settings of a node that has not found a peer of its sharing group.
    pub(super) fn settings(&self, rules: &Rules, has_cluster: bool) -> Settings {
        let longest_interval = Duration::from_millis(rules.longest_interval().unsigned_abs());
        let delay = self.delay.unwrap_or_else(|| delay::default_for(longest_interval));

        Settings {
            delay: delay.as_millis() as i64,
            max_groups: self.max_groups,
            max_pending_bytes: memory::budget().share(PENDING_MEMORY_DIVISOR),
            is_clustered: has_cluster && self.wants_clustering(),
            has_cluster,
            timestamps: self.timestamps().unwrap_or_default(),
            has_exclusive_pushes: self.exclusive_pushes,
        }
    }
}

impl Rule {
    fn config(&self) -> RuleConfig {
        RuleConfig {
            name: self.name.clone(),
            selector: self.selector.clone(),
            interval: self.interval.clone(),
            by: self.by.clone(),
            without: self.without.clone(),
            outputs: self.outputs.clone(),
            keep_metric_names: self.keep_metric_names,
        }
    }
}
