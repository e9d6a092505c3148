//! Batches of samples as queue payloads.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use delivery::{OrderRequirement, Payload};
use memory::Budget;
use model::SharedReceipts;
use model::{Batch, Details, Layout, Slot};

use crate::codec::ColumnCodec;
use crate::encode::Tally;

/// The bytes charged per batch in addition to its columns, for queue entries and allocation headers.
const OVERHEAD: usize = 256;

/// The front of a queue keeps about the memory limit divided by this alive in shared labels, at most.
const SHARED_LABELS_DIVISOR: usize = 8;
/// The size of that front by default. It shrinks with the memory limit below 512 MiB.
const FRONT_BYTES: usize = 16 << 20;
/// The weight of shared labels in such a smaller front is their size divided by this.
const MIN_DISCOUNT: usize = 4;

/// The first of the 256 sources of pushed samples. The time of a pushed batch is that of its first sample
/// only, so these batches keep their order of arrival.
pub const FIRST_PUSH_SOURCE: u64 = 0x7265_6365_6976_6500;
/// The first of the 256 sources of pushed samples that the nodes of a cluster keep in order together. They
/// are ordered by their arrival in a queue.
const FIRST_SHARED_SOURCE: u64 = 0x6f72_6465_7265_6400;
/// How many sources from [`FIRST_PUSH_SOURCE`] are in use. As many shared sources continue them.
pub const RECEIVED_SOURCES: u64 = 64;

/// Returns the source under which a cluster orders the pushed batches of `source`. All releases must agree.
#[must_use]
pub const fn shared_push_source(source: u64) -> u64 {
    match source & !0xff {
        FIRST_PUSH_SOURCE | FIRST_SHARED_SOURCE => FIRST_SHARED_SOURCE | (source & 0xff),
        _ => FIRST_SHARED_SOURCE + RECEIVED_SOURCES + source % (256 - RECEIVED_SOURCES),
    }
}

/// Returns the [`Payload::time`] of a batch with this source and timestamp.
pub(crate) fn ordering_time(source: u64, timestamp: i64, envelope: &Envelope) -> i64 {
    envelope.arrival_time.filter(|_| QueuedBatch::is_pushed(source)).unwrap_or(timestamp)
}

/// A queued batch.
#[derive(Clone, Debug)]
pub struct QueuedBatch(pub Batch, pub(crate) Envelope);

/// The properties that an endpoint assigns to a batch on arrival.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Envelope {
    /// The tenant, if the endpoint routes by tenant. It is a valid header value.
    pub tenant: Option<Arc<str>>,
    /// In milliseconds since the epoch. Set only for batches that arrive late (see `retention`), and for those
    /// of a [`shared_push_source`].
    pub arrival_time: Option<i64>,
    pub labeling: Labeling,
    /// Whether a source has acknowledged the batch to its sender, or is going to.
    pub is_protected: bool,
    /// Not stored.
    pub receipts: SharedReceipts,
}

/// Whether the endpoint that sends a batch applies its external labels and write relabeling.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Labeling {
    #[default]
    Pending,
    /// The node that produced the batch has applied its own. A series that they drop has no labels.
    Done,
}

impl From<Batch> for QueuedBatch {
    fn from(batch: Batch) -> Self {
        Self(batch, Envelope::default())
    }
}

impl QueuedBatch {
    /// Wraps a batch of a [`shared_push_source`] that is on its way to a queue. It is ordered as if it arrived
    /// there at `time` at the latest.
    #[must_use]
    pub fn arriving_by(batch: Batch, time: i64) -> Self {
        Self(batch, Envelope { arrival_time: Some(time), ..Envelope::default() })
    }

    /// Sets [`Payload::is_protected`].
    #[must_use]
    pub fn with_protection(self, is_protected: bool) -> Self {
        Self(self.0, Envelope { is_protected, ..self.1 })
    }

    /// Returns such a batch for the input of an endpoint. The start of its slot carries that time.
    #[must_use]
    pub fn into_arrival(self) -> Batch {
        let slot = self.1.arrival_time.map(|start| Slot { start, ..Slot::default() });
        Batch { source: shared_push_source(self.0.source), slot, ..self.0 }
    }

