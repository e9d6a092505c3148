//! Evaluates expressions. Operators convert nothing and do not short-circuit, as in Alloy.

mod access;
mod arithmetic;
mod budget;
mod error;
mod operators;

use crate::ast::{Expr, ExprKind, Literal, LiteralKind, UnaryOp};
use crate::diagnostics::{Diagnostic, Diagnostics};
use crate::fix::Fix;
use crate::lexer::{number_value, string_value};
use crate::scope::Scope;
use crate::suggest::closest;
use crate::value::{CallError, Number, Object, Value};

pub use budget::Budget;
pub(crate) use error::{EvalError, conversion_error, secret_error, static_error};
use error::{error_at, expression_error, operand_error};

/// The maximum size of a string that evaluation produces. Nested `replace` calls could otherwise square the
/// length each time.
pub(crate) const MAX_TEXT_BYTES: usize = 64 * 1024 * 1024;

/// Evaluates an expression, resolving names in `scope`. [`crate::stdlib::root`] creates a root scope with the
/// standard library.
///
/// # Errors
/// Returns the first error, with its position in the expression.
pub fn eval(expr: &Expr, scope: &Scope) -> Result<Value, Diagnostics> {
    evaluate(expr, scope).map_err(|diagnostic| (*diagnostic).into())
}

/// Like [`eval`]. The parser limits the height of trees, which bounds the recursion.
pub(crate) fn evaluate(expr: &Expr, scope: &Scope) -> Result<Value, EvalError> {
    match scope.budget() {
        Some(budget) => budget.meter(expr, || evaluate_kind(expr, scope)),
        None => evaluate_kind(expr, scope),
    }
}

fn evaluate_kind(expr: &Expr, scope: &Scope) -> Result<Value, EvalError> {
    match &expr.kind {
        ExprKind::Literal(literal) => self::literal(expr, literal),
        ExprKind::Identifier(name) => identifier(expr, name, scope),
        ExprKind::Paren(inner) => evaluate(inner, scope),
        ExprKind::Array(items) => {
            let items: Result<Vec<Value>, EvalError> =
                items.iter().map(|item| evaluate(item, scope)).collect();
            items.map(Value::array)
        }
        ExprKind::Object(fields) => {
            let fields: Result<Object, EvalError> = fields
                .iter()
                .map(|field| Ok((field.key.name.clone(), evaluate(&field.value, scope)?)))
                .collect();
            fields.map(Value::object)
        }
        ExprKind::Access(value, name) => access::field(value, &container(value, scope)?, name),
        ExprKind::Index(value, index) => {
            access::index((value, &container(value, scope)?), (index, &evaluate(index, scope)?))
        }
        ExprKind::Call(function, arguments) => call(function, arguments, scope),
        ExprKind::Unary(operator, operand) => unary(*operator, operand, &evaluate(operand, scope)?),
        ExprKind::Binary(binary) => {
            let (left, right) = (evaluate(&binary.left, scope)?, evaluate(&binary.right, scope)?);
            operators::binary(binary, left, right)
        }
    }
}

/// Evaluates the operand of `.name` or `[index]`. The prefix of a reference is not charged to the budget,
/// because only the selected part is used, and a prefix such as `discovery` can hold thousands of exports.
fn container(expr: &Expr, scope: &Scope) -> Result<Value, EvalError> {
    match expr.kind {
        ExprKind::Identifier(_) | ExprKind::Access(..) => evaluate_kind(expr, scope),
        _ => evaluate(expr, scope),
    }
}

fn literal(expr: &Expr, literal: &Literal) -> Result<Value, EvalError> {
    match literal.kind {
        LiteralKind::Null => Ok(Value::Null),
        LiteralKind::Bool => Ok(Value::Bool(&*literal.text == "true")),
        LiteralKind::Number => number(expr, number_value(&literal.text)),
        LiteralKind::Float => {
            let value = literal.text.parse().ok().filter(|value: &f64| value.is_finite());
            number(expr, value.map(Number::Float))
        }
        LiteralKind::String => Ok(text(string_value(&literal.text))),
    }
}

fn number(expr: &Expr, value: Option<Number>) -> Result<Value, EvalError> {
    value.map(Value::Number).ok_or_else(|| expression_error(expr, "is out of range for a number"))
}

/// Converts bytes to a string value if they are valid UTF-8.
pub(crate) fn text(bytes: Vec<u8>) -> Value {
    match String::from_utf8(bytes) {
        Ok(text) => Value::String(text.into()),
        Err(error) => Value::Bytes(error.into_bytes().into()),
    }
}

fn identifier(expr: &Expr, name: &str, scope: &Scope) -> Result<Value, EvalError> {
    let Some(value) = scope.lookup(name) else {
        let error = Diagnostic::error(&expr.file, expr.span, format!("identifier {name:?} does not exist"));
        let error = error.with_mistake(crate::Mistake::UnknownName);
        return Err(Box::new(error.with_replacement(expr.span, closest(name, scope.names()))));
    };
    if let Some(replacement) = scope.replacement(name) {
        let message = format!("{name:?} is deprecated; use {replacement:?} instead");
        scope.warn(
            Diagnostic::warning(&expr.file, expr.span, message)
                .with_fix(Fix::replace(expr.span, replacement)),
        );
    }
    Ok(value.clone())
}

fn unary(operator: UnaryOp, operand: &Expr, value: &Value) -> Result<Value, EvalError> {
    match (operator, value) {
        (UnaryOp::Not, Value::Bool(flag)) => Ok(Value::Bool(!flag)),
        (UnaryOp::Negate, Value::Number(Number::Float(number))) => Ok(Value::Number(Number::Float(-number))),
        (UnaryOp::Negate, Value::Number(number)) => {
            Ok(Value::Number(Number::Int(number.to_i64().wrapping_neg())))
        }
        (UnaryOp::Not, other) => Err(operand_error(operand, "bool", other)),
        (UnaryOp::Negate, other) => Err(operand_error(operand, "number", other)),
    }
}

/// Returns the remedy for a call of something that is not a function.
fn call_help(function: &Expr) -> &'static str {
    match function.dotted_name().as_deref() {
        // The function of Terraform.
        Some("file") => "read the file with a `local.file` component, and refer to its `content`",
        _ => "only the functions of the standard library can be called, such as `sys.env(\"NAME\")`",
    }
}

fn call(function: &Expr, arguments: &[Expr], scope: &Scope) -> Result<Value, EvalError> {
    let callee = match evaluate(function, scope)? {
        Value::Function(callee) => callee,
        other => {
            let error = operand_error(function, "function", &other);
            return Err(Box::new(error.with_help(Some(call_help(function)))));
        }
    };
    let values: Vec<Value> =
        arguments.iter().map(|argument| evaluate(argument, scope)).collect::<Result<_, EvalError>>()?;
    callee.call(&values).map_err(|error| match error {
        CallError::Argument { index, error } => match arguments.get(index) {
            Some(argument) => Box::new(conversion_error(argument, &error)),
            None => expression_error(function, &error.to_string()),
        },
        other => expression_error(function, &other.to_string()),
    })
}
