//! The built-in functions. `None` stands for an invalid argument.

use std::borrow::Cow;
use std::cmp::Ordering;

use go_compat::json::Encoder;
use serde_json::{Map, Value as Json};

use super::eval::{Scope, is_equal, owned};
use super::operator::UnaryOp;
use super::parser::Node;
use crate::go_format::{encode, json_number};
use crate::go_strings::{lower, upper};

/// The maximum width of `pad_left` and `pad_right`.
const MAX_PADDED_WIDTH: usize = 1 << 20;

/// The maximum number of bytes that `replace` and `join` may add. Their output is otherwise quadratic in the
/// size of the line.
const MAX_GROWTH: usize = 4 << 20;

/// Checks that the function exists and accepts this number of arguments.
pub(super) fn check_call(name: &str, count: usize) -> Result<(), String> {
    let accepted = match name {
        "abs" | "avg" | "ceil" | "floor" | "from_items" | "items" | "keys" | "length" | "lower" | "max"
        | "min" | "reverse" | "sort" | "sum" | "to_array" | "to_number" | "to_string" | "type" | "upper"
        | "values" => 1..=1,
        "contains" | "ends_with" | "group_by" | "join" | "map" | "max_by" | "min_by" | "sort_by"
        | "starts_with" => 2..=2,
        "trim" | "trim_left" | "trim_right" => 1..=2,
        "pad_left" | "pad_right" | "split" => 2..=3,
        "find_first" | "find_last" => 2..=4,
        "replace" => 3..=4,
        "merge" | "not_null" => 1..=usize::MAX,
        "zip" => 2..=usize::MAX,
        _ => return Err(format!("the function {name} does not exist")),
    };
    if accepted.contains(&count) { Ok(()) } else { Err(format!("{name} has the wrong number of arguments")) }
}

pub(super) fn call(scope: Scope<'_>, name: &str, nodes: &[Node], value: &Json) -> Option<Json> {
    check_call(name, nodes.len()).ok()?;
    match (name, nodes) {
        ("map", [Node::Unary(UnaryOp::Reference, key), array])
        | ("group_by" | "max_by" | "min_by" | "sort_by", [array, Node::Unary(UnaryOp::Reference, key)]) => {
            let array = scope.eval(array, value)?;
            let items = array.as_array()?;
            let keys: Vec<Json> = items.iter().map(|item| owned(scope, key, item)).collect::<Option<_>>()?;
            if name == "map" { Some(Json::Array(keys)) } else { by_key(name, items, &keys) }
        }
        _ => {
            let values: Vec<Cow<'_, Json>> =
                nodes.iter().map(|node| scope.eval(node, value)).collect::<Option<_>>()?;
            let arguments: Vec<&Json> = values.iter().map(|value| &**value).collect();
            apply(name, &arguments)
        }
    }
}

fn apply(name: &str, arguments: &[&Json]) -> Option<Json> {
    let first = *arguments.first()?;
    Some(match (name, first) {
        ("not_null", _) => {
            arguments.iter().copied().find(|value| !value.is_null()).cloned().unwrap_or_default()
        }
        ("to_array", Json::Array(_)) | ("to_string", Json::String(_)) | ("to_number", Json::Number(_)) => {
            first.clone()
        }
        ("to_array", _) => Json::Array(vec![first.clone()]),
        ("to_string", _) => encode(first, Encoder::Standard).into(),
        ("to_number", _) => first.as_str().and_then(go_compat::float::parse).map_or(Json::Null, json_number),
        ("type", Json::Null) => "null".into(),
        ("type", Json::Bool(_)) => "boolean".into(),
        ("type", Json::Number(_)) => "number".into(),
        ("type", Json::String(_)) => "string".into(),
        ("type", Json::Array(_)) => "array".into(),
        ("type", Json::Object(_)) => "object".into(),
        ("abs", _) => json_number(first.as_f64()?.abs()),
        ("ceil", _) => json_number(first.as_f64()?.ceil()),
        ("floor", _) => json_number(first.as_f64()?.floor()),
        ("length", Json::Object(fields)) => fields.len().into(),
        ("keys", Json::Object(fields)) => fields.keys().cloned().collect(),
        ("values", Json::Object(fields)) => fields.values().cloned().collect(),
        ("items", Json::Object(fields)) => {
            fields.iter().map(|(name, value)| vec![Json::from(name.as_str()), value.clone()]).collect()
        }
        ("merge", _) => {
            let mut merged = Map::new();
            for argument in arguments {
                merged.extend(argument.as_object()?.clone());
            }
            Json::Object(merged)
        }
        (_, Json::String(text)) => string_function(name, text, arguments)?,
        (_, Json::Array(items)) => array_function(name, items, arguments)?,
        _ => return None,
    })
}

fn array_function(name: &str, items: &[Json], arguments: &[&Json]) -> Option<Json> {
    let sum = || items.iter().try_fold(0.0, |sum: f64, item| Some(sum + item.as_f64()?));
    Some(match name {
        "length" => items.len().into(),
        "sum" => json_number(sum()?),
        "avg" => json_number(sum()? / items.len() as f64),
        "contains" => Json::Bool(items.iter().any(|item| is_equal(item, arguments[1]))),
        "reverse" => items.iter().rev().cloned().collect(),
        "max" | "min" | "sort" => by_key(name, items, items)?,
        "from_items" => {
            let mut object = Map::new();
            for item in items {
                let [Json::String(name), value] = item.as_array()?.as_slice() else { return None };
                object.insert(name.clone(), value.clone());
            }
            Json::Object(object)
        }
        "zip" => {
            let arrays: Vec<&Vec<Json>> =
                arguments.iter().map(|array| array.as_array()).collect::<Option<_>>()?;
            let length = arrays.iter().map(|array| array.len()).min()?;
            (0..length)
                .map(|index| arrays.iter().map(|array| array[index].clone()).collect::<Json>())
                .collect()
        }
        _ => return None,
    })
}

