//! Translates bracketed character classes. RE2 supports ranges, escapes and `[:names:]` in them, but not
//! nested classes or set operations, so every character is emitted as a code point.

use std::fmt::Write;

use super::escape::{self, EMPTY_CLASS};
use super::{SyntaxError, SyntaxErrorKind};

/// Names between `[:` and `:]`.
const POSIX: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space",
    "upper", "word", "xdigit",
];

const SURROGATES: std::ops::RangeInclusive<u32> = 0xd800..=0xdfff;

/// Parses the class at the start of `text`, which begins with `[`. Returns its translation and the remaining
/// input.
pub(super) fn parse_bracketed(text: &str) -> Result<(String, &str), SyntaxError> {
    let mut out = String::from("[");
    let mut rest = &text[1..];
    if let Some(after) = rest.strip_prefix('^') {
        out.push('^');
        rest = after;
    }
    let mut first = true; // a leading `]` is a literal
    while first || !rest.starts_with(']') {
        first = false;
        rest = parse_item(rest, text, &mut out)?;
    }
    out.push(']');
    Ok((out, &rest[1..]))
}

/// Reads one item of the class `pattern` at the start of `rest`.
fn parse_item<'t>(rest: &'t str, pattern: &str, out: &mut String) -> Result<&'t str, SyntaxError> {
    if let Some(after) = parse_posix_class(rest, out)? {
        return Ok(after);
    }
    if let Some((class, after)) = escape::unicode_class(rest)? {
        out.push_str(&class);
        return Ok(after);
    }
    if let Some((class, after)) = escape::perl_class(rest) {
        out.push_str(class);
        return Ok(after);
    }
    let (low, mut after) = parse_character(rest, pattern)?;
    let mut high = low;
    if let Some(upper) = after.strip_prefix('-').filter(|upper| !upper.is_empty() && !upper.starts_with(']'))
    {
        (high, after) = parse_character(upper, pattern)?;
        if high < low {
            return Err(SyntaxError::new(SyntaxErrorKind::CharRange, &rest[..rest.len() - after.len()]));
        }
    }
    push_range(low, high, out);
    Ok(after)
}

fn parse_posix_class<'t>(rest: &'t str, out: &mut String) -> Result<Option<&'t str>, SyntaxError> {
    // Without a closing `:]`, the bracket is a literal.
    let Some((name, after)) = rest.strip_prefix("[:").and_then(|inner| inner.split_once(":]")) else {
        return Ok(None);
    };
    if !POSIX.contains(&name.strip_prefix('^').unwrap_or(name)) {
        return Err(SyntaxError::new(SyntaxErrorKind::CharRange, &rest[..rest.len() - after.len()]));
    }
    out.push_str("[:");
    out.push_str(name);
    out.push_str(":]");
    Ok(Some(after))
}

fn parse_character<'t>(rest: &'t str, pattern: &str) -> Result<(u32, &'t str), SyntaxError> {
    let mut chars = rest.chars();
    match chars.next() {
        None => Err(SyntaxError::new(SyntaxErrorKind::MissingBracket, pattern)),
        Some('\\') => escape::parse_character(rest),
        Some(c) => Ok((u32::from(c), chars.as_str())),
    }
}

/// Writes a range without the surrogates, which `regex` rejects and no string can contain.
fn push_range(low: u32, high: u32, out: &mut String) {
    let low = if SURROGATES.contains(&low) { SURROGATES.end() + 1 } else { low };
    let high = if SURROGATES.contains(&high) { SURROGATES.start() - 1 } else { high };
    // Writing to a string can't fail.
    let _ =
        if low > high { out.write_str(EMPTY_CLASS) } else { write!(out, r"\x{{{low:x}}}-\x{{{high:x}}}") };
}
