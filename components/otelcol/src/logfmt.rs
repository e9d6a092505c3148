//! Writes logfmt (<https://brandur.org/logfmt>), with the quoting rules of `go-logfmt`.

use otlp::json_text;

/// Appends a key-value pair to a line. Characters that would terminate the key are removed, and the value is
/// quoted if necessary.
pub(crate) fn pair(key: &str, value: &str, out: &mut String) {
    if !out.is_empty() {
        out.push(' ');
    }
    out.extend(key.chars().filter(|letter| *letter > ' ' && !matches!(letter, '=' | '"')));
    out.push('=');
    if value.chars().any(|letter| letter <= ' ' || matches!(letter, '=' | '"' | '\u{7f}')) {
        json_text(value, out);
    } else {
        out.push_str(value);
    }
}
