//! String splitting, quoting and case mapping with Go's semantics.

use std::fmt::Write as _;
use std::sync::LazyLock;

use ::regex::Regex;

/// Splits like `strings.SplitN`, into at most `limit` parts. An empty separator splits between characters.
pub(super) fn split<'a>(text: &'a str, separator: &str, limit: usize) -> Vec<&'a str> {
    if !separator.is_empty() {
        return text.splitn(limit, separator).collect();
    }
    let starts: Vec<usize> = text.char_indices().map(|(start, _)| start).take(limit).collect();
    let ends = starts.iter().copied().skip(1).chain([text.len()]);
    starts.iter().zip(ends).map(|(start, end)| &text[*start..end]).collect()
}

pub(super) fn lower(char: char) -> char {
    char.to_lowercase().next().unwrap_or(char)
}

/// Go maps one character to one character, so `ß` does not become `SS`.
pub(super) fn upper(char: char) -> char {
    let mut mapped = char.to_uppercase();
    if mapped.len() == 1 { mapped.next().unwrap_or(char) } else { char }
}

/// Quotes like `strconv.Quote`.
pub(super) fn quote(text: &str) -> String {
    let mut output = String::from('"');
    for character in text.chars() {
        let code = u32::from(character);
        // Writing to a string cannot fail.
        let _ = match character {
            '"' | '\\' => write!(output, "\\{character}"),
            '\u{7}'..='\r' => write!(output, "\\{}", char::from(b"abtnvfr"[code as usize - 7])),
            _ if character.is_ascii_control() => write!(output, "\\x{code:02x}"),
            _ if character.is_ascii() || is_printable(character) => output.write_char(character),
            _ if code <= 0xffff => write!(output, "\\u{code:04x}"),
            _ => write!(output, "\\U{code:08x}"),
        };
    }
    output.push('"');
    output
}

fn is_printable(character: char) -> bool {
    static CLASS: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"[\pL\pM\pN\pP\pS]").ok());
    CLASS.as_ref().is_some_and(|class| class.is_match(character.encode_utf8(&mut [0; 4])))
}
