//! Live debugging pages: `/debug` lists the components, and `/debug/{id}` streams the data of one.

use std::fmt::Write as _;

use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use std::convert::Infallible;

use super::html::{Escaped, timestamp};
use super::page::{self, Bit, Control, Field, Form, Page, Part, Table, link, text};
use super::{Asked, bounds, live};
use crate::Api;
use crate::api::origin;
use crate::api::watch::{self, Question, Seen};

/// Rows that a page keeps.
const ROWS: usize = 500;

pub(super) fn page(api: &Api, id: &str, asked: &Asked) -> Option<Page> {
    if id.is_empty() {
        return Some(choice(api));
    }
    let component = api.controller.components().into_iter().find(|component| component.id == id)?;
    let says = |text: &str| vec![page::text(text)];
    let (more, parts) = if !component.live_debugging {
        (says("This component does not support live debugging: no data passes through it."), vec![])
    } else if watch::is_on(api, &asked.host) {
        let stream = Part::Stream { rows: ROWS };
        let mut form = filter(asked);
        if component.name.starts_with("otelcol.") {
            // These components report received and sent data separately, not the outcome of each item.
            form.fields.retain(|field| field.name != "show");
        }
        (says("Shows up to 20 items per second, newest first."), vec![Part::Form(form), stream])
    } else {
        let switch = watch::SWITCH.lines().map(text).collect();
        let why = "Live debugging exposes telemetry data, and this page is reachable from other machines. To \
             enable it, add this to the configuration:";
        (says(why), vec![Part::Code("switch", switch)])
    };
    let mut more = more;
    more.push(vec![page::component(id), Bit::Text(" · ".to_owned()), link("/debug", "Other components")]);
    let answer = Part::Answer { title: format!("Live data of {id}"), more };
    Some(Page { title: id.to_owned(), parts: std::iter::once(answer).chain(parts).collect() })
}

/// Lists the components that support live debugging.
fn choice(api: &Api) -> Page {
    let mut watched: Vec<String> = api
        .controller
        .components()
        .into_iter()
        .filter(|component| component.live_debugging)
        .map(|component| component.id)
        .collect();
    watched.sort_unstable();
    let rates = api.rates.now();
    let row = |id: &String| {
        let link = Bit::Link { to: format!("/debug/{id}"), text: id.clone(), is_code: true };
        vec![vec![link], text(page::rate(rates.get(id)))]
    };
    let table = Table {
        id: "choice",
        columns: &["Component", "Output#"],
        rows: watched.iter().map(row).collect(),
        empty: text("No component supports live debugging."),
    };
    let more = vec![text("See the data that passes through a component in real time.")];
    let answer = Part::Answer { title: "Select a component".to_owned(), more };
    Page { title: "Live debugging".to_owned(), parts: vec![answer, Part::Table(table)] }
}

fn filter(asked: &Asked) -> Form {
    let choices = [("", "all items"), ("changed", "changed items"), ("dropped", "dropped items")];
    let choices = choices.map(|(value, text)| (value.to_owned(), text.to_owned())).into();
    let value = |name| asked.get(name).to_owned();
    let example = Control::Search("text, or a label like job=cart");
    Form {
        action: None,
        button: "Filter",
        fields: vec![
            Field { name: "q", label: "Contains", value: value("q"), control: example },
            Field { name: "show", label: "Show", value: value("show"), control: Control::Choice(choices) },
        ],
    }
}

/// Streams items as HTML rows if `is_page` is set, and otherwise as lines of text.
pub(super) fn stream(api: &Api, id: &str, asked: &Asked, is_page: bool) -> Response {
    let seen = match watch::watch(api, id, Question::new(asked.get("q"), asked.get("show")), &asked.host) {
        Ok(seen) => seen,
        Err(refused) => return refused.into_response(),
    };
    if !is_page {
        let lines =
            seen.map(|seen| format!("{} {}\n", timestamp(seen.at), super::text::clean(&watch::line(&seen))));
        return watch::flowing("text/plain; charset=utf-8", lines);
    }
    let rows = seen.map(|seen| Ok::<_, Infallible>(Event::default().event("row").data(row(&seen))));
    Sse::new(rows).keep_alive(live::beat()).into_response()
}

/// Formats an item with its line or span name before its labels, because a row shows only the start.
fn written(item: &model::Item) -> String {
    let mut text = watch::written(item);
    if let Some(labels) = text.strip_suffix(&item.text).filter(|labels| labels.starts_with('{')) {
        text = format!("{} {}", item.text, labels.trim_end());
    }
    bounds::text(&mut text, bounds::MAX_TEXT);
    text
}

/// Renders an expandable row.
fn row(seen: &Seen) -> String {
    let (at, word) = (timestamp(seen.at), watch::word(&seen.passed));
    let class = match word {
        "dropped" => "t-warning",
        "changed" => "",
        _ => "soft",
    };
    let came = seen.passed.came.as_ref();
    let went = seen.passed.went.iter().flatten();
    let shown = came.or(went.clone().next()).map(written).unwrap_or_default();
    let mut out = format!(
        "<details><summary><span class=\"soft\"><time datetime=\"{at}\">{}</time></span><span class=\"{class}\">{word}</span>\
         <span>{}</span></summary><ol class=\"steps\">",
        at.get(11..19).unwrap_or_default(),
        Escaped(&shown),
    );
    seen.steps.iter().for_each(|step| write_step(step, &mut out));
    if let Some(by) = &seen.passed.by {
        let _ = write!(out, "<li><span></span><div><b>dropped</b> by {}</div></li>", Escaped(by));
    }
    for went in went.filter(|went| came.is_some() && Some(*went) != came) {
        let _ = write!(
            out,
            "<li><span></span><div>forwarded as <span class=\"id wrap\">{}</span></div></li>",
            Escaped(&written(went))
        );
    }
    if word == "passed" && seen.steps.is_empty() {
        out.push_str("<li><span></span><div class=\"soft\">Unchanged.</div></li>");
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
    for (name, before, after) in &step.changes {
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
