//! Writes the parser's output into the columns, line by line. This is the per-sample hot path.

use std::borrow::Cow;

use exposition::{Comments, Entry, Series, Visitor};
use model::labels::METRIC_NAME;
use model::stale::NORMAL_NAN_BITS;
use model::{BucketLimitError, Exemplar, Histogram, InvalidHistogram, MetricType, RowFinder};
use xxhash_rust::xxh3::xxh3_64;

use super::admission::ScrapeMemory;
use super::columns::{Columns, UNSEEN, UNSEEN_BITS};
use super::comments::CommentRun;
use super::error::{SeriesError, truncate};
use super::exclusion::Exclusion;
use super::exemplars;
use super::labels::{self, TypeAndUnit};
use super::limit::Overflow;
use super::new_series::ObjectId;
use super::session::{DroppedCounts, SampleCounts};
use super::state::TargetSeries;
use super::timestamps;
use crate::settings::{Format, Rules};

/// The number of rows after the expected one that are checked before a full search. It makes a few vanished
/// series cheap.
const LOOK_AHEAD: usize = 8;

/// The visitor that receives the parser's output.
pub(super) struct Appender<'a> {
    pub(super) target: &'a mut TargetSeries,
    pub(super) columns: &'a mut Columns,
    pub(super) timestamp: i64,
    /// Rows of the target's layout; higher numbers are new series.
    pub(super) rows: usize,
    /// The row that is expected next.
    pub(super) next: usize,
    next_run: usize,
    /// Whether family metadata is needed.
    wants_families: bool,
    /// The sample count at the last metadata line.
    last_metadata_at: Option<usize>,
    /// Rows of the layout that have a value.
    pub(super) seen: usize,
    pub(super) counts: SampleCounts,
    pub(super) dropped: DroppedCounts,
    /// The memory limit for new series, histograms and exemplars, in bytes.
    pub(super) max_memory: usize,
    pub(super) admission: ScrapeMemory,
    /// Present once there are more new series than the series limits can admit.
    pub(super) overflow: Option<Box<Overflow>>,
    /// The first breach of the bucket limit.
    pub(super) bucket_limit_error: Option<SeriesError>,
    /// The row of the first dropped sample, and the reason.
    pub(super) first_dropped: Option<(u32, Cow<'static, str>)>,
    /// The rows of the first dropped samples, each with whether the series has another sample in this scrape.
    pub(super) dropped_rows: Vec<(u32, bool)>,
}

impl<'a> Appender<'a> {
    pub(super) fn new(target: &'a mut TargetSeries, columns: &'a mut Columns, timestamp: i64) -> Self {
        let rows = target.rows.texts.len();
        let wants_families = target.rules.wants_families();
        columns.reset(rows, target.rules.honor_metadata, target.format);

        Self {
            next: target.body_order.first(),
            admission: ScrapeMemory::new(target.claim.budget(), target.copy_cost),
            target,
            columns,
            timestamp,
            rows,
            next_run: 0,
            wants_families,
            last_metadata_at: None,
            seen: 0,
            counts: SampleCounts::default(),
            dropped: DroppedCounts::default(),
            max_memory: usize::MAX,
            overflow: None,
            bucket_limit_error: None,
            first_dropped: None,
            dropped_rows: Vec::new(),
        }
    }
}

