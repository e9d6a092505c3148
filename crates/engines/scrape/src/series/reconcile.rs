//! Detects known series that appear with a different text but the same labels.

use hashbrown::hash_table::Entry;
use hashbrown::{HashMap, HashTable};
use model::Chunk;

use super::appender::Appender;
use super::columns::UNSEEN;
use super::index::SeriesIndex;
use super::new_series::NewSeries;
use super::timestamps::SampleStamp;

/// An index of new series by labels. It keeps the first of several with the same labels.
struct LabelIndex<'a> {
    new_series: &'a NewSeries,
    numbers: HashTable<u32>,
    filter: u64,
}

impl<'a> LabelIndex<'a> {
    fn new(new_series: &'a NewSeries) -> Self {
        Self { new_series, numbers: HashTable::with_capacity(new_series.len()), filter: 0 }
    }

    /// Adds a series. If one with the same labels exists, returns its number instead.
    fn add(&mut self, number: u32) -> Option<u32> {
        let Self { new_series, numbers, filter } = self;
        let (id, labels) = (new_series.ids[number as usize], new_series.series(number));
        *filter |= 1 << (id % 64);
        let same = |other: &u32| {
            new_series.ids[*other as usize] == id && new_series.series(*other).iter().eq(labels.iter())
        };
        match numbers.entry(spread_hash(id), same, |other| spread_hash(new_series.ids[*other as usize])) {
            Entry::Occupied(first) => Some(*first.get()),
            Entry::Vacant(vacant) => {
                vacant.insert(number);
                None
            }
        }
    }

    /// Finds the new series with the same labels as a chunk's row. `id` is the hash of those labels.
    fn find(&self, id: u32, chunk: &Chunk, row: usize) -> Option<u32> {
        let Self { new_series, numbers, filter } = self;
        // A 64-bit filter avoids the lookup for most rows when there are few new series.
        if filter & (1 << (id % 64)) == 0 {
            return None;
        }
        let labels = chunk.series(row);
        let same = |number: &u32| {
            new_series.ids[*number as usize] == id && new_series.series(*number).iter().eq(labels.iter())
        };
        numbers.find(spread_hash(id), same).copied()
    }
}

/// Spreads a 32-bit ID over 64 bits, because the hash table uses the highest bits.
fn spread_hash(id: u32) -> u64 {
    u64::from(id).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Pairs of a new series and the row that has the same labels.
struct LabelMatches {
    /// The matches with an earlier new series.
    duplicates: Vec<(u32, u32)>,
    /// The matches with a row of the layout.
    rows: Vec<(u32, u32)>,
}

/// The new series that turned out to be known.
struct Reconciled {
    /// A flag for each new series.
    is_known: Vec<bool>,
    /// Maps the column row of a respelled series to its layout row.
    moved_rows: HashMap<u32, u32>,
}

impl Appender<'_> {
    /// Matches new texts with known labels. If the old text is absent, the new text replaces it. If both are
    /// present, the first one counts. Returns, for each new series, whether it was already known or
    /// exceeds a series limit. Neither kind is added to the layout.
    pub(super) fn reconcile(&mut self) -> Vec<bool> {
        let mut reconciled =
            Reconciled { is_known: vec![false; self.columns.new_series.len()], moved_rows: HashMap::new() };
        let label_matches = self.find_label_matches();
        for (number, row) in label_matches.duplicates {
            self.record_duplicate(number, row);
            reconciled.is_known[number as usize] = true;
        }
        for (number, row) in label_matches.rows {
            if self.columns.is_seen(row as usize) {
                self.record_duplicate(number, row);
            } else {
                self.replace_text(number, row);
                reconciled.moved_rows.insert(self.rows as u32 + number, row);
            }
            reconciled.is_known[number as usize] = true;
        }
        self.apply_series_limits(&mut reconciled.is_known);
        self.move_details(&reconciled);
        reconciled.is_known
    }

    /// Finds the new series whose labels are known. Their metadata is applied to the matching rows.
    fn find_label_matches(&mut self) -> LabelMatches {
        self.target.rows.ensure_ids(&self.target.layout);
        let (new_series, rows) = (&self.columns.new_series, self.rows as u32);
        let mut by_labels = LabelIndex::new(new_series);
        let duplicates = (0..new_series.len() as u32)
            .filter_map(|number| Some((number, rows + by_labels.add(number)?)))
            .collect();
        let mut label_matches = LabelMatches { duplicates, rows: Vec::new() };
        let mut row = 0;
        let ids = self.target.rows.ids.as_deref().unwrap_or_default();
        for chunk in self.target.layout.chunks() {
            for at in 0..chunk.len() {
                if let Some(number) = by_labels.find(ids[row], chunk, at) {
                    label_matches.rows.push((number, row as u32));
                    let metadata = new_series
                        .series(number)
                        .metadata()
                        .filter(|metadata| chunk.metadata(at) != Some(*metadata));
                    self.columns
                        .families
                        .changed
                        .extend(metadata.map(|metadata| (row as u32, metadata.clone())));
                }
                row += 1;
            }
        }
        label_matches
    }

    /// Handles a new series that duplicates `row` under another text.
    fn record_duplicate(&mut self, number: u32, row: u32) {
        self.counts.duplicates += 1;
        self.record_dropped(row, "exposed more than once by the target");
        // Rows beyond the layout are renumbered at the commit, so their aliases are learned again in the next
        // scrape.
        if (row as usize) < self.rows {
            let text = self.columns.new_series.texts[number as usize];
            self.target.aliases.get_or_insert_default().insert(text, row);
        }
    }

    /// Handles a new text for the series of `row`, whose old text is absent.
    fn replace_text(&mut self, number: u32, row: u32) {
        let new_row = self.rows + number as usize;
        let at = row as usize;
        let columns = &mut *self.columns;
        columns.values[at] = std::mem::replace(&mut columns.values[new_row], UNSEEN);
        if !columns.stamps.is_empty() {
            columns.stamps.resize(columns.values.len(), SampleStamp::NONE);
            columns.stamps[at] = columns.stamps[new_row];
        }
        self.seen += 1;
        self.target.rows.texts[at] = columns.new_series.texts[number as usize];
        self.target.rows.lens[at] = columns.new_series.lens[number as usize];
        self.target.index = SeriesIndex::default();
        self.target.comment_runs.clear();
    }

    /// Moves the details of respelled series to their rows, and drops those of other excluded series.
    fn move_details(&mut self, reconciled: &Reconciled) {
        let rows = self.rows;
        let is_known =
            |row: u32| (row as usize).checked_sub(rows).is_some_and(|number| reconciled.is_known[number]);
        let new_row =
            |row: u32| if is_known(row) { reconciled.moved_rows.get(&row).copied() } else { Some(row) };
        let columns = &mut *self.columns;
        columns.details.renumber(new_row);
        // Updates a row number in place. Returns false if the row is dropped.
        let renumber = |row: &mut u32| {
            let Some(new) = new_row(*row) else { return false };
            *row = new;
            true
        };
        columns.omitted.retain_mut(renumber);
        columns.extra_samples.retain_mut(|extra| renumber(&mut extra.row));
    }
}
