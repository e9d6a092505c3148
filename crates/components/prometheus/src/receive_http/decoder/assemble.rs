//! Assembles rows into batches, one per routing key, and preserves the order of series.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use chunk_cache::PushCache;
use model::{Batch, Details, Exemplar, Layout, LayoutBuilder, Metadata};

use super::identity::{SOURCES, routing_key};
use super::labels::LabelReader;
use super::parsed::{MetadataRefs, ParsedRequest, Row, Series, reset};
use super::{InvalidRequest, MAX_AHEAD_MS, Options, Rejections, v1};
use proto::wire::{Malformed, Reader};

/// The limit on the labels of all rows, counted per row. A chunk uses four bytes for each.
const MAX_ROW_LABELS: usize = 8 << 20;

/// The position of a parsed row in its batch, if it has one, in four bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BatchRow(u32);

impl BatchRow {
    const REJECTED: Self = Self(u32::MAX);

    /// Returns `None` if the row's series was rejected.
    fn get(self) -> Option<u32> {
        (self != Self::REJECTED).then_some(self.0)
    }
}

/// The result of decoding a request.
#[derive(Debug, Default)]
pub struct DecodedRequest {
    /// The batches to forward: one with samples for each routing key, then the exemplar-only ones.
    pub batches: Vec<Batch>,
    /// The number of float samples.
    pub samples: u64,
    /// The number of native histograms.
    pub histograms: u64,
    /// The number of exemplars.
    pub exemplars: u64,
    /// The number of exemplars that are invalid or belong to an invalid series.
    pub dropped_exemplars: u64,
}

/// Buffers that are reused across requests.
#[derive(Default)]
pub(super) struct Scratch {
    /// Row indices sorted by source.
    order: Vec<u32>,
    /// The accepted rows of one source.
    accepted: Vec<u32>,
    /// The index of each row within its batch.
    batch_rows: Vec<BatchRow>,
}

/// The inputs for assembling a request.
pub(super) struct Assembler<'a> {
    pub label_reader: LabelReader<'a>,
    pub parsed: &'a ParsedRequest,
    pub chunk_cache: &'a PushCache,
    pub options: &'a Options,
    /// The latest accepted timestamp, in milliseconds.
    pub max_timestamp: i64,
}

impl<'a> Assembler<'a> {
    pub fn run(
        &self,
        scratch: &mut Scratch,
        rejections: &mut Rejections,
    ) -> Result<DecodedRequest, InvalidRequest> {
        let ParsedRequest { rows, histograms, created, exemplars, .. } = self.parsed;
        let has_details = !(histograms.is_empty() && created.is_empty() && exemplars.is_empty());
        let mut decoded = DecodedRequest::default();
        let mut current_series = CurrentSeries::default();
        scratch.batch_rows.clear();
        scratch.batch_rows.resize(if has_details { rows.len() } else { 0 }, BatchRow::REJECTED);
        let ends = self.sort_by_source(&mut scratch.order);
        let order = std::mem::take(&mut scratch.order);
        let mut start = 0;
        for (source, end) in ends.into_iter().enumerate() {
            let source_rows = &order[start..end];
            start = end;
            if source_rows.is_empty() {
                continue;
            }
            scratch.accepted.clear();
            let batch = self.build_batch(
                source as u8,
                source_rows,
                &mut scratch.accepted,
                &mut current_series,
                rejections,
            )?;
            if has_details {
                for (row, batch_row) in scratch.accepted.iter().zip(0..) {
                    scratch.batch_rows[*row as usize] = BatchRow(batch_row);
                }
            }
            if !batch.is_empty() {
                decoded.samples += batch.len() as u64;
                decoded.batches.push(batch);
            }
        }
        scratch.order = order;
        if has_details {
            self.attach_details(&scratch.batch_rows, &mut decoded, rejections)?;
        }
        reset(&mut scratch.order);
        reset(&mut scratch.accepted);
        reset(&mut scratch.batch_rows);
        Ok(decoded)
    }

    fn series_of(&self, row: u32) -> &Series {
        &self.parsed.series[self.parsed.rows[row as usize].series as usize]
    }

    /// Stably sorts the rows by source, and returns the end index of each source.
    fn sort_by_source(&self, order: &mut Vec<u32>) -> [usize; SOURCES] {
        let mut ends = [0; SOURCES];
        let rows = self.parsed.rows.len() as u32;
        for row in 0..rows {
            ends[usize::from(self.series_of(row).source)] += 1;
        }
        let mut next = 0;
        let mut starts = ends.map(|count| {
            next += count;
            next - count
        });
        order.clear();
        order.resize(rows as usize, 0);
        for row in 0..rows {
            let start = &mut starts[usize::from(self.series_of(row).source)];
            order[*start] = row;
            *start += 1;
        }
        starts
    }

