//! The structural checks that need no values: names, kinds, counts and labels. Decoding and the static check
//! share them.

use std::collections::HashSet;

use super::{FieldKind, Schema, placement};
use crate::ast::{Attribute, Block, Body, Stmt};
use crate::diagnostics::Diagnostic;
use crate::fix::Fix;
use crate::position::Span;

/// The structurally valid statements of a body, and the errors of the others.
pub(super) struct Structure<'a> {
    pub attributes: Vec<&'a Attribute>,
    pub blocks: Vec<(String, &'a Block)>,
    pub errors: Vec<Diagnostic>,
    /// The fields that an invalid statement was meant to set. They are not also reported as missing.
    pub intended: Vec<String>,
}

impl<'a> Structure<'a> {
    pub fn new(schema: &Schema, body: &'a Body) -> Self {
        let mut this =
            Self { attributes: Vec::new(), blocks: Vec::new(), errors: Vec::new(), intended: Vec::new() };

        let mut seen = HashSet::new();
        let mut incomplete_blocks = Vec::new();
        for statement in &body.statements {
            let name = statement.name();
            let is_known = schema.map_of.is_some() || schema.field(&name).is_some();
            match statement {
                _ if !is_known => incomplete_blocks.extend(this.unknown(schema, body, statement)),
                Stmt::Attribute(attribute) => this.add_attribute(schema, attribute, &mut seen),
                Stmt::Block(block) => this.add_block(schema, body, block, &mut seen),
            }
        }

        // A block would report a statement that was written outside it as missing.
        this.blocks.retain(|(name, _)| !incomplete_blocks.contains(name));
        this
    }

    /// Records the error of a statement with an unknown name. Returns the name of the block that it belongs
    /// in, if there is one.
    fn unknown(&mut self, schema: &Schema, body: &Body, statement: &Stmt) -> Option<String> {
        let name = statement.name();
        let error = match statement {
            Stmt::Attribute(_) => {
                let message = format!("unrecognized attribute name {name:?}");
                Diagnostic::error(&body.file, statement.name_span(), message)
            }
            Stmt::Block(block) => Diagnostic::error(
                &body.file,
                block.header_span(),
                format!("unrecognized block name {name:?}"),
            ),
        };

        if let Some(path) = placement::path_to_field(schema, &name) {
            self.errors.push(placement::move_into_block(error, body, statement, &path));
            let outermost = path.first().map(ToString::to_string);
            self.intended.extend(outermost.clone());
            return outermost;
        }

        let similar = placement::similar_field(schema, body, &name);
        self.intended.extend(similar.map(str::to_owned));
        let error = error.with_replacement(statement.name_span(), similar);
        self.errors.push(error.or_help(|| placement::list_fields(schema)));
        None
    }

    fn add_attribute(&mut self, schema: &Schema, attribute: &'a Attribute, seen: &mut HashSet<String>) {
        let name = &*attribute.name.name;
        let field = schema.field(name);

        if field.is_some_and(|field| field.kind == FieldKind::Block) {
            self.intended.push(name.to_owned());
            self.errors.push(placement::attribute_as_block(attribute));
        } else if seen.insert(name.to_owned()) {
            self.attributes.push(attribute);
        } else {
            let message = format!("attribute {name:?} may only be provided once");
            let help = match field.is_some_and(|field| field.type_name.starts_with("list(")) {
                true => "put all items in one list, or join lists with `array.concat(a, b)`",
                false => "remove one of them",
            };
            let error = Diagnostic::error(&attribute.file, attribute.name.span, message);
            self.errors.push(error.with_help(Some(help)));
        }
    }

    fn add_block(&mut self, schema: &Schema, body: &Body, block: &'a Block, seen: &mut HashSet<String>) {
        let name = block.full_name();
        let error = |message: String, help: &str| {
            Diagnostic::error(block.file(), block.header_span(), message).with_help(Some(help))
        };

        let error = match schema.field(&name) {
            None => error("nested blocks not supported here".to_owned(), "write an object as `name = { … }`"),
            Some(field) if field.kind != FieldKind::Block => placement::block_as_attribute(block, field),
            Some(field) if !field.repeated && !seen.insert(format!("{name} {{}}")) => {
                error(format!("block {name:?} may only be specified once"), "merge the blocks into one")
            }
            Some(field) => match placement::move_out_of_block(schema, body, field, block) {
                Some((attribute_name, error)) => {
                    self.intended.push(attribute_name);
                    error
                }
                None => return self.blocks.push((name, block)),
            },
        };

        self.intended.push(name);
        self.errors.push(error);
    }
}

/// Validates a block's label.
pub(super) fn label_error(schema: &Schema, block: &Block) -> Option<Diagnostic> {
    let name = block.full_name();
    let error = |problem: &str| {
        Diagnostic::error(block.file(), block.header_span(), format!("block {name:?} {problem}"))
    };

    let problem = match (block.label(), schema.label(), &schema.map_of) {
        (Some(_), _, Some(_)) => "requires empty label",
        (Some(_), None, _) => "does not support specifying labels",
        (None, Some(_), _) => {
            let help = format!("write `{name} \"name\" {{`");
            return Some(error("requires non-empty label").with_help(Some(help)));
        }
        _ => return None,
    };

    let label = Span::new(block.name_span().end, block.header_span().end);
    Some(error(problem).with_help(Some(format!("write `{name} {{`"))).with_fix(Fix::remove(label)))
}

/// Returns the error for a required field that a block lacks.
pub(super) fn missing_field_error(schema: &Schema, name: &str, body: &Body, header: Span) -> Diagnostic {
    let field = schema.field(name);
    let is_block = field.is_some_and(|field| field.kind == FieldKind::Block);
    let kind = if is_block { "block" } else { "attribute" };

    let help =
        field.map(|field| format!("add `{}`. {}", field.example(), field.summary()).trim_end().to_owned());
    let error = Diagnostic::error(&body.file, header, format!("missing required {kind} {name:?}"));

    Diagnostic { missing_field: Some(name.into()), ..error.with_help(help) }
}
