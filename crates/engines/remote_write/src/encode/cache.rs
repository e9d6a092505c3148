//! The template cache of one endpoint, keyed by chunk.
//!
//! A template is built the second time a chunk is seen. Series that are pushed only once would never reuse
//! it, and two sends reveal which values change. The template is evicted after its chunk is dropped.
//!
//! A template is rebuilt when many of its constant values change, for example after a target restart. It is
//! also reviewed periodically, so that rows that stopped changing become constants again. Both are
//! rate-limited, so their cost is negligible for any input.
//!
//! Templates take about as much memory as the series themselves, so they are the first to yield near the
//! limit.

use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use memory::{CachePolicy, Charge, ChargeKind};
use model::Chunk;
use parking_lot::Mutex;

use super::template::{Template, TimestampMode};

/// The minimum number of entries before the table is swept.
const MIN_SWEEP: usize = 1024;
/// The number of sends before a template's first review. A per-chunk offset of up to the same amount spreads
/// the reviews out.
const FIRST_REVIEW: u32 = 32;
/// The range of sends between later reviews. The interval grows if the template is widened often, and shrinks
/// otherwise.
const REVIEW_INTERVAL: RangeInclusive<u32> = 256..=8192;
/// A row counts as constant if it has the same value as this many sends earlier.
const REVIEW_SPAN: u32 = 8;
/// The review interval doubles if there are fewer sends than this per widening.
const FREQUENT_WIDENING_SENDS: u32 = 16;
/// The review interval halves if there are at least this many sends per widening.
const RARE_WIDENING_SENDS: u32 = 128;
/// The minimum number of sends before a template may be discarded.
pub(super) const MIN_SENDS: u32 = 16;

/// How to encode a chunk.
pub(super) enum Lookup {
    /// Use this template. The number is its send count.
    Ready(Arc<Template>, u32),
    /// Build a template from these previous values, and store it.
    Build(Box<[f64]>),
    /// Like `Ready`, but replace the template if one built with these previous values would be better.
    Review(Arc<Template>, Box<[f64]>, u32),
    /// Encode without a template.
    NoTemplate,
}

/// Templates by chunk ID. The shards of an endpoint share the cache, at one lookup per chunk of up to 512
/// samples.
#[derive(Default)]
pub(super) struct TemplateCache {
    table: Mutex<Table>,
}

struct Table {
    entries: HashMap<(u64, TimestampMode), Entry>,
    charge: Charge,
    built: u64,
    widened: u64,
    sweep_at: usize,
}

impl Default for Table {
    fn default() -> Self {
        let charge = memory::budget().charge(ChargeKind::Cache, 0);
        Self { entries: HashMap::new(), charge, built: 0, widened: 0, sweep_at: 0 }
    }
}

struct Entry {
    chunk: Weak<Chunk>,
    state: State,
}

enum State {
    /// The chunk was seen once, with these values.
    Seen(Box<[f64]>),
    Ready(Ready),
    /// The chunk cannot have a template.
    Unsuitable,
}

struct Ready {
    template: Arc<Template>,
    /// The number of sends that used the template.
    sends: u32,
    /// The number of sends between the last review, or the build, and the next review.
    interval: u32,
    reviewed_at: u32,
    /// The number of widenings since the last review.
    widenings: u32,
    /// A snapshot of the values, taken shortly before the next review.
    previous: Option<Box<[f64]>>,
}

/// Template statistics of an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TemplateUsage {
    /// The current memory use in bytes.
    pub bytes: usize,
    /// The total number of templates built.
    pub built: u64,
    /// The number of times a template gained holes for previously constant values.
    pub widened: u64,
}

impl TemplateCache {
    /// Returns how to encode `chunk`, and records that it was seen with these values.
    pub fn lookup(&self, chunk: &Arc<Chunk>, timestamp_mode: TimestampMode, values: &[f64]) -> Lookup {
        let mut table = self.table.lock();
        let policy = memory::budget().cache_policy();
        match policy {
            CachePolicy::Grow | CachePolicy::Keep => {}
            CachePolicy::Shrink => table.remove(chunk, timestamp_mode),
            CachePolicy::Clear => table.clear(),
        }

        let full = policy != CachePolicy::Grow;
        if let Some(entry) = table.entries.get_mut(&(chunk.id(), timestamp_mode)) {
            let bytes = entry.bytes();
            let lookup = entry.state.lookup(values, full);
            let bytes_after = entry.bytes();
            table.account(bytes, bytes_after);
            return lookup;
        }
        if full {
            return Lookup::NoTemplate;
        }

        if table.entries.len() >= table.sweep_at.max(MIN_SWEEP) {
            table.sweep();

            // A sweep visits every entry, so doubling keeps its amortized cost per insertion constant.
            table.sweep_at = 2 * table.entries.len();
        }
        table.put(chunk, timestamp_mode, State::Seen(values.into()));
        Lookup::NoTemplate
    }

