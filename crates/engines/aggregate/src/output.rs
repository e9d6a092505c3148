//! The groups that one writer outputs for a rule: their totals, open windows and staleness markers.
//!
//! The writer is a partition, or a target for a rule that aggregates within each scrape.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashMap;
use model::labels::METRIC_NAME;
use model::stale::STALE_NAN;
use model::{Batch, Details, Exemplar, Histogram, LabelsBuilder, Layout, LayoutBuilder, ResetHint};

use crate::admission::group_bytes;
use crate::annotations::{self, Annotation};
use crate::codec::{Reader, Writer, decode_labels};
use crate::histogram::{self, HistogramSum, OptionalHistogram};
use crate::partial::{Omission, Partial, Value};
use crate::rule::{Output, Rule};
use crate::siblings::Divisible;

/// Above this value, a float cannot count single events, so a total starts again from zero.
const MAX_TOTAL: f64 = (1_u64 << 53) as f64;

/// An output series: the hash of its group and the index of its output.
type SeriesId = (u64, usize);

struct Group {
    labels: Arc<[u8]>,
    /// The labels before [`OutputGroups::update_labels`], until their series has had a staleness marker.
    superseded: Option<Arc<[u8]>>,
    annotation: Annotation,
    total: f64,
    histogram_total: OptionalHistogram,
    /// One bit for each output whose last sample is not a staleness marker.
    live: u64,
    /// Whether no total was written yet.
    is_new: bool,
    /// The latest window with data.
    seen: i64,
}

#[derive(Default)]
pub(crate) struct OutputGroups {
    groups: BTreeMap<u64, Group>,
    /// The partials of unwritten windows, by window end and group.
    open: BTreeMap<i64, HashMap<u64, Partial>>,
    /// The sum of [`group_bytes`].
    pub(crate) bytes: usize,
    /// The end of the last written window.
    pub(crate) written: i64,
    /// The last layout. Reusing it keeps the caches of downstream components valid.
    layout: Option<(Vec<SeriesId>, Arc<Layout>)>,
}

/// A window to write.
#[derive(Clone, Copy)]
pub(crate) struct Window {
    pub(crate) end: i64,
    /// If set, a new total first gets the value 0 at this time, so that `rate()` includes its first window.
    pub(crate) zero_at: Option<i64>,
    /// Whether samples are known to be missing. Only totals are written, because omitting one hides nothing.
    pub(crate) is_incomplete: bool,
    /// Whether some counters may have had no sample since a loss or a restart, or only their first.
    pub(crate) lacks_baselines: bool,
    /// Set if some targets may not have been scraped yet at the end of the window.
    pub(crate) start: Option<Start>,
}

/// How a writer has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// Without baselines. Sums would be partial.
    Empty,
    /// With the state of another node, which has seen the targets start.
    HandedOver,
    /// With the baselines of a clean stop. Totals also lack increases, which arrive with the next scrapes.
    Restored,
}

impl Window {
    pub(crate) fn at(end: i64) -> Self {
        Self { end, zero_at: None, is_incomplete: false, lacks_baselines: false, start: None }
    }

    /// Whether an output gets no sample. It gets no marker either, so queries return its last complete value.
    pub(crate) fn omits(&self, output: Output) -> bool {
        match output {
            Output::Total => self.start == Some(Start::Restored),
            Output::Increase => self.is_incomplete || self.lacks_baselines,
            _ => self.is_incomplete || self.start.is_some() && output.needs_all_targets(),
        }
    }
}

/// The rows of an output batch.
#[derive(Default)]
struct Rows {
    series: Vec<SeriesId>,
    values: Vec<f64>,
    histograms: Vec<(u32, Histogram)>,
    exemplars: Vec<(u32, Exemplar)>,
    /// The labels of further series, which follow `series` and get staleness markers.
    superseded: Vec<Arc<[u8]>>,
}

impl Rows {
    fn push(&mut self, series: SeriesId, value: Value) {
        match value {
            Value::Float(value) => self.values.push(value),
            Value::Histogram(histogram) => {
                self.values.push(histogram.sum);
                self.histograms.push((self.series.len() as u32, histogram));
            }
        }
        self.series.push(series);
    }

    fn into_batch(mut self, source: u64, layout: Arc<Layout>, timestamp: i64) -> Batch {
        self.values.extend(self.superseded.iter().map(|_| STALE_NAN));

        let details = Details {
            histograms: self.histograms.into(),
            exemplars: self.exemplars.into(),
            ..Details::default()
        };
        Batch::new(source, layout, timestamp, self.values).with_details(details)
    }
}

