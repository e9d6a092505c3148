//! Remembers the series that the receiver has rejected for a sample's time, the *suspects*.
//!
//! The same series are usually rejected in the next scrape, so the other rows of a rejected batch are sent
//! first, as one request. The suspects are still sent, but they delay no valid samples.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use delivery::Payload as _;
use hashbrown::{HashMap, HashSet};
use tokio::time::Instant;

use crate::batch::QueuedBatch;

/// The maximum number of series, which take about 10 MiB. Accepted series may fill half of it.
const MAX_SERIES: usize = 200_000;
/// The maximum number of sources, which take about 3 MiB.
const MAX_SOURCES: usize = 20_000;
/// The accepted series of a source are recorded for this long after a rejection. It requires hashing them.
const ACTIVE_PERIOD: Duration = Duration::from_secs(300);
/// A source is forgotten this long after its last rejection. A paced search of [`MAX_SERIES`] takes an hour.
const RETENTION: Duration = Duration::from_secs(2 * 3600);
/// A search for this many new suspects of a target may stay in its lane, where it delays other targets. In
/// the isolation queue, the next scrape would overtake the valid samples that it has yet to find.
const MAX_FOUND_IN_ORDER: usize = 1000;
/// Each accepted row allows this many of them, so that an outdated backlog still leaves the lane quickly.
const FOUND_PER_ACCEPTED_ROW: usize = 4;
/// As a fraction of 2³². Its multiples are spread evenly.
const GOLDEN_RATIO: u32 = 0x9e37_79b9;

/// What is known about rows that were rejected together.
pub(super) enum Assessment {
    /// No row is a suspect. The result of a search is remembered, so it is needed only once.
    Untested,
    /// Like `Untested`, and the receiver accepts other rows of the target.
    MostlyValid,
    /// Some rows are suspects. In the `reordered` batch, they follow the other rejected rows.
    Mixed { reordered: QueuedBatch, first_suspect: usize },
    /// The rows are different series, and all are suspects.
    Suspects,
    /// A search shows nothing about later rows, or its result cannot be remembered.
    Unknown,
}

/// A source with its tenant, which may have a receiver of its own.
#[derive(PartialEq, Eq, Hash)]
struct SourceId(u64, Option<Arc<str>>);

impl SourceId {
    fn of(batch: &QueuedBatch) -> Self {
        Self(batch.source(), batch.1.tenant.clone())
    }
}

/// The hash of the labels of a series. A collision only makes a search longer.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct SeriesId(u64);

fn series_ids(batch: &QueuedBatch, rows: Range<usize>) -> impl Iterator<Item = SeriesId> {
    let series = batch.0.layout.iter().skip(rows.start).take(rows.len());
    series.map(|series| SeriesId(series.stable_hash()))
}

/// The times of the newest batches in which a series was accepted, and rejected on its own.
#[derive(Clone, Copy, Default)]
struct SeriesHistory {
    accepted: Option<i64>,
    rejected: Option<i64>,
}

impl SeriesHistory {
    /// Returns whether the series is a suspect in a batch with this `time`. The rejection of a sample that a
    /// newer one has overtaken shows nothing about later samples.
    fn is_suspect(self, time: i64) -> bool {
        self.rejected.is_some() && (self.rejected > self.accepted || Some(time) < self.accepted)
    }
}

/// The results of a source since its first rejection.
struct SourceHistory {
    series: HashMap<SeriesId, SeriesHistory>,
    created_at: Instant,
    rejected_at: Instant,
    accepted_rows: usize,
    /// How often a series has become a suspect.
    found: usize,
    /// How far the suspects of the last batch were rotated, as a fraction of 2³².
    rotation: u32,
}

impl SourceHistory {
    fn new(now: Instant) -> Self {
        Self {
            series: HashMap::new(),
            created_at: now,
            rejected_at: now,
            accepted_rows: 0,
            found: 0,
            rotation: 0,
        }
    }

    fn is_suspect(&self, id: SeriesId, time: i64) -> bool {
        self.series.get(&id).is_some_and(|series| series.is_suspect(time))
    }

    fn may_search_in_order(&self) -> bool {
        self.found < MAX_FOUND_IN_ORDER.min(self.accepted_rows.saturating_mul(FOUND_PER_ACCEPTED_ROW))
    }
}

