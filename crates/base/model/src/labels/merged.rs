//! Merges two sorted label lists.

use std::iter::Peekable;

/// An iterator that merges two label lists in name order. For a name in both lists, the first list wins, as a
/// series' own label overrides an external label in Prometheus.
#[derive(Clone, Debug)]
pub struct MergedLabels<'a, A, B>
where
    A: Iterator<Item = (&'a str, &'a str)>,
    B: Iterator<Item = (&'a str, &'a str)>,
{
    own: Peekable<A>,
    other: Peekable<B>,
}

impl<'a, A, B> MergedLabels<'a, A, B>
where
    A: Iterator<Item = (&'a str, &'a str)>,
    B: Iterator<Item = (&'a str, &'a str)>,
{
    /// Creates the iterator. Both lists must be sorted by name.
    pub fn new(own: A, other: B) -> Self {
        Self { own: own.peekable(), other: other.peekable() }
    }
}

impl<'a, A, B> Iterator for MergedLabels<'a, A, B>
where
    A: Iterator<Item = (&'a str, &'a str)>,
    B: Iterator<Item = (&'a str, &'a str)>,
{
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let (Some(own), Some(other)) = (self.own.peek(), self.other.peek()) else {
            return self.own.next().or_else(|| self.other.next());
        };
        if own.0 > other.0 {
            return self.other.next();
        }
        if own.0 == other.0 {
            self.other.next();
        }
        self.own.next()
    }
}