impl Group {
    /// Adds a window's increase to the total, and returns the total.
    fn advance_total(&mut self, partial: &Partial) -> Value {
        if self.total >= MAX_TOTAL {
            self.total = 0.0;
        }
        self.total += partial.increase;
        let Some(increase) = &partial.histogram_increase else { return Value::Float(self.total) };

        // Additions only ever lose resolution, so the total regains it with a reset.
        if !self
            .histogram_total
            .as_mut()
            .is_some_and(|total| total.add(increase) && total.has_layout_of(increase))
        {
            self.histogram_total = Some(increase.clone());
            self.is_new = true;
        }
        counter_value(self.histogram_total.as_deref(), self.total)
    }
}

fn counter_value(histogram: Option<&HistogramSum>, value: f64) -> Value {
    histogram
        .map_or(Value::Float(value), |histogram| Value::Histogram(histogram.to_histogram(ResetHint::Unknown)))
}

impl OutputGroups {
    /// Creates groups whose windows up to `written` are closed.
    pub(crate) fn starting_after(written: i64) -> Self {
        Self { written, ..Self::default() }
    }

    /// The number of groups.
    pub(crate) fn count(&self) -> usize {
        self.groups.len()
    }

    pub(crate) fn contains(&self, hash: u64) -> bool {
        self.groups.contains_key(&hash)
    }

    /// Whether any total has had a sample.
    pub(crate) fn has_written_totals(&self) -> bool {
        self.groups.values().any(|group| !group.is_new)
    }

    /// The earliest window with unwritten data.
    pub(crate) fn first_open(&self) -> Option<i64> {
        self.open.keys().next().copied()
    }

    /// The latest window with unwritten data.
    pub(crate) fn last_open(&self) -> Option<i64> {
        self.open.keys().next_back().copied()
    }

    /// Creates a group unless it exists. The labels must be valid.
    pub(crate) fn insert(&mut self, hash: u64, labels: impl FnOnce() -> Arc<[u8]>) {
        self.groups.entry(hash).or_insert_with(|| {
            let labels = labels();
            self.bytes += group_bytes(&labels);

            Group {
                labels,
                superseded: None,
                annotation: Annotation::default(),
                total: 0.0,
                histogram_total: None,
                live: 0,
                is_new: true,
                seen: 0,
            }
        });
    }

    /// Gives a group the labels of a partial if they are longer, and returns whether the group exists.
    ///
    /// Only some partials of a total have the label that distinguishes it from one of its inputs. With that
    /// label it is another series, which starts from zero. The next window ends the previous one.
    pub(crate) fn update_labels(&mut self, hash: u64, labels: &[u8]) -> bool {
        let Some(group) = self.groups.get_mut(&hash) else { return false };

        if labels.len() > group.labels.len() && decode_labels(labels).is_some() {
            self.bytes = self.bytes + group_bytes(labels) - group_bytes(&group.labels);
            self.layout = None;

            let previous = std::mem::replace(&mut group.labels, labels.into());
            if std::mem::take(&mut group.live) != 0 {
                group.superseded = Some(previous);
            }

            group.total = 0.0;
            group.histogram_total = None;
            group.is_new = true;
        }
        true
    }

    /// Updates the metadata and the exemplar of a group.
    pub(crate) fn annotate(&mut self, hash: u64, new: Annotation) {
        let Some(Group { annotation, .. }) = self.groups.get_mut(&hash) else { return };
        annotation.exemplar = new.exemplar.or(annotation.exemplar.take());

        // Help texts can differ between targets, and must not replace the layout in each window.
        if let Some(metadata) = new.metadata
            && annotation.metadata.as_ref().is_none_or(|known| known.kind != metadata.kind)
        {
            annotation.metadata = Some(metadata);
            self.layout = None;
        }
    }

    /// Adds a partial to an existing group. If its window is already written, the next one gets its increase.
    pub(crate) fn merge(&mut self, hash: u64, window: i64, partial: Partial) {
        let Some(group) = self.groups.get_mut(&hash) else { return };
        let partial = if window > self.written { partial } else { partial.into_increase() };
        let window = window.max(self.written + 1);

        group.seen = group.seen.max(window);
        self.open.entry(window).or_default().entry(hash).or_default().merge(&partial);
    }

    /// Records that a group lacks samples in an unwritten window, if it has any.
    pub(crate) fn mark_incomplete(&mut self, hash: u64, window: i64) {
        if let Some(partial) = self.open.get_mut(&window).and_then(|partials| partials.get_mut(&hash)) {
            partial.omission = Omission::AllButTotal;
        }
    }

