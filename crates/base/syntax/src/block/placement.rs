//! Corrections for statements that have the wrong name or form, or are in the wrong block.

use error_kind::Mistake;

use super::{Effect, Field, FieldKind, Schema};
use crate::ast::{Attribute, Block, Body, ExprKind, Stmt};
use crate::diagnostics::Diagnostic;
use crate::fix::Fix;
use crate::format::expression_text;
use crate::lexer::is_identifier;
use crate::position::Span;
use crate::suggest::closest;

/// How many levels of nested blocks are searched for a misplaced statement. Some schemas are recursive.
const MAX_SEARCH_DEPTH: usize = 2;

/// The maximum number of names in a help text.
const MAX_LISTED_FIELDS: usize = 12;

/// Returns the field that an unknown name most likely stands for.
pub(super) fn similar_field<'a>(schema: &'a Schema, body: &Body, name: &str) -> Option<&'a str> {
    let fields = || schema.fields.iter().filter(|field| field.kind != FieldKind::Label);
    if let Some(misspelled) = closest(name, fields().map(|field| field.name.as_str())) {
        return Some(misspelled);
    }

    // `interval` for `scrape_interval`, `json` for `stage.json`, and `job` for `job_name`.
    let mut longer = fields().map(|field| field.name.as_str()).filter(|known| {
        let is_last_word = known.strip_suffix(name).is_some_and(|rest| rest.ends_with(['_', '.']));
        let is_first_word = known.strip_prefix(name).is_some_and(|rest| rest.starts_with('_'));
        (is_last_word || is_first_word) && body.attribute(known).is_none()
    });
    let only = longer.next()?;
    longer.next().is_none().then_some(only)
}

/// Lists the valid names, those of required fields first.
pub(super) fn list_fields(schema: &Schema) -> String {
    let is_listed = |field: &&Field| field.kind != FieldKind::Label && field.effect == Effect::Applied;
    let mut fields: Vec<&Field> = schema.fields.iter().filter(is_listed).collect();
    fields.sort_by_key(|field| !field.required);

    let names: Vec<&str> = fields.iter().take(MAX_LISTED_FIELDS).map(|field| field.name.as_str()).collect();
    match fields.len() - names.len() {
        _ if names.is_empty() => "remove it; this block has no arguments".to_owned(),
        0 => format!("this block accepts `{}`", names.join("`, `")),
        omitted => {
            format!("this block accepts `{}` and {omitted} more; see the reference", names.join("`, `"))
        }
    }
}

/// Returns the names of the nested blocks that lead to a field with this name, outermost first, if exactly
/// one such path is the shortest.
pub(super) fn path_to_field<'a>(schema: &'a Schema, name: &str) -> Option<Vec<&'a str>> {
    // A close spelling in the same block is the more likely mistake.
    if closest(name, schema.fields.iter().map(|field| field.name.as_str())).is_some() {
        return None;
    }

    let mut level = vec![(Vec::new(), schema)];
    for _ in 0..MAX_SEARCH_DEPTH {
        let mut next_level = Vec::new();
        for (path, schema) in &level {
            for field in schema.fields.iter().filter(|field| field.effect == Effect::Applied) {
                let Some(nested) = field.nested else { continue };
                next_level.push(([path.as_slice(), &[field.name.as_str()]].concat(), nested()));
            }
        }

        let mut matches = next_level.iter().filter(|(_, schema)| schema.field(name).is_some());
        if let Some((path, _)) = matches.next() {
            return matches.next().is_none().then(|| path.clone());
        }
        level = next_level;
    }
    None
}

/// Adds the help and the fix for a statement of `body` that belongs in the nested blocks `path`.
pub(super) fn move_into_block(error: Diagnostic, body: &Body, statement: &Stmt, path: &[&str]) -> Diagnostic {
    let name = statement.name();
    let sketch = match statement {
        Stmt::Attribute(_) => format!("{name} = …"),
        Stmt::Block(_) => format!("{name} {{ … }}"),
    };

    let opening: String = path.iter().map(|block| format!("{block} {{ ")).collect();
    let closing = " }".repeat(path.len());
    let help = format!("`{name}` belongs in a nested block: `{opening}{sketch}{closing}`");

    let existing = body.blocks().find(|block| path.first().is_some_and(|first| block.full_name() == *first));
    let fix = match (existing, statement) {
        (None, _) => Some(Fix::surround(statement.span(), opening, closing)),
        (Some(block), Stmt::Attribute(attribute))
            if path.len() == 1 && block.body.attribute(&name).is_none() =>
        {
            Some(Fix::remove(attribute.span()).and(block.prepend(&attribute_text(attribute))))
        }
        (Some(_), _) => None,
    };
    Diagnostic { fix, ..error.with_help(Some(help)) }
}

