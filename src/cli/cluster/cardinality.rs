//! `collector cardinality`: the scraped series of a cluster, and the rules that reduce them.

use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::ClientArgs;
use super::table::{printable, table};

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
        let report = runtime.block_on(self.client.get_data(&self.path()))?;
        print!("{}", self.client.format_output(&report, render)?);
        Ok(ExitCode::SUCCESS)
    }

    fn path(&self) -> String {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        let filters = [
            ("job", &self.job),
            ("instance", &self.instance),
            ("metric", &self.metric),
            ("label", &self.label),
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

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[][..], Vec::as_slice)
}

/// Formats a string or a number. Unknown values are shown as a dash.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Draws the `field` of a row, relative to the largest one in `list`.
fn bar(row: &Value, list: &Value, field: &str) -> String {
    let size = |row: &Value| row[field].as_u64().unwrap_or_default();
    let max = items(list).iter().map(size).max().unwrap_or_default().max(1);
    "█".repeat(size(row).saturating_mul(BAR_WIDTH).div_ceil(max) as usize)
}

fn render(report: &Value) -> String {
    let (series, total, nodes) = (&report["series"], &report["totalSeries"], &report["nodes"]);
    let selected = if series == total { series.to_string() } else { format!("{series} of {total}") };
    let plural = if nodes.as_u64() == Some(1) { "" } else { "s" };
    let stage = if report["sent"] == true { "after" } else { "before" };
    let mut text = format!("{selected} series on {nodes} node{plural}, {stage} relabeling and aggregation\n");
    if let Some(seconds) = report["pushesObservedSeconds"].as_u64() {
        text.push_str(&format!(
            "Pushed series are those of the last {seconds} s; a later request includes more\n"
        ));
    }
    let has_churn = !report["newSeries"].is_null();
    if has_churn {
        text.push_str(&format!("{} appeared in the last hour\n", report["newSeries"]));
    }
    for (field, heading) in
        [("jobs", "JOB"), ("targets", "TARGET"), ("metrics", "METRIC"), ("values", "VALUE")]
    {
        let list = &report[field];
        let row = |row: &Value| {
            let job = row["job"].as_str().map(|job| format!(" ({job})")).unwrap_or_default();
            let churn = if has_churn { cell(&row["newSeries"]) } else { "-".to_owned() };
            [cell(&row["name"]) + &job, cell(&row["series"]), churn, bar(row, list, "series")]
        };
        if !items(list).is_empty() {
            text.push('\n');
            text.push_str(&table(
                [heading, "SERIES", "NEW IN 1H", ""],
                items(list).iter().map(row).collect(),
            ));
        }
    }
    let labels = &report["labels"];
    if !items(labels).is_empty() {
        let row = |row: &Value| {
            let [name, values, series, saved] =
                ["name", "values", "series", "savedSeries"].map(|field| cell(&row[field]));
            [name, values, series, saved, bar(row, labels, "values")]
        };
        let headings = ["LABEL", "VALUES", "SERIES", "SAVED WITHOUT", ""];
        text.push('\n');
        text.push_str(&table(headings, items(labels).iter().map(row).collect()));
    }
    text + &render_rules(&report["drop"], &report["aggregate"])
}

fn render_rules(dropped: &Value, aggregated: &Value) -> String {
    // Tabs and line breaks are part of the rule. Other control characters could control the terminal.
    let escape = |rule: &str| rule.replace(|c: char| c.is_control() && !matches!(c, '\t' | '\n'), " ");
    let mut text = String::new();
    if let Some(rule) = dropped["rule"].as_str() {
        text.push_str(&format!(
            "\nDropping these series saves {}:\n\n{}",
            dropped["savedSeries"],
            escape(rule)
        ));
    }
    if let Some(rule) = aggregated["rule"].as_str() {
        let without: Vec<String> = items(&aggregated["without"]).iter().map(cell).collect();
        text.push_str(&format!(
            "\nAggregating without {} saves {}{} series and leaves {}:\n\n{}",
            printable(&without.join(", ")),
            if aggregated["estimated"] == true { "about " } else { "" },
            aggregated["savedSeries"],
            aggregated["remainingSeries"],
            escape(rule),
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
        assert_eq!(render(&report), expected);
    }
}
