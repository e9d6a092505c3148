//! Aligns text in columns for the terminal.

use std::iter::repeat_n;

use unicode_width::UnicodeWidthStr as _;

/// The number of spaces between two columns.
const GAP: usize = 2;

/// The layout of a column.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    is_right_aligned: bool,
    max_width: usize,
}

impl Layout {
    /// A column whose cells are aligned to the left.
    pub const LEFT: Self = Self { is_right_aligned: false, max_width: usize::MAX };
    /// A column whose cells are aligned to the right.
    pub const RIGHT: Self = Self { is_right_aligned: true, max_width: usize::MAX };

    /// Lets a cell that is wider than `max_width` overflow, instead of widening its column.
    #[must_use]
    pub const fn with_max_width(self, max_width: usize) -> Self {
        Self { max_width, ..self }
    }
}

/// Returns a line for each row, without trailing spaces. Iterates over the rows twice instead of storing them.
pub fn lines<Row: AsRef<[String]>>(
    layouts: &[Layout],
    rows: impl Iterator<Item = Row> + Clone,
) -> impl Iterator<Item = String> {
    let mut widths = vec![0; layouts.len()];
    for row in rows.clone() {
        for ((cell, layout), width) in row.as_ref().iter().zip(layouts).zip(&mut widths) {
            let cell_width = cell.width();
            if cell_width <= layout.max_width {
                *width = cell_width.max(*width);
            }
        }
    }

    rows.map(move |row| line(row.as_ref(), layouts, &widths))
}

fn line(cells: &[String], layouts: &[Layout], widths: &[usize]) -> String {
    let mut line = String::new();
    let mut pending_spaces = 0;

    for ((cell, layout), width) in cells.iter().zip(layouts).zip(widths) {
        let padding = width.saturating_sub(cell.width());
        let (before, after) = if layout.is_right_aligned { (padding, 0) } else { (0, padding) };

        line.extend(repeat_n(' ', pending_spaces + before));
        line.push_str(cell);
        pending_spaces = after + GAP;
    }

    line.truncate(line.trim_end().len());
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(layouts: [Layout; 3], rows: &[[&str; 3]]) -> Vec<String> {
        lines(&layouts, rows.iter().map(|row| row.map(str::to_owned))).collect()
    }

    #[test]
    fn wide_and_combining_characters_are_aligned() {
        let rows = [["NAME", "N", "NOTE"], ["東京都", "😀", "a"], ["e\u{301}", "100", ""]];

        assert_eq!(
            table([Layout::LEFT, Layout::RIGHT, Layout::LEFT], &rows),
            ["NAME      N  NOTE", "東京都   😀  a", "e\u{301}       100"]
        );
    }

    #[test]
    fn cell_above_the_limit_does_not_widen_its_column() {
        let rows = [["a", "b", "c"], ["long", "b", "c"], ["aa", "b", "c"]];

        assert_eq!(table([Layout::LEFT.with_max_width(3); 3], &rows), ["a   b  c", "long  b  c", "aa  b  c"]);
    }
}
