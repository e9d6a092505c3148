//! Renders the attributes of a schema as Markdown tables.

use std::fmt::Write as _;

use syntax::{Effect, Field, FieldKind, Schema};

use super::repeats::{Layout, Row};

pub(super) const ARGUMENTS: Layout =
    Layout { items: "arguments", columns: &["Name", "Type", "Default", "Description"] };

/// Returns the rows for a block's arguments.
pub(super) fn arguments(schema: &Schema) -> Vec<Row> {
    let row = |field: &Field| {
        let default = if field.required { "**required**".to_owned() } else { default(field) };
        let cells = vec![field.type_name.clone(), default, description(field)];
        Row { name: field.name.clone(), link: None, cells, is_pinned: field.required }
    };
    attributes(schema).map(row).collect()
}

/// Returns the table of a component's exports, or `None` if it has none.
pub(super) fn exports(schema: &Schema) -> Option<String> {
    let mut rows = String::new();
    for field in attributes(schema) {
        let _ = writeln!(rows, "| `{}` | {} | {} |", field.name, field.type_name, cell(field.doc));
    }
    (!rows.is_empty()).then(|| format!("| Name | Type | Description |\n|---|---|---|\n{rows}"))
}

fn attributes(schema: &Schema) -> impl Iterator<Item = &Field> {
    schema.fields.iter().filter(|field| field.kind == FieldKind::Attribute)
}

/// Returns the table cell with an attribute's default value.
pub(super) fn default(field: &Field) -> String {
    field.default.as_ref().map(|default| cell(&format!("`{default}`"))).unwrap_or_default()
}

/// Returns an attribute's doc comment, followed by its allowed values if it is an enumeration.
fn description(field: &Field) -> String {
    let mut text = marked_cell(field, field.doc);
    for choice in field.type_info.iter().flat_map(|info| (info.choices)()) {
        let _ = write!(text, "<br>`\"{}\"`: {}", cell(choice.name), cell(&choice.doc));
    }
    text
}

/// Returns a field's description as a table cell, preceded by its mark if it has no effect.
pub(super) fn marked_cell(field: &Field, doc: &str) -> String {
    let mark = match field.effect {
        Effect::Applied => "",
        Effect::Ignored => "**Ignored.** ",
        Effect::Unsupported => "**Unsupported.** ",
    };
    format!("{mark}{}", cell(doc))
}

/// Returns a doc comment as a table cell.
pub(super) fn cell(doc: &str) -> String {
    prose(doc).replace('|', "\\|").replace('\n', " ")
}

/// Returns the first sentence of a doc comment as a table cell.
pub(super) fn first_sentence(doc: &str) -> String {
    cell(doc).split_inclusive(". ").next().unwrap_or_default().trim_end().to_owned()
}

/// Returns a doc comment without the brackets of rustdoc links, which Markdown would display.
pub(super) fn prose(doc: &str) -> String {
    doc.replace("[`", "`").replace("`]", "`")
}
