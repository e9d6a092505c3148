//! Editors that set values or remove keys from maps.

use model::key_index::KeyIndex;
use otlp::{Entry, Value};

use super::ParameterType::{
    Any, AnyList, BoolLiteral, Int, IntLiteral, Map, Path, Pattern, Text, TextList, TextLiteral,
    TextLiteralList,
};
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::datum::{Datum, stringify};
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    editor("set", &[required("target", Path), required("value", Any)], set),
    editor("delete_key", &[required("target", Path), required("key", Text)], delete_key),
    editor("keep_keys", &[required("target", Path), required("keys", TextList)], keep_keys),
    editor(
        "delete_matching_keys",
        &[required("target", Path), required("pattern", Pattern)],
        |arguments, entry, scratch| filter_keys(arguments, entry, scratch, MatchingKeys::Delete),
    ),
    editor(
        "keep_matching_keys",
        &[required("target", Path), required("pattern", Pattern)],
        |arguments, entry, scratch| filter_keys(arguments, entry, scratch, MatchingKeys::Keep),
    ),
    editor(
        "limit",
        &[
            required("target", Path),
            required("limit", IntLiteral),
            required("priority_keys", TextLiteralList),
        ],
        limit,
    )
    .with_check(check_limit),
    editor(
        "truncate_all",
        &[
            required("target", Path),
            required("limit", IntLiteral),
            optional("utf8_safe", BoolLiteral),
            optional("truncation_marker", TextLiteral),
        ],
        truncate_all,
    )
    .with_check(check_truncate),
    editor(
        "merge_maps",
        &[required("target", Path), required("source", Map), required("strategy", TextLiteral)],
        merge_maps,
    )
    .with_check(|arguments| match arguments.text_literal(2) {
        Some("insert" | "update" | "upsert") => Ok(()),
        _ => Err("`strategy` must be \"insert\", \"update\" or \"upsert\"".to_owned()),
    }),
    editor("stringify_all", &[required("target", Path)], stringify_all),
    editor(
        "append",
        &[required("target", Path), optional("value", Any), optional("values", AnyList)],
        append,
    )
    .with_check(|arguments| {
        if arguments.is_given(1) || arguments.is_given(2) {
            Ok(())
        } else {
            Err("`value` or `values` is required".into())
        }
    }),
    editor(
        "delete_index",
        &[required("target", Path), required("start_index", Int), optional("end_index", Int)],
        delete_index,
    ),
];

fn set(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let value = arguments.value(1, EvalContext { entry, scratch })?;
    if value.is_nil() { Ok(()) } else { arguments.path(0)?.write(entry, scratch, value) }
}

fn delete_key(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let path = arguments.path(0)?;
    let key = arguments.text(1, EvalContext { entry, scratch })?;
    if let Some((_, edit)) = path.attribute_map() {
        edit(entry).remove(&key);
        return Ok(());
    }
    retain(path, entry, scratch, |other| other != key)
}

fn keep_keys(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let eval_context = EvalContext { entry, scratch };
    let keys =
        arguments.values(1, eval_context).map(|key| key?.into_text()).collect::<Result<Vec<_>, _>>()?;
    retain(arguments.path(0)?, entry, scratch, |other| keys.iter().any(|key| key == other))
}

/// What happens to the keys that match a pattern.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MatchingKeys {
    Keep,
    Delete,
}

fn filter_keys(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    matching: MatchingKeys,
) -> Result<(), RunError> {
    let pattern = arguments.pattern(1, EvalContext { entry, scratch })?;
    let keep = matching == MatchingKeys::Keep;
    retain(arguments.path(0)?, entry, scratch, |key| pattern.regex.is_match(key) == keep)
}

/// Retains the map keys for which `keep` returns true. Attribute values are not decoded.
fn retain(
    path: &crate::path::ResolvedPath,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    mut keep: impl FnMut(&str) -> bool,
) -> Result<(), RunError> {
    if let Some((_, edit)) = path.attribute_map() {
        edit(entry).retain(keep);
        return Ok(());
    }
    path.edit_map(entry, scratch, |pairs| {
        let before = pairs.len();
        pairs.retain(|(key, _)| keep(key));
        Ok(pairs.len() != before)
    })
}

fn check_limit(arguments: &Arguments) -> Result<(), String> {
    let (limit, keys) = (arguments.int_literal(1).unwrap_or(0), arguments.text_literals(2).len() as i64);
    if limit < keys.max(0) {
        Err(format!("the limit {limit} is less than the number of priority keys"))
    } else {
        Ok(())
    }
}

