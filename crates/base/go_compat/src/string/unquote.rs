//! Finds and decodes string literals.

use super::LETTER_ESCAPES;

const QUOTES: [char; 3] = ['"', '\'', '`'];

/// The reason why a literal is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnquoteError {
    /// A quote is missing, or text follows the closing quote.
    #[error("expected one quoted string")]
    NotQuoted,
    /// The escape that starts with this character is invalid.
    #[error("invalid escape `\\{0}`: write a backslash as `\\\\`")]
    InvalidEscape(char),
}

/// The value of an escape.
enum Escape {
    Byte(u8),
    Character(char),
    /// A number that is too large for its notation, or a surrogate.
    OutOfRange(u32),
}

/// Splits a leading literal in double quotes, single quotes or backquotes from the text. The literal includes
/// its quotes, and its escapes are not validated.
#[must_use]
pub fn split_literal(text: &str) -> Option<(&str, &str)> {
    let content = text.strip_prefix(QUOTES)?;
    let quote = text.as_bytes()[0];

    let mut is_escaped = false;
    let length = content.bytes().position(|byte| {
        let is_closing_quote = byte == quote && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped && quote != b'`';
        is_closing_quote
    })?;
    Some(text.split_at(length + 2))
}

/// Decodes a literal like `strconv.Unquote`, and replaces invalid UTF-8.
///
/// It accepts more than Go: line breaks, any number of characters in single quotes, and the escapes of both
/// quotes. The content of backquotes is returned unchanged.
///
/// # Errors
/// Fails if the text is not one literal or has an invalid escape.
pub fn unquote(literal: &str) -> Result<String, UnquoteError> {
    if let Some(raw) = literal.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
        return Ok(raw.to_owned());
    }

    let Some((_, "")) = split_literal(literal) else { return Err(UnquoteError::NotQuoted) };
    decode(&literal[1..literal.len() - 1], &['"', '\''])
}

/// Decodes the text between the double quotes of a literal, and replaces invalid UTF-8.
///
/// # Errors
/// Fails if an escape is invalid.
pub fn unescape(content: &str) -> Result<String, UnquoteError> {
    decode(content, &['"'])
}

/// Like [`unescape`], but removes the backslash of an invalid escape. The result is bytes, because escapes
/// can produce invalid UTF-8.
#[must_use]
pub fn unescape_lenient(mut content: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(content.len());
    while let Some((plain, escaped)) = content.split_once('\\') {
        bytes.extend_from_slice(plain.as_bytes());
        content = escaped;

        if let Some((escape, rest)) = split_escape(escaped, &['"']) {
            escape.append_to(&mut bytes);
            content = rest;
        }
    }
    bytes.extend_from_slice(content.as_bytes());
    bytes
}

/// Decodes the content of a literal in which `quotes` may be escaped.
fn decode(mut content: &str, quotes: &[char]) -> Result<String, UnquoteError> {
    let mut bytes = Vec::with_capacity(content.len());
    while let Some((plain, escaped)) = content.split_once('\\') {
        let (escape, rest) = split_escape(escaped, quotes)
            .filter(|(escape, _)| !matches!(escape, Escape::OutOfRange(_)))
            .ok_or_else(|| UnquoteError::InvalidEscape(escaped.chars().next().unwrap_or_default()))?;

        bytes.extend_from_slice(plain.as_bytes());
        escape.append_to(&mut bytes);
        content = rest;
    }
    bytes.extend_from_slice(content.as_bytes());
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Reads the escape that follows a backslash, and returns it with the remaining text.
fn split_escape<'t>(text: &'t str, quotes: &[char]) -> Option<(Escape, &'t str)> {
    let letter = text.chars().next()?;
    let after_letter = &text[letter.len_utf8()..];

    let (code, rest) = match letter {
        '0'..='7' => split_number(text, 3, 8)?,
        'x' => split_number(after_letter, 2, 16)?,
        'u' => split_number(after_letter, 4, 16)?,
        'U' => split_number(after_letter, 8, 16)?,
        _ if letter == '\\' || quotes.contains(&letter) => (u32::from(letter), after_letter),
        _ => {
            let (control, _) = LETTER_ESCAPES.iter().find(|(_, name)| *name == letter)?;
            (u32::from(*control), after_letter)
        }
    };

    let escape = match letter {
        'u' | 'U' => char::from_u32(code).map(Escape::Character),
        _ => u8::try_from(code).ok().map(Escape::Byte),
    };
    Some((escape.unwrap_or(Escape::OutOfRange(code)), rest))
}

fn split_number(text: &str, length: usize, radix: u32) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at_checked(length)?;
    let number = digits.chars().try_fold(0, |sum, digit| Some(sum * radix + digit.to_digit(radix)?))?;
    Some((number, rest))
}

impl Escape {
    fn append_to(self, bytes: &mut Vec<u8>) {
        let character = match self {
            Self::Byte(byte) => return bytes.push(byte),
            Self::Character(character) => character,
            Self::OutOfRange(code) => char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER),
        };
        bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    }
}
