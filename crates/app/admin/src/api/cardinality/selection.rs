//! The series that a cardinality request selects, and the labels that it aggregates away.

use aggregate::Selector;
use model::MatchOperator;
use node_state::selector;
use serde::{Deserialize, Serialize};

/// The labels that identify a replica of a workload. They are the default for aggregating a metric.
const REPLICA_LABELS: [&str; 2] = ["instance", "pod"];
/// The label of a summary's quantiles, which cannot be added up.
pub(super) const QUANTILE: &str = "quantile";
/// The stage after relabeling, aggregation and limits.
const SENT: &str = "sent";

/// The parameters of a request. Empty fields select everything.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Selection {
    /// The value of the `job` label.
    pub job: String,
    /// The value of the `instance` label.
    pub instance: String,
    /// The metric name.
    pub metric: String,
    /// The name of a label that the series must have.
    pub label: String,
    /// Label matchers, such as `namespace="ads"`.
    pub selector: String,
    /// The comma-separated labels to aggregate away.
    pub without: String,
    /// `series` (the default) or `churn`.
    pub sort: String,
    /// `scraped` or `sent`. The default is `scraped`, unless nothing is scraped.
    pub stage: String,
}

impl Selection {
    pub(super) fn validate(&self) -> Result<(), String> {
        if !["", "series", "churn"].contains(&self.sort.as_str()) {
            return Err(format!("unknown sort {:?}; use \"series\" or \"churn\"", self.sort));
        }
        if !["", "scraped", SENT].contains(&self.stage.as_str()) {
            return Err(format!("unknown stage {:?}; use \"scraped\" or \"sent\"", self.stage));
        }
        if !self.without.is_empty() && !self.has_rules() {
            return Err("without needs a metric or a label that selects the series to aggregate".to_owned());
        }
        if !self.selector.is_empty() {
            selector::parse(&self.selector)?;
        }
        Ok(())
    }

    /// Returns the parsed selector of a valid selection, if it has one.
    pub(super) fn matchers(&self) -> Option<Selector> {
        selector::parse(&self.selector).ok().filter(|_| !self.selector.is_empty())
    }

    /// Whether one relabeling rule can express the selector.
    pub(super) fn has_only_equalities(&self) -> bool {
        self.matchers().is_none_or(|selector| {
            selector.matchers().all(|(_, operator, _)| operator == MatchOperator::Equal)
        })
    }

    /// Whether anything but `label` narrows the selection.
    pub(super) fn has_filter(&self) -> bool {
        [&self.job, &self.instance, &self.metric, &self.selector].iter().any(|filter| !filter.is_empty())
    }

    /// Whether the response includes savings and rules.
    pub(super) fn has_rules(&self) -> bool {
        !self.metric.is_empty() || !self.label.is_empty()
    }

    pub(super) fn is_sent(&self) -> bool {
        self.stage == SENT
    }

    /// Returns the same selection among the series that are sent.
    pub(super) fn as_sent(&self) -> Self {
        Self { stage: SENT.to_owned(), ..self.clone() }
    }

    pub(super) fn sorts_by_churn(&self) -> bool {
        self.sort == "churn"
    }

    /// Returns the labels to aggregate away: `without`, or else `label`, or else `instance` and `pod`.
    pub(super) fn removed_labels(&self) -> Vec<&str> {
        let mut names: Vec<&str> =
            self.without.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
        names.sort_unstable();
        names.dedup();
        match (names.is_empty(), self.label.is_empty()) {
            (false, _) => names,
            (true, false) => vec![self.label.as_str()],
            (true, true) => REPLICA_LABELS.to_vec(),
        }
    }
}

/// Whether adding up series that differ in this label gives a meaningful result.
pub(super) fn can_aggregate(label: &str) -> bool {
    ![model::labels::METRIC_NAME, "le", QUANTILE].contains(&label)
}