    /// Writes the windows up to this one as one sample per series, and marks series without data as stale.
    pub(crate) fn write(&mut self, rule: &Rule, source: u64, window: Window) -> Vec<Batch> {
        let timestamp = window.end;
        let due = self.take_due(timestamp);
        let mut zeros = Rows::default();
        let mut samples = Rows::default();
        let mut markers = Rows::default();

        for (hash, group) in &mut self.groups {
            markers.superseded.extend(group.superseded.take());

            let partial = due.get(hash);
            let omission = partial.map_or(Omission::None, |partial| partial.omission);
            let is_incomplete = window.is_incomplete || omission == Omission::AllButTotal;

            for (index, output) in rule.outputs.iter().enumerate() {
                let value = match partial {
                    Some(partial) if *output == Output::Total => {
                        let total = group.advance_total(partial);
                        let is_unchanged = omission == Omission::Total || partial.has_only_repeats();

                        // The zero of a new total must precede its first window, so that is never omitted.
                        if (window.omits(*output) || is_unchanged) && !group.is_new {
                            continue;
                        }

                        if std::mem::take(&mut group.is_new) && window.zero_at.is_some() {
                            let empty = partial.histogram_increase.as_deref().map(HistogramSum::cleared);
                            zeros.push((*hash, index), counter_value(empty.as_ref(), 0.0));
                        }

                        let row = samples.series.len() as u32;
                        samples
                            .exemplars
                            .extend(group.annotation.exemplar.take().map(|exemplar| (row, *exemplar)));
                        Some(total)
                    }
                    // Like its input, a series such as `target_info` is right with some of its samples.
                    Some(partial) if rule.keeps_all_labels() && partial.is_constant(*output) => {
                        partial.value(*output)
                    }
                    _ if is_incomplete || window.omits(*output) => continue,
                    Some(partial) => partial.value(*output),
                    None => None,
                };
                let bit = 1_u64 << index;
                if let Some(value) = value {
                    group.live |= bit;
                    samples.push((*hash, index), value);
                } else if group.live & bit != 0 {
                    group.live &= !bit;
                    markers.push((*hash, index), Value::Float(STALE_NAN));
                }
            }
        }

        let mut batches = Vec::new();
        if let Some(layout) = self.build_layout(rule, &zeros) {
            batches.push(zeros.into_batch(source, layout, window.zero_at.unwrap_or(timestamp)));
        }
        if self.layout.as_ref().is_none_or(|(series, _)| *series != samples.series) {
            self.layout = self.build_layout(rule, &samples).map(|layout| (samples.series.clone(), layout));
        }
        if let Some((_, layout)) = &self.layout {
            batches.push(samples.into_batch(source, layout.clone(), timestamp));
        }
        if let Some(layout) = self.build_layout(rule, &markers) {
            let live_layouts: Arc<[Arc<Layout>]> = self.layout.iter().map(|(_, live)| live.clone()).collect();
            batches.push(Batch {
                live_layouts: Some(live_layouts),
                ..markers.into_batch(source, layout, timestamp)
            });
        }
        batches
    }

    /// Discards unwritten windows and returns staleness markers for all series.
    pub(crate) fn end(&mut self, rule: &Rule, source: u64) -> Vec<Batch> {
        self.open.clear();
        self.write(rule, source, Window::at(self.written + 1))
    }

    /// Returns staleness markers for all series at `time`. Later windows continue them.
    pub(crate) fn interrupt(&mut self, rule: &Rule, source: u64, time: i64) -> Vec<Batch> {
        let open = std::mem::take(&mut self.open);
        let written = self.written;
        let markers = self.write(rule, source, Window::at(time));

        self.open = open;
        self.written = written;
        markers
    }

    /// Removes the groups that the rule no longer selects, and returns their staleness markers.
    pub(crate) fn reselect(&mut self, rule: &Rule, source: u64) -> Vec<Batch> {
        self.extract(|labels| !rule.may_produce(labels)).end(rule, source)
    }

    /// Removes the groups whose encoded labels are selected, and returns them with their open windows.
    fn extract(&mut self, is_selected: impl Fn(&[u8]) -> bool) -> Self {
        let mut extracted = Self::starting_after(self.written);
        extracted.groups = self.groups.extract_if(.., |_, group| is_selected(&group.labels)).collect();

        for (window, partials) in &mut self.open {
            let moved = partials.extract_if(|hash, _| extracted.groups.contains_key(hash)).collect();
            extracted.open.insert(*window, moved);
        }

        self.count_bytes();
        extracted.count_bytes();
        extracted
    }

    fn count_bytes(&mut self) {
        self.bytes = self.groups.values().map(|group| group_bytes(&group.labels)).sum();
    }

    /// Returns the number of samples in an unwritten window.
    pub(crate) fn samples_in(&self, window: i64) -> u64 {
        self.open.get(&window).map_or(0, |partials| partials.values().map(Partial::samples).sum())
    }

