//! Reassembles rows into a batch. Modified label sets are cached, so that each is built only once.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use component::Fanout;
use hashbrown::{DefaultHashBuilder, HashMap, HashSet, HashTable};
use memory::{Budget, CachePolicy, Charge, ChargeKind};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs, Pairs};
use model::{Labels, Receipt};
use parking_lot::Mutex;

use super::row::{Origin, Row, Text};
use super::row_labels::{KeptNamesId, RowLabels};

/// The cached label sets use at most this fraction of the memory limit. A label that differs on most lines
/// would fill any cache.
const CACHED_DIVISOR: usize = 16;
/// The hashes of label sets that have been seen once use at most this fraction of the memory limit.
const SEEN_DIVISOR: usize = 512;
/// The estimated memory of a hash in the admission filter.
const SEEN_BYTES: usize = 16;
/// The estimated memory of the allocations and table slots of a cached label set, or of one of its labels.
const OVERHEAD_BYTES: usize = 64;
/// How often the cache is emptied, so that it does not keep the sets of deleted pods.
const CLEAR_INTERVAL: Duration = Duration::from_secs(300);
/// The number of recent label sets that a row is compared with before the cache lookup.
const RECENT_LABEL_SETS: usize = 4;

/// A cache of label sets, keyed by the original labels and the changes to them.
pub(super) struct LabelSetCache {
    cache: Mutex<Cache>,
    hasher: DefaultHashBuilder,
}

struct Cache {
    cached: HashTable<CachedLabelSet>,
    cached_bytes: usize,
    /// The admission filter. A set is cached the second time it is seen, so that those of single lines do not
    /// fill the cache.
    seen: HashSet<u64>,
    cleared_at: Option<Instant>,
    budget: &'static Budget,
    charge: Charge,
}

impl Cache {
    /// Returns whether to cache a new label set. A full cache keeps its sets: streams are read in turn, so
    /// each would be evicted before its next use.
    fn admits(&mut self, hash: u64) -> bool {
        if self.budget.cache_policy() != CachePolicy::Grow
            || self.cached_bytes >= self.budget.share(CACHED_DIVISOR)
        {
            return false;
        }
        if self.seen.remove(&hash) {
            return true;
        }

        if self.seen.len() * SEEN_BYTES < self.budget.share(SEEN_DIVISOR) {
            self.seen.insert(hash);
            self.update_charge();
        }
        false
    }

    fn insert(&mut self, entry: CachedLabelSet) {
        self.cached_bytes += entry.memory_size();
        self.cached.insert_unique(entry.hash, entry, |cached| cached.hash);
        self.update_charge();
    }

    fn clear(&mut self) {
        self.cached = HashTable::new();
        self.cached_bytes = 0;
        self.seen = HashSet::new();
        self.update_charge();
    }

    fn update_charge(&mut self) {
        self.charge.resize(self.cached_bytes + self.seen.len() * SEEN_BYTES);
    }
}

struct CachedLabelSet {
    hash: u64,
    base: Labels,
    kept: Option<KeptNamesId>,
    changes: Box<[(Box<str>, Box<str>)]>,
    labels: Labels,
}

impl CachedLabelSet {
    /// Includes the original labels, which the entry keeps alive after their stream has ended.
    fn memory_size(&self) -> usize {
        let original: usize = self.base.iter().map(|(name, value)| name.len() + value.len()).sum();
        let changed: usize =
            self.changes.iter().map(|(name, value)| OVERHEAD_BYTES + name.len() + value.len()).sum();

        // `labels` has a second copy of the changes.
        size_of::<Self>() + OVERHEAD_BYTES + original + 2 * changed
    }
}

/// The rows that have passed all stages. Only the output fields are kept, so that the next row reuses the
/// remaining memory while it is still in the CPU cache.
pub(super) struct Batch<'a> {
    label_cache: &'a LabelSetCache,
    lines: Vec<Line<'a>>,
    streams: Vec<Labels>,
    stream_indexes: HashMap<Labels, u32>,
    /// The most recent label sets with their stream indexes. Most batches have few streams.
    recent: VecDeque<(RowLabels<'a>, u32)>,
    /// The structured metadata of all rows.
    metadata: Vec<(Text<'a>, Text<'a>)>,
    /// The part of `metadata` for each row that has any.
    metadata_ranges: Vec<Range<usize>>,
    /// The receipts of the rows, by stream, so that a later component can buffer one stream by itself.
    receipts: Vec<StreamReceipts<'a>>,
}

