//! A list for the per-key state that most keys lack.

use std::ops::Deref;

/// A list that takes one word while it is empty.
#[derive(Debug)]
pub(super) struct ThinList<T>(Option<Box<Items<T>>>);

#[derive(Debug)]
struct Items<T>(Box<[T]>);

impl<T> Default for ThinList<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Deref for ThinList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        match &self.0 {
            Some(items) => &items.0,
            None => &[],
        }
    }
}

impl<T> FromIterator<T> for ThinList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let items: Box<[T]> = items.into_iter().collect();
        if items.is_empty() { Self(None) } else { Self(Some(Box::new(Items(items)))) }
    }
}

impl<T: Copy> ThinList<T> {
    pub(super) fn push(&mut self, item: T) {
        *self = self.iter().copied().chain([item]).collect();
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        if !self.iter().all(&keep) {
            *self = self.iter().copied().filter(keep).collect();
        }
    }

    pub(super) fn clear(&mut self) {
        self.0 = None;
    }
}
