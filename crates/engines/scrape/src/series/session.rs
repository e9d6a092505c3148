//! A streaming scrape of one target. Parsed data goes into columns, and the target's state changes only after
//! the whole body has proved valid.

use model::Batch;

use super::appender::Appender;
use super::columns::{Columns, ExtraSample};
use super::commit;
use super::dropped_samples::DroppedSamples;
use super::error::SeriesError;
use super::format::Parsers;
use super::state::TargetSeries;
use crate::settings::Format;

/// The sample counts of a scrape.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SampleCounts {
    /// Sample lines of the body, `scrape_samples_scraped`.
    pub scraped: usize,
    /// Series that the scrape before didn't have, `scrape_series_added`. 0 if the scrape failed.
    pub added: usize,
    /// Samples that came after another one of the same series, without a later timestamp.
    pub duplicates: usize,
    /// Samples with an explicit timestamp before the last one of their series.
    pub out_of_order: usize,
    /// Samples with an explicit timestamp more than ten minutes in the future or a year in the past.
    pub out_of_bounds: usize,
    /// Samples of rejected series, and inconsistent histograms.
    pub invalid: usize,
    /// Samples that count against the sample limit.
    pub accepted: usize,
    /// Samples that relabeling drops.
    pub relabel_dropped: usize,
    /// Samples of new series that exceed a series limit.
    pub limited: usize,
}

/// The histograms and exemplars that a successful scrape dropped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DroppedCounts {
    /// Classic histograms that could not be converted.
    pub not_converted: usize,
    /// Exemplars whose labels are too long, occur twice or are not UTF-8.
    pub exemplars_rejected: usize,
    /// Exemplars that are older than the last one of their series, where a series has no other.
    pub exemplars_out_of_order: usize,
}

/// The result of a successful scrape.
#[derive(Debug, Default)]
pub struct ScrapeOutput {
    /// The non-empty batches in forwarding order: zero samples at start times, the samples, additional
    /// samples of series that repeat with different timestamps, and staleness markers. Samples more than an
    /// hour old precede the rest in separate batches.
    pub batches: Vec<Batch>,
    /// The number of batches that hold zero samples at start times.
    pub zero_batches: usize,
    /// The sample counts.
    pub counts: SampleCounts,
    /// The dropped histograms and exemplars.
    pub dropped: DroppedCounts,
    /// The dropped samples, if any.
    pub dropped_samples: Option<DroppedSamples>,
    /// The number of new series by metric name. Empty for the first scrape of a target on this node.
    pub churn: Vec<(Box<str>, u64)>,
}

/// Temporary buffers for a scrape. They can be reused for any target.
#[derive(Default)]
pub struct Scratch {
    parsers: Parsers,
    pub(super) columns: Columns,
}

impl Scratch {
    /// Frees what the next scrape cannot reuse.
    pub fn shrink(&mut self) {
        self.columns.shrink();
    }
}

/// A running scrape. Dropping it leaves the target's state unchanged.
pub struct Session<'a> {
    parsers: &'a mut Parsers,
    appender: Appender<'a>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        target: &'a mut TargetSeries,
        timestamp: i64,
        format: Format,
        scratch: &'a mut Scratch,
    ) -> Self {
        scratch.parsers.reset(format, &target.rules);
        Self {
            parsers: &mut scratch.parsers,
            appender: Appender::new(target, &mut scratch.columns, timestamp),
        }
    }

    /// Limits the memory for new series, histograms and exemplars, in bytes. They can take several times
    /// their size in the body. Exceeding the limit fails the scrape.
    #[must_use]
    pub fn with_max_memory(mut self, bytes: usize) -> Self {
        self.appender.max_memory = bytes;
        self
    }

    /// Parses the next bytes of the body.
    ///
    /// # Errors
    /// Returns [`SeriesError`] if the scrape has failed.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), SeriesError> {
        let appender = &mut self.appender;
        self.parsers.feed(bytes, appender)?;
        // Both buffers double when they grow.
        let extra_bytes = appender.columns.extra_samples.len() * size_of::<ExtraSample>();
        appender.admission.buffered_bytes = 2 * (self.parsers.buffered_bytes() + extra_bytes);
        appender.check_memory()
    }

    /// Commits the scrape. An empty body is valid, and means that all series have vanished.
    ///
    /// # Errors
    /// Returns a [`SeriesError`] with the counts so far. The target's state is then unchanged, and the caller
    /// must end its series with [`TargetSeries::end`].
    pub fn finish(mut self) -> Result<ScrapeOutput, (SeriesError, SampleCounts)> {
        let finished = self.parsers.finish(&mut self.appender);
        let counts = self.appender.counts;
        let limit = self.appender.target.rules.sample_limit;

        if let Err(error) = finished.and_then(|()| self.appender.check_memory()) {
            return Err((error, counts));
        }
        if limit > 0 && counts.accepted > limit {
            return Err((SeriesError::SampleLimit { samples: counts.accepted, limit }, counts));
        }

        match self.appender.bucket_limit_error.take().or_else(|| self.appender.claim_series().err()) {
            Some(error) => Err((error, counts)),
            None => Ok(commit::commit(self.appender)),
        }
    }

    /// Returns the visitor, for tests that need input that no text format can express.
    #[cfg(test)]
    pub(super) fn appender(&mut self) -> &mut Appender<'a> {
        &mut self.appender
    }

    /// Returns the counts so far.
    #[must_use]
    pub fn counts(&self) -> SampleCounts {
        self.appender.counts
    }
}
