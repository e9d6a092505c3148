//! Writes logfmt (<https://brandur.org/logfmt>), with the quoting rules of `go-logfmt`.

/// Appends a key-value pair to a line. Characters that would terminate the key are removed, and the value is
/// quoted if necessary.
pub(crate) fn pair(key: &str, value: &str, out: &mut String) {
    if !out.is_empty() {
        out.push(' ');
    }
    out.extend(key.chars().filter(|letter| !needs_quotes(*letter)));
    out.push('=');
    // The quotes distinguish the text from a missing value.
    if value == "null" || value.contains(needs_quotes) {
        write_quoted(value, out);
    } else {
        out.push_str(value);
    }
}

fn needs_quotes(letter: char) -> bool {
    letter <= ' ' || matches!(letter, '=' | '"' | '\u{7f}' | char::REPLACEMENT_CHARACTER)
}

fn write_quoted(value: &str, out: &mut String) {
    out.push('"');
    for letter in value.chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            _ if letter.is_ascii_control() || letter == char::REPLACEMENT_CHARACTER => {
                out.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
            _ => out.push(letter),
        }
    }
    out.push('"');
}