fn limit(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let limit = arguments.int_literal(1).unwrap_or(0) as usize;
    let priority_keys = arguments.text_literals(2);
    let is_priority = |key: &str| priority_keys.iter().any(|other| other.as_ref() == key);
    arguments.path(0)?.edit_map(entry, scratch, |pairs| {
        if pairs.len() <= limit {
            return Ok(false);
        }
        let mut count =
            priority_keys.iter().filter(|name| pairs.iter().any(|(key, _)| key[..] == name[..])).count();
        pairs.retain(|(key, _)| {
            if is_priority(key) {
                return true;
            }
            count += 1;
            count <= limit
        });
        Ok(true)
    })
}

fn check_truncate(arguments: &Arguments) -> Result<(), String> {
    let limit = arguments.int_literal(1).unwrap_or(0);
    match usize::try_from(limit) {
        Err(_) => Err(format!("the limit {limit} is negative")),
        Ok(limit) if arguments.text_literal(3).is_some_and(|marker| marker.len() > limit) => {
            Err("the marker is longer than the limit".to_owned())
        }
        Ok(_) => Ok(()),
    }
}

fn truncate_all(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let limit = arguments.int_literal(1).unwrap_or(0) as usize;
    let marker = arguments.text_literal(3).unwrap_or_default();
    let path = arguments.path(0)?;
    // In the common case, no encoded pair exceeds the limit, so nothing needs to be decoded.
    if let Some((get, _)) = path.attribute_map()
        && !get(entry).has_pair_larger_than(limit)
    {
        return Ok(());
    }
    path.edit_map(entry, scratch, |pairs| {
        let mut is_changed = false;
        for (_, value) in pairs {
            let Value::Text(text) = value else { continue };
            if text.len() <= limit {
                continue;
            }
            // Strings must be valid UTF-8, so characters stay intact even with `utf8_safe = false`.
            let end = text.floor_char_boundary(limit - marker.len());
            *value = Value::Text(format!("{}{marker}", &text[..end]).into());
            is_changed = true;
        }
        Ok(is_changed)
    })
}

fn merge_maps(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let source = arguments.value(1, EvalContext { entry, scratch })?.into_map()?;
    let strategy = arguments.text_literal(2);
    arguments.path(0)?.edit_map(entry, scratch, |pairs| {
        let mut index = KeyIndex::default();
        for (key, value) in source {
            match index.position(pairs.as_slice(), &key) {
                Some(_) if strategy == Some("insert") => {}
                Some(at) => pairs[at].1 = value,
                None if strategy == Some("update") => {}
                None => pairs.push((key, value)),
            }
        }
        Ok(true)
    })
}

fn stringify_all(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    arguments.path(0)?.edit_map(entry, scratch, |pairs| {
        let mut is_changed = false;
        for (_, value) in pairs.iter_mut().filter(|(_, value)| value.as_text().is_none()) {
            *value = Value::Text(stringify(value));
            is_changed = true;
        }
        Ok(is_changed)
    })
}

fn append(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let (path, eval_context) = (arguments.path(0)?, EvalContext { entry, scratch });
    let mut values = match path.read(eval_context)?.into_value()? {
        Value::Empty => Vec::new(),
        Value::List(values) => values,
        map @ Value::Map(_) => return Datum::Plain(map).type_mismatch("a list or a scalar value"),
        single => vec![single],
    };
    if arguments.is_given(1) {
        values.push(arguments.value(1, eval_context)?.into_value()?);
    }
    for value in arguments.values(2, eval_context) {
        values.push(value?.into_value()?);
    }
    path.write(entry, scratch, Datum::Plain(Value::List(values)))
}

fn delete_index(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let (path, eval_context) = (arguments.path(0)?, EvalContext { entry, scratch });
    let mut values = path.read(eval_context)?.into_list()?;
    let start = arguments.int(1, eval_context)?;
    let end = if arguments.is_given(2) { arguments.int(2, eval_context)? } else { start.saturating_add(1) };
    let len = values.len() as i64;
    if !(start == 0 && end == len) && (start < 0 || start >= len || end < start || end > len) {
        return Err(format!("range {start} to {end} is out of bounds for a list of length {len}").into());
    }
    values.drain(start as usize..end as usize);
    path.write(entry, scratch, Datum::Plain(Value::List(values)))
}