    /// Stores a new template for `chunk`. `None` marks the chunk as unsuitable.
    pub fn put(&self, chunk: &Arc<Chunk>, timestamp_mode: TimestampMode, template: Option<Arc<Template>>) {
        let mut table = self.table.lock();
        table.built += u64::from(template.is_some());
        let interval = FIRST_REVIEW + chunk.id() as u32 % FIRST_REVIEW;
        table.put(
            chunk,
            timestamp_mode,
            template.map_or(State::Unsuitable, |template| State::Ready(Ready::new(template, interval))),
        );
    }

    /// Replaces a template with its widened version. `None` marks the chunk as unsuitable.
    pub fn store_widened(
        &self,
        chunk: &Arc<Chunk>,
        timestamp_mode: TimestampMode,
        template: Option<Arc<Template>>,
    ) {
        self.replace(chunk, timestamp_mode, template, |total_widenings, ready| {
            *total_widenings += 1;
            ready.widenings += 1;
        });
    }

    /// Replaces a template after a review.
    pub fn store_reviewed(
        &self,
        chunk: &Arc<Chunk>,
        timestamp_mode: TimestampMode,
        template: Option<Arc<Template>>,
    ) {
        let built = u64::from(template.is_some());
        self.replace(chunk, timestamp_mode, template, |_, _| {});
        self.table.lock().built += built;
    }

    fn replace(
        &self,
        chunk: &Arc<Chunk>,
        timestamp_mode: TimestampMode,
        template: Option<Arc<Template>>,
        update: impl FnOnce(&mut u64, &mut Ready),
    ) {
        let mut table = self.table.lock();
        let Some(template) = template else { return table.put(chunk, timestamp_mode, State::Unsuitable) };
        let Table { entries, charge, widened: widenings, .. } = &mut *table;
        if let Some(Entry { state: State::Ready(ready), .. }) = entries.get_mut(&(chunk.id(), timestamp_mode))
        {
            charge.resize(charge.bytes() + template.heap_bytes() - ready.template.heap_bytes());
            ready.template = template;
            update(widenings, ready);
        }
    }

    /// Discards the template of `chunk`, and records that it was seen with these values.
    pub fn discard(&self, chunk: &Arc<Chunk>, timestamp_mode: TimestampMode, values: &[f64]) {
        self.table.lock().put(chunk, timestamp_mode, State::Seen(values.into()));
    }

    /// Evicts the entries of dropped chunks, or all if memory is short. There are no lookups during an
    /// outage.
    pub fn sweep(&self) {
        match memory::budget().cache_policy() {
            CachePolicy::Grow | CachePolicy::Keep => self.table.lock().sweep(),
            CachePolicy::Shrink | CachePolicy::Clear => self.clear(),
        }
    }

    /// Evicts all entries.
    pub fn clear(&self) {
        self.table.lock().clear();
    }

    /// Returns the template statistics.
    pub fn usage(&self) -> TemplateUsage {
        let table = self.table.lock();
        TemplateUsage { bytes: table.charge.bytes(), built: table.built, widened: table.widened }
    }
}

impl State {
    fn lookup(&mut self, values: &[f64], full: bool) -> Lookup {
        match self {
            Self::Seen(_) if full => Lookup::NoTemplate,
            Self::Seen(previous) => Lookup::Build(std::mem::take(previous)),
            Self::Ready(ready) => ready.lookup(values),
            Self::Unsuitable => Lookup::NoTemplate,
        }
    }
}

impl Ready {
    fn new(template: Arc<Template>, interval: u32) -> Self {
        Self { template, sends: 0, interval, reviewed_at: 0, widenings: 0, previous: None }
    }

