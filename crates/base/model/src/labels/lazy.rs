//! Label sets that are derived when they are read. Every node knows all targets, but needs the labels of only
//! its own (docs/development/design/metrics.md).

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Labels, LabelsBuilder};

/// Immutable data from which label sets follow, such as a pod with one set per port.
pub trait LabelSource: Send + Sync {
    /// Returns the number of label sets.
    fn count(&self) -> usize;

    /// Derives the label set at `index`, which is below [`Self::count`]. The result is always the same.
    fn derive(&self, index: usize) -> LabelsBuilder;

    /// Returns the source whose label sets this one edits, if any. Both have the same indexes.
    fn input(&self) -> Option<&Arc<dyn LabelSource>> {
        None
    }
}

impl LabelSource for Vec<Labels> {
    fn count(&self) -> usize {
        self.len()
    }

    fn derive(&self, index: usize) -> LabelsBuilder {
        self[index].to_builder()
    }
}

/// A label set, or a reference to the data from which it is derived. It keeps that data alive.
///
/// Comparing and hashing never derive labels. Derived sets are therefore equal only if they have the same
/// source and index; see [`Self::has_same_labels`].
#[derive(Clone)]
pub struct LazyLabels(pub(super) Form);

#[derive(Clone)]
pub(super) enum Form {
    Stored(Labels),
    Derived { source: Arc<dyn LabelSource>, index: u32 },
}

impl LazyLabels {
    /// Iterates over the label sets of a source, without deriving them.
    pub fn all_of(source: &Arc<dyn LabelSource>) -> impl Iterator<Item = Self> {
        let indexes = (0..u32::MAX).take(source.count());
        indexes.map(|index| Self(Form::Derived { source: source.clone(), index }))
    }

    /// Returns the labels. Deriving them takes microseconds, and the result is not cached.
    #[must_use]
    pub fn labels(&self) -> Labels {
        self.stored().cloned().unwrap_or_else(|| self.to_builder().build())
    }

    /// Returns the labels in editable form. For a derived set, this is faster than [`Self::labels`].
    #[must_use]
    pub fn to_builder(&self) -> LabelsBuilder {
        match &self.0 {
            Form::Stored(labels) => labels.to_builder(),
            Form::Derived { source, index } => source.derive(*index as usize),
        }
    }

    /// Returns the labels, unless they would have to be derived.
    #[must_use]
    pub fn stored(&self) -> Option<&Labels> {
        match &self.0 {
            Form::Stored(labels) => Some(labels),
            Form::Derived { .. } => None,
        }
    }

    /// Returns the member of which a [`crate::MappedList`] has made this one, if it is derived.
    #[must_use]
    pub fn unmapped(&self) -> Option<Self> {
        let Form::Derived { source, index } = &self.0 else { return None };
        Some(Self(Form::Derived { source: source.input()?.clone(), index: *index }))
    }

    /// Returns whether both are derived from the same source, and this one comes later.
    #[must_use]
    pub fn is_later_sibling_of(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Form::Derived { source, index }, Form::Derived { source: other_source, index: other_index }) => {
                Arc::ptr_eq(source, other_source) && index > other_index
            }
            _ => false,
        }
    }

    /// Compares the labels, and derives them if necessary.
    #[must_use]
    pub fn has_same_labels(&self, other: &Self) -> bool {
        match self.stored().zip(other.stored()) {
            Some((left, right)) => left == right,
            None => self.is_identical(other) || self.to_builder() == other.to_builder(),
        }
    }

    /// Returns whether one is a clone of the other, without following a pointer.
    #[inline]
    pub(super) fn is_identical(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Form::Stored(left), Form::Stored(right)) => left.is_identical(right),
            (Form::Derived { source, index }, Form::Derived { source: other_source, index: other_index }) => {
                Arc::ptr_eq(source, other_source) && index == other_index
            }
            _ => false,
        }
    }

    /// Returns a uniformly distributed hash, which is valid only within the process.
    pub(super) fn fingerprint(&self) -> u64 {
        match &self.0 {
            Form::Stored(labels) => labels.own.summary.hash,
            Form::Derived { source, index } => {
                xxh3_64_with_seed(&Arc::as_ptr(source).addr().to_le_bytes(), u64::from(*index))
            }
        }
    }
}

impl From<Labels> for LazyLabels {
    fn from(labels: Labels) -> Self {
        Self(Form::Stored(labels))
    }
}

impl PartialEq for LazyLabels {
    fn eq(&self, other: &Self) -> bool {
        self.is_identical(other) || self.stored().is_some_and(|labels| Some(labels) == other.stored())
    }
}

impl Eq for LazyLabels {}

impl Hash for LazyLabels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.fingerprint());
    }
}

impl fmt::Debug for LazyLabels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.labels(), f)
    }
}
