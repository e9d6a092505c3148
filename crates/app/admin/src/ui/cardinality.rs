//! `/cardinality`: the series of all nodes by job, target, metric and label, with a drill-down.

use std::time::Duration;

use model::MatchOperator;
use node_state::numbers::{count, number};
use node_state::peer_query::{MissingNode, QueryError};
use node_state::selector;

use super::page::{Column, Control, Field, Form, Inline, Line, Page, Part, Snippet, Table, link, text};
use super::{PageRequest, partial_data_notes, query};
use crate::Api;
use crate::api::cardinality::{self, DEFAULT_LIMIT, LabelRow, Report, Row, Saving, Selection};

/// The minimum timeout for peer requests. A large node needs more time than for other pages.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The query parameters that select series.
const FILTERS: [&str; 5] = ["job", "instance", "metric", "label", "selector"];

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let parameter = |name: &str| request.get(name).to_owned();
    let has_rules = !request.get("metric").is_empty() || !request.get("label").is_empty();
    let selection = Selection {
        job: parameter("job"),
        instance: parameter("instance"),
        metric: parameter("metric"),
        label: parameter("label"),
        selector: parameter("selector"),
        // The parameter remains in the URL when the last filter is removed.
        without: if has_rules { parameter("without") } else { String::new() },
        sort: parameter("sort"),
        stage: parameter("stage"),
    };
    let limit = request.get("limit").parse().unwrap_or(DEFAULT_LIMIT);
    let api = &api.with_peer_timeout(api.peer_timeout.max(PEER_TIMEOUT));
    let parts = match cardinality::cluster_wide(api, &selection, limit).await {
        Ok((report, warnings)) => parts(&report, warnings, request),
        Err(QueryError::Invalid(error) | QueryError::Unavailable(error)) => vec![
            Part::Summary { title: "Cannot count series".to_owned(), details: vec![text(error)] },
            Part::Form(form(request)),
        ],
    };
    Page { title: "Cardinality".to_owned(), parts }
}

fn parts(report: &Report, warnings: Vec<MissingNode>, request: &PageRequest) -> Vec<Part> {
    let mut parts = vec![
        summary(report, warnings.is_empty(), request),
        Part::Notes(partial_data_notes(warnings)),
        Part::Form(form(request)),
    ];
    let drop = report.drop.as_ref().map(drop_section);
    let mut aggregate = report.aggregate.as_ref().map(aggregate_section);
    if drop.is_some() && !report.whole_targets {
        parts.push(Part::Columns(drop.into_iter().chain(aggregate.take()).collect()));
    }
    let tables = Tables { report, request };
    let metrics = tables.rows(
        "metrics",
        vec![Column::text("Metric"), Column::numeric("Series"), Column::CHART, Column::numeric("New in 1 h")],
        &report.metrics,
    );
    let jobs = tables.rows(
        "jobs",
        vec![Column::text("Job"), Column::numeric("Series"), Column::CHART, Column::numeric("New in 1 h")],
        &report.jobs,
    );
    let targets = tables.rows(
        "instances",
        vec![Column::text("Target"), Column::numeric("Series"), Column::CHART, Column::numeric("New in 1 h")],
        &report.targets,
    );
    let mut left =
        vec![Part::Section("Metrics", vec![metrics]), Part::Section("Labels", vec![tables.labels()])];
    if !request.get("label").is_empty() {
        let values = tables.rows(
            "values",
            vec![
                Column::text("Value"),
                Column::numeric("Series"),
                Column::CHART,
                Column::numeric("New in 1 h"),
            ],
            &report.values,
        );
        left.insert(0, Part::Section("Label values", vec![values]));
    }
    let right = vec![Part::Section("Jobs", vec![jobs]), Part::Section("Targets", vec![targets])];
    parts.push(Part::Split([left, right]));
    parts.extend(aggregate);
    parts
}

fn summary(report: &Report, is_complete: bool, request: &PageRequest) -> Part {
    let mut title = if report.series == report.total_series {
        format!("{} series", number(report.series))
    } else {
        format!("{} of {} series", number(report.series), number(report.total_series))
    };
    if !is_complete {
        title.push_str(", on the nodes that responded");
    }
    let nodes = count(report.nodes, "node");
    let mut scope = if report.sent {
        format!("Sent by {nodes}, after relabeling, aggregation and limits.")
    } else {
        format!("Scraped by {nodes}, before relabeling and aggregation.")
    };
    if let Some(seconds) = report.pushes_observed_seconds {
        scope.push_str(&format!(" Pushed series are those of the last {seconds} s."));
    }
    if let Some(new_series) = report.new_series {
        scope.push_str(&format!(" {} appeared in the last hour.", number(new_series)));
    }
    if report.truncated && report.nodes > 1 {
        scope.push_str(" Each node reports only its largest rows; select a row for its exact count.");
    }
    let mut details = vec![text(scope)];
    for name in FILTERS.into_iter().filter(|name| !request.get(name).is_empty()) {
        details.push(vec![
            Inline::Text(format!("{name} ")),
            Inline::Code(request.get(name).to_owned()),
            Inline::Text(" · ".to_owned()),
            link(request.with(name, ""), "Remove filter"),
        ]);
    }
    Part::Summary { title, details }
}

