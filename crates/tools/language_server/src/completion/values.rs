//! The candidates for a value: the references, keywords and functions that have the expected type.

use gen_lsp_types::CompletionItemKind;
use syntax::ast::{Attribute, Expr, ExprKind};
use syntax::{Field, quoted, stdlib};

use super::{Candidate, Rank};
use crate::cursor::{BodyKind, Cursor};
use crate::documentation;

/// The type of a value about which nothing is known.
const ANY: &str = "any";

/// The types that a string converts to.
const TEXT_TYPES: [&str; 5] = ["string", "secret", "string or secret", "duration", "number"];

pub(super) fn candidates(cursor: &Cursor<'_>, attribute: &Attribute) -> Vec<Candidate> {
    let field = match cursor.body_kind() {
        BodyKind::Schema(schema) => schema.field(&attribute.name.name),
        _ => None,
    };
    let attribute_type = field.map_or(ANY, |field| field.type_name.as_str());
    let (expr, expected) = innermost(cursor, &attribute.value, attribute_type);

    match expr.kind {
        ExprKind::Literal(_) => choices(field, str::to_owned),
        ExprKind::Identifier(_) => {
            let mut candidates = references(cursor, expected);
            if expected == "bool" {
                candidates
                    .extend(["true", "false"].map(|word| Candidate::new(word, CompletionItemKind::Keyword)));
            }
            if expected == "string" {
                candidates.extend(choices(field, quoted));
            }
            candidates.extend(functions(expected));
            candidates
        }
        // The cursor is at the key of an object.
        _ => Vec::new(),
    }
}

/// Returns the expression at the cursor and its expected type, given that `expr` has the type `expected`.
fn innermost<'a, 't>(cursor: &Cursor<'_>, expr: &'a Expr, expected: &'t str) -> (&'a Expr, &'t str) {
    let Some(child) = expr.children().into_iter().find(|child| child.span.range().contains(&cursor.offset))
    else {
        return (expr, expected);
    };

    let keeps_type = |function: &Expr| {
        function
            .dotted_name()
            .is_some_and(|name| ["array.concat", "concat", "coalesce"].contains(&name.as_str()))
    };
    let child_type = match &expr.kind {
        ExprKind::Array(_) => element_type(expected, "list"),
        ExprKind::Object(_) => element_type(expected, "map"),
        ExprKind::Call(function, _) if keeps_type(function) => Some(expected),
        ExprKind::Paren(_) | ExprKind::Binary(_) => Some(expected),
        _ => None,
    };
    innermost(cursor, child, child_type.unwrap_or(ANY))
}

/// Returns the `T` of `container(T)`.
fn element_type<'t>(type_name: &'t str, container: &str) -> Option<&'t str> {
    type_name.strip_prefix(container)?.strip_prefix('(')?.strip_suffix(')')
}

/// Returns whether a value of type `actual` can be assigned where `expected` is required.
fn fits(actual: &str, expected: &str) -> bool {
    match actual {
        _ if actual == expected || actual == ANY || expected == ANY => true,
        "string" | "string or secret" => TEXT_TYPES.contains(&expected),
        "secret" => expected == "string or secret",
        _ => element_type(actual, "map").zip(element_type(expected, "map")).is_some_and(|(a, e)| fits(a, e)),
    }
}

fn references(cursor: &Cursor<'_>, expected: &str) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for definition in cursor.referable_blocks() {
        // A component cannot refer to itself.
        if cursor.is_inside(definition.block) {
            continue;
        }

        for export in cursor.exports(definition.block) {
            let label = format!("{}.{}", definition.block.id(), export.name);
            let text = if fits(&export.type_name, expected) {
                None
            } else if element_type(expected, "list") == Some(export.type_name.as_str()) {
                Some(format!("[{label}]"))
            } else {
                continue;
            };

            candidates.push(Candidate {
                text,
                documentation: Some(documentation::of_export(&export)),
                rank: if export.type_name == ANY { Rank::Normal } else { Rank::Likely },
                detail: Some(export.type_name),
                ..Candidate::new(label, CompletionItemKind::Reference)
            });
        }
    }
    candidates
}

/// Returns the allowed strings of an enumeration, each written by `to_text`.
fn choices(field: Option<&Field>, to_text: fn(&str) -> String) -> Vec<Candidate> {
    let choices = field.and_then(|field| field.type_info.as_ref()).map(|info| (info.choices)());
    let candidates = choices.into_iter().flatten().map(|choice| Candidate {
        text: Some(to_text(choice.name)),
        documentation: Some(documentation::markdown(&[choice.doc])),
        rank: Rank::Likely,
        ..Candidate::new(choice.name, CompletionItemKind::EnumMember)
    });
    candidates.collect()
}

fn functions(expected: &str) -> impl Iterator<Item = Candidate> {
    let is_list = element_type(expected, "list").is_some();
    let is_text = TEXT_TYPES.contains(&expected);
    let can_fit = move |name: &&str| match *name {
        _ if expected == ANY => true,
        "encoding.from_json" | "encoding.from_yaml" => is_list || expected.starts_with("map("),
        "string.split" | "json_path" => expected == "list(string)",
        _ if name.starts_with("array.") => is_list,
        _ => is_text,
    };

    stdlib::function_names().filter(can_fit).map(|name| Candidate {
        snippet: Some("($0)".to_owned()),
        rank: Rank::Unlikely,
        ..Candidate::new(name, CompletionItemKind::Function)
    })
}
