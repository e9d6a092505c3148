//! Generates reference pages from the components' schemas, so that they match what is decoded. Each page
//! includes a working example.

use std::fmt::Write as _;

use component::Registration;
use syntax::{Field, FieldKind, Schema};

/// The page of one component, in Markdown, with the text of its example and the rows of its metrics.
pub fn page(registration: &Registration, example: &str, metrics: &str) -> String {
    let mut page = format!("# {}\n\nStability: {}.\n", registration.name, registration.stability);
    let arguments = (registration.arguments)();
    let _ = write!(page, "\n## Example\n\n```alloy\n{example}```\n");
    section(&mut page, "Arguments", arguments, "");
    blocks(&mut page, arguments, "", &[]);
    let exports = (registration.exports)();
    if !exports.fields.is_empty() {
        section(&mut page, "Exports", exports, "");
    }
    if !metrics.is_empty() {
        let _ = write!(
            page,
            "\n## Metrics\n\nThose that are there from the start; others appear with their first value.\n\n| name | type | |\n|---|---|---|\n{metrics}"
        );
    }
    page
}

/// The list of all pages.
pub fn index() -> String {
    let mut index =
        "# Components\n\nWritten by `cargo xtask reference` from the components' schemas. All commands and flags are \
         [here](flags.md).\n\n"
            .to_owned();
    for registration in super::all() {
        let _ = writeln!(index, "- [{0}]({0}.md)", registration.name);
    }
    index.push_str(
        "\n## Components of Alloy 1.18 that are not here\n\nA configuration with one of them is refused, and \
         the message says the same.\n\n| component | another way |\n|---|---|\n",
    );
    for (name, way) in runtime::MISSING {
        let _ = writeln!(index, "| `{name}` | {way} |");
    }
    index.push_str(
        "\n## Components that load and do nothing\n\nThe rest of a configuration with one of them runs, and its \
         health says why it does nothing.\n\n| component | another way |\n|---|---|\n",
    );
    for (name, way) in super::all().into_iter().filter_map(|known| Some((known.name, known.instead?))) {
        let _ = writeln!(index, "| `{name}` | {way} |");
    }
    index
}

fn section(page: &mut String, title: &str, schema: &Schema, path: &str) {
    let attributes: Vec<&Field> =
        schema.fields.iter().filter(|field| field.kind == FieldKind::Attribute).collect();
    if attributes.is_empty() {
        return;
    }
    let level = if path.is_empty() { "##" } else { "###" };
    let _ =
        writeln!(page, "\n{level} {title}\n\n| name | type | default | required | |\n|---|---|---|---|---|");
    for field in attributes {
        let default = field.default.as_ref().map(|default| format!("`{default}`")).unwrap_or_default();
        let required = if field.required { "yes" } else { "no" };
        let doc = field.doc.replace('|', "\\|").replace('\n', " ");
        let _ = writeln!(page, "| `{}` | {} | {default} | {required} | {doc} |", field.name, field.type_name);
    }
}

/// Writes a schema's nested blocks. `around` holds the enclosing schemas. A block that one of them also has
/// is not described again, since stages nest recursively.
fn blocks(page: &mut String, schema: &Schema, path: &str, around: &[&Schema]) {
    let is_known = |field: &Field, nested| {
        let mut outer =
            around.iter().flat_map(|outer| &outer.fields).filter(|outer| outer.name == field.name);
        outer.any(|outer| outer.nested.is_some_and(|outer| std::ptr::eq(outer(), nested)))
    };
    let mut known = Vec::new();
    for field in schema.fields.iter() {
        let Some(nested) = field.nested.map(|nested| nested()) else { continue };
        if is_known(field, nested) {
            known.push(format!("`{}`", field.name));
            continue;
        }
        let path = if path.is_empty() { field.name.clone() } else { format!("{path} > {}", field.name) };
        let required = if field.required { "required" } else { "optional" };
        let _ = writeln!(page, "\n## Block `{path}` ({required})\n\n{}", field.doc);
        section(page, "Arguments", nested, &path);
        blocks(page, nested, &path, &[around, &[schema]].concat());
    }
    if !known.is_empty() {
        let _ =
            writeln!(page, "\nWithin `{path}` there may also be, as outside of it: {}.", known.join(", "));
    }
}
