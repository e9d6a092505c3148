//! Writes strings and floats like Go's JSON encoders.

use std::fmt::Write as _;

use crate::float;

/// A JSON encoder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoder {
    /// `encoding/json`, which escapes `<`, `>` and `&` so that its output is safe in HTML.
    Standard,
    /// `encoding/json` after `SetEscapeHTML(false)`.
    WithoutHtmlEscapes,
    /// `json-iterator`, which pads exponents to two digits and has no `\b` and `\f` escapes.
    Iterator,
}

impl Encoder {
    /// Formats a float, with an exponent below 1e-6 and from 1e21. Go rejects NaN and the infinities; this
    /// returns `NaN`, `inf` and `-inf`, which are not valid JSON.
    #[must_use]
    pub fn float(self, number: f64) -> String {
        let magnitude = number.abs();
        if magnitude == 0.0 || (1e-6..1e21).contains(&magnitude) || !magnitude.is_finite() {
            return number.to_string();
        }

        let text = float::general(number);
        if self == Self::Iterator { text } else { text.replace("e-0", "e-") }
    }

    /// Appends a quoted string.
    pub fn write_string(self, text: &str, out: &mut String) {
        out.reserve(text.len() + 2);
        out.push('"');

        let mut rest = text;
        while let Some(position) = rest.bytes().position(|byte| MAY_NEED_ESCAPE[usize::from(byte)]) {
            let (unescaped, tail) = rest.split_at(position);
            out.push_str(unescaped);

            let mut characters = tail.chars();
            if let Some(character) = characters.next() {
                self.write_character(character, out);
            }
            rest = characters.as_str();
        }

        out.push_str(rest);
        out.push('"');
    }

    fn write_character(self, character: char, out: &mut String) {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' if self != Self::Iterator => out.push_str("\\b"),
            '\u{c}' if self != Self::Iterator => out.push_str("\\f"),
            '<' | '>' | '&' if self == Self::WithoutHtmlEscapes => out.push(character),
            '\0'..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                // Writing to a string cannot fail.
                let _ = write!(out, "\\u{:04x}", u32::from(character));
            }
            _ => out.push(character),
        }
    }
}

/// Whether a byte may start a character that an encoder escapes. U+2028 and U+2029 start with 0xE2, which
/// never occurs inside a character.
static MAY_NEED_ESCAPE: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte < u8::MAX {
        table[byte as usize] = matches!(byte, 0..=0x1f | b'"' | b'\\' | b'<' | b'>' | b'&' | 0xe2);
        byte += 1;
    }
    table
};

/// Escapes `<`, `>` and `&` in encoded JSON.
#[must_use]
pub fn escape_html(json: &str) -> String {
    json.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
}

/// Escapes the Unicode line and paragraph separators in encoded JSON.
#[must_use]
pub fn escape_separators(json: &str) -> String {
    json.replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}
