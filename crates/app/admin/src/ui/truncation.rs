//! Keeps pages small and readable, whatever the size and content of their data. Omissions are marked.

use std::fmt::Write as _;

use node_state::numbers::{count, number};

use super::page::{Control, Inline, Line, Part, Table};

/// The maximum number of table rows, which fits one row per node of the largest cluster.
const MAX_ROWS: usize = 1_000;
/// The text budget of a column in bytes. Its rows share it, so a short table shows full texts.
const COLUMN_BUDGET: usize = 80_000;
const MIN_CELL_BYTES: usize = 200;
/// The maximum size of any other text.
pub(super) const MAX_TEXT_BYTES: usize = 16_000;
/// The maximum size of an error, which may quote several lines of configuration.
const MAX_ERROR_BYTES: usize = 2_000;
/// The maximum number of pieces in a line, such as a list of components.
const MAX_INLINES: usize = 200;
const MAX_NOTES: usize = 3;
/// A selection with more or longer options becomes a text field.
const MAX_CHOICES: usize = 300;
const MAX_CHOICE_BYTES: usize = 300;

/// Truncates oversized content.
pub(super) fn truncate_parts(parts: &mut [Part]) {
    for part in parts {
        match part {
            Part::Summary { title, details } => {
                text(title, MIN_CELL_BYTES);
                details.iter_mut().for_each(|details| line(details, MAX_ERROR_BYTES));
            }
            Part::Notes(note_list) => notes(note_list),
            Part::Outcome { output, .. } => text(output, MAX_TEXT_BYTES),
            Part::Problems(problems, _) | Part::Warnings(problems, _) => {
                for problem in problems {
                    text(&mut problem.title, MAX_ERROR_BYTES);
                    text(&mut problem.error, MAX_ERROR_BYTES);
                    line(&mut problem.subject, MAX_ERROR_BYTES);
                }
            }
            Part::Section(_, parts) | Part::Columns(parts) => truncate_parts(parts),
            Part::Split(halves) => halves.iter_mut().for_each(|half| truncate_parts(half)),
            Part::Text(content) | Part::Pages(content) => line(content, MAX_TEXT_BYTES),
            Part::Table(content) => table(content),
            Part::List(_, items) => items.iter_mut().for_each(|(_, value)| line(value, MAX_TEXT_BYTES)),
            Part::Code(_, lines) => lines.iter_mut().for_each(|content| line(content, MAX_ERROR_BYTES)),
            Part::Form(form) => form.fields.iter_mut().for_each(|field| control(&mut field.control)),
            Part::Snippet(_) | Part::Stream { .. } | Part::Graph { .. } => {}
        }
    }
}

fn notes(notes: &mut Vec<String>) {
    if notes.len() > MAX_NOTES + 1 {
        let omitted = notes.drain(MAX_NOTES..).count();
        notes.push(format!("And {} more like these.", number(omitted as u64)));
    }
    notes.iter_mut().for_each(|note| text(note, MAX_ERROR_BYTES));
}

fn table(table: &mut Table) {
    let omitted = table.rows.len().saturating_sub(MAX_ROWS);
    table.rows.truncate(MAX_ROWS);
    let max_bytes = (COLUMN_BUDGET / table.rows.len().max(1)).clamp(MIN_CELL_BYTES, MAX_TEXT_BYTES);
    table.rows.iter_mut().flatten().for_each(|cell| line(cell, max_bytes));
    if omitted > 0 {
        table.rows.push(vec![vec![Inline::Muted(format!("… and {}", count(omitted, "more row")))]]);
    }
}

fn control(control: &mut Control) {
    if let Control::Select(choices) = control
        && (choices.len() > MAX_CHOICES || choices.iter().any(|(value, _)| value.len() > MAX_CHOICE_BYTES))
    {
        *control = Control::Search("");
    }
}

fn line(line: &mut Line, max_bytes: usize) {
    if line.len() > MAX_INLINES {
        line.truncate(MAX_INLINES);
        line.push(Inline::Muted(" … and more".to_owned()));
    }
    for inline in line {
        if let Inline::Text(content)
        | Inline::Muted(content)
        | Inline::Alert(content)
        | Inline::Code(content)
        | Inline::Added(content)
        | Inline::Removed(content)
        | Inline::Link { text: content, .. } = inline
        {
            text(content, max_bytes);
        }
    }
}

/// Truncates a text, and escapes bidirectional control characters (Unicode annex 9, sections 2.1 to 2.5).
/// Right-to-left letters are unchanged.
pub(super) fn text(text: &mut String, max_bytes: usize) {
    let end = text.floor_char_boundary(max_bytes);
    let omitted = text[end..].chars().count();
    if omitted > 0 {
        text.truncate(end);
        let _ = write!(text, "… ({})", count(omitted, "more character"));
    }
    let is_bidi_control = |char: char| matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if text.contains(is_bidi_control) {
        let escape =
            |char: char| if is_bidi_control(char) { char.escape_unicode().to_string() } else { char.into() };
        *text = text.chars().map(escape).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::super::page::{self, Page};
    use super::*;
    use crate::ui::page::Column;

    fn render(part: Part) -> String {
        let mut page = Page { title: String::new(), parts: vec![Part::Split([vec![part], Vec::new()])] };
        truncate_parts(&mut page.parts);
        super::super::text::render(&page)
    }

    fn rows(rows: usize, cell: &str) -> Part {
        Part::Table(Table {
            columns: vec![Column::text("Label")],
            rows: vec![vec![page::text(cell)]; rows],
            ..Table::default()
        })
    }

    #[test]
    fn truncation_reports_the_omitted_amount() {
        let long = "ש".repeat(5_000);
        assert!(render(rows(1, &long)).contains(&long));
        assert!(render(rows(100, &long)).ends_with("ש… (4,600 more characters)\n"));
        assert!(render(rows(10_000, "a")).ends_with("\na\n… and 9,000 more rows\n"));
        let notes = render(Part::Notes(vec!["silent".to_owned(); 149]));
        assert!(notes.ends_with("And 146 more like these.\n") && notes.matches("silent").count() == 3);
    }

    #[test]
    fn bidi_control_characters_are_escaped() {
        assert_eq!(render(rows(1, "قياس\u{202e}a")), "Label\nقياس\\u{202e}a\n");
    }
}
