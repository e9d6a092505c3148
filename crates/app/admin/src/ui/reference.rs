//! `/reference`: the built-in reference of all components' arguments and exports.

use syntax::{FieldKind, Schema};

use super::PageRequest;
use super::page::{self, Inline, Line, Page, Part, Table, link, text};
use crate::Api;

/// The components that Alloy does not have.
const ADDITIONAL_COMPONENTS: &[&str] = &["prometheus.aggregate", "prometheus.limit"];

pub(super) fn page(api: &Api, name: &str, request: &PageRequest) -> Option<Page> {
    let registrations = &api.registrations;
    if name.is_empty() {
        let row = |component: &&component::Registration| {
            let to = format!("/reference/{}", component.name);
            let summary = (component.arguments)().doc.lines().next().unwrap_or_default();
            vec![vec![Inline::Link { to, text: component.name.to_owned(), is_code: true }], text(summary)]
        };
        let table = Table {
            id: "all",
            columns: &["Component", "Description"],
            rows: registrations.iter().map(row).collect(),
            ..Table::default()
        };
        let title = format!("{} components", registrations.len());
        let summary = Part::Summary {
            title,
            details: vec![text("The components built into this version of the collector.")],
        };
        return Some(Page { title: "Reference".to_owned(), parts: vec![summary, Part::Table(table)] });
    }
    let component = registrations.iter().find(|component| component.name == name)?;
    let arguments = (component.arguments)();
    if !request.get("block").is_empty() {
        return block(name, arguments, request);
    }
    let mut details: Vec<Line> = vec![text(arguments.doc.split("\n\n").next().unwrap_or_default())];
    let instances = api.controller.components();
    let mut instances: Vec<Inline> = instances
        .iter()
        .filter(|instances| instances.name == name)
        .map(|instances| page::component(&instances.id))
        .collect();
    if !instances.is_empty() {
        instances = instances.into_iter().flat_map(|id| [Inline::Text(" ".to_owned()), id]).collect();
        instances.insert(0, Inline::Text("Used in this configuration as".to_owned()));
        details.push(instances);
    }
    let mut parts = vec![Part::Summary { title: name.to_owned(), details }];
    parts.extend(schema_sections(arguments, request));
    if let Some(table) = attributes((component.exports)(), "exports") {
        parts.push(Part::Section("Exports", vec![table]));
    }
    let page = format!(
        "https://grafana.com/docs/alloy/latest/reference/components/{}/{name}/",
        name.split('.').next()?
    );
    if !ADDITIONAL_COMPONENTS.contains(&name) {
        parts.push(Part::Text(vec![Inline::Muted("Alloy documentation: ".to_owned()), Inline::Code(page)]));
    }
    Some(Page { title: name.to_owned(), parts: parts.into_iter().chain([back_link()]).collect() })
}

/// Renders a block of a component. The query parameter `block` is its path, such as `endpoint/queue_config`.
fn block(name: &str, mut schema: &Schema, request: &PageRequest) -> Option<Page> {
    let mut doc = "";
    for segment in request.get("block").split('/') {
        let field = schema.fields.iter().find(|field| field.name == segment)?;
        (schema, doc) = (field.nested?(), field.doc);
    }
    let title = request.get("block").replace('/', " › ");
    let parent = vec![Inline::Text("Block of ".to_owned()), link(&*request.path, name)];
    let summary = Part::Summary { title, details: vec![text(doc), parent] };
    Some(Page {
        title: name.to_owned(),
        parts: std::iter::once(summary).chain(schema_sections(schema, request)).collect(),
    })
}

/// The arguments and blocks of a component or block.
fn schema_sections(schema: &Schema, request: &PageRequest) -> Vec<Part> {
    let mut parts = Vec::new();
    parts.extend(attributes(schema, "arguments").map(|table| Part::Section("Arguments", vec![table])));
    let row = |field: &syntax::Field| {
        let block_path = format!("{}/{}", request.get("block"), field.name);
        let to = request.with("block", block_path.trim_start_matches('/'));
        vec![vec![Inline::Link { to, text: field.name.clone(), is_code: true }], text(field.doc)]
    };
    let rows: Vec<Vec<Line>> = schema.fields.iter().filter(|field| field.nested.is_some()).map(row).collect();
    if !rows.is_empty() {
        let table = Table { id: "blocks", columns: &["Block", "Description"], rows, ..Table::default() };
        parts.push(Part::Section("Blocks", vec![Part::Table(table)]));
    }
    parts
}

fn back_link() -> Part {
    Part::Text(vec![link("/reference", "All components")])
}

fn attributes(schema: &Schema, id: &'static str) -> Option<Part> {
    let fields = schema.fields.iter().filter(|field| field.kind == FieldKind::Attribute);
    let row = |field: &syntax::Field| {
        vec![
            vec![Inline::Code(field.name.clone())],
            vec![Inline::Code(field.type_name.clone())],
            vec![Inline::Code(field.default.clone().unwrap_or_default())],
            text(if field.required { "yes" } else { "no" }),
            text(field.doc),
        ]
    };
    let rows: Vec<Vec<Line>> = fields.map(row).collect();
    let table = Table {
        id,
        columns: &["Name", "Type", "Default", "Required", "Description"],
        rows,
        ..Table::default()
    };
    (!table.rows.is_empty()).then_some(Part::Table(table))
}
