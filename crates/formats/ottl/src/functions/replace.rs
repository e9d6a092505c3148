//! Editors that replace strings, or the parts of strings that match a pattern.

use std::borrow::Cow;

use model::key_index::KeyIndex;
use otlp::{Entry, Value};

use super::ParameterType::{Function, Glob, Path, Pattern, Text, TextLiteral};
use super::pattern::Pattern as Compiled;
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    editor(
        "replace_match",
        &[
            required("target", Path),
            required("pattern", Glob),
            required("replacement", Text),
            optional("function", Function),
            optional("replacement_format", Text),
        ],
        replace_match,
    ),
    editor(
        "replace_pattern",
        &[
            required("target", Path),
            required("regex_pattern", Pattern),
            required("replacement", Text),
            optional("function", Function),
            optional("replacement_format", Text),
        ],
        replace_pattern,
    ),
    editor(
        "replace_all_matches",
        &[
            required("target", Path),
            required("pattern", Glob),
            required("replacement", Text),
            optional("function", Function),
            optional("replacement_format", Text),
        ],
        replace_all_matches,
    ),
    editor(
        "replace_all_patterns",
        &[
            required("target", Path),
            required("mode", TextLiteral),
            required("regex_pattern", Pattern),
            required("replacement", Text),
            optional("function", Function),
            optional("replacement_format", Text),
        ],
        replace_all_patterns,
    )
    .with_check(|arguments| match arguments.text_literal(1) {
        Some("key" | "value") => Ok(()),
        _ => Err("`mode` must be \"key\" or \"value\"".to_owned()),
    }),
];

/// Returns the replacement for a whole string, after applying the optional function and format.
fn full_replacement<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Cow<'v, str>, RunError> {
    let replacement = arguments.text(2, eval_context)?;
    if !arguments.is_given(3) {
        return Ok(replacement);
    }
    apply_format(arguments, 4, arguments.apply_function(3, replacement, eval_context)?, eval_context)
}

/// Inserts `text` into the format argument at `at`, if it is given.
fn apply_format<'t>(
    arguments: &Arguments,
    at: usize,
    text: Cow<'t, str>,
    eval_context: EvalContext<'_, '_>,
) -> Result<Cow<'t, str>, RunError> {
    if !arguments.is_given(at) {
        return Ok(text);
    }
    let format =
        arguments.text(at, EvalContext { entry: eval_context.entry, scratch: eval_context.scratch })?;
    match format.split_once("%s") {
        Some((before, after)) if !before.contains('%') && !after.contains('%') && !format.contains('\n') => {
            Ok(format!("{before}{text}{after}").into())
        }
        _ => Err("`replacement_format` must contain one `%s` and no other `%`".into()),
    }
}

/// Replaces the pattern's matches in `text`. `at` is the index of the replacement argument.
fn replace_in_text(
    arguments: &Arguments,
    at: usize,
    pattern: &Compiled,
    text: &str,
    template: &str,
    eval_context: EvalContext<'_, '_>,
) -> Result<Option<String>, RunError> {
    pattern.replace(text, |captures| {
        let mut part = String::new();
        pattern.expand(template, captures, &mut part);
        if !arguments.is_given(at + 1) {
            return Ok(part.into());
        }
        apply_format(
            arguments,
            at + 2,
            arguments.apply_function(at + 1, part.into(), eval_context)?,
            eval_context,
        )
    })
}

fn replace_match(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (path, eval_context) = (arguments.path(0)?, EvalContext { entry, scratch });
    let pattern = arguments.pattern(1, eval_context)?;
    let replacement = full_replacement(arguments, eval_context)?;
    match path.read(eval_context)? {
        Datum::Plain(Value::Text(text)) if pattern.regex.is_match(&text) => {
            path.write(entry, scratch, Datum::Plain(Value::Text(replacement)))
        }
        _ => Ok(()),
    }
}

fn replace_pattern(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let (path, eval_context) = (arguments.path(0)?, EvalContext { entry, scratch });
    let old = path.read(eval_context)?;
    if old.is_nil() {
        return Ok(());
    }
    let template = arguments.text(2, eval_context)?;
    let Datum::Plain(Value::Text(text)) = old else { return Ok(()) };
    let pattern = arguments.pattern(1, eval_context)?;
    match replace_in_text(arguments, 2, &pattern, &text, &template, eval_context)? {
        Some(new) => path.write(entry, scratch, new.into()),
        None => Ok(()),
    }
}

fn replace_all_matches(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    scratch: &mut Scratch,
) -> Result<(), RunError> {
    let eval_context = EvalContext { entry, scratch };
    let pattern = arguments.pattern(1, eval_context)?;
    let replacement = full_replacement(arguments, eval_context)?;
    arguments.path(0)?.edit_map(entry, scratch, |pairs| {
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
    let path = arguments.path(0)?;
    let eval_context = EvalContext { entry, scratch };
    let mut pairs = path.read(eval_context)?.into_map()?;
    let template = arguments.text(3, eval_context)?;
    let pattern = arguments.pattern(2, eval_context)?;
    let replace = |text: &str| replace_in_text(arguments, 3, &pattern, text, &template, eval_context);
    let is_changed = if arguments.text_literal(1) == Some("key") {
        replace_keys(&mut pairs, replace)
    } else {
        replace_values(&mut pairs, replace)
    };
    if is_changed { path.write(entry, scratch, Datum::Plain(Value::Map(pairs))) } else { Ok(()) }
}

/// Replaces the values. A value whose replacement fails is unchanged.
fn replace_values(pairs: &mut Pairs<'_>, replace: impl Fn(&str) -> Result<Option<String>, RunError>) -> bool {
    let mut is_changed = false;
    for (_, value) in pairs {
        if let Some(Ok(Some(text))) = value.as_text().map(&replace) {
            *value = text.into();
            is_changed = true;
        }
    }
    is_changed
}

/// Replaces the keys. As in the reference implementation, an entry whose replacement fails is removed. If
/// keys collide, the last value wins.
fn replace_keys(pairs: &mut Pairs<'_>, replace: impl Fn(&str) -> Result<Option<String>, RunError>) -> bool {
    let mut is_changed = false;
    let mut renamed: Pairs<'_> = Vec::with_capacity(pairs.len());
    let mut index = KeyIndex::default();
    for (key, value) in std::mem::take(pairs) {
        let key = match replace(&key) {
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
        index.upsert(&mut renamed, key, value);
    }
    *pairs = renamed;
    is_changed
}
