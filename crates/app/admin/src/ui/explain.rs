//! `/explain`: whether metrics, logs or spans are sent, or where they end.

use diagnosis::diagnose;
use diagnosis::report::{Diagnosis, MetricFate, Outcome, Stage, Step};
use node_state::numbers::number;
use node_state::peer_query::{MissingNode, QueryError};

use super::page::{
    Column, Control, Field, Form, Inline, Line, Page, Part, State, Table, join_inlines, link, text,
};
use super::{PageRequest, partial_data_notes, query};
use crate::Api;

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let target = request.get("target").trim();
    let metric = request.get("metric").trim();
    let summary =
        |title: &str, detail: &str| Part::Summary { title: title.to_owned(), details: vec![text(detail)] };

    let mut parts = if target.is_empty() && metric.is_empty() {
        vec![summary("Why is data missing?", "Enter a metric, a target or both, or a log file or a service.")]
    } else {
        match diagnose(api, target, metric, request.get("signal")).await {
            Ok((diagnosis, warnings)) => parts(&diagnosis, warnings, request),
            Err(QueryError::Invalid(error) | QueryError::Unavailable(error)) => {
                vec![summary("Cannot explain this", &error)]
            }
        }
    };

    parts.insert(1, Part::Form(form(request)));
    Page { title: "Explain".to_owned(), parts }
}

fn form(request: &PageRequest) -> Form {
    let field = |name, label, example| Field {
        name,
        label,
        value: request.get(name).to_owned(),
        control: Control::Search(example),
    };

    let signals = [("", "any"), ("metrics", "metrics"), ("logs", "logs"), ("traces", "traces")];
    let signals = signals.map(|(value, label)| (value.to_owned(), label.to_owned()));

    // With an action, the form is not submitted at each keystroke.
    Form {
        action: Some("/explain"),
        button: "Explain",
        fields: vec![
            field("target", "Pod, workload, job, service, file or selector", "shop/cart-0"),
            field("metric", "Metric", "all"),
            Field { control: Control::Select(signals.into()), ..field("signal", "Signal", "") },
        ],
    }
}

fn parts(diagnosis: &Diagnosis, warnings: Vec<MissingNode>, request: &PageRequest) -> Vec<Part> {
    let result = &diagnosis.result;
    let mut details = vec![text(result.description())];
    details.extend((!result.remedy.is_empty()).then(|| text(&result.remedy)));

    let mut parts = vec![
        Part::Summary { title: result.outcome().title().to_owned(), details },
        Part::Notes(partial_data_notes(warnings)),
    ];
    if !diagnosis.suggestions.is_empty() {
        let links = diagnosis.suggestions.iter().map(|name| link(request.with("target", name), name));
        parts.push(Part::Section("Closest matches", vec![Part::Text(join_inlines(links, ", "))]));
    }

    parts.extend(step_section("Steps", "stages", &diagnosis.steps));
    if !diagnosis.example.is_empty() {
        parts.push(Part::Section(
            "Example of a series",
            vec![Part::Text(vec![Inline::Code(diagnosis.example.clone())])],
        ));
    }

    parts.extend(step_section("Other targets and jobs", "others", &diagnosis.others));
    if diagnosis.metrics.len() > 1 {
        parts.push(metric_section(diagnosis, request.get("target")));
    }
    parts
}

fn outcome(outcome: Outcome, label: &str) -> Line {
    let state = match outcome {
        Outcome::Sent | Outcome::Renamed => State::Healthy,
        Outcome::Partial => State::Degraded,
        Outcome::NotSent => State::Unhealthy,
        Outcome::Pending | Outcome::Unconfirmed | Outcome::NotFound | Outcome::Ambiguous => State::Unknown,
    };
    vec![Inline::StateIcon(state), Inline::Text(label.to_owned())]
}

fn detail(step: &Step) -> Line {
    vec![Inline::Text(step.text.clone()), Inline::Muted(format!(" {}", step.location))]
}

fn step_section(title: &'static str, id: &'static str, steps: &[Step]) -> Option<Part> {
    let row = |step: &Step| {
        vec![text(step.stage.title()), outcome(step.outcome(), step.outcome().of_step()), detail(step)]
    };
    let columns = vec![Column::text("Stage"), Column::text("Result"), Column::text("Detail")];

    let table = Table { id, columns, rows: steps.iter().map(row).collect(), ..Table::default() };
    (!steps.is_empty()).then(|| Part::Section(title, vec![Part::Table(table)]))
}

/// Describes where a metric ends. The error of an endpoint is omitted, because every row would repeat it.
fn cause(result: &Step) -> Line {
    match (result.outcome(), result.stage) {
        (Outcome::Sent, _) => Line::new(),
        (_, Stage::Queue | Stage::Receiver) => text(result.stage.title()),
        _ => detail(result),
    }
}

/// Lists the metrics of `target`, each as sent or with the step at which it ends.
pub(super) fn metric_section(diagnosis: &Diagnosis, target: &str) -> Part {
    let row = |MetricFate { name, series, result }: &MetricFate| {
        let to = query("/explain", [("target", target), ("metric", name.as_str())]);
        vec![
            vec![Inline::Link { to, text: name.clone(), is_code: true }],
            text(number(*series as u64)),
            outcome(result.outcome(), result.outcome().title()),
            cause(result),
        ]
    };

    let table = Table {
        id: "metrics",
        columns: vec![
            Column::text("Metric"),
            Column::numeric("Series"),
            Column::text("Result"),
            Column::text("Cause"),
        ],
        rows: diagnosis.metrics.iter().map(row).collect(),
        empty: text(diagnosis.result.to_string()),
    };
    Part::Section("Metrics", vec![Part::Table(table)])
}
