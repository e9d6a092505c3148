//! Renders tables so that rows are described only once: a table that repeats rows of an earlier one names
//! them and links to it.

use std::fmt::Write as _;

/// The number of words from which repeated rows are linked. Fewer are quicker to read in place.
const MIN_WORDS: usize = 40;

/// A heading that tables are written under.
#[derive(Clone)]
pub struct Section {
    /// The path by which later pages link to the page.
    pub page: String,
    /// The text of the heading.
    pub heading: String,
    /// The text of a link to the section.
    pub title: String,
}

impl Section {
    fn link_from(&self, origin: &Self) -> String {
        let page = if self.page == origin.page { "" } else { &self.page };
        format!("[{}]({page}#{})", self.title, anchor(&self.heading))
    }
}

/// Returns the anchor that GitHub and mdBook give a heading.
pub(super) fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|character| character.is_alphanumeric() || "-_".contains(character));
    anchor
}

/// The kind of a table.
#[derive(PartialEq, Eq)]
pub struct Layout {
    /// What the rows are, in the plural.
    pub items: &'static str,
    /// The column headers.
    pub columns: &'static [&'static str],
}

/// An argument, a block or a flag.
pub struct Row {
    /// The content of the first column.
    pub name: String,
    /// The target that the name links to.
    pub link: Option<String>,
    /// The other columns.
    pub cells: Vec<String>,
    /// Whether the row stays in its table even if it is repeated, as that of a required argument does.
    pub is_pinned: bool,
}

impl Row {
    fn label(&self) -> String {
        match &self.link {
            Some(link) => format!("[`{}`]({link})", self.name),
            None => format!("`{}`", self.name),
        }
    }

    fn words(&self) -> usize {
        self.cells.iter().flat_map(|cell| cell.split_whitespace()).count()
    }
}

/// A table that later ones can link to.
struct WrittenTable {
    section: Section,
    layout: &'static Layout,
    rows: Vec<Row>,
    /// Whether none of its rows were replaced with a link.
    is_complete: bool,
}

impl WrittenTable {
    fn describes(&self, row: &Row) -> bool {
        !row.is_pinned && self.rows.iter().any(|own| own.name == row.name && own.cells == row.cells)
    }

    /// Returns the sentence that replaces `rows` in `section`. It names them, so that a search of the page
    /// finds each, unless they are a whole table of the same page.
    fn reference(&self, rows: &[Row], section: &Section) -> String {
        let (items, link) = (self.layout.items, self.section.link_from(section));
        if self.is_complete && self.rows.len() == rows.len() && self.section.page == section.page {
            return format!("Accepts all {items} of {link}.");
        }
        let names = Vec::from_iter(rows.iter().map(Row::label));
        format!("Accepts these {items} of {link}: {}.", names.join(", "))
    }
}

/// Renders the tables of a set of pages, in the order of the pages.
#[derive(Default)]
pub struct TableWriter {
    written: Vec<WrittenTable>,
}

impl TableWriter {
    /// Returns the table of the new rows, followed by links for the repeated ones. Each paragraph starts with
    /// an empty line.
    pub fn render(&mut self, section: &Section, layout: &'static Layout, mut rows: Vec<Row>) -> String {
        let mut references = String::new();
        while let Some(source) = self.best_source(layout, &rows) {
            let (repeated, new): (Vec<_>, _) = rows.into_iter().partition(|row| source.describes(row));
            let _ = writeln!(references, "\n{}", source.reference(&repeated, section));
            rows = new;
        }
        if rows.is_empty() {
            return references;
        }

        let columns = layout.columns;
        let mut table = format!("\n| {} |\n|{}\n", columns.join(" | "), "---|".repeat(columns.len()));
        for row in &rows {
            let _ = writeln!(table, "| {} | {} |", row.label(), row.cells.join(" | "));
        }
        let is_complete = references.is_empty();
        self.written.push(WrittenTable { section: section.clone(), layout, rows, is_complete });
        table + &references
    }

    /// Returns the first of the tables that have the most text of `rows`, if a link to it is worthwhile.
    fn best_source(&self, layout: &Layout, rows: &[Row]) -> Option<&WrittenTable> {
        let candidates = self.written.iter().filter(|table| table.layout == layout).map(|table| {
            let words: usize = rows.iter().filter(|row| table.describes(row)).map(Row::words).sum();
            (words, table)
        });
        let (words, table) = candidates.rev().max_by_key(|(words, _)| *words)?;
        (words >= MIN_WORDS).then_some(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYOUT: Layout = Layout { items: "flags", columns: &["Flag", "Description"] };

    fn row(name: &str, words: usize) -> Row {
        Row { name: name.to_owned(), link: None, cells: vec!["word ".repeat(words)], is_pinned: false }
    }

    /// Renders `rows` on `page`, after a table on `a.md` with the rows `x` and `y`.
    fn render_second(page: &str, rows: Vec<Row>) -> String {
        let section =
            |page: &str| Section { page: page.to_owned(), heading: "A > b.c".into(), title: "A".into() };
        let mut tables = TableWriter::default();
        tables.render(&section("a.md"), &LAYOUT, vec![row("x", MIN_WORDS), row("y", 1)]);
        tables.render(&section(page), &LAYOUT, rows)
    }

    #[test]
    fn repeated_rows_are_named_and_linked() {
        let text = render_second("b.md", vec![row("x", MIN_WORDS), row("z", 1), row("y", 1)]);

        assert_eq!(
            text,
            "\n| Flag | Description |\n|---|---|\n| `z` | word  |\n\n\
             Accepts these flags of [A](a.md#a--bc): `x`, `y`.\n"
        );
    }

    #[test]
    fn whole_table_of_the_same_page_is_only_linked() {
        let text = render_second("a.md", vec![row("x", MIN_WORDS), row("y", 1)]);

        assert_eq!(text, "\nAccepts all flags of [A](#a--bc).\n");
    }

    #[test]
    fn short_different_and_pinned_rows_stay() {
        for row in [row("y", 1), row("x", MIN_WORDS + 1), Row { is_pinned: true, ..row("x", MIN_WORDS) }] {
            assert!(!render_second("b.md", vec![row]).contains("Accepts"));
        }
    }
}
