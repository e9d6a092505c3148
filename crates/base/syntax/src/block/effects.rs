//! Reports the attributes and blocks of a body that are accepted but have no effect.

use super::{Effect, Field, Schema};
use crate::ast::{Attribute, Block, Body, Stmt};
use crate::diagnostics::{Diagnostic, Diagnostics, Severity};
use crate::eval::evaluate;
use crate::scope::Scope;

/// Returns a note for each ignored field and a warning for each unsupported field that a body or its nested
/// blocks set, in source order. An unsupported attribute that is set to its default yields only a note.
#[must_use]
pub fn check_effects(schema: &Schema, body: &Body) -> Diagnostics {
    let mut findings = Diagnostics::new();
    for statement in &body.statements {
        match statement {
            Stmt::Attribute(attribute) => findings.extend(check_attribute(schema, attribute)),
            Stmt::Block(block) => check_nested(schema, block, &mut findings),
        }
    }
    findings
}

fn check_attribute(schema: &Schema, attribute: &Attribute) -> Option<Diagnostic> {
    let field = schema.field(&attribute.name.name).filter(|field| field.nested.is_none())?;
    // Only expressions without names evaluate in an empty scope.
    let is_default = || evaluate(&attribute.value, &Scope::new()).is_ok_and(|value| field.is_default(&value));
    let (severity, problem) = match field.effect {
        Effect::Applied => return None,
        Effect::Ignored => (Severity::Note, "has no effect"),
        Effect::Unsupported if is_default() => {
            (Severity::Note, "is not supported, but is set to its default")
        }
        Effect::Unsupported => (Severity::Warning, "is not supported"),
    };
    let message = format!("argument {:?} {problem}", field.name);
    let finding = Diagnostic::warning(&attribute.file, attribute.name.span, message).with_help(reason(field));
    Some(Diagnostic { severity, ..finding })
}

fn check_nested(schema: &Schema, block: &Block, findings: &mut Diagnostics) {
    let Some(field) = schema.field(&block.full_name()) else { return };
    let Some(nested) = field.nested else { return };
    let finding = |severity: Severity, problem: &str| {
        let message = format!("block {:?} {problem}", field.name);
        let finding =
            Diagnostic::warning(block.file(), block.header_span(), message).with_help(reason(field));
        Diagnostic { severity, ..finding }
    };
    match field.effect {
        Effect::Applied => findings.extend(check_effects(nested(), &block.body)),
        Effect::Ignored => {
            findings.push(finding(Severity::Note, "has no effect"));
            // The note covers the block's fields, but must not hide a warning.
            let inner = check_effects(nested(), &block.body);
            findings.extend(inner.into_iter().filter(|inner| inner.severity == Severity::Warning));
        }
        Effect::Unsupported => findings.push(finding(Severity::Warning, "is not supported")),
    }
}

/// Returns a field's doc comment on one line. A block without one uses that of its type.
fn reason(field: &Field) -> Option<String> {
    let doc = match field.nested {
        Some(nested) if field.doc.is_empty() => nested().doc,
        _ => field.doc,
    };
    (!doc.is_empty()).then(|| doc.replace('\n', " "))
}
