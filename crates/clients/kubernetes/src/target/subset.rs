//! The targets of those objects that one monitor selects.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Labels, LabelsList};

use super::segments::Segments;

/// The state of one selection among the objects of one finder; see [`super::FindTargets::select`].
pub struct Subset {
    /// What the keys in the namespace begin with.
    pub(super) prefix: String,
    /// The number of the finder's refresh that the subset reflects.
    pub(super) refresh: Option<u64>,
    keys: BTreeSet<Arc<str>>,
    segments: Segments,
}

impl Subset {
    /// Creates a subset of one namespace, or of all if `namespace` is empty.
    #[must_use]
    pub fn new(namespace: &str) -> Self {
        let prefix = if namespace.is_empty() { String::new() } else { format!("{namespace}/") };
        Self { prefix, refresh: None, keys: BTreeSet::new(), segments: Segments::default() }
    }

    pub(super) fn clear(&mut self) {
        self.keys.clear();
        self.segments = Segments::default();
    }

    /// Adds an object, or records that its targets have changed.
    pub(super) fn insert(&mut self, key: &Arc<str>) {
        self.keys.insert(key.clone());
        self.segments.record_update(key);
    }

    pub(super) fn remove(&mut self, key: &str) {
        if self.keys.remove(key) {
            self.segments.record_removal(key);
        }
    }

    pub(super) fn targets<'a>(&mut self, targets_of: impl Fn(&str) -> &'a [Labels]) -> LabelsList {
        self.segments.rebuild(|range| {
            self.keys.range::<str, _>(range).flat_map(|key| targets_of(key)).cloned().collect()
        })
    }
}
