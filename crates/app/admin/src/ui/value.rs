//! `/component/{id}/arguments/{name}` and `…/exports/{name}`: a long list, such as ten thousand targets.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use node_state::numbers::{count, number};
use syntax::{Array, Statement, Value};

use super::PageRequest;
use super::page::{self, Column, Control, Field, Form, Inline, Page, Part, Table, text};
use super::targets::pages;
use crate::api::dropped::DroppedQuery;
use crate::{Api, error_response, respond_on_data_runtime, response_stream};

/// Elements of a page.
const PAGE_SIZE: usize = 50;
/// A longer list gets its own page.
const MAX_INLINE_ELEMENTS: usize = 10;

/// The elements of an attribute, if it is a long list.
pub(super) fn long_list(statement: &Statement) -> Option<(&str, &Arc<Array>)> {
    list(statement).filter(|(_, elements)| elements.len() > MAX_INLINE_ELEMENTS)
}

fn list(statement: &Statement) -> Option<(&str, &Arc<Array>)> {
    match statement {
        Statement::Attribute { name, value: Value::Array(elements) } => Some((name, elements)),
        _ => None,
    }
}

/// Parses the path of a value into the component, `arguments` or `exports`, and the name.
pub(super) fn parse_path(path: &str) -> Option<(&str, &str, &str)> {
    let (before, name) = path.rsplit_once('/')?;
    let (id, kind) = before.rsplit_once('/')?;
    ["arguments", "exports"].contains(&kind).then_some((id, kind, name))
}

/// The elements of a list that contain a text.
struct Matches {
    list: Arc<Array>,
    /// For each element, whether it matches. This is a thousandth of a target's size.
    flags: Vec<bool>,
    count: usize,
}

impl Matches {
    async fn find(api: &Api, (id, kind, name): (&str, &str, &str), q: &str) -> Option<Self> {
        let component = api.controller.component(id).await?;
        let body = if kind == "arguments" { component.arguments } else { component.exports };
        let (_, elements) =
            body.iter().filter_map(list).find(|(attribute_name, _)| *attribute_name == name)?;

        let search = q.to_lowercase();
        let flags: Vec<bool> = if search.is_empty() {
            vec![true; elements.len()]
        } else {
            elements.stream(0).map(|element| element.to_string().to_lowercase().contains(&search)).collect()
        };

        let count = flags.iter().filter(|is_match| **is_match).count();
        Some(Self { list: elements.clone(), flags, count })
    }

    /// Iterates over up to `limit` matches after the first `skipped`, each with its index.
    fn page(&self, skipped: usize, limit: usize) -> impl Iterator<Item = (usize, Value)> {
        let mut indexes = (0..self.flags.len()).filter(|index| self.flags[*index]);
        let start = indexes.nth(skipped).unwrap_or(self.flags.len());

        let elements = (start..).zip(self.list.stream(start));
        elements.filter(|(index, _)| self.flags[*index]).take(limit.min(self.count.saturating_sub(skipped)))
    }
}

/// Handles `/api/v1/value/{id}/arguments/{name}` and `…/exports/{name}`.
pub(crate) async fn as_json(
    State(api): State<Api>,
    Path(path): Path<String>,
    Query(query): Query<DroppedQuery>,
) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let Some(matches) = Matches::find(&api, parse_path(&path).unwrap_or_default(), &query.q).await else {
            return error_response(
                StatusCode::NOT_FOUND,
                "not_found",
                &format!("no list exists at {path:?}"),
            );
        };

        response_stream::json(&api.data_runtime, move |out| {
            write!(out, r#"{{"data":{{"count":{},"elements":["#, matches.count)?;
            for (index, (_, element)) in matches.page(query.after, query.limit).enumerate() {
                response_stream::write_element(out, index, &element.to_string().into())?;
            }
            out.write_all(br#"]},"status":"success"}"#)
        })
        .await
    };
    respond_on_data_runtime(&data, response).await
}

pub(super) async fn page(
    api: &Api,
    (id, kind, name): (&str, &str, &str),
    request: &PageRequest,
) -> Option<Page> {
    let matches = Matches::find(api, (id, kind, name), request.get("q")).await?;
    let last_page = matches.count.div_ceil(PAGE_SIZE).max(1);
    let page_number = request.get("page").parse().unwrap_or(1).clamp(1, last_page);
    let row = |(index, element): (usize, Value)| {
        vec![text(number(index as u64 + 1)), vec![Inline::Code(element.to_string())]]
    };
    let table = Table {
        id: "value",
        columns: vec![Column::numeric("No."), Column::text("Element")],
        rows: matches.page((page_number - 1) * PAGE_SIZE, PAGE_SIZE).map(row).collect(),
        empty: text("No elements match."),
    };
    let field = Field {
        name: "q",
        label: "Contains",
        value: request.get("q").to_owned(),
        control: Control::Search(""),
    };
    let form = Form { action: None, button: "Filter", fields: vec![field] };
    let title = format!("{name}: {}", count(matches.list.len(), "element"));
    let summary = Part::Summary { title, details: vec![vec![page::component(id)]] };
    let pages = Part::Pages(pages(page_number, matches.count, PAGE_SIZE, request));
    Some(Page { title: id.to_owned(), parts: vec![summary, Part::Form(form), Part::Table(table), pages] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_value_paths() {
        assert_eq!(parse_path("m/a.b.c/exports/targets"), Some(("m/a.b.c", "exports", "targets")));
        assert_eq!(
            (parse_path("a.b.c"), parse_path("a.b.c/log"), parse_path("a.b.c/x/y")),
            (None, None, None)
        );
    }
}
