//! List and dictionary functions. The `rewrite` module stores a modified dictionary in its variable.

use std::sync::Arc;

use gotmpl::Value;

use super::Parameter::{Any, Typed};
use super::{Arguments, Dictionary, Function, Outcome, dictionary, display, exec_error, list, string};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["list", "tuple"], &[Any], |a| list(a.values.iter().cloned())),
    (&["append", "push", "mustAppend", "mustPush"], &[Any], |a| {
        list(a.list(0)?.iter().cloned().chain([a.value(1)]))
    }),
    (&["prepend", "mustPrepend"], &[Any], |a| {
        list(std::iter::once(a.value(1)).chain(a.list(0)?.iter().cloned()))
    }),
    (&["first", "mustFirst"], &[Any], |a| Ok(a.list(0)?.first().cloned().unwrap_or(Value::Nil))),
    (&["last", "mustLast"], &[Any], |a| Ok(a.list(0)?.last().cloned().unwrap_or(Value::Nil))),
    (&["rest", "mustRest"], &[Any], |a| list(a.list(0)?.iter().skip(1).cloned())),
    (&["initial", "mustInitial"], &[Any], |a| list(a.list(0)?.iter().rev().skip(1).rev().cloned())),
    (&["reverse", "mustReverse"], &[Any], |a| list(a.list(0)?.iter().rev().cloned())),
    (&["compact", "mustCompact"], &[Any], |a| {
        list(a.list(0)?.iter().filter(|item| item.is_truthy()).cloned())
    }),
    (&["without", "mustWithout"], &[Any], |a| {
        list(a.list(0)?.iter().filter(|item| !a.rest(1).contains(*item)).cloned())
    }),
    (&["uniq", "mustUniq"], &[Any], |a| {
        let mut seen = std::collections::HashSet::new();
        list(a.list(0)?.iter().filter(|item| seen.insert(UniqueKey::of(item))).cloned())
    }),
    (&["has", "mustHas"], &[Any], |a| {
        Ok(Value::Bool(a.value(1) != Value::Nil && a.list(1)?.contains(&a.value(0))))
    }),
    (&["slice", "mustSlice"], &[Any], |a| match a.value(0) {
        Value::List(items) if items.is_empty() => Ok(Value::Nil),
        other => other.slice(Some(a.number(1)), a.values.get(2).map(super::numbers::integer)),
    }),
    (&["concat"], &[Any], |a| {
        let mut items = Vec::new();
        for index in 0..a.values.len() {
            items.extend_from_slice(a.list(index)?);
        }
        list(items)
    }),
    (&["chunk", "mustChunk"], &[Typed, Any], |a| match a.size(0, 0) {
        0 => Err(exec_error("the size of a chunk must be positive")),
        size => list(a.list(1)?.chunks(size).map(|chunk| Value::List(Arc::from(chunk)))),
    }),
    (&["dict"], &[Any], |a| {
        let value = |pair: &[Value]| pair.get(1).cloned().unwrap_or_else(|| string(""));
        dictionary(a.values.chunks(2).map(|pair| (display(&pair[0]), value(pair))))
    }),
    (&["get"], &[Any, Typed], |a| {
        Ok(a.dictionary(0)?.get(a.text(1).as_str()).cloned().unwrap_or_else(|| string("")))
    }),
    (&["hasKey"], &[Any, Typed], |a| Ok(Value::Bool(a.dictionary(0)?.contains_key(a.text(1).as_str())))),
    (&["set"], &[Typed, Typed, Any], |a| {
        let mut fields = a.dictionary(0)?;
        Arc::make_mut(&mut fields).insert(Arc::from(a.text(1)), a.value(2));
        Ok(Value::Map(fields))
    }),
    (&["pick"], &[Any, Typed], |a| select(a, ListedKeys::Keep)),
    (&["omit"], &[Any, Typed], |a| select(a, ListedKeys::Remove)),
    // A missing dictionary stays missing, so that a later `set` fails instead of replacing the line.
    (&["unset"], &[Any, Typed], |a| {
        if a.value(0) == Value::Nil { Ok(Value::Nil) } else { select(a, ListedKeys::Remove) }
    }),
    (&["pluck"], &[Typed, Any], |a| {
        list(a.rest(1).iter().filter_map(|fields| fields.field(&a.text(0))).cloned())
    }),
    (&["keys"], &[Any], |a| {
        let mut keys = Vec::new();
        for index in 0..a.values.len() {
            keys.extend(a.dictionary(index)?.keys().cloned().map(Value::String));
        }
        list(keys)
    }),
    (&["values"], &[Any], |a| list(a.dictionary(0)?.values().cloned())),
    (&["merge", "mustMerge"], &[Any], |a| merge_all(a, ExistingValue::Keep)),
    (&["mergeOverwrite", "mustMergeOverwrite"], &[Any], |a| merge_all(a, ExistingValue::Overwrite)),
    (&["dig"], &[Any], dig),
    (&["index"], &[Any], index),
];

