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

/// The number of dropped samples whose metric is recorded. A target rarely has more that differ.
const MAX_RECORDED_ROWS: usize = 1024;
/// The number of metrics in a summary, which every affected target keeps.
const MAX_METRICS: usize = 32;
const REPEATED: &str = "exposed more than once by the target";

/// The samples that a successful scrape dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedSamples {
    /// The number of dropped samples.
    pub count: usize,
    /// The series of the first sample, and the reason.
    pub first: Box<str>,
    /// The affected metrics.
    pub by_metric: Vec<DroppedOfMetric>,
    /// Whether `by_metric` covers all samples, apart from those of series that are invalid or over a limit.
    pub is_complete: bool,
    /// The number of samples that exceeded a series limit.
    pub limited: usize,
    /// The number of samples that are invalid, so that their metric may be unknown.
    pub invalid: usize,
}

/// The samples of one metric that a scrape dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedOfMetric {
    /// The name of the metric.
    pub name: Box<str>,
    /// The series that are left without a sample. A repeated series keeps its first one.
    pub lost_series: usize,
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
        self.record_row(row, reason, false);
    }

    /// Records that a further sample of a row was dropped.
    #[cold]
    pub(super) fn record_repeated(&mut self, row: u32) {
        self.record_row(row, REPEATED, true);
    }

    fn record_row(&mut self, row: u32, reason: impl Into<Cow<'static, str>>, has_sample: bool) {
        if self.first_dropped.is_none() {
            self.first_dropped = Some((row, reason.into()));
        }
        if self.dropped_rows.len() < MAX_RECORDED_ROWS {
            self.dropped_rows.push((row, has_sample));
        }
    }

    /// Returns the metrics of the dropped samples, and whether those are all.
    fn dropped_by_metric(&self) -> (Vec<DroppedOfMetric>, bool) {
        let finder = RowFinder::new(&self.target.layout);
        let mut metrics: Vec<DroppedOfMetric> = Vec::new();

        for &(row, has_sample) in &self.dropped_rows {
            let name = self.series(&finder, row).metric_name();
            let lost_series = usize::from(!has_sample);
            match metrics.iter().position(|metric| *metric.name == *name) {
                Some(index) => metrics[index].lost_series += lost_series,
                None if metrics.len() == MAX_METRICS => return (metrics, false),
                None => metrics.push(DroppedOfMetric { name: name.into(), lost_series }),
            }
        }
        (metrics, self.dropped_rows.len() < MAX_RECORDED_ROWS)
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
        (count > 0).then(|| {
            let (by_metric, is_complete) = self.dropped_by_metric();
            DroppedSamples {
                count,
                first,
                by_metric,
                is_complete,
                limited: counts.limited,
                invalid: counts.invalid,
            }
        })
    }
}
