//! A batch: the samples of one scrape or push, stored as a column of values over a layout.

use std::sync::Arc;

use crate::details::{Details, Exemplar};
use crate::labels::LazyLabels;
use crate::layout::Layout;
use crate::receipt::Receipt;
use crate::stale::{STALE_NAN, is_stale};

/// The value of every row of an exemplar-only batch: a NaN that differs from the staleness marker and from
/// the NaN of scrapes. Disk queues store it like any other value, so the bits must not change.
const NO_SAMPLE_BITS: u64 = 0x7ff8_0000_6e6f_6e65;

/// One value for each series of a layout, at one timestamp. Clones share the layout and the columns, so
/// fan-out is cheap.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The routing key of the source, such as a target's stable hash or a push connection's number. Batches
    /// of one source stay in order on every path through the collector; batches of different sources may be
    /// reordered. A series must not change its source while its samples are in flight.
    pub source: u64,
    /// The series, in the order of the columns.
    pub layout: Arc<Layout>,
    /// The timestamp of every sample without its own, in milliseconds since the epoch.
    pub timestamp: i64,
    /// The value of each series. The length equals that of the layout.
    pub values: Arc<[f64]>,
    /// Per-series timestamps in milliseconds since the epoch, if the target exposed any. The length equals
    /// that of the layout.
    pub timestamps: Option<Arc<[i64]>>,
    /// The native histograms, exemplars and start timestamps of the rows that have them. Never empty if set.
    pub details: Option<Arc<Details>>,
    /// For a batch of staleness markers, the layouts of the samples from the same scrape. A component that
    /// edits labels must also edit these, and drop the markers of series that have become equal to a live
    /// series.
    pub live_layouts: Option<Arc<[Arc<Layout>]>>,
    /// The target of the scrape, if it forwards metadata (`honor_metadata`). Disk queues do not store it.
    pub target: Option<Arc<ScrapedTarget>>,
    /// The slot of the scrape, or `None` if the samples were pushed. Disk queues do not store it.
    pub slot: Option<Slot>,
    /// The receipt, which the component that stores or filters the samples acknowledges. That of a scrape is
    /// untracked. A component that keeps or drops a clone of the batch must take the receipt out first.
    pub receipt: Receipt,
}

/// The place of a scrape in its target's schedule. All batches of a scrape have the same slot, except for
/// [`Slot::part`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// The nominal start in milliseconds since the epoch. It is the same on every node, whereas the timestamp
    /// of a late scrape is the real time. For the staleness markers of a removed target, it is their
    /// timestamp.
    pub start: i64,
    /// The scrape interval in milliseconds.
    pub interval: i64,
    /// The scrape timeout in milliseconds.
    pub timeout: i64,
    /// The ID of the target, which is the same on every node. Several targets can share a source.
    pub target: u64,
    /// The rank of the replica, from 0. Replicas of a target have the same source.
    pub replica: u32,
    /// Whether the cluster assigns the target to one node. Otherwise, every node that has it scrapes it.
    pub is_assigned: bool,
    /// The XXH3 hash of the name of the label that distinguishes replicas, if there is one.
    pub replica_label: Option<u64>,
    /// What the batch holds.
    pub part: SlotPart,
    /// The timestamp of the target's previous scrape, here or before a handover.
    pub previous_scrape: Option<i64>,
}

/// The role of a batch in its slot. Unlike metric names, relabeling cannot change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SlotPart {
    /// The series that the target exposes.
    #[default]
    Body,
    /// The zeros at the start times of counters. They are not observations.
    StartZeros,
    /// `up` and the other series that the scraper adds, even if the scrape has failed.
    Report,
    /// The results of an aggregation window. Their source moves between nodes like a target.
    Window,
}

/// The properties of a scraped target that are not labels of its series.
#[derive(Debug)]
pub struct ScrapedTarget {
    /// The labels as discovered, including `__meta_*`.
    pub discovered: LazyLabels,
    /// Whether the target is scraped over HTTPS.
    pub is_https: bool,
}

