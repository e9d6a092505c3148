//! Encodes batches into request bodies: `snappy(WriteRequest)` for remote write 1.0 and `snappy(Request)` for
//! 2.0.
//!
//! Recurring series are filled into templates (see `template`). Small batches, series that occur once or
//! rarely, and timestamps that templates cannot represent are encoded row by row. Both paths produce snappy
//! fragments, which are concatenated under one length prefix. `shards` sends the requests.

mod cache;
mod extras;
mod fill;
mod label_fields;
mod outgoing;
mod request;
mod rows;
mod snappy;
mod symbols;
mod tally;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod value;
mod wire;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::{Batch, Chunk, Labels, MAX_CHUNK_SERIES, stale};

pub use cache::TemplateUsage;
use cache::{Lookup, MIN_SENDS, TemplateCache};
use extras::Extras;
pub(crate) use outgoing::OutgoingLabels;
pub(crate) use request::metadata_request;
pub use request::{Request, RowCounts, Scratch};
use rows::{EncodeScope, RowOutput};
use symbols::MAX_TEMPLATE_SYMBOLS;
pub use tally::Tally;
use template::{FillData, Template, TemplateOptions, TimestampMode, ValueSnapshots};

use crate::rules::Relabel;

/// The maximum uncompressed request size, regardless of the sample count. Prometheus rejects more than 32
/// MiB.
const MAX_UNCOMPRESSED_BYTES: usize = 16 << 20;
/// A template is rebuilt if more than one in this many rows differ from its fixed bytes.
const REBUILD_DIVISOR: usize = 8;
/// A review replaces a template if the new one has at most this many eighths of its open bytes.
const REPLACE_THRESHOLD_EIGHTHS: usize = 7;

/// A template cannot refer to the series of another target. For a batch with fewer rows, that costs many bytes,
/// and encoding it takes little time beside its scrape.
const MIN_TEMPLATE_ROWS: usize = 256;
/// A template takes the same memory at any scrape interval, but saves CPU time in proportion to the scrapes.
/// Targets with at least this interval, in milliseconds, get none (docs/development/design/metrics.md).
const SLOW_INTERVAL_MS: i64 = 20_000;

/// The protobuf message of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Message {
    /// `prometheus.WriteRequest`, of remote write 1.0.
    #[default]
    V1,
    /// `io.prometheus.write.v2.Request`, of remote write 2.0.
    V2,
}

/// The kinds of data to send in addition to float samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    /// Whether exemplars are sent.
    pub exemplars: bool,
    /// Whether native histograms are sent.
    pub native_histograms: bool,
}

impl Default for Content {
    /// The defaults of `prometheus.remote_write`.
    fn default() -> Self {
        Self { exemplars: true, native_histograms: true }
    }
}

impl Content {
    /// Returns `tally` without the disabled kinds.
    pub(crate) fn filter(self, tally: Tally) -> Tally {
        Tally {
            histograms: if self.native_histograms { tally.histograms } else { 0 },
            exemplars: if self.exemplars { tally.exemplars } else { 0 },
            ..tally
        }
    }
}

/// Encodes the batches of one endpoint.
pub struct Encoder {
    outgoing: OutgoingLabels,
    content: Content,
    /// Whether native histograms are left out, although `content` has them.
    omits_histograms: AtomicBool,
    message: Message,
    templates: TemplateCache,
    /// Smaller batches get no templates.
    min_template_rows: usize,
    max_samples: usize,
    /// Equal to [`MAX_UNCOMPRESSED_BYTES`], except in tests.
    max_uncompressed: usize,
}

/// A chunk within a batch, with its columns.
struct ChunkView<'a> {
    chunk: &'a Arc<Chunk>,
    values: &'a [f64],
    timestamp: i64,
    timestamps: Option<&'a [i64]>,
    extras: Extras<'a>,
    oldest: i64,
    /// See [`Batch::is_exemplars_only`].
    exemplars_only: bool,
    /// Whether the batch is large and frequent enough for templates.
    deserves_template: bool,
}

/// The template selected for a part.
struct SelectedTemplate {
    template: Arc<Template>,
    timestamp_mode: TimestampMode,
    sends: u32,
}

impl Encoder {
    /// Creates an encoder whose requests have at most `max_samples` samples, histograms and exemplars. The
    /// limit is at least 1.
    #[must_use]
    pub fn new(
        external: Labels,
        relabel: Option<Relabel>,
        content: Content,
        message: Message,
        max_samples: usize,
    ) -> Self {
        Self::with_outgoing(OutgoingLabels::new(external, relabel), content, message, max_samples)
    }

