//! Editors that set values or remove keys from maps.

use otlp::{Entry, Raw, Value};

use super::Takes::{Any, Anys, Int, Map, Pattern, Place, Switch, Text, Texts, Whole, Word, Words};
use super::{Arguments, Row, edits, may, need};
use crate::datum::{Datum, shown};
use crate::error::RunError;
use crate::place::{View, message_mut};
use crate::scratch::Scratch;

pub(super) const ROWS: &[Row] = &[
    edits("set", &[need("target", Place), need("value", Any)], set),
    edits("delete_key", &[need("target", Place), need("key", Text)], delete_key),
    edits("keep_keys", &[need("target", Place), need("keys", Texts)], keep_keys),
    edits(
        "delete_matching_keys",
        &[need("target", Place), need("pattern", Pattern)],
        |arguments, entry, scratch| keep_matching(arguments, entry, scratch, false),
    ),
    edits(
        "keep_matching_keys",
        &[need("target", Place), need("pattern", Pattern)],
        |arguments, entry, scratch| keep_matching(arguments, entry, scratch, true),
    ),
    edits("limit", &[need("target", Place), need("limit", Whole), need("priority_keys", Words)], limit)
        .checked(check_limit),
    edits(
        "truncate_all",
        &[
            need("target", Place),
            need("limit", Whole),
            may("utf8_safe", Switch),
            may("truncation_marker", Word),
        ],
        truncate_all,
    )
    .checked(check_truncate),
    edits("merge_maps", &[need("target", Place), need("source", Map), need("strategy", Word)], merge_maps)
        .checked(|arguments| match arguments.word(2) {
            Some("insert" | "update" | "upsert") => Ok(()),
            _ => Err("`strategy` must be \"insert\", \"update\" or \"upsert\"".to_owned()),
        }),
    edits("stringify_all", &[need("target", Place)], stringify_all),
    edits("append", &[need("target", Place), may("value", Any), may("values", Anys)], append).checked(
        |arguments| {
            if arguments.is_given(1) || arguments.is_given(2) {
                Ok(())
            } else {
                Err("`value` or `values` is required".into())
            }
        },
    ),
    edits(
        "delete_index",
        &[need("target", Place), need("start_index", Int), may("end_index", Int)],
        delete_index,
    ),
];

fn set(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let value = arguments.value(1, View { entry, scratch })?;
    if value.is_nil() { Ok(()) } else { arguments.place(0)?.write(entry, scratch, value) }
}

fn delete_key(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let place = arguments.place(0)?;
    let key = arguments.text(1, View { entry, scratch })?;
    if let Some(number) = place.whole_attributes(entry) {
        message_mut(entry, place.part).remove_attribute(number, &key);
        return Ok(());
    }
    retain(place, entry, scratch, |other| other != key)
}

fn keep_keys(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let view = View { entry, scratch };
    let keys = arguments.values(1, view).map(|key| key?.into_text()).collect::<Result<Vec<_>, _>>()?;
    retain(arguments.place(0)?, entry, scratch, |other| keys.iter().any(|key| key == other))
}

fn keep_matching(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    keeps: bool,
) -> Result<(), RunError> {
    let pattern = arguments.pattern(1, View { entry, scratch })?;
    retain(arguments.place(0)?, entry, scratch, |key| pattern.regex.is_match(key) == keeps)
}

/// Retains the map keys for which `keeps` returns true. Attribute values are not decoded.
fn retain(
    place: &crate::place::Place,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
    mut keeps: impl FnMut(&str) -> bool,
) -> Result<(), RunError> {
    if let Some(number) = place.whole_attributes(entry) {
        message_mut(entry, place.part).retain_attributes(number, keeps);
        return Ok(());
    }
    place.edit_map(entry, scratch, |pairs| {
        let before = pairs.len();
        pairs.retain(|(key, _)| keeps(key));
        Ok(pairs.len() != before)
    })
}

