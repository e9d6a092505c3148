//! Lists of label sets in trees of shared immutable chunks. They limit the work for a changed list of targets
//! to the targets that changed (docs/development/design/metrics.md).

mod cache;
mod mapped;
mod node;

use std::fmt;

use hashbrown::{HashMap, HashSet};

use super::{Labels, LazyLabels};
pub use cache::ListCache;
pub use mapped::{LabelMapping, MappedList};
use node::Node;

/// The maximum number of members of a chunk, or parts of a branch. A position fits into a byte.
const MAX_NODE_LEN: usize = 256;

/// An immutable list of label sets. Cloning takes constant time, and versions of a list share the chunks and
/// branches that they have in common.
#[derive(Clone, Default)]
pub struct LabelsList {
    root: Node,
}

impl LabelsList {
    /// The average number of label sets in a chunk, and in a branch of each level. An update visits the
    /// siblings of what has changed, whereas each cache has an entry per chunk.
    pub const AVERAGE_LENS: [u64; 4] = [1 << 5, 1 << 9, 1 << 13, 1 << 17];

    /// Concatenates lists. The result shares their chunks.
    #[must_use]
    pub fn concat(lists: &[Self]) -> Self {
        Self::join(lists.iter())
    }

    /// Like [`Self::concat`], for lists that are not in a slice.
    #[must_use]
    pub fn join<'a>(lists: impl Iterator<Item = &'a Self>) -> Self {
        Self { root: Node::join(lists.map(|list| list.root.clone())) }
    }

    /// Returns a list of `items` that shares all equal branches, chunks and label sets with this list.
    #[must_use]
    pub fn updated(&self, items: &[Labels]) -> Self {
        self.with_members(&items.iter().cloned().map(LazyLabels::from).collect::<Vec<_>>())
    }

    /// Like [`Self::updated`], for label sets that may be derived.
    #[must_use]
    pub fn with_members(&self, items: &[LazyLabels]) -> Self {
        let by_first_part: HashMap<usize, &Node> =
            self.root.walk().filter_map(|node| Some((node.parts().first()?.identity(), node))).collect();
        let branch = |parts: &[Node]| match by_first_part.get(&parts[0].identity()) {
            Some(&known) if known.consists_of(parts) => known.clone(),
            _ => Node::join(parts.iter().cloned()),
        };

        let mut nodes = self.updated_chunks(items);
        for &average_len in &Self::AVERAGE_LENS[1..] {
            nodes = split(&nodes, average_len, Node::last).map(branch).collect();
        }
        Self { root: Node::join(nodes.into_iter()) }
    }

    fn updated_chunks(&self, items: &[LazyLabels]) -> Vec<Node> {
        let pieces: Vec<&[LazyLabels]> = split(items, Self::AVERAGE_LENS[0], |labels| Some(labels)).collect();

        let by_first: HashMap<&LazyLabels, &Node> =
            self.root.walk().filter_map(|node| Some((node.members().first()?, node))).collect();
        let reused: Vec<Option<&Node>> = pieces
            .iter()
            .map(|piece| by_first.get(&&piece[0]).copied().filter(|chunk| chunk.members() == *piece))
            .collect();

        let kept: HashSet<usize> = reused.iter().flatten().map(|chunk| chunk.identity()).collect();
        let replaced = self.root.walk().filter(|node| !kept.contains(&node.identity()));
        let known: HashSet<&LazyLabels> = replaced.flat_map(Node::members).collect();
        let share = |labels: &LazyLabels| known.get(&labels).copied().unwrap_or(labels).clone();

        let chunks = pieces.into_iter().zip(reused).map(|(piece, reused)| match reused {
            Some(chunk) => chunk.clone(),
            None => Node::chunk(piece.iter().map(share).collect()),
        });
        chunks.collect()
    }

    /// Iterates over the members in order, without deriving their labels.
    pub fn members(&self) -> impl Iterator<Item = &LazyLabels> {
        self.root.walk().flat_map(Node::members)
    }

    /// Iterates over the label sets in order, and derives one at a time. All of them together can take many
    /// times the memory of the list.
    pub fn iter(&self) -> impl Iterator<Item = Labels> {
        self.members().map(LazyLabels::labels)
    }

    /// Like [`Self::iter`], but stores the label sets for as long as their chunks exist. This is for consumers
    /// that keep all of them anyway, and would otherwise derive them again for each version of the list.
    pub fn iter_retained(&self) -> impl Iterator<Item = &Labels> {
        self.root.walk().flat_map(Node::retained)
    }

    /// Returns the number of label sets that [`Self::iter_retained`] would have to derive.
    #[must_use]
    pub fn unstored_len(&self) -> usize {
        let members = self.root.walk().filter(|node| !node.is_retained()).flat_map(Node::members);
        members.filter(|member| member.stored().is_none()).count()
    }

    /// Returns the number of label sets.
    #[must_use]
    pub fn len(&self) -> usize {
        self.root.len()
    }

    /// Returns whether there are no label sets.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Divides `items` into runs of about `average_len` label sets. Boundaries depend on the items, not on
