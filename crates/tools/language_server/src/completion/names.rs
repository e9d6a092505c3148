//! The candidates for the start of a statement: components, arguments and nested blocks.

use gen_lsp_types::CompletionItemKind;
use syntax::{Effect, Field, FieldKind, Schema, Stability, is_identifier};

use super::{Candidate, Rank};
use crate::cursor::{BodyKind, Cursor, Definition};
use crate::documentation;
use crate::neighbors::is_optional;

const LABEL_SNIPPET: &str = " \"${1:default}\"";
const EMPTY_BODY_SNIPPET: &str = " {\n\t$0\n}";

pub(super) fn candidates(cursor: &Cursor<'_>, stability: Stability) -> Vec<Candidate> {
    match cursor.body_kind() {
        BodyKind::Module => components(cursor, stability),
        BodyKind::Schema(schema) => fields(cursor, schema),
        BodyKind::Custom(declaration) => arguments(cursor, declaration),
        BodyKind::Unknown => Vec::new(),
    }
}

fn components(cursor: &Cursor<'_>, stability: Stability) -> Vec<Candidate> {
    let module = cursor.block_name();
    let mut candidates = vec![labeled_block("declare")];

    for block_type in cursor.catalog.iter() {
        let is_allowed = match block_type.name {
            "argument" | "export" => module.as_deref() == Some("declare"),
            _ => block_type.has_label() || module.is_none(),
        };
        if !is_allowed {
            continue;
        }

        let label = if block_type.has_label() { LABEL_SNIPPET } else { "" };
        candidates.push(Candidate {
            snippet: Some(format!("{label}{}", body_snippet(block_type.arguments))),
            documentation: Some(documentation::of_block_type(block_type)),
            rank: if block_type.stability < stability { Rank::Unlikely } else { Rank::Normal },
            ..Candidate::new(block_type.name, CompletionItemKind::Class)
        });
    }

    let declarations = cursor.declarations().filter(|declaration| !cursor.is_inside(declaration.block));
    let custom_names = declarations.filter_map(|declaration| declaration.block.label());
    candidates.extend(custom_names.filter(|name| is_identifier(name)).map(labeled_block));
    candidates
}

fn labeled_block(name: &str) -> Candidate {
    let snippet = Some(format!("{LABEL_SNIPPET}{EMPTY_BODY_SNIPPET}"));
    Candidate { snippet, ..Candidate::new(name, CompletionItemKind::Class) }
}

fn fields(cursor: &Cursor<'_>, schema: &Schema) -> Vec<Candidate> {
    let is_offered =
        |field: &&Field| field.kind != FieldKind::Label && (field.repeated || !is_set(cursor, &field.name));
    let mut candidates: Vec<Candidate> =
        schema.fields.iter().filter(is_offered).map(field_candidate).collect();

    // The template is a module, so it is not part of the schema.
    if cursor.block_name().as_deref() == Some("foreach") && !is_set(cursor, "template") {
        let snippet = Some(EMPTY_BODY_SNIPPET.to_owned());
        candidates.push(Candidate { snippet, ..Candidate::new("template", CompletionItemKind::Struct) });
    }
    candidates
}

fn field_candidate(field: &Field) -> Candidate {
    let (kind, snippet) = match field.nested.map(|nested| nested()) {
        Some(nested) => {
            let label = if nested.label().is_some() { LABEL_SNIPPET } else { "" };
            (CompletionItemKind::Struct, format!("{label}{}", body_snippet(nested)))
        }
        None => (CompletionItemKind::Property, value_snippet(field, 0)),
    };

    let rank = match field.effect {
        Effect::Applied if field.required => Rank::Likely,
        Effect::Applied => Rank::Normal,
        Effect::Ignored | Effect::Unsupported => Rank::Unlikely,
    };

    Candidate {
        snippet: Some(snippet),
        detail: Some(documentation::signature(field)),
        documentation: Some(documentation::of_field(field)),
        rank,
        ..Candidate::new(&*field.name, kind)
    }
}

fn arguments(cursor: &Cursor<'_>, declaration: Definition<'_>) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for argument in declaration.members("argument") {
        let Some(name) = argument.block.label().filter(|name| is_identifier(name) && !is_set(cursor, name))
        else {
            continue;
        };

        candidates.push(Candidate {
            snippet: Some(" = $0".to_owned()),
            rank: if is_optional(argument.block) { Rank::Normal } else { Rank::Likely },
            ..Candidate::new(name, CompletionItemKind::Property)
        });
    }
    candidates
}

fn is_set(cursor: &Cursor<'_>, name: &str) -> bool {
    cursor.body().statements.iter().any(|statement| statement.name() == name)
}

/// Returns the braces of a block with its required fields. The first tab stop is left for the label.
fn body_snippet(schema: &Schema) -> String {
    let required = schema.fields.iter().filter(|field| field.required && field.kind != FieldKind::Label);

    let mut lines = String::new();
    for (field, tab_stop) in required.zip(2..) {
        lines += &match field.kind {
            FieldKind::Block => format!("\n\t{} {{\n\t\t${tab_stop}\n\t}}", field.name),
            _ => format!("\n\t{}{}", field.name, value_snippet(field, tab_stop)),
        };
    }

    if lines.is_empty() { EMPTY_BODY_SNIPPET.to_owned() } else { format!(" {{{lines}\n}}") }
}

/// Returns the assignment of an attribute, with the brackets or quotes that its type needs.
fn value_snippet(field: &Field, tab_stop: usize) -> String {
    match field.type_name.as_str() {
        // Targets usually come from a reference, which is not in brackets.
        "list(map(string))" => format!(" = ${tab_stop}"),
        name if name.starts_with("list(") => format!(" = [${tab_stop}]"),
        name if name.starts_with("map(") => format!(" = {{ ${tab_stop} }}"),
        "string" | "duration" => format!(" = \"${tab_stop}\""),
        _ => format!(" = ${tab_stop}"),
    }
}
