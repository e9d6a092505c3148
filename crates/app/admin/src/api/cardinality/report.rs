//! Converts the merged counts into the response of the API, from which the UI page is also built.

use serde::Serialize;

use super::rules;
use super::selection::{Selection, can_aggregate};
use super::summary::{LabelSummary, Row, Summary};

/// The cardinality of a selection.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// The number of nodes whose series are counted.
    pub nodes: usize,
    /// Whether the series are those that are sent, instead of those that are scraped.
    pub sent: bool,
    /// For how many seconds pushed series have been recorded, if any are counted.
    pub pushes_observed_seconds: Option<u64>,
    /// All series, selected or not.
    pub total_series: u64,
    /// The selected series.
    pub series: u64,
    /// The series that appeared in the last hour. Unknown for a selection by labels that targets lack.
    pub new_series: Option<u64>,
    pub jobs: Vec<Row>,
    pub targets: Vec<Row>,
    pub metrics: Vec<Row>,
    /// The labels, starting with the one that has the most values.
    pub labels: Vec<LabelRow>,
    /// The values of the selected label.
    pub values: Vec<Row>,
    /// Whether a node omitted its smallest rows, so that the counts of rows are lower bounds.
    pub truncated: bool,
    /// Whether the selection only groups targets by a label, so that `drop` would remove all their series.
    pub whole_targets: bool,
    /// The effect of dropping the selected series.
    pub drop: Option<Saving>,
    /// The effect of aggregating them.
    pub aggregate: Option<Saving>,
}

/// The series that have a label.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LabelRow {
    pub name: String,
    pub series: u64,
    /// The number of distinct values.
    pub values: u64,
    /// The series saved by aggregating this label away, if that is meaningful.
    pub saved_series: Option<u64>,
}

/// A rule and its effect.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Saving {
    pub saved_series: u64,
    /// The selected series that remain.
    pub remaining_series: u64,
    /// Whether the numbers are estimates.
    pub estimated: bool,
    /// The labels that an aggregation removes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// A component in configuration syntax.
    pub rule: String,
}

/// The properties of a request that do not affect the counts.
pub(super) struct Context<'a> {
    /// The running components, among which a rule is placed.
    pub components: &'a [runtime::ComponentInfo],
    /// The maximum length of each list.
    pub limit: usize,
    /// The number of nodes that responded, including this one.
    pub nodes: usize,
}

impl Report {
    /// Replaces the savings with those among the `sent` series. Series that are already dropped save nothing.
    pub(super) fn limit_savings_to(&mut self, sent: Self) {
        for (saving, actual) in [(&mut self.drop, sent.drop), (&mut self.aggregate, sent.aggregate)] {
            let nothing = saving.take().map(|saving| Saving {
                saved_series: 0,
                remaining_series: 0,
                estimated: false,
                ..saving
            });
            *saving = actual.or(nothing);
        }
    }

    pub(super) fn new(mut summary: Summary, selection: &Selection, context: &Context<'_>) -> Self {
        summary.sort(selection);
        let mut labels: Vec<LabelRow> = summary.labels.iter().map(label_row).collect();
        labels.sort_by(|a, b| b.values.cmp(&a.values).then_with(|| a.name.cmp(&b.name)));
        labels.truncate(context.limit);
        let has_rules = selection.has_rules() && selection.has_only_equalities() && summary.series > 0;
        let drop = has_rules.then(|| Saving {
            saved_series: summary.series,
            remaining_series: 0,
            estimated: false,
            without: Vec::new(),
            rule: rules::drop_rule(selection, context.components),
        });
        let without = selection.removed_labels();
        let aggregate = (has_rules && without.iter().all(|label| can_aggregate(label))).then(|| {
            let remaining_series = summary.remaining.count(summary.series);
            Saving {
                saved_series: summary.series - remaining_series,
                remaining_series,
                estimated: !summary.remaining.is_exact(),
                without: without.iter().map(|label| (*label).to_owned()).collect(),
                rule: rules::aggregate_rule(selection, &summary, context.components),
            }
        });
        // A rule excludes quantiles, so the rule for a summary's quantiles would match no series.
        let is_summary = summary.has_quantiles && !selection.metric.is_empty();
        let aggregate = aggregate.filter(|saving| !is_summary || saving.saved_series > 0);
        let first = |rows: &[Row]| rows.iter().take(context.limit).cloned().collect::<Vec<Row>>();
        let has_churn =
            summary.has_target_labels || (selection.label.is_empty() && selection.selector.is_empty());
        Self {
            nodes: context.nodes,
            sent: selection.is_sent(),
            pushes_observed_seconds: summary.pushes_observed,
            total_series: summary.total_series,
            series: summary.series,
            new_series: (has_churn && !selection.is_sent()).then_some(summary.new_series),
            jobs: first(&summary.jobs),
            targets: first(&summary.targets),
            metrics: first(&summary.metrics),
            labels,
            values: first(&summary.values),
            truncated: summary.truncated,
            whole_targets: summary.has_target_labels && !selection.has_filter(),
            drop,
            aggregate,
        }
    }
}

fn label_row(label: &LabelSummary) -> LabelRow {
    LabelRow {
        name: label.name.clone(),
        series: label.series,
        values: label.values.count(label.series),
        saved_series: can_aggregate(&label.name).then(|| label.series - label.remaining.count(label.series)),
    }
}
