//! List and dictionary functions. The `rewrite` module stores a modified dictionary in its variable.

use std::sync::Arc;

use gotmpl::Value;

use super::{Arguments, Dictionary, Function, Outcome, dictionary, display, exec_error, list, string};

pub(super) const FUNCTIONS: &[Function] = &[
    ("list tuple", "a", |a| list(a.values.iter().cloned())),
    ("append push mustAppend mustPush", "a", |a| list(a.list(0)?.iter().cloned().chain([a.value(1)]))),
    ("prepend mustPrepend", "a", |a| list(std::iter::once(a.value(1)).chain(a.list(0)?.iter().cloned()))),
    ("first mustFirst", "a", |a| Ok(a.list(0)?.first().cloned().unwrap_or(Value::Nil))),
    ("last mustLast", "a", |a| Ok(a.list(0)?.last().cloned().unwrap_or(Value::Nil))),
    ("rest mustRest", "a", |a| list(a.list(0)?.iter().skip(1).cloned())),
    ("initial mustInitial", "a", |a| list(a.list(0)?.iter().rev().skip(1).rev().cloned())),
    ("reverse mustReverse", "a", |a| list(a.list(0)?.iter().rev().cloned())),
    ("compact mustCompact", "a", |a| list(a.list(0)?.iter().filter(|item| item.is_truthy()).cloned())),
    ("without mustWithout", "a", |a| {
        list(a.list(0)?.iter().filter(|item| !a.rest(1).contains(*item)).cloned())
    }),
    ("uniq mustUniq", "a", |a| {
        // The debug format includes the type, so that 1 and "1" differ.
        let mut seen = std::collections::HashSet::new();
        list(a.list(0)?.iter().filter(|item| seen.insert(format!("{item:?}"))).cloned())
    }),
    ("has mustHas", "a", |a| Ok(Value::Bool(a.value(1) != Value::Nil && a.list(1)?.contains(&a.value(0))))),
    ("slice mustSlice", "a", |a| match a.value(0) {
        Value::List(items) if items.is_empty() => Ok(Value::Nil),
        other => other.slice(Some(a.number(1)), a.values.get(2).map(super::numbers::integer)),
    }),
    ("concat", "a", |a| {
        let mut items = Vec::new();
        for index in 0..a.values.len() {
            items.extend_from_slice(a.list(index)?);
        }
        list(items)
    }),
    ("chunk mustChunk", "ta", |a| match a.size(0, 0) {
        0 => Err(exec_error("the size of a chunk must be positive")),
        size => list(a.list(1)?.chunks(size).map(|chunk| Value::List(Arc::from(chunk)))),
    }),
    ("dict", "a", |a| {
        let value = |pair: &[Value]| pair.get(1).cloned().unwrap_or_else(|| string(""));
        dictionary(a.values.chunks(2).map(|pair| (display(&pair[0]), value(pair))))
    }),
    ("get", "at", |a| Ok(a.dictionary(0)?.get(a.text(1).as_str()).cloned().unwrap_or_else(|| string("")))),
    ("hasKey", "at", |a| Ok(Value::Bool(a.dictionary(0)?.contains_key(a.text(1).as_str())))),
    ("set", "tta", |a| {
        let mut fields = a.dictionary(0)?;
        Arc::make_mut(&mut fields).insert(Arc::from(a.text(1)), a.value(2));
        Ok(Value::Map(fields))
    }),
    ("pick", "at", |a| select(a, true)),
    ("omit", "at", |a| select(a, false)),
    // A missing dictionary stays missing, so that a later `set` fails instead of replacing the line.
    ("unset", "at", |a| if a.value(0) == Value::Nil { Ok(Value::Nil) } else { select(a, false) }),
    ("pluck", "ta", |a| list(a.rest(1).iter().filter_map(|fields| fields.field(&a.text(0))).cloned())),
    ("keys", "a", |a| {
        let mut keys = Vec::new();
        for index in 0..a.values.len() {
            keys.extend(a.dictionary(index)?.keys().cloned().map(Value::String));
        }
        list(keys)
    }),
    ("values", "a", |a| list(a.dictionary(0)?.values().cloned())),
    ("merge mustMerge", "a", |a| merge_all(a, false)),
    ("mergeOverwrite mustMergeOverwrite", "a", |a| merge_all(a, true)),
    ("dig", "a", dig),
];

fn select(a: &Arguments<'_>, keeps_listed: bool) -> Outcome {
    let mut fields = a.dictionary(0)?;
    let is_listed = |name: &str| a.rest(1).iter().any(|key| key.as_str() == Some(name));
    Arc::make_mut(&mut fields).retain(|name, _| is_listed(name) == keeps_listed);
    Ok(Value::Map(fields))
}

fn merge_all(a: &Arguments<'_>, overwrites: bool) -> Outcome {
    let mut target = a.dictionary(0)?;
    for index in 1..a.values.len() {
        let source = a.dictionary(index)?;
        merge(Arc::make_mut(&mut target), &source, overwrites);
    }
    Ok(Value::Map(target))
}

/// Merges recursively. An empty value in `target` is always replaced.
fn merge(target: &mut Dictionary, source: &Dictionary, overwrites: bool) {
    for (name, value) in source {
        if !overwrites && *value == Value::Nil {
            continue;
        }
        match (target.entry(Arc::clone(name)).or_insert(Value::Nil), value) {
            (Value::Map(target), Value::Map(source)) => merge(Arc::make_mut(target), source, overwrites),
            (existing, _) if overwrites || !existing.is_truthy() => *existing = value.clone(),
            _ => {}
        }
    }
}

fn dig(a: &Arguments<'_>) -> Outcome {
    let [keys @ .., default, root] = a.values else { return Err(exec_error("dig requires three arguments")) };
    let mut current = root;
    for key in keys {
        let Value::Map(fields) = current else { return Err(exec_error("dig: a value is not a dictionary")) };
        let Some(next) = fields.get(display(key).as_str()) else { return Ok(default.clone()) };
        current = next;
    }
    Ok(current.clone())
}