/// Go's `index`. A missing key yields the zero value of the map's type.
fn index(a: &Arguments<'_>) -> Outcome {
    a.rest(1).iter().try_fold(a.value(0), |collection, key| {
        let item = collection.index(key)?;
        let is_missing_string = item == Value::Nil && is_string_map(&collection, a);

        Ok(if is_missing_string { string("") } else { item })
    })
}

/// Whether a value is a `map[string]string` in Alloy: the result of `split` or `splitn`, or the data of
/// `stage.replace`. The template engine has only one type of map, so they are recognized by their keys.
fn is_string_map(value: &Value, a: &Arguments<'_>) -> bool {
    let Value::Map(fields) = value else { return false };
    let is_split = fields.contains_key("_0") && fields.keys().all(|key| key.starts_with('_'));

    is_split || !a.is_strict && fields.contains_key("Value")
}

/// What happens to the keys that the arguments list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListedKeys {
    Keep,
    Remove,
}

/// What a merge does with a key that the target already has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExistingValue {
    Keep,
    Overwrite,
}

/// A value as `uniq` compares it. Values of different types differ, such as 1 and "1".
#[derive(PartialEq, Eq, Hash)]
enum UniqueKey<'a> {
    Nil,
    Bool(bool),
    Int(i64),
    Uint(u64),
    /// The bits of the number. All NaNs are equal.
    Float(u64),
    String(&'a str),
    List(Vec<Self>),
    Map(Vec<(&'a str, Self)>),
    Function,
}

impl<'a> UniqueKey<'a> {
    fn of(value: &'a Value) -> Self {
        match value {
            Value::Nil => Self::Nil,
            Value::Bool(value) => Self::Bool(*value),
            Value::Int(number) => Self::Int(*number),
            Value::Uint(number) => Self::Uint(*number),
            Value::Float(number) if number.is_nan() => Self::Float(f64::NAN.to_bits()),
            Value::Float(number) => Self::Float(number.to_bits()),
            Value::String(text) => Self::String(text),
            Value::List(items) => Self::List(items.iter().map(Self::of).collect()),
            Value::Map(fields) => {
                Self::Map(fields.iter().map(|(name, value)| (&**name, Self::of(value))).collect())
            }
            _ => Self::Function,
        }
    }
}

fn select(a: &Arguments<'_>, listed: ListedKeys) -> Outcome {
    let keeps_listed = listed == ListedKeys::Keep;

    let mut fields = a.dictionary(0)?;
    let is_listed = |name: &str| a.rest(1).iter().any(|key| key.as_str() == Some(name));
    Arc::make_mut(&mut fields).retain(|name, _| is_listed(name) == keeps_listed);
    Ok(Value::Map(fields))
}

fn merge_all(a: &Arguments<'_>, on_conflict: ExistingValue) -> Outcome {
    let mut target = a.dictionary(0)?;
    for index in 1..a.values.len() {
        let source = a.dictionary(index)?;
        merge(Arc::make_mut(&mut target), &source, on_conflict);
    }
    Ok(Value::Map(target))
}

/// Merges recursively. An empty value in `target` is always replaced.
fn merge(target: &mut Dictionary, source: &Dictionary, on_conflict: ExistingValue) {
    let overwrites = on_conflict == ExistingValue::Overwrite;

    for (name, value) in source {
        if !overwrites && *value == Value::Nil {
            continue;
        }
        match (target.entry(Arc::clone(name)).or_insert(Value::Nil), value) {
            (Value::Map(target), Value::Map(source)) => merge(Arc::make_mut(target), source, on_conflict),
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
