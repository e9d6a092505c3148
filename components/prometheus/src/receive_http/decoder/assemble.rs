//! Assembles rows into batches, one per routing key, and preserves the order of series.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::{Batch, Chunk, Details, Exemplar, Layout, LayoutBuilder, Metadata};

use super::chunks::{self, KnownChunks, Run};
use super::identity::{Identity, SOURCES, routing_key};
use super::labels::Texts;
use super::parsed::{Parsed, Row, Said, Series, reset};
use super::{MAX_AHEAD_MS, Options, Refusals, Rejected, v1};
use proto::wire::{Malformed, Reader};

/// The limit on the labels of all rows, counted per row. A chunk uses four bytes for each.
const MAX_ROW_LABELS: usize = 8 << 20;
/// Marks a row whose series was rejected.
const LEFT_OUT: u32 = u32::MAX;

/// The result of decoding a request.
#[derive(Debug, Default)]
pub struct Taken {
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
    kept: Vec<u32>,
    /// The index of each row within its batch.
    places: Vec<u32>,
}

/// The inputs for assembling a request.
pub(super) struct Assembly<'a> {
    pub texts: Texts<'a>,
    pub parsed: &'a Parsed,
    pub identity: &'a Identity,
    pub known: &'a KnownChunks,
    pub options: &'a Options,
    /// The latest accepted timestamp, in milliseconds.
    pub newest: i64,
}

impl<'a> Assembly<'a> {
    pub fn run(&self, scratch: &mut Scratch, refusals: &mut Refusals) -> Result<Taken, Rejected> {
        let Parsed { rows, histograms, created, exemplars, .. } = self.parsed;
        let has_details = !(histograms.is_empty() && created.is_empty() && exemplars.is_empty());
        let mut taken = Taken::default();
        let mut building = Building::default();
        scratch.places.clear();
        scratch.places.resize(if has_details { rows.len() } else { 0 }, LEFT_OUT);
        let ends = self.by_source(&mut scratch.order);
        let order = std::mem::take(&mut scratch.order);
        let mut start = 0;
        for (source, end) in ends.into_iter().enumerate() {
            let of_source = &order[start..end];
            start = end;
            if of_source.is_empty() {
                continue;
            }
            scratch.kept.clear();
            let batch = self.batch(source as u8, of_source, &mut scratch.kept, &mut building, refusals)?;
            if has_details {
                scratch.kept.iter().zip(0..).for_each(|(row, place)| scratch.places[*row as usize] = place);
            }
            if !batch.is_empty() {
                taken.samples += batch.len() as u64;
                taken.batches.push(batch);
            }
        }
        scratch.order = order;
        if has_details {
            self.details(&scratch.places, &mut taken, refusals)?;
        }
        [&mut scratch.order, &mut scratch.kept, &mut scratch.places].into_iter().for_each(reset);
        Ok(taken)
    }

    fn series_of(&self, row: u32) -> &Series {
        &self.parsed.series[self.parsed.rows[row as usize].series as usize]
    }