/// The receipts of the rows of one stream.
#[derive(Default)]
struct StreamReceipts<'a> {
    receipts: Vec<Receipt>,
    /// The borrowed receipt that was added last. Consecutive rows usually share it.
    last: Option<&'a Receipt>,
}

impl<'a> StreamReceipts<'a> {
    fn add(&mut self, origin: &mut Origin<'a>) {
        match *origin {
            Origin::Held(ref mut held) => self.receipts.append(&mut held.take()),
            Origin::Batch(receipt) => {
                if !self.last.is_some_and(|last| std::ptr::eq(last, receipt)) {
                    self.last = Some(receipt);
                    if receipt.is_tracked() {
                        self.receipts.push(receipt.clone());
                    }
                }
            }
        }
    }
}

/// Like [`Entry`], but may own its text.
struct Line<'a> {
    time: i64,
    text: Text<'a>,
    stream: u32,
    metadata: u32,
}

impl<'a> Batch<'a> {
    /// Creates a batch with capacity for `rows` rows.
    pub fn new(label_cache: &'a LabelSetCache, rows: usize) -> Self {
        label_cache.clear_if_due(Instant::now());

        Self {
            label_cache,
            lines: Vec::with_capacity(rows),
            streams: Vec::new(),
            stream_indexes: HashMap::new(),
            recent: VecDeque::new(),
            metadata: Vec::new(),
            metadata_ranges: Vec::new(),
            receipts: Vec::new(),
        }
    }

    pub fn push(&mut self, row: &mut Row<'a>) {
        let mut metadata = 0;
        if !row.metadata.is_empty() {
            let start = self.metadata.len();
            self.metadata.append(&mut row.metadata);
            self.metadata_ranges.push(start..self.metadata.len());
            metadata = self.metadata_ranges.len() as u32;
        }
        let stream = self.stream_index(&mut row.labels);
        self.receipts[stream as usize].add(&mut row.origin);
        self.lines.push(Line { time: row.time, text: std::mem::take(&mut row.line), stream, metadata });
    }

    fn stream_index(&mut self, row_labels: &mut RowLabels<'a>) -> u32 {
        if let Some((_, index)) = self.recent.iter().find(|(recent, _)| recent.is_identical(row_labels)) {
            return *index;
        }
        let labels = self.label_cache.labels(row_labels);
        let index = *self.stream_indexes.entry_ref(&*labels).or_insert_with(|| {
            self.streams.push(labels.clone().into_owned());
            self.receipts.push(StreamReceipts::default());
            self.streams.len() as u32 - 1
        });
        self.recent.push_front((row_labels.take(), index));
        if self.recent.len() > RECENT_LABEL_SETS
            && let Some((oldest, _)) = self.recent.pop_back()
        {
            row_labels.changes = oldest.changes; // the next row reuses the buffer
        }
        index
    }

    /// Forwards the rows.
    pub fn forward(self, next: &Fanout<Logs>) {
        if self.lines.is_empty() {
            return;
        }
        let receipts = self.receipts.into_iter().map(|receipts| Receipt::combine(receipts.receipts));
        let receipt = Receipt::by_stream(receipts.collect());
        let pairs: Vec<(&str, &str)> =
            self.metadata.iter().map(|(name, value)| (&**name, &**value)).collect();
        let metadata: Vec<Pairs<'_>> = self.metadata_ranges.into_iter().map(|range| &pairs[range]).collect();
        let entries: Vec<Entry<'_>> = self
            .lines
            .iter()
            .map(|line| Entry {
                time: line.time,
                line: &line.text,
                stream: line.stream,
                metadata: line.metadata,
            })
            .collect();
        next.consume(Lines {
            entries: &entries,
            streams: &self.streams,
            metadata: &metadata,
            receipt: &receipt,
        });
        receipt.acknowledge();
    }
}

