//! `/relabel`: the relabeling playground, which shows the effect of edited rules on a component's input.

use model::Labels;
use node_state::numbers::number;
use node_state::origin::{self, LabelChange};

use super::page::{self, Column, Control, Field, Form, Inline, Line, Page, Part, Snippet, Table, link, text};
use super::{PageRequest, query};
use crate::Api;
use crate::api::playground::{
    self, Comparison, Difference, Experiment, Finding, InputKind, Outcome, Report, ReportFailure, Trace,
};

const TITLE: &str = "Relabeling playground";
/// Marks a submitted form, in which missing rules mean that the user has deleted all of them.
const EDITED: &str = "edited";

pub(super) async fn page(api: &Api, id: &str, request: &PageRequest) -> Option<Page> {
    if id.is_empty() {
        return Some(component_list(api));
    }

    let mut experiment = Experiment::from_parameters(request.query.clone());
    if !request.get(EDITED).is_empty() {
        experiment.rules.get_or_insert_default();
    }

    let parts = match playground::run(api, id, &experiment).await {
        Ok(report) => report_parts(id, experiment, &report),
        Err(ReportFailure::UnknownComponent) => return None,
        Err(ReportFailure::Busy) => {
            let summary = Part::Summary { title: ReportFailure::BUSY.to_owned(), details: Vec::new() };
            // The user may be typing.
            let form = experiment.rules.take().map(|rules| editor(experiment, rules, true));
            let edit = form.map(|form| Part::Section("Edit", vec![Part::Form(form)]));
            vec![summary, Part::Columns(Vec::from_iter(edit))]
        }
    };
    Some(Page { title: TITLE.to_owned(), parts })
}

/// Returns the address of a component's playground, with a target or series as the example.
pub(super) fn location(id: &str, example_id: &str) -> String {
    query(&format!("/relabel/{id}"), [("example", example_id)])
}

fn component_list(api: &Api) -> Page {
    let mut components = api.controller.components();
    components.retain(|component| InputKind::of_component(&component.name).is_some());
    components.sort_by(|left, right| left.id.cmp(&right.id));

    let rows = components.into_iter().map(|component| {
        let link = Inline::Link { to: location(&component.id, ""), text: component.id, is_code: true };
        vec![vec![link], text(component.health.message)]
    });
    let table = Table {
        id: "choice",
        columns: vec![Column::text("Component"), Column::text("Message")],
        rows: rows.collect(),
        empty: text(
            "The configuration has no discovery.relabel, prometheus.relabel or loki.relabel component.",
        ),
    };

    let details = vec![text("Try edited rules on this node's targets and series. Nothing is changed.")];
    let summary = Part::Summary { title: "Select a component".to_owned(), details };
    Page { title: TITLE.to_owned(), parts: vec![summary, Part::Table(table)] }
}

fn report_parts(id: &str, experiment: Experiment, report: &Report) -> Vec<Part> {
    let example = report.example.as_ref();
    let output = example.and_then(|example| match &example.outcome {
        Outcome::Kept { labels } => Some(labels),
        Outcome::Dropped { .. } | Outcome::Skipped { .. } => None,
    });

    let effect = vec![
        Part::List("findings", report.findings.iter().map(finding_row).collect()),
        Part::List("result", vec![("Example".to_owned(), describe_example(report, &experiment))]),
        Part::Table(steps_table(report)),
        Part::Table(labels_table(
            "output",
            vec![Column::text("Label after the rules"), Column::text("Value")],
            output,
        )),
        Part::Table(labels_table(
            "input",
            vec![Column::text("Label before the rules"), Column::text("Value")],
            example.map(|trace| &trace.input),
        )),
    ];

    vec![
        summary(id, report),
        Part::Columns(vec![
            Part::Section(
                "Edit",
                vec![Part::Form(editor(experiment, report.text.clone(), report.kind != InputKind::Streams))],
            ),
            Part::Section("Effect", effect),
        ]),
        Part::Section(
            "Differences from the running rules",
            vec![Part::Table(differences_table(&report.counts))],
        ),
        Part::Columns(snippets(id, report)),
    ]
}

