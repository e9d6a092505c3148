//! Evaluation errors, located at the source of the offending value.

use error_kind::Mistake;

use crate::ast::{Expr, ExprKind};
use crate::convert::{PathSegment, ValueError};
use crate::diagnostics::Diagnostic;
use crate::format::expression_text;
use crate::mask::masked;
use crate::position::Span;
use crate::value::Value;

/// The error is boxed, because results are returned through deep recursion.
pub(crate) type EvalError = Box<Diagnostic>;

/// The maximum length of an expression in a message. The excerpt shows the whole expression.
const MAX_QUOTED_CHARS: usize = 120;

/// Creates an error at `span`.
pub(crate) fn error_at(expr: &Expr, span: Span, message: impl Into<String>) -> EvalError {
    Box::new(Diagnostic::error(&expr.file, span, message))
}

/// Creates an error that quotes the expression, followed by `reason`.
pub(crate) fn expression_error(expr: &Expr, reason: &str) -> EvalError {
    error_at(expr, expr.span, format!("{} {reason}", quote_expression(expr)))
}

/// Creates the error for an operand of the wrong type, such as `x should be bool, got string`.
pub(crate) fn operand_error(expr: &Expr, expected: &str, actual: &Value) -> EvalError {
    let error = expression_error(expr, &format!("should be {expected}, got {}", actual.kind()));
    Box::new(error.with_mistake(operand_mistake(actual)))
}

/// Returns the mistake, if an operand of the wrong type has a specific correction.
pub(crate) fn operand_mistake(actual: &Value) -> Option<Mistake> {
    matches!(actual, Value::Object(_)).then_some(Mistake::UnexpectedObject)
}

/// Creates a conversion error, such as `key_value.object.field1[2] should be number, got string`. The span is
/// narrowed to the offending part as far as the path leads through literals.
pub(crate) fn conversion_error(expr: &Expr, error: &ValueError) -> Diagnostic {
    let (part, path) = narrow_to_path(expr, error.path());
    let path: String = path.iter().map(ToString::to_string).collect();
    let value = quote_expression(part);
    // Errors of enum types quote the value themselves, for callers that do not. Avoid repeating it.
    let reason = error.reason();
    let reason = reason.strip_prefix(&*value).and_then(|rest| rest.strip_prefix(' ')).unwrap_or(&reason);
    let message = format!("{value}{path} {reason}");
    Diagnostic::error(&part.file, part.span, message).with_help(error.help()).with_mistake(error.mistake())
}

/// Like [`conversion_error`], in the wording of the static check.
pub(crate) fn static_error(expr: &Expr, error: &ValueError) -> Diagnostic {
    let (part, _) = narrow_to_path(expr, error.path());
    Diagnostic::error(&part.file, part.span, error.static_reason())
        .with_help(error.help())
        .with_mistake(error.mistake())
}

/// Like [`conversion_error`], but does not quote the expression, which is a secret.
pub(crate) fn secret_error(name: &str, expr: &Expr, error: &ValueError) -> Diagnostic {
    let path: String = error.path().iter().map(ToString::to_string).collect();
    Diagnostic::error(&expr.file, expr.span, format!("{name}{path} {}", error.reason()))
        .with_mistake(error.mistake())
}

fn narrow_to_path<'a, 'p>(mut expr: &'a Expr, mut path: &'p [PathSegment]) -> (&'a Expr, &'p [PathSegment]) {
    loop {
        let inner = match (&expr.kind, path.first()) {
            (ExprKind::Paren(inner), Some(_)) => {
                expr = inner;
                continue;
            }
            (ExprKind::Array(items), Some(PathSegment::Index(index))) => items.get(*index),
            (ExprKind::Object(fields), Some(PathSegment::Field(name))) => {
                fields.iter().rev().find(|field| *field.key.name == **name).map(|field| &field.value)
            }
            _ => None,
        };
        let Some(inner) = inner else { return (expr, path) };
        expr = inner;
        path = path.get(1..).unwrap_or_default();
    }
}

fn quote_expression(expr: &Expr) -> String {
    let text = masked(&expression_text(expr));
    let first = text.lines().next().unwrap_or_default();
    let truncated: String = first.chars().take(MAX_QUOTED_CHARS).collect();
    if truncated.len() < text.len() { format!("{truncated} …") } else { text }
}
