//! `collector cardinality`: the scraped series of a cluster, and the rules that reduce them.

use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use serde::Deserialize;
use serde_json::Value;

use super::client::ClientArgs;
use super::table::{optional_number, printable, table};

/// The width of the longest bar, in characters.
const BAR_WIDTH: u64 = 20;

/// Show series by job, target, metric and label, and print rules that drop or aggregate them
#[derive(Args)]
pub struct Cardinality {
    /// Count only the series of this job
    #[arg(long)]
    job: Option<String>,
    /// Count only the series with this instance label
    #[arg(long)]
    instance: Option<String>,
    /// Count only the series of this metric, and print rules for them
    #[arg(long, value_name = "NAME")]
    metric: Option<String>,
    /// Count only the series that have this label, list its values, and print rules for them
    #[arg(long, value_name = "NAME")]
    label: Option<String>,
    /// Count only the series that match, such as namespace="ads"
    #[arg(long)]
    selector: Option<String>,
    /// Labels to aggregate away, comma-separated or repeatable; defaults to --label, or to instance,pod
    #[arg(long, value_name = "LABELS", value_delimiter = ',')]
    without: Vec<String>,
    /// Sort by current series, or by series that appeared in the last hour
    #[arg(long, default_value = "series", value_parser = ["series", "churn"])]
    sort: String,
    /// Count what prometheus.remote_write sends, after relabeling, aggregation and limits
    #[arg(long)]
    sent: bool,
    /// Maximum number of rows in each list
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    #[command(flatten)]
    client: ClientArgs,
}

impl Cardinality {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let report: Value = runtime.block_on(self.client.get_data(&self.path()))?;
        print!("{}", self.client.format_data(&report, render)?);
        Ok(ExitCode::SUCCESS)
    }

    fn path(&self) -> String {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        let filters = [
            ("job", &self.job),
            ("instance", &self.instance),
            ("metric", &self.metric),
            ("label", &self.label),
            ("selector", &self.selector),
        ];
        for (name, value) in filters {
            if let Some(value) = value {
                query.append_pair(name, value);
            }
        }
        query.append_pair("without", &self.without.join(","));
        if self.sent {
            query.append_pair("stage", "sent");
        }
        query.append_pair("sort", &self.sort);
        query.append_pair("limit", &self.limit.to_string());
        format!("/api/v1/cluster/cardinality?{}", query.finish())
    }
}

/// The displayed fields of `/api/v1/cluster/cardinality`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Report {
    /// The number of nodes whose series are counted.
    nodes: u64,
    /// Whether the series are those that are sent, instead of those that are scraped.
    sent: bool,
    pushes_observed_seconds: Option<u64>,
    /// All series, selected or not.
    total_series: u64,
    /// The selected series.
    series: u64,
    /// The series that appeared in the last hour. If it is `None`, that of each row is unknown too.
    new_series: Option<u64>,
    jobs: Vec<SeriesRow>,
    targets: Vec<SeriesRow>,
    metrics: Vec<SeriesRow>,
    /// The values of the selected label.
    values: Vec<SeriesRow>,
    labels: Vec<LabelRow>,
    /// Whether `drop` would remove all series of the targets.
    whole_targets: bool,
    drop: Option<Saving>,
    aggregate: Option<Saving>,
}

/// The series of a job, a target, a metric or a label value.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct SeriesRow {
    name: String,
    /// The job of a target.
    job: Option<String>,
    series: u64,
    new_series: Option<u64>,
}

/// The series that have a label.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LabelRow {
    name: String,
    /// The number of distinct values.
    values: u64,
    series: u64,
    /// The series saved by aggregating this label away, if that is meaningful.
    saved_series: Option<u64>,
}

/// A rule and its effect.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Saving {
    saved_series: u64,
    remaining_series: u64,
    /// Whether the numbers are estimates.
    estimated: bool,
    /// The labels that an aggregation removes.
    without: Vec<String>,
    /// A component in configuration syntax.
    rule: String,
}

fn render(report: &Report) -> String {
    let mut text = render_totals(report);

    let lists = [
        ("VALUE", &report.values),
        ("JOB", &report.jobs),
        ("TARGET", &report.targets),
        ("METRIC", &report.metrics),
    ];
    for (heading, rows) in lists {
        if !rows.is_empty() {
            text.push('\n');
            text.push_str(&series_table(report, heading, rows));
        }
    }

    if !report.labels.is_empty() {
        text.push('\n');
        text.push_str(&label_table(&report.labels));
    }

    text + &render_rules(report)
}

