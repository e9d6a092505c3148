//! Deduplicates series that write relabeling makes identical. Servers reject whole requests that have two
//! values for one series and timestamp. As in Prometheus scrapes, the first sample of a timestamp wins, and
//! staleness markers of series that are still live are dropped.

use std::sync::Arc;

use hashbrown::HashSet;
use model::flow::{Consume, Samples, Visitor};
use model::{Batch, Chunk, Layout, RowFinder, duplicates};

use super::WriteRules;

/// Forwards the series that stay distinct after relabeling, with their original labels.
pub(crate) struct Deduplicator {
    pub rules: Arc<WriteRules>,
    pub next: Arc<dyn Consume<Samples>>,
}

impl Consume<Samples> for Deduplicator {
    fn consume(&self, batch: Batch) {
        self.next.consume(self.rules.deduplicate(batch));
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.next.walk((), visitor);
    }
}

/// The rows of a layout that equal an earlier row after relabeling.
pub(super) struct Duplicates {
    /// Each such row with the first row of the same labels, in the order of the source.
    pairs: Box<[(u32, u32)]>,
    /// The same rows in ascending order.
    rows: Box<[u32]>,
    /// The original layout without them.
    unique: Arc<Layout>,
}

impl Duplicates {
    /// Returns the rows whose timestamp equals that of an earlier row with the same labels, in ascending
    /// order.
    fn rows_with_repeated_timestamps(&self, timestamps: &[i64]) -> Vec<u32> {
        let timestamp = |row: u32| timestamps[row as usize];
        let mut seen: HashSet<(u32, i64)> =
            self.pairs.iter().map(|&(_, first)| (first, timestamp(first))).collect();

        let repeated = self.pairs.iter().filter(|&&(row, first)| !seen.insert((first, timestamp(row))));
        let mut rows = Vec::from_iter(repeated.map(|&(row, _)| row));
        rows.sort_unstable();
        rows
    }

    fn heap_bytes(&self) -> usize {
        let copies = self.unique.chunks().iter().filter(|chunk| Arc::strong_count(chunk) == 1);

        size_of_val(&*self.pairs)
            + size_of_val(&*self.rows)
            + size_of_val(self.unique.chunks())
            + copies.map(|chunk| size_of::<Chunk>() + chunk.heap_bytes()).sum::<usize>()
    }
}

impl WriteRules {
    /// Removes the samples that relabeling makes redundant. Dropped series stay, so that they are counted.
    pub(super) fn deduplicate(&self, mut batch: Batch) -> Batch {
        if let Some(live_layouts) = batch.live_layouts.take() {
            return self.without_live_series(batch, &live_layouts);
        }

        let cached = self.duplicates.get(&batch.layout).unwrap_or_else(|| {
            let found = self.find_duplicates(&batch.layout);
            let bytes = found.as_ref().map_or(0, Duplicates::heap_bytes);
            self.duplicates.insert(&batch.layout, found, bytes)
        });
        let Some(duplicates) = &*cached else { return batch };

        match batch.timestamps.as_deref().map(|all| duplicates.rows_with_repeated_timestamps(all)) {
            Some(rows) if rows.len() < duplicates.rows.len() => without_rows(batch, &rows),
            _ => batch.without_rows(&duplicates.rows, duplicates.unique.clone()),
        }
    }

    /// Removes the staleness markers of series that equal a live series after relabeling.
    fn without_live_series(&self, markers: Batch, live_layouts: &[Arc<Layout>]) -> Batch {
        let ended = self.relabeled_layout(&markers.layout);
        let live = Vec::from_iter(live_layouts.iter().map(|layout| Arc::new(self.relabeled_layout(layout))));

        let finder = RowFinder::new(&ended);
        let mut rows = duplicates::shared_rows(&ended, &live);
        rows.retain(|row| is_sent(&finder, *row));
        without_rows(markers, &rows)
    }

    fn find_duplicates(&self, layout: &Arc<Layout>) -> Option<Duplicates> {
        let relabeled = self.relabeled_layout(layout);
        if relabeled.chunks().iter().zip(layout.chunks()).all(|(new, old)| Arc::ptr_eq(new, old)) {
            return None;
        }

        let finder = RowFinder::new(&relabeled);
        let mut pairs = duplicates::duplicate_rows(&relabeled);
        pairs.retain(|(row, _)| is_sent(&finder, *row));
        if pairs.is_empty() {
            return None;
        }

        let mut rows = Vec::from_iter(pairs.iter().map(|&(row, _)| row));
        rows.sort_unstable();
        Some(Duplicates { unique: layout.without_rows(&rows), pairs: pairs.into(), rows: rows.into() })
    }

    fn relabeled_layout(&self, layout: &Layout) -> Layout {
        let mut chunks = Vec::with_capacity(layout.chunks().len());
        for chunk in layout.chunks() {
            chunks.extend_from_slice(self.apply(chunk).parts());
        }

        Layout::new(chunks).with_ranks(layout.ranks().cloned())
    }
}

/// Returns whether the rules have kept the series in a row of a relabeled layout.
fn is_sent(relabeled: &RowFinder<'_>, row: u32) -> bool {
    relabeled.series(row as usize).symbols().next().is_some()
}

fn without_rows(batch: Batch, rows: &[u32]) -> Batch {
    if rows.is_empty() {
        return batch;
    }

    let layout = batch.layout.without_rows(rows);
    batch.without_rows(rows, layout)
}
