//! Samples that a successful scrape drops. An invalid series affects only its own samples, and the first one
//! of each scrape is reported.

use std::borrow::Cow;
use std::fmt;

use model::RowFinder;
use xxhash_rust::xxh3::xxh3_64;

use super::appender::Appender;
use super::error::SeriesError;
use super::exclusion::Exclusion;
use super::labels;

/// The maximum number of rejected series texts that are recognized without parsing them again.
const MAX_CACHED_REJECTIONS: usize = 4096;

/// The samples that a successful scrape dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedSamples {
    /// The number of dropped samples.
    pub count: usize,
    /// The series of the first sample, and the reason.
    pub first: Box<str>,
}

impl fmt::Display for DroppedSamples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "dropped 1 sample: {}", self.first),
            count => write!(f, "dropped {count} samples, first: {}", self.first),
        }
    }
}

impl Appender<'_> {
    /// Records that a sample of a row was dropped.
    #[cold]
    pub(super) fn record_dropped(&mut self, row: u32, reason: impl Into<Cow<'static, str>>) {
        if self.first_dropped.is_none() {
            self.first_dropped = Some((row, reason.into()));
        }
    }

    /// Rejects a new series and remembers its text. Returns the pseudo-row of rejected series.
    #[cold]
    pub(super) fn reject(&mut self, text: &[u8], error: &SeriesError) -> u32 {
        let aliases = self.target.aliases.get_or_insert_default();
        if aliases.len() < MAX_CACHED_REJECTIONS {
            aliases.insert(xxh3_64(text), Exclusion::Rejected.row());
        }
        if self.counts.invalid == 0 {
            self.target.rejection_reason = Some(error.to_string().into());
        }
        Exclusion::Rejected.row()
    }

    /// Summarizes the dropped samples. It must be called before the layout changes.
    pub(super) fn dropped_samples(&mut self) -> Option<DroppedSamples> {
        let counts = self.counts;
        let count =
            counts.duplicates + counts.out_of_order + counts.out_of_bounds + counts.invalid + counts.limited;
        let described = self.first_dropped.take().map(|(row, reason)| {
            let finder = RowFinder::new(&self.target.layout);
            format!("series {}: {reason}", labels::describe(self.series(&finder, row).iter())).into()
        });
        let described = (counts.limited > 0).then(|| self.series_limit_reason()).or(described);
        let first = described.or_else(|| self.target.rejection_reason.clone()).unwrap_or_default();
        (count > 0).then_some(DroppedSamples { count, first })
    }
}
