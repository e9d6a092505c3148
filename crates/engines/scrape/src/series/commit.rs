//! Commits a successful scrape: converts the columns into batches, and updates the layout if series were
//! added or removed.

use std::num::NonZeroU32;
use std::sync::Arc;

use model::{Batch, Details, LayoutBuilder, RowFinder, SeriesRef, duplicates};

use super::appender::Appender;
use super::body_order::{self, BodyOrder};
use super::columns::{Columns, UNSEEN};
use super::details;
use super::exclusion::Exclusion;
use super::exemplars::{self, ExemplarCache, InheritedExemplars};
use super::index::SeriesIndex;
use super::inventory::count_by_metric;
use super::layouts;
use super::plan::LayoutPlan;
use super::scrape_time::ScrapeTime;
use super::session::ScrapeOutput;
use super::state::{Rows, TargetSeries};
use super::timestamps::{self, MAX_AGE_MS, SampleStamp};

/// Applies a scrape to the target's state, and returns its batches.
pub(super) fn commit(mut appender: Appender<'_>) -> ScrapeOutput {
    let mut stale = LayoutBuilder::default();
    let mut output = ScrapeOutput::default();

    appender.columns.new_series.finish();
    let is_known = if appender.columns.new_series.is_empty() { Vec::new() } else { appender.reconcile() };
    let added = is_known.iter().filter(|is_known| !**is_known).count();
    if added > 0 && appender.rows > 0 {
        let new_series = appender.columns.new_series.chunks().iter().flat_map(|chunk| chunk.iter());
        let unknown = new_series.zip(&is_known).filter(|(_, is_known)| !**is_known);
        output.churn = count_by_metric(unknown.map(|(series, _)| series.metric_name()));
    }

    appender.record_absent_series();
    appender.drop_outdated_implicit();
    appender.repeat_last_samples();
    appender.store_last_samples();

    output.dropped_samples = appender.dropped_samples();
    appender.update_metadata();
    let extras = appender.extra_samples_batch();

    let unchanged = appender.seen == appender.rows && added == 0;
    if unchanged {
        appender.columns.values.truncate(appender.rows);
        appender.columns.stamps.truncate(appender.rows);
        appender.target.index.end();
        if appender.target.index.has_jumps() {
            appender.target.body_order = BodyOrder::new(&appender.columns.body_rows, appender.rows);
        }
        appender.target.comment_runs.learn(&mut appender.columns.comment_runs);
    } else {
        appender.mark_vanished(&mut stale);
        let plan = LayoutPlan::new(&appender, &is_known);
        appender.apply_plan(plan);
        appender.target.update_claim();
    }

    appender.mark_inherited_stale(&mut stale);
    let forwarded_until = appender.import_exemplars();
    let (details, zeros) = appender.details(forwarded_until);
    let main = appender.main_batch().with_details(details);
    appender.store_timestamps();
    appender.target.alive = true;
    appender.target.last_time = ScrapeTime::from_millis(appender.timestamp);

    let main = (!main.is_empty()).then_some(main);

    // Zero samples are at the start times of their series, so they must precede the scraped samples.
    output.batches.extend(zeros.into_iter().flat_map(timestamps::separate_late));
    output.zero_batches = output.batches.len();
    output.batches.extend([main, extras].into_iter().flatten().flat_map(timestamps::separate_late));

    let stale = stale.finish();
    if !stale.is_empty() {
        output.batches.push(Batch::markers(appender.target.source, Arc::new(stale), appender.timestamp));
    }

    output.counts = appender.counts;
    output.dropped = appender.dropped;
    output.counts.added = added;
    output
}

/// Returns whether `time` is later than every explicit timestamp that a row has had.
fn follows_last_stamp(target: &TargetSeries, row: u32, time: i64) -> bool {
    let last = target.stamps.as_ref().and_then(|stamps| stamps.get(row as usize));
    last.is_none_or(|stamp| time > stamp.timestamp)
}

