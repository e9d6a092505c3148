//! Arrays. A large list that a component exports stays in the component's own representation, so passing it
//! on or concatenating it does not depend on its length.

use std::any::Any;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use super::Value;

/// A list of capsules that is converted to values only if an expression reads its items.
pub trait LazyItems: Any + Send + Sync {
    /// Returns the number of items.
    fn count(&self) -> usize;

    /// Converts the items.
    fn to_values(&self) -> Vec<Value>;

    /// Returns whether `other` has equal items.
    fn equals(&self, other: &dyn LazyItems) -> bool;

    /// Returns `self` for downcasting.
    fn as_any(&self) -> &dyn Any;
}

/// A run of consecutive items of an array.
#[derive(Clone)]
pub enum Segment {
    /// Ordinary values.
    Values(Arc<[Value]>),
    /// A list in a component's representation.
    Lazy(Arc<dyn LazyItems>),
}

impl Segment {
    fn count(&self) -> usize {
        match self {
            Self::Values(values) => values.len(),
            Self::Lazy(items) => items.count(),
        }
    }

    fn to_values(&self) -> Vec<Value> {
        match self {
            Self::Values(values) => values.to_vec(),
            Self::Lazy(items) => items.to_values(),
        }
    }
}

/// The items of an array. Dereferencing converts lazy items, once.
#[derive(Default)]
pub struct Array {
    /// Empty unless the array contains lazy items.
    segments: Vec<Segment>,
    items: OnceLock<Vec<Value>>,
}

impl Array {
    /// Creates an array of lazy items.
    pub fn lazy(items: impl LazyItems) -> Self {
        Self { segments: vec![Segment::Lazy(Arc::new(items))], items: OnceLock::new() }
    }

    /// Concatenates arrays without converting lazy items.
    pub(crate) fn concat(arrays: &[&Self]) -> Self {
        if arrays.iter().all(|array| array.segments.is_empty()) {
            return Self::from(arrays.iter().flat_map(|array| array.iter().cloned()).collect::<Vec<_>>());
        }
        let mut segments = Vec::new();
        for array in arrays.iter().filter(|array| !array.is_empty()) {
            if array.segments.is_empty() {
                segments.push(Segment::Values(array.iter().cloned().collect()));
            } else {
                segments.extend_from_slice(&array.segments);
            }
        }
        Self { segments, items: OnceLock::new() }
    }

    /// Returns the segments, or `None` if the array contains only ordinary values.
    #[must_use]
    pub fn segments(&self) -> Option<&[Segment]> {
        (!self.segments.is_empty()).then_some(self.segments.as_slice())
    }

    /// Returns the number of items without converting them.
    #[must_use]
    pub fn len(&self) -> usize {
        self.items.get().map_or_else(|| self.segments.iter().map(Segment::count).sum(), Vec::len)
    }

    /// Returns whether there are no items.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Compares ordinary values with `is_same`. Lazy items are converted only if the arrays have the same
    /// length but different segments.
    #[must_use]
    pub fn eq_by(&self, other: &Self, is_same: fn(&Value, &Value) -> bool) -> bool {
        if self.len() != other.len() {
            return false;
        }
        let are_same = |left: &[Value], right: &[Value]| {
            left.iter().zip(right).all(|(left, right)| is_same(left, right))
        };
        let mut compared = 0;
        for (left, right) in self.segments.iter().zip(&other.segments) {
            let is_equal = match (left, right) {
                _ if left.count() != right.count() => break,
                (Segment::Lazy(left), Segment::Lazy(right)) => left.equals(&**right),
                (Segment::Values(left), Segment::Values(right)) => are_same(left, right),
                _ => break,
            };
            if !is_equal {
                return false;
            }
            compared += left.count();
        }
        compared == self.len() || are_same(&self.items()[compared..], &other.items()[compared..])
    }

    fn items(&self) -> &[Value] {
        self.items
            .get_or_init(|| self.segments.iter().flat_map(Segment::to_values).collect::<Vec<_>>())
            .as_slice()
    }
}

impl From<Vec<Value>> for Array {
    fn from(items: Vec<Value>) -> Self {
        Self { segments: Vec::new(), items: OnceLock::from(items) }
    }
}

impl Deref for Array {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        self.items()
    }
}

impl PartialEq for Array {
    fn eq(&self, other: &Self) -> bool {
        self.eq_by(other, |left, right| left == right)
    }
}

impl fmt::Debug for Array {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.items()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(PartialEq)]
    struct Flags(Vec<bool>);

    impl LazyItems for Flags {
        fn count(&self) -> usize {
            self.0.len()
        }

        fn to_values(&self) -> Vec<Value> {
            self.0.iter().copied().map(Value::Bool).collect()
        }

        fn equals(&self, other: &dyn LazyItems) -> bool {
            other.as_any().downcast_ref::<Self>() == Some(self)
        }

        fn as_any(&self) -> &dyn Any {
            self
        }
    }

    fn plain(flags: &[bool]) -> Array {
        Array::from(Flags(flags.to_vec()).to_values())
    }

    #[test]
    fn concatenation_and_comparison_do_not_convert_lazy_items() {
        let lazy = Array::lazy(Flags(vec![true, false]));
        let concat = |last| Array::concat(&[&lazy, &plain(&[]), &plain(&[last])]);
        let (array, equal, different) = (concat(true), concat(true), concat(false));
        assert_eq!(array.len(), 3);
        assert!(array == equal && array != different);
        assert!([&lazy, &array, &equal, &different].iter().all(|array| array.items.get().is_none()));
    }

    #[test]
    fn equality_is_independent_of_segments() {
        let array = Array::concat(&[&Array::lazy(Flags(vec![true, false])), &plain(&[true])]);
        assert_eq!(array, plain(&[true, false, true]));
        assert_eq!(array, Array::lazy(Flags(vec![true, false, true])));
        assert_ne!(array, Array::lazy(Flags(vec![true, false, false])));
        assert_eq!(Array::lazy(Flags(Vec::new())), Array::default());
    }
}