    /// Returns the samples in `rows`. A fan-out calls this for every request of a large scrape, so it does
    /// not visit the other rows, and whole chunks keep their identity and thus their templates.
    pub(crate) fn slice(&self, rows: Range<usize>) -> Self {
        let batch = &self.0;

        let mut chunks = Vec::new();
        let mut start = 0;
        for chunk in batch.layout.chunks() {
            let kept = rows.start.saturating_sub(start)..rows.end.saturating_sub(start).min(chunk.len());
            start += chunk.len();

            match kept.len() {
                0 => {}
                len if len == chunk.len() => chunks.push(chunk.clone()),
                _ => chunks.push(Arc::new(chunk.select(kept.collect()))),
            }
        }

        let details = batch.details.as_deref().map(|details| Details {
            histograms: slice_row_list(&details.histograms, &rows),
            exemplars: slice_row_list(&details.exemplars, &rows),
            created: slice_row_list(&details.created, &rows),
        });
        let slice = Batch {
            layout: Arc::new(Layout::new(chunks)),
            values: batch.values[rows.clone()].into(),
            timestamps: batch.timestamps.as_ref().map(|all| all[rows].into()),
            ..batch.clone()
        };
        Self(
            slice.with_details(details.unwrap_or_default()),
            Envelope { receipts: SharedReceipts::NONE, ..self.1.clone() },
        )
    }

    /// Visits each run of samples with the same `job` and `instance`, with its length.
    pub(crate) fn visit_targets(&self, visit: &mut dyn FnMut(&str, usize)) {
        const NAMES: [&str; 2] = ["job", "instance"];
        let targets = Vec::from_iter(self.0.layout.iter().map(|series| NAMES.map(|name| series.get(name))));

        for run in targets.chunk_by(|a, b| a == b) {
            let labels =
                NAMES.iter().zip(run[0]).filter_map(|(name, value)| Some(format!("{name}={}", value?)));
            visit(&Vec::from_iter(labels).join(" "), run.len());
        }
    }
}

/// Returns the entries of `rows` in a sorted list, numbered from the first of those rows.
fn slice_row_list<T: Clone>(list: &[(u32, T)], rows: &Range<usize>) -> Box<[(u32, T)]> {
    let index_of = |bound: usize| list.partition_point(|(row, _)| (*row as usize) < bound);
    let entries = &list[index_of(rows.start)..index_of(rows.end)];

    entries.iter().map(|(row, value)| (row - rows.start as u32, value.clone())).collect()
}

/// Returns a hash of the target's final labels: those that the first and the last series share. They come
/// from the series, because components may have changed them, and the disk queue stores nothing else.
fn hash_target_labels(layout: &Layout) -> Option<u64> {
    let first = layout.iter().next()?;
    let last_chunk = layout.chunks().last()?;
    let last = last_chunk.series(last_chunk.len().checked_sub(1)?);

    // Without an instance, many unrelated sources would share a lane.
    if first.get("instance")? != last.get("instance")? {
        return None;
    }

    let mut hasher = DefaultHasher::new();
    let shared = first.iter().filter(|(name, value)| *name != "__name__" && last.get(name) == Some(*value));
    shared.for_each(|label| label.hash(&mut hasher));
    Some(hasher.finish())
}

impl Payload for QueuedBatch {
    const ROW_NAME: &'static str = "samples";
    type Counts = Tally;
    type Codec = ColumnCodec;

    fn source(&self) -> u64 {
        self.0.source
    }

    /// Two jobs that scrape a target through different URLs have different sources, but the same series.
    fn affinity(&self) -> u64 {
        let source = self.0.source;
        if Self::can_move(source) {
            hash_target_labels(&self.0.layout).unwrap_or(source)
        } else {
            FIRST_PUSH_SOURCE | (source & 0xff)
        }
    }

    fn target(&self) -> u64 {
        hash_target_labels(&self.0.layout).unwrap_or_else(|| self.affinity())
    }

    /// Exemplars without samples must follow the batch that creates their series.
    fn has_distinct_series(&self) -> bool {
        !self.0.is_exemplars_only() && (self.0.timestamps.is_none() || self.0.layout.duplicates().is_none())
    }

    fn has_only_markers(&self) -> bool {
        self.0.has_only_markers()
    }

    /// Templates cover whole chunks.
    fn boundary_before(&self, row: usize) -> usize {
        let ends = self.0.layout.chunks().iter().scan(0, |end, chunk| {
            *end += chunk.len();
            Some(*end)
        });
        ends.take_while(|end| *end <= row).last().unwrap_or(0)
    }

    fn partition(&self) -> &str {
        self.1.tenant.as_deref().unwrap_or_default()
    }