/// Returns the timestamp of a row's sample in a scrape at `scrape_time`.
fn sample_time(stamps: &[SampleStamp], row: u32, scrape_time: i64) -> i64 {
    stamps.get(row as usize).map_or(scrape_time, |stamp| stamp.timestamp_or(scrape_time))
}

/// Returns the position of `row` in a batch that lacks the sorted rows `omitted`.
fn batch_row(omitted: &[u32], row: u32) -> Option<u32> {
    let omitted_before = omitted.binary_search(&row).err()?;
    Some(row - omitted_before as u32)
}

/// Returns whether `row` is not among the sorted rows `omitted`.
fn is_forwarded(omitted: &[u32], row: usize) -> bool {
    omitted.binary_search(&(row as u32)).is_err()
}

/// Returns the items of `column` in `order`. `beyond` supplies those after its end, numbered from zero.
fn gather<T: Copy>(order: &[u32], column: &[T], beyond: impl Fn(usize) -> T) -> Vec<T> {
    let rows = order.iter().map(|row| *row as usize);
    rows.map(|row| column.get(row).copied().unwrap_or_else(|| beyond(row - column.len()))).collect()
}

/// Maps the rows of a previous layout to those of a new one, in four bytes per row.
struct Renumbering(Vec<Option<NonZeroU32>>);

impl Renumbering {
    /// `order` lists the previous row of each new row, out of `previous_rows` rows.
    fn new(order: &[u32], previous_rows: usize) -> Self {
        let mut new_rows = vec![None; previous_rows];

        // Rows are stored from one, which leaves zero to represent `None`.
        for (number, previous_row) in (1..).zip(order) {
            new_rows[*previous_row as usize] = NonZeroU32::new(number);
        }
        Self(new_rows)
    }

    /// Returns `None` if the series has vanished.
    fn new_row(&self, previous_row: u32) -> Option<u32> {
        let number = self.0.get(previous_row as usize).copied().flatten()?;
        Some(number.get() - 1)
    }
}

