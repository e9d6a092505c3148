//! Converts the defects of hand-formatted JSON to valid JSON.
//!
//! A parser cannot find the end of an item with a syntax error, so one such item would cost its whole
//! request.

/// The numbers that Python's `json` module writes, although JSON has no syntax for them.
const NON_FINITE_NUMBERS: [&[u8]; 3] = [b"NaN", b"Infinity", b"-Infinity"];
/// The size of U+FFFD, which replaces at least one byte.
const REPLACEMENT_BYTES: usize = 3;

/// Returns the repaired document, which can be six times as large.
pub(crate) fn repair_json(json: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(json.len());
    write_escaped(json, |bytes| escaped.extend_from_slice(bytes));

    model::repair_json(&escaped)
}

/// Returns an upper bound for the number of bytes that [`repair_json`] adds.
pub(crate) fn max_growth(json: &[u8]) -> usize {
    let mut escaped_len = 0;
    write_escaped(json, |bytes| escaped_len += bytes.len());

    let replacements = json.utf8_chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
    escaped_len - json.len() + replacements * REPLACEMENT_BYTES
}

/// Passes the document to `write` in pieces, with valid escapes and with quoted non-finite numbers.
fn write_escaped(mut json: &[u8], mut write: impl FnMut(&[u8])) {
    while let Some((&byte, rest)) = json.split_first() {
        if byte == b'"' {
            write(b"\"");
            json = write_string(rest, &mut write);
        } else if let Some(number) = NON_FINITE_NUMBERS.into_iter().find(|number| json.starts_with(number)) {
            write(b"\"");
            write(number);
            write(b"\"");
            json = &json[number.len()..];
        } else {
            write(&[byte]);
            json = rest;
        }
    }
}

/// Writes the content and the closing quote of a string, and returns what follows them.
fn write_string<'a>(mut json: &'a [u8], write: &mut impl FnMut(&[u8])) -> &'a [u8] {
    while let Some((&byte, rest)) = json.split_first() {
        json = rest;

        match byte {
            b'"' => {
                write(b"\"");
                break;
            }
            b'\\' if starts_with_escape(rest) => {
                write(&[byte, rest[0]]);
                json = &rest[1..];
            }
            // The sender meant the backslash itself, as in a Windows path.
            b'\\' => write(br"\\"),
            0..=0x1f => {
                write(br"\u00");
                write(&[hex_digit(byte >> 4), hex_digit(byte & 0xf)]);
            }
            _ => write(&[byte]),
        }
    }
    json
}

/// Returns whether the text after a backslash completes an escape.
fn starts_with_escape(text: &[u8]) -> bool {
    match text {
        [b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => true,
        [b'u', rest @ ..] => rest.get(..4).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)),
        _ => false,
    }
}

fn hex_digit(value: u8) -> u8 {
    b"0123456789abcdef"[usize::from(value)]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the strings of a repaired list.
    fn strings(json: &[u8]) -> Vec<String> {
        let repaired = repair_json(json);
        assert!(repaired.len() <= json.len() + max_growth(json));

        serde_json::from_slice(&repaired).unwrap()
    }

    #[test]
    fn control_characters_are_kept() {
        assert_eq!(strings(b"[\n\t\"a\tb\r\n\",\n\"\x1b[0m\0\"]"), ["a\tb\r\n", "\x1b[0m\0"]);
    }

    #[test]
    fn backslash_without_an_escape_is_kept() {
        assert_eq!(strings(br#"["C:\users\x", "\u12", "\\\d\""]"#), [r"C:\users\x", r"\u12", r#"\\d""#]);
    }

    #[test]
    fn broken_characters_are_replaced() {
        assert_eq!(strings(b"[\"caf\xc3\", \"\\ud83d\t\"]"), ["caf\u{fffd}", "\u{fffd}\t"]);
    }

    #[test]
    fn non_finite_numbers_become_strings() {
        assert_eq!(strings(br#"[NaN, -Infinity, Infinity, "NaN"]"#), ["NaN", "-Infinity", "Infinity", "NaN"]);
    }

    #[test]
    fn valid_document_is_unchanged() {
        let json = "{\n\t\"é\\\\\": [-1e3, null, \"\\\"\\/\\b\\f\\n\\r\\t\\ud83d\\ude00\"]\n}".as_bytes();

        assert_eq!(repair_json(json), json);
        assert_eq!(max_growth(json), 0);
    }

    #[test]
    fn string_with_any_two_bytes_becomes_valid() {
        for code in 0..=u16::MAX {
            let content = code.to_be_bytes();
            if !content.contains(&b'"') {
                let json = [b"[\"".as_slice(), &content, b".\", \"next\"]"].concat();
                assert_eq!(strings(&json)[1], "next", "{content:?}");
            }
        }
    }
}
