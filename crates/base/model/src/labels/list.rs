//! Lists of label sets in shared immutable chunks, and a cache of results by chunk identity. Together they
//! limit the work for a changed list of targets to the targets that changed (ADR 40).

use std::fmt;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use super::Labels;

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

/// The results of a function for the members of one chunk.
struct MappedChunk<T> {
    input: LabelsChunk,
    /// The position in `input` of each output. Dropped members cost no memory.
    positions: Box<[u8]>,
    outputs: Arc<[T]>,
}

impl<T> MappedChunk<T> {
    fn new(input: &LabelsChunk, mut map: impl FnMut(&Labels) -> Option<T>) -> Self {
        let results =
            (0..=u8::MAX).zip(input.iter()).filter_map(|(position, labels)| Some((position, map(labels)?)));
        let (positions, outputs): (Vec<u8>, Vec<T>) = results.unzip();

        // Most jobs keep no member of most chunks, and the empty default needs no allocation.
        let outputs = if outputs.is_empty() { Arc::default() } else { outputs.into() };
        Self { input: input.clone(), positions: positions.into(), outputs }
    }

    /// Iterates over the members with their results.
    fn results(&self) -> impl Iterator<Item = (&Labels, Option<&T>)> {
        let mut outputs = self.positions.iter().zip(self.outputs.iter()).peekable();
        (0..=u8::MAX).zip(self.input.iter()).map(move |(position, labels)| {
            (labels, outputs.next_if(|(other, _)| **other == position).map(|(_, output)| output))
        })
    }
}

/// The results of a function for the members of a [`LabelsList`]. It holds only those of the latest list.
pub struct ListCache<T> {
    chunks: Vec<MappedChunk<T>>,
}

impl<T> Default for ListCache<T> {
    fn default() -> Self {
        Self { chunks: Vec::new() }
    }
}

impl<T: Clone> ListCache<T> {
    /// Replaces the results with those for `list`. `map` is called only for label sets that the previous
    /// list lacked, and for duplicates. Call [`Self::clear`] first if `map` has changed.
    pub fn update(&mut self, list: &LabelsList, mut map: impl FnMut(&Labels) -> Option<T>) {
        let mut previous: HashMap<usize, MappedChunk<T>> =
            self.chunks.drain(..).map(|mapped| (identity(&mapped.input), mapped)).collect();
        let reused: Vec<_> = list.chunks.iter().map(|chunk| previous.remove(&identity(chunk))).collect();

        // Most members of a replaced chunk reappear in its successor.
        let mut known = HashMap::with_capacity(previous.values().map(|mapped| mapped.input.len()).sum());
        known.extend(previous.values().flat_map(MappedChunk::results));
        let mut result = |labels: &Labels| match known.get(&labels) {
            Some(&cached) => cached.cloned(),
            None => map(labels),
        };

        let chunks = list.chunks.iter().zip(reused);
        self.chunks = chunks
            .map(|(chunk, reused)| reused.unwrap_or_else(|| MappedChunk::new(chunk, &mut result)))
            .collect();
    }

    /// Discards all results.
    pub fn clear(&mut self) {
        self.chunks.clear();
    }

    /// Iterates over the results in list order, without those that were `None`.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().flat_map(|mapped| mapped.outputs.iter())
    }
}

impl ListCache<Labels> {
    /// Returns the results as a list. An unchanged input chunk yields the same chunk as before.
    #[must_use]
    pub fn to_list(&self) -> LabelsList {
        LabelsList::from_chunks(self.chunks.iter().map(|mapped| &mapped.outputs))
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

                first.update(&LabelsList::concat(&[list.clone(), fixed.clone(), list.clone()]), halve);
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
