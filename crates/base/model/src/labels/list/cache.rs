//! A cache of results for the members of a list. It mirrors the list's tree, and skips the nodes that it
//! knows.

use std::hash::Hash;
use std::sync::{Arc, OnceLock};

use hashbrown::HashMap;

use super::node::Node;
use super::{LabelsList, LazyLabels};

/// How many removed items in a row [`find_predecessors`] skips without hashing.
const LOOKAHEAD: usize = 8;

/// The results of a function for the members of one node.
struct Mapped<T> {
    input: Node,
    /// Most jobs keep no member of most chunks.
    results: Option<Box<Results<T>>>,
    /// Whether the update that created the parent took the results unchanged from the previous list.
    is_reused: bool,
}

enum Results<T> {
    Chunk {
        /// The position in the input of each output.
        positions: Box<[u8]>,
        outputs: Arc<[T]>,
        /// The outputs as a list, if they are label sets.
        list: OnceLock<Node>,
    },
    Branch {
        parts: Box<[Mapped<T>]>,
        /// The outputs as a list, if they are label sets.
        list: OnceLock<Node>,
    },
}

impl<T> Mapped<T> {
    fn without_results(input: &Node) -> Self {
        Self { input: input.clone(), results: None, is_reused: false }
    }

    /// Computes the results of a chunk.
    fn map_members(&mut self, mut map: impl FnMut(&LazyLabels) -> Option<T>) {
        let members = (0..=u8::MAX).zip(self.input.members());
        let (positions, outputs): (Vec<u8>, Vec<T>) =
            members.filter_map(|(position, labels)| Some((position, map(labels)?))).unzip();

        if !outputs.is_empty() {
            let results = Results::Chunk {
                positions: positions.into(),
                outputs: outputs.into(),
                list: OnceLock::new(),
            };
            self.results = Some(Box::new(results));
        }
    }

    /// Creates the parts of a branch, without their results.
    fn create_parts(&mut self) -> &mut [Self] {
        let parts = self.input.parts().iter().map(Self::without_results).collect();

        match &mut **self.results.insert(Box::new(Results::Branch { parts, list: OnceLock::new() })) {
            Results::Branch { parts, .. } => parts,
            Results::Chunk { .. } => &mut [],
        }
    }

    fn into_parts(self) -> Box<[Self]> {
        match self.results.map(|results| *results) {
            Some(Results::Branch { parts, .. }) => parts,
            _ => Box::default(),
        }
    }

    fn first(&self) -> Option<&T> {
        match self.results.as_deref()? {
            Results::Chunk { outputs, .. } => outputs.first(),
            Results::Branch { parts, .. } => parts.iter().find_map(Self::first),
        }
    }

    fn last(&self) -> Option<&T> {
        match self.results.as_deref()? {
            Results::Chunk { outputs, .. } => outputs.last(),
            Results::Branch { parts, .. } => parts.iter().rev().find_map(Self::last),
        }
    }

    fn outline<'a>(&'a self, outline: &mut Vec<&'a T>) {
        if self.is_reused {
            if let Some((first, last)) = self.first().zip(self.last()) {
                outline.push(first);
                outline.extend((!std::ptr::eq(first, last)).then_some(last));
            }
            return;
        }

        match self.results.as_deref() {
            Some(Results::Chunk { outputs, .. }) => outline.extend(&**outputs),
            Some(Results::Branch { parts, .. }) => parts.iter().for_each(|part| part.outline(outline)),
            None => {}
        }
    }

    /// Iterates over the members of a chunk with their results.
    fn members(&self) -> impl Iterator<Item = (&LazyLabels, Option<&T>)> {
        let (positions, outputs): (&[u8], &[T]) = match self.results.as_deref() {
            Some(Results::Chunk { positions, outputs, .. }) => (positions, outputs),
            _ => (&[], &[]),
        };

        let mut outputs = positions.iter().zip(outputs).peekable();
        (0..=u8::MAX).zip(self.input.members()).map(move |(position, labels)| {
            (labels, outputs.next_if(|(other, _)| **other == position).map(|(_, output)| output))
        })
    }
}

impl Mapped<LazyLabels> {
    fn to_node(&self) -> Option<Node> {
        Some(match self.results.as_deref()? {
            Results::Chunk { outputs, list, .. } => list.get_or_init(|| Node::chunk(outputs.clone())).clone(),
            Results::Branch { parts, list } => {
                list.get_or_init(|| Node::join(parts.iter().filter_map(Self::to_node))).clone()
            }
        })
    }
}