fn render_totals(report: &Report) -> String {
    let Report { series, total_series, nodes, .. } = report;

    let selected =
        if series == total_series { series.to_string() } else { format!("{series} of {total_series}") };
    let plural = if *nodes == 1 { "" } else { "s" };
    let stage = if report.sent { "after" } else { "before" };
    let mut text = format!("{selected} series on {nodes} node{plural}, {stage} relabeling and aggregation\n");

    if let Some(seconds) = report.pushes_observed_seconds {
        text.push_str(&format!(
            "Pushed series are those of the last {seconds} s; a later request includes more\n"
        ));
    }
    if let Some(new_series) = report.new_series {
        text.push_str(&format!("{new_series} appeared in the last hour\n"));
    }
    text
}

/// Formats one of the lists of `report`.
fn series_table(report: &Report, heading: &str, rows: &[SeriesRow]) -> String {
    let largest = rows.iter().map(|row| row.series).max().unwrap_or_default();

    let cells = rows.iter().map(|row| {
        let name = match &row.job {
            Some(job) => format!("{} ({job})", row.name),
            None => row.name.clone(),
        };
        let new_series = report.new_series.and(row.new_series);

        [name, row.series.to_string(), optional_number(new_series), bar(row.series, largest)]
    });
    table([heading, "SERIES", "NEW IN 1H", ""], cells.collect())
}

fn label_table(rows: &[LabelRow]) -> String {
    let largest = rows.iter().map(|row| row.values).max().unwrap_or_default();

    let cells = rows.iter().map(|row| {
        [
            row.name.clone(),
            row.values.to_string(),
            row.series.to_string(),
            optional_number(row.saved_series),
            bar(row.values, largest),
        ]
    });
    table(["LABEL", "VALUES", "SERIES", "SAVED WITHOUT", ""], cells.collect())
}

/// Draws `size` relative to the largest size in its list.
fn bar(size: u64, largest: u64) -> String {
    "█".repeat(size.saturating_mul(BAR_WIDTH).div_ceil(largest.max(1)) as usize)
}

fn render_rules(report: &Report) -> String {
    let mut text = String::new();

    if let Some(saving) =
        report.drop.as_ref().filter(|saving| !report.whole_targets && saving.saved_series > 0)
    {
        text.push_str(&format!(
            "\nDropping these series saves {}:\n\n{}",
            saving.saved_series,
            printable_rule(&saving.rule)
        ));
    }

    if let Some(saving) = report.aggregate.as_ref().filter(|saving| saving.saved_series > 0) {
        text.push_str(&format!(
            "\nAggregating without {} saves {}{} series and leaves {}:\n\n{}",
            printable(&saving.without.join(", ")),
            if saving.estimated { "about " } else { "" },
            saving.saved_series,
            saving.remaining_series,
            printable_rule(&saving.rule),
        ));
    }
    text
}

/// Replaces control characters, which could control the terminal. Tabs and line breaks are part of the rule.
fn printable_rule(rule: &str) -> String {
    rule.replace(|c: char| syntax::is_display_control(c) && !matches!(c, '\t' | '\n'), " ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::client::decode;
    use super::*;

    #[test]
    fn report_is_rendered_with_bars_and_rules() {
        let report = json!({
            "nodes": 2, "totalSeries": 90, "series": 40, "newSeries": 3,
            "targets": [
                { "name": "a:80", "job": "web", "series": 32, "newSeries": 3 },
                { "name": "b\n", "job": "web", "series": 8, "newSeries": 0 },
            ],
            "labels": [{ "name": "le", "values": 4, "series": 40, "savedSeries": null }],
            "aggregate": {
                "savedSeries": 36, "remainingSeries": 4, "estimated": false, "without": ["instance"], "rule": "rule\n",
            },
        });
        let expected = "\
40 of 90 series on 2 nodes, before relabeling and aggregation
3 appeared in the last hour

TARGET      SERIES  NEW IN 1H
a:80 (web)  32      3          ████████████████████
b\\n (web)   8       0          █████

LABEL  VALUES  SERIES  SAVED WITHOUT
le     4       40      -              ████████████████████

Aggregating without instance saves 36 series and leaves 4:

rule
";
        assert_eq!(render(&decode(&report).unwrap()), expected);
    }
}
