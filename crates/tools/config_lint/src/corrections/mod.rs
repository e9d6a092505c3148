//! Adds the corrected text to errors for which the generic layers know only the expected type or the failed
//! check. The correction follows from the meaning of a specific argument or function.

mod arguments;
mod calls;
mod rules;

use syntax::ast::{Body, Expr, ExprKind, Stmt};
use syntax::{Diagnostic, Fix, Mistake, Severity, Span, masked};

pub(crate) use calls::variable_with_fallback;

/// The maximum number of errors that are corrected in one file. Each is searched in the syntax tree.
const MAX_CORRECTED_ERRORS: usize = 200;

/// The remedy for an error.
pub(crate) struct Correction {
    help: String,
    fix: Option<Fix>,
}

impl Correction {
    /// Replaces `span` with `text`, and quotes that text, which must not be a secret.
    fn replace(span: Span, text: &str) -> Self {
        Self::describe(format!("did you mean `{}`?", masked(text))).with_fix(span, text)
    }

    fn describe(help: impl Into<String>) -> Self {
        Self { help: help.into(), fix: None }
    }

    fn with_fix(self, span: Span, text: &str) -> Self {
        Self { fix: Some(Fix::replace(span, text)), ..self }
    }

    /// Replaces the help and the fix of a diagnostic.
    pub fn apply_to(self, diagnostic: &mut Diagnostic) {
        diagnostic.help = Some(self.help);
        diagnostic.fix = self.fix;
    }
}

/// Corrects the errors of a file. A correction replaces the generic one.
pub(crate) fn explain(file: &Body, diagnostics: &mut Vec<Diagnostic>) {
    let errors =
        diagnostics.iter_mut().filter(|found| found.severity == Severity::Error && found.file == file.file);

    let mut corrected = Vec::new();
    for error in errors.take(MAX_CORRECTED_ERRORS) {
        if let Some(correction) = correct("", file, error) {
            correction.apply_to(error);
            corrected.push(error.span);
        }
    }

    // One mistake gets one diagnostic. The `env` of `env.NAME`, for example, is also a deprecated name.
    diagnostics.retain(|found| {
        found.severity == Severity::Error || found.file != file.file || !corrected.contains(&found.span)
    });
}

/// Returns the correction of an error in the body of the block `parent`, which is empty at the top level.
fn correct(parent: &str, body: &Body, error: &Diagnostic) -> Option<Correction> {
    match body.statements.iter().find(|statement| statement.span().contains(error.span))? {
        Stmt::Block(block) if error.span == block.header_span() => rules::correct(block, error.mistake()?),
        Stmt::Block(block) => correct(&block.full_name(), &block.body, error),
        Stmt::Attribute(attribute) => correct_expression(&attribute.value, error)
            .or_else(|| arguments::correct(parent, attribute, error)),
    }
}

/// Returns the correction of the innermost expression around an error that has one.
fn correct_expression(expr: &Expr, error: &Diagnostic) -> Option<Correction> {
    if !expr.span.contains(error.span) {
        return None;
    }

    let inner = expr.children().into_iter().find_map(|child| correct_expression(child, error));
    inner.or_else(|| correct_name(expr, error)).or_else(|| calls::correct(expr, error))
}

/// Corrects a name that is spelled as in another language, or is incomplete.
fn correct_name(expr: &Expr, error: &Diagnostic) -> Option<Correction> {
    let name = expr.dotted_name()?;
    let segments: Vec<&str> = name.split('.').collect();
    let mistake = error.mistake();

    let text = match segments.as_slice() {
        ["sys", "env", variable] | ["env", variable] => format!("sys.env({variable:?})"),
        ["argument", _] if mistake == Some(Mistake::UnexpectedObject) => format!("{name}.value"),
        ["None" | "nil"] if mistake == Some(Mistake::UnknownName) => "null".to_owned(),
        _ => return None,
    };
    Some(Correction::replace(expr.span, &text))
}

/// Returns the texts of a list that consists of string literals.
fn string_items(expr: &Expr) -> Option<Vec<String>> {
    let ExprKind::Array(items) = &expr.kind else { return None };
    items.iter().map(Expr::string_literal).collect()
}