/// The nodes that only the old or only the new tree is known to have, in list order.
struct Difference<'a, T> {
    old: Vec<Mapped<T>>,
    new: Vec<&'a mut Mapped<T>>,
}

impl<T> Difference<'_, T> {
    /// Moves the results of shared nodes to the new tree, until only differing chunks are left.
    fn narrow_to_chunks(&mut self) {
        loop {
            self.move_shared_results();

            let all = self.old.iter().chain(self.new.iter().map(|mapped| &**mapped));
            match all.map(|mapped| mapped.input.height()).max() {
                None | Some(0) => return,
                Some(height) => self.descend(height),
            }
        }
    }

    fn move_shared_results(&mut self) {
        let old_nodes: Vec<usize> = self.old.iter().map(|mapped| mapped.input.identity()).collect();
        let new_nodes: Vec<usize> = self.new.iter().map(|mapped| mapped.input.identity()).collect();
        let mut predecessors = find_predecessors(&old_nodes, &new_nodes, |old, new| old == new).into_iter();

        let mut old: Vec<_> = self.old.drain(..).map(Some).collect();
        self.new.retain_mut(|new| {
            let shared = predecessors.next().flatten().and_then(|position| old[position].take());
            let Some(shared) = shared else { return true };

            new.results = shared.results;
            new.is_reused = true;
            false
        });
        self.old.extend(old.into_iter().flatten());
    }

    /// Replaces the branches of this height with their parts. A lower node may still be one of those.
    fn descend(&mut self, height: usize) {
        for old in std::mem::take(&mut self.old) {
            if old.input.height() == height {
                self.old.extend(old.into_parts());
            } else {
                self.old.push(old);
            }
        }

        for new in std::mem::take(&mut self.new) {
            if new.input.height() == height {
                self.new.extend(new.create_parts());
            } else {
                self.new.push(new);
            }
        }
    }
}

/// The results of a function for the members of a [`LabelsList`]. It holds only those of the latest list.
pub struct ListCache<T> {
    root: Mapped<T>,
}

impl<T> Default for ListCache<T> {
    fn default() -> Self {
        Self { root: Mapped::without_results(&Node::default()) }
    }
}

impl<T: Clone> ListCache<T> {
    /// Replaces the results with those for `list`, and returns the discarded ones. `map` is called in list
    /// order, only for label sets that the previous list lacked, and for duplicates. Call [`Self::clear`]
    /// first if `map` has changed.
    pub fn update(&mut self, list: &LabelsList, mut map: impl FnMut(&LazyLabels) -> Option<T>) -> Vec<T> {
        let old_root = std::mem::replace(&mut self.root, Mapped::without_results(&list.root));
        let mut chunks = Difference { old: vec![old_root], new: vec![&mut self.root] };
        chunks.narrow_to_chunks();

        // Most members of a replaced chunk reappear in its successor.
        let (old_members, mut old_results): (Vec<&LazyLabels>, Vec<Option<&T>>) =
            chunks.old.iter().flat_map(Mapped::members).unzip();
        let new_members: Vec<&LazyLabels> =
            chunks.new.iter().flat_map(|chunk| chunk.input.members()).collect();
        let mut predecessors =
            find_predecessors(&old_members, &new_members, LazyLabels::is_identical).into_iter();

        for chunk in chunks.new {
            chunk.map_members(|labels| match predecessors.next().flatten() {
                Some(position) => old_results[position].take().cloned(),
                None => map(labels),
            });
        }
        old_results.into_iter().flatten().cloned().collect()
    }

    /// Discards all results.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the results in list order, but only the first and the last of each part that the latest update
    /// left unchanged. That shows the neighbors of each new result, and any change of the order.
    #[must_use]
    pub fn outline(&self) -> Vec<&T> {
        let mut outline = Vec::new();
        self.root.outline(&mut outline);
        outline
    }

    /// Iterates over the results in list order, without those that were `None`. This visits every chunk.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        let mut pending = vec![&self.root];

        let chunks = std::iter::from_fn(move || {
            loop {
                match pending.pop()?.results.as_deref() {
                    Some(Results::Chunk { outputs, .. }) => return Some(&**outputs),
                    Some(Results::Branch { parts, .. }) => pending.extend(parts.iter().rev()),
                    None => {}
                }
            }
        });
        chunks.flatten()
    }
}

impl ListCache<LazyLabels> {
    /// Returns the results as a list. An unchanged part of the input yields the same part as before.
    pub(super) fn to_list(&self) -> LabelsList {
        LabelsList { root: self.root.to_node().unwrap_or_default() }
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
