//! Decides which objects of a watch fit into the memory budget, and when a shortage requires another list.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use memory::{Budget, Charge, ChargeKind, Shrinkage};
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
/// A list is worth its cost once the deleted objects had the memory limit divided by this.
const MIN_FREED_DIVISOR: usize = 64;
/// The most that the targets of an omitted object are assumed to need in scrape jobs.
const MAX_TARGET_BYTES: usize = 4 << 10;
const REMEDY: &str =
    "raise --memory.limit, or select fewer objects by namespace or with label and field selectors";

/// Describes that `bytes` are missing for `subject`, with the remedies.
#[must_use]
pub fn shortage_message(subject: &str, bytes: usize) -> String {
    let mib = bytes.div_ceil(1 << 20);
    let limit = memory::budget().describe_sufficient_limit(bytes);

    format!("not enough memory for {subject}: about {mib} MiB is needed, and {limit}; {REMEDY}")
}

/// Why a working watch is replaced with a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relist {
    /// The omitted objects fit now. A watch does not send them again.
    Omitted,
    /// The objects that remain after a spike are scattered over the heap, and the listed ones replace them.
    Compaction,
}

/// Tracks the objects that one watch omits.
pub(crate) struct OmittedObjects {
    budget: &'static Budget,
    /// The hashes of their keys.
    omitted: BTreeSet<u64>,
    /// The size that the set may have during the current shortage, so that new objects replace deleted ones.
    ceiling: Option<usize>,
    /// The number of new objects in the list that is being read.
    unpublished: usize,
    listed_at: Instant,
    /// The number of published objects.
    published: usize,
    shrinkage: Shrinkage,
    undiscovered_targets: Charge,
}

impl OmittedObjects {
    pub fn new(budget: &'static Budget) -> Self {
        Self {
            budget,
            omitted: BTreeSet::new(),
            ceiling: None,
            unpublished: 0,
            listed_at: Instant::now(),
            published: 0,
            shrinkage: Shrinkage::default(),
            undiscovered_targets: budget.charge(ChargeKind::UndiscoveredTargets, 0),
        }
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
        // A list starts without omitted objects, which does not mean that the shortage has ended.
        let ceiling = self.ceiling;
        let fits = self.admit(key, published);
        self.ceiling = self.ceiling.or(ceiling);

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

    /// Records the number of published objects. Omitted ones presumably have as many targets as those.
    pub fn record_published(&mut self, published: usize) {
        self.published = published;
        self.shrinkage.record(published);

        let targets =
            self.budget.charged(ChargeKind::Targets) + self.budget.charged(ChargeKind::OmittedTargets);
        let per_object = (targets / published.max(1)).min(MAX_TARGET_BYTES);
        self.undiscovered_targets.resize(self.omitted.len() * per_object);
    }

    /// Returns whether a list can become due without a further event.
    pub fn may_need_relist(&self) -> bool {
        !self.omitted.is_empty() || self.has_freed_much()
    }

    /// Returns whether the omitted objects should be listed, because they fit now.
    pub fn should_relist(&self) -> bool {
        self.listed_at.elapsed() >= RELIST_INTERVAL && self.omitted_fit()
    }

    /// Returns the list that the end of a spike requires. Call this every few seconds. Each result needs
    /// another spike, which bounds the rate of these lists.
    pub fn relist_after_spike(&mut self, is_compactable: bool) -> Option<Relist> {
        if !self.shrinkage.check_ended() || !self.has_freed_much() {
            return None;
        }

        // A list that fetches omitted objects also compacts, because no second one follows.
        let copies = self.published * OBJECT_BYTES;
        let relist = if !is_compactable {
            self.omitted_fit().then_some(Relist::Omitted)?
        } else if self.budget.admits_compaction(copies) {
            Relist::Compaction
        } else {
            let fits = self.omitted_fit() && copies <= self.budget.capacity_for_growth();
            fits.then_some(Relist::Compaction)?
        };

        self.shrinkage.reset();
        Some(relist)
    }

    fn has_freed_much(&self) -> bool {
        self.shrinkage.lost_items() * OBJECT_BYTES > self.budget.share(MIN_FREED_DIVISOR)
    }

    /// Returns whether there are omitted objects, and all would be admitted. Those that replace deleted ones
    /// reuse their memory, even if the usage has not fallen.
    fn omitted_fit(&self) -> bool {
        let replace_deleted =
            self.ceiling.is_some_and(|ceiling| self.published + self.omitted.len() <= ceiling);

        !self.omitted.is_empty()
            && (replace_deleted || self.missing_bytes() <= self.budget.capacity_for_growth())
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
        let mut admission = OmittedObjects::new(&BUDGET);

        assert!((1000..1010).all(|published| admission.admit("surge", published)));
        assert_eq!(admission.missing_bytes(), 0);

        for _ in 0..2 {
            assert!(!admission.admit("growth", 1010));
            admission.forget("growth");
        }
    }

    #[test]
    fn end_of_a_spike_causes_one_list_once_the_copies_fit() {
        static BUDGET: Budget = Budget::new(64 << 20);
        BUDGET.observe(BUDGET.percent(94));
        let mut admission = OmittedObjects::new(&BUDGET);
        let mut check = |published| {
            admission.record_published(published);
            admission.relist_after_spike(true)
        };

        assert_eq!([10_000, 2000, 2000].map(&mut check), [None; 3]);

        BUDGET.observe(BUDGET.percent(85));
        assert_eq!([2000, 2000].map(&mut check), [Some(Relist::Compaction), None]);
        assert_eq!([1400, 1400].map(&mut check), [None; 2], "too little was freed");
    }

    #[test]
    fn omitted_objects_replace_deleted_ones_although_the_usage_stays_high() {
        static BUDGET: Budget = Budget::new(64 << 20);
        BUDGET.observe(BUDGET.percent(80));
        let mut admission = OmittedObjects::new(&BUDGET);
        admission.record_published(10_000);
        assert!(admission.admit("surge", 10_000) && !admission.admit("omitted", 10_100));
        assert_eq!(admission.relist_after_spike(false), None);

        admission.record_published(2000);

        assert_eq!([(); 2].map(|()| admission.relist_after_spike(false)), [None, Some(Relist::Omitted)]);
    }
}
