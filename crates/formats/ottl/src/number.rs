//! Arithmetic on numbers, times and durations.

use jiff::{SignedDuration, Timestamp};
use otlp::Value;

use crate::datum::Datum;
use crate::error::RunError;

/// Truncates to an integer. Out-of-range values become `i64::MIN`, as in the reference implementation on
/// x86-64.
pub(crate) fn truncated(number: f64) -> i64 {
    let fits = (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&number);
    if fits { number as i64 } else { i64::MIN }
}

/// `-value`
pub(crate) fn negated(value: &Datum<'_>) -> Result<Datum<'static>, RunError> {
    match value {
        Datum::Plain(Value::Int(number)) => Ok(number.wrapping_neg().into()),
        Datum::Plain(Value::Double(number)) => Ok(Datum::double(-number)),
        other => other.is_no("a number after `-`"),
    }
}

/// Applies a binary arithmetic operator.
pub(crate) fn combined(left: &Datum<'_>, sign: char, right: &Datum<'_>) -> Result<Datum<'static>, RunError> {
    use Datum::{Duration, Plain, Time};
    use Value::{Double, Int};
    match (left, right) {
        (Plain(Int(left)), Plain(Int(right))) => whole(*left, sign, *right),
        (Plain(Int(left)), Plain(Double(right))) => broken(*left as f64, sign, *right),
        (Plain(Double(left)), Plain(Int(right))) => broken(*left, sign, *right as f64),
        (Plain(Double(left)), Plain(Double(right))) => broken(*left, sign, *right),
        (Time(time, zone), Duration(by)) if sign == '+' => Ok(Time(moved(*time, *by)?, zone.clone())),
        (Time(time, zone), Duration(by)) if sign == '-' => {
            Ok(Time(moved(*time, by.wrapping_neg())?, zone.clone()))
        }
        (Duration(by), Time(time, zone)) if sign == '+' => Ok(Time(moved(*time, *by)?, zone.clone())),
        (Time(left, _), Time(right, _)) if sign == '-' => {
            let nanos = left.duration_since(*right).as_nanos();
            Ok(Duration(i64::try_from(nanos).unwrap_or(if nanos < 0 { i64::MIN } else { i64::MAX })))
        }
        (Duration(left), Duration(right)) if sign == '+' => Ok(Duration(left.wrapping_add(*right))),
        (Duration(left), Duration(right)) if sign == '-' => Ok(Duration(left.wrapping_sub(*right))),
        _ => Err(format!("cannot apply `{sign}` to {} and {}", left.kind(), right.kind()).into()),
    }
}

fn whole(left: i64, sign: char, right: i64) -> Result<Datum<'static>, RunError> {
    Ok(match sign {
        '+' => left.wrapping_add(right),
        '-' => left.wrapping_sub(right),
        '*' => left.wrapping_mul(right),
        _ if right == 0 => return Err("division by zero".into()),
        _ => left.wrapping_div(right),
    }
    .into())
}

fn broken(left: f64, sign: char, right: f64) -> Result<Datum<'static>, RunError> {
    Ok(Datum::double(match sign {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        _ if right == 0.0 => return Err("division by zero".into()),
        _ => left / right,
    }))
}

fn moved(time: Timestamp, by: i64) -> Result<Timestamp, RunError> {
    time.checked_add(SignedDuration::from_nanos(by)).map_err(|_| "the time is out of range".into())
}
