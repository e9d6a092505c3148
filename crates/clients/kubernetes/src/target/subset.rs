//! The targets of those objects that one consumer selects, within the memory budget.

use std::collections::BTreeMap;
use std::sync::Arc;

use key_map::PackedMap;
use memory::Budget;
use model::labels::LabelSource;
use model::{LabelsList, LazyLabels};

use super::segments::Segments;

/// The memory of a target in the subset and its list.
const MEMBER_BYTES: usize = 64;
/// The memory of a target here and in the components that relabel it. A scrape job admits its own share.
const ADMITTED_BYTES: usize = 2 * MEMBER_BYTES;
/// The memory of a target that is reported as missing. It includes a typical share of scraping, so that
/// raising the limit by that much is enough.
const TARGET_BYTES: usize = 768;

/// The state of one selection among the objects of one finder; see [`super::FindTargets::select`].
pub struct Subset {
    /// What the keys in the namespace begin with.
    pub(super) prefix: String,
    /// The number of the finder's refresh that the subset reflects.
    pub(super) refresh: Option<u64>,
    budget: &'static Budget,
    members: PackedMap<Arc<str>, Arc<dyn LabelSource>>,
    /// The number of targets of all members.
    len: usize,
    /// The selected objects whose targets have not been built, each with their estimated number.
    waiting: BTreeMap<Arc<str>, usize>,
    /// The number of targets when all last fitted. Up to it, new objects replace deleted ones.
    ceiling: Option<usize>,
    segments: Segments,
}

impl Subset {
    /// Creates a subset of one namespace, or of all if `namespace` is empty.
    #[must_use]
    pub fn new(namespace: &str) -> Self {
        Self {
            prefix: if namespace.is_empty() { String::new() } else { format!("{namespace}/") },
            refresh: None,
            budget: memory::budget(),
            members: PackedMap::default(),
            len: 0,
            waiting: BTreeMap::new(),
            ceiling: None,
            segments: Segments::default(),
        }
    }

    /// Returns the memory that the omitted targets need, or 0 if all fit.
    #[must_use]
    pub fn missing_bytes(&self) -> usize {
        self.waiting_len() * TARGET_BYTES
    }

    fn waiting_len(&self) -> usize {
        self.waiting.values().sum()
    }

    /// Returns whether the subset is empty because its first list has not fitted yet.
    #[must_use]
    pub fn is_rejected(&self) -> bool {
        self.ceiling.is_none()
    }

    /// Iterates over the keys of the selected objects.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Arc<str>> {
        self.members.keys().chain(self.waiting.keys())
    }

    /// Selects a new or changed object with about `count` targets. Those of a member are rebuilt regardless
    /// of the budget, because that is how the deleted pods of a service disappear.
    pub(super) fn select(
        &mut self,
        key: &Arc<str>,
        count: usize,
        build: impl FnOnce() -> Arc<dyn LabelSource>,
    ) {
        if count == 0 {
            self.remove(key);
        } else if self.members.contains_key(key) {
            self.insert(key.clone(), build());
        } else {
            self.waiting.insert(key.clone(), count);
        }
    }

    fn insert(&mut self, key: Arc<str>, targets: Arc<dyn LabelSource>) {
        self.segments.record_update(&key);
        self.len += targets.count();
        self.len -= self.members.insert(key, targets).map_or(0, |previous| previous.count());
    }

    pub(super) fn remove(&mut self, key: &str) {
        self.waiting.remove(key);

        if let Some(targets) = self.members.remove(key) {
            self.len -= targets.count();
            self.segments.record_removal(key);
        }
    }

    /// Builds the targets of the waiting objects, if they fit. `total` counts the targets of all the finder's
    /// objects: the budget exempts small lists, but hundreds of small monitors make a large one.
    pub(super) fn admit(&mut self, total: usize, build: impl Fn(&str) -> Arc<dyn LabelSource>) {
        let admitted = total.saturating_sub(self.waiting_len());
        let fits = self.budget.admit_growth(admitted * ADMITTED_BYTES, total * ADMITTED_BYTES).is_ok();

        for (key, count) in std::mem::take(&mut self.waiting) {
            if fits || self.ceiling.is_some_and(|ceiling| self.len + count <= ceiling) {
                let targets = build(&key);
                self.budget.anticipate(targets.count() * MEMBER_BYTES);
                self.insert(key, targets);
            } else {
                self.waiting.insert(key, count);
            }
        }

        if fits {
            self.ceiling = Some(self.len);
        }
    }

    pub(super) fn targets(&mut self) -> LabelsList {
        self.segments.rebuild(|range| {
            self.members.range::<str, _>(range).flat_map(|(_, targets)| LazyLabels::all_of(targets)).collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use model::Labels;

    use super::*;

    const LIMIT: usize = 64 << 10;

    fn build(key: &str) -> Arc<dyn LabelSource> {
        Arc::new(vec![Labels::from_iter([("name", key)])])
    }

    /// Selects further objects, and returns the names of all targets.
    fn select(subset: &mut Subset, keys: &[&str]) -> String {
        for key in keys {
            subset.select(&Arc::from(*key), 1, || build(key));
        }
        subset.admit(100, build);

        subset.targets().iter_retained().filter_map(|labels| labels.get("name")).collect()
    }

    #[test]
    fn oversized_list_is_rejected_before_it_is_built() {
        static BUDGET: Budget = Budget::new(LIMIT);
        let mut subset = Subset { budget: &BUDGET, ..Subset::new("") };

        subset.select(&Arc::from("a"), 1000, || panic!("built"));
        subset.admit(1000, |_| panic!("built"));

        assert!(subset.is_rejected());
        assert_eq!(subset.missing_bytes(), 1000 * TARGET_BYTES);
    }

    #[test]
    fn new_objects_replace_deleted_ones_while_memory_is_short() {
        static BUDGET: Budget = Budget::new(LIMIT);
        let mut subset = Subset { budget: &BUDGET, ..Subset::new("") };
        assert_eq!(select(&mut subset, &["a", "b"]), "ab");

        BUDGET.observe(LIMIT);
        assert_eq!(select(&mut subset, &["b", "c", "d"]), "ab");
        subset.remove("a");
        assert_eq!(select(&mut subset, &[]), "bc");

        BUDGET.observe(0);
        assert_eq!(select(&mut subset, &[]), "bcd");
        assert_eq!(subset.missing_bytes(), 0);
    }
}