/// their position, so an insertion leaves later runs unchanged.
fn split<T>(
    items: &[T],
    average_len: u64,
    last: fn(&T) -> Option<&LazyLabels>,
) -> impl Iterator<Item = &[T]> {
    let ends_run =
        move |item: &T| last(item).is_some_and(|labels| labels.fingerprint().is_multiple_of(average_len));

    items.split_inclusive(ends_run).flat_map(|run| run.chunks(MAX_NODE_LEN))
}

impl FromIterator<Labels> for LabelsList {
    fn from_iter<I: IntoIterator<Item = Labels>>(items: I) -> Self {
        items.into_iter().map(LazyLabels::from).collect()
    }
}

impl FromIterator<LazyLabels> for LabelsList {
    fn from_iter<I: IntoIterator<Item = LazyLabels>>(items: I) -> Self {
        Self::default().with_members(&items.into_iter().collect::<Vec<_>>())
    }
}

/// Compares the label sets, regardless of how they are divided into chunks.
impl PartialEq for LabelsList {
    fn eq(&self, other: &Self) -> bool {
        self.root.has_same_members(&other.root)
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
    fn halve(input: &LazyLabels) -> Option<LazyLabels> {
        let number: usize = input.labels().get("n")?.parse().ok()?;
        (!number.is_multiple_of(3)).then(|| labels(number / 2).into())
    }

    fn new_chunks(new: &LabelsList, old: &LabelsList) -> usize {
        let known: HashSet<usize> = old.root.walk().map(Node::identity).collect();
        new.root.walk().filter(|node| node.height() == 0 && !known.contains(&node.identity())).count()
    }

    /// Returns how many nodes an update visits: the parts of the branches that are new.
    fn visited_nodes(new: &LabelsList, old: &LabelsList) -> usize {
        let known: HashSet<usize> = old.root.walk().map(Node::identity).collect();
        new.root.walk().filter(|node| !known.contains(&node.identity())).map(|node| node.parts().len()).sum()
    }

    #[test]
    fn one_change_reaches_few_of_many_chunks() {
        let mut items: Vec<Labels> = (0..100_000).map(labels).collect();
        let before: LabelsList = items.iter().cloned().collect();
        let mut cache = ListCache::default();
        cache.update(&before, halve);
        let output_before = cache.to_list();

        items.remove(50_000);
        let after = before.updated(&items);
        assert_eq!(
            cache.update(&after, |input| panic!("{input:?} was mapped again")),
            [LazyLabels::from(labels(25_000))]
        );

        assert!(visited_nodes(&after, &before) < 200);
        assert!(visited_nodes(&cache.to_list(), &output_before) < 200);
        assert!(cache.to_list() == after.members().filter_map(halve).collect());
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
        assert!(std::sync::Arc::ptr_eq(
            &before.iter().next().unwrap().own,
            &after.iter().last().unwrap().own
        ));
        cache.update(&after, |input| panic!("{input:?} was mapped again"));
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
                let mut created: Vec<LazyLabels> = first.iter().cloned().collect();
                let mut discarded =
                    first.update(&input, |labels| halve(labels).inspect(|result| created.push(result.clone())));
                discarded.extend(first.iter().cloned());
                created.sort_by_key(LazyLabels::labels);
                discarded.sort_by_key(LazyLabels::labels);
                prop_assert_eq!(created, discarded, "each result is either kept or discarded");

                second.update(&first.to_list(), halve);
                let all = items.iter().chain(fixed.iter_retained()).chain(&items).cloned().map(LazyLabels::from);
                let expected: Vec<LazyLabels> = all.filter_map(|input| halve(&halve(&input)?)).collect();
                let actual = second.to_list();
                prop_assert_eq!(actual.len(), expected.len());
                prop_assert_eq!(actual.members().cloned().collect::<Vec<_>>(), expected);
            }
        }
    }
}