impl Batch {
    /// Creates a batch whose samples share one timestamp. `source` is the routing key. `values` must have the
    /// same length as the layout.
    #[must_use]
    pub fn new(source: u64, layout: Arc<Layout>, timestamp: i64, values: impl Into<Arc<[f64]>>) -> Self {
        let values = values.into();
        debug_assert_eq!(values.len(), layout.len());
        Self {
            source,
            layout,
            timestamp,
            values,
            timestamps: None,
            details: None,
            live_layouts: None,
            target: None,
            slot: None,
            receipt: Receipt::default(),
        }
    }

    /// Staleness markers for all series of a layout.
    #[must_use]
    pub fn markers(source: u64, layout: Arc<Layout>, timestamp: i64) -> Self {
        let values: Arc<[f64]> = std::iter::repeat_n(STALE_NAN, layout.len()).collect();
        Self::new(source, layout, timestamp, values)
    }

    /// A batch that has exemplars but no samples, for exemplars that arrive later than their samples.
    /// `exemplars` must be in row order. `timestamp` applies to exemplars that have none.
    #[must_use]
    pub fn exemplars_only(
        source: u64,
        layout: Arc<Layout>,
        timestamp: i64,
        exemplars: Vec<(u32, Exemplar)>,
    ) -> Self {
        let values: Arc<[f64]> = std::iter::repeat_n(f64::from_bits(NO_SAMPLE_BITS), layout.len()).collect();
        let details = Details { exemplars: exemplars.into(), ..Details::default() };
        Self::new(source, layout, timestamp, values).with_details(details)
    }

    /// Whether the batch was made by [`Batch::exemplars_only`]. Its values are placeholders that must not be
    /// written as samples.
    #[must_use]
    pub fn is_exemplars_only(&self) -> bool {
        !self.is_empty() && self.values.iter().all(|value| value.to_bits() == NO_SAMPLE_BITS)
    }

    /// Whether the batch consists of staleness markers. A scrape never mixes them with samples.
    #[must_use]
    pub fn has_only_markers(&self) -> bool {
        self.values.iter().copied().all(is_stale)
    }

    /// Returns the number of samples.
    #[must_use]
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns whether there are no samples.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Sets the details, or clears them if `details` is empty.
    #[must_use]
    pub fn with_details(self, details: Details) -> Self {
        Self { details: (!details.is_empty()).then(|| Arc::new(details)), ..self }
    }

    /// Removes `rows`, which must be in ascending order. `layout` is the batch's layout without those rows.
    #[must_use]
    pub fn without_rows(self, rows: &[u32], layout: Arc<Layout>) -> Self {
        let is_retained = |row: usize| rows.binary_search(&(row as u32)).is_err();
        let new_row =
            |row: u32| rows.binary_search(&row).err().map(|removed_before| row - removed_before as u32);
        let details = self
            .details
            .as_deref()
            .map(|details| details.remap_rows(new_row))
            .filter(|details| !details.is_empty());
        Self {
            values: self
                .values
                .iter()
                .enumerate()
                .filter(|(row, _)| is_retained(*row))
                .map(|(_, value)| *value)
                .collect(),
            timestamps: self.timestamps.map(|all| {
                all.iter()
                    .enumerate()
                    .filter(|(row, _)| is_retained(*row))
                    .map(|(_, timestamp)| *timestamp)
                    .collect()
            }),
            details: details.map(Arc::new),
            layout,
            ..self
        }
    }

    /// The timestamp of sample `row`, in milliseconds since the epoch.
    #[must_use]
    pub fn timestamp_of(&self, row: usize) -> i64 {
        self.timestamps.as_ref().map_or(self.timestamp, |all| all[row])
    }

    /// Iterates over the samples as (labels, timestamp, value). Intended for tests and slow paths.
    pub fn iter(&self) -> impl Iterator<Item = (crate::SeriesRef<'_>, i64, f64)> {
        self.layout.iter().enumerate().map(|(row, series)| (series, self.timestamp_of(row), self.values[row]))
    }
}