    fn lookup(&mut self, values: &[f64]) -> Lookup {
        self.sends = self.sends.wrapping_add(1);
        let sends_since_review = self.sends.wrapping_sub(self.reviewed_at);
        if sends_since_review == self.interval - REVIEW_SPAN {
            self.previous = Some(values.into());
        }
        if sends_since_review >= self.interval {
            self.reviewed_at = self.sends;
            self.interval = self.next_interval();
            self.widenings = 0;
            if let Some(previous) = self.previous.take() {
                return Lookup::Review(self.template.clone(), previous, self.sends);
            }
        }
        Lookup::Ready(self.template.clone(), self.sends)
    }

    fn next_interval(&self) -> u32 {
        let next = match self.interval / self.widenings.max(1) {
            ..FREQUENT_WIDENING_SENDS => 2 * self.interval,
            RARE_WIDENING_SENDS.. => self.interval / 2,
            _ => self.interval,
        };
        next.clamp(*REVIEW_INTERVAL.start(), *REVIEW_INTERVAL.end())
    }
}

impl Table {
    fn put(&mut self, chunk: &Arc<Chunk>, timestamp_mode: TimestampMode, state: State) {
        let entry = Entry { chunk: Arc::downgrade(chunk), state };
        let bytes = entry.bytes();
        let previous = self.entries.insert((chunk.id(), timestamp_mode), entry);
        self.account(previous.map_or(0, |entry| entry.bytes()), bytes);
    }

    fn remove(&mut self, chunk: &Chunk, timestamp_mode: TimestampMode) {
        if let Some(entry) = self.entries.remove(&(chunk.id(), timestamp_mode)) {
            self.account(entry.bytes(), 0);
        }
    }

    fn clear(&mut self) {
        self.entries = HashMap::new();
        self.charge.resize(0);
    }

    fn sweep(&mut self) {
        let evicted = self.entries.extract_if(|_, entry| entry.chunk.strong_count() == 0);
        let bytes = evicted.map(|(_, entry)| entry.bytes()).sum();
        self.account(bytes, 0);
    }