/// Groups, sorts or selects `items` by the corresponding `keys`.
fn by_key(name: &str, items: &[Json], keys: &[Json]) -> Option<Json> {
    let mut pairs: Vec<(&Json, &Json)> = keys.iter().zip(items).collect();
    if name == "group_by" {
        let mut groups = Map::new();
        for (key, item) in pairs {
            let group = groups.entry(key.as_str()?).or_insert_with(|| Json::Array(Vec::new()));
            group.as_array_mut()?.push(item.clone());
        }
        return Some(if groups.is_empty() { Json::Null } else { Json::Object(groups) });
    }
    let is_comparable = keys.iter().all(Json::is_number) || keys.iter().all(Json::is_string);
    let is_unchecked = keys.len() == 1 && name.ends_with("_by");
    if !is_comparable && !is_unchecked {
        return None;
    }
    // The sort is stable, so the first of several maxima wins.
    let is_descending = name.starts_with("max");
    pairs.sort_by(
        |left, right| if is_descending { compare(right.0, left.0) } else { compare(left.0, right.0) },
    );
    let mut sorted = pairs.into_iter().map(|(_, item)| item.clone());
    Some(if name.starts_with("sort") { sorted.collect() } else { sorted.next().unwrap_or_default() })
}

fn compare(left: &Json, right: &Json) -> Ordering {
    match (left.as_f64(), right.as_f64()) {
        (Some(left), Some(right)) => left.total_cmp(&right),
        _ => left.as_str().cmp(&right.as_str()),
    }
}

fn string_function(name: &str, text: &str, arguments: &[&Json]) -> Option<Json> {
    let string = |index: usize, default: &'static str| match arguments.get(index) {
        Some(value) => value.as_str(),
        None => Some(default),
    };
    let integer = |index: usize, default: i64| match arguments.get(index) {
        Some(value) => value.as_f64().filter(|number| number.fract() == 0.0).map(|number| number as i64),
        None => Some(default),
    };
    let count = |index: usize| usize::try_from(integer(index, i64::from(i32::MAX))?).ok();
    Some(match name {
        "length" => text.chars().count().into(),
        "lower" => Json::String(text.chars().map(lower).collect()),
        "upper" => Json::String(text.chars().map(upper).collect()),
        "reverse" => Json::String(text.chars().rev().collect()),
        "contains" => Json::Bool(string(1, "").is_some_and(|part| text.contains(part))),
        "starts_with" => Json::Bool(text.starts_with(string(1, "")?)),
        "ends_with" => Json::Bool(text.ends_with(string(1, "")?)),
        "join" => {
            let parts: Vec<&str> =
                arguments[1].as_array()?.iter().map(Json::as_str).collect::<Option<_>>()?;
            (parts.len().saturating_mul(text.len()) <= MAX_GROWTH).then(|| parts.join(text))?.into()
        }
        "trim" | "trim_left" | "trim_right" => {
            let set = string(1, "")?;
            let is_cut = |char: char| if set.is_empty() { char.is_whitespace() } else { set.contains(char) };
            let text = if name == "trim_right" { text } else { text.trim_start_matches(is_cut) };
            Json::from(if name == "trim_left" { text } else { text.trim_end_matches(is_cut) })
        }
        // go-jmespath counts bytes in the following functions.
        "find_first" | "find_last" => {
            let part = string(1, "")?;
            if text.is_empty() || part.is_empty() {
                return Some(Json::Null);
            }
            let start = usize::try_from(integer(2, 0)?).unwrap_or_default();
            let mut windows = text.as_bytes().get(start..count(3)?.min(text.len()))?.windows(part.len());
            let is_match = |window: &[u8]| window == part.as_bytes();
            let offset =
                if name == "find_first" { windows.position(is_match) } else { windows.rposition(is_match) };
            offset.map_or(Json::Null, |offset| Json::from(start + offset))
        }
        "pad_left" | "pad_right" => {
            let width = count(1).filter(|width| *width <= MAX_PADDED_WIDTH)?;
            let padding =
                string(2, " ").filter(|pad| pad.len() <= 1)?.repeat(width.saturating_sub(text.len()));
            Json::String(if name == "pad_left" { padding + text } else { format!("{text}{padding}") })
        }
        "replace" => {
            let (old, new, limit) = (string(1, "")?, string(2, "")?, count(3)?);
            let growth =
                text.matches(old).take(limit).count().saturating_mul(new.len().saturating_sub(old.len()));
            (growth <= MAX_GROWTH).then(|| text.replacen(old, new, limit))?.into()
        }
        "split" if text.is_empty() => Json::Array(Vec::new()),
        "split" => {
            crate::go_strings::split(text, string(1, "")?, count(2)?.saturating_add(1)).into_iter().collect()
        }
        _ => return None,
    })
}
