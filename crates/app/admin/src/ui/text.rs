//! Renders a page as plain text, for `curl` and for pasting.

use std::fmt::Write as _;

use super::html::timestamp;
use super::page::{ALL_PROBLEMS, Column, Inline, Line, Page, Part, ProblemView, Table, count};

/// A longer cell does not widen its column.
const MAX_COLUMN_WIDTH: usize = 120;

/// The whole page.
pub fn render(page: &Page) -> String {
    let mut out = String::new();
    page.parts.iter().for_each(|part| write_part(part, &mut out));
    out
}

fn line(line: &Line) -> String {
    sanitize(&joined(line))
}

fn joined(line: &Line) -> String {
    let mut out = String::new();
    for inline in line {
        match inline {
            Inline::Text(text)
            | Inline::Muted(text)
            | Inline::Alert(text)
            | Inline::Code(text)
            | Inline::Link { text, .. } => {
                out.push_str(text);
            }
            Inline::StateIcon(_) | Inline::LoadBars(_) => {}
            Inline::Time(index) => out.push_str(&timestamp(*index)),
            Inline::Sparkline(values) => out.extend(sparkline(values)),
        }
    }
    out
}

/// Draws a sparkline of at most 20 bars.
fn sparkline(values: &[u64]) -> impl Iterator<Item = char> {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let buckets = values.chunks(values.len().div_ceil(20).max(1));
    let sums: Vec<u64> = buckets.map(|bucket| bucket.iter().sum::<u64>() / bucket.len() as u64).collect();
    let max = sums.iter().copied().max().unwrap_or_default().max(1);
    sums.into_iter().map(move |sum| BARS[(sum * 7 / max) as usize])
}

/// Replaces control characters, so that untrusted text cannot add lines or control the terminal.
pub fn sanitize(text: &str) -> String {
    text.chars().map(|char| if char.is_control() { ' ' } else { char }).collect()
}

fn write_part(part: &Part, out: &mut String) {
    // Writing to a string can't fail.
    match part {
        Part::Summary { title, details: more } => {
            let _ = writeln!(out, "{}", sanitize(title));
            for more in more {
                let _ = writeln!(out, "{}", line(more));
            }
        }
        Part::Notes(notes) => {
            for note in notes {
                let _ = writeln!(out, "\n{}", sanitize(note));
            }
        }
        Part::Text(text) | Part::Pages(text) => {
            let _ = writeln!(out, "\n{}", line(text));
        }
        Part::Problems(problems, rest) => {
            problems.iter().for_each(|problem| write_problem(problem, out));
            if *rest > 0 {
                let _ = writeln!(out, "\nAnd {}: {ALL_PROBLEMS}", count(*rest, "more problem"));
            }
        }
        Part::Split(halves) => halves.iter().flatten().for_each(|part| write_part(part, out)),
        Part::Section(title, parts) => {
            let _ = writeln!(out, "\n{title}");
            parts.iter().for_each(|part| write_part(part, out));
        }
        Part::Columns(parts) => parts.iter().for_each(|part| write_part(part, out)),
        Part::Table(table) => write_table(table, out),
        Part::List(_, items) => {
            for (name, text) in items {
                let _ = writeln!(out, "  {}: {}", sanitize(name), line(text));
            }
        }
        Part::Code(_, lines) => {
            for text in lines {
                let text = joined(text).replace(|char: char| char.is_control() && char != '\t', " ");
                let _ = writeln!(out, "{text}");
            }
        }
        Part::Form(_) | Part::Stream { .. } | Part::Graph { .. } => {}
    }
}

fn write_problem(problem: &ProblemView, out: &mut String) {
    let ProblemView { state, title: what, subject: on, error: why, since, impact: meanwhile, advice, .. } =
        problem;
    let what = sanitize(what);
    let since = since.map(|index| format!(" since {}", timestamp(index))).unwrap_or_default();
    let _ = writeln!(out, "\n{}: {what}{since}\n  {}\n  {}", state.name(), line(on), sanitize(why));
    for more in [meanwhile, advice].into_iter().filter(|more| !more.is_empty()) {
        let _ = writeln!(out, "  {}", sanitize(more));
    }
}

/// Writes a table with aligned columns. Numbers are right-aligned.
fn write_table(table: &Table, out: &mut String) {
    if table.rows.is_empty() {
        if !table.empty.is_empty() {
            let _ = writeln!(out, "{}", line(&table.empty));
        }
        return;
    }
    let mut columns = table.visible_columns();
    columns.retain(|column| !column.heading.is_empty() || !column.is_extra); // charts
    let headings: Vec<String> = columns.iter().map(|column| column.heading.to_owned()).collect();
    let cells =
        |row: &Vec<Line>| columns.iter().filter_map(|column| row.get(column.index)).map(line).collect();
    let rows: Vec<Vec<String>> = std::iter::once(headings).chain(table.rows.iter().map(cells)).collect();
    let width = |index: usize| {
        let widths = rows.iter().filter_map(|row| row.get(index)).map(|cell| cell.chars().count());
        widths.filter(|width| *width <= MAX_COLUMN_WIDTH).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    for row in &rows {
        let mut text = String::new();
        for ((cell, width), Column { is_number, .. }) in row.iter().zip(&widths).zip(&columns) {
            let _ = match is_number {
                true => write!(text, "{cell:>width$}  "),
                false => write!(text, "{cell:<width$}  "),
            };
        }
        let _ = writeln!(out, "{}", text.trim_end());
    }
}
