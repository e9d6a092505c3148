//! `+ - * / % ^` on numbers. Unsigned is promoted to signed, and signed to float. Integers wrap on overflow.

use crate::ast::BinaryOp;
use crate::value::Number;

/// Applies an arithmetic operator. `None` if it divides by zero.
pub(super) fn apply(left: Number, operator: BinaryOp, right: Number) -> Option<Number> {
    if matches!(operator, BinaryOp::Divide | BinaryOp::Modulo) && right.is_zero() {
        return None;
    }
    Some(match (left, right) {
        (Number::Float(_), _) | (_, Number::Float(_)) => {
            Number::Float(apply_float(left.to_f64(), operator, right.to_f64()))
        }
        (Number::Uint(left), Number::Uint(right)) => Number::Uint(apply_unsigned(left, operator, right)),
        _ => apply_signed(left.to_i64(), operator, right.to_i64()),
    })
}

fn apply_float(left: f64, operator: BinaryOp, right: f64) -> f64 {
    match operator {
        BinaryOp::Add => left + right,
        BinaryOp::Subtract => left - right,
        BinaryOp::Multiply => left * right,
        BinaryOp::Divide => left / right,
        BinaryOp::Modulo => left % right,
        _ => left.powf(right),
    }
}

fn apply_unsigned(left: u64, operator: BinaryOp, right: u64) -> u64 {
    match operator {
        BinaryOp::Add => left.wrapping_add(right),
        BinaryOp::Subtract => left.wrapping_sub(right),
        BinaryOp::Multiply => left.wrapping_mul(right),
        BinaryOp::Divide => left.wrapping_div(right),
        BinaryOp::Modulo => left.wrapping_rem(right),
        _ => wrapping_power(left, right),
    }
}

/// A negative exponent yields a float. Alloy returns the base instead, which is undocumented.
fn apply_signed(left: i64, operator: BinaryOp, right: i64) -> Number {
    Number::Int(match operator {
        BinaryOp::Add => left.wrapping_add(right),
        BinaryOp::Subtract => left.wrapping_sub(right),
        BinaryOp::Multiply => left.wrapping_mul(right),
        BinaryOp::Divide => left.wrapping_div(right),
        BinaryOp::Modulo => left.wrapping_rem(right),
        _ => match u64::try_from(right) {
            Ok(exponent) => wrapping_power(left.cast_unsigned(), exponent).cast_signed(),
            Err(_) => {
                return Number::Float(apply_float(
                    Number::Int(left).to_f64(),
                    operator,
                    Number::Int(right).to_f64(),
                ));
            }
        },
    })
}

/// Wrapping exponentiation by squaring. In two's complement, it also works for signed numbers.
fn wrapping_power(mut base: u64, mut exponent: u64) -> u64 {
    let mut result = 1_u64;
    while exponent > 0 {
        if exponent % 2 == 1 {
            result = result.wrapping_mul(base);
        }
        base = base.wrapping_mul(base);
        exponent /= 2;
    }
    result
}