    /// Like [`Encoder::new`], with write relabeling whose results other users share.
    pub(crate) fn with_outgoing(
        outgoing: OutgoingLabels,
        content: Content,
        message: Message,
        max_samples: usize,
    ) -> Self {
        Self {
            outgoing,
            content,
            message,
            omits_histograms: AtomicBool::new(false),
            templates: TemplateCache::default(),
            min_template_rows: 0,
            max_samples: max_samples.max(1),
            max_uncompressed: MAX_UNCOMPRESSED_BYTES,
        }
    }

    /// Sets whether further requests leave out native histograms, because the receiver rejects them.
    pub(crate) fn omit_histograms(&self, is_omitted: bool) {
        self.omits_histograms.store(is_omitted, Ordering::Relaxed);
    }

    /// Compresses consecutive small batches together instead of using templates. Version 2 needs no such
    /// step, because a request has each string once.
    #[must_use]
    pub fn joining_small_batches(self) -> Self {
        let is_worthwhile = self.message == Message::V1;
        Self { min_template_rows: if is_worthwhile { MIN_TEMPLATE_ROWS } else { 0 }, ..self }
    }

    /// Creates an empty request with `capacity` compressed bytes preallocated.
    #[must_use]
    pub fn new_request(&self, capacity: usize, scratch: &mut Scratch) -> Request {
        let mut request = Request::new(self.message, capacity, scratch);
        request.limit(self.max_uncompressed);
        request
    }

    /// Adds the rows of `batch` starting at `from` until the request is full, and skips samples before
    /// `oldest` (in milliseconds). Returns the row at which the next request continues, or the batch's length
    /// if all rows fit. `from` must be 0 or a previously returned row.
    pub fn add(
        &self,
        request: &mut Request,
        batch: &Batch,
        from: usize,
        oldest: i64,
        scratch: &mut Scratch,
    ) -> usize {
        let exemplars_only = batch.is_exemplars_only();
        let deserves_template = self.deserves_template(batch);
        let mut first = 0;

        for original in batch.layout.chunks() {
            if first + original.len() <= from {
                first += original.len();
                continue;
            }

            for chunk in self.outgoing.relabel(original).parts() {
                let rows = first..first + chunk.len();
                let part = ChunkView {
                    chunk,
                    values: &batch.values[rows.clone()],
                    timestamp: batch.timestamp,
                    timestamps: batch.timestamps.as_ref().map(|timestamps| &timestamps[rows.clone()]),
                    extras: Extras::for_rows(batch.details.as_deref(), &rows),
                    oldest,
                    exemplars_only,
                    deserves_template,
                };

                let next_row = self.add_part(request, &part, from.saturating_sub(first), scratch);
                if next_row < chunk.len() {
                    return first + next_row;
                }
                first = rows.end;
            }
        }
        batch.len()
    }

    /// Returns how the encoder changes labels.
    pub(crate) const fn outgoing(&self) -> &OutgoingLabels {
        &self.outgoing
    }

    /// Evicts the relabeling results and templates of dropped chunks.
    pub fn sweep(&self) {
        // Templates live as long as the relabeled chunks, so those go first.
        self.outgoing.sweep();
        self.templates.sweep();
    }

    /// Evicts all templates, for use after the endpoint switches to another message.
    pub fn clear(&self) {
        self.templates.clear();
    }

    /// Returns the template statistics.
    #[must_use]
    pub fn template_usage(&self) -> TemplateUsage {
        self.templates.usage()
    }

    /// Adds the rows of a part starting at `from`. Returns the first row that did not fit.
    fn add_part(
        &self,
        request: &mut Request,
        part: &ChunkView<'_>,
        from: usize,
        scratch: &mut Scratch,
    ) -> usize {
        let rows_per_piece = self.rows_per_piece();
        let mut selected = self.select_template(part);
        let mut from = from;

        while from < part.chunk.len() {
            let piece = from..part.chunk.len().min((from / rows_per_piece + 1) * rows_per_piece);
            let next_row = match &mut selected {
                Some(selected) if from.is_multiple_of(rows_per_piece) => {
                    self.add_by_template(request, part, &piece, selected, scratch)
                }
                _ => None,
            };
            let next_row = next_row.unwrap_or_else(|| self.add_row_by_row(request, part, &piece, scratch));

            if next_row < piece.end {
                return next_row;
            }
            from = next_row;
        }
        from
    }

    /// Returns the number of rows in a piece, the unit in which rows are added to a request.
    fn rows_per_piece(&self) -> usize {
        self.max_samples.min(MAX_CHUNK_SERIES)
    }