    /// Builds the batch of one source, and collects the accepted rows.
    fn build_batch(
        &self,
        source: u8,
        rows: &[u32],
        accepted: &mut Vec<u32>,
        current_series: &mut CurrentSeries<'a>,
        rejections: &mut Rejections,
    ) -> Result<Batch, InvalidRequest> {
        let mut chunks = Vec::new();
        let mut rest = rows;
        while !rest.is_empty() {
            let run = self.chunk_cache.next_run(rest.iter().map(|row| self.series_of(*row).key));
            let (run_rows, after) = rest.split_at(run.series);
            rest = after;

            if let Some(cached) = self.chunk_cache.find(run) {
                chunks.extend_from_slice(cached.chunks());
                accepted.extend_from_slice(run_rows);
                continue;
            }

            let built = self.build_chunks(run_rows, accepted, current_series, rejections)?;
            if built.is_complete {
                self.chunk_cache.offer(run, &built.series);
            }
            chunks.extend_from_slice(built.series.chunks());
        }

        let layout = self.chunk_cache.layout(chunks);
        let layout = self.drop_conflicts(layout, accepted, rejections);
        let all_rows: &[Row] = &self.parsed.rows;
        let values: Arc<[f64]> = accepted.iter().map(|row| all_rows[*row as usize].value).collect();
        let first = accepted.first().map_or(0, |row| all_rows[*row as usize].timestamp);
        let same_timestamp = accepted.iter().all(|row| all_rows[*row as usize].timestamp == first);
        let timestamps =
            (!same_timestamp).then(|| accepted.iter().map(|row| all_rows[*row as usize].timestamp).collect());
        Ok(Batch { timestamps, ..Batch::new(routing_key(source), layout, first, values) })
    }

    /// Drops samples that conflict with another value of their series at the same timestamp. A downstream
    /// server may reject a whole request because of them.
    fn drop_conflicts(
        &self,
        layout: Arc<Layout>,
        accepted: &mut Vec<u32>,
        rejections: &mut Rejections,
    ) -> Arc<Layout> {
        let row = |index: usize| &self.parsed.rows[accepted[index] as usize];
        let same_timestamp = (1..accepted.len()).all(|index| row(index).timestamp == row(0).timestamp);
        let (rows, filtered, conflicts) = if same_timestamp {
            let Some(repeated) = layout.duplicates() else { return layout };
            let values: Vec<f64> = (0..accepted.len()).map(|index| row(index).value).collect();
            (repeated.rows.clone(), repeated.unique.clone(), repeated.conflicts(&values).count())
        } else {
            let differs = |index: &usize| {
                let (this, before) = (row(*index), row(index - 1));
                (this.series, this.timestamp) == (before.series, before.timestamp)
                    && this.value.to_bits() != before.value.to_bits()
            };
            let rows: Box<[u32]> = (1..accepted.len()).filter(differs).map(|index| index as u32).collect();
            (rows.clone(), layout.without_rows(&rows), rows.len())
        };
        if conflicts == 0 {
            return layout;
        }
        let series = || {
            rows.first().and_then(|first| layout.iter().nth(*first as usize)).map(|series| series.to_labels())
        };
        let reason = || {
            format!(
                "series has multiple values for one timestamp; only the first is kept: {}",
                series().unwrap_or_default()
            )
        };
        rejections.reject_series(conflicts, reason);
        let mut index = 0;
        accepted.retain(|_| {
            let keep = rows.binary_search(&index).is_err();
            index += 1;
            keep
        });
        filtered
    }

