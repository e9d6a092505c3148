//! Decides which objects of a watch fit into the memory budget.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use memory::Budget;
use tokio::time::Instant;

use crate::error::RequestError;

/// The memory of an object in the indexes of its consumers, while they are built. The object itself is in the
/// measured usage once it has been read, and its targets are admitted separately.
const INDEX_BYTES: usize = 320;
/// The memory of a typical object that has yet to be read, including [`INDEX_BYTES`] and its targets.
const OBJECT_BYTES: usize = 1536;
/// The memory limit that a pod takes with its endpoints and targets (docs/operate/sizing.md).
const LIMIT_BYTES_PER_POD: usize = 3072;
/// During a shortage, a set may still grow by its size divided by this. A rollout creates pods before it deletes
/// others, and a single omitted one would cost a whole list.
const SURGE_DIVISOR: usize = 100;
/// The minimum time between lists that a shortage of memory causes. Each can be a gigabyte.
const RELIST_INTERVAL: Duration = Duration::from_secs(60);
const REMEDY: &str =
    "raise --memory.limit, or select fewer objects by namespace or with label and field selectors";

/// Describes that `bytes` are missing for `subject`, with the remedies.
#[must_use]
pub fn shortage_message(subject: &str, bytes: usize) -> String {
    format!("not enough memory for {subject}: about {} MiB is needed; {REMEDY}", bytes.div_ceil(1 << 20))
}

/// Tracks the objects that one watch omits.
pub(crate) struct Admission {
    budget: &'static Budget,
    /// The hashes of their keys.
    omitted: BTreeSet<u64>,
    /// The size that the set may have during the current shortage, so that new objects replace deleted ones.
    ceiling: Option<usize>,
    /// The number of new objects in the list that is being read.
    unpublished: usize,
    listed_at: Instant,
}

impl Admission {
    pub fn new(budget: &'static Budget) -> Self {
        Self { budget, omitted: BTreeSet::new(), ceiling: None, unpublished: 0, listed_at: Instant::now() }
    }

    /// Starts a list, which offers the omitted objects again.
    pub fn begin_list(&mut self) {
        self.omitted.clear();
        self.unpublished = 0;
    }

    /// Records that a list has been published.
    pub fn end_list(&mut self) {
        self.unpublished = 0;
        self.listed_at = Instant::now();
    }

    /// Checks that the first list may have `count` objects. It is accepted or rejected as a whole.
    pub fn admit_first_list(&self, count: usize) -> Result<(), RequestError> {
        self.budget.admit_growth(0, count * INDEX_BYTES).map_err(|_| {
            // The length of the list is unknown, and reading all of it would burden the API server.
            let mib = (10_000 * LIMIT_BYTES_PER_POD).div_ceil(1 << 20);
            let message = format!(
                "not enough memory for {count} or more objects: about {mib} MiB is needed per 10,000; {REMEDY}"
            );
            RequestError { retry_after: Some(RELIST_INTERVAL), ..RequestError::new(message) }
        })
    }

    /// Like [`Self::admit`], for a new object in a later list.
    pub fn admit_listed(&mut self, key: &str, published: usize) -> bool {
        let fits = self.admit(key, published);
        self.unpublished += usize::from(fits);
        fits
    }

    /// Returns whether a new object may join the `published` ones, and otherwise records it as omitted.
    pub fn admit(&mut self, key: &str, published: usize) -> bool {
        let count = published + self.unpublished + 1;
        let has_memory = self.budget.admit_growth(published * INDEX_BYTES, count * INDEX_BYTES).is_ok();
        if has_memory && self.omitted.is_empty() {
            self.ceiling = None;
        }

        let fits = has_memory || count <= *self.ceiling.get_or_insert(published + published / SURGE_DIVISOR);
        if fits {
            self.forget(key);
        } else {
            self.omitted.insert(hash(key));
        }
        fits
    }

    /// Records that an object is no longer missing.
    pub fn forget(&mut self, key: &str) {
        self.omitted.remove(&hash(key));
    }

    /// Returns the memory that the omitted objects need.
    pub fn missing_bytes(&self) -> usize {
        self.omitted.len() * OBJECT_BYTES
    }

    /// Returns whether the omitted objects would fit now. A watch does not send them again.
    pub fn should_relist(&self) -> bool {
        !self.omitted.is_empty()
            && self.listed_at.elapsed() >= RELIST_INTERVAL
            && self.missing_bytes() <= self.budget.capacity_for_growth()
    }
}

fn hash(key: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortage_admits_one_surge_and_no_further_growth() {
        static BUDGET: Budget = Budget::new(64 << 10);
        BUDGET.observe(BUDGET.limit());
        let mut admission = Admission::new(&BUDGET);

        assert!((1000..1010).all(|published| admission.admit("surge", published)));
        assert_eq!(admission.missing_bytes(), 0);

        for _ in 0..2 {
            assert!(!admission.admit("growth", 1010));
            admission.forget("growth");
        }
    }
}
