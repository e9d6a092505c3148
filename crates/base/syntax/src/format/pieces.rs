//! The intermediate representations of the formatter.

use crate::position::Position;

/// Whitespace before a piece of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Space {
    Blank,
    /// The end of a cell whose column is aligned.
    Cell,
    /// A line feed that continues the columns.
    Line,
    /// A line feed that ends all columns.
    Break,
    Indent,
    Unindent,
}

/// A piece of text with its preceding whitespace.
#[derive(Debug)]
pub(super) struct Piece {
    pub space: Vec<Space>,
    pub text: String,
    /// The source position, which determines the comments that precede the piece.
    pub start: Position,
    pub end: Position,
}

/// A line of output, split into cells.
#[derive(Debug, Default)]
pub(super) struct Row {
    /// The cells. All except the last are terminated, which means that their column is aligned.
    pub cells: Vec<Cell>,
    /// Whether the columns below this row are independent of those above it.
    pub ends_columns: bool,
}

/// A segment of a line.
#[derive(Clone, Debug, Default)]
pub(super) struct Cell {
    pub text: String,
    /// Whether an empty terminated cell still gives its column a width, as indentation does.
    pub counts_if_empty: bool,
}

/// Collects pieces.
#[derive(Debug, Default)]
pub(super) struct Pieces {
    pub list: Vec<Piece>,
    space: Vec<Space>,
}

impl Pieces {
    pub fn space(&mut self, space: Space) {
        self.space.push(space);
    }

    /// Adds text with a source position.
    pub fn text(&mut self, text: impl Into<String>, start: Position, end: Position) {
        self.list.push(Piece { space: std::mem::take(&mut self.space), text: text.into(), start, end });
    }

    /// Adds text that directly follows the previous piece.
    pub fn adjacent_text(&mut self, text: &str) {
        let end = self.list.last().map_or_else(Position::default, |piece| piece.end);
        self.text(text, end, end);
    }
}
