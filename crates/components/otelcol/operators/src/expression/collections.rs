//! Slices and ranges.

use std::ops::{Range, RangeInclusive};

use crate::entry::{Value, type_name};

/// The maximum length of a range that is used as a list. Its bounds can come from a log record.
const MAX_RANGE_LEN: i64 = 10_000;

/// Converts an index or a bound. Numbers from JSON are floats, so whole floats count as integers.
pub(super) fn integer(value: &Value<'_>) -> Result<i64, String> {
    match value {
        Value::Int(number) => Ok(*number),
        Value::Double(number) if number.fract() == 0.0 => Ok(*number as i64),
        other => Err(format!("expected an integer, but found {}", type_name(other))),
    }
}

/// Evaluates `parent[from:to]`. A string is sliced by characters.
pub(super) fn slice<'a>(parent: &Value<'a>, from: &Value<'_>, to: &Value<'_>) -> Result<Value<'a>, String> {
    match parent {
        Value::List(values) => Ok(Value::List(values[bounds(from, to, values.len())?].to_vec())),
        Value::Text(text) => {
            let range = bounds(from, to, text.chars().count())?;
            let part: String = text.chars().skip(range.start).take(range.len()).collect();
            Ok(part.into())
        }
        other => Err(format!("cannot slice {}", type_name(other))),
    }
}

fn bounds(from: &Value<'_>, to: &Value<'_>, length: usize) -> Result<Range<usize>, String> {
    let start = position(from, length)?.unwrap_or(0);
    let end = position(to, length)?.unwrap_or(length);
    Ok(start.min(end)..end)
}

/// Converts a bound to a position of at most `length`. A negative bound counts from the end.
fn position(bound: &Value<'_>, length: usize) -> Result<Option<usize>, String> {
    if *bound == Value::Empty {
        return Ok(None);
    }

    let bound = integer(bound)?;
    let length = length as i64;
    let position = if bound < 0 { bound + length } else { bound };
    Ok(Some(position.clamp(0, length) as usize))
}

pub(super) fn list_of(range: RangeInclusive<i64>) -> Result<Value<'static>, String> {
    if range.end().saturating_sub(*range.start()) >= MAX_RANGE_LEN {
        return Err(format!("the range has more than {MAX_RANGE_LEN} elements"));
    }

    Ok(Value::List(range.map(Value::Int).collect()))
}

pub(super) fn is_in_range(item: &Value<'_>, range: &RangeInclusive<i64>) -> bool {
    integer(item).is_ok_and(|number| range.contains(&number))
}
