//! The state of a target that persists between scrapes.

use std::sync::Arc;

use exposition::ClassicHistograms;
use hashbrown::HashMap;
use memory::Claim;
use model::flow::CopyCost;
use model::{Batch, Labels, Layout, stale::STALE_NAN_BITS};

use super::body_order::BodyOrder;
use super::comments::CommentCache;
use super::compaction::Compaction;
use super::declared_types::DeclaredTypes;
use super::exemplars::{self, ExemplarCache, InheritedExemplars, SentExemplar};
use super::index::SeriesIndex;
use super::last_samples::LastSamples;
use super::limit::Limiter;
use super::report::{GeneratedSeries, ReportOptions};
use super::scrape_time::ScrapeTime;
use super::session::{Scratch, Session};
use super::timestamps::SampleStamp;
use crate::settings::{Format, Rules};

/// The columns that identify the rows of a layout, with one entry per series. The replicas of an application
/// share them, which also keeps them in the CPU's cache.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct Rows {
    /// Hashes of the texts.
    pub(super) texts: Vec<u64>,
    /// Lengths of the texts; 0 if longer than 65 535 bytes or of several lines.
    pub(super) lens: Vec<u16>,
}

/// A layout without some of its rows.
pub(super) struct FilteredLayout {
    source: Arc<Layout>,
    rows: Box<[u32]>,
    filtered: Arc<Layout>,
}

/// The series of one target, as its last successful scrape left them.
pub struct TargetSeries {
    pub(super) source: u64,
    pub(super) rules: Arc<Rules>,
    /// The target labels that every series gets.
    pub(super) labels: Labels,
    pub(super) generated: GeneratedSeries,
    pub(super) layout: Arc<Layout>,
    pub(super) rows: Arc<Rows>,
    pub(super) body_order: BodyOrder,
    /// The last explicit timestamp of each row, or [`SampleStamp::NONE`]. Present only if any series has one.
    pub(super) stamps: Option<Box<[SampleStamp]>>,
    /// Present only if `stamps` is not enough to repeat the last samples, or to end their series.
    pub(super) last_samples: Option<Box<LastSamples>>,
    /// Whether samples without an explicit timestamp are kept too, in case the next one is rejected. That
    /// takes 8 bytes per series, which only aggregation justifies.
    pub(crate) keeps_all_samples: bool,
    /// The format of the last body.
    pub(super) format: Format,
    pub(super) index: SeriesIndex,
    /// Maps the hashes of alternative texts to their rows, and those of excluded series to the pseudo-rows
    /// of their [`Exclusion`](super::exclusion::Exclusion). It is valid only for the current layout.
    pub(super) aliases: Option<Box<HashMap<u64, u32>>>,
    /// The reason for one of the rejected series.
    pub(super) rejection_reason: Option<Box<str>>,
    /// Caches the layout without the last omitted rows, because a persistently invalid series omits the same
    /// rows each time.
    pub(super) filtered_layout: Option<Box<FilteredLayout>>,
    pub(super) comment_runs: CommentCache,
    pub(crate) types: DeclaredTypes,
    /// The conversion state of classic histograms, if their parser does not convert them itself.
    pub(super) classic: Option<Box<ClassicHistograms>>,
    /// Whether the series have samples that no staleness marker has ended.
    pub(super) alive: bool,
    /// The latest exemplars; only if any series has one.
    pub(super) exemplars: Option<Box<ExemplarCache>>,
    pub(super) inherited_exemplars: Option<Box<InheritedExemplars>>,
    /// The time of the latest scrape or staleness markers, on this node or the previous owner.
    pub(super) last_time: ScrapeTime,
    /// Series from a previous owner, or from this target under other rules. Those that do not reappear get
    /// staleness markers.
    pub(super) inherited: Option<Arc<Layout>>,
    /// Present only if the rules limit the number of series.
    pub(super) limiter: Option<Box<Limiter>>,
    pub(crate) claim: Claim,
    /// What the components behind the scrape need for its series.
    pub(crate) copy_cost: CopyCost,
    pub(super) compaction: Compaction,
}

