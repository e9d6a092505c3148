//! Formats tables for the terminal.

use syntax::is_display_control;
use syntax::text_table::{self, Layout};

/// Formats a table with columns that fit their content, two spaces apart.
pub fn table<const COLUMNS: usize>(headings: [&str; COLUMNS], rows: Vec<[String; COLUMNS]>) -> String {
    table_of(headings, rows.iter().cloned())
}

/// Like [`table`], but iterates over the rows twice instead of storing them.
pub(super) fn table_of<const COLUMNS: usize>(
    headings: [&str; COLUMNS],
    rows: impl Iterator<Item = [String; COLUMNS]> + Clone,
) -> String {
    let rows =
        std::iter::once(headings.map(str::to_owned)).chain(rows.map(|row| row.map(|cell| printable(&cell))));

    text_table::lines(&[Layout::LEFT; COLUMNS], rows).map(|line| line + "\n").collect()
}

/// Formats a number for a cell, or a dash if it is unknown.
pub(super) fn optional_number(number: Option<u64>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

/// Lists up to `limit` names, and counts the others.
pub(super) fn enumerate(names: &[String], limit: usize) -> String {
    match names.len().saturating_sub(limit) {
        0 => names.join(", "),
        omitted => format!("{} and {omitted} more", names[..limit].join(", ")),
    }
}

/// Escapes control characters, so that untrusted labels and errors cannot control the terminal or add lines.
pub fn printable(text: &str) -> String {
    if !text.contains(is_display_control) {
        return text.to_owned();
    }

    text.chars()
        .map(|c| if is_display_control(c) { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns() {
        let text = table(["A", "B"], vec![["東京".to_owned(), "1".to_owned()]]);
        assert_eq!(text, "A     B\n東京  1\n");
    }

    #[test]
    fn control_characters_are_escaped() {
        let text = table(["A", "B"], vec![["x\x1b[2J\ny".to_owned(), "é".to_owned()]]);
        assert_eq!(text, "A              B\nx\\u{1b}[2J\\ny  é\n");
        assert_eq!(printable("a\u{202e}b"), "a\\u{202e}b");
    }
}
