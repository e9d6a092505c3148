//! `/reference`: the built-in reference of all components' arguments and exports.

use syntax::{FieldKind, Schema};

use super::Asked;
use super::page::{self, Bit, Line, Page, Part, Table, link, text};
use crate::Api;

pub(super) fn page(api: &Api, name: &str, asked: &Asked) -> Option<Page> {
    let all = &api.registrations;
    if name.is_empty() {
        let row = |component: &&component::Registration| {
            let to = format!("/reference/{}", component.name);
            let summary = (component.arguments)().doc.lines().next().unwrap_or_default();
            vec![vec![Bit::Link { to, text: component.name.to_owned(), is_code: true }], text(summary)]
        };
        let table = Table {
            id: "all",
            columns: &["Component", ""],
            rows: all.iter().map(row).collect(),
            ..Table::default()
        };
        let title = format!("{} components", all.len());
        let answer = Part::Answer {
            title,
            more: vec![text("The components built into this version of the collector.")],
        };
        return Some(Page { title: "Reference".to_owned(), parts: vec![answer, Part::Table(table)] });
    }
    let component = all.into_iter().find(|component| component.name == name)?;
    let arguments = (component.arguments)();
    if !asked.get("block").is_empty() {
        return block(name, arguments, asked);
    }
    let mut more: Vec<Line> = vec![text(arguments.doc.split("\n\n").next().unwrap_or_default())];
    let used = api.controller.components();
    let mut used: Vec<Bit> =
        used.iter().filter(|used| used.name == name).map(|used| page::component(&used.id)).collect();
    if !used.is_empty() {
        used = used.into_iter().flat_map(|id| [Bit::Text(" ".to_owned()), id]).collect();
        used.insert(0, Bit::Text("Used in this configuration as".to_owned()));
        more.push(used);
    }
    let mut parts = vec![Part::Answer { title: name.to_owned(), more }];
    parts.extend(holds(arguments, asked));
    if let Some(table) = attributes((component.exports)(), "exports") {
        parts.push(Part::Section("Exports", vec![table]));
    }
    let page = format!(
        "https://grafana.com/docs/alloy/latest/reference/components/{}/{name}/",
        name.split('.').next()?
    );
    parts.push(Part::Text(vec![Bit::Soft("Alloy documentation: ".to_owned()), Bit::Code(page)]));
    Some(Page { title: name.to_owned(), parts: parts.into_iter().chain([back()]).collect() })
}

/// Renders a block of a component. The query parameter `block` is its path, such as `endpoint/queue_config`.
fn block(name: &str, mut schema: &Schema, asked: &Asked) -> Option<Page> {
    let mut doc = "";
    for step in asked.get("block").split('/') {
        let field = schema.fields.iter().find(|field| field.name == step)?;
        (schema, doc) = (field.nested?(), field.doc);
    }
    let title = asked.get("block").replace('/', " › ");
    let of = vec![Bit::Text("Block of ".to_owned()), link(&*asked.path, name)];
    let answer = Part::Answer { title, more: vec![text(doc), of] };
    Some(Page {
        title: name.to_owned(),
        parts: std::iter::once(answer).chain(holds(schema, asked)).collect(),
    })
}

/// The arguments and blocks of a component or block.
fn holds(schema: &Schema, asked: &Asked) -> Vec<Part> {
    let mut parts = Vec::new();
    parts.extend(attributes(schema, "arguments").map(|table| Part::Section("Arguments", vec![table])));
    let row = |field: &syntax::Field| {
        let way = format!("{}/{}", asked.get("block"), field.name);
        let to = asked.with("block", way.trim_start_matches('/'));
        vec![vec![Bit::Link { to, text: field.name.clone(), is_code: true }], text(field.doc)]
    };
    let rows: Vec<Vec<Line>> = schema.fields.iter().filter(|field| field.nested.is_some()).map(row).collect();
    if !rows.is_empty() {
        let table = Table { id: "blocks", columns: &["Block", ""], rows, ..Table::default() };
        parts.push(Part::Section("Blocks", vec![Part::Table(table)]));
    }
    parts
}

fn back() -> Part {
    Part::Text(vec![link("/reference", "All components")])
}

fn attributes(schema: &Schema, id: &'static str) -> Option<Part> {
    let fields = schema.fields.iter().filter(|field| field.kind == FieldKind::Attribute);
    let row = |field: &syntax::Field| {
        vec![
            vec![Bit::Code(field.name.clone())],
            vec![Bit::Code(field.type_name.clone())],
            vec![Bit::Code(field.default.clone().unwrap_or_default())],
            text(if field.required { "yes" } else { "no" }),
            text(field.doc),
        ]
    };
    let rows: Vec<Vec<Line>> = fields.map(row).collect();
    let table = Table { id, columns: &["Name", "Type", "Default", "Required", ""], rows, ..Table::default() };
    (!table.rows.is_empty()).then_some(Part::Table(table))
}