fn drop_section(saving: &Saving) -> Part {
    if saving.saved_series == 0 {
        return Part::Section(
            "Drop",
            vec![Part::Text(text("These series are not sent, so a rule saves nothing."))],
        );
    }

    let caption = format!("Dropping these series saves {}.", number(saving.saved_series));
    Part::Section(
        "Drop",
        vec![Part::Snippet(Snippet { id: "drop-rule", caption, text: saving.rule.clone() })],
    )
}

fn aggregate_section(saving: &Saving) -> Part {
    if saving.saved_series == 0 {
        let effect = format!("Aggregating without {} saves nothing.", saving.without.join(", "));
        return Part::Section("Aggregate", vec![Part::Text(text(effect))]);
    }
    let caption = format!(
        "Aggregating without {} saves {}{} series and leaves {}.",
        saving.without.join(", "),
        if saving.estimated { "about " } else { "" },
        number(saving.saved_series),
        number(saving.remaining_series),
    );
    let rule = Snippet { id: "aggregate-rule", caption, text: saving.rule.clone() };
    Part::Section("Aggregate", vec![Part::Snippet(rule)])
}

/// Builds the tables, whose links narrow the selection.
struct Tables<'a> {
    report: &'a Report,
    request: &'a PageRequest,
}

impl Tables<'_> {
    fn rows(&self, id: &'static str, columns: Vec<Column>, rows: &[Row]) -> Part {
        let by_churn = self.request.get("sort") == "churn" && self.report.new_series.is_some();
        let size = |row: &Row| if by_churn { row.new_series } else { row.series };
        let max = rows.iter().map(size).max().unwrap_or_default();
        let cells = |row: &Row| {
            let name = match id {
                "metrics" => self.drill_down(&row.name, &[("metric", row.name.as_str())]),
                "jobs" => self.drill_down(&row.name, &[("job", row.name.as_str())]),
                "instances" => {
                    let filters = [("job", row.job.as_str()), ("instance", row.name.as_str())];
                    let mut name = self.drill_down(&row.name, &filters);
                    name.push(Inline::Muted(format!(" {}", row.job)));
                    name
                }
                _ => {
                    self.drill_down(&row.name, &[("selector", &self.selector_with(&row.name)), ("label", "")])
                }
            };
            let new_series = self.report.new_series.map(|_| number(row.new_series)).unwrap_or_default();
            vec![name, text(number(row.series)), bar(size(row), max), text(new_series)]
        };
        Part::Table(Table { id, columns, rows: rows.iter().map(cells).collect(), empty: text("None.") })
    }

    fn labels(&self) -> Part {
        let max = self.report.labels.iter().map(|label| label.values).max().unwrap_or_default();
        let cells = |label: &LabelRow| {
            vec![
                self.drill_down(&label.name, &[("label", label.name.as_str()), ("without", "")]),
                text(number(label.values)),
                bar(label.values, max),
                text(number(label.series)),
                text(label.saved_series.map(number).unwrap_or_default()),
            ]
        };
        Part::Table(Table {
            id: "label-names",
            columns: vec![
                Column::text("Label"),
                Column::numeric("Values"),
                Column::CHART,
                Column::numeric("Series"),
                Column::numeric("Saved without"),
            ],
            rows: self.report.labels.iter().map(cells).collect(),
            empty: text("None."),
        })
    }

    /// Returns the selector, narrowed to one value of the selected label.
    fn selector_with(&self, value: &str) -> String {
        let current = selector::parse(self.request.get("selector")).ok();
        let added = (self.request.get("label"), MatchOperator::Equal, value);

        selector::format(current.iter().flat_map(|current| current.matchers()).chain([added]))
    }

    /// Links to this page with `changes` applied to its query.
    fn drill_down(&self, name: &str, changes: &[(&str, &str)]) -> Line {
        if name.is_empty() {
            return vec![Inline::Muted("(none)".to_owned())];
        }
        let current = self.request.query.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let kept = current.filter(|(key, _)| changes.iter().all(|(changed, _)| changed != key));
        let to = query(&self.request.path, kept.chain(changes.iter().copied()));
        vec![Inline::Link { to, text: name.to_owned(), is_code: true }]
    }
}

fn bar(value: u64, max: u64) -> Line {
    vec![Inline::Bar(value as f64 / max.max(1) as f64)]
}

fn form(request: &PageRequest) -> Form {
    let field = |name: &'static str, label: &'static str, control: Control| Field {
        name,
        label,
        value: request.get(name).to_owned(),
        control,
    };
    let orders = [("", "most series"), ("churn", "most new series")];
    let orders = orders.map(|(value, label)| (value.to_owned(), label.to_owned()));
    let stages =
        [("", "scraped"), ("sent", "sent")].map(|(value, label)| (value.to_owned(), label.to_owned()));
    // With a label filter, the default is that label.
    let default_without =
        if request.get("label").is_empty() { "instance, pod" } else { "the selected label" };
    Form {
        // Each request scans all series, which is too much for every keystroke.
        action: Some("/cardinality"),
        button: "Show",
        fields: vec![
            field("job", "", Control::Hidden),
            field("instance", "", Control::Hidden),
            field("selector", "Selector", Control::Search("namespace=\"ads\"")),
            field("label", "Group by label", Control::Search("namespace")),
            field("metric", "Metric name", Control::Search("")),
            field("without", "Aggregate without", Control::Search(default_without)),
            field("stage", "Series", Control::Select(stages.into())),
            field("sort", "Sort by", Control::Select(orders.into())),
            field("limit", "Rows", Control::Number),
        ],
    }
}
