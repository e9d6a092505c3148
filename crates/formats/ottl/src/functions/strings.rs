//! Functions on strings.

use otlp::Value;

use super::ParameterType::{Any, BoolLiteral, Int, Pattern, Text, TextLike, TextLikeList, TextLiteral};
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::Datum;
use crate::error::RunError;
use crate::path::EvalContext;

const TARGET: super::Parameter = required("target", Text);

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("IsMatch", &[required("target", TextLike), required("pattern", Pattern)], is_match),
    converter("Concat", &[required("vals", TextLikeList), required("delimiter", Text)], concat),
    converter("Split", &[TARGET, required("delimiter", Text)], split),
    converter(
        "Substring",
        &[TARGET, required("start", Int), required("length", Int), optional("utf8_safe", BoolLiteral)],
        substring,
    ),
    converter("Trim", &[TARGET, optional("replacement", TextLiteral)], |arguments, eval_context| {
        let text = arguments.text(0, eval_context)?;
        let cutset = arguments.text_literal(1).unwrap_or(" ");
        Ok(text.trim_matches(|character| cutset.contains(character)).to_owned().into())
    }),
    converter("TrimPrefix", &[TARGET, required("prefix", Text)], |arguments, eval_context| {
        let (text, prefix) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
        Ok(text.strip_prefix(prefix.as_ref()).unwrap_or(&text).to_owned().into())
    }),
    converter("TrimSuffix", &[TARGET, required("suffix", Text)], |arguments, eval_context| {
        let (text, suffix) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
        Ok(text.strip_suffix(suffix.as_ref()).unwrap_or(&text).to_owned().into())
    }),
    converter("HasPrefix", &[TARGET, required("prefix", Text)], |arguments, eval_context| {
        let (text, prefix) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
        Ok(Datum::from_bool(text.starts_with(prefix.as_ref())))
    }),
    converter("HasSuffix", &[TARGET, required("suffix", Text)], |arguments, eval_context| {
        let (text, suffix) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
        Ok(Datum::from_bool(text.ends_with(suffix.as_ref())))
    }),
    converter("ExtractPatterns", &[TARGET, required("pattern", Pattern)], extract_patterns),
    converter("ToLowerCase", &[TARGET], |arguments, eval_context| {
        Ok(to_lower_case(&arguments.text(0, eval_context)?).into())
    }),
    converter("ToUpperCase", &[TARGET], |arguments, eval_context| {
        Ok(to_upper_case(&arguments.text(0, eval_context)?).into())
    }),
    converter("ToSnakeCase", &[TARGET], |arguments, eval_context| {
        Ok(to_snake_case(&arguments.text(0, eval_context)?).into())
    }),
    converter("ToCamelCase", &[TARGET], |arguments, eval_context| {
        Ok(to_camel_case(&arguments.text(0, eval_context)?).into())
    }),
    converter("ConvertCase", &[TARGET, required("to_case", TextLiteral)], |arguments, eval_context| {
        let text = arguments.text(0, eval_context)?;
        Ok(match arguments.text_literal(1) {
            Some("lower") => to_lower_case(&text),
            Some("upper") => to_upper_case(&text),
            Some("snake") => to_snake_case(&text),
            _ => to_camel_case(&text),
        }
        .into())
    })
    .with_check(|arguments| match arguments.text_literal(1) {
        Some("lower" | "upper" | "snake" | "camel") => Ok(()),
        _ => Err("`to_case` must be \"lower\", \"upper\", \"snake\" or \"camel\"".to_owned()),
    }),
    converter("Index", &[required("target", Any), required("value", Any)], super::lists::index),
];

fn is_match<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let pattern = arguments.pattern(1, eval_context)?;
    let text = arguments.value(0, eval_context)?.to_text()?;
    Ok(Datum::from_bool(text.is_some_and(|text| pattern.regex.is_match(&text))))
}

fn concat<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let delimiter = arguments.text(1, eval_context)?;
    let mut out = String::new();
    for (at, value) in arguments.values(0, eval_context).enumerate() {
        if at > 0 {
            out.push_str(&delimiter);
        }
        out.push_str(value?.to_text()?.as_deref().unwrap_or("<nil>"));
    }
    Ok(out.into())
}

fn split<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (text, delimiter) = (arguments.text(0, eval_context)?, arguments.text(1, eval_context)?);
    if delimiter.is_empty() {
        return Ok(Datum::texts(text.chars().map(String::from)));
    }
    Ok(Datum::texts(text.split(delimiter.as_ref()).map(str::to_owned)))
}

/// Uses byte offsets, as the reference implementation does. Partial characters are omitted.
fn substring<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (start, len) = (arguments.int(1, eval_context)?, arguments.int(2, eval_context)?);
    if start < 0 || len <= 0 {
        return Err(format!("invalid substring: start {start}, length {len}").into());
    }
    let text = arguments.text(0, eval_context)?;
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

fn extract_patterns<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let pattern = arguments.pattern(1, eval_context)?;
    if pattern.names.iter().all(Option::is_none) {
        return Err("the pattern must have a named group, such as `(?P<name>.*)`".into());
    }
    let text = arguments.text(0, eval_context)?;
    let mut pairs = Vec::new();
    if let Some(captures) = pattern.regex.captures(&text) {
        for (at, name) in pattern.names.iter().enumerate() {
            if let Some(name) = name {
                let part = captures.get(at).map_or("", |part| part.as_str());
                super::parse::insert(&mut pairs, name, part.to_owned().into());
            }
        }
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

fn to_lower_case(text: &str) -> String {
    // Only `İ` expands to several characters, and Go maps it to the first.
    text.chars().map(|character| character.to_lowercase().next().unwrap_or(character)).collect()
}

fn to_upper_case(text: &str) -> String {
    text.chars().map(upper_case).collect()
}

/// Go maps case one character at a time, so a character that would expand to several is unchanged. Greek
/// letters with an iota subscript have a separate single-character mapping.
fn upper_case(character: char) -> char {
    let mut mapped = character.to_uppercase();
    let shift = match character {
        '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => 8,
        '\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}' => 9,
        _ if mapped.len() == 1 => return mapped.next().unwrap_or(character),
        _ => 0,
    };
    char::from_u32(u32::from(character) + shift).unwrap_or(character)
}

/// `HTTPRequest id2` → `http_request_id_2`
fn to_snake_case(text: &str) -> String {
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
fn begins_word(previous: char, letter: char, next: Option<&char>) -> bool {
    let is_end_of_capitals = next.is_some_and(char::is_ascii_lowercase);
    match letter {
        '0'..='9' => previous.is_ascii_alphabetic(),
        'a'..='z' => previous.is_ascii_digit(),
        'A'..='Z' if previous.is_ascii_uppercase() => is_end_of_capitals,
        'A'..='Z' => previous.is_ascii_alphanumeric(),
        _ => false,
    }
}

/// `request_ID` → `RequestId`
pub(super) fn to_camel_case(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut begins_word, mut previous) = (true, ' ');
    for letter in text.trim().chars() {
        match letter {
            _ if letter.is_ascii_alphabetic() => {
                let is_within_capitals = previous.is_ascii_uppercase() && letter.is_ascii_uppercase();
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
        previous = letter;
    }
    out
}