impl Visitor for Appender<'_> {
    type Error = SeriesError;

    #[inline]
    fn wants_metadata(&self) -> bool {
        // Unchanged comments are skipped, so types cost little. Protobuf has the type of each series instead.
        self.wants_families || self.target.format != Format::Protobuf
    }

    // With several parsers, the compiler would not inline these two functions, which costs 10% on an
    // unchanged body.
    #[inline(always)]
    fn expected_len(&self) -> usize {
        self.target.rows.lens.get(self.next).map_or(0, |len| usize::from(*len))
    }

    #[inline(always)]
    fn expected(&mut self, text: &[u8]) -> Option<u32> {
        (self.target.rows.texts.get(self.next) == Some(&xxh3_64(text))).then_some(self.next as u32)
    }

    fn find(&mut self, text: &[u8]) -> Option<u32> {
        let hash = xxh3_64(text);
        if let Some(row) = self.target.aliases.as_ref().and_then(|aliases| aliases.get(&hash)).copied() {
            return Some(if Exclusion::of_row(row).is_some() { row } else { self.jump_to_row(row) });
        }

        if self.rows > 0
            && let Some(row) =
                self.look_ahead(hash).or_else(|| self.target.index.find(hash, &self.target.rows.texts))
        {
            return Some(self.jump_to_row(row));
        }
        self.columns.new_series.find(hash).map(|number| self.rows as u32 + number)
    }

    fn learn(&mut self, series: Series<'_>) -> Result<u32, SeriesError> {
        let Rules { sample_limit, relabeling, .. } = &*self.target.rules;
        // A series that relabeling drops does not count towards the limit.
        if *sample_limit > 0 && self.counts.accepted >= *sample_limit && relabeling.is_empty() {
            return Ok(Exclusion::SampleLimit.row());
        }
        match self.add_series(series) {
            Err(error) if error.affects_one_series() => Ok(self.reject(series.text(), &error)),
            result => result.inspect_err(|_| self.counts.scraped += 1),
        }
    }

    #[inline(always)]
    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), SeriesError> {
        self.put_sample(row, value, value.to_bits(), timestamp);
        Ok(())
    }

    fn histogram(
        &mut self,
        row: u32,
        mut histogram: Histogram,
        timestamp: Option<i64>,
    ) -> Result<(), SeriesError> {
        if histogram.sum.is_nan() {
            // Normalize the NaN, so that it is neither a staleness marker nor the unseen marker.
            histogram.sum = f64::from_bits(NORMAL_NAN_BITS);
        }

        // Histograms beyond the sample limit are still checked against the bucket limit.
        if Exclusion::of_row(row).is_some_and(|exclusion| exclusion != Exclusion::SampleLimit) {
            self.put_sample(row, histogram.sum, 0, timestamp);
            return Ok(());
        }
        if !self.validate_histogram(row, &mut histogram) {
            return Ok(());
        }

        let previous_bits = self.columns.values.get(row as usize).map(|value| value.to_bits());
        let extras = self.columns.extra_samples.len();
        self.put_sample(row, histogram.sum, timestamps::fingerprint(&histogram), timestamp);
        if previous_bits == Some(UNSEEN_BITS) {
            self.columns.details.push_histogram(row, histogram);
        } else if let Some(extra) = self.columns.extra_samples.get_mut(extras) {
            self.columns.details.bytes += size_of::<Histogram>() + histogram.heap_bytes();
            extra.histogram = Some(Box::new(histogram));
        }

        self.check_memory()
    }

    fn exemplar(&mut self, row: u32, exemplar: Exemplar) {
        if !self.accepts_details(row) {
            return;
        }
        if !exemplars::is_valid(&exemplar) {
            self.dropped.exemplars_rejected += 1;
        } else if exemplar.timestamp.is_some() || !self.columns.is_histogram(row) {
            // As in Prometheus, exemplars of native histograms need a timestamp.
            self.columns.details.push_exemplar(row, exemplar);
        }
    }

    fn created(&mut self, row: u32, created: i64) {
        if self.accepts_details(row) {
            self.columns.details.push_created(row, created);
        }
    }

    fn metadata(&mut self, entry: Entry<'_>) {
        // OpenMetrics declares a counter without the suffix that its series must have.
        if let Entry::Type { family, kind } = entry
            && (kind, self.target.format) != (MetricType::Counter, Format::OpenMetrics)
        {
            self.target.types.record(family, kind);
        }
        if !self.wants_families {
            return;
        }

        let is_first = self.last_metadata_at != Some(self.counts.scraped);
        self.last_metadata_at = Some(self.counts.scraped);
        self.columns.families.record(entry, &self.target.layout, is_first);
    }

    #[inline]
    fn expected_comments(&mut self, rest: &[u8]) -> Option<Comments> {
        if !self.wants_families {
            return self.target.comment_runs.lookup(self.next as u32, rest, &mut self.next_run);
        }

        // The rest of a partly parsed run belongs to the same metadata, so it must be parsed too.
        let is_run_start = self.last_metadata_at != Some(self.counts.scraped);
        if !is_run_start {
            return None;
        }

        let cached = self.target.comment_runs.lookup(self.next as u32, rest, &mut self.next_run)?;
        if self.columns.families.continues_family(&self.target.layout, self.next) {
            return None;
        }

        self.columns.families.record_cached_run(self.next);
        Some(cached)
    }

    fn learn_comments(&mut self, text: &[u8], comments: Comments) {
        // If lines are being reordered, comments have no stable position either.
        let index = &self.target.index;
        if self.rows == 0 || (index.is_indexed() && !index.is_mostly_ordered(self.rows)) {
            return;
        }
        let is_cacheable = !self.wants_families
            || (!self.target.rules.type_and_unit_labels
                && self.columns.families.matches_row(&self.target.layout, self.next));
        if is_cacheable {
            self.columns.comment_runs.extend(CommentRun::new(self.next as u32, text, comments));
        }
    }
}

