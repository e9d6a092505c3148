//! Lexes numbers, and decodes number and string literals.

use super::Lexer;
use crate::position::Position;
use crate::token::TokenKind;
use crate::value::Number;

impl Lexer<'_> {
    pub(super) fn number(&mut self, start: Position) -> TokenKind {
        let digit = |character: char| character.is_ascii_digit();
        let mut kind = TokenKind::Number;
        self.bump_while(digit);
        if self.eat('.') {
            kind = TokenKind::Float;
            self.bump_while(digit);
        }
        if self.next_char().is_some_and(|next| matches!(next, 'e' | 'E')) {
            kind = TokenKind::Float;
            self.bump();
            if !self.eat('+') {
                self.eat('-');
            }
            let digits = self.offset;
            self.bump_while(digit);
            if self.offset == digits {
                let help = "write a number such as `1e6`, or put text in double quotes";
                self.error(self.span_from(start), "the exponent has no digits", help, None);
            }
        }
        kind
    }
}

/// Rewrites a single-quoted literal in syntax that Alloy accepts: double quotes if it has no special
/// characters, otherwise a raw string if possible. Like raw strings, single-quoted strings have no escapes.
pub(crate) fn portable_string(literal: &str) -> String {
    let inner = literal.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')).unwrap_or(literal);
    if !inner.contains(['"', '\\']) {
        format!("\"{inner}\"")
    } else if !inner.contains('`') {
        format!("`{inner}`")
    } else {
        crate::literal::quoted(inner)
    }
}

/// Decodes a number literal. A leading zero means octal if the digits allow it, and a number that fits no
/// integer type becomes a float. Returns `None` if it is too large for a float.
pub(crate) fn number_value(text: &str) -> Option<Number> {
    let octal = text.strip_prefix('0').filter(|rest| !rest.is_empty());
    let (digits, radix) = octal.map_or((text, 10), |rest| (rest, 8));
    if let Ok(value) = i64::from_str_radix(digits, radix) {
        return Some(Number::Int(value));
    }
    if let Ok(value) = u64::from_str_radix(digits, radix) {
        return Some(Number::Uint(value));
    }
    text.parse().ok().filter(|value: &f64| value.is_finite()).map(Number::Float)
}

/// Decodes a string literal, which includes its quotes. The result is bytes, because escapes can produce
/// invalid UTF-8. Unknown escapes are not decoded.
#[must_use]
pub fn string_value(literal: &str) -> Vec<u8> {
    let mut characters = literal.chars();
    let quote = characters.next();
    characters.next_back();
    let inner = characters.as_str();
    if quote == Some('"') {
        go_compat::string::unescape_lenient(inner)
    } else {
        // Carriage returns are removed from raw strings.
        inner.bytes().filter(|byte| *byte != b'\r').collect()
    }
}