impl TargetSeries {
    /// Creates the state of a target that has not been scraped. `source` is the routing key of its batches.
    /// `labels` are added to every series, such as `job` and `instance`, and exclude names that start with
    /// `__`.
    #[must_use]
    pub fn new(source: u64, labels: Labels, rules: Arc<Rules>) -> Self {
        Self {
            source,
            limiter: rules.limits_series().then(Box::default),
            rules,
            labels,
            generated: GeneratedSeries::default(),
            layout: Arc::default(),
            rows: Arc::default(),
            body_order: BodyOrder::default(),
            stamps: None,
            last_samples: None,
            keeps_all_samples: false,
            format: Format::default(),
            index: SeriesIndex::default(),
            aliases: None,
            rejection_reason: None,
            filtered_layout: None,
            comment_runs: CommentCache::default(),
            types: DeclaredTypes::default(),
            classic: None,
            alive: false,
            exemplars: None,
            inherited_exemplars: None,
            last_time: ScrapeTime::NEVER,
            inherited: None,
            claim: Claim::default(),
            copy_cost: CopyCost::default(),
            compaction: Compaction::default(),
        }
    }

    /// Drops exposed series that equal one of the target's [`ReportSeries`](super::ReportSeries), such as
    /// `up`. `extra` is as for those.
    #[must_use]
    pub fn with_report(self, extra: bool) -> Self {
        let options =
            ReportOptions { extra_metrics: extra, has_limit: self.limiter.is_some(), metadata: false };
        Self { generated: GeneratedSeries::new(options), ..self }
    }