impl Appender<'_> {
    /// Stores a value in its row. `bits` distinguishes it from other values of the series.
    // This runs for each sample, and the compiler ignores a plain hint because there are several parsers.
    #[inline(always)]
    fn put_sample(&mut self, row: u32, value: f64, bits: u64, timestamp: Option<i64>) {
        self.counts.scraped += 1;
        let timestamp = timestamp.filter(|_| self.target.rules.honor_timestamps);
        let position = row as usize;
        let Some(slot) = self.columns.values.get_mut(position) else {
            match Exclusion::of_row(row) {
                Some(Exclusion::Rejected) => self.counts.invalid += 1,
                Some(Exclusion::RelabelDropped) => self.counts.relabel_dropped += 1,
                Some(Exclusion::SeriesLimit) => {
                    // The sample limit applies before the series limits.
                    self.counts.accepted += 1;
                    self.counts.limited += 1;
                }
                Some(Exclusion::SampleLimit) | None => self.counts.accepted += 1,
            }
            return;
        };

        if slot.to_bits() != UNSEEN_BITS {
            return self.put_repeated_sample(row, value, bits, timestamp);
        }

        *slot = value;
        self.columns.body_rows.push(row);
        self.counts.accepted += 1;
        if position < self.rows {
            self.seen += 1;
            self.next = self.target.body_order.after(position);
            self.columns.families.record_sample(&self.target.layout, position);
        }

        if let Some(timestamp) = timestamp {
            self.check_timestamp(row, bits, timestamp);
        }
    }

    /// Searches the rows that are expected next, unless an index makes any search cheap.
    fn look_ahead(&self, text: u64) -> Option<u32> {
        if self.target.index.is_indexed() {
            return None;
        }

        let rows = &self.target.rows;
        let mut row = self.next;
        for _ in 0..LOOK_AHEAD {
            if *rows.texts.get(row)? == text {
                return Some(row as u32);
            }
            row = self.target.body_order.after(row);
        }
        None
    }

    /// Moves to a row of the layout that may differ from the expected one.
    fn jump_to_row(&mut self, row: u32) -> u32 {
        if row as usize != self.next {
            self.target.index.record_jump();
        }
        row
    }

    /// Reduces a histogram's resolution as the rules require. Returns whether it is then valid and within the
    /// bucket limit. As in Prometheus, parsing continues after a breach, so that all samples are counted.
    fn validate_histogram(&mut self, row: u32, histogram: &mut Histogram) -> bool {
        let rules = &self.target.rules;
        let mut result = histogram.limit_schema(rules.max_schema).map_err(BucketLimitError::Invalid);
        if rules.bucket_limit > 0 {
            result = result.and_then(|()| histogram.limit_buckets(rules.bucket_limit));
        }

        match result.and_then(|()| Ok(histogram.validate()?)) {
            Ok(()) => true,
            Err(BucketLimitError::Invalid(reason)) => {
                self.drop_histogram(row, histogram.sum, &reason);
                false
            }
            Err(BucketLimitError::Exceeded { buckets, limit }) => {
                self.counts.scraped += 1;
                if self.bucket_limit_error.is_none() {
                    self.bucket_limit_error =
                        Some(SeriesError::BucketLimit { series: self.describe_row(row), buckets, limit });
                }
                false
            }
        }
    }

    /// Rejects an invalid histogram sample, but keeps its series.
    #[cold]
    fn drop_histogram(&mut self, row: u32, sum: f64, reason: &InvalidHistogram) {
        let is_first =
            self.columns.values.get(row as usize).is_some_and(|value| value.to_bits() == UNSEEN_BITS);
        if !is_first {
            self.counts.scraped += 1;
        } else {
            self.put_sample(row, sum, 0, None);
            self.columns.rejected.push(row);
        }
        if (row as usize) < self.columns.values.len() {
            self.counts.invalid += 1;
            self.record_dropped(row, reason.to_string());
        }
    }

    /// Returns the abbreviated series of a row, for errors. A new row is taken to be the most recently added
    /// series.
    fn describe_row(&self, row: u32) -> Box<str> {
        if (row as usize) < self.rows {
            let series = RowFinder::new(&self.target.layout).series(row as usize);
            return labels::describe(series.iter());
        }
        labels::describe(self.columns.merged.iter())
    }

    /// Returns whether details may be added to a row, which requires it to be within the sample and memory
    /// limits. A breach is reported at the end of the body at the latest.
    fn accepts_details(&mut self, row: u32) -> bool {
        (row as usize) < self.columns.values.len() && self.check_memory().is_ok()
    }

    /// Checks that the scrape is within its own memory limit and within the budget of the process.
    pub(super) fn check_memory(&mut self) -> Result<(), SeriesError> {
        let Columns { new_series, details, families, .. } = &*self.columns;
        if new_series.bytes() + details.bytes > self.max_memory {
            return Err(SeriesError::Memory { limit: self.max_memory });
        }
        // Metadata is stored with the series, as labels are.
        let label_bytes = new_series.label_bytes() + families.new_bytes;
        self.admission.reserve(&mut self.target.claim, new_series.len(), label_bytes, details.bytes)
    }

    fn add_series(&mut self, series: Series<'_>) -> Result<u32, SeriesError> {
        self.check_memory()?;
        let Columns { exposed, merged, relabeled, new_series, values, families, .. } = &mut *self.columns;
        let row = u32::try_from(values.len())
            .ok()
            .filter(|row| Exclusion::of_row(*row).is_none())
            .ok_or(SeriesError::TooManySeries)?;

        let rules = &self.target.rules;
        let exposed_labels = series.labels(exposed);
        let schema = if rules.type_and_unit_labels {
            TypeAndUnit::new(series.kind(), families.unit())
        } else {
            TypeAndUnit::default()
        };
        labels::merge(exposed, schema, &self.target.labels, rules.honor_labels, merged);
        exposed_labels.map_err(|error| SeriesError::DuplicateLabel {
            series: truncate(&String::from_utf8_lossy(series.display_text())),
            name: error.name,
        })?;

        if !rules.relabeling.is_empty() && !labels::relabel(merged, &rules.relabeling, relabeled) {
            let aliases = self.target.aliases.get_or_insert_default();
            aliases.insert(xxh3_64(series.text()), Exclusion::RelabelDropped.row());
            return Ok(Exclusion::RelabelDropped.row());
        }

        labels::check(merged, rules)?;
        let name = merged.get(METRIC_NAME).unwrap_or_default();
        if self.target.generated.contains(name, merged.iter(), &self.target.labels) {
            return Err(SeriesError::Generated { series: labels::describe(merged.iter()) });
        }

        if let Some(limiter) = self.target.limiter.as_deref_mut()
            && let limits = limiter.candidate_limits(rules, self.seen, self.timestamp)
            && limits.is_overflowing(new_series.len())
        {
            let layout = &self.target.layout;
            let overflow = self.overflow.get_or_insert_with(|| Box::new(Overflow::new(layout, new_series)));
            if !overflow.admits(limiter, merged, limits) {
                return Ok(Exclusion::SeriesLimit.row());
            }
        }

        if self.target.format == Format::Protobuf {
            self.target.types.record(merged.get(METRIC_NAME).unwrap_or_default(), series.kind());
        }

        let metadata_name = if rules.honor_metadata { merged.get(METRIC_NAME) } else { None };
        let metadata = metadata_name.and_then(|name| families.metadata_for(name, &self.target.layout));

        let text = series.text();
        // Line-based parsers cannot match an expected text that spans several lines.
        let is_matchable = self.target.format == Format::Protobuf || !text.contains(&b'\n');
        let len = if is_matchable { u16::try_from(text.len()).unwrap_or(0) } else { 0 };
        new_series.push((text, len), merged, ObjectId::of(exposed), metadata.as_ref())?;
        values.push(UNSEEN);
        Ok(row)
    }
}
