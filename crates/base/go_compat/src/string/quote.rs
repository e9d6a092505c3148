//! Writes string and character literals.

use std::fmt::Write as _;
use std::sync::LazyLock;

use regex::Regex;

use super::LETTER_ESCAPES;

/// The printable characters that a literal contains without an escape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charset {
    /// All of them, as with `%q`.
    Unicode,
    /// Only ASCII, as with `%+q`.
    Ascii,
}

/// Quotes like `strconv.Quote`.
#[must_use]
pub fn quote(text: &str) -> String {
    quote_with(text, Charset::Unicode)
}

/// Quotes like `strconv.Quote` or `strconv.QuoteToASCII`.
#[must_use]
pub fn quote_with(text: &str, charset: Charset) -> String {
    literal(text, '"', charset)
}

/// Quotes like `strconv.QuoteRune` or `strconv.QuoteRuneToASCII`.
#[must_use]
pub fn quote_character(character: char, charset: Charset) -> String {
    literal(character.encode_utf8(&mut [0; 4]), '\'', charset)
}

fn literal(text: &str, delimiter: char, charset: Charset) -> String {
    let mut out = String::from(delimiter);
    for character in text.chars() {
        match character {
            _ if character == delimiter || character == '\\' => out.extend(['\\', character]),
            ' '..='~' => out.push(character),
            '\u{80}'.. if charset == Charset::Unicode && is_printable(character) => out.push(character),
            _ => push_escape(character, &mut out),
        }
    }
    out.push(delimiter);
    out
}

fn push_escape(character: char, out: &mut String) {
    let code = u32::from(character);

    // Writing to a string cannot fail.
    let _ = match LETTER_ESCAPES.iter().find(|(control, _)| *control == character) {
        Some((_, letter)) => write!(out, "\\{letter}"),
        None if code <= 0x7f => write!(out, "\\x{code:02x}"),
        None if code <= 0xffff => write!(out, "\\u{code:04x}"),
        None => write!(out, "\\U{code:08x}"),
    };
}

/// Go's `unicode.IsPrint` for a non-ASCII character.
fn is_printable(character: char) -> bool {
    static PRINTABLE: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"[\pL\pM\pN\pP\pS]").ok());

    PRINTABLE.as_ref().is_some_and(|class| class.is_match(character.encode_utf8(&mut [0; 4])))
}