/// Looks for an attribute of `block` that belongs in the enclosing `body`. Returns its name and its error.
pub(super) fn move_out_of_block(
    schema: &Schema,
    body: &Body,
    field: &Field,
    block: &Block,
) -> Option<(String, Diagnostic)> {
    let nested = field.nested?();
    let belongs_outside = |attribute: &&Attribute| {
        let name = &*attribute.name.name;
        nested.map_of.is_none()
            && nested.field(name).is_none()
            && schema.field(name).is_some_and(|outer| outer.kind == FieldKind::Attribute)
            && body.attribute(name).is_none()
            && similar_field(nested, &block.body, name).is_none()
    };
    let attribute = block.body.attributes().find(belongs_outside)?;
    let name = attribute.name.name.to_string();

    let message = format!("unrecognized attribute name {name:?}");
    let help = format!("move `{name}` out of the `{}` block", field.name);
    let insertion = Fix::insert(block.span().start, format!("{}\n", attribute_text(attribute)));
    let error = Diagnostic::error(&attribute.file, attribute.name.span, message).with_help(Some(help));
    Some((name, error.with_fix(insertion.and(Fix::remove(attribute.span())))))
}

fn attribute_text(attribute: &Attribute) -> String {
    format!("{} = {}", attribute.name.name, expression_text(&attribute.value))
}

/// Returns the error for `name = { … }` where the schema has a block.
pub(super) fn attribute_as_block(attribute: &Attribute) -> Diagnostic {
    let name = &attribute.name.name;
    let message = format!("{name:?} must be a block, but is used as an attribute");
    let help = format!("write `{name} {{ … }}`, without `=` and with one argument on each line");

    let error = Diagnostic::error(&attribute.file, attribute.name.span, message).with_help(Some(help));
    Diagnostic { fix: object_to_block(attribute), ..error.with_mistake(Mistake::BlockAsAttribute) }
}

fn object_to_block(attribute: &Attribute) -> Option<Fix> {
    let ExprKind::Object(fields) = &attribute.value.kind else { return None };
    let mut fix = Fix::replace(Span::new(attribute.name.span.end, attribute.value.span.start), " ");

    for (index, field) in fields.iter().enumerate() {
        if !is_identifier(&field.key.name) {
            return None;
        }
        if field.literal.is_some() {
            fix = fix.and(Fix::replace(field.key.span, &*field.key.name));
        }

        let Some(comma) = field.comma else { continue };
        let next = fields.get(index + 1).map(|next| next.key.span.start);
        fix = fix.and(match next.filter(|next| next.line == comma.start.line) {
            Some(next) => Fix::replace(Span::new(comma.start, next), "\n\t"),
            None => Fix::remove(comma),
        });
    }
    Some(fix)
}

/// Returns the error for `name { … }` where the schema has an attribute.
pub(super) fn block_as_attribute(block: &Block, field: &Field) -> Diagnostic {
    let message = format!("{:?} must be an attribute, but is used as a block", field.name);
    let error = Diagnostic::error(block.file(), block.header_span(), message);

    let is_object = field.type_name.starts_with("map(") && block.body.blocks().next().is_none();
    if !is_object {
        return error.with_help(Some(format!("write `{}`", field.example())));
    }

    let mut fix = Fix::replace(Span::new(block.name_span().end, block.body.span.start), " = ");
    for attribute in block.body.attributes() {
        fix = fix.and(Fix::insert(attribute.value.span.end, ","));
    }
    let help = format!("write `{} = {{ … }}`, with a comma after each field", field.name);
    error.with_help(Some(help)).with_fix(fix)
}
