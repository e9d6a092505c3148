//! Lists of strings in a single allocation. Lists of label names are interned process-wide, because the pods
//! of one template share the same forty or so names.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

use xxhash_rust::xxh3::xxh3_64;

/// An immutable list of strings. Body size limits keep it far below the 4 GiB that `ends` can address.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Texts {
    text: Box<str>,
    ends: Box<[u32]>,
}

impl Texts {
    pub fn get(&self, at: usize) -> &str {
        let start = if at == 0 { 0 } else { self.ends[at - 1] };
        &self.text[start as usize..self.ends[at] as usize]
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> + Clone {
        let mut start = 0;
        self.ends.iter().map(move |end| {
            let one = &self.text[start as usize..*end as usize];
            start = *end;
            one
        })
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Binary-searches a sorted list. The error is the insertion index.
    pub fn position(&self, text: &str) -> Result<usize, usize> {
        let (mut from, mut to) = (0, self.len());
        while from < to {
            let middle = from.midpoint(to);
            match self.get(middle).cmp(text) {
                std::cmp::Ordering::Less => from = middle + 1,
                std::cmp::Ordering::Greater => to = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(from)
    }

    /// Interns the list. The shared copy lives as long as it is in use.
    pub fn shared(self) -> Arc<Self> {
        let hash = xxh3_64(self.text.as_bytes()).wrapping_add(self.ends.len() as u64);
        let mut known = Known::lock(hash);
        if let Some(same) = known.lists.get(&hash).and_then(Weak::upgrade).filter(|list| **list == self) {
            return same;
        }
        known.forget_unused();
        let list = Arc::new(self);
        known.lists.insert(hash, Arc::downgrade(&list));
        list
    }
}

impl<'a> FromIterator<&'a str> for Texts {
    fn from_iter<T: IntoIterator<Item = &'a str>>(texts: T) -> Self {
        let mut text = String::new();
        let ends = texts.into_iter().map(|one| {
            text.push_str(one);
            text.len() as u32
        });
        let ends = ends.collect();
        Self { text: text.into(), ends }
    }
}

/// One shard of the interned lists, keyed by the hash of their text.
struct Known {
    lists: HashMap<u64, Weak<Texts>>,
    /// The number of entries at which unused lists are swept.
    full: usize,
}

/// The table is sharded so that threads that build sets with different names rarely contend.
const SHARDS: usize = 16;
const FULL: usize = 64;

impl Known {
    fn lock(hash: u64) -> MutexGuard<'static, Self> {
        static KNOWN: LazyLock<[Mutex<Known>; SHARDS]> = LazyLock::new(|| {
            std::array::from_fn(|_| Mutex::new(Known { lists: HashMap::new(), full: FULL }))
        });
        KNOWN[hash as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn forget_unused(&mut self) {
        if self.lists.len() >= self.full {
            self.lists.retain(|_, list| list.strong_count() > 0);
            self.full = (2 * self.lists.len()).max(FULL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(texts: &[&str]) -> Texts {
        texts.iter().copied().collect()
    }

    #[test]
    fn list_supports_iteration_and_binary_search() {
        let texts = list(&["a", "", "ö", "zz"]);
        assert_eq!(texts.iter().collect::<Vec<_>>(), ["a", "", "ö", "zz"]);
        let sorted = list(&["a", "c", "ö"]);
        assert_eq!(
            ["a", "b", "ö", "x", ""].map(|text| sorted.position(text)),
            [Ok(0), Err(1), Ok(2), Err(2), Err(0)]
        );
    }

    #[test]
    fn equal_lists_are_interned_once() {
        let one = list(&["shared", "list"]).shared();
        assert!(Arc::ptr_eq(&one, &list(&["shared", "list"]).shared()));
        assert_ne!(one, list(&["share", "dlist"]).shared());
    }

    #[test]
    fn unused_lists_are_swept() {
        for number in 0..100_000 {
            list(&[&format!("unused {number}")]).shared();
        }
        let lists: usize = (0..SHARDS as u64).map(|shard| Known::lock(shard).lists.len()).sum();
        assert!(lists < 10_000, "{lists}");
    }
}
