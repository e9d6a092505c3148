//! Finds series that have become equal through a label edit. None of this runs for batches whose layout is
//! cached.

use std::collections::HashMap;
use std::sync::Arc;

use crate::chunk::SeriesRef;
use crate::layout::Layout;

/// The bits per row of the filter that selects candidate duplicates. Its false positive rate is about 5%.
const BITS_PER_ROW: usize = 16;

/// Returns the rows whose labels equal those of an earlier row, in ascending order, each with the first such
/// row.
pub(crate) fn duplicate_rows(layout: &Layout) -> Vec<(u32, u32)> {
    let words = (BITS_PER_ROW * layout.len()).next_power_of_two().max(64) / 64;
    let filter_bit = |hash: u32| ((hash >> 6) as usize % words, 1_u64 << (hash % 64));
    let (mut seen_once, mut seen_twice) = (vec![0; words], vec![0; words]);
    for (word, bit) in hashes(layout).map(filter_bit) {
        seen_twice[word] |= seen_once[word] & bit;
        seen_once[word] |= bit;
    }
    if seen_twice.iter().all(|word| *word == 0) {
        return Vec::new();
    }
    let mut candidates: HashMap<u32, Vec<(u32, SeriesRef<'_>)>> = HashMap::new();
    let mut duplicate_rows = Vec::new();
    for ((row, series), hash) in (0..).zip(layout.iter()).zip(hashes(layout)) {
        let (word, bit) = filter_bit(hash);
        if seen_twice[word] & bit == 0 {
            continue;
        }
        let same_hash = candidates.entry(hash).or_default();
        match same_hash.iter().find(|(_, other)| other.iter().eq(series.iter())) {
            Some((first, _)) => duplicate_rows.push((row, *first)),
            None => same_hash.push((row, series)),
        }
    }
    duplicate_rows
}

/// Returns the rows of `layout` whose labels also occur in `others`, in ascending order.
pub(crate) fn shared_rows(layout: &Layout, others: &[Arc<Layout>]) -> Vec<u32> {
    let mut rows: HashMap<u32, Vec<(u32, SeriesRef<'_>)>> = HashMap::new();
    // A 64-bit filter over the hashes. If `layout` has few rows, most series of `others` need no lookup.
    let mut filter = 0_u64;
    for ((row, series), hash) in (0..).zip(layout.iter()).zip(hashes(layout)) {
        filter |= 1 << (hash % 64);
        rows.entry(hash).or_default().push((row, series));
    }
    let mut shared_rows = Vec::new();
    for chunk in others.iter().flat_map(|other| other.chunks()) {
        for (index, hash) in
            chunk.hashes().iter().enumerate().filter(|(_, hash)| filter & (1 << (*hash % 64)) != 0)
        {
            let equal_rows = rows
                .get(hash)
                .into_iter()
                .flatten()
                .filter(|(_, series)| series.iter().eq(chunk.series(index).iter()));
            shared_rows.extend(equal_rows.map(|(row, _)| *row));
        }
    }
    shared_rows.sort_unstable();
    shared_rows.dedup();
    shared_rows
}

fn hashes(layout: &Layout) -> impl Iterator<Item = u32> {
    layout.chunks().iter().flat_map(|chunk| chunk.hashes().iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::LayoutBuilder;

    fn layout(names: &[&str]) -> Arc<Layout> {
        let mut builder = LayoutBuilder::default();
        for name in names {
            builder.push([("__name__", *name), ("job", "j")].into_iter()).unwrap();
        }
        Arc::new(builder.finish())
    }

    #[test]
    fn finds_rows_that_duplicate_an_earlier_row() {
        assert_eq!(duplicate_rows(&layout(&["a", "b", "a", "c", "b", "a"])), [(2, 0), (4, 1), (5, 0)]);
        let many: Vec<String> = (0..5000).map(|n| format!("m{}", n % 4999)).collect();
        assert_eq!(
            duplicate_rows(&layout(&many.iter().map(String::as_str).collect::<Vec<_>>())),
            [(4999, 0)]
        );
        assert!(duplicate_rows(&Layout::default()).is_empty());
    }

    #[test]
    fn finds_rows_that_occur_in_other_layouts() {
        assert_eq!(
            shared_rows(&layout(&["a", "b", "c", "a"]), &[layout(&["x", "a"]), layout(&["c", "a"])]),
            [0, 2, 3]
        );
        assert!(shared_rows(&layout(&["a"]), &[]).is_empty());
    }
}