    /// Replaces the rules. Only the sample limit may differ.
    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        self.rules = rules;
    }

    /// Inherits series that were scraped elsewhere up to `last_time`. Those that the next scrape lacks get
    /// staleness markers.
    pub fn inherit(&mut self, layout: Arc<Layout>, last_time: ScrapeTime) {
        self.last_time = self.last_time.max(last_time);
        // Generated series continue, so a staleness marker would collide with their next value.
        let generated: Vec<u32> = (0..)
            .zip(layout.iter())
            .filter(|(_, series)| self.generated.contains(series.metric_name(), series.iter(), &self.labels))
            .map(|(row, _)| row)
            .collect();
        let layout = layout.without_rows(&generated);
        if let Some(limiter) = &mut self.limiter {
            limiter.inherit(&layout);
        }
        self.inherited = if layout.is_empty() { None } else { Some(layout) };
    }

    /// Takes over the exemplars that a predecessor has forwarded, so that they are not forwarded again. If
    /// `sent` is empty, the next scrape omits exemplars with a timestamp up to `scraped_until` instead.
    pub fn inherit_exemplars(&mut self, sent: Vec<SentExemplar>, scraped_until: Option<i64>) {
        let inherited = if sent.is_empty() {
            scraped_until.map(InheritedExemplars::Until)
        } else {
            Some(InheritedExemplars::Exact(sent))
        };
        self.inherited_exemplars = inherited.map(Box::new);
    }

    /// Returns the latest forwarded exemplar of each series.
    #[must_use]
    pub fn sent_exemplars(&self) -> Vec<SentExemplar> {
        match (self.inherited_exemplars.as_deref(), &self.exemplars) {
            (Some(InheritedExemplars::Exact(sent)), _) => sent.clone(),
            (_, Some(cache)) => exemplars::export(cache, &self.layout),
            _ => Vec::new(),
        }
    }

    /// Forgets timestamps from `now` on, so that samples and exemplars are accepted again after the clock has
    /// jumped back.
    pub fn rewind(&mut self, now: i64) {
        self.last_time = self.last_time.min(ScrapeTime::from_millis(now - 1));
        let future = self.stamps.iter_mut().flatten().filter(|stamp| stamp.timestamp >= now);
        future.for_each(|stamp| *stamp = SampleStamp::REJECTED);
        self.exemplars.iter_mut().for_each(|cache| exemplars::rewind(cache, now));
        self.inherited_exemplars = None;
    }

    /// Starts a scrape of a body in `format`. `timestamp`, in milliseconds since the epoch, applies to
    /// samples without an explicit one.
    pub fn begin<'a>(&'a mut self, timestamp: i64, format: Format, scratch: &'a mut Scratch) -> Session<'a> {
        self.compact();
        self.index.begin();
        if std::mem::replace(&mut self.format, format) != format {
            self.clear_texts();
        }
        if self.rules.histograms.convert_classic && format != Format::Protobuf {
            self.classic.get_or_insert_default().begin();
        } else {
            self.classic = None;
        }
        Session::new(self, timestamp, format, scratch)
    }

    /// Forgets the series texts, because in another format the same text may be invalid or denote another
    /// series. The series remain known by their labels.
    fn clear_texts(&mut self) {
        let rows = Arc::make_mut(&mut self.rows);
        // Use distinct values, because they may be inserted into an index.
        (0..).zip(&mut rows.texts).for_each(|(row, text)| *text = row);
        rows.lens.fill(0);
        self.index = SeriesIndex::default();
        self.aliases = None;
        self.classic = None;
        self.comment_runs.clear();
    }

    /// Returns staleness markers for all live series, after a failed or final scrape. The series remain
    /// known, so they do not count as new if they return.
    pub fn end(&mut self, timestamp: i64) -> Vec<Batch> {
        let mut batches = Vec::new();

        if self.alive {
            batches.extend(self.markers(self.tracked_layout(), timestamp));
            self.record_markers(timestamp);
        }

        if let Some(inherited) = self.inherited.take() {
            batches.extend(self.markers(inherited, timestamp));
        }

        self.alive = false;
        self.last_time = self.last_time.max(ScrapeTime::from_millis(timestamp));
        batches
    }

    /// Replaces the stamps of the tracked rows with their staleness marker, which later samples must follow.
    fn record_markers(&mut self, timestamp: i64) {
        let last = self.last_samples.as_deref();

        for (row, stamp) in self.stamps.iter_mut().flatten().enumerate() {
            let has_marker =
                self.rules.track_timestamps_staleness || last.is_some_and(|last| last.is_tracked(row));
            if has_marker && stamp.is_explicit() && stamp.timestamp < timestamp {
                *stamp = SampleStamp { timestamp, bits: STALE_NAN_BITS };
            }
        }
    }

    /// Returns staleness markers for the series of `layout`, unless it is empty.
    fn markers(&self, layout: Arc<Layout>, timestamp: i64) -> Option<Batch> {
        (!layout.is_empty()).then(|| Batch::markers(self.source, layout, timestamp))
    }

    /// Returns the series that have samples and no staleness marker. A new owner needs them to mark them as
    /// stale.
    #[must_use]
    pub fn live(&self) -> Arc<Layout> {
        match &self.inherited {
            Some(inherited) if !self.alive => inherited.clone(),
            // A successful scrape always resolves the inherited series.
            _ if self.alive => self.tracked_layout(),
            _ => Arc::default(),
        }
    }

    /// The layout of the last successful scrape.
    #[must_use]
    pub fn layout(&self) -> &Arc<Layout> {
        &self.layout
    }

    /// Returns the ingestion rules.
    #[must_use]
    pub fn rules(&self) -> &Arc<Rules> {
        &self.rules
    }

    /// Returns the heap size of the state in bytes, excluding the layout.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let rows = &self.rows;
        8 * rows.texts.capacity()
            + 2 * rows.lens.capacity()
            + self.body_order.heap_bytes()
            + self.stamps.as_ref().map_or(0, |stamps| size_of_val(&**stamps))
            + self.last_samples.as_ref().map_or(0, |last| last.bytes())
            + self.index.heap_bytes()
            + self.aliases.as_ref().map_or(0, |aliases| aliases.allocation_size())
            + self.exemplars.as_ref().map_or(0, |cache| cache.allocation_size())
            + self.classic.as_ref().map_or(0, |classic| size_of::<ClassicHistograms>() + classic.heap_bytes())
            + self.comment_runs.heap_bytes()
    }

    /// Returns the last sample of a row, if it had an explicit timestamp.
    pub(super) fn explicit_stamp(&self, row: usize) -> Option<SampleStamp> {
        self.stamps.as_ref()?.get(row).copied().filter(SampleStamp::is_explicit)
    }

    /// Whether a row gets a staleness marker when its series ends.
    pub(super) fn is_tracked(&self, row: usize) -> bool {
        self.rules.track_timestamps_staleness
            || self.stamps.as_ref().is_none_or(|stamps| !stamps[row].is_explicit())
            || self.last_samples.as_ref().is_some_and(|last| last.is_tracked(row))
    }

    /// The layout without some rows (ascending).
    pub(super) fn layout_without(&mut self, rows: &[u32]) -> Arc<Layout> {
        if rows.is_empty() {
            self.filtered_layout = None;
            return self.layout.clone();
        }

        if let Some(cached) = &self.filtered_layout
            && Arc::ptr_eq(&cached.source, &self.layout)
            && *cached.rows == *rows
        {
            return cached.filtered.clone();
        }

        let filtered = self.layout.without_rows(rows);
        self.filtered_layout = Some(Box::new(FilteredLayout {
            source: self.layout.clone(),
            rows: rows.into(),
            filtered: filtered.clone(),
        }));
        filtered
    }

    fn tracked_layout(&self) -> Arc<Layout> {
        let untracked: Vec<u32> =
            (0..self.rows.texts.len() as u32).filter(|row| !self.is_tracked(*row as usize)).collect();
        self.layout.without_rows(&untracked)
    }
}

impl std::fmt::Debug for TargetSeries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TargetSeries")
            .field("labels", &self.labels)
            .field("series", &self.layout.len())
            .field("alive", &self.alive)
            .finish()
    }
}