impl Appender<'_> {
    /// Returns a known or new series by its row in the columns.
    pub(super) fn series<'a>(&'a self, finder: &RowFinder<'a>, row: u32) -> SeriesRef<'a> {
        match (row as usize).checked_sub(self.rows) {
            Some(number) => self.columns.new_series.series(number as u32),
            None => finder.series(row as usize),
        }
    }

    /// Replaces the chunks of known series whose metadata has changed.
    fn update_metadata(&mut self) {
        let changed = &mut self.columns.families.changed;
        if changed.is_empty() {
            return;
        }
        // The sort is stable, so the latest metadata of each row is kept.
        changed.reverse();
        changed.sort_by_key(|(row, _)| *row);
        changed.dedup_by_key(|(row, _)| *row);
        self.target.layout = Arc::new(layouts::with_metadata(&self.target.layout, changed));
        // Invalidate the cached runs, which contain the old metadata.
        self.target.comment_runs.clear();
    }

    /// Adds a staleness marker for each missing series, unless it already has one or is not tracked.
    fn mark_vanished(&self, stale: &mut LayoutBuilder) {
        if !self.target.alive || self.seen == self.rows {
            return;
        }

        let mut start = 0;
        for chunk in self.target.layout.chunks() {
            let ended = (0..chunk.len()).filter(|row| self.has_ended(start + row));
            if (start..start + chunk.len()).all(|row| self.has_ended(row)) {
                // Downstream caches already know this chunk.
                stale.push_chunk(chunk.clone());
            } else {
                ended.for_each(|row| stale.push_existing(chunk.series(row)));
            }
            start += chunk.len();
        }
    }

    /// Returns whether a known series is missing from this scrape and needs a staleness marker.
    fn has_ended(&self, row: usize) -> bool {
        !self.columns.is_seen(row) && self.target.is_tracked(row)
    }

    /// Installs the planned layout, and reorders the columns to match it.
    fn apply_plan(&mut self, LayoutPlan { layout, order }: LayoutPlan) {
        self.renumber_rows(&order);

        let Self { target, columns, .. } = self;
        target.rows = model::intern(Rows {
            texts: gather(&order, &target.rows.texts, |number| columns.new_series.texts[number]),
            lens: gather(&order, &target.rows.lens, |number| columns.new_series.lens[number]),
        });
        target.body_order = BodyOrder::new(&columns.body_rows, order.len());
        columns.values = gather(&order, &columns.values, |_| UNSEEN);
        if !columns.stamps.is_empty() {
            columns.stamps = gather(&order, &columns.stamps, |_| SampleStamp::NONE);
        }
        if let Some(last) = &mut target.stamps {
            *last = gather(&order, last, |_| SampleStamp::NONE).into();
        }
        if let Some(last) = &mut target.last_samples {
            last.reorder(&order);
        }

        self.rows = order.len();
        self.target.layout =
            Arc::new(layout.with_ranks(body_order::ranks(&self.columns.body_rows, self.rows)));
        self.target.index = SeriesIndex::default();

        // Relabelling results are independent of the layout, but the entries of vanished series must not
        // accumulate.
        let max_aliases = 2 * self.counts.relabel_dropped + 1000;
        self.target.aliases = self.target.aliases.take().filter(|aliases| aliases.len() <= max_aliases);
        if let Some(aliases) = &mut self.target.aliases {
            aliases.retain(|_, row| *row == Exclusion::RelabelDropped.row());
        }
    }

    /// Updates the references to rows for a new `order`, and removes those to vanished rows.
    fn renumber_rows(&mut self, order: &[u32]) {
        let Self { target, columns, .. } = self;
        let renumbering = Renumbering::new(order, columns.values.len());

        columns.renumber(|row| renumbering.new_row(row));
        if let Some(cache) = target.exemplars.take() {
            let kept: ExemplarCache = cache
                .iter()
                .filter_map(|(row, latest)| Some((renumbering.new_row(*row)?, *latest)))
                .collect();
            target.exemplars = (!kept.is_empty()).then(|| Box::new(kept));
        }

        if target.rules.wants_families() {
            // A run implies the metadata of the row after it, which may now be a new series.
            target.comment_runs.clear();
        } else {
            target.comment_runs.learn(&mut columns.comment_runs);
            target.comment_runs.renumber(|row| renumbering.new_row(row));
        }
    }

    /// Marks the inherited series that the scrape did not contain as stale.
    fn mark_inherited_stale(&mut self, stale: &mut LayoutBuilder) {
        let Some(inherited) = self.target.inherited.take() else { return };

        let continued = duplicates::shared_rows(&inherited, std::slice::from_ref(&self.target.layout));
        inherited.without_rows(&continued).iter().for_each(|series| stale.push_existing(series));
    }

    /// Applies inherited exemplars to the new layout. Returns the time up to which exemplars count as
    /// forwarded, if nothing more exact is known.
    fn import_exemplars(&mut self) -> Option<i64> {
        match *self.target.inherited_exemplars.take()? {
            InheritedExemplars::Until(timestamp) => Some(timestamp),
            InheritedExemplars::Exact(sent) => {
                self.target.exemplars = Some(Box::new(exemplars::import(&sent, &self.target.layout)));
                None
            }
        }
    }

    /// Returns the details of the rows, and the batch of zero samples for new start times.
    fn details(&mut self, forwarded_until: Option<i64>) -> (Details, Option<Batch>) {
        let Self { target, columns, timestamp, .. } = self;
        columns.omitted.sort_unstable();
        columns.omitted.dedup();
        let Columns { details, omitted, stamps, .. } = &mut **columns;
        if details.is_empty() {
            return (Details::default(), None);
        }

        details.renumber(|row| batch_row(omitted, row).map(|_| row));
        details.sort();

        if !details.exemplars.is_empty() {
            let sorted = exemplars::deduplicate(
                target.exemplars.get_or_insert_default(),
                std::mem::take(&mut details.exemplars),
                |row| sample_time(stamps, row, *timestamp),
            );
            details.exemplars = sorted.new;
            self.dropped.exemplars_out_of_order = sorted.out_of_order;
            if let Some(until) = forwarded_until {
                details.exemplars.retain(|(_, exemplar)| exemplar.timestamp.is_none_or(|at| at > until));
            }
        }

        let zeros = if target.rules.ingest_start_zeros {
            // A zero sample must follow everything that the series has had, and precede its current sample.
            let earliest = timestamp.saturating_sub(MAX_AGE_MS).max(target.last_time.to_millis());
            let starts: Vec<(u32, i64)> = details
                .created
                .iter()
                .copied()
                .filter(|&(row, start)| {
                    start < sample_time(stamps, row, *timestamp)
                        && start > earliest
                        && follows_last_stamp(target, row, start)
                })
                .collect();
            details::zero_samples(target.source, &target.layout, &starts, details, *timestamp)
        } else {
            None
        };

        details.renumber(|row| batch_row(omitted, row));
        (details.take(), zeros)
    }

    fn main_batch(&mut self) -> Batch {
        let columns = &mut *self.columns;
        let layout = self.target.layout_without(&columns.omitted);

        let values: Arc<[f64]> = if columns.omitted.is_empty() {
            Arc::from(columns.values.as_slice())
        } else {
            columns
                .values
                .iter()
                .enumerate()
                .filter(|(row, _)| is_forwarded(&columns.omitted, *row))
                .map(|(_, value)| *value)
                .collect()
        };

        let mut batch = Batch::new(self.target.source, layout, self.timestamp, values);
        if !columns.stamps.is_empty() {
            columns.stamps.resize(self.rows, SampleStamp::NONE);
            let stamps = columns
                .stamps
                .iter()
                .enumerate()
                .filter(|(row, _)| is_forwarded(&columns.omitted, *row))
                .map(|(_, stamp)| stamp.timestamp_or(self.timestamp));
            batch.timestamps = Some(stamps.collect());
        }
        batch
    }

    /// Stores the latest explicit timestamps for comparison in the next scrape.
    fn store_timestamps(&mut self) {
        let columns = &mut *self.columns;
        for extra in &columns.extra_samples {
            if let Some(last) = columns.stamps.get_mut(extra.row as usize).filter(|last| last.is_explicit()) {
                *last = extra.stamp;
            }
        }
        let has_explicit = columns.stamps.iter().any(SampleStamp::is_explicit);
        self.target.stamps = has_explicit.then(|| columns.stamps.as_slice().into());
    }

    /// Returns the additional samples in body order, as one batch in which a series may repeat.
    fn extra_samples_batch(&mut self) -> Option<Batch> {
        if self.columns.extra_samples.is_empty() {
            return None;
        }

        let mut extras = std::mem::take(&mut self.columns.extra_samples);
        let mut builder = LayoutBuilder::default();
        let finder = RowFinder::new(&self.target.layout);
        for extra in &extras {
            builder.push_existing(self.series(&finder, extra.row));
        }

        let values: Arc<[f64]> = extras.iter().map(|extra| extra.value).collect();
        let mut batch = Batch::new(self.target.source, Arc::new(builder.finish()), self.timestamp, values);
        batch.timestamps = Some(extras.iter().map(|extra| extra.stamp.timestamp).collect());
        let histograms =
            (0..).zip(&mut extras).filter_map(|(row, extra)| Some((row, *extra.histogram.take()?))).collect();

        // The next scrape reuses the buffer.
        self.columns.extra_samples = extras;
        Some(batch.with_details(Details { histograms, ..Details::default() }))
    }
}
