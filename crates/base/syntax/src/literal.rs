//! Formats values as source text.

use std::fmt::{self, Formatter, Write};

use crate::value::Value;

/// Writes a value in source syntax, on one line.
pub(crate) fn write_value(f: &mut Formatter<'_>, value: &Value) -> fmt::Result {
    match value {
        Value::Null => f.write_str("null"),
        Value::Number(number) => write!(f, "{number}"),
        Value::String(text) => f.write_str(&quoted_minimally(text)),
        Value::Bytes(bytes) => f.write_str(&quoted_minimally(&String::from_utf8_lossy(bytes))),
        Value::Bool(flag) => write!(f, "{flag}"),
        Value::Array(items) => {
            f.write_char('[')?;
            for (index, item) in items.stream(0).enumerate() {
                f.write_str(if index == 0 { "" } else { ", " })?;
                write_value(f, &item)?;
            }
            f.write_char(']')
        }
        Value::Object(object) => {
            f.write_char('{')?;
            for (index, (key, field)) in object.iter().enumerate() {
                f.write_str(if index == 0 { "" } else { ", " })?;
                write!(f, "{} = ", key_text(key))?;
                write_value(f, field)?;
            }
            f.write_char('}')
        }
        Value::Function(function) => write!(f, "function({:?})", function.name()),
        Value::Capsule(capsule) => f.write_str(&capsule.display()),
        Value::Secret(secret) => write!(f, "{secret}"),
        Value::OptionalSecret(optional) => match optional.as_plain() {
            Some(text) => f.write_str(&quoted_minimally(text)),
            None => write!(f, "{optional}"),
        },
    }
}

/// Formats an object key: unquoted if it is an identifier, and as a raw string if it would need escapes,
/// which quoted keys do not support.
pub(crate) fn key_text(key: &str) -> String {
    let needs_escapes =
        key.contains(|character: char| matches!(character, '"' | '\\') || character.is_control());
    if crate::lexer::is_identifier(key) {
        key.to_owned()
    } else if needs_escapes && !key.contains('`') {
        format!("`{key}`")
    } else {
        quoted_minimally(key)
    }
}

/// Writes a string literal of the configuration language that is safe to display.
#[must_use]
pub fn quoted(text: &str) -> String {
    string_literal(text, is_display_control)
}

/// Writes a string of a value. Unlike `strconv.Quote`, it escapes only control characters and the byte order
/// mark. The IDs of `foreach` instances depend on this text.
#[must_use]
pub fn quoted_minimally(text: &str) -> String {
    string_literal(text, char::is_control)
}

fn string_literal(text: &str, needs_escape: fn(char) -> bool) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for character in text.chars() {
        match character {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            other if needs_escape(other) || other == '\u{feff}' => {
                quoted.push_str(&format!("\\u{:04x}", u32::from(other)))
            }
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

/// Whether a character can control a terminal, or reorder the text that follows it.
#[must_use]
pub fn is_display_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_displayed_text_escapes_the_marks_of_direction() {
        assert_eq!(quoted("a\u{200e}"), r#""a\u200e""#);
        assert_eq!(Value::String("a\u{200e}".into()).to_string(), "\"a\u{200e}\"");
        assert_eq!(key_text("a\u{200e}"), "\"a\u{200e}\"");
    }
}
