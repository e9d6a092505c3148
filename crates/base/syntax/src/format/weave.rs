//! Inserts comments between the pieces, and splits the text into rows and cells.

use super::pieces::{Cell, Piece, Row, Space};
use crate::ast::Comment;

/// Allows at most one blank line.
const MAX_LINE_FEEDS: u32 = 2;

/// Converts pieces to rows, with every comment at its source position.
pub(super) fn weave(pieces: Vec<Piece>, comments: &[Comment]) -> Vec<Row> {
    let mut builder = RowBuilder::default();
    let mut comments = comments.iter().peekable();
    for piece in pieces {
        let mut gap =
            Gap { space: piece.space, next_line: Some(piece.start.line), has_own_line_comment: false };
        let mut last = None;
        while let Some(comment) = comments.next_if(|comment| comment.span.start.offset < piece.start.offset) {
            builder.before_comment(&mut gap, comment);
            builder.comment(comment);
            last = Some(comment);
        }
        match last {
            Some(comment) => builder.after_comment(&gap, comment, piece.start.line),
            None => gap.space.into_iter().for_each(|space| builder.space(space)),
        }
        builder.text(&piece.text, piece.end.line);
    }
    let mut gap = Gap { space: Vec::new(), next_line: None, has_own_line_comment: false };
    for comment in comments {
        builder.before_comment(&mut gap, comment);
        builder.comment(comment);
    }
    builder.finish()
}

/// The whitespace between two pieces, into which comments are inserted.
struct Gap {
    space: Vec<Space>,
    /// The source line of the second piece, or `None` at the end of the file.
    next_line: Option<u32>,
    /// Whether a comment on its own line has been inserted.
    has_own_line_comment: bool,
}

impl Gap {
    /// For the first comment on its own line, takes the indentation that precedes the first space or line
    /// break, because it also applies to the comment. The comment's own line break replaces that whitespace.
    fn take_comment_indentation(&mut self) -> Vec<Space> {
        let first = self.space.iter().position(|space| !is_indentation(*space));
        match first {
            Some(first) if !self.has_own_line_comment => {
                self.has_own_line_comment = true;
                let mut indentation: Vec<Space> = self.space.drain(..=first).collect();
                indentation.pop();
                indentation
            }
            _ => Vec::new(),
        }
    }
}

/// Whether a cell without text takes part in the alignment of its column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EmptyCell {
    Counts,
    Ignored,
}

/// Whether the next row is aligned with the columns of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Columns {
    Continue,
    End,
}

#[derive(Default)]
struct RowBuilder {
    rows: Vec<Row>,
    row: Row,
    cell: Cell,
    /// Whether the row is empty, without even its indentation.
    at_row_start: bool,
    started: bool,
    indent: usize,
    /// The source line on which the last text ended.
    line: u32,
}

impl RowBuilder {
    /// Writes the whitespace before a comment.
    fn before_comment(&mut self, gap: &mut Gap, comment: &Comment) {
        if !self.started {
            return;
        }
        let line = comment.span.start.line;
        if line == self.line {
            // Trailing comments are aligned, comments within a line are not.
            if gap.next_line == Some(line) {
                self.space(Space::Blank)
            } else {
                self.end_cell(EmptyCell::Counts)
            }
            return;
        }
        gap.take_comment_indentation().into_iter().for_each(|space| self.space(space));
        self.line_feeds(line.saturating_sub(self.line), Columns::End);
    }

    fn comment(&mut self, comment: &Comment) {
        let text = match comment.text.strip_prefix('#') {
            Some(text) => format!("//{text}"),
            None => comment.text.to_string(),
        };
        self.text(&text, comment.span.end.line);
    }

    /// Writes the whitespace between a comment and the next piece.
    fn after_comment(&mut self, gap: &Gap, comment: &Comment, next_line: u32) {
        if comment.text.starts_with("/*") && next_line == comment.span.end.line {
            self.space(Space::Blank);
        }
        gap.space.iter().filter(|space| is_indentation(**space)).for_each(|space| self.space(*space));

        let columns = if gap.space.contains(&Space::Break) { Columns::End } else { Columns::Continue };
        self.line_feeds(next_line.saturating_sub(self.line), columns);
    }

    fn line_feeds(&mut self, count: u32, columns: Columns) {
        for _ in 0..count.min(MAX_LINE_FEEDS) {
            self.end_row(columns);
        }
    }

    fn space(&mut self, space: Space) {
        match space {
            Space::Blank => {
                self.write_indent();
                self.cell.text.push(' ');
            }
            Space::Cell => self.end_cell(EmptyCell::Ignored),
            Space::Line => self.end_row(Columns::Continue),
            Space::Break => self.end_row(Columns::End),
            Space::Indent => self.indent += 1,
            Space::Unindent => self.indent = self.indent.saturating_sub(1),
        }
    }

    /// Writes the indentation if nothing is on the row yet.
    fn write_indent(&mut self) {
        if std::mem::take(&mut self.at_row_start) || !self.started {
            self.started = true;
            for _ in 0..self.indent {
                self.row.cells.push(Cell { text: String::new(), counts_if_empty: true });
            }
        }
    }

    fn text(&mut self, text: &str, end_line: u32) {
        self.write_indent();
        self.cell.text.push_str(text);
        self.line = end_line;
    }

    fn end_cell(&mut self, if_empty: EmptyCell) {
        self.write_indent();
        let cell = std::mem::take(&mut self.cell);
        self.row.cells.push(Cell { counts_if_empty: if_empty == EmptyCell::Counts, ..cell });
    }

    fn end_row(&mut self, columns: Columns) {
        let cell = std::mem::take(&mut self.cell);
        self.row.cells.push(cell);
        self.row.ends_columns = columns == Columns::End;
        self.rows.push(std::mem::take(&mut self.row));
        self.at_row_start = true;
    }

    fn finish(mut self) -> Vec<Row> {
        self.end_row(Columns::End);
        self.rows
    }
}

const fn is_indentation(space: Space) -> bool {
    matches!(space, Space::Indent | Space::Unindent)
}
