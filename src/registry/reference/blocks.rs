//! Renders the arguments and the nested blocks of a schema.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use syntax::{Effect, Field, Schema};

use super::repeats::{Layout, Row, Section, TableWriter};
use super::shared::{self, SharedBlocks};
use super::tables;

const BLOCKS: Layout = Layout { items: "blocks", columns: &["Block", "Occurrence", "Description"] };
const TOGGLES: Layout =
    Layout { items: "blocks", columns: &["Optional block", "Default of its `enabled`", "Description"] };

/// Returns the schema of a block whose content is documented. That of a block without effect is not.
pub(super) fn documented(field: &Field) -> Option<&'static Schema> {
    let nested = field.nested?();
    let is_trivial = nested.fields.is_empty() || as_toggle(nested).is_some();
    (field.effect == Effect::Applied && !is_trivial).then_some(nested)
}

/// Returns the number of documented fields in and below `schema`. Each block type counts once.
pub(super) fn count_fields(schema: &Schema, visited: &mut BTreeSet<*const Schema>) -> usize {
    if !visited.insert(schema) {
        return 0;
    }
    let nested = schema.fields.iter().filter_map(documented).map(|nested| count_fields(nested, visited));
    schema.fields.len() + nested.sum::<usize>()
}

/// Returns the `enabled` attribute of a block that has nothing else.
fn as_toggle(schema: &Schema) -> Option<&Field> {
    match schema.fields.as_slice() {
        [field] if field.name == "enabled" => Some(field),
        _ => None,
    }
}

/// Renders schemas, and remembers their tables for later pages.
pub(super) struct SchemaWriter<'a> {
    shared: &'a SharedBlocks,
    tables: TableWriter,
}

impl<'a> SchemaWriter<'a> {
    pub fn new(shared: &'a SharedBlocks) -> Self {
        Self { shared, tables: TableWriter::default() }
    }

    /// Returns the sections "Arguments" and "Blocks" of a component's page.
    pub fn component(&mut self, name: &str, schema: &Schema) -> String {
        let section = |heading: &str| Section {
            page: format!("{name}.md"),
            heading: heading.to_owned(),
            title: format!("`{name}`"),
        };
        let arguments =
            self.tables.render(&section("Arguments"), &tables::ARGUMENTS, tables::arguments(schema));
        let blocks = self.children(schema, &section("Blocks"), "", &[]);

        let sections = [("Arguments", arguments), ("Blocks", blocks)];
        let mut page = String::new();
        for (heading, text) in sections.iter().filter(|(_, text)| !text.is_empty()) {
            let _ = write!(page, "\n## {heading}\n{text}");
        }
        page
    }

    /// Returns the arguments and blocks of the block at `path`. `ancestors` are the enclosing schemas.
    pub fn block(&mut self, schema: &Schema, section: &Section, path: &str, ancestors: &[&Schema]) -> String {
        let arguments = self.tables.render(section, &tables::ARGUMENTS, tables::arguments(schema));
        arguments + &self.children(schema, section, path, ancestors)
    }

    /// Returns a table of the blocks in `schema`, followed by a section for each that is not described
    /// elsewhere.
    fn children(&mut self, schema: &Schema, section: &Section, path: &str, ancestors: &[&Schema]) -> String {
        let shared_page = if section.page == shared::PAGE { "" } else { shared::PAGE };
        let (mut rows, mut toggles, mut inherited) = (Vec::new(), Vec::new(), Vec::new());
        let mut sections = Vec::new();
        for field in &schema.fields {
            let Some(nested) = field.nested.map(|nested| nested()) else { continue };
            let row = |link: Option<String>, cell: String| Row {
                name: field.name.clone(),
                link,
                cells: vec![cell, tables::marked_cell(field, doc(field, nested))],
                is_pinned: field.required,
            };
            if is_inherited(field, nested, ancestors) {
                inherited.push(format!("`{}`", field.name));
            } else if let Some(enabled) = as_toggle(nested) {
                toggles.push(row(None, tables::default(enabled)));
            } else if let Some(anchor) = documented(field).and_then(|nested| self.shared.anchor(nested)) {
                rows.push(row(Some(format!("{shared_page}#{anchor}")), occurrence(field).to_owned()));
            } else {
                // A block with the same row on another page can have other content.
                let is_pinned = field.required || documented(field).is_some();
                rows.push(Row { is_pinned, ..row(None, occurrence(field).to_owned()) });
                sections.extend(documented(field).map(|nested| (field, nested)));
            }
        }

        let mut text = self.tables.render(section, &BLOCKS, rows);
        text += &self.tables.render(section, &TOGGLES, toggles);
        if !inherited.is_empty() {
            let _ =
                writeln!(text, "\nAccepts these blocks of the enclosing level: {}.", inherited.join(", "));
        }

        let ancestors = [ancestors, &[schema]].concat();
        for (field, nested) in sections {
            let path = if path.is_empty() { field.name.clone() } else { format!("{path} > {}", field.name) };
            let title = format!("{} > `{}`", section.title, field.name);
            let section = Section { page: section.page.clone(), heading: path.clone(), title };
            let _ = write!(text, "\n### `{path}`\n{}", self.block(nested, &section, &path, &ancestors));
        }
        text
    }
}

/// Returns a block's description, from its field or else from its type.
pub(super) fn doc(field: &Field, nested: &Schema) -> &'static str {
    if field.doc.is_empty() { nested.doc } else { field.doc }
}

/// Returns whether an enclosing schema has the same block. Stages and policies nest recursively.
fn is_inherited(field: &Field, nested: &Schema, ancestors: &[&Schema]) -> bool {
    let mut outer = ancestors.iter().filter_map(|ancestor| ancestor.field(&field.name)?.nested);
    outer.any(|schema| std::ptr::eq(schema(), nested))
}

const fn occurrence(field: &Field) -> &'static str {
    match (field.required, field.repeated) {
        (true, true) => "at least once",
        (true, false) => "required",
        (false, true) => "any number",
        (false, false) => "optional",
    }
}