    /// Returns whether templates save enough CPU time on this batch to be worth their memory and bytes.
    fn deserves_template(&self, batch: &Batch) -> bool {
        // Without templates, version 2 would look up each string of each series in the request's symbols.
        let is_slow =
            self.message == Message::V1 && batch.slot.is_some_and(|slot| slot.interval >= SLOW_INTERVAL_MS);

        batch.len() >= self.min_template_rows && !is_slow
    }

    /// Selects a template for the part, if one is suitable.
    fn select_template(&self, part: &ChunkView<'_>) -> Option<SelectedTemplate> {
        if !part.deserves_template {
            return None;
        }

        // Series that end would not use a template again.
        if part.exemplars_only || part.values.iter().all(|value| stale::is_stale(*value)) {
            return None;
        }

        let timestamp_mode = part.timestamp_mode()?;
        match self.templates.lookup(part.chunk, timestamp_mode, part.values) {
            Lookup::Ready(template, sends) | Lookup::Review(template, _, sends)
                if !template.matches(part.extras, self.message) =>
            {
                if sends >= MIN_SENDS {
                    self.templates.discard(part.chunk, timestamp_mode, part.values);
                }
                None
            }
            Lookup::Ready(template, sends) => Some(SelectedTemplate { template, timestamp_mode, sends }),
            Lookup::NoTemplate => None,
            Lookup::Build(previous) => {
                let template = self.build_template(part, timestamp_mode, &previous);
                self.templates.put(part.chunk, timestamp_mode, template.clone());
                Some(SelectedTemplate { template: template?, timestamp_mode, sends: 0 })
            }
            Lookup::Review(old, previous, sends) => {
                let open = old.open_bytes_with(
                    ValueSnapshots { previous: &previous, current: part.values, extras: part.extras },
                    self.rows_per_piece(),
                );
                if open * 8 > old.open_bytes() * REPLACE_THRESHOLD_EIGHTHS {
                    return Some(SelectedTemplate { template: old, timestamp_mode, sends });
                }

                let template = self.build_template(part, timestamp_mode, &previous);
                self.templates.store_reviewed(part.chunk, timestamp_mode, template.clone());
                Some(SelectedTemplate { template: template?, timestamp_mode, sends })
            }
        }
    }

    /// Builds a template from the part and the `previous` values of its series.
    fn build_template(
        &self,
        part: &ChunkView<'_>,
        timestamp_mode: TimestampMode,
        previous: &[f64],
    ) -> Option<Arc<Template>> {
        let options =
            TemplateOptions { outgoing: &self.outgoing, message: self.message, step: self.rows_per_piece() };
        let snapshots = ValueSnapshots { previous, current: part.values, extras: part.extras };
        Template::build(part.chunk, options, timestamp_mode, snapshots).map(Arc::new)
    }

    /// Adds a piece using its template. Returns the first row that did not fit, or `None` if the template
    /// cannot be used for this send.
    fn add_by_template(
        &self,
        request: &mut Request,
        part: &ChunkView<'_>,
        piece: &Range<usize>,
        selected: &mut SelectedTemplate,
        scratch: &mut Scratch,
    ) -> Option<usize> {
        let fragment_index = piece.start / self.rows_per_piece();
        let mut fragment = selected.template.fragment(fragment_index)?.clone();
        let extras = part.extras.within(piece);
        if self.message == Message::V2 && self.content.exemplars && extras.has_sample_exemplars() {
            return None; // an exemplar must accompany its sample
        }

        let (symbol_count, string_bytes) = fragment.strings();
        let mark = request.symbols.as_ref().map(symbols::SymbolTable::mark);
        let mut counts = RowCounts::default();
        scratch.uncompressed.clear();

        // Histograms and exemplars are not part of a template.
        if !extras.is_empty() {
            let symbols = request.symbols.as_mut();
            let out = RowOutput { series: &mut scratch.uncompressed, symbols, buffers: &mut scratch.row };
            let next_row;
            (next_row, counts) =
                self.encode_rows(part, piece.clone(), EncodeScope::Details, request.max_uncompressed, out);
            if next_row < piece.end {
                request.rewind(mark);
                return None; // too large for one request
            }
        }

        counts.sent.samples = fragment.samples();
        counts.dropped.samples = piece.len() - extras.histograms().len() - fragment.samples();

        let uncompressed_len = fragment.uncompressed_len() + string_bytes + scratch.uncompressed.len();
        let fits = uncompressed_len <= request.max_uncompressed
            && request
                .symbols
                .as_ref()
                .is_none_or(|symbols| symbols.len() + symbol_count <= MAX_TEMPLATE_SYMBOLS);
        if !self.has_capacity(request, counts.sent, uncompressed_len) || !fits {
            request.rewind(mark);
            return if request.is_empty() { None } else { Some(piece.start) };
        }

        let fill_data = FillData {
            values: &part.values[piece.clone()],
            timestamp: part.timestamp,
            timestamps: part.timestamps.map(|timestamps| &timestamps[piece.clone()]),
        };
        request.flush(scratch);
        while !fragment.put(
            &mut request.bytes,
            &fill_data,
            request.symbols.as_mut().map(|symbols| (&**part.chunk, symbols)),
        ) {
            let Some(wider) = self.widen_or_discard(part, fragment_index, fill_data.values, selected) else {
                request.rewind(mark);
                return None;
            };
            fragment = wider;
        }

        request.add_uncompressed_len(fragment.uncompressed_len());
        request.append(scratch);
        if fragment.samples() > 0 {
            counts.latest = counts.latest.max(fill_data.latest());
        }
        request.counts += counts;
        Some(piece.end)
    }

