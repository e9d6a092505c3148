//! Collects the sparse per-row data of a scrape (histograms, exemplars and start times) for the batch's
//! details.

use std::sync::Arc;

use model::{Batch, Counts, Details, Exemplar, Histogram, Layout, LayoutBuilder, ResetHint, RowFinder};

/// The overhead of a label in addition to its strings.
const LABEL_BYTES: usize = 16;

/// The details in body order. Rows may be unordered and repeated.
#[derive(Debug, Default)]
pub(super) struct DetailColumns {
    pub(super) histograms: Vec<(u32, Histogram)>,
    pub(super) exemplars: Vec<(u32, Exemplar)>,
    pub(super) created: Vec<(u32, i64)>,
    /// The approximate total size in bytes.
    pub(super) bytes: usize,
}

impl DetailColumns {
    /// Adds a histogram.
    pub(super) fn push_histogram(&mut self, row: u32, histogram: Histogram) {
        self.bytes += size_of::<(u32, Histogram)>() + histogram.heap_bytes();
        self.histograms.push((row, histogram));
    }

    /// Returns the histogram of a row. The histograms must be sorted by row.
    fn histogram(&self, row: u32) -> Option<&Histogram> {
        let index = self.histograms.binary_search_by_key(&row, |(row, _)| *row).ok()?;
        Some(&self.histograms[index].1)
    }

    /// Adds an exemplar.
    pub(super) fn push_exemplar(&mut self, row: u32, exemplar: Exemplar) {
        let labels: usize =
            exemplar.labels.iter().map(|(name, value)| LABEL_BYTES + name.len() + value.len()).sum();
        self.bytes += size_of::<(u32, Exemplar)>() + labels;
        self.exemplars.push((row, exemplar));
    }

    /// Adds a start time.
    pub(super) fn push_created(&mut self, row: u32, created: i64) {
        self.bytes += size_of::<(u32, i64)>();
        self.created.push((row, created));
    }

    pub(super) fn clear(&mut self) {
        // The buffers are not reused, because most targets have no details.
        *self = Self::default();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.histograms.is_empty() && self.exemplars.is_empty() && self.created.is_empty()
    }

    /// Renumbers the rows, and drops those that map to `None`.
    pub(super) fn renumber(&mut self, new_row: impl Fn(u32) -> Option<u32>) {
        renumber(&mut self.histograms, &new_row);
        renumber(&mut self.exemplars, &new_row);
        renumber(&mut self.created, &new_row);
    }

    /// Sorts by row, and keeps only the first histogram and start time of each row.
    pub(super) fn sort(&mut self) {
        self.histograms.sort_by_key(|(row, _)| *row);
        self.histograms.dedup_by_key(|(row, _)| *row);
        self.created.sort_by_key(|(row, _)| *row);
        self.created.dedup_by_key(|(row, _)| *row);
        self.exemplars.sort_by_key(|(row, _)| *row);
    }

    /// Takes the details for a batch. [`DetailColumns::sort`] must be called first.
    pub(super) fn take(&mut self) -> Details {
        let Self { histograms, exemplars, created, bytes: _ } = std::mem::take(self);
        Details { histograms: histograms.into(), exemplars: exemplars.into(), created: created.into() }
    }
}

fn renumber<T>(rows: &mut Vec<(u32, T)>, new_row: impl Fn(u32) -> Option<u32>) {
    rows.retain_mut(|(row, _)| {
        let Some(new) = new_row(*row) else { return false };
        *row = new;
        true
    });
}

/// Builds zero samples for `starts`, which are pairs of row and start time. A histogram row gets an empty
/// histogram with a reset hint.
pub(super) fn zero_samples(
    source: u64,
    layout: &Layout,
    starts: &[(u32, i64)],
    details: &DetailColumns,
    timestamp: i64,
) -> Option<Batch> {
    if starts.is_empty() {
        return None;
    }

    let mut builder = LayoutBuilder::default();
    let finder = RowFinder::new(layout);
    for (row, _) in starts {
        builder.push_existing(finder.series(*row as usize));
    }

    let values: Arc<[f64]> = std::iter::repeat_n(0.0, starts.len()).collect();
    let mut batch = Batch::new(source, Arc::new(builder.finish()), timestamp, values);
    batch.timestamps = Some(starts.iter().map(|(_, start)| *start).collect());

    let empty = starts
        .iter()
        .enumerate()
        .filter_map(|(index, (row, _))| Some((index as u32, empty_like(details.histogram(*row)?))));
    Some(batch.with_details(Details { histograms: empty.collect(), ..Details::default() }))
}

/// An empty histogram of the same form, which counts as a reset.
pub(super) fn empty_like(histogram: &Histogram) -> Histogram {
    let counts = match histogram.counts {
        Counts::Integer { .. } => {
            Counts::Integer { count: 0, zero_count: 0, positive: Box::default(), negative: Box::default() }
        }
        Counts::Float { .. } => {
            Counts::Float { count: 0.0, zero_count: 0.0, positive: Box::default(), negative: Box::default() }
        }
    };
    Histogram {
        schema: histogram.schema,
        zero_threshold: histogram.zero_threshold,
        sum: 0.0,
        counts,
        positive_spans: Box::default(),
        negative_spans: Box::default(),
        custom_values: histogram.custom_values.clone(),
        reset_hint: ResetHint::Yes,
    }
}
