//! A batch: what one scrape (or push) brought, as a column of values over a layout.

use std::sync::Arc;

use crate::details::{Details, Exemplar};
use crate::layout::Layout;
use crate::stale::STALE_NAN;

/// The value of every row of an exemplar-only batch: a NaN that differs from the staleness marker and from
/// the NaN of scrapes. Disk queues store it like any other value, so the bits must not change.
const NO_SAMPLE_BITS: u64 = 0x7ff8_0000_6e6f_6e65;

/// One value for each series of a layout, at one time. Owned by whoever holds it; fan-out clones `Arc`s of
/// the layout and copies of the column only where two receivers want one.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Routing key of the source (a target's stable hash, a push connection's number): batches of one source
    /// keep their order on every way through the collector; batches of different sources may overtake each
    /// other. A series must not change its source while samples of it are under way.
    pub source: u64,
    /// The series, in the order of the columns.
    pub layout: Arc<Layout>,
    /// Milliseconds since the epoch, of every sample that has no timestamp of its own.
    pub timestamp: i64,
    /// `values[i]` belongs to series `i`; as long as the layout.
    pub values: Arc<[f64]>,
    /// Milliseconds since the epoch per series, where the target gave timestamps; as long as the layout if
    /// there.
    pub timestamps: Option<Arc<[i64]>>,
    /// Native histograms, exemplars and start times of the rows that have any; never empty if there.
    pub details: Option<Arc<Details>>,
    /// Only of staleness markers: the layouts of the samples of the same scrape. Whoever edits labels edits
    /// these too, and drops the markers of series that have become equal to one of them: that series goes on.
    pub living: Option<Arc<[Arc<Layout>]>>,
}

impl Batch {
    /// A batch whose samples all have one timestamp. `source` is the routing key; `values` must be as long as
    /// the layout.
    #[must_use]
    pub fn new(source: u64, layout: Arc<Layout>, timestamp: i64, values: impl Into<Arc<[f64]>>) -> Self {
        let values = values.into();
        debug_assert_eq!(values.len(), layout.len());
        Self { source, layout, timestamp, values, timestamps: None, details: None, living: None }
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

    /// How many samples there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The same batch with details; without any if they are empty.
    #[must_use]
    pub fn with_details(self, details: Details) -> Self {
        Self { details: (!details.is_empty()).then(|| Arc::new(details)), ..self }
    }

    /// The batch without some rows (ascending). `layout` is its layout without them.
    #[must_use]
    pub fn without(self, rows: &[u32], layout: Arc<Layout>) -> Self {
        let kept = |row: usize| rows.binary_search(&(row as u32)).is_err();
        let rank = |row: u32| rows.binary_search(&row).err().map(|before| row - before as u32);
        let details =
            self.details.as_deref().map(|details| details.moved(rank)).filter(|details| !details.is_empty());
        Self {
            values: self
                .values
                .iter()
                .enumerate()
                .filter(|(row, _)| kept(*row))
                .map(|(_, value)| *value)
                .collect(),
            timestamps: self
                .timestamps
                .map(|all| all.iter().enumerate().filter(|(row, _)| kept(*row)).map(|(_, at)| *at).collect()),
            details: details.map(Arc::new),
            layout,
            ..self
        }
    }

    /// The timestamp of sample `at`, in milliseconds since the epoch.
    #[must_use]
    pub fn timestamp_of(&self, at: usize) -> i64 {
        self.timestamps.as_ref().map_or(self.timestamp, |all| all[at])
    }

    /// All samples in order, as (labels, timestamp, value): for tests and slow paths.
    pub fn iter(&self) -> impl Iterator<Item = (crate::SeriesRef<'_>, i64, f64)> {
        self.layout.iter().enumerate().map(|(at, series)| (series, self.timestamp_of(at), self.values[at]))
    }
}
