//! Lists of label sets in shared immutable chunks. They limit the work for a changed list of targets to the
//! targets that changed (ADR 40).

mod cache;

use std::fmt;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use super::Labels;
pub use cache::ListCache;

/// The average number of label sets per chunk. An update visits every chunk, and every member of a changed
/// chunk, so this balances the two for about 100 changes among 100,000 targets.
const AVERAGE_CHUNK_LEN: u64 = 64;
/// The maximum number of label sets per chunk. A position fits into a byte.
const MAX_CHUNK_LEN: usize = 256;

type LabelsChunk = Arc<[Labels]>;

/// Returns the identity of a chunk, which is unique while the chunk is referenced.
fn identity(chunk: &LabelsChunk) -> usize {
    chunk.as_ptr().addr()
}

/// An immutable list of label sets. Cloning takes constant time, and versions of a list share the chunks that
/// they have in common.
#[derive(Clone, Default)]
pub struct LabelsList {
    /// No chunk is empty.
    chunks: Arc<[LabelsChunk]>,
    len: usize,
}

impl LabelsList {
    fn from_chunks<'a>(chunks: impl Iterator<Item = &'a LabelsChunk>) -> Self {
        let chunks: Arc<[LabelsChunk]> = chunks.filter(|chunk| !chunk.is_empty()).cloned().collect();
        Self { len: chunks.iter().map(|chunk| chunk.len()).sum(), chunks }
    }

    /// Concatenates lists. The result shares their chunks.
    #[must_use]
    pub fn concat(lists: &[Self]) -> Self {
        match lists {
            [only] => only.clone(),
            _ => Self::join(lists.iter()),
        }
    }

    /// Like [`Self::concat`], for lists that are not in a slice.
    #[must_use]
    pub fn join<'a>(lists: impl Iterator<Item = &'a Self>) -> Self {
        Self::from_chunks(lists.flat_map(|list| list.chunks.iter()))
    }

    /// Returns a list of `items` that shares all equal chunks and label sets with this list.
    #[must_use]
    pub fn updated(&self, items: &[Labels]) -> Self {
        // Boundaries depend on content, not on position, so an insertion leaves later chunks unchanged.
        let ends_chunk = |labels: &Labels| labels.own.summary.hash.is_multiple_of(AVERAGE_CHUNK_LEN);
        let pieces: Vec<&[Labels]> =
            items.split_inclusive(ends_chunk).flat_map(|run| run.chunks(MAX_CHUNK_LEN)).collect();
        let by_first: HashMap<&Labels, &LabelsChunk> =
            self.chunks.iter().map(|chunk| (&chunk[0], chunk)).collect();
        let reused: Vec<Option<&LabelsChunk>> = pieces
            .iter()
            .map(|piece| by_first.get(&&piece[0]).copied().filter(|chunk| chunk[..] == piece[..]))
            .collect();
        let kept: HashSet<usize> = reused.iter().flatten().map(|chunk| identity(chunk)).collect();
        let replaced = self.chunks.iter().filter(|chunk| !kept.contains(&identity(chunk)));
        let known: HashSet<&Labels> = replaced.flat_map(|chunk| chunk.iter()).collect();
        let mut chunks: Vec<LabelsChunk> = Vec::with_capacity(pieces.len());
        for (piece, reused) in pieces.into_iter().zip(reused) {
            chunks.push(match reused {
                Some(chunk) => chunk.clone(),
                None => {
                    piece.iter().map(|labels| known.get(&labels).copied().unwrap_or(labels).clone()).collect()
                }
            });
        }
        Self { chunks: chunks.into(), len: items.len() }
    }

    /// Iterates over the label sets in order.
    pub fn iter(&self) -> impl Iterator<Item = &Labels> {
        self.iter_from_chunk(0)
    }

    fn iter_from_chunk(&self, first: usize) -> impl Iterator<Item = &Labels> {
        self.chunks[first..].iter().flat_map(|chunk| chunk.iter())
    }

    /// Returns the number of label sets.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no label sets.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

impl FromIterator<Labels> for LabelsList {
    fn from_iter<I: IntoIterator<Item = Labels>>(items: I) -> Self {
        Self::default().updated(&items.into_iter().collect::<Vec<_>>())
    }
}

