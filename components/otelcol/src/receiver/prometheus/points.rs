//! Assembles the data points of a metric from its series, and encodes them as OTLP.

use hashbrown::HashMap;
use model::stale::is_stale;
use model::{Counts, Exemplar, Histogram, SeriesRef, Span};
use otlp::{
    BucketsWriter, ExemplarWriter, ExponentialPointWriter, HistogramPointWriter, MetricDataWriter,
    MetricKind, NO_RECORDED_VALUE, NumberPointWriter, SummaryPointWriter, Value,
};

use super::{Sample, is_reserved_label};

/// The data points of one metric.
pub(super) struct Points<'a> {
    shape: MetricKind,
    points: Vec<Point<'a>>,
    /// The index of each histogram or summary point, by its labels.
    indexes: HashMap<Vec<(&'a str, &'a str)>, usize>,
}

/// A data point.
struct Point<'a> {
    /// The labels, without `le` or `quantile`.
    labels: Vec<(&'a str, &'a str)>,
    time: i64,
    created: Option<i64>,
    is_stale_marker: bool,
    value: f64,
    /// Histograms and summaries without a count are dropped.
    count: Option<f64>,
    sum: Option<f64>,
    /// Pairs of bucket bound and cumulative count, or of quantile and value.
    parts: Vec<(f64, f64)>,
    histogram: Option<Histogram>,
    exemplars: Vec<Exemplar>,
}

impl<'a> Points<'a> {
    pub fn new(shape: MetricKind) -> Self {
        Self { shape, points: Vec::new(), indexes: HashMap::new() }
    }

    /// Adds a sample. `suffix` is the part of its name after the family name.
    pub fn add(&mut self, series: SeriesRef<'a>, suffix: &str, sample: &Sample<'_>) {
        let bound_label = match self.shape {
            MetricKind::Histogram => "le",
            MetricKind::Summary => "quantile",
            _ => "",
        };
        let labels: Vec<_> =
            series.iter().filter(|(name, _)| !is_reserved_label(name) && *name != bound_label).collect();
        let is_single = bound_label.is_empty();
        let existing = if is_single { None } else { self.indexes.get(&labels).copied() };
        let at = existing.unwrap_or_else(|| {
            if !is_single {
                self.indexes.insert(labels.clone(), self.points.len());
            }
            self.points.push(Point::new(labels, sample.time));
            self.points.len() - 1
        });
        let point = &mut self.points[at];
        point.is_stale_marker |= is_stale(sample.value);
        match suffix {
            "_sum" if !is_single => point.sum = Some(sample.value),
            "_count" if !is_single => point.count = Some(sample.value),
            "_created" if !is_single => point.created = Some((sample.value * 1000.0) as i64),
            _ if !is_single => {
                let bound = series.get(bound_label).and_then(go_compat::float::parse);
                point.parts.extend(bound.map(|bound: f64| (bound, sample.value)));
            }
            _ => point.value = sample.value,
        }
        if let Some(details) = sample.details {
            match details.histogram(sample.row) {
                Some(histogram) if self.shape == MetricKind::Histogram => point.set_custom_buckets(histogram),
                histogram => point.histogram = histogram.cloned(),
            }
            point.created = details.created(sample.row).or(point.created);
            point
                .exemplars
                .extend(details.exemplars(sample.row).iter().map(|(_, exemplar)| exemplar.clone()));
        }
    }

    /// Writes the points and returns their number.
    pub fn write(&self, data: &mut MetricDataWriter<'_>) -> usize {
        let is_merged = matches!(self.shape, MetricKind::Histogram | MetricKind::Summary);
        let complete = || self.points.iter().filter(|point| !is_merged || point.count.is_some());
        for point in complete() {
            match self.shape {
                MetricKind::Gauge | MetricKind::Sum => data.number_point(|out| point.write_number(out)),
                MetricKind::Histogram => data.histogram_point(|out| point.write_histogram(out)),
                MetricKind::Exponential => data.exponential_point(|out| point.write_exponential(out)),
                MetricKind::Summary => data.summary_point(|out| point.write_summary(out)),
            }
        }
        complete().count()
    }
}

impl<'a> Point<'a> {
    fn new(labels: Vec<(&'a str, &'a str)>, time: i64) -> Self {
        Self {
            labels,
            time,
            created: None,
            is_stale_marker: false,
            value: 0.0,
            count: None,
            sum: None,
            parts: Vec::new(),
            histogram: None,
            exemplars: Vec::new(),
        }
    }

    /// Fills the point from a native histogram with custom buckets, as if its classic series had been added.
    fn set_custom_buckets(&mut self, histogram: &Histogram) {
        let Histogram { counts, positive_spans, custom_values, sum, .. } = histogram;
        let (_, absolute, _) = absolute_counts(counts);
        let mut absolute = absolute.iter();
        let (mut bucket, mut total, mut bucket_counts) = (0, 0.0, vec![0; custom_values.len()]);
        for span in positive_spans.iter() {
            bucket += usize::try_from(span.offset).unwrap_or(0);
            for count in absolute.by_ref().take(span.length as usize) {
                // The last bucket (`+Inf`) has no entry in `bucket_counts`.
                if let Some(existing) = bucket_counts.get_mut(bucket) {
                    *existing = *count;
                }
                bucket += 1;
            }
        }
        for (bound, count) in custom_values.iter().zip(bucket_counts) {
            total += count as f64;
            self.parts.push((*bound, total));
        }
        (self.count, self.sum) = (Some(counts.total()), Some(*sum));
    }

