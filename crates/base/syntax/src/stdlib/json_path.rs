//! `json_path`: queries a JSON string with a JSONPath expression.

use std::borrow::Cow;

use serde_json_path::JsonPath;

use super::Arguments;
use super::arguments::bad_argument;
use super::json::{exact_number, parse_json, value};
use crate::value::{CallError, Value};

/// The maximum length of a path, because the parser is recursive.
const MAX_PATH_BYTES: usize = 2048;

/// `json_path(json, path)`: always returns an array. As in Alloy's dialect, the leading `$` is optional,
/// names after a dot may contain characters such as dashes, and filters support `=~`.
pub(super) fn json_path(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [json, path] = arguments.strings()?;
    if path.len() > MAX_PATH_BYTES {
        return Err(bad_argument(1, format!("is longer than {MAX_PATH_BYTES} bytes")));
    }
    let json = parse_json(&json)?;
    if path.is_empty() {
        return Ok(Value::array(Vec::new()));
    }
    let path = portable(path.trim());
    let parsed = JsonPath::parse(&path).map_err(|error| {
        let rest = path.get(error.position()..).unwrap_or_default();
        bad_argument(1, format!("is not a valid JSONPath: syntax error at `{rest}`"))
    })?;
    let items = parsed.query(&json).into_iter().map(|item| value(item.clone(), &exact_number));
    Ok(Value::array(items.collect()))
}

/// Rewrites a path in RFC 9535 syntax, with a leading `$` and unusual names in brackets.
fn portable(path: &str) -> String {
    let mut rest = path.strip_prefix(['$', '@']).unwrap_or(path);
    let mut portable = "$".to_owned();
    if rest.starts_with(|first| !matches!(first, '.' | '[')) {
        rest = push_name(&mut portable, ".", rest);
    }
    while let Some(first) = rest.chars().next() {
        if first == '[' {
            let (inside, after) = rest.split_at(bracket_end(rest));
            portable.push_str(&rewrite_regex_filters(inside));
            rest = after;
        } else if let Some(after) = rest.strip_prefix("..") {
            rest = push_name(&mut portable, "..", after);
        } else if let Some(after) = rest.strip_prefix('.') {
            rest = push_name(&mut portable, ".", after);
        } else {
            portable.push_str(rest);
            rest = "";
        }
    }
    portable
}

/// Consumes the name at the start of `rest` and writes it as `.name` or `['name']`.
fn push_name<'a>(portable: &mut String, dots: &str, rest: &'a str) -> &'a str {
    let (name, after) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
    let plain = name.chars().all(|character| character == '_' || character.is_alphanumeric())
        && !name.starts_with(|first: char| first.is_ascii_digit());
    if name.is_empty() && rest.starts_with('[') {
        portable.push_str(if dots == ".." { ".." } else { "" });
    } else if plain || name == "*" {
        portable.push_str(dots);
        portable.push_str(name);
    } else {
        portable.push_str(if dots == ".." { ".." } else { "" });
        portable.push_str(&format!("['{}']", name.replace('\\', "\\\\").replace('\'', "\\'")));
    }
    after
}

/// Rewrites `@.a =~ /b/` in a filter as `search(@.a, "b")`.
fn rewrite_regex_filters(filter: &str) -> Cow<'_, str> {
    let Some((offset, _)) = outside_quotes(filter)
        .find(|(offset, _)| filter[*offset..].starts_with("=~") || filter[*offset..].starts_with("~="))
    else {
        return Cow::Borrowed(filter);
    };
    let (before, after) = (filter[..offset].trim_end(), filter[offset + 2..].trim_start());
    let operand_start = |(offset, character): (usize, char)| {
        matches!(character, '(' | '?' | '&' | '|' | '!').then_some(offset + 1)
    };
    let left = outside_quotes(before).filter_map(operand_start).last().unwrap_or(0);
    let Some((pattern, rest)) = pattern(after) else { return Cow::Borrowed(filter) };
    let pattern = serde_json::Value::from(pattern);
    Cow::Owned(format!(
        "{}search({}, {pattern}){}",
        &before[..left],
        before[left..].trim_start(),
        rewrite_regex_filters(rest)
    ))
}

/// Parses a leading `/pattern/` or `"pattern"`, and returns it with the remaining input.
fn pattern(text: &str) -> Option<(String, &str)> {
    let quote = text.chars().next().filter(|quote| matches!(quote, '/' | '"' | '\''))?;
    let mut pattern = String::new();
    let mut escaped = false;
    for (offset, character) in text.char_indices().skip(1) {
        match character {
            '\\' if !escaped => escaped = true,
            end if end == quote && !escaped => return Some((pattern, &text[offset + 1..])),
            other => {
                // Only the delimiter is unescaped.
                pattern.push_str(if escaped && other != quote { "\\" } else { "" });
                pattern.push(other);
                escaped = false;
            }
        }
    }
    None
}

fn outside_quotes(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut quote, mut escaped) = (None, false);
    text.char_indices().filter(move |(_, character)| {
        match (quote, *character) {
            _ if escaped => escaped = false,
            (Some(_), '\\') => escaped = true,
            (Some(open), close) if open == close => quote = None,
            (None, '\'' | '"') => quote = Some(*character),
            (None, _) => return true,
            (Some(_), _) => {}
        }
        false
    })
}

/// Returns the offset after the matching closing bracket, skipping quoted text and nested brackets.
fn bracket_end(text: &str) -> usize {
    let (mut depth, mut quote, mut escaped) = (0_usize, None, false);
    for (index, character) in text.char_indices() {
        match (quote, character) {
            _ if escaped => escaped = false,
            (Some(_), '\\') => escaped = true,
            (Some(open), close) if open == close => quote = None,
            (Some(_), _) => {}
            (None, '\'' | '"') => quote = Some(character),
            (None, '[') => depth += 1,
            (None, ']') => depth -= 1,
            (None, _) => {}
        }
        if depth == 0 {
            return index + character.len_utf8();
        }
    }
    text.len()
}
