//! A sorted label set and its builder, for targets and other standalone sets. The series of a scrape are
//! stored in a [`crate::Chunk`] instead, where labels share symbols.
//!
//! A set may have a *base*: another set that it shares with others, such as the labels of a pod with several
//! ports, or those of a target before relabeling. It then stores only the difference.

mod builder;
mod lazy;
mod list;
mod merged;
mod pairs;
mod storage;
mod string_list;

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

use xxhash_rust::xxh3::Xxh3Default;

pub use builder::LabelsBuilder;
pub use lazy::{LabelSource, LazyLabels};
pub use list::{LabelMapping, LabelsList, ListCache, MappedList};
pub use merged::MergedLabels;
pub use pairs::Pairs;
use storage::LabelStorage;
pub use string_list::StringList;

/// The label that holds a metric's name.
pub const METRIC_NAME: &str = "__name__";

/// The byte that separates names and values in hashes. It cannot occur in UTF-8, so the encoding is
/// unambiguous.
const SEPARATOR: u8 = 0xff;

/// Converts text to a label name as Prometheus does, replacing other characters than ASCII letters and digits
/// with `_`.
#[must_use]
pub fn sanitized(name: &str) -> String {
    name.chars().map(|character| if character.is_ascii_alphanumeric() { character } else { '_' }).collect()
}

/// An immutable label set. Names are unique and sorted bytewise. Values are never empty, because an empty
/// value means that the label is absent. Cloning only increments reference counts.
#[derive(Clone)]
pub struct Labels {
    /// The labels shared with other sets.
    base: Option<Arc<LabelStorage>>,
    /// The differences from the base. An empty value hides a label of the base.
    own: Arc<LabelStorage>,
}

impl Default for Labels {
    fn default() -> Self {
        static EMPTY: LazyLock<Arc<LabelStorage>> =
            LazyLock::new(|| Arc::new(LabelStorage::new(None, std::iter::empty())));
        Self { base: None, own: EMPTY.clone() }
    }
}

impl Labels {
    /// Returns the empty set.
    #[must_use]
    pub fn empty() -> Self {
        Self::default()
    }

    /// Returns the value of `name`, if present.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.own.get(name).or_else(|| self.base.as_ref()?.get(name));
        found.filter(|value| !value.is_empty())
    }

    /// All pairs in name order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        let base = self.base.as_deref().map(LabelStorage::iter).into_iter().flatten();
        MergedLabels::new(self.own.iter(), base).filter(|(_, value)| !value.is_empty())
    }

    /// Returns the number of labels.
    #[must_use]
    pub fn len(&self) -> usize {
        self.own.summary.len
    }

    /// Returns whether there are no labels.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A hash that is the same on every node and in every version.
    #[must_use]
    pub fn stable_hash(&self) -> u64 {
        hash_pairs(self.iter())
    }

    /// A stable hash of the labels whose names pass `keep`.
    #[must_use]
    pub fn stable_hash_of(&self, keep: impl Fn(&str) -> bool) -> u64 {
        hash_pairs(self.iter().filter(|(name, _)| keep(name)))
    }

    /// Returns a builder that starts from this set. The result shares the unchanged labels with this set.
    #[must_use]
    pub fn to_builder(&self) -> LabelsBuilder {
        LabelsBuilder::from_parts(self.base.as_ref(), &self.own)
    }

    /// Returns whether one set is a clone of the other, without reading their labels.
    #[inline]
    fn is_identical(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.own, &other.own)
            && self.base.as_ref().map(Arc::as_ptr) == other.base.as_ref().map(Arc::as_ptr)
    }
}

/// Returns the stable hash of pairs that are sorted by name.
pub fn hash_pairs<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
    let mut hasher = Xxh3Default::new();
    for (name, value) in pairs {
        hasher.update(name.as_bytes());
        hasher.update(&[SEPARATOR]);
        hasher.update(value.as_bytes());
        hasher.update(&[SEPARATOR]);
    }
    hasher.digest()
}

impl<N: Into<Box<str>>, V: Into<Box<str>>> FromIterator<(N, V)> for Labels {
    fn from_iter<T: IntoIterator<Item = (N, V)>>(pairs: T) -> Self {
        pairs.into_iter().collect::<LabelsBuilder>().build()
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (i, (name, value)) in self.iter().enumerate() {
            if i > 0 {
                f.write_str(", ")?;
            }
            write!(f, "{name}={value:?}")?;
        }
        f.write_str("}")
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl PartialEq for Labels {
    fn eq(&self, other: &Self) -> bool {
        self.is_identical(other) || (self.own.summary == other.own.summary && self.iter().eq(other.iter()))
    }
}

impl Eq for Labels {}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.own.summary.hash);
    }
}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Labels {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn abc() -> Labels {
        [("b", "2"), ("a", "1"), ("c", ""), ("b", "3")].into_iter().collect()
    }

    #[test]
    fn collect_sorts_drops_empty_values_and_keeps_last() {
        assert_eq!(abc().iter().collect::<Vec<_>>(), [("a", "1"), ("b", "3")]);
        assert_eq!(abc().get("b"), Some("3"));
        assert_eq!(abc().get("c"), None);
    }

    #[test]
    fn stable_hash_depends_on_bytes_and_boundaries() {
        let one: Labels = [("ab", "c")].into_iter().collect();
        let other: Labels = [("a", "bc")].into_iter().collect();
        assert_ne!(one.stable_hash(), other.stable_hash());
        assert_eq!(abc().stable_hash(), abc().to_builder().build().stable_hash());
        assert_eq!(
            abc().stable_hash_of(|name| name == "a"),
            [("a", "1")].into_iter().collect::<Labels>().stable_hash()
        );
    }

    #[test]
    fn the_stable_hash_is_the_same_in_every_version() {
        // A fixed vector: nodes of different versions must agree on keys.
        let labels: Labels = [("__address__", "10.0.0.1:9100"), ("job", "node")].into_iter().collect();
        assert_eq!(labels.stable_hash(), 2_476_564_684_013_150_019);
    }

    #[test]
    fn setting_an_empty_value_removes() {
        let mut builder = abc().to_builder();
        builder.set("a", "").set("z", "26").set("b", "4");
        assert_eq!(builder.iter().collect::<Vec<_>>(), [("b", "4"), ("z", "26")]);
    }

    #[test]
    fn display_quotes_values() {
        let labels: Labels = [("a", "x\"y")].into_iter().collect();
        assert_eq!(labels.to_string(), r#"{a="x\"y"}"#);
    }
}
