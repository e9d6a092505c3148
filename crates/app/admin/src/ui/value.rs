//! `/component/{id}/arguments/{name}` and `…/exports/{name}`: a long list, such as ten thousand targets.

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use syntax::{Statement, Value};

use super::Asked;
use super::page::{self, Bit, Control, Field, Form, Page, Part, Table, count, text};
use super::targets::pages;
use crate::api::dropped::Question;
use crate::{Api, answered, failed, success};

/// Elements of a page.
const ROWS: usize = 50;
/// A longer list gets its own page.
const LONG: usize = 10;

/// The elements of an attribute, if it is a long list.
pub(super) fn long(statement: &Statement) -> Option<(&str, &[Value])> {
    list(statement).filter(|(_, elements)| elements.len() > LONG)
}

fn list(statement: &Statement) -> Option<(&str, &[Value])> {
    match statement {
        Statement::Attribute { name, value: Value::Array(elements) } => Some((name, elements)),
        _ => None,
    }
}

/// Parses the path of a value into the component, `arguments` or `exports`, and the name.
pub(super) fn place(path: &str) -> Option<(&str, &str, &str)> {
    let (before, name) = path.rsplit_once('/')?;
    let (id, kind) = before.rsplit_once('/')?;
    ["arguments", "exports"].contains(&kind).then_some((id, kind, name))
}

/// Returns a list's length, and the elements that contain `q` with their indices.
async fn find(
    api: &Api,
    (id, kind, name): (&str, &str, &str),
    q: &str,
) -> Option<(usize, Vec<(usize, String)>)> {
    let component = api.controller.component(id).await?;
    let body = if kind == "arguments" { component.arguments } else { component.exports };
    let (_, elements) = body.iter().filter_map(list).find(|(known, _)| *known == name)?;
    let wanted = q.to_lowercase();
    let found: Vec<(usize, String)> = elements
        .iter()
        .map(Value::to_string)
        .enumerate()
        .filter(|(_, element)| wanted.is_empty() || element.to_lowercase().contains(&wanted))
        .collect();
    Some((elements.len(), found))
}

/// Handles `/api/v1/value/{id}/arguments/{name}` and `…/exports/{name}`.
pub(crate) async fn as_json(
    State(api): State<Api>,
    Path(path): Path<String>,
    Query(asked): Query<Question>,
) -> Response {
    let data = api.data.clone();
    let answer = async move {
        let Some((_, found)) = find(&api, place(&path).unwrap_or_default(), &asked.q).await else {
            return failed(StatusCode::NOT_FOUND, "not_found", &format!("no list exists at {path:?}"));
        };
        let shown: Vec<_> = found.iter().skip(asked.after).take(asked.limit).map(|(_, text)| text).collect();
        Json(success(json!({ "count": found.len(), "elements": shown }), Vec::new())).into_response()
    };
    answered(&data, answer).await
}

pub(super) async fn page(api: &Api, (id, kind, name): (&str, &str, &str), asked: &Asked) -> Option<Page> {
    let (all, found) = find(api, (id, kind, name), asked.get("q")).await?;
    let last = found.len().div_ceil(ROWS).max(1);
    let at = asked.get("page").parse().unwrap_or(1).clamp(1, last);
    let row = |(number, element): &(usize, String)| {
        vec![text(page::number(*number as u64 + 1)), vec![Bit::Code(element.clone())]]
    };
    let table = Table {
        id: "value",
        columns: &["No.#", "Element"],
        rows: found.iter().skip((at - 1) * ROWS).take(ROWS).map(row).collect(),
        empty: text("No elements match."),
    };
    let field = Field {
        name: "q",
        label: "Contains",
        value: asked.get("q").to_owned(),
        control: Control::Search(""),
    };
    let form = Form { action: None, button: "Filter", fields: vec![field] };
    let title = format!("{name}: {}", count(all, "element"));
    let answer = Part::Answer { title, more: vec![vec![page::component(id)]] };
    let pages = Part::Pages(pages(at, found.len(), ROWS, asked));
    Some(Page { title: id.to_owned(), parts: vec![answer, Part::Form(form), Part::Table(table), pages] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_value_paths() {
        assert_eq!(place("m/a.b.c/exports/targets"), Some(("m/a.b.c", "exports", "targets")));
        assert_eq!((place("a.b.c"), place("a.b.c/log"), place("a.b.c/x/y")), (None, None, None));
    }
}
