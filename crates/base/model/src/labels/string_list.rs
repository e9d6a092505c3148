//! Lists of strings in a single allocation. Lists of label names are interned process-wide, because the pods
//! of one template share the same forty or so names.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

use xxhash_rust::xxh3::xxh3_64;

/// An immutable list of strings. Body size limits keep it far below the 4 GiB that `ends` can address.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct StringList {
    text: Box<str>,
    ends: Box<[u32]>,
}

impl StringList {
    pub fn get(&self, index: usize) -> &str {
        let start = if index == 0 { 0 } else { self.ends[index - 1] };
        &self.text[start as usize..self.ends[index] as usize]
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> + Clone {
        let mut start = 0;
        self.ends.iter().map(move |end| {
            let item = &self.text[start as usize..*end as usize];
            start = *end;
            item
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
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            match self.get(middle).cmp(text) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// Interns the list. The shared copy lives as long as it is in use.
    pub fn intern(self) -> Arc<Self> {
        let hash = xxh3_64(self.text.as_bytes()).wrapping_add(self.ends.len() as u64);
        let mut shard = InternShard::lock(hash);
        if let Some(existing) = shard.lists.get(&hash).and_then(Weak::upgrade).filter(|list| **list == self) {
            return existing;
        }
        shard.sweep_unused();
        let list = Arc::new(self);
        shard.lists.insert(hash, Arc::downgrade(&list));
        list
    }
}

impl<'a> FromIterator<&'a str> for StringList {
    fn from_iter<T: IntoIterator<Item = &'a str>>(texts: T) -> Self {
        let mut text = String::new();
        let ends = texts.into_iter().map(|item| {
            text.push_str(item);
            text.len() as u32
        });
        let ends = ends.collect();
        Self { text: text.into(), ends }
    }
}

/// One shard of the interned lists, keyed by the hash of their text.
struct InternShard {
    lists: HashMap<u64, Weak<StringList>>,
    /// The number of entries at which unused lists are swept.
    sweep_at: usize,
}

/// The table is sharded so that threads that build sets with different names rarely contend.
const SHARDS: usize = 16;
const MIN_SWEEP: usize = 64;

impl InternShard {
    fn lock(hash: u64) -> MutexGuard<'static, Self> {
        static INTERNED: LazyLock<[Mutex<InternShard>; SHARDS]> = LazyLock::new(|| {
            std::array::from_fn(|_| Mutex::new(InternShard { lists: HashMap::new(), sweep_at: MIN_SWEEP }))
        });
        INTERNED[hash as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sweep_unused(&mut self) {
        if self.lists.len() >= self.sweep_at {
            self.lists.retain(|_, list| list.strong_count() > 0);
            self.sweep_at = (2 * self.lists.len()).max(MIN_SWEEP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(texts: &[&str]) -> StringList {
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
        let item = list(&["shared", "list"]).intern();
        assert!(Arc::ptr_eq(&item, &list(&["shared", "list"]).intern()));
        assert_ne!(item, list(&["share", "dlist"]).intern());
    }

    #[test]
    fn unused_lists_are_swept() {
        for number in 0..100_000 {
            list(&[&format!("unused {number}")]).intern();
        }
        let lists: usize = (0..SHARDS as u64).map(|shard| InternShard::lock(shard).lists.len()).sum();
        assert!(lists < 10_000, "{lists}");
    }
}
