//! Parses escapes for single characters and named classes. The parser decides where they are allowed.

use super::{SyntaxError, SyntaxErrorKind};

/// A class that matches nothing. It replaces a surrogate code point, which no string can contain.
pub(super) const EMPTY_CLASS: &str = r"[^\x{0}-\x{10FFFF}]";

/// Parses a single-character escape at the start of `text`, which begins with `\`. Returns its code point and
/// the remaining input.
pub(super) fn parse_character(text: &str) -> Result<(u32, &str), SyntaxError> {
    let mut chars = text.chars();
    chars.next();
    let Some(kind) = chars.next() else {
        return Err(SyntaxError::new(SyntaxErrorKind::TrailingBackslash, ""));
    };
    let rest = chars.as_str();
    let simple = match kind {
        'a' => 0x07,
        'f' => 0x0c,
        'n' => 0x0a,
        'r' => 0x0d,
        't' => 0x09,
        'v' => 0x0b,
        'x' => return parse_hex(text, rest),
        // A single non-zero digit would be a backreference, which RE2 does not support.
        '0' => return Ok(parse_octal(&text[1..])),
        '1'..='7' if rest.starts_with(|c: char| c.is_digit(8)) => return Ok(parse_octal(&text[1..])),
        c if c.is_ascii() && !c.is_ascii_alphanumeric() => u32::from(c),
        _ => return Err(invalid_escape(text, rest)),
    };
    Ok((simple, rest))
}

/// Parses up to three octal digits at the start of `text`.
fn parse_octal(text: &str) -> (u32, &str) {
    let digits = text.bytes().take(3).take_while(|b| (b'0'..=b'7').contains(b)).count();
    let value = text[..digits].bytes().fold(0, |value, digit| value * 8 + u32::from(digit - b'0'));
    (value, &text[digits..])
}

/// Parses `\x41` or `\x{1F600}`. `rest` is the input after the `x`.
fn parse_hex<'t>(text: &'t str, rest: &'t str) -> Result<(u32, &'t str), SyntaxError> {
    if let Some(inner) = rest.strip_prefix('{') {
        let Some((digits, after)) = inner.split_once('}') else { return Err(invalid_escape(text, "")) };
        let value = if digits.bytes().all(|b| b.is_ascii_hexdigit()) {
            u32::from_str_radix(digits, 16).ok()
        } else {
            None
        };
        return match value {
            Some(value) if value <= 0x10_ffff => Ok((value, after)),
            _ => Err(invalid_escape(text, after)),
        };
    }
    let end = rest.char_indices().nth(2).map_or(rest.len(), |(index, _)| index);
    let (digits, after) = rest.split_at(end);
    if digits.len() == 2 && digits.bytes().all(|b| b.is_ascii_hexdigit()) {
        return u32::from_str_radix(digits, 16)
            .map(|value| (value, after))
            .map_err(|_| invalid_escape(text, after));
    }
    Err(invalid_escape(text, after))
}

fn invalid_escape(text: &str, rest: &str) -> SyntaxError {
    SyntaxError::new(SyntaxErrorKind::Escape, &text[..text.len() - rest.len()])
}

/// Parses one of `\d \D \s \S \w \W`, which are ASCII-only in RE2. Returns the bracketed class and the
/// remaining input.
pub(super) fn perl_class(text: &str) -> Option<(&'static str, &str)> {
    let class = match text.as_bytes().get(..2)? {
        br"\d" => "[0-9]",
        br"\D" => "[^0-9]",
        // Unlike POSIX [:space:], this excludes \v.
        br"\s" => r"[\t\n\f\r ]",
        br"\S" => r"[^\t\n\f\r ]",
        br"\w" => "[0-9A-Za-z_]",
        br"\W" => "[^0-9A-Za-z_]",
        _ => return None,
    };
    Some((class, &text[2..]))
}

/// Parses a class such as `\pL`, `\p{Greek}` or `\P{^Lu}` and returns it with the remaining input, or `None`
/// if `text` does not start with one.
pub(super) fn unicode_class(text: &str) -> Result<Option<(String, &str)>, SyntaxError> {
    let Some(inner) = text.strip_prefix(r"\p").or_else(|| text.strip_prefix(r"\P")) else { return Ok(None) };
    let (name, rest) = if let Some(braced) = inner.strip_prefix('{') {
        braced.split_once('}').ok_or_else(|| SyntaxError::new(SyntaxErrorKind::CharRange, text))?
    } else {
        inner.split_at(inner.chars().next().map_or(0, char::len_utf8))
    };
    let (name, negated) = match name.strip_prefix('^') {
        Some(name) => (name, !text.starts_with(r"\P")),
        None => (name, text.starts_with(r"\P")),
    };
    match unicode_table(name, negated) {
        Some(class) => Ok(Some((class, rest))),
        None => Err(SyntaxError::new(SyntaxErrorKind::CharRange, &text[..text.len() - rest.len()])),
    }
}

/// Translates a general category or a script. Other properties, which `regex` supports and Go does not, are
/// rejected.
fn unicode_table(name: &str, negated: bool) -> Option<String> {
    if !name.bytes().all(|b| b.is_ascii_alphabetic() || matches!(b, b'_' | b'-' | b' ')) || name.is_empty() {
        return None;
    }
    if name.eq_ignore_ascii_case("cs") {
        let class = if negated { r"[\x{0}-\x{10FFFF}]" } else { EMPTY_CLASS };
        return Some(class.to_owned());
    }
    let letter = if negated { 'P' } else { 'p' };
    ["gc", "sc"]
        .into_iter()
        .map(|table| format!(r"\{letter}{{{table}={name}}}"))
        .find(|class| regex_syntax::parse(class).is_ok())
}