fn summary(id: &str, report: &Report) -> Part {
    let Comparison { kept, dropped, skipped, newly_kept, newly_dropped, changed, .. } = report.counts;
    let evaluated = kept + dropped;
    let has_errors = report.rules.is_none();

    let subject = if has_errors { "The rules before the first error" } else { "The rules" };
    let title = match evaluated {
        0 if has_errors => "The rules have an error".to_owned(),
        0 => TITLE.to_owned(),
        _ => format!("{subject} keep {} of {}", number(kept as u64), report.kind.count(evaluated)),
    };

    let comparison = match [newly_kept, newly_dropped, changed].map(|count| number(count as u64)) {
        _ if evaluated == 0 && skipped == 0 => missing_input(report.kind).to_owned(),
        _ if newly_kept + newly_dropped + changed == 0 => {
            "The result equals that of the running rules.".to_owned()
        }
        [kept, dropped, changed] => {
            format!(
                "Compared with the running rules: {kept} newly kept, {dropped} newly dropped, {changed} changed."
            )
        }
    };
    let mut details = vec![text(comparison)];

    if skipped > 0 {
        let skipped = report.kind.count(skipped);
        details.push(text(format!(
            "The counts omit {skipped}, because of the playground's time and size limits."
        )));
    }

    let links = [page::component(id), link(location(id, ""), "Reset"), link("/relabel", "Other components")];
    details.push(page::join_inlines(links, " · "));
    Part::Summary { title, details }
}

const fn missing_input(kind: InputKind) -> &'static str {
    match kind {
        InputKind::Targets => "The component has no targets. Enter the labels of one.",
        InputKind::Series => "This node has scraped no series for the component. Enter the labels of one.",
        InputKind::Streams => "Enter the labels of a log stream, or select a line in live debugging.",
    }
}

fn editor(experiment: Experiment, rules: String, has_search: bool) -> Form {
    let Experiment { labels, q, example, .. } = experiment;

    let mut fields = vec![
        Field { name: "rules", label: "Rules", value: rules, control: Control::TextArea { rows: 18 } },
        Field {
            name: "q",
            label: "Use the first example that contains",
            value: q,
            control: Control::Search(""),
        },
        Field {
            name: "labels",
            label: "Use these labels as the example: one name=value per line, or {a=\"b\", c=\"d\"}",
            value: labels,
            control: Control::TextArea { rows: 3 },
        },
        Field { name: "example", label: "", value: example, control: Control::Hidden },
        Field { name: EDITED, label: "", value: "1".to_owned(), control: Control::Hidden },
    ];
    if !has_search {
        fields.retain(|field| field.name != "q");
    }

    Form { action: None, button: "Evaluate", fields }
}

fn finding_row(finding: &Finding) -> (String, Line) {
    let message = finding.message.clone();
    let mut line =
        vec![if finding.severity == "error" { Inline::Alert(message) } else { Inline::Text(message) }];
    line.extend(finding.help.iter().map(|help| Inline::Muted(format!(" ({help})"))));

    (format!("Line {}", finding.line), line)
}

fn describe_example(report: &Report, experiment: &Experiment) -> Line {
    let Some(example) = &report.example else {
        let noun = report.kind.noun();
        return match report.kind {
            _ if experiment.q.is_empty() => text("None"),
            InputKind::Series => vec![
                Inline::Text("No series matches the search on this node. ".to_owned()),
                link("/explain", "Follow a metric on any node"),
            ],
            _ => text(format!("No {noun} matches the search")),
        };
    };

    let outcome = match example.outcome {
        Outcome::Kept { .. } => Inline::Text("is kept".to_owned()),
        Outcome::Dropped { rule } => Inline::Alert(format!("is dropped by rule {rule}")),
        Outcome::Skipped { rule } => Inline::Alert(format!("exceeds the playground's limits at rule {rule}")),
    };
    vec![Inline::Code(short_name(&example.input)), Inline::Text(" ".to_owned()), outcome]
}

/// Identifies an input for a reader. A target has too many labels to list them all.
fn short_name(labels: &Labels) -> String {
    labels.get("__address__").map_or_else(|| labels.to_string(), str::to_owned)
}

/// Lists each rule with its effect on the example, and the number of all inputs that it drops.
fn steps_table(report: &Report) -> Table {
    let has_counts = report.counts.kept + report.counts.dropped > 0;

    let rows = report.counts.rules.iter().enumerate().map(|(index, rule)| {
        vec![
            text(format!("{}. {}", index + 1, rule.description)),
            report.example.as_ref().map(|example| describe_step(example, index)).unwrap_or_default(),
            if has_counts { text(number(rule.dropped as u64)) } else { Line::new() },
        ]
    });
    let columns =
        vec![Column::text("Rule"), Column::text("Effect on the example"), Column::numeric("Drops in total")];
    Table { id: "steps", columns, rows: rows.collect(), empty: text("No rules.") }
}

