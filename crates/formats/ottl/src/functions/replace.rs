//! Editors that replace strings, or the parts of strings that match a pattern.

use std::borrow::Cow;

use otlp::{Entry, Value};

use super::Takes::{Function, Glob, Pattern, Place, Text, Word};
use super::pattern::Pattern as Compiled;
use super::{Arguments, Row, edits, may, need};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::place::View;
use crate::scratch::Scratch;

pub(super) const ROWS: &[Row] = &[
    edits(
        "replace_match",
        &[
            need("target", Place),
            need("pattern", Glob),
            need("replacement", Text),
            may("function", Function),
            may("replacement_format", Text),
        ],
        replace_match,
    ),
    edits(
        "replace_pattern",
        &[
            need("target", Place),
            need("regex_pattern", Pattern),
            need("replacement", Text),
            may("function", Function),
            may("replacement_format", Text),
        ],
        replace_pattern,
    ),
    edits(
        "replace_all_matches",
        &[
            need("target", Place),
            need("pattern", Glob),
            need("replacement", Text),
            may("function", Function),
            may("replacement_format", Text),
        ],
        replace_all_matches,
    ),
    edits(
        "replace_all_patterns",
        &[
            need("target", Place),
            need("mode", Word),
            need("regex_pattern", Pattern),
            need("replacement", Text),
            may("function", Function),
            may("replacement_format", Text),
        ],
        replace_all_patterns,
    )
    .checked(|arguments| match arguments.word(1) {
        Some("key" | "value") => Ok(()),
        _ => Err("`mode` must be \"key\" or \"value\"".to_owned()),
    }),
];

/// Returns the replacement for a whole string, after applying the optional function and format.
fn whole<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Cow<'v, str>, RunError> {
    let replacement = arguments.text(2, view)?;
    if !arguments.is_given(3) {
        return Ok(replacement);
    }
    formatted(arguments, 4, arguments.through(3, replacement, view)?, view)
}

/// Inserts `text` into the format argument at `at`, if it is given.
fn formatted<'t>(
    arguments: &Arguments,
    at: usize,
    text: Cow<'t, str>,
    view: View<'_, '_>,
) -> Result<Cow<'t, str>, RunError> {
    if !arguments.is_given(at) {
        return Ok(text);
    }
    let format = arguments.text(at, View { entry: view.entry, scratch: view.scratch })?;
    match format.split_once("%s") {
        Some((before, after)) if !before.contains('%') && !after.contains('%') && !format.contains('\n') => {
            Ok(format!("{before}{text}{after}").into())
        }
        _ => Err("`replacement_format` must contain one `%s` and no other `%`".into()),
    }
}

/// Replaces the pattern's matches in `text`. `at` is the index of the replacement argument.
fn replaced(
    arguments: &Arguments,
    at: usize,
    pattern: &Compiled,
    text: &str,
    template: &str,
    view: View<'_, '_>,
) -> Result<Option<String>, RunError> {
    pattern.replace(text, |found| {
        let mut part = String::new();
        pattern.expand(template, found, &mut part);
        if !arguments.is_given(at + 1) {
            return Ok(part.into());
        }
        formatted(arguments, at + 2, arguments.through(at + 1, part.into(), view)?, view)
    })
}

fn replace_match(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (place, view) = (arguments.place(0)?, View { entry, scratch });
    let pattern = arguments.pattern(1, view)?;
    let replacement = whole(arguments, view)?;
    match place.read(view)? {
        Datum::Plain(Value::Text(text)) if pattern.regex.is_match(&text) => {
            place.write(entry, scratch, Datum::Plain(Value::Text(replacement)))
        }
        _ => Ok(()),
    }
}

fn replace_pattern(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (place, view) = (arguments.place(0)?, View { entry, scratch });
    let old = place.read(view)?;
    if old.is_nil() {
        return Ok(());
    }
    let template = arguments.text(2, view)?;
    let Datum::Plain(Value::Text(text)) = old else { return Ok(()) };
    let pattern = arguments.pattern(1, view)?;
    match replaced(arguments, 2, &pattern, &text, &template, view)? {
        Some(new) => place.write(entry, scratch, new.into()),
        None => Ok(()),
    }
}

fn replace_all_matches(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let view = View { entry, scratch };
    let pattern = arguments.pattern(1, view)?;
    let replacement = whole(arguments, view)?;
    arguments.place(0)?.edit_map(entry, scratch, |pairs| {
        let mut is_changed = false;
        for (_, value) in pairs {
            if value.as_text().is_some_and(|text| pattern.regex.is_match(text)) {
                *value = Value::Text(replacement.clone());
                is_changed = true;
            }
        }
        Ok(is_changed)
    })
}

fn replace_all_patterns(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let place = arguments.place(0)?;
    let view = View { entry, scratch };
    let mut pairs = place.read(view)?.into_map()?;
    let template = arguments.text(3, view)?;
    let pattern = arguments.pattern(2, view)?;
    let new = |text: &str| replaced(arguments, 3, &pattern, text, &template, view);
    let is_changed =
        if arguments.word(1) == Some("key") { rename(&mut pairs, new) } else { edit(&mut pairs, new) };
    if is_changed { place.write(entry, scratch, Datum::Plain(Value::Map(pairs))) } else { Ok(()) }
}

/// Replaces the values. A value whose replacement fails is unchanged.
fn edit(pairs: &mut Pairs<'_>, new: impl Fn(&str) -> Result<Option<String>, RunError>) -> bool {
    let mut is_changed = false;
    for (_, value) in pairs {
        if let Some(Ok(Some(text))) = value.as_text().map(&new) {
            *value = text.into();
            is_changed = true;
        }
    }
    is_changed
}

/// Replaces the keys. As in the reference implementation, an entry whose replacement fails is removed. If
/// keys collide, the last value wins.
fn rename(pairs: &mut Pairs<'_>, new: impl Fn(&str) -> Result<Option<String>, RunError>) -> bool {
    let mut is_changed = false;
    let mut renamed: Pairs<'_> = Vec::with_capacity(pairs.len());
    for (key, value) in std::mem::take(pairs) {
        let key = match new(&key) {
            Ok(None) => key,
            Ok(Some(name)) => {
                is_changed = true;
                name.into()
            }
            Err(_) => {
                is_changed = true;
                continue;
            }
        };
        match renamed.iter_mut().find(|(other, _)| *other == key) {
            Some((_, old)) => *old = value,
            None => renamed.push((key, value)),
        }
    }
    *pairs = renamed;
    is_changed
}
