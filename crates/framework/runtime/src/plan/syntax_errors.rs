//! Parses the files of a source, and explains the syntax errors whose cause only a schema reveals.
//!
//! Blocks and objects look alike, but only objects have commas and quoted keys. If a user confuses them, the
//! parser blames the content, although the mistake is the `=` before the brace.

use syntax::ast::{Body, ExprKind, File, Stmt};
use syntax::{Diagnostic, Diagnostics, FieldKind, Fix, Schema, Severity, Span};

use crate::catalog::Catalog;
use crate::source::Source;

/// Returns the files and their warnings.
///
/// # Errors
/// Returns all diagnostics if a file has a syntax error.
pub(super) fn parse(source: &Source, catalog: &Catalog) -> Result<(Vec<File>, Diagnostics), Diagnostics> {
    let mut findings = source.warnings().clone();
    let mut files = Vec::new();

    for (name, text) in source.files() {
        let (file, mut diagnostics) = syntax::parse(name, text);
        if diagnostics.has_errors() {
            explain_in_module(&file.body, catalog, &mut diagnostics);
            diagnostics.sort_by_position();
        }

        files.push(file);
        findings.extend(diagnostics);
    }

    if findings.has_errors() { Err(source.relocate(findings)) } else { Ok((files, findings)) }
}

fn explain_in_module(body: &Body, catalog: &Catalog, diagnostics: &mut Diagnostics) {
    for block in body.blocks() {
        match catalog.get(&block.full_name()) {
            Some(registration) => explain_in_block((registration.arguments)(), &block.body, diagnostics),
            None => explain_in_module(&block.body, catalog, diagnostics),
        }
    }
}

fn explain_in_block(schema: &Schema, body: &Body, diagnostics: &mut Diagnostics) {
    for statement in &body.statements {
        let Some(field) = schema.field(&statement.name()) else { continue };
        let is_confused = match (statement, field.nested) {
            (Stmt::Block(block), Some(nested)) => {
                explain_in_block(nested(), &block.body, diagnostics);
                false
            }
            (Stmt::Block(_), None) => field.type_name.starts_with("map("),
            (Stmt::Attribute(attribute), _) => {
                field.kind == FieldKind::Block && matches!(attribute.value.kind, ExprKind::Object(_))
            }
        };

        let is_consequence = |diagnostic: &Diagnostic| {
            diagnostic.severity == Severity::Error && statement.span().contains(diagnostic.span)
        };
        if is_confused && diagnostics.iter().any(is_consequence) {
            let others = std::mem::take(diagnostics).into_iter().filter(|found| !is_consequence(found));
            *diagnostics = others.chain(kind_error(schema, body, statement)).collect();
        }
    }
}

/// Returns the error for a statement that has the form of a block instead of an attribute, or vice versa.
fn kind_error(schema: &Schema, body: &Body, statement: &Stmt) -> Option<Diagnostic> {
    let alone = Body { file: body.file.clone(), statements: vec![statement.clone()], span: body.span };
    let error = syntax::check(schema, &alone).into_iter().next()?;

    // The content is already that of an object, or it would have parsed as a block.
    let Stmt::Block(block) = statement else { return Some(error) };
    Some(error.with_fix(Fix::replace(Span::new(block.name_span().end, block.body.span.start), " = ")))
}
