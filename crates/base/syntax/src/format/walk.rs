//! Converts statements to pieces. Expressions are handled in `expression`.

use super::pieces::{Piece, Pieces, Space};
use crate::ast::{Attribute, Block, Body, Comment, Expr, File, Stmt};
use crate::position::{Position, Span};

pub(super) struct Walker<'a> {
    pub pieces: Pieces,
    comments: &'a [Comment],
}

impl<'a> Walker<'a> {
    pub fn file(file: &'a File) -> Vec<Piece> {
        let mut walker = Self { pieces: Pieces::default(), comments: &file.comments };
        walker.statements(&file.body);
        walker.pieces.list
    }

    pub fn standalone_expression(expr: &Expr) -> Vec<Piece> {
        let mut walker = Walker { pieces: Pieces::default(), comments: &[] };
        walker.expression(expr);
        walker.pieces.list
    }

    fn statements(&mut self, body: &Body) {
        let mut previous: Option<&Stmt> = None;
        for statement in &body.statements {
            if let Some(previous) = previous {
                let blank_in_source = statement.span().start.line > last_line(previous.span()) + 1;
                if blank_in_source || matches!(statement, Stmt::Block(_)) {
                    self.pieces.space(Space::Break);
                }
            }
            let multiline = match statement {
                Stmt::Attribute(attribute) => self.attribute(attribute),
                Stmt::Block(block) => self.block(block),
            };
            // Alignment does not continue past a multi-line statement.
            self.pieces.space(if multiline { Space::Break } else { Space::Line });
            previous = Some(statement);
        }
    }

    /// Adds an attribute and returns whether it spans several lines.
    fn attribute(&mut self, attribute: &Attribute) -> bool {
        let name = &attribute.name;
        self.pieces.text(&*name.name, name.span.start, name.span.end);
        self.pieces.space(Space::Cell);
        self.pieces.adjacent_text("=");
        self.pieces.space(Space::Blank);
        self.expression(&attribute.value);
        self.is_multiline(&attribute.value)
    }

    /// Adds a block and returns whether it spans several lines.
    fn block(&mut self, block: &Block) -> bool {
        for (index, part) in block.name.iter().enumerate() {
            if index > 0 {
                self.pieces.adjacent_text(".");
            }
            self.pieces.text(&*part.name, part.span.start, part.span.end);
        }
        if let Some(label) = &block.label {
            self.pieces.space(Space::Blank);
            self.pieces.text(format!("\"{}\"", label.name), label.span.start, label.span.end);
        }
        self.pieces.space(Space::Blank);
        let open = block.body.span.start;
        self.pieces.text("{", open, next_position(open));
        self.pieces.space(Space::Indent);
        let empty = block.body.statements.is_empty();
        if empty {
            self.pieces.space(Space::Blank);
        } else {
            self.pieces.space(Space::Break);
            self.statements(&block.body);
        }
        self.pieces.space(Space::Unindent);
        self.closing_delimiter("}", block.body.span);
        !empty || self.has_line_breaking_comment(block.body.span)
    }

    /// Adds the closing delimiter, which is the last character of `span`.
    pub fn closing_delimiter(&mut self, text: &str, span: Span) {
        self.pieces.text(text, previous_position(span.end), span.end);
    }

    /// Returns whether a comment within the span forces a line break.
    pub fn has_line_breaking_comment(&self, span: Span) -> bool {
        let first = self.comments.partition_point(|comment| comment.span.start < span.start);
        self.comments
            .iter()
            .skip(first)
            .take_while(|comment| comment.span.start < span.end)
            .any(|comment| !comment.text.starts_with("/*") || comment.text.contains('\n'))
    }
}

/// Returns the line of the span's last character.
pub(super) fn last_line(span: Span) -> u32 {
    span.end.line
}

pub(super) fn next_position(position: Position) -> Position {
    Position { offset: position.offset + 1, column: position.column + 1, ..position }
}

pub(super) fn previous_position(position: Position) -> Position {
    Position {
        offset: position.offset.saturating_sub(1),
        column: position.column.saturating_sub(1),
        ..position
    }
}