/// The suspects of one endpoint. It does no I/O.
#[derive(Default)]
pub(super) struct Suspects {
    sources: HashMap<SourceId, SourceHistory>,
    /// The number of series in all sources.
    series_count: usize,
}

impl Suspects {
    /// Records that the receiver has stored some `rows` of a batch.
    pub fn record_accepted(&mut self, batch: &QueuedBatch, rows: Range<usize>, now: Instant) {
        let source = self.sources.get_mut(&SourceId::of(batch));
        let Some(source) = source.filter(|source| now < source.rejected_at + ACTIVE_PERIOD) else { return };
        source.accepted_rows = source.accepted_rows.saturating_add(rows.len());

        for id in series_ids(batch, rows) {
            if self.series_count < MAX_SERIES / 2 && !source.series.contains_key(&id) {
                source.series.insert(id, SeriesHistory::default());
                self.series_count += 1;
            }

            if let Some(series) = source.series.get_mut(&id) {
                series.accepted = series.accepted.max(Some(batch.time()));
            }
        }
    }

    /// Records that each of these `rows` is invalid.
    pub fn record_invalid(&mut self, batch: &QueuedBatch, rows: Range<usize>, now: Instant) {
        let Some(source) = track(&mut self.sources, batch, now) else { return };

        for id in series_ids(batch, rows) {
            if self.series_count < MAX_SERIES && !source.series.contains_key(&id) {
                source.series.insert(id, SeriesHistory::default());
                self.series_count += 1;
            }

            source.found += usize::from(!source.is_suspect(id, batch.time()));
            if let Some(series) = source.series.get_mut(&id) {
                series.rejected = series.rejected.max(Some(batch.time()));
            }
        }
    }

    /// Records that the receiver has rejected these `rows` together, and returns how to search them.
    pub fn record_rejected(&mut self, batch: &QueuedBatch, rows: Range<usize>, now: Instant) -> Assessment {
        let Some(source) = track(&mut self.sources, batch, now) else { return Assessment::Unknown };
        let ids = Vec::from_iter(series_ids(batch, rows.clone()));
        let is_suspect = Vec::from_iter(ids.iter().map(|id| source.is_suspect(*id, batch.time())));
        let suspects = is_suspect.iter().filter(|is_suspect| **is_suspect).count();

        if rows.len() == 1 {
            self.record_invalid(batch, rows, now);

            let is_discovery = suspects == 0 && self.series_count < MAX_SERIES;
            return if is_discovery { Assessment::Untested } else { Assessment::Unknown };
        }

        // If a series repeats, its first sample may be the only invalid one, and must stay the first.
        let are_distinct = HashSet::<SeriesId>::from_iter(ids).len() == rows.len();
        if suspects == rows.len() {
            return if are_distinct { Assessment::Suspects } else { Assessment::Unknown };
        }

        if suspects > 0 {
            let reordered = batch.with_rows_postponed(rows.clone(), |row| is_suspect[row - rows.start]);
            let first_suspect = rows.end - suspects;

            // A fruitless search reaches about the same rows of each batch, so they must be other series.
            source.rotation = source.rotation.wrapping_add(GOLDEN_RATIO);
            let pivot =
                first_suspect + ((suspects as u64 * u64::from(source.rotation)) >> u32::BITS) as usize;
            let reordered =
                reordered.with_rows_postponed(first_suspect..rows.end, |row| are_distinct && row < pivot);

            return Assessment::Mixed { reordered, first_suspect };
        }

        // Many senders share the source of a push, so its accepted rows show nothing about these.
        let is_scrape = QueuedBatch::can_move(batch.source());
        if self.series_count >= MAX_SERIES {
            Assessment::Unknown
        } else if is_scrape && source.may_search_in_order() {
            Assessment::MostlyValid
        } else {
            Assessment::Untested
        }
    }

    /// Forgets the sources that have recovered. At the limit, it also forgets those that have been failing
    /// for long, because many of their series may have ended. Returns the number of series that remain.
    pub fn sweep(&mut self, now: Instant) -> usize {
        let is_full = self.series_count >= MAX_SERIES;
        self.sources.retain(|_, source| {
            let since = if is_full { source.created_at } else { source.rejected_at };
            now < since + RETENTION
        });

        self.series_count = self.sources.values().map(|source| source.series.len()).sum();
        self.series_count
    }
}