    /// Closes the windows up to `timestamp`, and returns their partials by group.
    pub(crate) fn take_due(&mut self, timestamp: i64) -> HashMap<u64, Partial> {
        self.written = timestamp;
        let later = self.open.split_off(&timestamp.saturating_add(1));
        let mut windows = std::mem::replace(&mut self.open, later).into_values();
        let mut due = windows.next_back().unwrap_or_default();
        for (hash, partial) in windows.flatten() {
            due.entry(hash).or_default().merge(&partial);
        }
        due
    }

    /// Returns the layout of `rows`, or `None` if there are none.
    fn build_layout(&self, rule: &Rule, rows: &Rows) -> Option<Arc<Layout>> {
        if rows.series.is_empty() && rows.superseded.is_empty() {
            return None;
        }

        let mut layout = LayoutBuilder::default();
        for (hash, output) in &rows.series {
            let group = self.groups.get(hash)?;
            let mut labels: LabelsBuilder = decode_labels(&group.labels)?.into_iter().collect();
            let metric = labels.get(METRIC_NAME).unwrap_or_default();
            let metadata =
                group.annotation.metadata.as_ref().map(|input| rule.output_metadata(input, metric, *output));

            rule.rename(&mut labels, *output);
            layout.push_with_metadata(labels.iter(), metadata.as_ref()).ok()?;
        }

        // Only a total under the name of its input is superseded, so its labels are final.
        for labels in &rows.superseded {
            layout.push(decode_labels(labels)?.into_iter()).ok()?;
        }
        Some(Arc::new(layout.finish()))
    }

    /// Removes the stale groups, except those whose total has had data since `cutoff`.
    pub(crate) fn expire(&mut self, cutoff: i64) {
        let written = self.written;
        let has_recent_total = |group: &Group| !group.is_new && group.seen >= cutoff;

        self.groups.retain(|_, group| group.live != 0 || has_recent_total(group) || group.seen > written);
        self.count_bytes();
    }

    pub(crate) fn encode_annotations(&self) -> Vec<u8> {
        annotations::encode(self.groups.iter().map(|(hash, group)| (*hash, &group.annotation)))
    }

    /// Encodes the previous labels of groups whose series still needs a staleness marker.
    pub(crate) fn encode_superseded(&self, out: &mut Writer) {
        let superseded =
            self.groups.iter().filter_map(|(hash, group)| Some((*hash, group.superseded.as_ref()?)));

        out.count(superseded.clone().count());
        for (hash, labels) in superseded {
            out.fixed(hash);
            out.bytes(labels);
        }
    }

    pub(crate) fn decode_superseded(&mut self, input: &mut Reader<'_>) -> Option<()> {
        for _ in 0..input.count()? {
            let group = self.groups.get_mut(&input.fixed()?)?;
            let labels = input.bytes()?;

            decode_labels(labels)?;
            group.superseded = Some(labels.into());
        }
        Some(())
    }

    pub(crate) fn encode(&self, out: &mut Writer) {
        out.time(self.written);
        out.count(self.groups.len());
        for (hash, group) in &self.groups {
            out.fixed(*hash);
            out.bytes(&group.labels);
            out.float(group.total);
            histogram::encode_optional(group.histogram_total.as_deref(), out);
            out.varint(group.live);
            out.flag(group.is_new);
            out.time(group.seen);
        }
        out.count(self.open.len());
        for (window, partials) in &self.open {
            out.time(*window);
            out.count(partials.len());
            for (hash, partial) in partials {
                out.fixed(*hash);
                partial.encode(out);
            }
        }
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        let mut decoded = Self::starting_after(input.time()?);
        for _ in 0..input.count()? {
            let (hash, labels) = (input.fixed()?, input.bytes()?);
            decode_labels(labels)?;
            let group = Group {
                labels: labels.into(),
                superseded: None,
                annotation: Annotation::default(),
                total: input.float()?,
                histogram_total: histogram::decode_optional(input)?,
                live: input.varint()?,
                is_new: input.flag()?,
                seen: input.time()?,
            };

            decoded.bytes += group_bytes(labels);
            decoded.groups.insert(hash, group);
        }
        for _ in 0..input.count()? {
            let window = input.time()?;
            for _ in 0..input.count()? {
                decoded.merge(input.fixed()?, window, Partial::decode(input)?);
            }
        }
        Some(decoded)
    }
}

impl Divisible for OutputGroups {
    fn absorb(&mut self, sibling: Self) {
        self.written = self.written.max(sibling.written);
        self.groups.extend(sibling.groups);
        self.count_bytes();

        // Only siblings that were not created together can have written different windows.
        self.open.retain(|window, _| *window > self.written);
        for (window, partials) in sibling.open {
            for (hash, partial) in partials {
                self.merge(hash, window, partial);
            }
        }
    }

    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        self.extract(|labels| rule.may_produce(labels))
    }
}