    /// Builds the chunks of an uncached run.
    fn build_chunks(
        &self,
        rows: &[u32],
        accepted: &mut Vec<u32>,
        current_series: &mut CurrentSeries<'a>,
        rejections: &mut Rejections,
    ) -> Result<BuiltChunks, InvalidRequest> {
        let mut layout = LayoutBuilder::default();
        let mut is_complete = true;
        let mut rest = rows;
        while let Some(&row) = rest.first() {
            // The samples of a series are adjacent.
            let series_index = self.parsed.rows[row as usize].series;
            let count = rest
                .iter()
                .take_while(|other| self.parsed.rows[**other as usize].series == series_index)
                .count();
            let (series_rows, after) = rest.split_at(count);
            rest = after;
            if current_series.series_index != Some(series_index) {
                current_series.load(series_index, self);
            }
            let labels = match &current_series.labels {
                Ok(labels) => labels,
                Err(reason) => {
                    is_complete = false;
                    rejections.reject_series(count, || reason.clone());
                    continue;
                }
            };
            current_series.row_labels += labels.len() * count;
            if current_series.row_labels > MAX_ROW_LABELS {
                return Err(Malformed(
                    "the samples of the request have more than 8388608 labels in total; split the request",
                )
                .into());
            }
            for row in series_rows {
                // Cannot fail: the number of labels was checked.
                if layout.push_with_metadata(labels.iter().copied(), current_series.metadata.as_ref()).is_ok()
                {
                    accepted.push(*row);
                }
            }
        }
        Ok(BuiltChunks { series: Arc::new(layout.finish()), is_complete })
    }

    /// Attaches histograms, start times and exemplars to the batches.
    fn attach_details(
        &self,
        batch_rows: &[BatchRow],
        decoded: &mut DecodedRequest,
        rejections: &mut Rejections,
    ) -> Result<(), InvalidRequest> {
        let mut per_source: Vec<CollectedDetails> =
            (0..SOURCES).map(|_| CollectedDetails::default()).collect();
        let batch_row = |row: u32| (usize::from(self.series_of(row).source), batch_rows[row as usize].get());
        for (row, histogram) in &self.parsed.histograms {
            let (source, batch_row) = batch_row(*row);
            if let Some(batch_row) = batch_row {
                per_source[source].histograms.push((batch_row, histogram.clone()));
                decoded.histograms += 1;
                decoded.samples -= 1;
            }
        }
        for (row, start) in &self.parsed.created {
            let (source, batch_row) = batch_row(*row);
            if let Some(batch_row) = batch_row {
                per_source[source].created.push((batch_row, *start));
            }
        }
        let last_rows = self.last_rows_by_key();
        let mut standalone = Vec::new();
        for (series_index, from, to) in &self.parsed.exemplars {
            let series = &self.parsed.series[*series_index as usize];
            let message = Reader::part(self.label_reader.request, *from as usize, *to as usize);
            // A malformed exemplar is dropped and counted like an invalid one.
            let exemplar = self.exemplar(message).ok().flatten();

            let Some(row) = series.last_row.or_else(|| last_rows.get(&series.key).copied()) else {
                decoded.dropped_exemplars += u64::from(exemplar.is_none());
                standalone.extend(exemplar.map(|exemplar| (*series_index, exemplar)));
                continue;
            };
            let (source, batch_row) = batch_row(row);
            match (exemplar, batch_row) {
                (Some(exemplar), Some(batch_row)) => {
                    per_source[source].exemplars.push((batch_row, exemplar));
                    decoded.exemplars += 1;
                }
                _ => decoded.dropped_exemplars += 1,
            }
        }
        for batch in &mut decoded.batches {
            let source = (0..SOURCES).find(|source| routing_key(*source as u8) == batch.source);
            let collected = source.map(|source| std::mem::take(&mut per_source[source])).unwrap_or_default();
            batch.details = Some(collected.finish()).filter(|details| !details.is_empty()).map(Arc::new);
        }
        self.add_exemplar_batches(standalone, decoded, rejections)
    }

    /// Adds batches for exemplars whose series has no sample in the request; Prometheus often sends the
    /// sample in an earlier one. Each exemplar comes with the number of its series. The batches have the
    /// routing keys of the samples, so they cannot overtake them.
    fn add_exemplar_batches(
        &self,
        mut exemplars: Vec<(u32, Exemplar)>,
        decoded: &mut DecodedRequest,
        rejections: &mut Rejections,
    ) -> Result<(), InvalidRequest> {
        // One row per series, because relabeling drops rows that repeat a series at the same timestamp.
        let series = |series_index: u32| &self.parsed.series[series_index as usize];
        exemplars.sort_by_key(|(series_index, _)| series(*series_index).key);
        let mut by_source = BTreeMap::<u8, (LayoutBuilder, Vec<(u32, Exemplar)>)>::new();
        let mut current_series = CurrentSeries::default();
        for group in exemplars.chunk_by(|a, b| series(a.0).key == series(b.0).key) {
            current_series.load(group[0].0, self);
            let labels = match &current_series.labels {
                Ok(labels) => labels,
                Err(reason) => {
                    decoded.dropped_exemplars += group.len() as u64;
                    rejections.add(|| reason.clone());
                    continue;
                }
            };
            current_series.row_labels += labels.len();
            if current_series.row_labels > MAX_ROW_LABELS {
                return Err(
                    Malformed("the series of the exemplars have too many labels; split the request").into()
                );
            }
            let (layout, rows) = by_source.entry(series(group[0].0).source).or_default();
            // Cannot fail: the number of labels was checked.
            if layout.push_with_metadata(labels.iter().copied(), current_series.metadata.as_ref()).is_ok() {
                let row = rows.last().map_or(0, |(last, _)| last + 1);
                rows.extend(group.iter().map(|(_, exemplar)| (row, exemplar.clone())));
            }
        }
        let now = self.max_timestamp - MAX_AHEAD_MS;
        for (source, (mut layout, rows)) in by_source {
            let timestamp =
                rows.iter().map(|(_, exemplar)| exemplar.timestamp.unwrap_or(now)).max().unwrap_or(now);
            decoded.exemplars += rows.len() as u64;
            let layout = Arc::new(layout.finish());
            decoded.batches.push(Batch::exemplars_only(routing_key(source), layout, timestamp, rows));
        }
        Ok(())
    }