    /// Tenants are groups too, so that a request collects the batches of its tenant from the whole lane. So
    /// are pushes, because a receiver may reject a whole request for the mistake of one sender.
    fn group(&self) -> u64 {
        let replica = crate::replica::group(&self.0.layout);
        let source = self.0.source;
        let is_pushed = self.1.is_protected || Self::is_pushed(source) || !Self::can_move(source);
        if self.1.tenant.is_none() && !is_pushed {
            return replica;
        }

        let mut hasher = DefaultHasher::new();
        (replica, &self.1.tenant, is_pushed).hash(&mut hasher);
        hasher.finish()
    }

    fn receipts(&self) -> &SharedReceipts {
        &self.1.receipts
    }

    fn is_protected(&self) -> bool {
        self.1.is_protected
    }

    fn tenant(&self) -> Option<&str> {
        self.1.tenant.as_deref()
    }

    fn can_move(source: u64) -> bool {
        let is_received = (FIRST_SHARED_SOURCE..FIRST_SHARED_SOURCE + RECEIVED_SOURCES).contains(&source);
        source & !0xff != FIRST_PUSH_SOURCE && !is_received
    }

    fn is_pushed(source: u64) -> bool {
        source & !0xff == FIRST_SHARED_SOURCE
    }

    /// Rows with one timestamp are different series. A pushed batch may repeat a series.
    fn order(&self) -> OrderRequirement {
        let has_one_time = self.0.timestamps.is_none() && !Self::is_pushed(self.0.source);
        if has_one_time { OrderRequirement::ByPayload } else { OrderRequirement::ByRow }
    }

    fn rows(&self) -> usize {
        self.0.len()
    }

    fn time(&self) -> i64 {
        ordering_time(self.0.source, self.0.timestamp, &self.1)
    }

    /// Counts the columns, the details, and the series that only this batch references, as with pushed data.
    /// Layouts of scraped targets count as the scraper's memory, even if the batch was read from disk.
    fn bytes(&self) -> usize {
        let batch = &self.0;
        let columns = size_of::<f64>() * batch.len() * if batch.timestamps.is_some() { 2 } else { 1 };

        // A cache, such as that of relabeling, may share pushed series now and forget them soon.
        let is_pushed = !Self::can_move(batch.source);
        let is_unshared = Arc::strong_count(&batch.layout) == 1;
        let chunks = batch
            .layout
            .chunks()
            .iter()
            .filter(|chunk| is_pushed || is_unshared && Arc::strong_count(chunk) == 1);
        let series: usize = chunks.map(|chunk| chunk.heap_bytes()).sum();

        let details = batch.details.as_ref().map_or(0, |details| details.heap_bytes());
        OVERHEAD + columns + details + series
    }

    /// Adds a part of the labels, because the scraper stops sharing them when a target replaces its series
    /// or ends. Their full size would send batches through the disk although the receiver keeps up.
    fn footprint(&self) -> usize {
        self.bytes() + label_allowance(&self.0, memory::budget())
    }

    fn counts(&self) -> Tally {
        Tally::from_batch(&self.0)
    }
}

/// Returns what the labels of a batch add to its footprint. The smaller the budget, the more they weigh.
fn label_allowance(batch: &Batch, budget: &Budget) -> usize {
    let labels: usize = batch.layout.chunks().iter().map(|chunk| chunk.heap_bytes()).sum();
    let discount = (budget.share(SHARED_LABELS_DIVISOR) / FRONT_BYTES).max(MIN_DISCOUNT);
    labels / discount
}

/// Checks that the columns and details match the layout. The error names the part that does not.
pub(crate) fn validate_batch(batch: &Batch) -> Result<(), &'static str> {
    let rows = batch.layout.len();
    if batch.values.len() != rows
        || batch.timestamps.as_ref().is_some_and(|timestamps| timestamps.len() != rows)
    {
        return Err("columns");
    }

    let Some(details) = &batch.details else { return Ok(()) };

    // Only exemplars may repeat a row.
    let is_valid = is_valid_row_list(&details.histograms, rows, u32::lt)
        && is_valid_row_list(&details.exemplars, rows, u32::le)
        && is_valid_row_list(&details.created, rows, u32::lt);
    if is_valid { Ok(()) } else { Err("details") }
}

