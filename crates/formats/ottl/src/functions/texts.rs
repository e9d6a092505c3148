//! Functions on strings.

use otlp::Value;

use super::Takes::{Any, Int, Pattern, Switch, Text, TextLike, TextLikes, Word};
use super::{Arguments, Row, may, need, yields};
use crate::datum::Datum;
use crate::error::RunError;
use crate::place::View;

const TARGET: super::Parameter = need("target", Text);

pub(super) const ROWS: &[Row] = &[
    yields("IsMatch", &[need("target", TextLike), need("pattern", Pattern)], is_match),
    yields("Concat", &[need("vals", TextLikes), need("delimiter", Text)], concat),
    yields("Split", &[TARGET, need("delimiter", Text)], split),
    yields(
        "Substring",
        &[TARGET, need("start", Int), need("length", Int), may("utf8_safe", Switch)],
        substring,
    ),
    yields("Trim", &[TARGET, may("replacement", Word)], |arguments, view| {
        let text = arguments.text(0, view)?;
        let cut = arguments.word(1).unwrap_or(" ");
        Ok(text.trim_matches(|character| cut.contains(character)).to_owned().into())
    }),
    yields("TrimPrefix", &[TARGET, need("prefix", Text)], |arguments, view| {
        let (text, prefix) = (arguments.text(0, view)?, arguments.text(1, view)?);
        Ok(text.strip_prefix(prefix.as_ref()).unwrap_or(&text).to_owned().into())
    }),
    yields("TrimSuffix", &[TARGET, need("suffix", Text)], |arguments, view| {
        let (text, suffix) = (arguments.text(0, view)?, arguments.text(1, view)?);
        Ok(text.strip_suffix(suffix.as_ref()).unwrap_or(&text).to_owned().into())
    }),
    yields("HasPrefix", &[TARGET, need("prefix", Text)], |arguments, view| {
        let (text, prefix) = (arguments.text(0, view)?, arguments.text(1, view)?);
        Ok(Datum::flag(text.starts_with(prefix.as_ref())))
    }),
    yields("HasSuffix", &[TARGET, need("suffix", Text)], |arguments, view| {
        let (text, suffix) = (arguments.text(0, view)?, arguments.text(1, view)?);
        Ok(Datum::flag(text.ends_with(suffix.as_ref())))
    }),
    yields("ExtractPatterns", &[TARGET, need("pattern", Pattern)], extract_patterns),
    yields("ToLowerCase", &[TARGET], |arguments, view| Ok(lower(&arguments.text(0, view)?).into())),
    yields("ToUpperCase", &[TARGET], |arguments, view| Ok(upper(&arguments.text(0, view)?).into())),
    yields("ToSnakeCase", &[TARGET], |arguments, view| Ok(snake(&arguments.text(0, view)?).into())),
    yields("ToCamelCase", &[TARGET], |arguments, view| Ok(camel(&arguments.text(0, view)?).into())),
    yields("ConvertCase", &[TARGET, need("to_case", Word)], |arguments, view| {
        let text = arguments.text(0, view)?;
        Ok(match arguments.word(1) {
            Some("lower") => lower(&text),
            Some("upper") => upper(&text),
            Some("snake") => snake(&text),
            _ => camel(&text),
        }
        .into())
    })
    .checked(|arguments| match arguments.word(1) {
        Some("lower" | "upper" | "snake" | "camel") => Ok(()),
        _ => Err("`to_case` must be \"lower\", \"upper\", \"snake\" or \"camel\"".to_owned()),
    }),
    yields("Index", &[need("target", Any), need("value", Any)], super::lists::index),
];

fn is_match<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let pattern = arguments.pattern(1, view)?;
    let text = arguments.value(0, view)?.to_text()?;
    Ok(Datum::flag(text.is_some_and(|text| pattern.regex.is_match(&text))))
}

fn concat<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let delimiter = arguments.text(1, view)?;
    let mut out = String::new();
    for (at, value) in arguments.values(0, view).enumerate() {
        if at > 0 {
            out.push_str(&delimiter);
        }
        out.push_str(value?.to_text()?.as_deref().unwrap_or("<nil>"));
    }
    Ok(out.into())
}

