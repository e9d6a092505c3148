//! Parses numbers, and implements arithmetic on numbers, times and durations.

use jiff::{SignedDuration, Timestamp};
use otlp::Value;

use crate::datum::Datum;
use crate::error::RunError;

/// Truncates to an integer. Out-of-range values become `i64::MIN`, as in the reference implementation on
/// x86-64.
pub(crate) fn truncate(number: f64) -> i64 {
    let fits = (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&number);
    if fits { number as i64 } else { i64::MIN }
}

/// Returns whether every underscore of an unsigned number is between two digits, or follows a base prefix.
pub(crate) fn has_valid_underscores(text: &str) -> bool {
    let bytes = text.as_bytes();
    let is_hex = matches!(bytes, [b'0', b'x' | b'X', ..]);
    let has_prefix = is_hex || matches!(bytes, [b'0', b'b' | b'B' | b'o' | b'O', ..]);
    let is_digit = |at: usize| {
        bytes.get(at).is_some_and(|byte| char::from(*byte).is_digit(if is_hex { 16 } else { 10 }))
    };
    text.match_indices('_')
        .all(|(at, _)| at > 0 && (is_digit(at - 1) || has_prefix && at == 2) && is_digit(at + 1))
}

/// Parses a float in Go's syntax, which has underscores and hexadecimal floats. Overflow is an error.
pub(crate) fn parse_double(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.starts_with(['+', '-']) || !has_valid_underscores(unsigned) {
        return None;
    }
    let digits = unsigned.replace('_', "").to_ascii_lowercase();
    let magnitude = match digits.strip_prefix("0x") {
        Some(hex) => parse_hex_double(hex)?,
        None => digits.parse::<f64>().ok()?,
    };
    let is_valid = magnitude.is_finite() || digits.starts_with("inf") || text.eq_ignore_ascii_case("nan");
    is_valid.then_some(if text.starts_with('-') { -magnitude } else { magnitude })
}

/// Parses the part of `0x1.8p1` after the prefix. The mantissa has at most 32 significant digits.
fn parse_hex_double(text: &str) -> Option<f64> {
    let (mantissa, exponent) = text.split_once('p').filter(|(mantissa, _)| !mantissa.contains('+'))?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let value = u128::from_str_radix(&format!("{whole}{fraction}"), 16).ok()?;
    let exponent = f64::from(exponent.parse::<i32>().ok()?) - 4.0 * fraction.len() as f64;
    // Two factors avoid an intermediate overflow or underflow.
    let half = (exponent / 2.0).trunc();
    Some(value as f64 * half.exp2() * (exponent - half).exp2())
}

/// `-value`
pub(crate) fn negate(value: &Datum<'_>) -> Result<Datum<'static>, RunError> {
    match value {
        Datum::Plain(Value::Int(number)) => Ok(number.wrapping_neg().into()),
        Datum::Plain(Value::Double(number)) => Ok(Datum::double(-number)),
        other => other.type_mismatch("a number after `-`"),
    }
}

/// Applies a binary arithmetic operator.
pub(crate) fn apply_operator(
    left: &Datum<'_>,
    operator: char,
    right: &Datum<'_>,
) -> Result<Datum<'static>, RunError> {
    use Datum::{Duration, Plain, Time};
    use Value::{Double, Int};
    match (left, right) {
        (Plain(Int(left)), Plain(Int(right))) => int_arithmetic(*left, operator, *right),
        (Plain(Int(left)), Plain(Double(right))) => double_arithmetic(*left as f64, operator, *right),
        (Plain(Double(left)), Plain(Int(right))) => double_arithmetic(*left, operator, *right as f64),
        (Plain(Double(left)), Plain(Double(right))) => double_arithmetic(*left, operator, *right),
        (Time(time, zone), Duration(offset)) if operator == '+' => {
            Ok(Time(add_nanos(*time, *offset)?, zone.clone()))
        }
        (Time(time, zone), Duration(offset)) if operator == '-' => {
            Ok(Time(add_nanos(*time, offset.wrapping_neg())?, zone.clone()))
        }
        (Duration(offset), Time(time, zone)) if operator == '+' => {
            Ok(Time(add_nanos(*time, *offset)?, zone.clone()))
        }
        (Time(left, _), Time(right, _)) if operator == '-' => {
            let nanos = left.duration_since(*right).as_nanos();
            Ok(Duration(i64::try_from(nanos).unwrap_or(if nanos < 0 { i64::MIN } else { i64::MAX })))
        }
        (Duration(left), Duration(right)) if operator == '+' => Ok(Duration(left.wrapping_add(*right))),
        (Duration(left), Duration(right)) if operator == '-' => Ok(Duration(left.wrapping_sub(*right))),
        _ => {
            Err(format!("cannot apply `{operator}` to {} and {}", left.type_name(), right.type_name()).into())
        }
    }
}

fn int_arithmetic(left: i64, operator: char, right: i64) -> Result<Datum<'static>, RunError> {
    Ok(match operator {
        '+' => left.wrapping_add(right),
        '-' => left.wrapping_sub(right),
        '*' => left.wrapping_mul(right),
        _ if right == 0 => return Err("division by zero".into()),
        _ => left.wrapping_div(right),
    }
    .into())
}

fn double_arithmetic(left: f64, operator: char, right: f64) -> Result<Datum<'static>, RunError> {
    Ok(Datum::double(match operator {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        _ if right == 0.0 => return Err("division by zero".into()),
        _ => left / right,
    }))
}

fn add_nanos(time: Timestamp, offset: i64) -> Result<Timestamp, RunError> {
    time.checked_add(SignedDuration::from_nanos(offset)).map_err(|_| "the time is out of range".into())
}
