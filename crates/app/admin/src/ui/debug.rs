//! Live debugging pages: `/debug` lists the components, and `/debug/{id}` streams the data of one.

use std::convert::Infallible;
use std::fmt::Write as _;

use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use node_state::origin;

use super::html::{Escaped, timestamp};
use super::page::{self, Column, Control, Field, Form, Inline, Page, Part, Table, link, text};
use super::{PageRequest, live, truncation};
use crate::Api;
use crate::access::{ENABLE_SNIPPET, Right};
use crate::api::playground::{InputKind, format_labels};
use crate::api::watch::{self, DebugEvent, DebugMessage, DebugQuery};

/// Rows that a page keeps.
const MAX_ROWS: usize = 500;
/// The maximum length of a link to the playground. Proxies commonly reject requests above 8 KiB.
const MAX_LINK_BYTES: usize = 8_000;

pub(super) fn page(api: &Api, id: &str, request: &PageRequest) -> Option<Page> {
    if id.is_empty() {
        return Some(component_list(api));
    }
    let component = api.controller.components().into_iter().find(|component| component.id == id)?;
    let paragraph = |text: &str| vec![page::text(text)];
    let (details, parts) = if !component.live_debugging {
        (paragraph("This component does not support live debugging: no data passes through it."), vec![])
    } else if let Err(denial) = request.caller.require(Right::ReadTelemetry, &api.controller) {
        let snippet = ENABLE_SNIPPET.lines().map(text).collect();
        (paragraph(denial.message()), vec![Part::Code("switch", snippet)])
    } else {
        let stream = Part::Stream { rows: MAX_ROWS };
        // These components report received and sent items separately, so changes are unknown.
        let form = filter(request, !component.name.starts_with("otelcol."));
        (
            paragraph("Shows a sample of the matching items on all nodes, newest first."),
            vec![Part::Form(form), stream],
        )
    };
    let mut details = details;
    details.push(vec![
        page::component(id),
        Inline::Text(" · ".to_owned()),
        link("/debug", "Other components"),
    ]);
    let summary = Part::Summary { title: format!("Live data of {id}"), details };
    Some(Page { title: id.to_owned(), parts: std::iter::once(summary).chain(parts).collect() })
}

/// Lists the components that support live debugging.
fn component_list(api: &Api) -> Page {
    let mut debuggable: Vec<String> = api
        .controller
        .components()
        .into_iter()
        .filter(|component| component.live_debugging)
        .map(|component| component.id)
        .collect();
    debuggable.sort_unstable();
    let rates = api.rates.current();
    let row = |id: &String| {
        let link = Inline::Link { to: format!("/debug/{id}"), text: id.clone(), is_code: true };
        vec![vec![link], text(page::rate(rates.get(id)))]
    };
    let table = Table {
        id: "choice",
        columns: vec![Column::text("Component"), Column::numeric("Output")],
        rows: debuggable.iter().map(row).collect(),
        empty: text("No component supports live debugging."),
    };
    let details = vec![text("See the data that passes through a component in real time.")];
    let summary = Part::Summary { title: "Select a component".to_owned(), details };
    Page { title: "Live debugging".to_owned(), parts: vec![summary, Part::Table(table)] }
}

fn filter(request: &PageRequest, reports_changes: bool) -> Form {
    let choices = [("", "all items"), ("changed", "changed items"), ("dropped", "dropped items")];
    let choices = choices.into_iter().filter(|(value, _)| reports_changes || *value != "changed");
    let choices = choices.map(|(value, text)| (value.to_owned(), text.to_owned())).collect();
    let value = |name| request.get(name).to_owned();
    let search_box = Control::Search("text, or a label like job=cart");
    Form {
        action: None,
        button: "Filter",
        fields: vec![
            Field { name: "q", label: "Contains", value: value("q"), control: search_box },
            Field { name: "show", label: "Show", value: value("show"), control: Control::Select(choices) },
        ],
    }
}

