//! A cache of results for the members of a list, by chunk identity.

use std::hash::Hash;
use std::sync::Arc;

use hashbrown::HashMap;

use super::{Labels, LabelsChunk, LabelsList, identity};

/// How many removed items in a row [`find_predecessors`] skips without hashing.
const LOOKAHEAD: usize = 8;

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
    /// Replaces the results with those for `list`, and returns the discarded ones. `map` is called only for
    /// label sets that the previous list lacked, and for duplicates. Call [`Self::clear`] first if `map` has
    /// changed.
    pub fn update(&mut self, list: &LabelsList, mut map: impl FnMut(&Labels) -> Option<T>) -> Vec<T> {
        let old_chunks: Vec<usize> = self.chunks.iter().map(|mapped| identity(&mapped.input)).collect();
        let new_chunks: Vec<usize> = list.chunks.iter().map(identity).collect();
        let mut replaced: Vec<_> = std::mem::take(&mut self.chunks).into_iter().map(Some).collect();
        let reused: Vec<Option<MappedChunk<T>>> =
            find_predecessors(&old_chunks, &new_chunks, |old, new| old == new)
                .into_iter()
                .map(|position| replaced[position?].take())
                .collect();

        // Most members of a replaced chunk reappear in its successor.
        let (old_members, mut old_results): (Vec<&Labels>, Vec<Option<&T>>) =
            replaced.iter().flatten().flat_map(MappedChunk::results).unzip();
        let changed_chunks = list.chunks.iter().zip(&reused).filter(|(_, reused)| reused.is_none());
        let new_members: Vec<&Labels> = changed_chunks.flat_map(|(chunk, _)| chunk.iter()).collect();
        let mut predecessors =
            find_predecessors(&old_members, &new_members, Labels::is_identical).into_iter();

        let mut result = |labels: &Labels| match predecessors.next().flatten() {
            Some(position) => old_results[position].take().cloned(),
            None => map(labels),
        };
        let chunks = list.chunks.iter().zip(reused);
        self.chunks = chunks
            .map(|(chunk, reused)| reused.unwrap_or_else(|| MappedChunk::new(chunk, &mut result)))
            .collect();

        old_results.into_iter().flatten().cloned().collect()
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

/// Returns, for each new item, the position of an equal old item. No position is returned twice.
///
/// Hashing a label set reads its storage, which is rarely in the CPU cache. Items that have kept their order
/// are therefore matched with `is_identical`, which compares addresses.
fn find_predecessors<K: Copy + Eq + Hash>(
    old: &[K],
    new: &[K],
    is_identical: impl Fn(K, K) -> bool,
) -> Vec<Option<usize>> {
    let mut predecessors = Vec::with_capacity(new.len());
    let mut skipped = Vec::new();
    let mut next = 0;
    for &item in new {
        let found = (next..old.len()).take(LOOKAHEAD).find(|&position| is_identical(old[position], item));
        if let Some(position) = found {
            skipped.extend(next..position);
            next = position + 1;
        }
        predecessors.push(found);
    }
    skipped.extend(next..old.len());

    let mut unmatched: HashMap<K, usize> =
        skipped.into_iter().map(|position| (old[position], position)).collect();
    for (predecessor, item) in predecessors.iter_mut().zip(new) {
        *predecessor = predecessor.or_else(|| unmatched.remove(item));
    }
    predecessors
}