/// Notes a rejection in the history of the source of `batch`. Returns `None` if there are too many sources.
fn track<'a>(
    sources: &'a mut HashMap<SourceId, SourceHistory>,
    batch: &QueuedBatch,
    now: Instant,
) -> Option<&'a mut SourceHistory> {
    let id = SourceId::of(batch);
    if sources.len() >= MAX_SOURCES && !sources.contains_key(&id) {
        return None;
    }

    let source = sources.entry(id).or_insert_with(|| SourceHistory::new(now));
    if now >= source.rejected_at + ACTIVE_PERIOD {
        source.accepted_rows = 0;
    }

    source.rejected_at = now;
    Some(source)
}

#[cfg(test)]
mod tests {
    use model::{Batch, LayoutBuilder};

    use super::*;

    fn scrape(time: i64, names: impl IntoIterator<Item = usize>) -> QueuedBatch {
        let mut builder = LayoutBuilder::default();
        for name in names {
            builder.push([("__name__", format!("m{name}").as_str())].into_iter()).unwrap();
        }

        let layout = Arc::new(builder.finish());
        let values = vec![0.0; layout.len()];
        Batch::new(1, layout, time, values).into()
    }

    #[test]
    fn rejection_of_an_overtaken_sample_applies_only_to_older_batches() {
        let now = Instant::now();
        let mut suspects = Suspects::default();
        suspects.record_rejected(&scrape(1, 0..2), 0..2, now);
        suspects.record_accepted(&scrape(10, 0..2), 0..2, now);
        suspects.record_invalid(&scrape(1, 0..2), 0..2, now);

        assert!(matches!(suspects.record_rejected(&scrape(2, 0..2), 0..2, now), Assessment::Suspects));
        assert!(matches!(suspects.record_rejected(&scrape(11, 0..2), 0..2, now), Assessment::MostlyValid));
    }

    #[test]
    fn every_suspect_comes_last_in_some_batch() {
        let now = Instant::now();
        let mut suspects = Suspects::default();
        suspects.record_invalid(&scrape(0, 0..20), 0..10, now);

        let mut last_series = HashSet::new();
        for time in 1..20 {
            let assessment = suspects.record_rejected(&scrape(time, 0..20), 0..20, now);
            let Assessment::Mixed { reordered, first_suspect: 10 } = assessment else { panic!("not mixed") };

            last_series.extend(series_ids(&reordered, 19..20));
        }

        assert!(last_series == HashSet::from_iter(series_ids(&scrape(0, 0..10), 0..10)));
    }

    #[test]
    fn repeated_series_is_searched_although_it_is_a_suspect() {
        let now = Instant::now();
        let mut suspects = Suspects::default();
        suspects.record_rejected(&scrape(1, [0]), 0..1, now);

        assert!(matches!(suspects.record_rejected(&scrape(2, [0, 0]), 0..2, now), Assessment::Unknown));
    }

    #[test]
    fn search_leaves_the_lane_if_new_suspects_keep_appearing() {
        let now = Instant::now();
        let mut suspects = Suspects::default();
        let batch = scrape(1, 0..3000);
        suspects.record_rejected(&batch, 0..3000, now);
        suspects.record_accepted(&batch, 0..1000, now);
        suspects.record_invalid(&batch, 1000..1000 + MAX_FOUND_IN_ORDER, now);

        assert!(matches!(suspects.record_rejected(&batch, 2500..3000, now), Assessment::Untested));
    }

    #[test]
    fn series_are_limited_and_expire() {
        let now = Instant::now();
        let mut suspects = Suspects::default();
        let batch = scrape(1, 0..MAX_SERIES + 2);
        suspects.record_invalid(&batch, 0..MAX_SERIES + 2, now);

        let assessment = suspects.record_rejected(&batch, MAX_SERIES..MAX_SERIES + 2, now + RETENTION);
        assert!(matches!(assessment, Assessment::Unknown));
        assert_eq!(suspects.series_count, MAX_SERIES);

        suspects.sweep(now + RETENTION);
        assert_eq!(suspects.series_count, 0);
    }
}
