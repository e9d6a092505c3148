//! Name-value pairs that allow empty values. They are the storage of a label set, and also hold the labels
//! and annotations of external objects.

use std::fmt;
use std::sync::{Arc, LazyLock};

use super::string_list::StringList;

/// An immutable list of name-value pairs, sorted by unique name. Lists with the same names share the storage
/// of the names.
#[derive(PartialEq, Eq, Hash)]
pub struct Pairs {
    names: Arc<StringList>,
    values: StringList,
}

impl Default for Pairs {
    fn default() -> Self {
        static NO_NAMES: LazyLock<Arc<StringList>> = LazyLock::new(Arc::default);
        Self { names: NO_NAMES.clone(), values: StringList::default() }
    }
}

impl Pairs {
    /// Creates a list from pairs that are already sorted by unique name.
    pub(super) fn from_sorted<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> Self {
        let names = StringList::new(pairs.clone().map(|(name, _)| name)).intern();
        Self { names, values: StringList::new(pairs.map(|(_, value)| value)) }
    }

    /// Returns the value of `name`, if present.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.names.position(name).ok().map(|index| self.values.get(index))
    }

    /// All pairs in name order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.names.iter().zip(self.values.iter())
    }

    /// Returns whether there are no pairs.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }
}

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for Pairs {
    /// For duplicate names, the last value wins.
    fn from_iter<T: IntoIterator<Item = (N, V)>>(pairs: T) -> Self {
        let mut pairs: Vec<(N, V)> = pairs.into_iter().collect();
        pairs.reverse();
        pairs.sort_by(|a, b| a.0.as_ref().cmp(b.0.as_ref()));
        pairs.dedup_by(|later, first| later.0.as_ref() == first.0.as_ref());
        Self::from_sorted(pairs.iter().map(|(name, value)| (name.as_ref(), value.as_ref())))
    }
}

impl fmt::Debug for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