/// Whether `list` is within `rows`, and each of its rows `precedes` the next.
fn is_valid_row_list<T>(list: &[(u32, T)], rows: usize, precedes: fn(&u32, &u32) -> bool) -> bool {
    let ordered = list.is_sorted_by(|a, b| precedes(&a.0, &b.0));
    ordered && list.last().is_none_or(|(row, _)| (*row as usize) < rows)
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;
    use testkit::samples;

    use super::*;

    /// Returns a batch of series with a name and an instance.
    fn scrape(source: u64, series: &[(&str, &str)]) -> QueuedBatch {
        let mut layout = LayoutBuilder::default();
        for (name, instance) in series {
            layout.push([("__name__", *name), ("instance", *instance)].into_iter()).unwrap();
        }
        Batch::new(source, Arc::new(layout.finish()), 1, vec![0.0; series.len()]).into()
    }

    #[test]
    fn affinity_follows_the_labels_of_the_target() {
        let affinity = scrape(1, &[("a", "x"), ("b", "x")]).affinity();

        assert_eq!(scrape(2, &[("up", "x")]).affinity(), affinity);
        assert_ne!(scrape(1, &[("up", "y")]).affinity(), affinity);
        assert_eq!(scrape(3, &[("a", "x"), ("a", "y")]).affinity(), 3, "federation has no common instance");
    }

    #[test]
    fn shared_sources_are_stable_and_keep_the_lane_of_an_older_backlog() {
        let shared = [FIRST_PUSH_SOURCE + 63, 0, u64::MAX].map(shared_push_source);
        assert_eq!(shared, [0x6f72_6465_7265_643f, 0x6f72_6465_7265_6440, 0x6f72_6465_7265_647f]);
        assert_eq!(shared.map(shared_push_source), shared);

        for source in [FIRST_PUSH_SOURCE + 5, 7] {
            let [old, new] = [source, shared_push_source(source)].map(|source| scrape(source, &[("a", "x")]));
            assert_eq!(old.affinity(), new.affinity());
        }
    }

    #[test]
    fn explicit_timestamps_prevent_a_fan_out_only_if_a_series_repeats() {
        for (second, is_distinct) in [("b", true), ("a", false)] {
            let mut queued = scrape(1, &[("a", "x"), (second, "x")]);
            queued.0.timestamps = Some([1, 2].into());
            assert_eq!(queued.has_distinct_series(), is_distinct);
        }
    }

    #[test]
    fn slice_keeps_its_rows_and_shares_whole_chunks() {
        let values: Vec<f64> = (0..2000).map(f64::from).collect();
        let created = [(499, 1), (500, 2), (1099, 3), (1100, 4)].into();
        let mut batch = samples(1, 1, &values).with_details(Details { created, ..Details::default() });
        batch.timestamps = Some((0..2000).collect());

        let queued = QueuedBatch::from(batch.clone());
        assert_eq!([511, 512, 1100].map(|row| queued.boundary_before(row)), [0, 512, 1024]);

        let QueuedBatch(slice, _) = queued.slice(500..1100);
        let rows = |batch: &Batch| -> Vec<_> {
            batch.iter().map(|(series, timestamp, value)| (series.to_labels(), timestamp, value)).collect()
        };
        assert_eq!(rows(&slice), rows(&batch)[500..1100]);
        assert_eq!(*slice.details.unwrap().created, [(0, 2), (599, 3)]);
        assert!(Arc::ptr_eq(&slice.layout.chunks()[1], &batch.layout.chunks()[1]));
    }

    #[test]
    fn full_front_keeps_an_eighth_of_the_budget_alive_in_labels() {
        let batch = samples(1, 1, &[0.0; 500]);
        let labels: usize = batch.layout.chunks().iter().map(|chunk| chunk.heap_bytes()).sum();

        for (limit_mib, front_mib) in [(128, 4), (512, 16), (2048, 16)] {
            let batches = (front_mib << 20) / label_allowance(&batch, &Budget::new(limit_mib << 20));
            let share = (batches * labels) as f64 / (limit_mib << 20) as f64;
            assert!((0.12..0.13).contains(&share), "{share} of {limit_mib} MiB");
        }
    }

    #[test]
    fn unshared_series_count_against_memory_limit() {
        let mut queued = QueuedBatch::from(samples(1, 1, &[0.0; 10]));
        let pushed = queued.bytes();
        let layout = queued.0.layout.clone();
        assert!(pushed > queued.bytes());
        queued.0.timestamps = Some(vec![0; 10].into());
        assert_eq!(queued.bytes(), OVERHEAD + 160);
        // A batch read from disk has its own layout, made of chunks that the scraper still references.
        let read = Batch::new(1, Arc::new(Layout::new(layout.chunks().to_vec())), 1, vec![0.0; 10]);
        assert_eq!(QueuedBatch::from(read).bytes(), OVERHEAD + 80);
    }
}