    /// Stably sorts the rows by source, and returns the end index of each source.
    fn by_source(&self, order: &mut Vec<u32>) -> [usize; SOURCES] {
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
    fn batch(
        &self,
        source: u8,
        rows: &[u32],
        kept: &mut Vec<u32>,
        building: &mut Building<'a>,
        refusals: &mut Refusals,
    ) -> Result<Batch, Rejected> {
        let mut chunks = Vec::new();
        let mut known = self.known.of(source);
        let mut rest = rows;
        while !rest.is_empty() {
            let run = chunks::cut(rest, &self.parsed.rows, &self.parsed.series, self.identity);
            let (of_run, after) = rest.split_at(run.len);
            rest = after;
            if known.find(&run, self.identity, &mut chunks) {
                kept.extend_from_slice(of_run);
                continue;
            }
            let built = self.build(of_run, kept, building, refusals)?;
            if built.is_whole {
                known.keep(&Run { len: run.len, key: run.key }, &built.chunks);
            }
            chunks.extend(built.chunks);
        }
        let layout = known.layout(chunks);
        drop(known);
        let layout = self.once_each(layout, kept, refusals);
        let all: &[Row] = &self.parsed.rows;
        let values: Arc<[f64]> = kept.iter().map(|row| all[*row as usize].value).collect();
        let first = kept.first().map_or(0, |row| all[*row as usize].timestamp);
        let is_one_time = kept.iter().all(|row| all[*row as usize].timestamp == first);
        let timestamps =
            (!is_one_time).then(|| kept.iter().map(|row| all[*row as usize].timestamp).collect());
        Ok(Batch { timestamps, ..Batch::new(routing_key(source), layout, first, values) })
    }

    /// Drops samples that conflict with another value of their series at the same timestamp. A downstream
    /// server may reject a whole request because of them.
    fn once_each(&self, layout: Arc<Layout>, kept: &mut Vec<u32>, refusals: &mut Refusals) -> Arc<Layout> {
        let row = |at: usize| &self.parsed.rows[kept[at] as usize];
        let is_one_time = (1..kept.len()).all(|at| row(at).timestamp == row(0).timestamp);
        let (rows, left, conflicts) = if is_one_time {
            let Some(repeated) = layout.repeated() else { return layout };
            let values: Vec<f64> = (0..kept.len()).map(|at| row(at).value).collect();
            (repeated.rows.clone(), repeated.unique.clone(), repeated.conflicts(&values).count())
        } else {
            let differs = |at: &usize| {
                let (this, before) = (row(*at), row(at - 1));
                (this.series, this.timestamp) == (before.series, before.timestamp)
                    && this.value.to_bits() != before.value.to_bits()
            };
            let rows: Box<[u32]> = (1..kept.len()).filter(differs).map(|at| at as u32).collect();
            (rows.clone(), layout.without(&rows), rows.len())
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
        refusals.invalid(conflicts, reason);
        let mut at = 0..;
        kept.retain(|_| at.next().is_some_and(|at| rows.binary_search(&at).is_err()));
        left
    }

    /// Builds the chunks of an uncached run.
    fn build(
        &self,
        rows: &[u32],
        kept: &mut Vec<u32>,
        building: &mut Building<'a>,
        refusals: &mut Refusals,
    ) -> Result<Built, Rejected> {
        let mut layout = LayoutBuilder::default();
        let mut is_whole = true;
        let mut rest = rows;
        while let Some(&row) = rest.first() {
            // The samples of a series are adjacent.
            let number = self.parsed.rows[row as usize].series;
            let count =
                rest.iter().take_while(|other| self.parsed.rows[**other as usize].series == number).count();
            let (of_series, after) = rest.split_at(count);
            rest = after;
            if building.number != Some(number) {
                building.look_at(number, self)?;
            }
            let labels = match &building.labels {
                Ok(labels) => labels,
                Err(reason) => {
                    is_whole = false;
                    refusals.invalid(count, || reason.clone());
                    continue;
                }
            };
            building.row_labels += labels.len() * count;
            if building.row_labels > MAX_ROW_LABELS {
                return Err(Malformed(
                    "the samples of the request have more than 8388608 labels in total; split the request",
                )
                .into());
            }
            for row in of_series {
                // Cannot fail: the number of labels was checked.
                if layout.push_with(labels.iter().copied(), building.metadata.as_ref()).is_ok() {
                    kept.push(*row);
                }
            }
        }
        Ok(Built { chunks: layout.finish().chunks().to_vec(), is_whole })
    }

    /// Attaches histograms, start times and exemplars to the batches.
    fn details(&self, places: &[u32], taken: &mut Taken, refusals: &mut Refusals) -> Result<(), Rejected> {
        let mut of_source: Vec<Collected> = (0..SOURCES).map(|_| Collected::default()).collect();
        let place = |row: u32| (usize::from(self.series_of(row).source), places[row as usize]);
        for (row, histogram) in &self.parsed.histograms {
            let (source, place) = place(*row);
            if place != LEFT_OUT {
                of_source[source].histograms.push((place, histogram.clone()));
                taken.histograms += 1;
                taken.samples -= 1;
            }
        }
        for (row, start) in &self.parsed.created {
            let (source, place) = place(*row);
            if place != LEFT_OUT {
                of_source[source].created.push((place, *start));
            }
        }
        let elsewhere = self.rows_elsewhere();
        let mut standalone = Vec::new();
        for (number, from, to) in &self.parsed.exemplars {
            let series = &self.parsed.series[*number as usize];
            let exemplar = self.exemplar(Reader::part(self.texts.request, *from as usize, *to as usize))?;
            let Some(row) = series.last_row.or_else(|| elsewhere.get(&series.key).copied()) else {
                taken.dropped_exemplars += u64::from(exemplar.is_none());
                standalone.extend(exemplar.map(|exemplar| (*number, exemplar)));
                continue;
            };
            let (source, place) = place(row);
            match exemplar {
                Some(exemplar) if place != LEFT_OUT => {
                    of_source[source].exemplars.push((place, exemplar));
                    taken.exemplars += 1;
                }
                _ => taken.dropped_exemplars += 1,
            }
        }
        for batch in &mut taken.batches {
            let source = (0..SOURCES).find(|source| routing_key(*source as u8) == batch.source);
            let collected = source.map(|source| std::mem::take(&mut of_source[source])).unwrap_or_default();
            batch.details = Some(collected.finish()).filter(|details| !details.is_empty()).map(Arc::new);
        }
        self.exemplar_batches(standalone, taken, refusals)
    }

    /// Adds batches for exemplars whose series has no sample in the request; Prometheus often sends the
    /// sample in an earlier one. Each exemplar comes with the number of its series. The batches have the
    /// routing keys of the samples, so they cannot overtake them.
    fn exemplar_batches(
        &self,
        mut exemplars: Vec<(u32, Exemplar)>,
        taken: &mut Taken,
        refusals: &mut Refusals,
    ) -> Result<(), Rejected> {
        // One row per series, because relabeling drops rows that repeat a series at the same timestamp.
        let series = |number: u32| &self.parsed.series[number as usize];
        exemplars.sort_by_key(|(number, _)| series(*number).key);
        let mut by_source = BTreeMap::<u8, (LayoutBuilder, Vec<(u32, Exemplar)>)>::new();
        let mut building = Building::default();
        for group in exemplars.chunk_by(|a, b| series(a.0).key == series(b.0).key) {
            building.look_at(group[0].0, self)?;
            let labels = match &building.labels {
                Ok(labels) => labels,
                Err(reason) => {
                    taken.dropped_exemplars += group.len() as u64;
                    refusals.add(|| reason.clone());
                    continue;
                }
            };
            building.row_labels += labels.len();
            if building.row_labels > MAX_ROW_LABELS {
                return Err(
                    Malformed("the series of the exemplars have too many labels; split the request").into()
                );
            }
            let (layout, rows) = by_source.entry(series(group[0].0).source).or_default();
            // Cannot fail: the number of labels was checked.
            if layout.push_with(labels.iter().copied(), building.metadata.as_ref()).is_ok() {
                let row = rows.last().map_or(0, |(last, _)| last + 1);
                rows.extend(group.iter().map(|(_, exemplar)| (row, exemplar.clone())));
            }
        }
        let now = self.newest - MAX_AHEAD_MS;
        for (source, (mut layout, rows)) in by_source {
            let timestamp = rows.iter().map(|(_, one)| one.timestamp.unwrap_or(now)).max().unwrap_or(now);
            taken.exemplars += rows.len() as u64;
            let layout = Arc::new(layout.finish());
            taken.batches.push(Batch::exemplars_only(routing_key(source), layout, timestamp, rows));
        }
        Ok(())
    }

    /// Maps each series key to its last row, because Prometheus sends exemplars separately from their
    /// samples. Empty if no exemplar needs the lookup.
    fn rows_elsewhere(&self) -> HashMap<u128, u32> {
        let series = &self.parsed.series;
        if self.parsed.exemplars.iter().all(|(of, ..)| series[*of as usize].last_row.is_some()) {
            return HashMap::new();
        }
        series.iter().filter_map(|series| Some((series.key, series.last_row?))).collect()
    }

    fn exemplar(&self, message: Reader<'_>) -> Result<Option<Exemplar>, Malformed> {
        let (value, timestamp) = v1::exemplar(message)?;
        if timestamp > self.newest {
            return Ok(None);
        }
        let labels =
            self.texts.of_exemplar(Reader::part(self.texts.request, message.position(), message.end()))?;
        Ok(labels.map(|labels| Exemplar { labels, value, timestamp: (timestamp != 0).then_some(timestamp) }))
    }
}

/// The series being built. Its rows may span several runs, but its message is decoded only once.
struct Building<'a> {
    number: Option<u32>,
    labels: Result<Vec<(&'a str, &'a str)>, String>,
    metadata: Option<Arc<Metadata>>,
    /// The inputs that `metadata` was built from.
    said: (Said, &'a str),
    /// See [`MAX_ROW_LABELS`].
    row_labels: usize,
}

impl Default for Building<'_> {
    fn default() -> Self {
        Self {
            number: None,
            labels: Ok(Vec::new()),
            metadata: None,
            said: (Said::default(), ""),
            row_labels: 0,
        }
    }
}

impl<'a> Building<'a> {
    fn look_at(&mut self, number: u32, assembly: &Assembly<'a>) -> Result<(), Malformed> {
        let Options { append_metadata, type_and_unit_labels } = *assembly.options;
        let series = &assembly.parsed.series[number as usize];
        self.number = Some(number);
        self.labels = assembly.texts.of_series(series, type_and_unit_labels)?;
        if let (true, Ok(labels)) = (append_metadata, &self.labels) {
            let name = labels
                .iter()
                .find(|(name, _)| *name == model::labels::METRIC_NAME)
                .map_or("", |(_, value)| value);
            if self.said != (series.said, name) {
                self.said = (series.said, name);
                self.metadata = assembly.texts.metadata(series.said, name);
            }
        }
        Ok(())
    }
}

/// The chunks built from a run.
struct Built {
    chunks: Vec<Arc<Chunk>>,
    /// Whether no row was rejected.
    is_whole: bool,
}

/// The details collected for a batch.
#[derive(Default)]
struct Collected {
    histograms: Vec<(u32, model::Histogram)>,
    exemplars: Vec<(u32, Exemplar)>,
    created: Vec<(u32, i64)>,
}

impl Collected {
    fn finish(mut self) -> Details {
        // Exemplars sent separately from their samples are not in row order.
        self.exemplars.sort_by_key(|(place, _)| *place);
        Details {
            histograms: self.histograms.into(),
            exemplars: self.exemplars.into(),
            created: self.created.into(),
        }
    }
}
