//! Writes names, labels and numbers in the text exposition formats.

use std::fmt::Write as _;

use model::relabel::{NameScheme, is_valid_label_name};

/// Writes a name with labels, or labels alone. Names that need quoting go inside the braces.
pub(crate) fn write_series<'a>(
    text: &mut String,
    name: &str,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) {
    let mut separator = '{';
    if is_legacy_name(name) || name.is_empty() {
        text.push_str(name);
    } else {
        let _ = write!(text, "{{\"{}\"", escape(name));
        separator = ',';
    }
    for (name, value) in labels {
        let quote = if is_valid_label_name(name, NameScheme::Legacy) { "" } else { "\"" };
        let _ = write!(text, "{separator}{quote}{}{quote}=\"{}\"", escape(name), escape(value));
        separator = ',';
    }
    if separator == ',' {
        text.push('}');
    }
}

/// Whether a name needs no quotes.
pub(crate) fn is_legacy_name(name: &str) -> bool {
    is_valid_label_name(&name.replace(':', "_"), NameScheme::Legacy)
}

/// Escapes a label value or a quoted name.
pub(crate) fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Formats milliseconds as seconds.
pub(crate) fn format_seconds(milliseconds: i64) -> String {
    let sign = if milliseconds < 0 { "-" } else { "" };
    let absolute = milliseconds.unsigned_abs();
    format!("{sign}{}.{:03}", absolute / 1000, absolute % 1000)
}