fn check_limit(arguments: &Arguments) -> Result<(), String> {
    let (limit, keys) = (arguments.whole(1).unwrap_or(0), arguments.words(2).len() as i64);
    if limit < keys.max(0) {
        Err(format!("the limit {limit} is less than the number of priority keys"))
    } else {
        Ok(())
    }
}

fn limit(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let limit = arguments.whole(1).unwrap_or(0) as usize;
    let first = arguments.words(2);
    let is_first = |key: &str| first.iter().any(|other| other.as_ref() == key);
    arguments.place(0)?.edit_map(entry, scratch, |pairs| {
        if pairs.len() <= limit {
            return Ok(false);
        }
        let mut count = pairs.iter().filter(|(key, _)| is_first(key)).count();
        pairs.retain(|(key, _)| {
            is_first(key) || {
                count += 1;
                count <= limit
            }
        });
        Ok(true)
    })
}

fn check_truncate(arguments: &Arguments) -> Result<(), String> {
    let limit = arguments.whole(1).unwrap_or(0);
    match usize::try_from(limit) {
        Err(_) => Err(format!("the limit {limit} is negative")),
        Ok(limit) if arguments.word(3).is_some_and(|marker| marker.len() > limit) => {
            Err("the marker is longer than the limit".to_owned())
        }
        Ok(_) => Ok(()),
    }
}

fn truncate_all(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let limit = arguments.whole(1).unwrap_or(0) as usize;
    let marker = arguments.word(3).unwrap_or_default();
    let place = arguments.place(0)?;
    if let Some(number) = place.whole_attributes(entry) {
        let mut is_long = false;
        message_mut(entry, place.part).each(&mut |other, field| {
            is_long |= other == number && matches!(field, Raw::Bytes(pair) if pair.len() > limit);
            !is_long
        });
        if !is_long {
            return Ok(()); // the common case, which needs no decoding
        }
    }
    place.edit_map(entry, scratch, |pairs| {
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
    let source = arguments.value(1, View { entry, scratch })?.into_map()?;
    let strategy = arguments.word(2);
    arguments.place(0)?.edit_map(entry, scratch, |pairs| {
        for (key, value) in source {
            match pairs.iter_mut().find(|(other, _)| *other == key) {
                Some(_) if strategy == Some("insert") => {}
                Some((_, old)) => *old = value,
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
    arguments.place(0)?.edit_map(entry, scratch, |pairs| {
        let mut is_changed = false;
        for (_, value) in pairs.iter_mut().filter(|(_, value)| value.as_text().is_none()) {
            *value = Value::Text(shown(value));
            is_changed = true;
        }
        Ok(is_changed)
    })
}

fn append(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let (place, view) = (arguments.place(0)?, View { entry, scratch });
    let mut values = match place.read(view)?.into_value()? {
        Value::Empty => Vec::new(),
        Value::List(values) => values,
        map @ Value::Map(_) => return Datum::Plain(map).is_no("a list or a scalar value"),
        single => vec![single],
    };
    if arguments.is_given(1) {
        values.push(arguments.value(1, view)?.into_value()?);
    }
    for value in arguments.values(2, view) {
        values.push(value?.into_value()?);
    }
    place.write(entry, scratch, Datum::Plain(Value::List(values)))
}

fn delete_index(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let (place, view) = (arguments.place(0)?, View { entry, scratch });
    let mut values = place.read(view)?.into_list()?;
    let start = arguments.int(1, view)?;
    let end = if arguments.is_given(2) { arguments.int(2, view)? } else { start.saturating_add(1) };
    let len = values.len() as i64;
    if !(start == 0 && end == len) && (start < 0 || start >= len || end < start || end > len) {
        return Err(format!("range {start} to {end} is out of bounds for a list of length {len}").into());
    }
    values.drain(start as usize..end as usize);
    place.write(entry, scratch, Datum::Plain(Value::List(values)))
}
