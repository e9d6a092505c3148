//! Binary operators.

use std::cmp::Ordering;

use super::error::{operand_error, operand_mistake};
use super::{EvalError, MAX_TEXT_BYTES, arithmetic, expression_error};
use crate::ast::{BinaryExpr, BinaryOp, Expr};
use crate::value::{Number, OptionalSecret, Secret, Value};

pub(super) fn binary(expr: &BinaryExpr, left: Value, right: Value) -> Result<Value, EvalError> {
    let (left, right) = coerce_secrets(left, right);
    match expr.operator {
        BinaryOp::Equal => return Ok(Value::Bool(left == right)),
        BinaryOp::NotEqual => return Ok(Value::Bool(left != right)),
        _ => {}
    }
    check_operand(expr.operator, &expr.left, &left)?;
    check_operand(expr.operator, &expr.right, &right)?;
    match (&left, &right) {
        (Value::Bool(left), Value::Bool(right)) => Ok(Value::Bool(match expr.operator {
            BinaryOp::Or => *left || *right,
            _ => *left && *right,
        })),
        (Value::Number(left), Value::Number(right)) => apply_to_numbers(expr, *left, *right),
        (Value::String(left), Value::String(right)) => match expr.operator {
            BinaryOp::Add => concat_strings(expr, left, right).map(|text| Value::String(text.into())),
            operator => Ok(Value::Bool(matches_ordering(operator, Some(left.cmp(right))))),
        },
        (Value::Secret(left), Value::Secret(right)) => {
            concat_strings(expr, left.expose(), right.expose()).map(|text| Value::Secret(Secret::new(text)))
        }
        (Value::OptionalSecret(left), Value::OptionalSecret(right)) => {
            let text = concat_strings(expr, left.expose(), right.expose())?;
            let is_secret = left.is_secret() || right.is_secret();
            let optional = if is_secret { OptionalSecret::hidden(text) } else { OptionalSecret::plain(text) };
            Ok(Value::OptionalSecret(optional))
        }
        (Value::Capsule(_), Value::Capsule(_)) => {
            Err(expression_error(&expr.left, &format!("cannot be added: {}", left.describe_type())))
        }
        _ if left.kind() == "string" && right.kind() == "string" => Err(expression_error(
            &expr.left,
            "is bytes; assign it to a string before using it with operators",
        )),
        _ => {
            let error = operand_error(&expr.right, left.kind(), &right);
            Err(Box::new(error.with_help(Some(operand_help(expr.operator, &right)))))
        }
    }
}

/// Coerces the operands to a common kind if one of them is a secret.
fn coerce_secrets(left: Value, right: Value) -> (Value, Value) {
    use Value::{OptionalSecret as Optional, Secret as Hidden, String as Text};
    match (left, right) {
        (Hidden(left), Text(right)) => (Hidden(left), Hidden(Secret::new(right))),
        (Text(left), Hidden(right)) => (Hidden(Secret::new(left)), Hidden(right)),
        (Hidden(left), Optional(right)) => (Hidden(left), Hidden(right.into())),
        (Optional(left), Hidden(right)) => (Hidden(left.into()), Hidden(right)),
        (Optional(left), Text(right)) if left.is_secret() => {
            (Optional(left), Optional(OptionalSecret::hidden(right)))
        }
        (Text(left), Optional(right)) if right.is_secret() => {
            (Optional(OptionalSecret::hidden(left)), Optional(right))
        }
        (Optional(left), Text(right)) => (Text(left.expose().into()), Text(right)),
        (Text(left), Optional(right)) => (Text(left), Text(right.expose().into())),
        other => other,
    }
}

/// Returns the kinds that an operator accepts.
const fn kinds(operator: BinaryOp) -> &'static [&'static str] {
    match operator {
        BinaryOp::Or | BinaryOp::And => &["bool"],
        BinaryOp::Add => &["number", "string", "capsule"],
        BinaryOp::Less | BinaryOp::LessOrEqual | BinaryOp::Greater | BinaryOp::GreaterOrEqual => {
            &["number", "string"]
        }
        _ => &["number"],
    }
}

/// Returns the remedy for an operand of the wrong kind.
fn operand_help(operator: BinaryOp, value: &Value) -> &'static str {
    match (operator, value) {
        (BinaryOp::Add, Value::Array(_)) => "join lists with `array.concat(a, b)`",
        (BinaryOp::Or, _) => "for a fallback value, use `coalesce(value, fallback)`",
        _ => "operators do not convert values; to build text, use `string.format(\"%v:%v\", a, b)`",
    }
}

fn check_operand(operator: BinaryOp, operand: &Expr, value: &Value) -> Result<(), EvalError> {
    let kinds = kinds(operator);
    if kinds.contains(&value.kind()) {
        return Ok(());
    }
    let is_list = operator == BinaryOp::Add && value.kind() == "array";
    let reason = format!(
        "should be one of [{}] for binop {}, got {}{}",
        kinds.join(" "),
        operator.as_str(),
        value.kind(),
        if is_list { "; use array.concat to join lists" } else { "" }
    );

    let error = expression_error(operand, &reason).with_mistake(operand_mistake(value));
    Err(Box::new(error.with_help(Some(operand_help(operator, value)))))
}

fn apply_to_numbers(expr: &BinaryExpr, left: Number, right: Number) -> Result<Value, EvalError> {
    match expr.operator {
        BinaryOp::Less | BinaryOp::LessOrEqual | BinaryOp::Greater | BinaryOp::GreaterOrEqual => {
            Ok(Value::Bool(matches_ordering(expr.operator, left.partial_cmp(&right))))
        }
        operator => arithmetic::apply(left, operator, right)
            .map(Value::Number)
            .ok_or_else(|| expression_error(&expr.right, "divide by zero error")),
    }
}

fn matches_ordering(operator: BinaryOp, order: Option<Ordering>) -> bool {
    order.is_some_and(|order| match operator {
        BinaryOp::Less => order.is_lt(),
        BinaryOp::LessOrEqual => order.is_le(),
        BinaryOp::Greater => order.is_gt(),
        _ => order.is_ge(),
    })
}

fn concat_strings(expr: &BinaryExpr, left: &str, right: &str) -> Result<String, EvalError> {
    if left.len() + right.len() > MAX_TEXT_BYTES {
        return Err(expression_error(&expr.left, &format!("result exceeds {MAX_TEXT_BYTES} bytes")));
    }
    Ok([left, right].concat())
}
