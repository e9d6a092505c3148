//! The columns of a running scrape, which hold the parsed data by row. The rows of the target's layout come
//! first, followed by new series.

use exposition::LabelBuffer;
use hashbrown::HashMap;
use model::{Histogram, LabelsBuilder};

use super::comments::CommentRun;
use super::details::DetailColumns;
use super::families::MetadataTracker;
use super::new_series::NewSeries;
use super::timestamps::SampleStamp;
use crate::settings::Format;

/// The bit pattern of a missing value. Parsers never produce this NaN, because they normalize all scraped
/// NaNs.
pub(super) const UNSEEN_BITS: u64 = 0x7ff8_dead_dead_dead;
pub(super) const UNSEEN: f64 = f64::from_bits(UNSEEN_BITS);

/// Columns with a larger capacity are freed before reuse, so that one large target does not inflate every
/// scratch buffer.
const MAX_RETAINED_ROWS: usize = 1 << 14;

/// An additional sample of a row, with an explicit timestamp.
#[derive(Debug)]
pub(super) struct ExtraSample {
    pub(super) row: u32,
    pub(super) stamp: SampleStamp,
    pub(super) value: f64,
    /// The histogram, if the sample is not a float.
    pub(super) histogram: Option<Box<Histogram>>,
}

#[derive(Default)]
pub(super) struct Columns {
    pub(super) values: Vec<f64>,
    /// The rows that have a value, in the order of the body.
    pub(super) body_rows: Vec<u32>,
    /// The explicit timestamps, with [`SampleStamp::NONE`] for rows without one. Empty if no row has one.
    pub(super) stamps: Vec<SampleStamp>,
    pub(super) new_series: NewSeries,
    pub(super) details: DetailColumns,
    pub(super) families: MetadataTracker,
    /// The rows whose sample is not forwarded.
    pub(super) omitted: Vec<u32>,
    /// The rows whose first sample has a rejected timestamp or histogram. The commit replaces or omits it.
    pub(super) rejected: Vec<u32>,
    pub(super) extra_samples: Vec<ExtraSample>,
    /// The last timestamp of each row with additional samples.
    pub(super) last_extra_stamps: HashMap<u32, SampleStamp>,
    pub(super) comment_runs: Vec<CommentRun>,
    pub(super) exposed: LabelBuffer,
    pub(super) merged: LabelBuffer,
    pub(super) relabeled: LabelsBuilder,
}

impl Columns {
    /// Prepares the columns for a body in `format` and a layout of `rows` rows. `keep_families` selects
    /// whether series keep their metadata.
    pub(super) fn reset(&mut self, rows: usize, keep_families: bool, format: Format) {
        self.shrink();
        self.values.clear();
        self.values.resize(rows, UNSEEN);
        self.body_rows.clear();
        self.stamps.clear();
        self.details.clear();
        self.families.reset(keep_families, format);
        self.omitted.clear();
        self.rejected.clear();
        self.extra_samples.clear();
        self.last_extra_stamps.clear();
        self.comment_runs.clear();
    }

    /// Frees the new series of the last scrape, and all columns if they are large.
    pub(super) fn shrink(&mut self) {
        if self.values.capacity() > MAX_RETAINED_ROWS {
            *self = Self::default();
        }
        self.new_series.clear();
    }

    /// Updates the lists that refer to rows, and removes the items whose row has no new number.
    pub(super) fn renumber(&mut self, new_row: impl Fn(u32) -> Option<u32> + Copy) {
        self.details.renumber(new_row);
        self.body_rows.retain_mut(|row| renumber_row(row, new_row));
        self.omitted.retain_mut(|row| renumber_row(row, new_row));
        self.rejected.retain_mut(|row| renumber_row(row, new_row));
        self.extra_samples.retain_mut(|extra| renumber_row(&mut extra.row, new_row));
    }

    pub(super) fn is_seen(&self, row: usize) -> bool {
        self.values[row].to_bits() != UNSEEN_BITS
    }

    /// Returns whether the most recent sample is a histogram of this row.
    pub(super) fn is_histogram(&self, row: u32) -> bool {
        let first = self.details.histograms.last().is_some_and(|(last_row, _)| *last_row == row);
        first || self.extra_samples.last().is_some_and(|extra| extra.row == row && extra.histogram.is_some())
    }
}

/// Replaces `row` with its new number. Returns whether it has one.
fn renumber_row(row: &mut u32, new_row: impl Fn(u32) -> Option<u32>) -> bool {
    let Some(new) = new_row(*row) else { return false };
    *row = new;
    true
}