/// Streams items as HTML rows if `as_html` is set, and otherwise as lines of text.
pub(super) fn stream(api: &Api, id: &str, request: &PageRequest, as_html: bool) -> Response {
    let query = DebugQuery::new(request.get("q"), request.get("show"));
    let messages = match watch::watch(api, id, query, request.caller) {
        Ok(messages) => messages,
        Err(rejection) => return rejection.into_response(),
    };

    if !as_html {
        let mut skipped = 0;
        let lines = messages.filter_map(move |message| {
            std::future::ready(match message {
                DebugMessage::Item { event, .. } => {
                    Some(format!("{} {}\n", timestamp(event.at), super::text::sanitize(&watch::line(&event))))
                }
                DebugMessage::Warning(warning) => Some(format!("# {}\n", super::text::sanitize(&warning))),
                // A complete stream needs no totals between its lines.
                DebugMessage::Counts(counts) => {
                    let has_skipped = std::mem::replace(&mut skipped, counts.skipped()) < counts.skipped();
                    has_skipped.then(|| format!("# {}\n", counts.describe()))
                }
            })
        });
        return watch::streaming_response("text/plain; charset=utf-8", lines);
    }

    let components = api.controller.components();
    let is_relabel =
        components.iter().any(|info| info.id == id && InputKind::of_component(&info.name).is_some());
    let playground = is_relabel.then(|| format!("{}{}", request.base, super::playground::location(id, "")));

    let has_peers = api.cluster.as_ref().is_some_and(|cluster| cluster.peers().len() > 1);
    let events = messages.map(move |message| {
        Ok::<_, Infallible>(match message {
            DebugMessage::Item { event, .. } => {
                Event::default().event("row").data(row(&event, playground.as_deref(), has_peers))
            }
            DebugMessage::Warning(warning) => {
                Event::default().event("warning").data(warning.replace(['\r', '\n'], " "))
            }
            DebugMessage::Counts(counts) => Event::default().event("counts").data(counts.describe()),
        })
    });
    Sse::new(events).keep_alive(live::heartbeat()).into_response()
}

/// Formats an item with its line or span name before its labels, because a row shows only the start.
fn format_item(item: &model::Item) -> String {
    let mut text = watch::format_item(item);
    if let Some(labels) = text.strip_suffix(&item.text).filter(|labels| labels.starts_with('{')) {
        text = format!("{} {}", item.text, labels.trim_end());
    }
    truncation::text(&mut text, truncation::MAX_TEXT_BYTES);
    text
}

/// Renders an expandable row. `playground` is the path of the component's playground, if it has one.
fn row(event: &DebugEvent, playground: Option<&str>, names_node: bool) -> String {
    let (time, outcome) = (timestamp(event.at), watch::outcome(&event.observation));
    let class = match outcome {
        "dropped" => "t-warning",
        "changed" => "",
        _ => "soft",
    };
    let input = event.observation.input.as_ref();
    let outputs = event.observation.output.iter().flatten();
    let summary_text = input.or(outputs.clone().next()).map(format_item).unwrap_or_default();
    let mut out = format!(
        "<details><summary><span class=\"soft\"><time datetime=\"{time}\">{}</time></span><span class=\"{class}\">{outcome}</span>\
         <span>{}</span><span class=\"soft\">{}</span></summary><ol class=\"steps\">",
        time.get(11..19).unwrap_or_default(),
        Escaped(&summary_text),
        Escaped(if names_node { &event.node } else { "" }),
    );
    event.steps.iter().for_each(|step| write_step(step, &mut out));
    if let Some(dropped_by) = &event.observation.dropped_by {
        let _ = write!(out, "<li><span></span><div><b>dropped</b> by {}</div></li>", Escaped(dropped_by));
    }
    for outputs in outputs.filter(|outputs| input.is_some() && Some(*outputs) != input) {
        let _ = write!(
            out,
            "<li><span></span><div>forwarded as <span class=\"id wrap\">{}</span></div></li>",
            Escaped(&format_item(outputs))
        );
    }
    if outcome == "passed" && event.steps.is_empty() {
        out.push_str("<li><span></span><div class=\"soft\">Unchanged.</div></li>");
    }

    if let (Some(playground), Some(input)) = (playground, input) {
        let labels = format_labels(&scrape::redact_labels(&input.labels));
        let to = super::query(playground, [("labels", &*labels)]);
        if to.len() <= MAX_LINK_BYTES {
            let _ = write!(
                out,
                "<li><span></span><a href=\"{}\">Try other rules on these labels</a></li>",
                Escaped(&to)
            );
        }
    }
    out + "</ol></details>"
}

/// Renders the effect of one relabeling rule.
fn write_step(step: &origin::Step, out: &mut String) {
    // Writing to a string can't fail.
    let _ = write!(out, "<li><span class=\"soft\">{}</span><div>{}", step.rule, step.config.action);
    if !step.config.source_labels.is_empty() {
        let _ =
            write!(out, " from <span class=\"id\">{}</span>", Escaped(&step.config.source_labels.join(", ")));
    }
    if step.drops {
        out.push_str(": <b>drops the item</b>");
    }
    for origin::LabelChange { label: name, before, after } in &step.changes {
        for (tag, value) in [("del", before), ("ins", after)] {
            if let Some(value) = value {
                let _ = write!(
                    out,
                    "<{tag} class=\"change id\">{}={}</{tag}>",
                    Escaped(name),
                    Escaped(&format!("{value:?}"))
                );
            }
        }
    }
    out.push_str("</div></li>");
}