    /// Maps each series key to its last row, because Prometheus sends exemplars separately from their
    /// samples. Empty if no exemplar needs the lookup.
    fn last_rows_by_key(&self) -> HashMap<u128, u32> {
        let series = &self.parsed.series;
        if self
            .parsed
            .exemplars
            .iter()
            .all(|(series_index, ..)| series[*series_index as usize].last_row.is_some())
        {
            return HashMap::new();
        }
        series.iter().filter_map(|series| Some((series.key, series.last_row?))).collect()
    }

    fn exemplar(&self, message: Reader<'_>) -> Result<Option<Exemplar>, Malformed> {
        let (value, timestamp) = v1::exemplar(message)?;
        if timestamp > self.max_timestamp {
            return Ok(None);
        }
        let labels = self.label_reader.exemplar_labels(Reader::part(
            self.label_reader.request,
            message.position(),
            message.end(),
        ))?;
        Ok(labels.map(|labels| Exemplar { labels, value, timestamp: (timestamp != 0).then_some(timestamp) }))
    }
}

/// The series being built. Its rows may span several runs, but its message is decoded only once.
struct CurrentSeries<'a> {
    series_index: Option<u32>,
    labels: Result<Vec<(&'a str, &'a str)>, String>,
    metadata: Option<Arc<Metadata>>,
    /// The inputs that `metadata` was built from.
    metadata_inputs: (MetadataRefs, &'a str),
    /// See [`MAX_ROW_LABELS`].
    row_labels: usize,
}

impl Default for CurrentSeries<'_> {
    fn default() -> Self {
        Self {
            series_index: None,
            labels: Ok(Vec::new()),
            metadata: None,
            metadata_inputs: (MetadataRefs::default(), ""),
            row_labels: 0,
        }
    }
}

impl<'a> CurrentSeries<'a> {
    fn load(&mut self, series_index: u32, assembler: &Assembler<'a>) {
        let Options { append_metadata, type_and_unit_labels } = *assembler.options;
        let series = &assembler.parsed.series[series_index as usize];
        self.series_index = Some(series_index);
        self.labels = assembler.label_reader.series_labels(series, type_and_unit_labels);
        if append_metadata && let Ok(labels) = &self.labels {
            let name = labels
                .iter()
                .find(|(name, _)| *name == model::labels::METRIC_NAME)
                .map_or("", |(_, value)| value);
            if self.metadata_inputs != (series.metadata_refs, name) {
                self.metadata_inputs = (series.metadata_refs, name);
                self.metadata = assembler.label_reader.metadata(series.metadata_refs, name);
            }
        }
    }
}

/// The chunks built from a run.
struct BuiltChunks {
    series: Arc<Layout>,
    /// Whether no row was rejected.
    is_complete: bool,
}

/// The details collected for a batch.
#[derive(Default)]
struct CollectedDetails {
    histograms: Vec<(u32, model::Histogram)>,
    exemplars: Vec<(u32, Exemplar)>,
    created: Vec<(u32, i64)>,
}

impl CollectedDetails {
    fn finish(mut self) -> Details {
        // Exemplars sent separately from their samples are not in row order.
        self.exemplars.sort_by_key(|(batch_row, _)| *batch_row);
        Details {
            histograms: self.histograms.into(),
            exemplars: self.exemplars.into(),
            created: self.created.into(),
        }
    }
}
