//! Detects known series that appear with a different text but the same labels.

use std::cell::OnceCell;

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use model::{Layout, RowFinder, duplicates};

use super::appender::Appender;
use super::body_order;
use super::columns::{Columns, UNSEEN};
use super::index::SeriesIndex;
use super::timestamps::SampleStamp;

/// The new series that turned out to be known.
struct Reconciled {
    /// A flag for each new series.
    is_known: Vec<bool>,
    /// Maps the column row of a respelled series to its layout row.
    moved_rows: HashMap<u32, u32>,
    /// The layout rows whose own sample is dropped, because a new text for them came first.
    displaced_rows: HashSet<u32>,
}

impl Appender<'_> {
    /// Matches new texts with known labels. If the old text is absent, the new text replaces it. If both are
    /// present, the first one counts. Returns, for each new series, whether it was already known or
    /// exceeds a series limit. Neither kind is added to the layout.
    pub(super) fn reconcile(&mut self) -> Vec<bool> {
        let mut reconciled = Reconciled {
            is_known: vec![false; self.columns.new_series.len()],
            moved_rows: HashMap::new(),
            displaced_rows: HashSet::new(),
        };
        let new_layout = self.columns.new_series.to_layout();

        for (number, first) in duplicates::duplicate_rows(&new_layout) {
            self.record_duplicate(number, self.rows as u32 + first);
            reconciled.is_known[number as usize] = true;
        }

        // Only collisions need the order of the body. Without ranks, it lists all known series first.
        let ranks = OnceCell::new();
        for (number, row) in self.find_known_labels(&new_layout) {
            let new_row = self.rows as u32 + number;
            reconciled.is_known[number as usize] = true;

            if self.columns.is_seen(row as usize) {
                let Columns { body_rows, values, .. } = &*self.columns;
                let ranks = ranks.get_or_init(|| body_order::ranks(body_rows, values.len()));
                let is_first =
                    ranks.as_ref().is_some_and(|ranks| ranks[new_row as usize] < ranks[row as usize]);

                self.record_duplicate(number, row);
                if !is_first {
                    continue;
                }
                reconciled.displaced_rows.insert(row);
            } else {
                self.seen += 1;
            }

            self.replace_text(number, row);
            reconciled.moved_rows.insert(new_row, row);
        }

        self.apply_series_limits(&mut reconciled.is_known);
        if reconciled.is_known.contains(&true) {
            self.move_details(&reconciled);
        }
        reconciled.is_known
    }

    /// Returns pairs of a new series and the row with the same labels, and applies its metadata to that row.
    fn find_known_labels(&mut self, new_layout: &Layout) -> Vec<(u32, u32)> {
        let matches = duplicates::equal_rows(new_layout, &self.target.layout);
        let finder = RowFinder::new(&self.target.layout);

        for &(number, row) in &matches {
            if let Some(metadata) = self.columns.new_series.series(number).metadata()
                && finder.series(row as usize).metadata() != Some(metadata)
            {
                self.columns.families.changed.push((row, metadata.clone()));
            }
        }
        matches
    }

    /// Handles a new series that duplicates `row` under another text.
    fn record_duplicate(&mut self, number: u32, row: u32) {
        self.counts.duplicates += 1;
        self.record_repeated(row);
        // Rows beyond the layout are renumbered at the commit, so their aliases are learned again in the next
        // scrape.
        if (row as usize) < self.rows {
            let text = self.columns.new_series.texts[number as usize];
            self.target.aliases.get_or_insert_default().insert(text, row);
        }
    }

    /// Handles a new text for the series of `row`, whose old text is absent or comes later.
    fn replace_text(&mut self, number: u32, row: u32) {
        let new_row = self.rows + number as usize;
        let at = row as usize;
        let columns = &mut *self.columns;
        columns.values[at] = std::mem::replace(&mut columns.values[new_row], UNSEEN);
        if !columns.stamps.is_empty() {
            columns.stamps.resize(columns.values.len(), SampleStamp::NONE);
            columns.stamps[at] = columns.stamps[new_row];
        }
        let rows = Arc::make_mut(&mut self.target.rows);
        rows.texts[at] = columns.new_series.texts[number as usize];
        rows.lens[at] = columns.new_series.lens[number as usize];
        self.target.index = SeriesIndex::default();
        self.target.comment_runs.clear();
    }

    /// Moves the details of respelled series to their rows, and drops those of other excluded series.
    fn move_details(&mut self, reconciled: &Reconciled) {
        let rows = self.rows;
        self.columns.renumber(|row| {
            // New series are numbered after the rows of the layout.
            let is_known = (row as usize).checked_sub(rows).is_some_and(|number| reconciled.is_known[number]);
            if is_known {
                reconciled.moved_rows.get(&row).copied()
            } else {
                (!reconciled.displaced_rows.contains(&row)).then_some(row)
            }
        });
    }
}