    fn attributes(&self) -> impl Iterator<Item = (&str, Value<'_>)> {
        self.labels.iter().map(|(name, value)| (*name, Value::from(*value)))
    }

    fn write_number(&self, out: &mut NumberPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));
        if !self.is_stale_marker {
            out.as_double(self.value);
        }

        self.attributes().for_each(|(key, value)| out.attribute(key, &value));
        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    fn write_histogram(&self, out: &mut HistogramPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));

        let count = self.count.unwrap_or(0.0);
        if !self.is_stale_marker {
            out.count(count as u64);
            if let Some(sum) = self.sum {
                out.sum(sum);
            }
        }

        let mut parts = self.parts.clone();
        parts.retain(|(bound, _)| bound.is_finite());
        parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        let totals = parts.iter().map(|(_, total)| *total).chain([count]);
        let mut previous_total = 0.0;
        out.bucket_counts(totals.map(|total| {
            let count = if self.is_stale_marker { 0.0 } else { (total - previous_total).max(0.0) };
            previous_total = total;
            count as u64
        }));
        out.explicit_bounds(parts.iter().map(|(bound, _)| *bound));

        self.attributes().for_each(|(key, value)| out.attribute(key, &value));
        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    fn write_summary(&self, out: &mut SummaryPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));
        if !self.is_stale_marker {
            out.count(self.count.unwrap_or(0.0) as u64);
            out.sum(self.sum.unwrap_or(0.0));
        }

        let mut parts = self.parts.clone();
        parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        for (quantile, value) in parts {
            out.quantile(|out| {
                out.quantile(quantile);
                out.value(if self.is_stale_marker { 0.0 } else { value });
            });
        }

        self.attributes().for_each(|(key, value)| out.attribute(key, &value));
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    fn write_exponential(&self, out: &mut ExponentialPointWriter<'_>) {
        self.attributes().for_each(|(key, value)| out.attribute(key, &value));
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));

        let Some(histogram) = self.histogram.as_ref().filter(|_| !self.is_stale_marker) else { return };
        let (zero, positive, negative) = absolute_counts(&histogram.counts);
        out.count(histogram.counts.total() as u64);
        out.sum(histogram.sum);
        out.scale(histogram.schema.into());
        out.zero_count(zero);
        if !histogram.positive_spans.is_empty() {
            out.positive(|out| write_buckets(&histogram.positive_spans, &positive, out));
        }
        if !histogram.negative_spans.is_empty() {
            out.negative(|out| write_buckets(&histogram.negative_spans, &negative, out));
        }

        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        out.zero_threshold(histogram.zero_threshold);
    }
}

fn nanos(millis: i64) -> u64 {
    (millis as u64).wrapping_mul(1_000_000)
}

/// Returns the absolute counts of the zero bucket, the positive buckets and the negative buckets.
fn absolute_counts(counts: &Counts) -> (u64, Vec<u64>, Vec<u64>) {
    match counts {
        Counts::Integer { zero_count, positive, negative, .. } => {
            (*zero_count, decode_deltas(positive), decode_deltas(negative))
        }
        Counts::Float { zero_count, positive, negative, .. } => {
            let to_ints = |counts: &[f64]| counts.iter().map(|count| *count as u64).collect();
            (*zero_count as u64, to_ints(positive), to_ints(negative))
        }
    }
}

/// Decodes delta-encoded counts.
fn decode_deltas(deltas: &[i64]) -> Vec<u64> {
    let mut count = 0;
    let add = |delta: &i64| {
        count += delta;
        count as u64
    };
    deltas.iter().map(add).collect()
}

/// Writes the counts of all buckets from the first span on, with zeros for the gaps.
fn write_buckets(spans: &[Span], mut counts: &[u64], out: &mut BucketsWriter<'_>) {
    let Some(first) = spans.first() else { return };
    // OTLP indexes buckets by their lower bound, Prometheus by their upper bound.
    out.offset(i64::from(first.offset) - 1);

    out.bucket_counts(spans.iter().enumerate().flat_map(|(at, span)| {
        let gap = if at > 0 { span.offset.max(0) } else { 0 };
        let (span_counts, rest) = counts.split_at(counts.len().min(span.length as usize));
        counts = rest;
        std::iter::repeat_n(0, gap as usize).chain(span_counts.iter().copied())
    }));
}

fn write_exemplar(exemplar: &Exemplar, out: &mut ExemplarWriter<'_>) {
    if let Some(time) = exemplar.timestamp {
        out.time(nanos(time));
    }
    out.as_double(exemplar.value);
    for (name, value) in exemplar.labels.iter() {
        let id = |len: usize| {
            let digit = |at: usize| u8::from_str_radix(value.get(at..at + 2)?, 16).ok();
            // As in Alloy, a short ID is padded with leading zeros, and a long one is truncated.
            let present = (value.len() / 2).min(len);
            if present < len && !value.len().is_multiple_of(2) {
                return None;
            }
            let padding = std::iter::repeat_n(Some(0), len - present);
            padding.chain((0..present).map(|at| digit(2 * at))).collect::<Option<Vec<u8>>>()
        };
        match (name.to_ascii_lowercase().as_str(), id(8), id(16)) {
            ("span_id", Some(id), _) => out.span_id(&id),
            ("trace_id", _, Some(id)) => out.trace_id(&id),
            _ => out.attribute(name, &value.into()),
        }
    }
}
