//! The arguments and exports of `prometheus.limit`.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{MetricsReceiver, Setup};
use syntax::Block;

use crate::reach::Reach;

const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Limits the number of series for each value of a label, such as `namespace`, on one node or across a
/// cluster. Known series continue, and new series beyond the budget are dropped. Alloy does not have this
/// component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward the admitted metrics to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Name of the label whose values have a budget each. Series without this label are not limited.
    #[syntax(required)]
    pub label: String,
    /// Maximum number of series for each value of the label. 0 means no limit.
    #[syntax(required)]
    pub max_series: u64,
    /// Budgets that replace `max_series`, by label value. 0 means no limit.
    pub overrides: BTreeMap<String, u64>,
    /// `enforce` drops the series that exceed a budget. `count` forwards them, and only reports them in the
    /// component's metrics and health message.
    #[syntax(default = "enforce".to_owned())]
    pub mode: String,
    /// Time without samples after which a series no longer counts towards its budget. At least `"1s"`. For
    /// scraped series, at least two scrape intervals apply.
    #[syntax(default = Duration::from_secs(600))]
    pub idle_timeout: Duration,
    /// Maximum number of label values that have their own budget. Further values share one budget of
    /// `max_series`, unless they are in `overrides`.
    #[syntax(default = 2000)]
    pub max_label_values: usize,
    /// Overrides which nodes share the budgets. By default, those with the same backend do.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// Overrides which nodes share the budgets.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Clustering {
    /// Whether all nodes share the budgets, whatever their backends. With `false`, or without
    /// `--cluster.enabled`, each node has the full budgets.
    #[syntax(required)]
    pub enabled: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.label.is_empty() {
            return Err("label must not be empty; set it to a label name such as \"namespace\"".to_owned());
        }
        if !["enforce", "count"].contains(&self.mode.as_str()) {
            return Err(format!("mode must be \"enforce\" or \"count\", got {:?}", self.mode));
        }
        if self.overrides.contains_key("") {
            return Err("overrides has an empty label value, but series without the label are not limited; \
                        add the label with prometheus.relabel"
                .to_owned());
        }
        if self.idle_timeout < MIN_IDLE_TIMEOUT {
            return Err("idle_timeout must be at least 1s".to_owned());
        }
        if self.max_label_values == 0 {
            return Err("max_label_values must be at least 1".to_owned());
        }
        Ok(())
    }

    pub(super) fn reach(&self, setup: &Setup) -> Reach {
        Reach::of(self.clustering.as_ref().map(|clustering| clustering.enabled), setup)
    }

    pub(super) fn is_enforced(&self) -> bool {
        self.mode == "enforce"
    }
}

/// Exports of `prometheus.limit`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to limit.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}