    /// Widens or discards the template after constant values changed. Returns `None` if the template cannot
    /// be used for this send.
    fn widen_or_discard(
        &self,
        part: &ChunkView<'_>,
        fragment_index: usize,
        values: &[f64],
        selected: &mut SelectedTemplate,
    ) -> Option<Arc<template::Fragment>> {
        let fragment = selected.template.fragment(fragment_index)?;
        let conflicting: Vec<usize> = fragment.conflicting_rows(values).collect();
        if conflicting.iter().any(|&row| stale::is_stale(values[row])) {
            return None; // staleness markers are transient, so keep the template
        }
        if conflicting.len() * REBUILD_DIVISOR > fragment.samples() && selected.sends >= MIN_SENDS {
            self.templates.discard(part.chunk, selected.timestamp_mode, part.values);
            return None;
        }

        let template = fragment
            .widened(values)
            .map(|wider| Arc::new(selected.template.with_fragment(fragment_index, wider)));
        self.templates.store_widened(part.chunk, selected.timestamp_mode, template.clone());
        selected.template = template?;
        selected.template.fragment(fragment_index).cloned()
    }

    /// Adds a piece, encoded row by row. A piece that is too large for any request is added in part.
    fn add_row_by_row(
        &self,
        request: &mut Request,
        part: &ChunkView<'_>,
        piece: &Range<usize>,
        scratch: &mut Scratch,
    ) -> usize {
        // Each full request would otherwise encode a piece only to discard it.
        let fits = |samples| self.has_capacity(request, Tally { samples, ..Tally::default() }, 0);
        if !fits(piece.len()) && !fits(part.min_samples(piece)) {
            return piece.start;
        }

        let mark = request.symbols.as_ref().map(symbols::SymbolTable::mark);
        let start = request.pending.len();
        let symbols = request.symbols.as_mut();
        let out = RowOutput { series: &mut request.pending, symbols, buffers: &mut scratch.row };
        let (next_row, counts) =
            self.encode_rows(part, piece.clone(), EncodeScope::All, request.max_uncompressed, out);

        let len = request.pending.len() - start;
        if !self.has_capacity(request, counts.sent, len) {
            request.pending.truncate(start);
            request.rewind(mark);
            return piece.start;
        }

        request.commit(len, scratch);
        request.counts += counts;
        scratch.shrink();
        next_row
    }

    /// Returns whether the data fits into the request. An empty request accepts any amount.
    fn has_capacity(&self, request: &Request, additional: Tally, uncompressed_len: usize) -> bool {
        let sent = request.counts.sent.total() + additional.total();
        request.is_empty()
            || sent <= self.max_samples
                && request.uncompressed_len() + uncompressed_len <= request.max_uncompressed
    }
}

impl ChunkView<'_> {
    /// Returns the kind of template that can represent the part's timestamps, if any.
    fn timestamp_mode(&self) -> Option<TimestampMode> {
        match self.timestamps {
            None if self.fits_template(self.timestamp) => Some(TimestampMode::Shared),
            Some(timestamps) if timestamps.iter().all(|time| self.fits_template(*time)) => {
                Some(TimestampMode::PerSample)
            }
            _ => None,
        }
    }

    /// Returns whether a timestamp is recent enough, and has the encoded length that templates reserve.
    fn fits_template(&self, timestamp: i64) -> bool {
        timestamp >= self.oldest && wire::TIMESTAMP_RANGE.contains(&timestamp)
    }
}