fn describe_step(example: &Trace, index: usize) -> Line {
    let Some(step) = example.steps.get(index) else { return vec![Inline::Muted("not reached".to_owned())] };

    // The source shows why a regular expression does not match.
    let source =
        step.source.as_ref().map(|source| Inline::Muted(format!("source {}: ", syntax::quoted(source))));
    let effect = if example.outcome == (Outcome::Dropped { rule: index + 1 }) {
        vec![Inline::Alert("drops it".to_owned())]
    } else if step.changes.is_empty() {
        vec![Inline::Muted("no change".to_owned())]
    } else {
        describe_changes(&step.changes)
    };
    source.into_iter().chain(effect).collect()
}

fn describe_changes(changes: &[LabelChange]) -> Line {
    let mut line = Line::new();
    for LabelChange { label, before, after } in changes {
        line.extend(before.iter().map(|value| Inline::Removed(format!("{label}={}", syntax::quoted(value)))));
        line.extend(after.iter().map(|value| Inline::Added(format!("{label}={}", syntax::quoted(value)))));
    }
    line
}

fn labels_table(id: &'static str, columns: Vec<Column>, labels: Option<&Labels>) -> Table {
    let pairs = labels.into_iter().flat_map(Labels::iter);
    let rows =
        pairs.map(|pair| <[&str; 2]>::from(pair).map(|text| vec![Inline::Code(text.to_owned())]).into());
    Table { id, columns, rows: rows.collect(), ..Table::default() }
}

fn differences_table(counts: &Comparison) -> Table {
    let mut rows: Vec<Vec<Line>> = counts.differences.iter().map(difference_row).collect();

    let omitted = counts.newly_kept + counts.newly_dropped + counts.changed - rows.len();
    if omitted > 0 {
        rows.push(vec![vec![Inline::Muted(format!("… and {} more", number(omitted as u64)))]]);
    }
    Table {
        id: "differences",
        columns: vec![Column::text("Input"), Column::text("Difference")],
        rows,
        empty: text("None."),
    }
}

fn difference_row(Difference { input, running, edited, .. }: &Difference) -> Vec<Line> {
    let difference = match (running, edited) {
        (Outcome::Kept { labels: before }, Outcome::Kept { labels: after }) => {
            describe_changes(&origin::changes(before, after))
        }
        (_, Outcome::Dropped { rule }) => vec![Inline::Alert(format!("newly dropped by rule {rule}"))],
        _ => text("newly kept"),
    };
    vec![vec![Inline::Code(short_name(input))], difference]
}

fn snippets(id: &str, report: &Report) -> Vec<Part> {
    let rules = match &report.rules {
        Some(rules) => Snippet {
            id: "paste",
            caption: format!(
                "Replace the rules of {id} with these. Expressions are written as their values."
            ),
            text: rules.clone(),
        },
        None => Snippet { id: "paste", caption: "Fix the errors first.".to_owned(), text: String::new() },
    };

    let warning = report
        .has_masked_secrets
        .then(|| "A secret in the running rules is masked as xxxxx. Restore it after you paste.".to_owned());

    let case = report.test.as_ref().map(|test| test.case.clone());
    let config = report.test.as_ref().and_then(|test| test.config.clone());
    let caption = match (&case, &config) {
        (None, _) => "A test needs valid rules and an example.",
        (Some(_), None) => {
            "Paste the rules, add this to the .test file of the configuration, and run collector test."
        }
        (Some(_), Some(_)) => "Save this as relabel.test, and run collector test relabel.alloy.",
    };
    let config_caption = match config {
        Some(_) => {
            "A test cannot reach the component where it is in your configuration. Save this as relabel.alloy."
        }
        None => "",
    };

    vec![
        Part::Section("Text to paste", vec![Part::Notes(Vec::from_iter(warning)), Part::Snippet(rules)]),
        Part::Section(
            "Test case",
            vec![
                Part::Snippet(Snippet {
                    id: "case",
                    caption: caption.to_owned(),
                    text: case.unwrap_or_default(),
                }),
                Part::Snippet(Snippet {
                    id: "case-config",
                    caption: config_caption.to_owned(),
                    text: config.unwrap_or_default(),
                }),
            ],
        ),
    ]
}
