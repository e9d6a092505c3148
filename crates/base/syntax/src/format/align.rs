//! Elastic tab stops. A column is a run of adjacent rows that all have a terminated cell at the same index,
//! and is as wide as its widest cell.

use super::pieces::Row;

/// The number of spaces between cells.
const PADDING: usize = 1;

/// The width of a tab, for indentation cells that are wider than one tab.
const TAB_WIDTH: usize = 8;

/// Renders the rows with aligned columns.
pub(super) fn align(rows: Vec<Row>) -> String {
    let mut text = String::new();
    let mut section = Vec::new();
    for row in rows {
        // A row without columns ends the columns above it.
        let ends_section = row.ends_columns || row.cells.len() == 1;
        section.push(row);
        if ends_section {
            write_section(&section, &mut text);
            section.clear();
        }
    }
    write_section(&section, &mut text);
    text
}

fn write_section(rows: &[Row], text: &mut String) {
    for (row, widths) in rows.iter().zip(&cell_widths(rows)) {
        write_row(row, widths, text);
    }
}

/// Computes the widths of each row's terminated cells. It uses a work list instead of recursion, because a
/// row may have thousands of cells.
fn cell_widths(rows: &[Row]) -> Vec<Vec<usize>> {
    let mut widths: Vec<Vec<usize>> = rows.iter().map(|row| Vec::with_capacity(row.cells.len())).collect();
    let mut work_list = vec![(0..rows.len(), 0)];
    while let Some((range, column)) = work_list.pop() {
        let mut start = range.start;
        while start < range.end {
            let has_column = |row: &&Row| row.cells.len() > column + 1;
            let run = start..start + rows[start..range.end].iter().take_while(has_column).count();
            start = run.end.max(start + 1);
            if !run.is_empty() {
                let width = column_width(&rows[run.clone()], column);
                widths[run.clone()].iter_mut().for_each(|row| row.push(width));
                work_list.push((run, column + 1));
            }
        }
    }
    widths
}

/// A column of empty cells has no width, unless a cell has `counts_if_empty` set.
fn column_width(rows: &[Row], column: usize) -> usize {
    let cells = || rows.iter().filter_map(|row| row.cells.get(column));
    if cells().all(|cell| cell.text.is_empty() && !cell.counts_if_empty) {
        return 0;
    }
    cells().map(|cell| last_line_width(&cell.text)).max().unwrap_or(0) + PADDING
}

fn write_row(row: &Row, widths: &[usize], text: &mut String) {
    let start = text.len();
    let mut indenting = true;
    for (index, cell) in row.cells.iter().enumerate() {
        let width = widths.get(index).copied();
        if cell.text.is_empty() && indenting {
            let tabs = width.unwrap_or(0).div_ceil(TAB_WIDTH);
            text.extend(std::iter::repeat_n('\t', tabs));
            continue;
        }
        indenting = false;
        text.push_str(&cell.text);
        let padding = width.map_or(0, |width| width.saturating_sub(last_line_width(&cell.text)));
        text.extend(std::iter::repeat_n(' ', padding));
    }
    let end = text[start..].trim_end_matches([' ', '\t']).len();
    text.truncate(start + end);
    text.push('\n');
}

/// Returns the width of the last line in characters, as Go's tabwriter counts it.
fn last_line_width(text: &str) -> usize {
    text.rsplit('\n').next().unwrap_or_default().chars().count()
}