impl LabelSetCache {
    pub fn new(budget: &'static Budget) -> Self {
        let cache = Cache {
            cached: HashTable::new(),
            cached_bytes: 0,
            seen: HashSet::new(),
            cleared_at: None,
            budget,
            charge: budget.charge(ChargeKind::Cache, 0),
        };
        Self { cache: Mutex::new(cache), hasher: DefaultHashBuilder::default() }
    }

    /// Building the live sets again is cheaper than tracking the use of each.
    fn clear_if_due(&self, now: Instant) {
        let mut cache = self.cache.lock();
        let must_yield = matches!(cache.budget.cache_policy(), CachePolicy::Shrink | CachePolicy::Clear);

        if must_yield || cache.cleared_at.is_none_or(|cleared_at| cleared_at + CLEAR_INTERVAL <= now) {
            cache.clear();
            cache.cleared_at = Some(now);
        }
    }

    fn labels<'a>(&self, row: &'a RowLabels<'_>) -> Cow<'a, Labels> {
        let kept = row.kept_id();
        if row.changes.is_empty() && kept.is_none() {
            return Cow::Borrowed(&row.base);
        }
        let hash = self.hasher.hash_one((&*row.base, kept, &row.changes));
        let mut cache = self.cache.lock();
        let is_same = |cached: &CachedLabelSet| {
            let changes = cached.changes.iter().map(|(name, value)| (&**name, &**value));
            cached.base == *row.base
                && cached.kept == kept
                && changes.eq(row.changes.iter().map(|(name, value)| (&**name, &**value)))
        };
        if let Some(cached) = cache.cached.find(hash, is_same) {
            return Cow::Owned(cached.labels.clone());
        }
        let labels = row.build();
        if !cache.admits(hash) {
            return Cow::Owned(labels);
        }

        let changes = row.changes.iter().map(|(name, value)| (&**name, &**value));
        let entry = CachedLabelSet {
            hash,
            base: row.base.clone().into_owned(),
            kept,
            changes: changes.map(|(name, value)| (name.into(), value.into())).collect(),
            labels: labels.clone(),
        };
        cache.insert(entry);
        Cow::Owned(labels)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks up one label set for each of `streams` streams, twice in turn. Returns the number of cached sets.
    fn read_in_turn(cache: &LabelSetCache, streams: usize) -> usize {
        let bases: Vec<Labels> =
            (0..streams).map(|pod| [("pod", pod.to_string())].into_iter().collect()).collect();

        for base in bases.iter().chain(&bases) {
            let mut row = RowLabels::new(base);
            row.set("stream", "stdout");
            assert_eq!(cache.labels(&row).get("pod"), base.get("pod"));
        }
        cache.cache.lock().cached.len()
    }

    #[test]
    fn cache_follows_the_streams_and_yields_to_the_budget() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let (cache, now) = (LabelSetCache::new(&BUDGET), Instant::now());
        cache.clear_if_due(now);

        assert_eq!(read_in_turn(&cache, 20_000), 20_000);
        assert!(BUDGET.charged(ChargeKind::Cache) > 0);

        BUDGET.observe(BUDGET.limit());
        cache.clear_if_due(now);
        assert_eq!(read_in_turn(&cache, 10), 0);
        assert_eq!(BUDGET.charged(ChargeKind::Cache), 0);
    }

    #[test]
    fn label_sets_of_ended_streams_are_freed() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let cache = LabelSetCache::new(&BUDGET);
        let start = Instant::now();
        cache.clear_if_due(start);

        let base: Labels = [("pod", "deleted")].into_iter().collect();
        let mut row = RowLabels::new(&base);
        row.set("stream", "stdout");
        for _ in 0..2 {
            assert_eq!(cache.labels(&row).get("stream"), Some("stdout"));
        }

        cache.clear_if_due(start + CLEAR_INTERVAL / 2);
        assert_eq!(cache.cache.lock().cached.len(), 1);

        cache.clear_if_due(start + CLEAR_INTERVAL);
        assert_eq!(cache.cache.lock().cached.capacity(), 0);
    }
}