/// Compares the label sets, regardless of how they are divided into chunks.
impl PartialEq for LabelsList {
    fn eq(&self, other: &Self) -> bool {
        let pairs = self.chunks.iter().zip(other.chunks.iter());
        let shared = pairs.take_while(|(left, right)| Arc::ptr_eq(left, right)).count();
        self.len == other.len && self.iter_from_chunk(shared).eq(other.iter_from_chunk(shared))
    }
}

impl Eq for LabelsList {}

impl fmt::Debug for LabelsList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn labels(number: usize) -> Labels {
        [("n", number.to_string())].into_iter().collect()
    }

    /// Drops a third of the sets, and maps several others to the same result.
    fn halve(input: &Labels) -> Option<Labels> {
        let number: usize = input.get("n")?.parse().ok()?;
        (!number.is_multiple_of(3)).then(|| labels(number / 2))
    }

    fn new_chunks(new: &LabelsList, old: &LabelsList) -> usize {
        let known: HashSet<usize> = old.chunks.iter().map(identity).collect();
        new.chunks.iter().filter(|chunk| !known.contains(&identity(chunk))).count()
    }

    #[test]
    fn work_is_proportional_to_the_change() {
        let mut items: Vec<Labels> = (0..10_000).map(labels).collect();
        let before: LabelsList = items.iter().cloned().collect();
        let mut cache = ListCache::default();
        cache.update(&before, halve);
        let output_before = cache.to_list();

        items.insert(10, labels(20_000));
        items.remove(5000);
        items[9000] = labels(20_002);
        let after = before.updated(&items);
        assert!(new_chunks(&after, &before) <= 6);
        let mut calls = 0;
        cache.update(&after, |input| {
            calls += 1;
            halve(input)
        });
        assert_eq!(calls, 2);
        assert!(new_chunks(&cache.to_list(), &output_before) <= 6);
    }

    #[test]
    fn reordered_list_shares_label_sets_and_results() {
        let before: LabelsList = (0..1000).map(labels).collect();
        let mut cache = ListCache::default();
        cache.update(&before, halve);
        let after = before.updated(&(0..1000).rev().map(labels).collect::<Vec<_>>());
        assert!(Arc::ptr_eq(&before.iter().next().unwrap().own, &after.iter().last().unwrap().own));
        cache.update(&after, |input| panic!("{input} was mapped again"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn incremental_result_equals_full_recomputation(
            edits in prop::collection::vec(
                (0..400_usize, 0..40_usize, prop::collection::vec(0..500_usize, 0..40)),
                1..12,
            ),
        ) {
            let mut items: Vec<Labels> = (0..300).map(labels).collect();
            let fixed: LabelsList = (250..350).map(labels).collect();
            let mut list = LabelsList::default();
            let (mut first, mut second) = (ListCache::default(), ListCache::default());
            let mut previous_items: Vec<Labels> = Vec::new();
            for (start, removed, inserted) in edits {
                let range = start.min(items.len())..(start + removed).min(items.len());
                drop(items.splice(range, inserted.into_iter().map(labels)));
                let updated = list.updated(&items);
                prop_assert_eq!(updated == list, items == previous_items);
                list = updated;
                previous_items.clone_from(&items);

                let input = LabelsList::concat(&[list.clone(), fixed.clone(), list.clone()]);
                let mut created: Vec<Labels> = first.iter().cloned().collect();
                let mut discarded =
                    first.update(&input, |labels| halve(labels).inspect(|result| created.push(result.clone())));
                discarded.extend(first.iter().cloned());
                created.sort();
                discarded.sort();
                prop_assert_eq!(created, discarded, "each result is either kept or discarded");

                second.update(&first.to_list(), halve);
                let all = items.iter().chain(fixed.iter()).chain(&items);
                let expected: Vec<Labels> = all.filter_map(|input| halve(&halve(input)?)).collect();
                let actual = second.to_list();
                prop_assert_eq!(actual.len(), expected.len());
                prop_assert_eq!(actual.iter().cloned().collect::<Vec<_>>(), expected);
            }
        }
    }
}