fn split<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (text, delimiter) = (arguments.text(0, view)?, arguments.text(1, view)?);
    if delimiter.is_empty() {
        return Ok(Datum::texts(text.chars().map(String::from)));
    }
    Ok(Datum::texts(text.split(delimiter.as_ref()).map(str::to_owned)))
}

/// Uses byte offsets, as the reference implementation does. Partial characters are omitted.
fn substring<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (start, len) = (arguments.int(1, view)?, arguments.int(2, view)?);
    if start < 0 || len <= 0 {
        return Err(format!("invalid substring: start {start}, length {len}").into());
    }
    let text = arguments.text(0, view)?;
    let end = usize::try_from(start.saturating_add(len)).ok().filter(|end| *end <= text.len());
    let Some(end) = end else {
        return Err(format!(
            "a string of {} bytes is too short for a substring with start {start} and length {len}",
            text.len()
        )
        .into());
    };
    let (start, end) = (text.ceil_char_boundary(start as usize), text.floor_char_boundary(end));
    Ok(text.get(start..end).unwrap_or_default().to_owned().into())
}

fn extract_patterns<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let pattern = arguments.pattern(1, view)?;
    if pattern.names.iter().all(Option::is_none) {
        return Err("the pattern must have a named group, such as `(?P<name>.*)`".into());
    }
    let text = arguments.text(0, view)?;
    let mut pairs = Vec::new();
    if let Some(found) = pattern.regex.captures(&text) {
        for (at, name) in pattern.names.iter().enumerate() {
            if let Some(name) = name {
                let part = found.get(at).map_or("", |part| part.as_str());
                pairs.push((name.to_string().into(), part.to_owned().into()));
            }
        }
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

fn lower(text: &str) -> String {
    text.chars().map(|character| single(character, character.to_lowercase())).collect()
}

fn upper(text: &str) -> String {
    text.chars().map(|character| single(character, character.to_uppercase())).collect()
}

/// Go maps case one character at a time, so a character that would expand to several is unchanged.
fn single(old: char, mut new: impl Iterator<Item = char>) -> char {
    match (new.next(), new.next()) {
        (Some(new), None) => new,
        _ => old,
    }
}

/// `HTTPRequest id2` → `http_request_id_2`
fn snake(text: &str) -> String {
    let letters: Vec<char> = text.trim().chars().collect();
    let mut out = String::with_capacity(text.len() + 4);
    for (at, letter) in letters.iter().enumerate() {
        if at > 0 && begins_word(letters[at - 1], *letter, letters.get(at + 1)) {
            out.push('_');
        }
        out.push(if matches!(letter, ' ' | '-' | '.') { '_' } else { letter.to_ascii_lowercase() });
    }
    out
}

/// Returns whether `letter` starts a new word although no separator precedes it.
fn begins_word(before: char, letter: char, after: Option<&char>) -> bool {
    let is_end_of_capitals = after.is_some_and(char::is_ascii_lowercase);
    match letter {
        '0'..='9' => before.is_ascii_alphabetic(),
        'a'..='z' => before.is_ascii_digit(),
        'A'..='Z' if before.is_ascii_uppercase() => is_end_of_capitals,
        'A'..='Z' => before.is_ascii_alphanumeric(),
        _ => false,
    }
}

/// `request_ID` → `RequestId`
pub(super) fn camel(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut begins_word, mut before) = (true, ' ');
    for letter in text.trim().chars() {
        match letter {
            _ if letter.is_ascii_alphabetic() => {
                let is_within_capitals = before.is_ascii_uppercase() && letter.is_ascii_uppercase();
                out.push(match (begins_word, is_within_capitals) {
                    (true, _) => letter.to_ascii_uppercase(),
                    (_, true) => letter.to_ascii_lowercase(),
                    _ => letter,
                });
                begins_word = false;
            }
            '0'..='9' => {
                out.push(letter);
                begins_word = true;
            }
            _ => begins_word = matches!(letter, '_' | ' ' | '-' | '.'),
        }
        before = letter;
    }
    out
}
