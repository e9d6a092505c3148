//! Implements arithmetic on numbers, times and durations.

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
