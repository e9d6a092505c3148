//! Renders the nested blocks of a schema.

use std::fmt::Write as _;

use syntax::{Field, Schema};

use super::shared::SharedBlocks;
use super::tables;

/// The page that blocks are rendered on, which determines heading levels and links.
#[derive(Clone, Copy)]
pub(super) enum Location {
    ComponentPage,
    SharedPage,
}

/// Returns the sections for all blocks below `schema`.
pub(super) fn describe(schema: &Schema, shared: &SharedBlocks, location: Location) -> String {
    let mut writer = BlockWriter { text: String::new(), shared, location };
    writer.write_children(schema, "", &[]);
    writer.text
}

/// Returns the `enabled` attribute of a block that has nothing else.
pub(super) fn as_toggle(schema: &Schema) -> Option<&Field> {
    match schema.fields.as_slice() {
        [field] if field.name == "enabled" => Some(field),
        _ => None,
    }
}

struct BlockWriter<'a> {
    text: String,
    shared: &'a SharedBlocks,
    location: Location,
}

impl BlockWriter<'_> {
    /// Writes a table of the blocks in `schema`, followed by a section for each that is not described
    /// elsewhere. `ancestors` are the enclosing schemas.
    fn write_children(&mut self, schema: &Schema, path: &str, ancestors: &[&Schema]) {
        let (heading, shared_page) = match self.location {
            Location::ComponentPage => ("##", "../shared-blocks.md"),
            Location::SharedPage => ("###", ""),
        };
        let (mut rows, mut toggles, mut inherited) = (String::new(), String::new(), Vec::new());
        let mut sections = Vec::new();
        for field in &schema.fields {
            let Some(nested) = field.nested.map(|nested| nested()) else { continue };
            let description = tables::marked_cell(field, doc(field, nested));
            if is_inherited(field, nested, ancestors) {
                inherited.push(format!("`{}`", field.name));
            } else if let Some(enabled) = as_toggle(nested) {
                let _ =
                    writeln!(toggles, "| `{}` | {} | {description} |", field.name, tables::default(enabled));
            } else if let Some(anchor) = self.shared.anchor(nested) {
                let link = format!("[`{}`]({shared_page}#{anchor})", field.name);
                let _ = writeln!(rows, "| {link} | {} | {description} |", occurrence(field));
            } else {
                let _ = writeln!(rows, "| `{}` | {} | {description} |", field.name, occurrence(field));
                sections.extend((!nested.fields.is_empty()).then_some((field, nested)));
            }
        }
        if path.is_empty()
            && matches!(self.location, Location::ComponentPage)
            && !(rows.is_empty() && toggles.is_empty())
        {
            self.text.push_str("\n## Blocks\n");
        }
        if !rows.is_empty() {
            let _ = write!(self.text, "\n| Block | Occurrence | Description |\n|---|---|---|\n{rows}");
        }
        if !toggles.is_empty() {
            let _ = write!(
                self.text,
                "\nEach of these optional blocks has one boolean argument, `enabled`.\n\n\
                 | Block | Default | Description |\n|---|---|---|\n{toggles}"
            );
        }
        if !inherited.is_empty() {
            let _ = writeln!(
                self.text,
                "\nThis block also accepts these blocks of the enclosing level: {}.",
                inherited.join(", ")
            );
        }
        let ancestors = [ancestors, &[schema]].concat();
        for (field, nested) in sections {
            let path = if path.is_empty() { field.name.clone() } else { format!("{path} > {}", field.name) };
            let _ = writeln!(self.text, "\n{heading}# `{path}`");
            if let Some(table) = tables::arguments(nested) {
                let _ = write!(self.text, "\n{table}");
            }
            self.write_children(nested, &path, &ancestors);
        }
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
