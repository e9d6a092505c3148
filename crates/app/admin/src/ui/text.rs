//! Renders a page as plain text, for `curl` and for pasting.

use std::fmt::Write as _;

use node_state::numbers::count;
use syntax::is_display_control;
use syntax::text_table::{self, Layout};

use super::html::timestamp;
use super::page::{ALL_PROBLEMS, Column, Inline, Line, Page, Part, ProblemView, Table};

/// A longer cell does not widen its column.
const MAX_COLUMN_WIDTH: usize = 120;

/// The whole page.
pub fn render(page: &Page) -> String {
    let mut out = String::new();
    page.parts.iter().for_each(|part| write_part(part, &mut out));
    out
}

fn line(line: &Line) -> String {
    sanitize(&plain_text(line))
}

fn plain_text(line: &Line) -> String {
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
            Inline::Added(text) => out.push_str(&format!("+ {text} ")),
            Inline::Removed(text) => out.push_str(&format!("- {text} ")),
            Inline::StateIcon(_) | Inline::LoadBars(_) | Inline::Bar(_) => {}
            Inline::Time(time) => out.push_str(&timestamp(*time)),
            Inline::Sparkline(values) => out.extend(sparkline(values)),
        }
    }
    out
}

/// Draws a sparkline of at most 20 bars.
fn sparkline(values: &[u64]) -> impl Iterator<Item = char> {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let buckets = values.chunks(values.len().div_ceil(20).max(1));
    let averages: Vec<u64> = buckets.map(|bucket| bucket.iter().sum::<u64>() / bucket.len() as u64).collect();
    let max = averages.iter().copied().max().unwrap_or_default().max(1);
    averages.into_iter().map(move |sum| BARS[(sum * 7 / max) as usize])
}

/// Replaces control characters, so that untrusted text cannot add lines or control the terminal.
pub fn sanitize(text: &str) -> String {
    text.chars().map(|char| if is_display_control(char) { ' ' } else { char }).collect()
}

fn write_part(part: &Part, out: &mut String) {
    // Writing to a string can't fail.
    match part {
        Part::Summary { title, details } => {
            let _ = writeln!(out, "{}", sanitize(title));
            for details in details {
                let _ = writeln!(out, "{}", line(details));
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
        Part::Problems(problems, omitted) | Part::Warnings(problems, omitted) => {
            problems.iter().for_each(|problem| write_problem(problem, out));
            if *omitted > 0 {
                let _ = writeln!(out, "\nAnd {}: {ALL_PROBLEMS}", count(*omitted, "more problem"));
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
            lines.iter().for_each(|line| write_code(&plain_text(line), out));
        }
        Part::Snippet(snippet) => {
            if !snippet.caption.is_empty() {
                let _ = writeln!(out, "{}\n", sanitize(&snippet.caption));
            }
            snippet.text.lines().for_each(|line| write_code(line, out));
        }
        Part::Outcome { .. } | Part::Form(_) | Part::Stream { .. } | Part::Graph { .. } => {}
    }
}

/// Writes a line of code. Unlike other text, it keeps its tabs.
fn write_code(line: &str, out: &mut String) {
    let _ = writeln!(out, "{}", line.replace(|char: char| is_display_control(char) && char != '\t', " "));
}

fn write_problem(problem: &ProblemView, out: &mut String) {
    let ProblemView { state, title, subject, error, since, impact, advice, .. } = problem;
    let title = sanitize(title);
    let since = since.map(|time| format!(" since {}", timestamp(time))).unwrap_or_default();
    let _ = writeln!(out, "\n{}: {title}{since}\n  {}\n  {}", state.name(), line(subject), sanitize(error));
    for paragraph in std::iter::once(impact).chain(advice).filter(|paragraph| !paragraph.is_empty()) {
        let _ = writeln!(out, "  {}", sanitize(paragraph));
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
    columns.retain(|(_, column)| !column.is_chart());
    let headings: Vec<String> = columns.iter().map(|(_, column)| column.heading.to_owned()).collect();
    let cells = |row: &Vec<Line>| columns.iter().filter_map(|(index, _)| row.get(*index)).map(line).collect();
    let rows: Vec<Vec<String>> = std::iter::once(headings).chain(table.rows.iter().map(cells)).collect();

    let layout = |column: &Column| if column.is_numeric { Layout::RIGHT } else { Layout::LEFT };
    let layouts =
        Vec::from_iter(columns.iter().map(|(_, column)| layout(column).with_max_width(MAX_COLUMN_WIDTH)));
    for text in text_table::lines(&layouts, rows.iter()) {
        let _ = writeln!(out, "{text}");
    }
}
