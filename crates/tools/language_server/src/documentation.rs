//! Renders the doc comments of the schemas as Markdown. Text from a document is never included, except for
//! identifiers.

use gen_lsp_types::{MarkupContent, MarkupKind};
use syntax::{Effect, Field, FieldKind, Stability};

use crate::catalog::BlockType;
use crate::cursor::Export;

/// Describes a component or a settings block, with its exports.
pub(crate) fn of_block_type(block_type: &BlockType) -> MarkupContent {
    let mut paragraphs = vec![format!("**`{}`**", block_type.name), block_type.arguments.doc.to_owned()];
    if block_type.stability != Stability::GenerallyAvailable {
        paragraphs.push(format!("Requires `--stability.level={}`.", block_type.stability));
    }

    let exports = block_type.exports.iter().flat_map(|exports| &exports.fields);
    let exports: Vec<String> =
        exports.map(|field| format!("- `{}`: `{}`", field.name, field.type_name)).collect();
    if !exports.is_empty() {
        paragraphs.push(format!("Exports:\n{}", exports.join("\n")));
    }
    markdown(&paragraphs)
}

/// Describes an argument or a nested block.
pub(crate) fn of_field(field: &Field) -> MarkupContent {
    let mut paragraphs = vec![format!("**`{}`**: `{}`", field.name, signature(field))];
    match field.effect {
        Effect::Applied => {}
        Effect::Ignored => paragraphs.push("**Ignored.**".to_owned()),
        Effect::Unsupported => paragraphs.push("**Unsupported.**".to_owned()),
    }
    paragraphs.push(field.description().to_owned());

    let choices = field.type_info.iter().flat_map(|info| (info.choices)());
    let choices: Vec<String> =
        choices.map(|choice| format!("- `{:?}` {}", choice.name, choice.doc)).collect();
    paragraphs.push(choices.join("\n"));
    markdown(&paragraphs)
}

/// Describes an export.
pub(crate) fn of_export(export: &Export) -> MarkupContent {
    markdown(&[format!("**`{}`**: `{}`", export.name, export.type_name), export.doc.to_owned()])
}

/// Returns the type of a field, with its default or the fact that it is required.
pub(crate) fn signature(field: &Field) -> String {
    match &field.default {
        _ if field.required => format!("{}, required", field.type_name),
        Some(default) if field.kind == FieldKind::Attribute => format!("{} = {default}", field.type_name),
        _ => field.type_name.clone(),
    }
}

/// Joins the paragraphs that are not empty.
pub(crate) fn markdown(paragraphs: &[String]) -> MarkupContent {
    let paragraphs: Vec<&str> =
        paragraphs.iter().map(String::as_str).filter(|text| !text.is_empty()).collect();
    MarkupContent { kind: MarkupKind::Markdown, value: paragraphs.join("\n\n") }
}
