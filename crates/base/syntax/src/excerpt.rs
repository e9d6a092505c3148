//! Renders diagnostics with source excerpts, in Alloy's layout.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::{self, Write};

use anstyle::{AnsiColor, Style};

use crate::diagnostics::{Diagnostic, Diagnostics, Severity, Sources};
use crate::lexer::BYTE_ORDER_MARK;
use crate::mask::{mask_secret_attributes, masked};

/// How many lines to show before and after the offending ones.
const CONTEXT_LINES: usize = 1;

/// The replacement for a tab.
const TAB: &str = "    ";

/// The length at which lines and their markers are truncated. Minified sources have lines of several
/// megabytes.
const MAX_LINE_BYTES: usize = 400;

/// See [`Diagnostics::render`].
pub(crate) fn render(diagnostics: &Diagnostics, sources: &Sources, color: bool) -> String {
    // Mask and split each file once, regardless of its number of diagnostics.
    let named_sources = diagnostics.iter().filter_map(|diagnostic| {
        let source = sources.get(&diagnostic.file)?;
        Some((&*diagnostic.file, source))
    });
    let texts: HashMap<&str, &str> = named_sources.collect();
    let texts: HashMap<&str, Cow<'_, str>> =
        texts.into_iter().map(|(name, source)| (name, mask_secret_attributes(source))).collect();
    let lines: HashMap<&str, Vec<&str>> =
        texts.iter().map(|(name, text)| (*name, split_lines(text))).collect();
    let mut text = String::new();
    for (index, diagnostic) in diagnostics.iter().enumerate() {
        if index > 0 {
            text.push('\n');
        }
        let excerpt = lines.get(&*diagnostic.file).and_then(|lines| Excerpt::new(diagnostic, lines));
        // Writing to a string cannot fail.
        let _ = write_diagnostic(&mut text, diagnostic, excerpt.as_ref(), color);
    }
    text
}

/// Splits the source into lines as the parser does.
fn split_lines(source: &str) -> Vec<&str> {
    let source = source.strip_prefix(BYTE_ORDER_MARK).unwrap_or(source);
    source.split(if source.contains('\n') { '\n' } else { '\r' }).collect()
}

fn write_diagnostic(
    out: &mut String,
    diagnostic: &Diagnostic,
    excerpt: Option<&Excerpt<'_>>,
    color: bool,
) -> fmt::Result {
    let (severity, hue) = match diagnostic.severity {
        Severity::Error => ("Error", AnsiColor::Red),
        Severity::Warning => ("Warning", AnsiColor::Yellow),
        Severity::Note => ("Note", AnsiColor::Cyan),
    };
    if color {
        let (label, bold) = (hue.on_default().bold(), Style::new().bold());
        writeln!(out, "{label}{severity}: {label:#}{bold}{diagnostic}{bold:#}")?;
    } else {
        writeln!(out, "{severity}: {diagnostic}")?;
    }
    if let Some(excerpt) = excerpt {
        excerpt.write(out)?;
    }
    match (&diagnostic.help, excerpt) {
        (Some(help), Some(excerpt)) => {
            writeln!(out, "{:width$} = help: {help}", "", width = excerpt.number_width)
        }
        (Some(help), None) => writeln!(out, "  help: {help}"),
        (None, _) => Ok(()),
    }
}

/// The lines around a span, and the span's position in them. Lines and columns are 1-based, and the end is
/// inclusive.
struct Excerpt<'a> {
    lines: Vec<(usize, &'a str)>,
    start: (usize, usize),
    end: (usize, usize),
    number_width: usize,
}

impl<'a> Excerpt<'a> {
    /// Returns `None` if the diagnostic has no location, or if its line does not exist, which means that the
    /// source differs from the parsed one.
    fn new(diagnostic: &Diagnostic, lines: &[&'a str]) -> Option<Self> {
        let position = |position: crate::Position| (position.line as usize, position.column as usize);
        let start = position(diagnostic.span.start);
        // The span's end is exclusive. An empty span marks the character at its start.
        let (end_line, end_column) = position(diagnostic.span.end);
        let end =
            if (end_line, end_column) <= start { start } else { (end_line, end_column.saturating_sub(1)) };
        if start.0 == 0 || end.0 > lines.len() {
            return None;
        }
        let first = start.0.saturating_sub(CONTEXT_LINES).max(1);
        let last = (end.0 + CONTEXT_LINES).min(lines.len());
        let lines =
            lines.get(first - 1..last)?.iter().zip(first..).map(|(line, number)| (number, *line)).collect();
        Some(Self { lines, start, end, number_width: last.to_string().len() })
    }

    const fn is_multiline(&self) -> bool {
        self.end.0 > self.start.0
    }

    fn write(&self, out: &mut String) -> fmt::Result {
        out.push('\n');
        for (number, line) in &self.lines {
            let gutter = match self.is_multiline() {
                false => "",
                true if *number > self.start.0 && *number <= self.end.0 => "| ",
                true => "  ",
            };
            let rendered = render_line(line);
            let padding = if rendered.is_empty() { gutter.trim_end() } else { gutter };
            let text = format!("{number:width$} | {padding}{rendered}", width = self.number_width);
            writeln!(out, "{}", text.trim_end())?;
            if *number == self.start.0 || (self.is_multiline() && *number == self.end.0) {
                self.write_markers(out, *number, line)?;
            }
        }
        Ok(())
    }

    /// Writes the row of markers below a line.
    fn write_markers(&self, out: &mut String, number: usize, line: &str) -> fmt::Result {
        let (prefix, blank) = match self.is_multiline() {
            false => ("", ' '),
            true if number == self.start.0 => (" _", '_'),
            true => ("|_", '_'),
        };
        let first_column = if number == self.start.0 { self.start.1 } else { 1 };
        let last_column = if number == self.end.0 { self.end.1 } else { usize::MAX };
        let mut markers = String::new();
        for (index, character) in
            truncate_line(line).char_indices().take_while(|(index, _)| *index < last_column)
        {
            match character {
                '\r' => {}
                '\t' | '\u{b}' => markers.extend(std::iter::repeat_n(blank, TAB.len())),
                _ if index + 1 >= first_column => markers.push('^'),
                _ => markers.push(blank),
            }
        }
        // A span at the line terminator is marked after the last character.
        if !markers.contains('^') && !self.is_multiline() {
            markers.push('^');
        }
        writeln!(out, "{:width$} | {prefix}{markers}", "", width = self.number_width)
    }
}

/// Returns a line as it is printed: masked, truncated and with tabs expanded.
fn render_line(line: &str) -> String {
    let text = masked(truncate_line(line)).replace('\r', "").replace(['\t', '\u{b}'], TAB);
    if truncate_line(line).len() < line.len() { format!("{text} …") } else { text }
}

fn truncate_line(line: &str) -> &str {
    let mut end = line.len().min(MAX_LINE_BYTES);
    while !line.is_char_boundary(end) {
        end -= 1;
    }
    line.get(..end).unwrap_or_default()
}