    fn account(&mut self, freed: usize, allocated: usize) {
        self.charge.resize(self.charge.bytes() + allocated - freed);
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        match &self.state {
            State::Seen(values) => size_of_val(&**values),
            State::Ready(ready) => {
                ready.template.heap_bytes()
                    + ready.previous.as_ref().map_or(0, |values| size_of_val(&**values))
            }
            State::Unsuitable => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, LayoutBuilder};

    use super::*;
    use crate::encode::Message;
    use crate::encode::extras::Extras;
    use crate::encode::outgoing::OutgoingLabels;
    use crate::encode::template::{TemplateOptions, ValueSnapshots};

    const VALUE: [f64; 1] = [1.0];

    fn chunk() -> Arc<Chunk> {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "up")].into_iter()).unwrap();
        builder.finish().chunks()[0].clone()
    }

    fn template(chunk: &Chunk) -> Arc<Template> {
        let snapshots = ValueSnapshots { previous: &VALUE, current: &VALUE, extras: Extras::default() };
        let outgoing = OutgoingLabels::new(Labels::empty(), None);
        let options = TemplateOptions { outgoing: &outgoing, message: Message::V1, step: 512 };
        Arc::new(Template::build(chunk, options, TimestampMode::Shared, snapshots).unwrap())
    }

    #[test]
    fn template_is_built_when_chunk_is_seen_again() {
        let cache = TemplateCache::default();
        let chunk = chunk();
        assert!(matches!(cache.lookup(&chunk, TimestampMode::Shared, &VALUE), Lookup::NoTemplate));
        assert!(
            matches!(cache.lookup(&chunk, TimestampMode::Shared, &[2.0]), Lookup::Build(previous) if *previous == VALUE)
        );
        cache.put(&chunk, TimestampMode::Shared, Some(template(&chunk)));
        assert!(matches!(cache.lookup(&chunk, TimestampMode::Shared, &VALUE), Lookup::Ready(_, 1)));
        assert!(
            matches!(cache.lookup(&chunk, TimestampMode::PerSample, &VALUE), Lookup::NoTemplate),
            "each timestamp mode has its own template"
        );
    }

    #[test]
    fn template_is_evicted_with_its_chunk() {
        let cache = TemplateCache::default();
        let first = chunk();
        let second = chunk();
        for chunk in [&first, &second, &second] {
            cache.put(chunk, TimestampMode::Shared, Some(template(chunk)));
        }
        let both = cache.usage().bytes;
        drop(first);
        cache.sweep();
        assert_eq!(cache.usage(), TemplateUsage { bytes: both / 2, built: 3, widened: 0 });
        cache.lookup(&chunk(), TimestampMode::Shared, &VALUE);
        assert_eq!(cache.usage().bytes, both / 2 + 8, "the stored values are counted");
        drop(second);
        cache.sweep();
        assert_eq!(cache.usage().bytes, 0);
    }

    #[test]
    fn chunks_seen_once_do_not_accumulate() {
        let cache = TemplateCache::default();
        for _ in 0..3 * MIN_SWEEP {
            cache.lookup(&chunk(), TimestampMode::Shared, &VALUE);
        }
        assert!(cache.table.lock().entries.len() <= MIN_SWEEP);
    }

    #[test]
    fn unsuitable_chunk_is_not_retried() {
        let cache = TemplateCache::default();
        let chunk = chunk();
        cache.put(&chunk, TimestampMode::Shared, None);
        assert!(matches!(cache.lookup(&chunk, TimestampMode::Shared, &VALUE), Lookup::NoTemplate));
    }

    /// Sends the send number as the value, and returns the sends at which the template was reviewed. `widen`
    /// selects the sends that widen it.
    fn reviews(sends: u32, widen: impl Fn(u32) -> bool) -> Vec<u32> {
        let cache = TemplateCache::default();
        let chunk = chunk();
        let template = template(&chunk);
        cache.put(&chunk, TimestampMode::Shared, Some(template.clone()));
        let mut reviews = Vec::new();
        for send in 1..=sends {
            if let Lookup::Review(_, previous, _) =
                cache.lookup(&chunk, TimestampMode::Shared, &[f64::from(send)])
            {
                assert_eq!(*previous, [f64::from(send - REVIEW_SPAN)]);
                reviews.push(send);
                cache.store_reviewed(&chunk, TimestampMode::Shared, Some(template.clone()));
                assert_eq!(
                    cache.usage().bytes,
                    template.heap_bytes(),
                    "the snapshot is released after the review"
                );
            }
            if widen(send) {
                cache.store_widened(&chunk, TimestampMode::Shared, Some(template.clone()));
            }
        }
        assert_eq!(cache.usage().built as usize, reviews.len() + 1);
        reviews
    }

    fn steps(reviews: &[u32]) -> Vec<u32> {
        reviews.windows(2).map(|pair| pair[1] - pair[0]).collect()
    }

    #[test]
    fn template_is_reviewed_periodically_with_earlier_values() {
        let reviews = reviews(1000, |_| false);
        assert!((FIRST_REVIEW..2 * FIRST_REVIEW).contains(&reviews[0]), "{reviews:?}");
        assert_eq!(steps(&reviews), [256; 3]);
    }

    #[test]
    fn review_interval_grows_when_template_is_widened_often() {
        let quiet_from = 30_000;
        let reviews = reviews(60_000, |send| send < quiet_from && send.is_multiple_of(10));
        let steps = steps(&reviews);
        assert_eq!(steps[..6], [256, 512, 1024, 2048, 4096, 8192]);
        assert!(
            steps[6..].iter().rev().is_sorted(),
            "the interval must not grow after widening stops: {steps:?}"
        );
        assert!(*steps.last().unwrap() < 8192);
    }

    #[test]
    fn occasional_widening_keeps_review_interval() {
        assert_eq!(steps(&reviews(2000, |send| send.is_multiple_of(64))), [256; 7]);
    }

    #[test]
    fn widened_template_replaces_the_old_one() {
        let cache = TemplateCache::default();
        let chunk = chunk();
        cache.put(&chunk, TimestampMode::Shared, Some(template(&chunk)));
        cache.lookup(&chunk, TimestampMode::Shared, &VALUE);
        let wider = Arc::new(
            template(&chunk).with_fragment(0, template(&chunk).fragment(0).unwrap().widened(&[7.5]).unwrap()),
        );
        cache.store_widened(&chunk, TimestampMode::Shared, Some(wider.clone()));
        assert!(
            matches!(cache.lookup(&chunk, TimestampMode::Shared, &VALUE), Lookup::Ready(found, 2) if Arc::ptr_eq(&found, &wider))
        );
        assert_eq!(cache.usage(), TemplateUsage { bytes: wider.heap_bytes(), built: 1, widened: 1 });
        cache.discard(&chunk, TimestampMode::Shared, &VALUE);
        assert!(matches!(cache.lookup(&chunk, TimestampMode::Shared, &VALUE), Lookup::Build(_)));
    }
}
