//! The functions that expressions can call.

use std::cmp::Ordering;

use super::json::{from_json, to_json};
use super::{compare, member, number};
use crate::entry::{Value, text_value};

/// The name of each function, and its minimum and maximum number of arguments.
pub(super) const FUNCTIONS: &[(&str, usize, usize)] = &[
    ("abs", 1, 1),
    ("ceil", 1, 1),
    ("env", 1, 1),
    ("first", 1, 1),
    ("float", 1, 1),
    ("floor", 1, 1),
    ("fromJSON", 1, 1),
    ("get", 2, 2),
    ("hasPrefix", 2, 2),
    ("hasSuffix", 2, 2),
    ("indexOf", 2, 2),
    ("int", 1, 1),
    ("join", 1, 2),
    ("keys", 1, 1),
    ("last", 1, 1),
    ("lastIndexOf", 2, 2),
    ("len", 1, 1),
    ("lower", 1, 1),
    ("max", 1, usize::MAX),
    ("min", 1, usize::MAX),
    ("replace", 3, 3),
    ("round", 1, 1),
    ("split", 2, 2),
    ("string", 1, 1),
    ("toJSON", 1, 1),
    ("trim", 1, 2),
    ("trimPrefix", 2, 2),
    ("trimSuffix", 2, 2),
    ("type", 1, 1),
    ("upper", 1, 1),
    ("values", 1, 1),
];

/// Returns `None` if the arguments are invalid.
pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>]) -> Option<Value<'a>> {
    let text = |at: usize| arguments.get(at).and_then(Value::as_text);
    Some(match (name, arguments.first()?) {
        ("abs", Value::Int(value)) => Value::Int(value.wrapping_abs()),
        ("abs", Value::Double(value)) => Value::Double(value.abs()),
        ("ceil", value) => Value::Double(number(value)?.ceil()),
        ("env", _) => Value::from(std::env::var(text(0)?).unwrap_or_default()),
        ("first", Value::List(values)) => values.first().cloned().unwrap_or(Value::Empty),
        ("first" | "last", Value::Empty) => Value::Empty,
        ("float", Value::Text(digits)) => Value::Double(go_compat::float::parse(digits)?),
        ("float", value) => Value::Double(number(value)?),
        ("floor", value) => Value::Double(number(value)?.floor()),
        ("fromJSON", _) => from_json(text(0)?)?,
        ("get", parent) => match member(parent, arguments.get(1)?) {
            Ok(Some(value)) => value.clone(),
            Ok(None) | Err(_) => Value::Empty,
        },
        ("hasPrefix", _) => Value::Bool(text(0)?.starts_with(text(1)?)),
        ("hasSuffix", _) => Value::Bool(text(0)?.ends_with(text(1)?)),
        ("indexOf", _) => Value::Int(text(0)?.find(text(1)?).map_or(-1, |at| at as i64)),
        ("int", Value::Text(digits)) => Value::Int(digits.parse().ok()?),
        ("int", Value::Int(value)) => Value::Int(*value),
        ("int", Value::Double(value)) => Value::Int(*value as i64),
        ("join", Value::List(values)) => {
            let parts: Vec<&str> = values.iter().map(Value::as_text).collect::<Option<_>>()?;
            Value::from(parts.join(text(1).unwrap_or_default()))
        }
        ("keys", Value::Map(pairs)) => Value::List(pairs.iter().map(|(key, _)| text_value(key)).collect()),
        ("last", Value::List(values)) => values.last().cloned().unwrap_or(Value::Empty),
        ("lastIndexOf", _) => Value::Int(text(0)?.rfind(text(1)?).map_or(-1, |at| at as i64)),
        ("len", Value::Text(value)) => Value::Int(value.chars().count() as i64),
        ("len", Value::List(values)) => Value::Int(values.len() as i64),
        ("len", Value::Map(pairs)) => Value::Int(pairs.len() as i64),
        ("lower", _) => Value::from(text(0)?.to_lowercase()),
        ("max", _) => extreme(arguments, Ordering::Greater)?,
        ("min", _) => extreme(arguments, Ordering::Less)?,
        ("replace", _) => Value::from(text(0)?.replace(text(1)?, text(2)?)),
        ("round", value) => Value::Double(number(value)?.round()),
        ("split", _) => Value::List(text(0)?.split(text(1)?).map(text_value).collect()),
        ("string", Value::Empty) => text_value("<nil>"),
        ("string", value) => text_value(&value.to_text()),
        ("toJSON", value) => Value::from(to_json(value)),
        ("trim", _) if arguments.len() == 1 => text_value(text(0)?.trim()),
        ("trim", _) => {
            let characters = text(1)?;
            text_value(text(0)?.trim_matches(|character: char| characters.contains(character)))
        }
        ("trimPrefix", _) => text_value(text(0)?.strip_prefix(text(1)?).or(text(0))?),
        ("trimSuffix", _) => text_value(text(0)?.strip_suffix(text(1)?).or(text(0))?),
        ("type", value) => text_value(match value {
            Value::Empty => "nil",
            Value::Text(_) => "string",
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Double(_) => "float",
            Value::Bytes(_) | Value::List(_) => "array",
            Value::Map(_) => "map",
        }),
        ("upper", _) => Value::from(text(0)?.to_uppercase()),
        ("values", Value::Map(pairs)) => Value::List(pairs.iter().map(|(_, value)| value.clone()).collect()),
        _ => return None,
    })
}

/// Returns the largest or the smallest of the arguments, or of the elements of a single list.
fn extreme<'a>(arguments: &[Value<'a>], direction: Ordering) -> Option<Value<'a>> {
    let values = match arguments {
        [Value::List(values)] => values.as_slice(),
        _ => arguments,
    };

    let mut extreme = values.first()?;
    for value in values {
        if compare(value, extreme)? == direction {
            extreme = value;
        }
    }
    Some(extreme.clone())
}
