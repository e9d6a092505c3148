//! `value.name` and `value[index]`.

use super::{EvalError, error_at, expression_error, operand_error};
use crate::ast::{Expr, Ident};
use crate::diagnostics::Diagnostic;
use crate::suggest::closest;
use crate::value::{Array, Object, Value};

pub(super) fn field(expr: &Expr, value: &Value, name: &Ident) -> Result<Value, EvalError> {
    match value {
        Value::Object(object) => {
            object.get(&name.name).cloned().ok_or_else(|| missing_field_error(expr, object, name))
        }
        Value::Capsule(capsule) => match capsule.to_object() {
            Some(object) => capsule.field(&name.name).ok_or_else(|| missing_field_error(expr, &object, name)),
            None => Err(not_indexable_error(expr, value)),
        },
        Value::Secret(_) | Value::OptionalSecret(_) => Err(not_indexable_error(expr, value)),
        other => {
            let reason = format!("cannot access field {:?} on value of type {}", name.name, other.kind());
            Err(expression_error(expr, &reason))
        }
    }
}

fn missing_field_error(expr: &Expr, object: &Object, name: &Ident) -> EvalError {
    let error = Diagnostic::error(&expr.file, name.span, format!("field {:?} does not exist", name.name));
    let error = error.with_replacement(name.span, closest(&name.name, object.names()));

    // The keys of other objects can come from a secret, but those of the standard library are public.
    let is_namespace = expr.dotted_name().is_some_and(|name| crate::stdlib::is_name(&name));
    Box::new(error.or_help(|| match is_namespace {
        true => format!("it has `{}`", object.names().collect::<Vec<_>>().join("`, `")),
        false => format!("if the field may be absent, write `[{:?}]`, which then yields `null`", name.name),
    }))
}

fn not_indexable_error(expr: &Expr, value: &Value) -> EvalError {
    let reason = "expected object or array or a capsule convertible to an object, got";
    expression_error(expr, &format!("{reason} {}", value.kind()))
}

/// Indexes an array by number, or an object or object-like capsule by string. A missing key yields null.
pub(super) fn index(
    (expr, value): (&Expr, &Value),
    (index_expr, index): (&Expr, &Value),
) -> Result<Value, EvalError> {
    match value {
        Value::Array(items) => array_item(items, index_expr, index),
        Value::Object(object) => Ok(object.get(&object_key(index_expr, index)?).cloned().unwrap_or_default()),
        Value::Capsule(capsule) if capsule.to_object().is_some() => {
            Ok(capsule.field(&object_key(index_expr, index)?).unwrap_or_default())
        }
        Value::Capsule(_) | Value::Secret(_) | Value::OptionalSecret(_) => {
            Err(not_indexable_error(expr, value))
        }
        other => Err(expression_error(expr, &format!("expected object or array, got {}", other.kind()))),
    }
}

fn array_item(items: &Array, index_expr: &Expr, index: &Value) -> Result<Value, EvalError> {
    let Value::Number(number) = index else {
        return Err(operand_error(index_expr, "number", index));
    };
    let index = number.to_i64();
    usize::try_from(index).ok().and_then(|index| items.stream(index).next()).ok_or_else(|| {
        expression_error(
            index_expr,
            &format!("index {index} is out of range of array with length {}", items.len()),
        )
    })
}

fn object_key(index_expr: &Expr, index: &Value) -> Result<String, EvalError> {
    match index {
        Value::String(text) => Ok(text.to_string()),
        Value::Bytes(_) => Err(error_at(index_expr, index_expr.span, "the key is not valid UTF-8 text")),
        other => Err(operand_error(index_expr, "string", other)),
    }
}
